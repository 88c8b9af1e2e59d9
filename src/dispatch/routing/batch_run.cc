#include "quorate/dispatch/routing/batch_run.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "quorate/coordinator/election/receipts.h"
#include "quorate/coordinator/election/terms.h"
#include "quorate/coordinator/shard_cluster.h"
#include "quorate/dispatch/messages/turn_effects.h"
#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/commit_wait.h"
#include "quorate/dispatch/routing/linked_keys.h"
#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/routing/single_key_pop.h"
#include "quorate/dispatch/routing/speculation.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/engine/reply_limit.h"
#include "quorate/protocol/resp/error_reply.h"

#include "dispatch/routing/key_prefetch.h"

namespace quorate::redis {
namespace {

constexpr const char* kCongested = "the link to the requesting node is congested";
constexpr uint64_t kOwnQuorumUs = 2'000'000;

constexpr const char* kNeedsTransaction = "the request must run as a distributed transaction";
constexpr const char* kOtherTerm = "the coordinator of the key has just changed";
constexpr std::string_view kSkipped =
    "-TRYAGAIN an earlier request of the connection could not run\r\n";
// How many requests of a batch may wait for loads and quorum reads at the same time.
constexpr size_t kLookAheadMax = 256;

// Whether `bytes` of unsent data are so much that a peer's requests must get -TRYAGAIN. This node
// cannot just stop reading from the link, which also carries votes and acknowledgements.
bool is_too_much_to_send(ShardEnv& env, size_t bytes) {
  constexpr uint64_t kBytesMin = 2 << 20, kBytesMax = 32 << 20, kMemoryDivisor = 32;
  if (bytes <= kBytesMin) return false;
  const uint64_t memory = env.store().settings().resident_bytes_max();
  return bytes > kBytesMax || (memory != 0 && bytes > memory / kMemoryDivisor);
}

}  // namespace

void BatchRun::start() {
  seal();
  if (receiver_ == nullptr) receiver_ = &env_.loop();
  for (const RequestState& state : states_) ++batches_[state.batch].requests;
  prefetch_keys(env_.store(), *this);
  const auto has_order = [](const BatchState& batch) { return batch.id.connection != 0; };
  in_cluster_ = env_.clustered() || std::ranges::any_of(batches_, has_order);
  starting_ = true;
  if (in_cluster_) {
    start_in_cluster();
  } else {
    for (size_t i = 0; i < size(); ++i) run_one(i);
  }
  starting_ = false;
  await_first_commits();
}

void BatchRun::start_locked(runtime::Executor& receiver, runtime::Task ended) {
  run_locked();
  env_.scheduler().after_turn(receiver,
                              [self = shared_from_this(), ended = std::move(ended)]() mutable {
                                self->charge_.set(0);
                                ended();
                              });
}

void BatchRun::run_locked() {
  seal();
  parts_ = size();
  const storage::ShardStore& store = env_.store();
  const auto is_here = [&](size_t i) {
    return !request(i).keys.empty() && store.shape().owns(request(i).keys[0].slot);
  };
  const bool prefetches = std::ranges::all_of(std::views::iota(size_t{0}, size()), is_here);
  for (size_t i = 0; i < size(); ++i) {
    if (prefetches) {
      store.prefetch_ahead(i, size(), storage::ShardStore::For::change,
                           [this](size_t at) -> const object::Key& { return request(at).keys[0]; });
    }
    run(i, load_keys_blocking(env_, request(i)));
  }
}

bool BatchRun::has_obsolete_key() const {
  return std::ranges::any_of(std::views::iota(size_t{0}, size()),
                             [this](size_t i) { return env_.placement().refuses(request(i)); });
}

void BatchRun::read_replies(object::ByteReader& in) {
  for (RequestState& reply : states_) {
    reply.begin = replies_.size();
    replies_.append(in.sized());
    reply.end = replies_.size();
  }
}

void BatchRun::fail_all(std::string_view text) {
  ReplyWriter(replies_, 2).error(text);
  states_.assign(size(), {.end = replies_.size()});
}

// Runs a request on a lone node, as soon as its key is in memory and not locked.
void BatchRun::run_one(size_t i) {
  const auto run_and_count = [this, i](const runtime::Status& status) {
    run(i, status);
    count_reply(i);
    const BatchState& batch = batches_[states_[i].batch];
    if (batch.replies == batch.requests) batch_ran(states_[i].batch);
  };
  if (env_.scheduler().ready(request(i).keys)) return run_and_count({});
  env_.scheduler().when_ready(
      request(i).keys[0],
      [self = shared_from_this(), run_and_count](const auto& status) { run_and_count(status); });
}

BatchRun::~BatchRun() {
  if (peer_reply_bytes_ != nullptr) *peer_reply_bytes_ -= counted_bytes_;
}

void BatchRun::set_peer(const object::NodeId& peer) {
  peer_ = peer;
  peer_reply_bytes_ = env_.peer_reply_bytes();
}

void BatchRun::count_reply_bytes() {
  if (!peer_) return;
  const size_t unsent_bytes = replies_.size() - sent_bytes_;
  *peer_reply_bytes_ += unsent_bytes - std::exchange(counted_bytes_, unsent_bytes);
}

bool BatchRun::is_congested() {
  if (!peer_) return false;
  const auto& links = env_.shard_cluster()->calls().links();
  return is_too_much_to_send(env_, *peer_reply_bytes_ + links.queued_bytes(*peer_));
}

template <class Write>
void BatchRun::write_reply(size_t i, const Write& write) {
  const size_t begin = replies_.size();
  // The client's reply budget does not apply to a key that is copied for another shard's command.
  if (charge_.budget() == nullptr || request(i).spec->code == CommandCode::dyn_guest) [[likely]] {
    write();
  } else {
    if (!replies_.write_within(charge_.size_max(begin), write)) {
      charge_.budget()->exceed();
      replies_.truncate(begin);
      ReplyWriter(replies_, request(i).protocol).error(kReplyTooLarge);
    }
    charge_.set(replies_.size());
  }
  states_[i].begin = begin;
  states_[i].end = replies_.size();
  if (i < parts_) part_bytes_ += replies_.size() - begin;
  count_reply_bytes();
}

void BatchRun::run(size_t i, const runtime::Status& status) {
  write_reply(i, [&] {
    ReplyWriter reply(replies_, request(i).protocol);
    if (!status) return reply.error(admission_error_text(status.error()));
    const bool full = (i < parts_ && part_bytes_ > reply_bytes_max(env_)) ||
                      (charge_.budget() != nullptr && charge_.budget()->is_exceeded());
    if (full && is_refusable_read(*request(i).spec)) return reply.error(kReplyTooLarge);
    // Only a lone node reserves journal space here. In a cluster try_request() has done so already,
    // so that a leader with a full disk refuses the write in time.
    if (!in_cluster_ && request(i).spec->may_write()) env_.runner().prepare_journal(request(i));
    if (in_cluster_ && request(i).has_scripts) {
      Speculation speculation(env_, request(i));
      env_.runner().run(request(i), replies_, nullptr, {});
      abandoned_ = !speculation.end(request(i));
      return;
    }
    CommandRunner& runner = env_.runner();
    if (!is_script(i) || !in_cluster_) return runner.run(request(i), replies_, nullptr, {});
    const BatchState& batch = batches_[states_[i].batch];
    if (has_receipt(i)) runner.set_receipt(RequestReceipt{batch.receipt, batch.replies});
    runner.run(request(i), replies_, nullptr, [this, i] { return defer(i); });
    runner.set_receipt(std::nullopt);
  });
}

// ---- in a cluster

void BatchRun::start_in_cluster() {
  env_.shard_cluster()->admission().on_requests_arrived();
  commit_start_ = CommitStart::now(env_);
  for (auto i = static_cast<uint32_t>(size()); i-- > 0;) {
    states_[i].next = std::exchange(batches_[states_[i].batch].next, i);
  }
  for (Batch batch = 0; batch < batches_.size(); ++batch) {
    if (batches_[batch].requests != 0) enter(batch);
  }
}

void BatchRun::enter(Batch batch) {
  using Verdict = BatchOrder::Verdict;
  BatchId& id = batches_[batch].id;
  const uint64_t term = env_.shard_cluster()->terms().promises();
  const Verdict verdict = id.connection == 0 ? Verdict::run : env_.batch_order().enter(id, term);
  if (verdict == Verdict::stale) id = {};  // It has not entered, so it must not call leave().
  if (verdict != Verdict::wait) return begin(batch, verdict);
  env_.batch_order().wait(id, [self = shared_from_this(), batch](Verdict at_its_turn) {
    self->env_.shard_cluster()->admission().on_requests_arrived();
    self->begin(batch, at_its_turn);
  });
}

void BatchRun::begin(Batch batch, BatchOrder::Verdict verdict) {
  if (verdict != BatchOrder::Verdict::run) skip_rest(batches_[batch], BatchEnding::skipped);
  advance(batch);
}

// Runs the requests of the batch until one has to wait, or none is left.
void BatchRun::advance(Batch batch) {
  BatchState& state = batches_[batch];
  state.progress = Progress::advancing;
  while (state.next != kNone && state.progress == Progress::advancing) try_request(state.next);
  if (state.progress == Progress::advancing_and_waiting) {
    state.progress = Progress::waiting;
    return;
  }
  state.progress = Progress::idle;
  const BatchId id = state.id;
  const bool complete = state.ending == BatchEnding::complete;
  batch_ran(batch);
  if (id.connection != 0) env_.batch_order().leave(id, complete);
}

void BatchRun::suspend(size_t i) {
  batches_[states_[i].batch].progress = Progress::advancing_and_waiting;
}

// Ends the wait of a request, and continues its batch. If the wait has ended at once, advance() is
// still on the stack, and continues the batch itself.
template <class Continuation>
void BatchRun::resume(size_t i, const Continuation& continuation) {
  const Batch batch = states_[i].batch;
  Progress& progress = batches_[batch].progress;
  const bool is_advancing = progress == Progress::advancing_and_waiting;
  progress = Progress::advancing;
  continuation();
  if (is_advancing) return;
  if (progress == Progress::advancing) return advance(batch);
  progress = Progress::waiting;
}

void BatchRun::try_request(size_t i) {
  if (locks_its_keys(i)) return run_admitted(i, Need::read_and_change);
  const Need need = need_of(i);
  if (request(i).spec->may_write()) env_.runner().prepare_journal(request(i));
  if (passes(i, need)) [[likely]]
    return run_admitted(i, need);
  await_admission(i, need);
}

// Returns whether the request must pass the checks for a read or those for a write. A multi-key
// read counts as a write, because only the leader can read several keys atomically.
BatchRun::Need BatchRun::need_of(size_t i) const {
  const bool changes = access_of(request(i)) == coordinator::Access::change;
  return changes || request(i).keys.size() > 1 ? Need::change : Need::read;
}

// Whether the request is a script that needs a distributed transaction from the start, because its
// keys span shards or groups or have another leader. The exception is a forwarded script that may
// write and whose first key now has another leader: it will be refused instead.
bool BatchRun::locks_its_keys(size_t i) const {
  if (!is_script(i)) return false;
  const cluster::ClusterView& view = *env_.shard_cluster()->view();
  const std::span<const object::Key> keys = request(i).keys;
  const auto is_of_this_shard = [&](const object::Key& key) {
    return env_.store().shape().owns(key.slot);
  };
  const auto is_led = [&](const object::Key& key) { return view.self_leads(key.slot); };
  if (!std::ranges::all_of(keys, is_of_this_shard)) return true;
  const bool is_refused = has_id(i) && need_of(i) == Need::change && !is_led(keys[0]) &&
                          view.stand_ins(keys[0]).empty();
  return !is_refused && (!std::ranges::all_of(keys, is_led) || !view.are_in_one_group(keys));
}

bool BatchRun::passes(size_t i, Need need) {
  coordinator::Admission& admission = env_.shard_cluster()->admission();
  return std::ranges::all_of(request(i).keys, [&](const object::Key& key) {
    return admission.pass(key, need, request(i).quorums);
  });
}

// Returns how many slots this store has dropped. The count is cut to 16 bits, so that the callbacks
// which capture it need no allocation.
uint16_t BatchRun::dropped_slots() const {
  return static_cast<uint16_t>(env_.store().flusher().dropped_slots());
}

void BatchRun::look_ahead(size_t first, bool reads_before_writes) {
  ahead_.resize(size());
  size_t left = kLookAheadMax;
  for (size_t i = first; i != kNone && left > 0; i = states_[i].next, --left) {
    Need need = need_of(i);
    if (need == Need::change && reads_before_writes) need = Need::read_and_change;
    const bool has_ticket = ahead_[i].ticket != nullptr && ahead_[i].need >= need;
    if (has_ticket || locks_its_keys(i) || passes(i, need)) continue;
    coordinator::Admission& admission = env_.shard_cluster()->admission();
    ahead_[i] = {admission.look_ahead(request(i).keys, need, request(i).quorums), need,
                 dropped_slots()};
  }
}

void BatchRun::await_admission(size_t i, Need need) {
  LookAhead own = ahead_.empty() ? LookAhead() : std::exchange(ahead_[i], {});
  if (own.ticket == nullptr || own.need < need) {
    own = {nullptr, need, dropped_slots()};
    if (states_[i].next != kNone) look_ahead(states_[i].next, need == Need::read_and_change);
  }
  auto admitted = [self = shared_from_this(), i = static_cast<uint32_t>(i), need = own.need,
                   dropped = own.dropped_slots](const runtime::Status& status) {
    self->resume(i, [&] {
      if (!status) return self->refuse(i, status);
      // If the store has dropped a slot meanwhile, the key may be gone. The request then does not
      // run now, and advance() tries it again.
      if (self->dropped_slots() == dropped) self->run_admitted(i, need);
    });
  };
  suspend(i);
  coordinator::Admission& admission = env_.shard_cluster()->admission();
  if (own.ticket == nullptr) {
    return admission.admit(request(i).keys, need, request(i).quorums, std::move(admitted));
  }
  states_[i].read_uncommitted = true;  // A write may have timed out since the ticket's quorum read.
  admission.admit(own.ticket, std::move(admitted));
}

// Whether the request may read a stale value, because it was let in as a write, without a lease or
// a quorum read. Only if it commits a change is it certain to have read current data.
bool BatchRun::may_read_stale(size_t i, Need admitted) const {
  using Certainty = coordinator::Admission::Certainty;
  const coordinator::Admission& admission = env_.shard_cluster()->admission();
  return admitted == Need::change && std::ranges::any_of(request(i).keys, [&](const auto& key) {
           return admission.is_current(key, Certainty::to_change) &&
                  !admission.is_current(key, Certainty::to_read_after_commit);
         });
}

coordinator::Receipts* BatchRun::receipts_for(size_t i) const {
  return env_.shard_cluster()->terms().receipts(receipt(states_[i].batch).group);
}

void BatchRun::run_admitted(size_t i, Need admitted) {
  if (is_congested()) return refuse(i, runtime::fail(ErrorCode::try_again, kCongested));
  if (env_.placement().refuses(request(i))) return refuse(i, keys_are_moving());
  if (has_receipt(i)) {
    coordinator::Receipts* const receipts = receipts_for(i);
    if (receipts == nullptr || !receipts->may_run(receipt(states_[i].batch))) {
      return refuse(i, runtime::fail(ErrorCode::try_again, kOtherTerm));
    }
  }
  if (request(i).keys.size() > 1 && !is_script(i) &&
      !env_.shard_cluster()->view()->are_in_one_group(request(i).keys)) {
    return demand_transaction(i);
  }
  if (has_id(i) && transfers_large_value(env_, request(i))) return demand_transaction(i);
  if (!may_publish(*request(i).spec)) [[likely]]
    return run_checked(i, admitted);
  TurnEffects& effects = env_.effects();
  const uint64_t published = effects.published();
  effects.set_request(&request(i));
  run_checked(i, admitted);
  effects.set_request(nullptr);
  std::optional<uint64_t>& failures = batches_[states_[i].batch].effect_failures;
  if (effects.published() != published && !failures) failures = effects.failures();
}

void BatchRun::run_checked(size_t i, Need admitted) {
  const uint64_t position = env_.store().journal().end_position();
  const size_t written = replies_.size();
  // The messages of a request that may have to run again are held back, so that they are not
  // published twice.
  const bool has_commands = may_publish(*request(i).spec);
  const bool holds_messages = has_commands && may_read_stale(i, admitted);
  HeldMessages messages;
  if (holds_messages) env_.subscriptions().hold_messages(&messages);
  if (has_own_quorum(i)) {
    run_with_own_quorum(i);
  } else {
    run(i, {});
  }
  if (holds_messages) env_.subscriptions().hold_messages(nullptr);
  if (std::exchange(deferred_, kNone) != kNone) return suspend(i);
  if (std::exchange(abandoned_, false) || lacks_links(request(i), written_reply(i))) {
    drop_replies_from(written);
    return demand_transaction(i);
  }
  // A longer journal alone does not prove a write, because a read may remove an expired key.
  const bool has_written = env_.store().journal().end_position() != position &&
                           access_of(request(i)) == coordinator::Access::change;
  if (!has_written && (has_commands ? holds_messages : may_read_stale(i, admitted))) {
    drop_replies_from(written);
    return await_admission(i, Need::read_and_change);
  }
  for (runtime::Task& publish : messages) publish();
  if (!messages.empty()) env_.subscriptions().deliver();
  states_[i].has_run_script = is_script(i);
  if (has_written) return step_past(i);
  step_past_read(i);
}

void BatchRun::step_past_read(size_t i) {
  if (may_read_uncommitted(env_, request(i))) states_[i].read_uncommitted = true;
  step_past(i, is_refusal(i) ? BatchEnding::refused : BatchEnding::complete);
}

void BatchRun::drop_replies_from(size_t offset) {
  replies_.truncate(offset);
  count_reply_bytes();
}

void BatchRun::demand_transaction(size_t i) {
  refuse(i, runtime::fail(ErrorCode::try_again, kNeedsTransaction), BatchEnding::needs_transaction);
}

// Replies with an error to a request that has not run. If the client's node may retry it, the batch
// ends with `ending`. That is so after -TRYAGAIN, and after -NOQUORUM for a forwarded request
// without its own W, because this node may wrongly suspect the others after a partition.
void BatchRun::refuse(size_t i, const runtime::Status& why, BatchEnding ending) {
  run(i, why);
  const bool may_lag = has_id(i) && !has_own_quorum(i) && why.error().code == ErrorCode::no_quorum;
  step_past(i, is_refusal(i) || may_lag ? ending : BatchEnding::complete);
}

std::string_view BatchRun::written_reply(size_t i) const {
  return replies_.view().substr(states_[i].begin, states_[i].end - states_[i].begin);
}

bool BatchRun::is_refusal(size_t i) const {
  return asks_for_retry(code_in_reply(written_reply(i)));
}

void BatchRun::step_past(size_t i, BatchEnding ending) {
  BatchState& batch = batches_[states_[i].batch];
  if (has_receipt(i) && ending == BatchEnding::complete && receipts_for(i) != nullptr &&
      (has_id(i) || !is_null_reply(written_reply(i)))) {
    const bool is_write = access_of(request(i)) == coordinator::Access::change;
    receipts_for(i)->record(batch.receipt, batch.recorded_before + batch.replies, written_reply(i),
                            is_write || is_script(i));
  }
  count_reply(i);
  if (batch.sets != coordinator::kAllReplicaSets)
    batch.sets |= awaited_replica_sets(env_, request(i).keys[0].slot);
  batch.next = states_[i].next;
  if (ending != BatchEnding::complete) skip_rest(batch, ending);
}

void BatchRun::skip_rest(BatchState& batch, BatchEnding ending) {
  batch.ending = ending;
  for (; batch.next != kNone; batch.next = states_[batch.next].next) {
    states_[batch.next].outcome = Outcome::skipped;
  }
}

bool BatchRun::is_script(size_t i) const {
  return request(i).spec->has(command_flag::kNoMandatoryKeys);
}

// Suspends a script that has become a distributed transaction, and returns the callback for its
// reply. The rest of a forwarded batch is then skipped and resent by the client's node, which can
// thus delay those requests for a CLIENT PAUSE or a snapshot.
Finish BatchRun::defer(size_t i) {
  deferred_ = i;
  return [self = shared_from_this(), i](const std::function<void(ReplyWriter&)>& write) {
    ReplyWriter reply(self->replies_, self->request(i).protocol);
    self->write_reply(i, [&] { write(reply); });
    // If the outcome is unknown, make the client's node ask for the script's recorded reply (its
    // receipt), which shows whether the script has committed.
    if (self->has_receipt(i) && code_in_reply(self->written_reply(i)) == ErrorCode::uncertain) {
      self->batches_[self->states_[i].batch].commit.are_reads_uncertain = true;
    }
    const BatchEnding after_reply = self->has_id(i) ? BatchEnding::skipped : BatchEnding::complete;
    self->resume(
        i, [&] { self->step_past(i, self->is_refusal(i) ? BatchEnding::refused : after_reply); });
  };
}

bool BatchRun::has_own_quorum(size_t i) const {
  return request(i).quorums.write != 0 && access_of(request(i)) == coordinator::Access::change;
}

void BatchRun::run_with_own_quorum(size_t i) {
  coordinator::ShardCluster& cluster = *env_.shard_cluster();
  const unsigned write = request(i).quorums.in(cluster.view()->quorum()).write;
  const uint64_t before = env_.store().journal().end_position();
  cluster.replicator().lower_write_quorum(write);
  run(i, {});
  cluster.replicator().lower_write_quorum(coordinator::Replicator::kWriteQuorumOfCluster);
  if (deferred_ != kNone) return;  // a deferred script continues with the cluster's quorums
  if (env_.store().journal().end_position() != before) {  // otherwise it has only read
    std::unique_ptr<OwnQuorums>& own = batches_[states_[i].batch].own;
    if (own == nullptr) own = std::make_unique<OwnQuorums>();
    own->turn = cluster.replicator().turn_of_last_change();
    for (const object::Key& key : request(i).keys) {
      own->needs.push_back({key.slot, write - 1});
      own->changed_by.push_back(static_cast<uint32_t>(i));
    }
    states_[i].has_lower_quorum = write < cluster.view()->quorum().write;
  }
}

// ---- commit and end of a batch

void BatchRun::count_reply(size_t i) {
  const RequestState& state = states_[i];
  BatchState& batch = batches_[state.batch];
  ++batch.replies;
  batch.reply_bytes += state.end - state.begin;
  batch.all_have_lower_quorum = batch.all_have_lower_quorum && state.has_lower_quorum;
}

void BatchRun::batch_ran(Batch batch) {
  BatchState& state = batches_[batch];
  state.ran_at_once = starting_ && state.own == nullptr;
  if (state.sets == 0) state.sets = coordinator::kAllReplicaSets;
  if (!state.ran_at_once) await_commit(batch, state.sets);
}

void BatchRun::await_first_commits() {
  boost::container::small_vector<coordinator::ReplicaSets, 8> awaited;
  for (const BatchState& batch : batches_) {
    if (!batch.ran_at_once || std::ranges::contains(awaited, batch.sets)) continue;
    awaited.push_back(batch.sets);
    await_commit(kNone, batch.sets);
  }
}

// Schedules committed() for after the commit. The scheduled task keeps the run alive, so the
// `ended` callback need not own it.
void BatchRun::await_commit(Batch batch, coordinator::ReplicaSets sets) {
  coordinator::ShardScheduler& scheduler = env_.scheduler();
  auto task = [self = shared_from_this(), batch, sets,
               end = env_.store().journal().end_position()] {
    if (batch != kNone) return self->committed(batch, end);
    for (Batch each = 0; each < self->batches_.size(); ++each) {
      const BatchState& state = self->batches_[each];
      if (state.ran_at_once && state.sets == sets) self->committed(each, end);
    }
  };
  if (!in_cluster_) return scheduler.after_turn(*receiver_, std::move(task));
  if (batch != kNone && batches_[batch].all_have_lower_quorum) {
    return scheduler.after_journal(std::move(task));
  }
  scheduler.after_turn_in(sets, std::move(task));
}

// Continues a batch whose changes have committed or, in a cluster, timed out.
void BatchRun::committed(Batch batch, uint64_t end) {
  if (!in_cluster_) return end_batch(batch);
  BatchState& state = batches_[batch];
  if (state.effect_failures) return await_messages(batch, end);
  state.commit.note_timeouts(env_, commit_start_, end, state.sets);
  if (state.own != nullptr) return await_own_quorums(batch);
  if (receiver_ == &env_.loop()) {
    end_batch(batch);
  } else {
    post_end(batch);
  }
}

// Holds the reply until the batch's messages are delivered, so that the client's next PUBLISH
// cannot overtake them on another node.
void BatchRun::await_messages(Batch batch, uint64_t end) {
  env_.effects().when_delivered([self = shared_from_this(), batch, end] {
    BatchState& state = self->batches_[batch];
    const auto failures = std::exchange(state.effect_failures, std::nullopt);
    if (failures != self->env_.effects().failures()) state.commit = {true, true};
    self->committed(batch, end);
  });
}

void BatchRun::await_own_quorums(Batch batch) {
  coordinator::CopyWaits& waits = env_.shard_cluster()->copy_waits();
  const OwnQuorums& own = *batches_[batch].own;
  waits.wait(own.needs, own.turn, kOwnQuorumUs,
             [self = shared_from_this(), &waits, &own, batch](bool reached) {
               for (size_t i = 0; !reached && i < own.needs.size(); ++i) {
                 if (waits.reached({own.needs[i]}, own.turn)) continue;
                 self->states_[own.changed_by[i]].outcome = Outcome::uncertain;
               }
               self->post_end(batch);
             });
}

void BatchRun::post_end(Batch batch) {
  receiver_->post([self = shared_from_this(), batch] { self->end_batch(batch); });
}

// Calls the batch's `ended` callback and destroys it, both on the thread of `receiver_`.
void BatchRun::end_batch(Batch batch) {
  charge_.set(0);
  std::exchange(batches_[batch].ended, nullptr)();
  sent_bytes_ += batches_[batch].reply_bytes;
  count_reply_bytes();
}

std::string_view BatchRun::reply(size_t i) const {
  const RequestState& reply = states_[i];
  if (reply.outcome == Outcome::skipped) return kSkipped;
  CommitOutcome commit = batches_[reply.batch].commit;
  if (commit.is_certain() && reply.outcome == Outcome::replied) [[likely]]
    return written_reply(i);
  // If the client has chosen its own W, a write that missed that W is uncertain. If that W is lower
  // than the cluster's, missing the cluster's W does not matter.
  if (reply.has_lower_quorum) commit.are_writes_uncertain = false;
  if (reply.outcome == Outcome::uncertain) commit.are_writes_uncertain = true;
  const bool changes = access_of(request(i)) == coordinator::Access::change;
  return commit.final_reply(written_reply(i),
                            {changes, reply.read_uncommitted, reply.has_run_script});
}

}  // namespace quorate::redis
