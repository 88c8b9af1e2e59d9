#include "quorate/dispatch/session/request_router.h"

#include <algorithm>
#include <charconv>
#include <iterator>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/engine/arguments.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/dispatch/session/session.h"
#include "quorate/protocol/resp/reply_reader.h"

#include "dispatch/routing/moved_reply.h"
#include "dispatch/routing/split_request.h"
#include "dispatch/session/routed_batch.h"
#include "dispatch/transactions/distributed_transaction.h"
#include "dispatch/transactions/optimistic_read.h"

namespace quorate::redis {
namespace {

// When a connection has this many bytes of requests in flight, later requests stay in its input.
constexpr size_t kFlightBytesMax = size_t{4} << 20;
// Moving a collection to another key is about this many times faster than copying it.
constexpr size_t kMovedFaster = 16;

// Intercepts the internal reply to WATCH, which is an array of the keys' versions. It stores the
// versions in the client's state and passes OK on.
class WatchedVersions : public ReplySink {
 public:
  // REQUIRES: `place` keeps the client's session alive.
  WatchedVersions(ClientState& client, const Request& request, std::shared_ptr<ReplySink> place)
      : client_(client), place_(std::move(place)), db_(client_.db) {
    for (const object::Key& key : request.keys) keys_.push_back({key.db, std::string(key.name)});
  }
  void replied(std::string_view reply) override {
    if (reply.starts_with('-')) return place_->replied(reply);
    const auto take_line = [&reply] {
      const std::string_view line = reply.substr(0, reply.find('\r'));
      reply.remove_prefix(line.size() + 2);
      return line;
    };
    take_line();
    for (WatchedKey& key : keys_) {
      take_line();
      const std::string_view version = take_line();
      std::from_chars(version.data(), version.data() + version.size(), key.version);
      if (client_.db != db_) key = {client_.db, std::move(key.name), WatchedKey::kReplaced};
    }
    std::ranges::move(keys_, std::back_inserter(client_.watched));
    place_->replied(reply::kOk);
  }

 private:
  ClientState& client_;
  std::shared_ptr<ReplySink> place_;
  const uint16_t db_;  // It differs from the client's if SWAPDB ran meanwhile.
  std::vector<WatchedKey> keys_;
};

}  // namespace

// Receives the reply to a request with several keys, each of which is registered in flights_.
class RequestRouter::MultiKeySink : public ReplySink {
 public:
  MultiKeySink(std::shared_ptr<Session> session, const Request& request)
      : session_(std::move(session)), reply_(session_->replies().reserve()) {
    keys_.reserve(request.keys.size());
    for (const object::Key& key : request.keys) keys_.push_back(key);
  }
  void replied(std::string_view reply) override {
    reply_.bytes.append(reply);
    for (const object::Key& key : keys_) session_->router().leave_flight(key);
    session_->reply_done(reply_);
  }
  std::shared_ptr<ReplyBudget> budget() override { return session_->limits().reply_budget(); }

 private:
  std::shared_ptr<Session> session_;
  PendingReply& reply_;
  std::vector<object::Key> keys_;  // Their names dangle and must not be used.
};

// Receives the reply to a request for which the session is blocked.
class RequestRouter::BlockingSink : public ReplySink {
 public:
  explicit BlockingSink(std::shared_ptr<Session> session)
      : session_(std::move(session)), reply_(session_->replies().reserve()) {
    session_->block();
  }
  void replied(std::string_view reply) override {
    reply_.bytes.append(reply);
    session_->reply_done(reply_);
    session_->unblock();
  }
  std::shared_ptr<ReplyBudget> budget() override { return session_->limits().reply_budget(); }

