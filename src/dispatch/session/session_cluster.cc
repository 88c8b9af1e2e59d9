// Requests of a connection whose keys are at home elsewhere, and where their replies go.
//
// While the node is part of a cluster each request goes, through the batch of its destination, to
// where its key is at home. Requests for one key never overtake each other: those of one turn go
// the same way, and one whose key is on its way since an earlier turn waits. So does a change
// behind a read that went to another replica than the coordinator.
#include <algorithm>
#include <charconv>
#include <iterator>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/engine/arguments.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/session/session.h"

#include "dispatch/routing/moved_reply.h"
#include "dispatch/routing/split_request.h"
#include "dispatch/session/routed_batch.h"
#include "dispatch/transactions/distributed_transaction.h"
#include "dispatch/transactions/optimistic_read.h"

namespace quorate::redis {
namespace {

// Of a connection's requests that are under way; what follows waits where it came from.
constexpr size_t kFlightBytesMax = size_t{4} << 20;

}  // namespace

// The place of the reply to a request over several keys in the order of replies.
class Session::Place : public ReplySink {
 public:
  Place(std::shared_ptr<Session> session, const Request& request)
      : session_(std::move(session)), reply_(session_->new_pending()) {
    keys_.reserve(request.keys.size());
    for (const object::Key& key : request.keys) keys_.push_back(key);
  }
  void replied(std::string_view reply) override {
    reply_.bytes.append(reply);
    for (const object::Key& key : keys_) session_->landed(key);
    session_->reply_done(reply_);
  }
  std::shared_ptr<ReplyBudget> budget() override { return session_->reply_budget(); }

 private:
  std::shared_ptr<Session> session_;
  PendingReply& reply_;
  std::vector<object::Key> keys_;  // their names are gone
};

// The place of the reply to a request that cannot be divided. The connection waits for it.
class Session::PlaceOfAll : public ReplySink {
 public:
  explicit PlaceOfAll(std::shared_ptr<Session> session)
      : session_(std::move(session)), reply_(session_->new_pending()) {
    session_->blocked_ = true;
  }
  void replied(std::string_view reply) override {
    reply_.bytes.append(reply);
    session_->reply_done(reply_);
    session_->unblock();
  }
  std::shared_ptr<ReplyBudget> budget() override { return session_->reply_budget(); }

