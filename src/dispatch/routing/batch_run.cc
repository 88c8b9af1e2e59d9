#include "quorate/dispatch/routing/batch_run.h"

#include <algorithm>
#include <boost/unordered/unordered_flat_map.hpp>
#include <ranges>
#include <utility>

#include "quorate/coordinator/shard_cluster.h"
#include "quorate/dispatch/engine/reply_limit.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/peer_requests.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/storage/store/element_prefetch.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kUncertain =
    "-UNCERTAIN the write is on too few replicas to be promised and may take effect\r\n";
constexpr std::string_view kUncertainRead =
    "-UNCERTAIN the key is being written and what was read may not have taken effect\r\n";
constexpr std::string_view kCongested = "TRYAGAIN too much is on its way to the node that asks";
constexpr uint64_t kOwnQuorumUs = 2'000'000;
// When more bytes of replies than this wait for a peer, requests that have not run are refused with
// -TRYAGAIN. A response must not exceed what the link can carry.
constexpr size_t kResponseBytesMax = size_t{32} << 20;

struct KeyInGroup {
  const object::Key* key = nullptr;
  BatchRun::Group group = 0;
};

struct ByKey {
  size_t operator()(const KeyInGroup& of) const { return of.key->hash + of.key->db + of.group; }
  bool operator()(const KeyInGroup& one, const KeyInGroup& other) const {
    return one.group == other.group && one.key->hash == other.key->hash &&
           one.key->db == other.key->db && one.key->name == other.key->name;
  }
};

}  // namespace

void BatchRun::reserve(size_t requests, size_t bytes) {
  requests_.reserve(requests, bytes);
  states_.reserve(requests);
  groups_.reserve(requests);
}

BatchRun::Group BatchRun::add_group() {
  groups_.emplace_back();
  return static_cast<Group>(groups_.size() - 1);
}

void BatchRun::start() {
  seal();
  if (receiver_ == nullptr) receiver_ = &engine_.loop();
  for (const RequestState& state : states_) ++groups_[state.group].pending;
  begin_ = engine_.store().journal().end_position();
  prefetch();
  in_cluster_ = engine_.clustered();
  starting_ = true;
  if (in_cluster_) {
    start_in_cluster();
  } else {
    for (size_t i = 0; i < size(); ++i) run_one(i);
  }
  starting_ = false;
  if (std::ranges::any_of(groups_, &GroupState::ran_at_once)) await_commit(kNone);
}

void BatchRun::start_locked(runtime::Executor& receiver, runtime::Task ended) {
  run_locked();
  engine_.coordinator().after_turn(receiver,
                                   [self = shared_from_this(), ended = std::move(ended)]() mutable {
                                     self->charge_.set(0);
                                     ended();
                                   });
}