 private:
  std::shared_ptr<Session> session_;
  PendingReply& reply_;
};

bool RequestRouter::copies_large_value(const Request& request) const {
  const storage::Entry* const entry = engine_.store().find(request.keys[0]);
  const size_t at_once = engine_.store().settings().large_collection_bytes *
                         (request.spec->has(command_flag::kConstantTime) ? kMovedFaster : 1);
  const storage::Collection* const elements = entry == nullptr ? nullptr : entry->collection();
  return elements != nullptr &&
         (entry->memory_bytes() > at_once || elements->has_cold_segments()) &&
         storage::type_of(entry->state()) != storage::ElementType::string;
}

void RequestRouter::run_over_shards(const Request& request, bool any_keys) {
  if (request.spec->has(command_flag::kWrite)) client_.written.note_everywhere();
  std::shared_ptr<ReplySink> place = std::make_shared<BlockingSink>(session_.shared_from_this());
  if (request.spec->on_connection_shard) {
    place = std::make_shared<WatchedVersions>(client_, request, std::move(place));
  }
  DistributedTransaction::start(engine_, request, std::move(place), any_keys);
}

// The receiving shard keeps the order of requests. A request that waits for this shard's own disk
// is sent at once, so that no later one can overtake it.
void RequestRouter::send_to_shard(const Request& request, unsigned shard) {
  if (request.spec->may_write()) client_.written.note_everywhere();
  if (shard == engine_.shard()) {
    auto batch =
        std::make_shared<RoutedBatch>(session_.shared_from_this(), Destination{{}, shard}, 0);
    batch->add(request, replies_.reserve());
    return RoutedBatch::send(std::move(batch));
  }
  batches_[batch_to({{}, shard})]->add(request, replies_.reserve());
  ++engine_.statistics().forwarded_commands;
}

bool RequestRouter::counts_receivers(const CommandSpec& spec) const {
  return spec.has(command_flag::kPubsub) && spec.has(command_flag::kMayReplicate) &&
         !client_.is_internal && acts_as_one_server(engine_);
}

Dispatch RequestRouter::publish(const Request& request) {
  // Only requests with one key begin while an earlier PUBLISH waits for its reply.
  if (publishes_ == 0 ? replies_.has_pending() : flight_bytes_ != 0) return Dispatch::stop;
  ++publishes_;
  PendingReply& place = replies_.reserve();  // The client's own messages follow its reply.
  static const object::SlotSet kAllSlots = object::SlotSet::all();
  Request local = request;
  local.slots = &kAllSlots;  // This keeps the handler from broadcasting the message.
  OutputBuffer reply;
  session_.run_here(local, reply);
  run_on_other_nodes(
      engine_, request,
      [this, session = session_.shared_from_this(), &place,
       receivers = ReplyReader(reply.view()).number(':')](const NodeReplies& counts) mutable {
        for (const std::string& count : counts) receivers += ReplyReader(count).number(':');
        --publishes_;
        ReplyWriter(place.bytes, 2).integer(static_cast<int64_t>(receivers));
        session->reply_done(place);
      });
  return Dispatch::go_on;
}

void RequestRouter::send_filled_batches() {
  ++round_;
  auto filled = std::exchange(batches_, {});
  for (auto& batch : filled) RoutedBatch::send(std::move(batch));
  filled.clear();
  if (batches_.empty()) batches_ = std::move(filled);  // This reuses the allocation.
}

// A read runs as on a lone node if this shard coordinates its keys or holds read leases on them,
// and none of them has a write in flight.
bool RequestRouter::can_read_locally(const Request& request) const {
  const CommandSpec& spec = *request.spec;
  if (spec.may_write() || spec.quorums != nullptr || !request.quorums.empty() ||
      spec.has(command_flag::kNoMandatoryKeys) || spec.on_coordinator) {
    return false;
  }
  const bool free = flights_.empty() || std::ranges::none_of(request.keys, [this](const auto& key) {
                      return flights_.contains(key_number(key));
                    });
  const coordinator::Admission& admission = engine_.shard_cluster()->admission();
  const auto is_here = [&](const object::Key& key) {
    return admission.is_current(key, coordinator::Admission::Certainty::to_reply);
  };
  return free && engine_.coordinator().ready(request.keys) &&
         std::ranges::all_of(request.keys, is_here);
}

Dispatch RequestRouter::run_in_cluster(const Request& request) {
  if (engine_.settings().redirects && !client_.is_internal) [[unlikely]] {
    const bool asking = std::exchange(client_.asking, false);
    if (const auto moved = moved_reply(*engine_.shard_cluster(), client_, request);
        moved && !asking) {
      ReplyWriter(replies_.tail(), client_.protocol).error(*moved);
      return Dispatch::go_on;
    }
  }
  if (request.spec->on_connection_shard) return watch_in_cluster(request);
  if (request.spec->restores && session_.restores().applies_to(request)) [[unlikely]]
    return session_.restores().run(request);
  if (can_read_locally(request)) {
    session_.run_here(request, replies_.tail());
    return Dispatch::go_on;
  }
  if (request.spec->quorums == nullptr) [[likely]]
    return send_to_owners(request);
  Request own = request;
  own.quorums = request.quorums.with(request.spec->quorums(request.args));
  return send_to_owners(own);
}

Dispatch RequestRouter::send_to_owners(const Request& request) {
  if (request.keys.size() == 1) {
    if (flight_bytes_ > kFlightBytesMax && replies_.has_pending()) return Dispatch::stop;
    RoutedBatch* const batch = batch_for(request);
    if (batch == nullptr) return Dispatch::stop;
    PendingReply& place = replies_.reserve();
    for (const std::string_view arg : request.args) place.request_bytes += arg.size();
    place.in_flight = true;
    flight_bytes_ += place.request_bytes;
    batch->add(request, place);
    return Dispatch::go_on;
  }
  if (replies_.has_pending()) return Dispatch::stop;
  if (request.spec->per_key.empty()) {
    send_indivisible(request, std::make_shared<BlockingSink>(session_.shared_from_this()));
    return Dispatch::go_on;
  }
  if (!SplitRequest::divides(request)) {
    ReplyWriter(replies_.tail(), client_.protocol).error(wrong_arity_text(*request.spec));
    return Dispatch::go_on;
  }
  // The connection waits for the reply, so no later request can overtake a part.
  RunPerKey run_per_key = [this, session = session_.shared_from_this()](const Request& all,
                                                                        auto whole) {
    SplitRequest split(engine_, all, std::move(whole));
    for (size_t i = 0; i < split.size(); ++i) {
      const Request part = split.part(i);
      const size_t batch = batch_to(RoutedBatch::destination_of(engine_, part, access_of(part)));
      batches_[batch]->add(part, split.sink(i));
    }
    send_batches();
  };
  if (SplitRequest::must_run_per_key(engine_, request)) {
    send_parts(request, std::make_shared<MultiKeySink>(session_.shared_from_this(), request));
  } else if (request.spec->may_write()) {
    // WAIT must ask the nodes that coordinate the slots when the write has ended, after any
    // failover. `place` keeps the session alive, and with it this router.
    auto note_slots =
        [this, keys = std::vector(request.keys.begin(), request.keys.end()),
         place = std::make_shared<BlockingSink>(session_.shared_from_this())](const auto& replies) {
          const coordinator::ShardCluster& cluster = *engine_.shard_cluster();
          const bool refused = replies[0].starts_with('-') && !replies[0].starts_with("-UNCERTAIN");
          for (size_t i = 0; !refused && i < keys.size(); ++i) {
            const uint16_t slot = keys[i].slot;
            client_.written.note(cluster.route(slot, coordinator::Access::change), slot);
          }
          place->replied(replies[0]);
        };
    DistributedTransaction::start_divisible(
        engine_, request, std::make_shared<ReplyParts>(1, std::move(note_slots))->sink(0),
        std::move(run_per_key));
  } else {
    OptimisticRead::start(engine_, request,
                          std::make_shared<BlockingSink>(session_.shared_from_this()),
                          std::move(run_per_key));
  }
  return Dispatch::go_on;
}

// REQUIRES: no request of an earlier round is in flight.
void RequestRouter::send_parts(const Request& request, std::shared_ptr<ReplySink> whole) {
  const auto split = std::make_shared<SplitRequest>(engine_, request, std::move(whole));
  for (size_t i = 0; i < split->size(); ++i) {
    const Request part = split->part(i);
    batch_for(part)->add(part, split->sink(i));
  }
}

Dispatch RequestRouter::watch_in_cluster(const Request& request) {
  if (replies_.has_pending()) return Dispatch::stop;
  send_parts(request, std::make_shared<WatchedVersions>(
                          client_, request,
                          std::make_shared<MultiKeySink>(session_.shared_from_this(), request)));
  return Dispatch::go_on;
}

void RequestRouter::send(const Request& request, std::shared_ptr<ReplySink> sink) {
  if (engine_.clustered()) return send_indivisible(request, std::move(sink));
  DistributedTransaction::start(engine_, request, std::move(sink));
}

// Sends a request that cannot be split by key. If one shard of one node coordinates all its keys,
// it runs there; otherwise it becomes a distributed transaction. A script always goes to the owner
// of its first key, and fetches the other keys itself.
void RequestRouter::send_indivisible(const Request& request, std::shared_ptr<ReplySink> sink) {
  const auto owner_of = [&](const object::Key& key) {
    Request one = request;
    one.keys = {&key, 1};
    return RoutedBatch::destination_of(engine_, one, coordinator::Access::change);
  };
  const Destination to = owner_of(request.keys[0]);
  // A routed request carries only one database number.
  const auto is_there = [&](const object::Key& key) {
    return (key.db == request.db || request.spec->second_database != nullptr) &&
           owner_of(key) == to;
  };
  const bool together = !request.spec->transfers_value && !needs_commit_record(request) &&
                        std::ranges::all_of(request.keys, is_there);
  if (!together && !request.spec->has(command_flag::kNoMandatoryKeys)) {
    if (access_of(request) == coordinator::Access::change) client_.written.note_everywhere();
    return DistributedTransaction::start(engine_, request, std::move(sink));
  }
  const uint64_t now = engine_.loop().clock().monotonic_us();
  batches_.push_back(std::make_shared<RoutedBatch>(session_.shared_from_this(), to,
                                                   now + RoutedBatch::kTimeoutUs));
  batches_.back()->add(request, std::move(sink));
}

RoutedBatch* RequestRouter::batch_for(const Request& request) {
  const auto [at, fresh] = flights_.try_emplace(key_number(request.keys[0]));
  Flight& flight = at->second;
  if (fresh) {
    begin_flight(flight, request);
  } else if (!try_join(flight, request)) {
    return nullptr;
  }
  ++flight.requests;
  return batches_[flight.batch].get();
}

// Returns whether the request may be added to the batch that has the earlier requests for its key.
bool RequestRouter::try_join(Flight& flight, const Request& request) {
  if (flight.round != round_) return false;
  if (!flight.only_reads || access_of(request) == coordinator::Access::read) return true;
  const Destination to = RoutedBatch::destination_of(engine_, request, access_of(request));
  if (to != batches_[flight.batch]->destination()) return false;
  flight.only_reads = false;
  return true;
}

void RequestRouter::begin_flight(Flight& flight, const Request& request) {
  flight.round = round_;
  flight.only_reads = access_of(request) == coordinator::Access::read;
  const Destination to = RoutedBatch::destination_of(engine_, request, access_of(request));
  if (to.node) ++engine_.statistics().forwarded_commands;
  flight.batch = batch_to(to);
}

size_t RequestRouter::batch_to(const Destination& to) {
  const auto known =
      std::ranges::find_if(batches_, [&](const auto& batch) { return batch->destination() == to; });
  const auto index = static_cast<size_t>(known - batches_.begin());
  if (known == batches_.end()) {
    const uint64_t now = engine_.loop().clock().monotonic_us();
    batches_.push_back(std::make_shared<RoutedBatch>(session_.shared_from_this(), to,
                                                     now + RoutedBatch::kTimeoutUs));
  }
  return index;
}

void RequestRouter::replied(const object::Key& key, PendingReply& place, std::string_view reply) {
  if (place.in_flight) leave_flight(key);
  flight_bytes_ -= place.request_bytes;
  replies_.fill(place, reply);
  session_.reply_done(place);
}

void RequestRouter::leave_flight(const object::Key& key) {
  const auto at = flights_.find(key_number(key));
  if (--at->second.requests == 0) flights_.erase(at);
}

}  // namespace quorate::redis
