#include "quorate/session/request_router.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/messages/outbox.h"
#include "quorate/dispatch/routing/linked_keys.h"
#include "quorate/dispatch/routing/moved_reply.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/dispatch/routing/peer_requests.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/routing/request_codec.h"
#include "quorate/dispatch/routing/split_request.h"
#include "quorate/dispatch/transactions/distributed_transaction.h"
#include "quorate/dispatch/transactions/optimistic_read.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/runtime/assert.h"
#include "quorate/session/session.h"
#include "quorate/session/session_table.h"

#include "session/cluster_errors.h"
#include "session/direct_requests.h"
#include "session/pipeline.h"
#include "session/pipeline_segment.h"

namespace quorate::redis {
namespace {

size_t bytes_of_arguments(const Request& request) {
  size_t bytes = 0;
  for (const std::string_view arg : request.args) bytes += arg.size();
  return bytes;
}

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

// Sends the request to the coordinator of its first key, in a batch of its own.
void send_separately(Session& session, const Request& request, std::shared_ptr<ReplySink> sink,
                     Pipeline::Receipts receipts) {
  const auto pipeline = std::make_shared<Pipeline>(session.shared_from_this(), receipts);
  pipeline->add(pipeline->batch_to(coordinator_of(session.engine(), request)), request,
                {nullptr, std::move(sink)});
}

}  // namespace

// Receives the reply to a request for which the session is blocked.
class RequestRouter::BlockingSink : public ReplySink {
 public:
  explicit BlockingSink(std::shared_ptr<Session> session)
      : session_(std::move(session)), reply_(session_->reserve_in_flight(0)) {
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

RequestRouter::RequestRouter(Session& session, ShardEngine& engine, ClientState& client,
                             ReplyQueue& replies)
    : session_(session), engine_(engine), client_(client), replies_(replies) {}

RequestRouter::~RequestRouter() = default;

void RequestRouter::run_over_shards(const Request& request, bool any_keys) {
  QUORATE_ASSERT(!replies_.has_pending());
  if (request.spec->has(command_flag::kWrite)) client_.written.note_everywhere();
  std::shared_ptr<ReplySink> place = std::make_shared<BlockingSink>(session_.shared_from_this());
  if (request.spec->on_connection_shard) {
    place = std::make_shared<WatchedVersions>(client_, request, std::move(place));
  }
  DistributedTransaction::start(engine_, request, std::move(place), any_keys);
}

Dispatch RequestRouter::run_on_lone_node(const Request& request) {
  const CommandSpec& spec = *request.spec;
  if (replies_.has_pending() && must_wait(request)) return Dispatch::stop;
  if (spec.restores && session_.restores().applies_to(request)) [[unlikely]]
    return session_.restores().run(request);
  if (spec.has(command_flag::kNoMandatoryKeys)) [[unlikely]] {
    // A script moves to the owner of its keys by itself (script_commands.cc).
    if (replies_.has_pending()) return Dispatch::stop;
    session_.path().run_here(request, replies_.tail());
    return Dispatch::go_on;
  }
  if (spec.transfers_value || follows_links(request)) [[unlikely]]
    return run_with_links(request);
  if (engine_.coordinator().ready(request.keys)) [[likely]] {
    session_.path().run_here(request, replies_.tail());
    return Dispatch::go_on;
  }
  if (request.keys.size() == 1 && !spec.on_connection_shard) {
    send_to_shard(request, engine_.coordinator().shard_of(request.keys[0].slot));
    return Dispatch::go_on;
  }
  if (replies_.has_pending()) return Dispatch::stop;
  run_over_shards(request);
  return Dispatch::go_on;
}

// The command becomes a transaction unless it finds all its keys on this shard. A batch would not
// do, because the next batch for the same shard could overtake a request that it refuses.
Dispatch RequestRouter::run_with_links(const Request& request) {
  if (replies_.has_pending()) return Dispatch::stop;
  if (engine_.coordinator().ready(request.keys) &&
      !(request.spec->transfers_value && transfers_large_value(engine_, request))) {
    OutputBuffer& out = replies_.tail();
    const size_t begin = out.size();
    session_.path().run_here(request, out);
    if (out.size() < begin || !lacks_links(request, out.view().substr(begin))) [[likely]]
      return Dispatch::go_on;
    out.truncate(begin);
  }
  run_over_shards(request);
  return Dispatch::go_on;
}

// The receiving shard keeps the order of requests. A request that waits for this shard's own disk
// is sent at once, so that no later one can overtake it.
void RequestRouter::send_to_shard(const Request& request, unsigned shard) {
  if (request.spec->may_write()) client_.written.note_everywhere();
  const std::shared_ptr<Pipeline> owner = open_pipeline();
  const Destination to{{}, shard};
  PendingReply& place = session_.reserve_in_flight(bytes_of_arguments(request));
  if (shard == engine_.shard()) {
    auto batch = pipeline_->make_batch(to);
    pipeline_->add(*batch, request, {&place});
    return RoutedBatch::send(std::move(batch));
  }
  pipeline_->add(pipeline_->batch_to(to), request, {&place});
  ++engine_.statistics().forwarded_commands;
}

std::shared_ptr<Pipeline> RequestRouter::open_pipeline() {
  if (pipeline_ != nullptr) return nullptr;
  auto pipeline = std::make_shared<Pipeline>(session_.shared_from_this());
  pipeline_ = pipeline.get();
  return pipeline;
}

bool RequestRouter::is_paused() const {
  return pipeline_ != nullptr && pipeline_->is_paused() && uncommitted_.requests == 0;
}

bool RequestRouter::must_wait(const Request& request) const {
  return has_segment_ || (pipeline_ != nullptr && (pipeline_->has_requests_of_cluster() ||
                                                   pipeline_->has_writes_before(request)));
}

BatchId RequestRouter::next_batch_id() {
  while (last_batch_.connection == 0) last_batch_.connection = engine_.random().next();
  ++last_batch_.sequence;
  return last_batch_;
}

bool RequestRouter::counts_receivers(const CommandSpec& spec) const {
  return spec.has(command_flag::kPubsub) && spec.has(command_flag::kMayReplicate) &&
         !client_.is_internal && acts_as_one_server(engine_);
}

Dispatch RequestRouter::publish(const Request& request) {
  // Only direct requests and those in batches begin while an earlier PUBLISH waits for its reply.
  const bool has_such_requests = pipeline_ != nullptr || uncommitted_.requests != 0;
  if (publishes_ == 0 ? replies_.has_pending() : has_such_requests) return Dispatch::stop;
  ++publishes_;
  // The client's own messages follow its reply.
  PendingReply& place = session_.reserve_in_flight(bytes_of_arguments(request));
  publish_through_outbox(request, place);
  return Dispatch::go_on;
}

void RequestRouter::publish_through_outbox(const Request& request, PendingReply& place) {
  const cluster::ClusterView& view = engine_.cluster().view();
  const unsigned copies = engine_.outbox().needed_copies(request.quorums);
  if (view.healthy_members() < copies &&
      std::ranges::count_if(view.members(), &cluster::ClusterView::Node::responds) < copies) {
    --publishes_;
    return replied(place, "-NOQUORUM too few nodes can be reached to publish the message\r\n");
  }
  session_.path().run_here(request, place.bytes);
  place.bytes.clear();
  engine_.outbox().when_delivered([this, session = session_.shared_from_this(), &place, copies](
                                      uint64_t receivers, unsigned nodes) {
    --publishes_;
    ReplyWriter reply(place.bytes, 2);
    if (nodes < copies) {
      reply.error(Outbox::kTooFewCopies);
    } else {
      reply.integer(static_cast<int64_t>(receivers));
    }
    session->reply_done(place);
  });
}

void RequestRouter::drop_batches() {
  batches_.clear();
  segment_ = nullptr;
}

void RequestRouter::send_filled_batches() {
  if (segment_ != nullptr) engine_.coroutines().start(std::exchange(segment_, nullptr));
  auto filled = std::exchange(batches_, {});
  for (auto& batch : filled) RoutedBatch::send(std::move(batch));
  filled.clear();
  if (batches_.empty()) batches_ = std::move(filled);  // This reuses the allocation.
}

// A read runs as on a lone node if this shard coordinates its keys or holds read leases on them,
// none of them has a write in flight, and it overtakes no earlier request of its connection.
bool RequestRouter::can_read_locally(const Request& request) const {
  const CommandSpec& spec = *request.spec;
  if (spec.may_write() || spec.quorums != nullptr || !request.quorums.empty() ||
      spec.has(command_flag::kNoMandatoryKeys) || spec.on_coordinator || follows_links(request)) {
    return false;
  }
  if (pipeline_ != nullptr && pipeline_->must_precede(request)) return false;
  if (would_overtake_uncommitted(request)) return false;
  const coordinator::Admission& admission = engine_.shard_cluster()->admission();
  const auto is_here = [&](const object::Key& key) {
    return admission.is_current(key, coordinator::Admission::Certainty::to_reply);
  };
  return engine_.coordinator().ready(request.keys) && std::ranges::all_of(request.keys, is_here);
}

Dispatch RequestRouter::run_in_cluster(const Request& request) {
  QUORATE_ASSERT(engine_.clustered());
  group_order_.update(engine_, client_, request);
  if (is_stalled()) {
    return segment_ != nullptr && segment_->add(request) ? Dispatch::go_on : Dispatch::stop;
  }
  if (engine_.settings().redirects && !client_.is_internal) [[unlikely]] {
    const bool asking = std::exchange(client_.asking, false);
    if (const auto moved = moved_reply(*engine_.shard_cluster(), client_, request,
                                       engine_.settings().endpoint_type);
        moved && !asking) {
      ReplyWriter(replies_.tail(), client_.protocol).error(*moved);
      return Dispatch::go_on;
    }
  }
  if (request.spec->on_connection_shard) return watch_in_cluster(request);
  if (request.spec->restores && session_.restores().applies_to(request)) [[unlikely]]
    return session_.restores().run(request);
  if (can_read_locally(request)) {
    session_.path().run_here(request, replies_.tail());
    return Dispatch::go_on;
  }
  if (group_order_.expects_several_groups() && begins_segment(request)) return Dispatch::go_on;
  if (request.spec->quorums == nullptr) [[likely]]
    return send_to_owners(request);
  Request own = request;
  own.quorums = request.quorums.with(request.spec->quorums(request.args));
  return send_to_owners(own);
}

bool RequestRouter::begins_segment(const Request& request) {
  if (request.successors == Successors::none || replies_.has_pending()) return false;
  auto segment = std::make_unique<PipelineSegment>(session_.shared_from_this());
  has_segment_ = segment->add(request);
  if (has_segment_) segment_ = std::move(segment);
  return has_segment_;
}

void RequestRouter::segment_ended(bool had_several_groups) {
  has_segment_ = false;
  group_order_.set_had_several_groups(had_several_groups);
}

Dispatch RequestRouter::wait_for_other_group() {
  group_order_.set_had_several_groups(true);
  return Dispatch::stop;
}

bool RequestRouter::follows_all_groups(const Request& request) const {
  return group_order_.is_kept() || leaves_its_group(engine_, request) ||
         request.spec->group.subject == Subject::transaction;
}

Dispatch RequestRouter::send_keyless_script(const Request& request) {
  QUORATE_ASSERT(engine_.shard_cluster()->view()->has_one_coordinator());
  if (is_stalled()) return Dispatch::stop;
  const object::Key key = key_of_keyless_script(engine_, request.args, request.db);
  Request with_key = request;
  with_key.keys = {&key, 1};
  return send_to_owners(with_key);
}

Dispatch RequestRouter::send_to_owners(const Request& request) {
  if (!fits_into_batch(engine_, request)) [[unlikely]] {
    if (replies_.has_pending()) return Dispatch::stop;
    if (!request.spec->per_key.empty() && !SplitRequest::divides(request)) {
      ReplyWriter(replies_.tail(), client_.protocol).error(wrong_arity_text(*request.spec));
    } else {
      run_alone(request, std::make_shared<BlockingSink>(session_.shared_from_this()));
    }
    return Dispatch::go_on;
  }
  if (publishes_ != 0 && may_publish(*request.spec)) return Dispatch::stop;
  if (run_directly(request)) return Dispatch::go_on;
  if (would_overtake_uncommitted(request)) return wait_for_other_group();
  const std::shared_ptr<Pipeline> owner = open_pipeline();
  RoutedBatch* const batch = pipeline_->batch_for(request);
  if (batch == nullptr) return wait_for_other_group();
  PendingReply& place = session_.reserve_in_flight(bytes_of_arguments(request));
  if (batch->destination().node) ++engine_.statistics().forwarded_commands;
  pipeline_->add(*batch, request, {&place});
  return Dispatch::go_on;
}

void RequestRouter::send(const Request& request, std::shared_ptr<ReplySink> sink) {
  if (engine_.clustered() && fits_into_batch(engine_, request)) {
    return send_separately(session_, request, std::move(sink), Pipeline::Receipts::wanted);
  }
  run_alone(request, std::move(sink));
}

void RequestRouter::run_alone(const Request& request, std::shared_ptr<ReplySink> sink) {
  // A script goes to the coordinator of its first key, and locks the other keys from there.
  if (runs_script(*request.spec)) {
    using enum Pipeline::Receipts;
    const bool has_receipt = engine_.cluster().view().may_discard_writes();
    return send_separately(session_, request, std::move(sink), has_receipt ? wanted : none);
  }
  const bool is_linked_part = request.keys.size() == 1 && follows_links(request);
  if (engine_.clustered() && SplitRequest::divides(request) && !is_linked_part) {
    return run_divisible(request, std::move(sink));
  }
  if (access_of(request) == coordinator::Access::change) client_.written.note_everywhere();
  DistributedTransaction::start(engine_, request, std::move(sink), request.has_scripts);
}

void RequestRouter::run_divisible(const Request& request, std::shared_ptr<ReplySink> sink) {
  RunPerKey run_per_key = [this, session = session_.shared_from_this()](const Request& all,
                                                                        auto whole) {
    send_parts(all, std::move(whole));
  };
  if (SplitRequest::must_run_per_key(engine_, request)) return send_parts(request, std::move(sink));
  if (!request.spec->may_write()) {
    return start_optimistic_read(engine_, request, std::move(sink), std::move(run_per_key));
  }
  // WAIT must ask the nodes that coordinate the slots when the write has ended, after any failover.
  // `sink` keeps the session alive, and with it this router.
  auto note_slots = [this, keys = std::vector(request.keys.begin(), request.keys.end()),
                     sink = std::move(sink)](const auto& replies) {
    const coordinator::ShardCluster& cluster = *engine_.shard_cluster();
    const bool refused =
        replies[0].starts_with('-') && code_in_reply(replies[0]) != ErrorCode::uncertain;
    for (size_t i = 0; !refused && i < keys.size(); ++i) {
      const uint16_t slot = keys[i].slot;
      client_.written.note(
          writer_for_wait(engine_, cluster.route(slot, coordinator::Access::change), {}), slot);
    }
    sink->replied(replies[0]);
  };
  DistributedTransaction::start_divisible(
      engine_, request, std::make_shared<ReplyParts>(1, std::move(note_slots))->sink(0),
      std::move(run_per_key));
}

void RequestRouter::send_parts(const Request& request, std::shared_ptr<ReplySink> whole) {
  const auto pipeline = std::make_shared<Pipeline>(session_.shared_from_this());
  SplitRequest split(engine_, request, std::move(whole));
  for (size_t i = 0; i < split.size(); ++i) {
    Request part = split.part(i);
    part.successors = split.size() == 1 ? Successors::none : Successors::reads;
    RoutedBatch& batch = pipeline->batch_for_part(part);
    if (batch.destination().node) ++engine_.statistics().forwarded_commands;
    pipeline->add(batch, part, {nullptr, split.sink(i)});
  }
  send_batches();
}

// EXEC needs the versions, so the session waits for them.
Dispatch RequestRouter::watch_in_cluster(const Request& request) {
  if (replies_.has_pending()) return Dispatch::stop;
  send_parts(request,
             std::make_shared<WatchedVersions>(
                 client_, request, std::make_shared<BlockingSink>(session_.shared_from_this())));
  return Dispatch::go_on;
}

void RequestRouter::replied(PendingReply& place, std::string_view reply) {
  count_cluster_error(engine_, reply);
  replies_.fill(place, reply);
  session_.reply_done(place);
}

// ---- direct requests

// Under another view, a key of an unanswered request may have another coordinator.
bool RequestRouter::is_stalled() const {
  return has_segment_ || (pipeline_ != nullptr && pipeline_->is_stalled()) ||
         (uncommitted_.requests != 0 &&
          uncommitted_.view_version != engine_.shard_cluster()->view()->version());
}

bool RequestRouter::is_coordinated_here(const object::Key& key) const {
  return engine_.shard_cluster()->view()->self_coordinates(key.slot) &&
         (engine_.shards() == 1 || engine_.store().shape().owns(key.slot));
}

// Whether the request must wait for the uncommitted ones if they are in another group.
bool RequestRouter::waits_for_other_group(const Request& request) const {
  return uncommitted_.may_leave_group || uncommitted_.writes.must_precede(*request.spec) ||
         follows_all_groups(request);
}

// Whether the request must wait for the uncommitted ones unless it runs directly, too.
bool RequestRouter::would_overtake_uncommitted(const Request& request) const {
  return uncommitted_.requests != 0 &&
         (request.keys.size() > 1 || is_coordinated_here(request.keys[0]) ||
          waits_for_other_group(request));
}

// REQUIRES: fits_into_batch().
bool RequestRouter::run_directly(const Request& request) {
  const object::Key& key = request.keys[0];
  if (!is_coordinated_here(key) || session_.limits().enabled()) return false;
  if (pipeline_ != nullptr && !pipeline_->may_be_overtaken_by(request)) return false;
  if (uncommitted_.requests != 0 && waits_for_other_group(request) &&
      uncommitted_.only_group != engine_.shard_cluster()->view()->group_of(key.slot)) {
    return false;
  }
  DirectRequests& direct = engine_.sessions().direct_requests();
  if (!direct.admits(request)) return false;
  const bool has_only_reads =
      uncommitted_.requests == 0 && request.successors != Successors::writes;
  if (has_only_reads && direct.may_need_retry(request)) return false;
  std::function<Finish()> defer;
  if (runs_script(*request.spec)) {
    defer = [this, &request] { return defer_script(request); };
    if (request.spec->may_write()) client_.written.note_everywhere();
  }
  // The client's own messages follow its reply. The send window limits what the request writes.
  PendingReply& place = session_.reserve_in_flight(0);
  const DirectRequests::Outcome outcome = direct.run(session_, request, place, std::move(defer));
  if (outcome == DirectRequests::Outcome::ran) {
    note_uncommitted(request);
  } else {
    session_.reply_done(place);
  }
  return outcome != DirectRequests::Outcome::no_effect;
}

void RequestRouter::note_uncommitted(const Request& request) {
  const cluster::ClusterView& view = *engine_.shard_cluster()->view();
  const uint64_t group = view.group_of(request.keys[0].slot);
  if (uncommitted_.requests == 0) uncommitted_ = {0, view.version(), group};
  ++uncommitted_.requests;
  if (uncommitted_.only_group != group) uncommitted_.only_group.reset();
  if (leaves_its_group(engine_, request)) uncommitted_.may_leave_group = true;
  if (!request.spec->may_write()) return;
  uncommitted_.writes.add(*request.spec);
  if (client_.written.everywhere()) return;
  const std::optional<object::NodeId> writer = writer_for_wait(engine_, std::nullopt, {});
  for (const object::Key& key : request.keys) client_.written.note(writer, key.slot);
}

void RequestRouter::on_committed(PendingReply& place, std::string_view reply) {
  --uncommitted_.requests;
  replied(place, reply);
}

// A transaction that is refused has had no effect, so the script is routed again.
Finish RequestRouter::defer_script(const Request& request) {
  const auto copy = std::make_shared<RequestCopies>();
  copy->add(request);
  copy->seal();
  return [this, copy, sink = std::make_shared<BlockingSink>(session_.shared_from_this())](
             const std::function<void(ReplyWriter&)>& write) {
    OutputBuffer reply;
    ReplyWriter writer(reply, copy->request(0).protocol);
    write(writer);
    if (!asks_for_retry(code_in_reply(reply.view())) || !engine_.clustered())
      return sink->replied(reply.view());
    run_alone(copy->request(0), sink);
    send_batches();
  };
}

}  // namespace quorate::redis