void BatchRun::run_locked() {
  seal();
  parts_ = size();
  const storage::ShardStore& store = engine_.store();
  const auto is_here = [&](size_t i) {
    return !request(i).keys.empty() && store.shape().owns(request(i).keys[0].slot);
  };
  const bool prefetches = std::ranges::all_of(std::views::iota(size_t{0}, size()), is_here);
  for (size_t i = 0; i < size(); ++i) {
    if (prefetches) {
      store.prefetch_ahead(i, size(), storage::ShardStore::For::change,
                           [this](size_t at) -> const object::Key& { return request(at).keys[0]; });
    }
    run(i, load_blocking(request(i)));
  }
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

// Loads cold keys synchronously. That is needed only for a transaction that did not declare its
// keys; declared keys are already in memory.
runtime::Status BatchRun::load_blocking(const Request& request) {
  for (const object::Key& key : request.keys) {
    if (!engine_.store().shape().owns(key.slot)) continue;
    if (auto loaded = engine_.store().load_blocking(key); !loaded) return loaded;
  }
  return {};
}

void BatchRun::prefetch() const {
  using For = storage::ShardStore::For;
  for (size_t i = 0; i < size(); ++i) {
    const bool changes = access_of(request(i)) == coordinator::Access::change;
    engine_.store().prefetch_slot(request(i).keys[0], changes ? For::change : For::look_up);
  }
  engine_.store().prefetch_entries([this](auto&& visit) {
    for (size_t i = 0; i < size(); ++i) visit(request(i).keys[0]);
  });
  storage::ElementPrefetch elements;
  for (size_t i = 0; i < size(); ++i) {
    const Request& of = request(i);
    if (of.spec->has(command_flag::kNamesElement))
      elements.add(engine_.store().find(of.keys[0]), of.args[2]);
  }
  elements.run();
}

void BatchRun::run_one(size_t i) {
  if (engine_.coordinator().ready(request(i).keys)) {
    run(i, {});
    return one_ended(i);
  }
  engine_.coordinator().when_ready(request(i).keys[0],
                                   [self = shared_from_this(), i](const runtime::Status& status) {
                                     self->run(i, status);
                                     self->one_ended(i);
                                   });
}

BatchRun::~BatchRun() {
  if (peer_reply_bytes_ != nullptr) *peer_reply_bytes_ -= counted_bytes_;
}

void BatchRun::set_peer(const object::NodeId& peer) {
  peer_ = peer;
  peer_reply_bytes_ = engine_.peer_reply_bytes();
}

void BatchRun::count_reply_bytes() {
  if (!peer_) return;
  const size_t unsent_bytes = replies_.size() - sent_bytes_;
  *peer_reply_bytes_ += unsent_bytes - std::exchange(counted_bytes_, unsent_bytes);
}

// A group stays congested, so that a later request for a key cannot overtake a refused one.
bool BatchRun::is_congested(GroupState& group) {
  if (!peer_ || group.congested) return group.congested;
  const auto& links = engine_.shard_cluster()->calls().links();
  group.congested = *peer_reply_bytes_ + links.queued_bytes(*peer_) > kResponseBytesMax;
  return group.congested;
}

template <class Write>
void BatchRun::write_reply(size_t i, const Write& write) {
  const size_t begin = replies_.size();
  // A copy of a remote key is input for another command and never reaches the client.
  if (charge_.budget() == nullptr || request(i).spec->full_name == "dyn.guest") [[likely]] {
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
    if (!status) {
      // An error with a code comes from reading the disk; any other is the reply's whole text.
      const runtime::Error& error = status.error();
      return reply.error(error.code != 0 ? load_error_text(error) : error.message);
    }
    const bool full = (i < parts_ && part_bytes_ > reply_bytes_max(engine_)) ||
                      (charge_.budget() != nullptr && charge_.budget()->is_exceeded());
    if (full && is_refusable_read(*request(i).spec)) return reply.error(kReplyTooLarge);
    std::function<Finish()> deferred;
    if (is_script(i) && in_cluster_) deferred = [this, i] { return defer(i); };
    engine_.runner().run(request(i), replies_, nullptr, std::move(deferred));
  });
}

// ---- in a cluster

void BatchRun::start_in_cluster() {
  engine_.shard_cluster()->admission().on_requests_arrived();
  resolved_ = std::min(engine_.store().journal().written_position(),
                       engine_.shard_cluster()->replicator().pending_from());
  link_requests_of_keys();
  for (size_t i = 0; i < size(); ++i) {
    if (!states_[i].has_predecessor) start_chain(i);
  }
}

void BatchRun::link_requests_of_keys() {
  boost::unordered_flat_map<KeyInGroup, uint32_t, ByKey, ByKey> lasts;
  for (uint32_t i = 0; i < size(); ++i) {
    const Group group = states_[i].group;
    if (groups_[group].pending == 1) continue;
    if (lasts.empty()) lasts.reserve(size());
    const auto [at, fresh] = lasts.try_emplace({request(i).keys.data(), group}, i);
    states_[i].has_predecessor = !fresh;
    if (!fresh) states_[std::exchange(at->second, i)].next_of_key = i;
  }
}

bool BatchRun::in_chain(size_t i, size_t first) const {
  if (i == first || i == kNone) return i != kNone;
  return request(i).quorums == request(first).quorums && !is_script(i) && !is_script(first);
}

bool BatchRun::is_script(size_t i) const {
  return request(i).spec->has(command_flag::kNoMandatoryKeys);
}

Finish BatchRun::defer(size_t i) {
  deferred_ = i;
  return [self = shared_from_this(), i](const std::function<void(ReplyWriter&)>& write) {
    ReplyWriter reply(self->replies_, self->request(i).protocol);
    self->write_reply(i, [&] { write(reply); });
    self->end_chain(i);
  };
}