 private:
  std::shared_ptr<Session> session_;
  PendingReply& reply_;
};

// Between the reply to WATCH and its place. What comes are the versions of the keys, as an array;
// the session keeps them, and the client gets OK.
class Session::WatchedVersions : public ReplySink {
 public:
  // REQUIRES: `place` keeps the session.
  WatchedVersions(Session& session, const Request& request, std::shared_ptr<ReplySink> place)
      : client_(session.client_), place_(std::move(place)), db_(client_.db) {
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
  const uint16_t db_;  // other than the client's when that was swapped meanwhile
  std::vector<WatchedKey> keys_;
};

// On a lone node. REQUIRES: nothing is under way.
void Session::run_over_shards(const Request& request, bool any_keys) {
  if (request.spec->has(command_flag::kWrite)) client_.written.note_everywhere();
  std::shared_ptr<ReplySink> place = std::make_shared<PlaceOfAll>(shared_from_this());
  if (request.spec->on_connection_shard) {
    place = std::make_shared<WatchedVersions>(*this, request, std::move(place));
  }
  DistributedTransaction::start(engine_, request, std::move(place), any_keys);
}

// A read runs as on a lone node if this shard coordinates its keys or holds read leases on them,
// and none of them has a write in flight.
bool Session::reads_here(const Request& request) const {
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
    return admission.has_everything(key, coordinator::Admission::Certainty::to_answer);
  };
  return free && engine_.coordinator().ready(request.keys) &&
         std::ranges::all_of(request.keys, is_here);
}

Session::Next Session::run_in_cluster(const Request& request) {
  if (engine_.settings().redirects && !client_.is_internal) [[unlikely]] {
    const bool asking = std::exchange(client_.asking, false);
    if (const auto moved = moved_reply(*engine_.shard_cluster(), client_, request);
        moved && !asking) {
      ReplyWriter(reply_place(), client_.protocol).error(*moved);
      return Next::go_on;
    }
  }
  if (request.spec->on_connection_shard) return watch_in_cluster(request);
  if (request.spec->restores && restores_in_pieces(request)) [[unlikely]]
    return run_restore(request);
  if (reads_here(request)) {
    run_here(request, reply_place());
    return Next::go_on;
  }
  if (request.spec->quorums == nullptr) [[likely]]
    return send_home(request);
  Request own = request;
  own.quorums = request.quorums.with(request.spec->quorums(request.args));
  return send_home(own);
}

Session::Next Session::send_home(const Request& request) {
  if (request.keys.size() == 1) {
    if (flight_bytes_ > kFlightBytesMax && !pending_.empty()) return Next::stop;
    RoutedBatch* const batch = batch_for(request);
    if (batch == nullptr) return Next::stop;
    PendingReply& place = new_pending();
    for (const std::string_view arg : request.args) place.request_bytes += arg.size();
    place.in_flight = true;
    flight_bytes_ += place.request_bytes;
    batch->add(request, place);
    return Next::go_on;
  }
  if (!pending_.empty()) return Next::stop;
  if (request.spec->per_key.empty()) {
    ask_together(request, std::make_shared<PlaceOfAll>(shared_from_this()));
    return Next::go_on;
  }
  if (!SplitRequest::divides(request)) {
    ReplyWriter(reply_place(), client_.protocol).error(wrong_arity_text(*request.spec));
    return Next::go_on;
  }
  // The connection waits for the reply, so no later request can overtake a part.
  RunPerKey run_per_key = [self = shared_from_this()](const Request& all, auto whole) {
    SplitRequest split(self->engine_, all, std::move(whole));
    for (size_t i = 0; i < split.size(); ++i) {
      const Request part = split.part(i);
      const size_t batch =
          self->batch_to(RoutedBatch::destination_of(self->engine_, part, access_of(part)));
      self->routed_[batch]->add(part, split.sink(i));
    }
    self->send_forwarded();
  };
  if (SplitRequest::must_run_per_key(engine_, request)) {
    send_parts(request, std::make_shared<Place>(shared_from_this(), request));
  } else if (request.spec->may_write()) {
    // WAIT asks the nodes that coordinate the slots when the write has ended, after any failover.
    auto note_slots =
        [self = shared_from_this(), keys = std::vector(request.keys.begin(), request.keys.end()),
         place = std::make_shared<PlaceOfAll>(shared_from_this())](const auto& replies) {
          const coordinator::ShardCluster& cluster = *self->engine_.shard_cluster();
          const bool refused = replies[0].starts_with('-') && !replies[0].starts_with("-UNCERTAIN");
          for (size_t i = 0; !refused && i < keys.size(); ++i) {
            const uint16_t slot = keys[i].slot;
            self->client_.written.note(cluster.route(slot, coordinator::Access::change), slot);
          }
          place->replied(replies[0]);
        };
    DistributedTransaction::start_divisible(
        engine_, request, std::make_shared<ReplyParts>(1, std::move(note_slots))->sink(0),
        std::move(run_per_key));
  } else {
    OptimisticRead::start(engine_, request, std::make_shared<PlaceOfAll>(shared_from_this()),
                          std::move(run_per_key));
  }
  return Next::go_on;
}

// REQUIRES: nothing of an earlier turn is under way.
void Session::send_parts(const Request& request, std::shared_ptr<ReplySink> whole) {
  const auto split = std::make_shared<SplitRequest>(engine_, request, std::move(whole));
  for (size_t i = 0; i < split->size(); ++i) {
    const Request part = split->part(i);
    batch_for(part)->add(part, split->sink(i));
  }
}

Session::Next Session::watch_in_cluster(const Request& request) {
  if (!pending_.empty()) return Next::stop;
  send_parts(request, std::make_shared<WatchedVersions>(
                          *this, request, std::make_shared<Place>(shared_from_this(), request)));
  return Next::go_on;
}

void Session::ask(const Request& request, std::shared_ptr<ReplySink> sink) {
  if (engine_.clustered()) return ask_together(request, std::move(sink));
  DistributedTransaction::start(engine_, request, std::move(sink));
}

// A request that cannot be divided. If one shard of one node coordinates all its keys it runs
// there. A script does where its first key is, and looks for the others by itself.
void Session::ask_together(const Request& request, std::shared_ptr<ReplySink> sink) {
  const auto home_of = [&](const object::Key& key) {
    Request one = request;
    one.keys = {&key, 1};
    return RoutedBatch::destination_of(engine_, one, coordinator::Access::change);
  };
  const Destination to = home_of(request.keys[0]);
  // The other end knows one database.
  const auto is_there = [&](const object::Key& key) {
    return (key.db == request.db || request.spec->second_database != nullptr) && home_of(key) == to;
  };
  const bool together = !request.spec->gives_value && std::ranges::all_of(request.keys, is_there);
  if (!together && !request.spec->has(command_flag::kNoMandatoryKeys)) {
    if (access_of(request) == coordinator::Access::change) client_.written.note_everywhere();
    return DistributedTransaction::start(engine_, request, std::move(sink));
  }
  const uint64_t now = engine_.loop().clock().monotonic_us();
  routed_.push_back(
      std::make_shared<RoutedBatch>(shared_from_this(), to, now + RoutedBatch::kTimeoutUs));
  routed_.back()->add(request, std::move(sink));
}

RoutedBatch* Session::batch_for(const Request& request) {
  const auto [at, fresh] = flights_.try_emplace(key_number(request.keys[0]));
  Flight& flight = at->second;
  if (fresh) {
    begin_flight(flight, request);
  } else if (!joins(flight, request)) {
    return nullptr;
  }
  ++flight.requests;
  return routed_[flight.batch].get();
}

// Whether it may go where the last one for its key goes.
bool Session::joins(Flight& flight, const Request& request) {
  if (flight.turn != flight_turn_) return false;
  if (!flight.only_reads || access_of(request) == coordinator::Access::read) return true;
  const Destination to = RoutedBatch::destination_of(engine_, request, access_of(request));
  if (to != routed_[flight.batch]->destination()) return false;
  flight.only_reads = false;
  return true;
}

void Session::begin_flight(Flight& flight, const Request& request) {
  flight.turn = flight_turn_;
  flight.only_reads = access_of(request) == coordinator::Access::read;
  const Destination to = RoutedBatch::destination_of(engine_, request, access_of(request));
  if (to.node) ++engine_.statistics_.forwarded_commands;
  flight.batch = batch_to(to);
}

size_t Session::batch_to(const Destination& to) {
  const auto known =
      std::ranges::find_if(routed_, [&](const auto& batch) { return batch->destination() == to; });
  const auto index = static_cast<size_t>(known - routed_.begin());
  if (known == routed_.end()) {
    const uint64_t now = engine_.loop().clock().monotonic_us();
    routed_.push_back(
        std::make_shared<RoutedBatch>(shared_from_this(), to, now + RoutedBatch::kTimeoutUs));
  }
  return index;
}

void Session::replied(const object::Key& key, PendingReply& place, std::string_view reply) {
  if (place.in_flight) landed(key);
  flight_bytes_ -= place.request_bytes;
  if (&place == &pending_.front() && !place.muted) {
    out_.append(reply);
  } else {
    place.text = reply;
  }
  reply_done(place);
}

void Session::landed(const object::Key& key) {
  const auto at = flights_.find(key_number(key));
  if (--at->second.requests == 0) flights_.erase(at);
}

}  // namespace quorate::redis
