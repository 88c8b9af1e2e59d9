#include "quorate/session/routing/request_router.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/messages/outbox.h"
#include "quorate/dispatch/routing/linked_keys.h"
#include "quorate/dispatch/routing/moved_reply.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/routing/request_codec.h"
#include "quorate/dispatch/routing/split_request.h"
#include "quorate/dispatch/transactions/distributed_transaction.h"
#include "quorate/dispatch/transactions/optimistic_read.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/runtime/assert.h"

#include "session/routing/destinations.h"
#include "session/routing/pipeline.h"
#include "session/routing/pipeline_segment.h"

namespace quorate::redis {
namespace {

// Intercepts the internal reply to WATCH, which is an array of the keys' versions. It stores the
// versions in the client's state and passes OK on.
class WatchedVersions : public ReplySink {
 public:
  // REQUIRES: `place` keeps the client's connection alive.
  WatchedVersions(ClientState& client, const Request& request, std::shared_ptr<ReplySink> place)
      : client_(client), place_(std::move(place)), db_(client_.db) {
    for (const object::Key& key : request.keys) keys_.push_back({key.db, std::string(key.name)});
  }
  void replied(std::string_view reply) override {
    if (reply.starts_with('-')) return place_->replied(reply);
    ReplyReader in(reply);
    in.number('*');
    for (WatchedKey& key : keys_) {
      key.version = WatchVersion::parse(in.bulk()).value_or(WatchVersion());
      if (client_.db != db_) key = {client_.db, std::move(key.name)};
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

// Sends the request to the leader of its first key, in a batch of its own.
void send_separately(ShardEnv& env, Pipeline& root, const Request& request,
                     std::shared_ptr<ReplySink> sink, Pipeline::Receipts receipts) {
  const auto pipeline = std::make_shared<Pipeline>(root, receipts);
  pipeline->add(request, leader_of(env, request), {nullptr, std::move(sink)});
  pipeline->flush();
}

}  // namespace

RequestRouter::RequestRouter(Connection& connection, const RoutingServices& services)
    : connection_(connection),
      env_(connection.env()),
      client_(connection.client()),
      replies_(connection.replies()),
      pipeline_(std::make_shared<Pipeline>(
          connection, services,
          [this](const Request& request, auto sink) { run_alone(request, std::move(sink)); })) {}

RequestRouter::~RequestRouter() = default;

void RequestRouter::run_over_shards(const Request& request, bool any_keys) {
  QUORATE_ASSERT(!replies_.has_pending());
  if (request.spec->has(command_flag::kWrite)) client_.written.note_everywhere();
  std::shared_ptr<ReplySink> place = connection_.defer_to_sink();
  if (request.spec->on_connection_shard) {
    place = std::make_shared<WatchedVersions>(client_, request, std::move(place));
  }
  DistributedTransaction::start(env_, request, std::move(place), any_keys);
}

Dispatch RequestRouter::run_on_lone_node(const Request& request) {
  const CommandSpec& spec = *request.spec;
  if (replies_.has_pending() && (has_segment_ || pipeline_->is_retrying() ||
                                 pipeline_->order().must_wait_on_lone_node(request))) {
    return Dispatch::stop;
  }
  if (RestoreRequests::applies_to(env_, request)) [[unlikely]]
    return restores_.run(request);
  if (spec.has(command_flag::kNoMandatoryKeys)) [[unlikely]] {
    // A script starts on this shard, and passes itself to the owner of its keys
    // (script_commands.cc).
    if (replies_.has_pending()) return Dispatch::stop;
    connection_.run_here(request);
    return Dispatch::go_on;
  }
  if (spec.transfers_value || follows_links(request)) [[unlikely]]
    return run_with_links(request);
  if (env_.scheduler().ready(request.keys)) [[likely]] {
    connection_.run_here(request);
    return Dispatch::go_on;
  }
  if (request.keys.size() == 1 && !spec.on_connection_shard) {
    pipeline_->start_on_shard(request);
    return Dispatch::go_on;
  }
  if (replies_.has_pending()) return Dispatch::stop;
  run_over_shards(request);
  return Dispatch::go_on;
}

// Runs a command that may follow links to keys which it does not name (linked_keys.h), or move a
// large value. It runs here if it finds all its keys on this shard, and otherwise as a transaction.
// It never goes into a batch, because the next batch could overtake it if the shard refused it.
Dispatch RequestRouter::run_with_links(const Request& request) {
  if (replies_.has_pending()) return Dispatch::stop;
  if (env_.scheduler().ready(request.keys) &&
      !(request.spec->transfers_value && transfers_large_value(env_, request))) {
    OutputBuffer& out = replies_.tail();
    const size_t begin = out.size();
    connection_.run_here(request, out);
    if (out.size() < begin || !lacks_links(request, out.view().substr(begin))) [[likely]]
      return Dispatch::go_on;
    out.truncate(begin);
  }
  run_over_shards(request);
  return Dispatch::go_on;
}

bool RequestRouter::counts_receivers(const CommandSpec& spec) const {
  return spec.has(command_flag::kPubsub) && spec.has(command_flag::kMayReplicate) &&
         !client_.is_internal && acts_as_one_server(env_);
}

Dispatch RequestRouter::publish(const Request& request) {
  const bool has_such_requests = pipeline_->is_retrying() || !pipeline_->order().empty();
  if (publishes_ == 0 ? replies_.has_pending() : has_such_requests) return Dispatch::stop;
  size_t bytes = 0;
  for (const std::string_view arg : request.args) bytes += arg.size();
  // The reply is reserved first, so that it precedes the message if the client has subscribed to
  // it.
  PendingReply& place = connection_.reserve_in_flight(bytes);
  const cluster::ClusterView& view = env_.cluster().view();
  const unsigned copies = env_.outbox().needed_copies(request.quorums);
  if (view.healthy_members() < copies &&
      std::ranges::count_if(view.members(), &cluster::ClusterView::Node::responds) < copies) {
    connection_.complete(place,
                         "-NOQUORUM too few nodes can be reached to publish the message\r\n");
    return Dispatch::go_on;
  }
  ++publishes_;
  connection_.run_here(request, place.bytes);
  place.bytes.clear();
  env_.outbox().when_delivered([this, connection = connection_.shared_from_this(), &place, copies](
                                   uint64_t receivers, unsigned nodes) {
    --publishes_;
    ReplyWriter reply(place.bytes, 2);
    if (nodes < copies) {
      reply.error(Outbox::kTooFewCopies);
    } else {
      reply.integer(static_cast<int64_t>(receivers));
    }
    connection->complete(place);
  });
  return Dispatch::go_on;
}

void RequestRouter::flush() {
  if (segment_ != nullptr) [[unlikely]]
    env_.coroutines().start(run_segment(std::move(segment_)));
  pipeline_->flush();
}

void RequestRouter::drop() {
  restores_.abort();
  pipeline_->drop();
  segment_ = nullptr;
}

bool RequestRouter::is_paused() const { return pipeline_->is_paused(); }

bool RequestRouter::is_stalled() const { return has_segment_ || pipeline_->is_stalled(); }

// Whether the request is a plain read that this shard can answer at once. The shard must lead the
// keys or hold read leases on them, the keys must be in memory, unlocked and without a write in
// flight, and the read must overtake no earlier request of its connection.
bool RequestRouter::can_read_locally(const Request& request) const {
  const CommandSpec& spec = *request.spec;
  if (spec.may_write() || spec.quorums != nullptr || !request.quorums.empty() ||
      spec.has(command_flag::kNoMandatoryKeys) || spec.on_leader || follows_links(request)) {
    return false;
  }
  if (!pipeline_->order().may_read_here(request)) return false;
  const coordinator::Admission& admission = env_.shard_cluster()->admission();
  const auto is_here = [&](const object::Key& key) {
    return admission.is_current(key, coordinator::Admission::Certainty::to_reply);
  };
  return env_.scheduler().ready(request.keys) && std::ranges::all_of(request.keys, is_here);
}

Dispatch RequestRouter::run_in_cluster(const Request& request) {
  QUORATE_ASSERT(env_.clustered());
  pipeline_->group_order().update(env_, client_, request);
  if (is_stalled()) {
    return segment_ != nullptr && segment_->add(request) ? Dispatch::go_on : Dispatch::stop;
  }
  if (env_.settings().redirects && !client_.is_internal) [[unlikely]] {
    const bool asking = std::exchange(client_.asking, false);
    if (const auto moved =
            moved_reply(*env_.shard_cluster(), client_, request, env_.settings().endpoint_type);
        moved && !asking) {
      connection_.reply_error(*moved);
      return Dispatch::go_on;
    }
  }
  if (request.spec->on_connection_shard) [[unlikely]] {
    // This is WATCH. EXEC needs the versions, so the connection waits for them.
    if (replies_.has_pending()) return Dispatch::stop;
    send_parts(request,
               std::make_shared<WatchedVersions>(client_, request, connection_.defer_to_sink()));
    return Dispatch::go_on;
  }
  if (RestoreRequests::applies_to(env_, request)) [[unlikely]]
    return restores_.run(request);
  if (can_read_locally(request)) {
    connection_.run_here(request);
    return Dispatch::go_on;
  }
  if (pipeline_->group_order().expects_several_groups() && begins_segment(request))
    return Dispatch::go_on;
  if (request.spec->quorums == nullptr) [[likely]]
    return send_to_owners(request);
  Request own = request;
  own.quorums = request.quorums.with(request.spec->quorums(request.args));
  return send_to_owners(own);
}

bool RequestRouter::begins_segment(const Request& request) {
  if (request.successors == Successors::none || replies_.has_pending()) return false;
  auto segment = std::make_unique<PipelineSegment>(connection_, *pipeline_);
  has_segment_ = segment->add(request);
  if (has_segment_) segment_ = std::move(segment);
  return has_segment_;
}

// `this` stays valid, because the segment holds a reference to the connection that owns it.
runtime::Async<void> RequestRouter::run_segment(std::unique_ptr<PipelineSegment> segment) {
  const bool had_several_groups = co_await segment->run();
  has_segment_ = false;
  pipeline_->group_order().set_had_several_groups(had_several_groups);
}

Dispatch RequestRouter::send_keyless_script(const Request& request) {
  QUORATE_ASSERT(env_.shard_cluster()->view()->has_one_leader());
  if (is_stalled()) return Dispatch::stop;
  const object::Key key = key_of_keyless_script(env_, request.args, request.db);
  Request with_key = request;
  with_key.keys = {&key, 1};
  return send_to_owners(with_key);
}

Dispatch RequestRouter::send_to_owners(const Request& request) {
  if (!fits_into_batch(env_, request)) [[unlikely]] {
    if (replies_.has_pending()) return Dispatch::stop;
    if (!request.spec->per_key.empty() && !SplitRequest::divides(request)) {
      connection_.reply_error(wrong_arity_text(*request.spec));
    } else {
      run_alone(request, connection_.defer_to_sink());
    }
    return Dispatch::go_on;
  }
  if (publishes_ != 0 && may_publish(*request.spec)) return Dispatch::stop;
  if (pipeline_->start(request)) return Dispatch::go_on;
  pipeline_->group_order().set_had_several_groups(true);
  return Dispatch::stop;
}

void RequestRouter::send(const Request& request, std::shared_ptr<ReplySink> sink) {
  if (env_.clustered() && fits_into_batch(env_, request)) {
    return send_separately(env_, *pipeline_, request, std::move(sink), Pipeline::Receipts::wanted);
  }
  run_alone(request, std::move(sink));
}

void RequestRouter::run_alone(const Request& request, std::shared_ptr<ReplySink> sink) {
  // A script goes to the leader of its first key, and locks the other keys from there.
  if (runs_script(*request.spec)) {
    using enum Pipeline::Receipts;
    const bool has_receipt = env_.cluster().view().may_discard_writes();
    return send_separately(env_, *pipeline_, request, std::move(sink), has_receipt ? wanted : none);
  }
  const bool is_linked_part = request.keys.size() == 1 && follows_links(request);
  if (env_.clustered() && SplitRequest::divides(request) && !is_linked_part) {
    return run_divisible(request, std::move(sink));
  }
  if (access_of(request) == coordinator::Access::change) client_.written.note_everywhere();
  DistributedTransaction::start(env_, request, std::move(sink), request.has_scripts);
}

void RequestRouter::run_divisible(const Request& request, std::shared_ptr<ReplySink> sink) {
  RunPerKey run_per_key = [this, connection = connection_.shared_from_this()](const Request& all,
                                                                              auto whole) {
    send_parts(all, std::move(whole));
  };
  if (SplitRequest::must_run_per_key(env_, request)) return send_parts(request, std::move(sink));
  if (!request.spec->may_write()) {
    return start_optimistic_read(env_, request, std::move(sink), std::move(run_per_key));
  }
  // The slots are noted for WAIT only when the write has ended, because a failover may change their
  // leaders until then. `sink` keeps the connection alive, and with it this router.
  auto note_slots = [this, keys = std::vector(request.keys.begin(), request.keys.end()),
                     sink = std::move(sink)](const auto& replies) {
    const coordinator::ShardCluster& cluster = *env_.shard_cluster();
    const bool refused =
        replies[0].starts_with('-') && code_in_reply(replies[0]) != ErrorCode::uncertain;
    for (size_t i = 0; !refused && i < keys.size(); ++i) {
      const uint16_t slot = keys[i].slot;
      client_.written.note(
          writer_for_wait(env_, cluster.route(slot, coordinator::Access::change), {}), slot);
    }
    sink->replied(replies[0]);
  };
  DistributedTransaction::start_divisible(
      env_, request, std::make_shared<ReplyParts>(1, std::move(note_slots))->sink(0),
      std::move(run_per_key));
}

void RequestRouter::send_parts(const Request& request, std::shared_ptr<ReplySink> whole) {
  const auto pipeline = std::make_shared<Pipeline>(*pipeline_, Pipeline::Receipts::wanted);
  SplitRequest split(env_, request, std::move(whole));
  for (size_t i = 0; i < split.size(); ++i) {
    Request part = split.part(i);
    part.successors = split.size() == 1 ? Successors::none : Successors::reads;
    const Destination to = destination_of(env_, part, leader_of(env_, part));
    if (to.node) ++env_.statistics().forwarded_commands;
    pipeline->add(part, to, {nullptr, split.sink(i)});
  }
  pipeline->flush();
}

}  // namespace quorate::redis