void BatchRun::start_chain(size_t first) {
  bool changes = false;
  for (size_t i = first; in_chain(i, first); i = next_of_key(i)) {
    changes = changes || access_of(request(i)) == coordinator::Access::change;
  }
  for (size_t i = first; changes && in_chain(i, first); i = next_of_key(i)) {
    states_[i].in_write_chain = true;
  }
  coordinator::ShardCluster& cluster = *engine_.shard_cluster();
  const std::span<const object::Key> keys = request(first).keys;
  const auto is_here = [&](const object::Key& key) {
    return engine_.store().shape().owns(key.slot) && cluster.view()->self_coordinates(key.slot);
  };
  // A script locks and fetches keys of other shards and nodes by itself.
  if (is_script(first) && !std::ranges::all_of(keys, is_here)) {
    return run_chain(first, {}, Need::read_and_change);
  }
  // Only the coordinator can read several keys atomically.
  const Need need = changes || keys.size() > 1 ? Need::change : Need::read;
  if (keys.size() == 1 && cluster.admission().pass(keys[0], need, request(first).quorums)) {
    return run_chain(first, {}, need);
  }
  await_admission(first, need);
}

void BatchRun::await_admission(size_t first, Need need) {
  // The captures are narrowed so that the callback needs no allocation.
  auto run = [self = shared_from_this(), first = static_cast<uint32_t>(first), need,
              dropped = static_cast<uint16_t>(engine_.store().flusher().dropped_slots())](
                 const auto& status) {
    const auto now = static_cast<uint16_t>(self->engine_.store().flusher().dropped_slots());
    // A slot was dropped meanwhile, perhaps with what admission has read.
    if (status && now != dropped) return self->start_chain(first);
    self->run_chain(first, status, need);
  };
  engine_.shard_cluster()->admission().admit(request(first).keys, need, request(first).quorums,
                                             std::move(run));
}

void BatchRun::run_chain(size_t first, const runtime::Status& status, Need admitted) {
  using Certainty = coordinator::Admission::Certainty;
  coordinator::ShardCluster& cluster = *engine_.shard_cluster();
  const coordinator::Admission& admission = cluster.admission();
  const std::span<const object::Key> keys = request(first).keys;
  const uint64_t changes = cluster.replicator().changes_made();
  const size_t written = replies_.size();
  for (size_t i = first; in_chain(i, first); i = next_of_key(i)) {
    if (is_congested(groups_[states_[i].group])) {
      run(i, runtime::fail(std::string(kCongested)));
    } else {
      has_own_quorum(i) && status ? run_with_own_quorum(i) : run(i, status);
    }
  }
  if (std::exchange(deferred_, kNone) != kNone) return;
  if (cluster.replicator().changes_made() != changes) return end_chain(first);
  const auto is_unproved = [&](const object::Key& key) {
    return admission.is_current(key, Certainty::to_change) &&
           !admission.is_current(key, Certainty::to_read);
  };
  if (status && admitted == Need::change && std::ranges::any_of(keys, is_unproved)) {
    replies_.truncate(written);
    count_reply_bytes();
    return await_admission(first, Need::read_and_change);
  }
  const bool uncommitted = std::ranges::any_of(
      keys, [&](const object::Key& key) { return admission.shows_uncommitted(key); });
  for (size_t i = first; uncommitted && in_chain(i, first); i = next_of_key(i)) {
    states_[i].read_uncommitted = true;
  }
  end_chain(first);
}

void BatchRun::end_chain(size_t first) {
  size_t i = first;
  do {
    one_ended(i);
    i = next_of_key(i);
  } while (in_chain(i, first));
  if (i != kNone) start_chain(i);
}

bool BatchRun::has_own_quorum(size_t i) const {
  return request(i).quorums.write != 0 && access_of(request(i)) == coordinator::Access::change;
}

void BatchRun::run_with_own_quorum(size_t i) {
  coordinator::ShardCluster& cluster = *engine_.shard_cluster();
  const unsigned write = request(i).quorums.in(cluster.view()->quorum()).write;
  const uint64_t before = engine_.store().journal().end_position();
  cluster.replicator().lower_write_quorum(write);
  run(i, {});
  cluster.replicator().lower_write_quorum(coordinator::Replicator::kWriteQuorumOfCluster);
  if (deferred_ != kNone) return;  // a deferred script continues with the cluster's quorums
  if (engine_.store().journal().end_position() != before) {  // otherwise it has only read
    std::unique_ptr<OwnQuorums>& own = groups_[states_[i].group].own;
    if (own == nullptr) own = std::make_unique<OwnQuorums>();
    own->turn = cluster.replicator().turn_of_last_change();
    for (const object::Key& key : request(i).keys) {
      own->needs.push_back({key.slot, write - 1});
      own->changed_by.push_back(static_cast<uint32_t>(i));
    }
    states_[i].has_lower_quorum = write < cluster.view()->quorum().write;
  }
}

// ---- commit and end of a group

void BatchRun::one_ended(size_t i) {
  const RequestState& state = states_[i];
  GroupState& group = groups_[state.group];
  group.reply_bytes += state.end - state.begin;
  group.all_have_lower_quorum = group.all_have_lower_quorum && state.has_lower_quorum;
  if (--group.pending != 0) return;
  group.ran_at_once = starting_ && group.own == nullptr;
  if (!group.ran_at_once) await_commit(state.group);
}

// The waiting task keeps the run alive. The receiver must not own the run, or both would leak if
// the run never ends.
void BatchRun::await_commit(Group group) {
  coordinator::ShardCoordinator& coordinator = engine_.coordinator();
  auto task = [self = shared_from_this(), group, end = engine_.store().journal().end_position()] {
    if (group != kNone) return self->committed(group, end);
    for (Group each = 0; each < self->groups_.size(); ++each) {
      if (self->groups_[each].ran_at_once) self->committed(each, end);
    }
  };
  if (!in_cluster_) return coordinator.after_turn(*receiver_, std::move(task));
  if (group != kNone && groups_[group].all_have_lower_quorum) {
    return coordinator.after_journal(std::move(task));
  }
  coordinator.after_turn(engine_.loop(), std::move(task));
}

// In a cluster the commit may also have timed out.
void BatchRun::committed(Group group, uint64_t end) {
  if (!in_cluster_) return end_group(group);
  GroupState& state = groups_[group];
  const auto& write_quorum = engine_.shard_cluster()->replicator().write_quorum();
  state.uncertain = write_quorum.timed_out(begin_, end);
  state.reads_uncertain = write_quorum.timed_out(resolved_, end);
  if (state.own != nullptr) return await_own_quorums(group);
  receiver_ == &engine_.loop() ? end_group(group) : post_end(group);
}

void BatchRun::await_own_quorums(Group group) {
  coordinator::CopyWaits& waits = engine_.shard_cluster()->copy_waits();
  const OwnQuorums& own = *groups_[group].own;
  waits.wait(own.needs, own.turn, kOwnQuorumUs,
             [self = shared_from_this(), &waits, &own, group](bool reached) {
               for (size_t i = 0; !reached && i < own.needs.size(); ++i) {
                 if (waits.reached({own.needs[i]}, own.turn)) continue;
                 self->states_[own.changed_by[i]].uncertain = true;
               }
               self->post_end(group);
             });
}

void BatchRun::post_end(Group group) {
  receiver_->post([self = shared_from_this(), group] { self->end_group(group); });
}

// Runs on the receiver's thread, so the callback and what it owns are destroyed there.
void BatchRun::end_group(Group group) {
  charge_.set(0);
  std::exchange(groups_[group].ended, nullptr)();
  sent_bytes_ += groups_[group].reply_bytes;
  count_reply_bytes();
}

std::string_view BatchRun::reply(size_t i) const {
  const RequestState& reply = states_[i];
  const GroupState& group = groups_[reply.group];
  const auto bytes = replies_.view().substr(reply.begin, reply.end - reply.begin);
  const bool commit_timed_out = group.uncertain && reply.in_write_chain && !reply.has_lower_quorum;
  const bool uncertain =
      commit_timed_out || reply.uncertain || (group.reads_uncertain && reply.read_uncommitted);
  if (!uncertain || bytes.starts_with('-')) return bytes;
  const bool changes = access_of(request(i)) == coordinator::Access::change;
  return changes ? kUncertain : kUncertainRead;
}

}  // namespace quorate::redis
