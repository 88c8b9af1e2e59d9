#include "quorate/coordinator/reads/quorum_reads.h"

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <utility>

#include "quorate/coordinator/reads/read_lease_grantor.h"
#include "quorate/object/codec.h"
#include "quorate/object/object.h"
#include "quorate/runtime/mutants.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::coordinator {
namespace {

using cluster::ClusterView;
using object::NodeId;

// The result for one key. `later` means that it differs, but its state did not fit into the
// response.
enum class Compared : uint8_t { same = 0, differs = 1, later = 2 };
// This bit of the result byte says that the responding replica has not caught up yet.
constexpr uint8_t kBehind = 0x80;

// Limits the restarts for a key that changes faster than its replicas can be compared.
constexpr unsigned kAttemptsMax = 64;
// The period of the hedge timer, normally and within kLatelyUs of a hedged request.
constexpr uint64_t kHedgeTimerUs = 20'000, kHedgeTimerLatelyUs = 4'000;
constexpr uint64_t kLatelyUs = 1'000'000;
constexpr uint64_t kReadRestartUs = 20'000;
constexpr uint64_t kUnhealthyTimeoutUs = 400'000;

}  // namespace

// One attempt at the quorum read of one key.
struct QuorumReads::Check {
  explicit Check(const object::Key& of) : name(of.name.begin(), of.name.end()), key(of) {
    key.name = {name.data(), name.size()};
  }
  // The check owns a copy of the name, because its requests and repairs may outlive the command.
  const boost::container::small_vector<char, 48> name;
  object::Key key;
  unsigned quorum = 0;  // R
  ShardScheduler::Run done;
  uint64_t digest = 0;   // the local digest, which the replicas compare with theirs
  unsigned missing = 0;  // agreeing responses that are still needed
  unsigned open = 0;     // requests that may still bring such a response
  unsigned extra = 0;    // how many of `missing` exceed R, as a replica is still catching up
  boost::container::small_vector<ClusterView::Place, 4> candidates;
  size_t next = 0;  // the next candidate to send a request to
  std::shared_ptr<const ClusterView> view;
  unsigned attempts = 0;
  bool differed = false;
  bool waits() const { return done && missing > 0; }  // for a response
  // The replicas that were sent the local state, each with the digest of that state.
  boost::container::small_vector<std::pair<NodeId, uint64_t>, 2> offered;
};

QuorumReads::QuorumReads(Parts parts, QuorumReadSettings settings)
    : parts_(parts), settings_(settings) {
  // Refuse a reader whose view assigns the slots to other replica groups than this node's view. One
  // of the two has missed a change of the ring, so the latest writes may be on other replicas.
  parts_.calls.serve(
      cluster::PeerService::quorum_read,
      [this](const NodeId& from, std::string_view body, cluster::PeerCalls::Reply reply) {
        object::ByteReader in(body);
        if (view_ == nullptr || in.fixed64() != view_->groups().digest()) return reply({});
        serve(from, in.raw(in.remaining()), reply);
      });
}

void QuorumReads::set_view(std::shared_ptr<const ClusterView> view) {
  view_ = std::move(view);
  response_times_.keep([this](const NodeId& id) { return view_->is_healthy(id); });
}

// ---- reading

void QuorumReads::check(const object::Key& key, unsigned read_quorum, ShardScheduler::Run done) {
  ++statistics_.checks;
  if (view_ == nullptr || view_->alone()) return done({});
  if (read_quorum <= 1 && !is_behind(key.slot)) return done({});
  auto check = std::make_shared<Check>(key);
  check->quorum = read_quorum;
  check->done = std::move(done);
  begin(check);
}

uint64_t QuorumReads::digest_of(const object::Key& key) const {
  const storage::ShardStore& store = parts_.scheduler.store();
  const storage::Entry* const entry = store.find(key);
  if (entry == nullptr) return 0;
  if (const uint64_t shown = store.digest_of(*entry); shown != 0) return shown;
  // A key that was flushed, or whose tombstone is no longer needed, may be a tombstone on one
  // replica and absent on another. Both must have the same digest.
  const bool needless = store.contexts().flushes_cover(key.slot, key.db, entry->dot()) ||
                        !store.tombstones().keeps(key.slot, *entry);
  return needless ? 0 : parts_.actors.digest(entry->dot());
}

void QuorumReads::begin(const CheckRef& check) {
  check->view = view_;
  check->digest = digest_of(check->key);
  // A value on which replicas disagreed must reach a write quorum before it is returned.
  const uint16_t slot = check->key.slot;
  const auto stand_ins = view_->stand_ins(check->key);
  const auto list = stand_ins.empty() ? view_->preference_list(slot) : stand_ins;
  const auto all = static_cast<unsigned>(list.size());
  unsigned quorum = check->quorum;
  if (check->differed) quorum = std::max(quorum, view_->quorum().write);
  check->missing = std::min(quorum, all) - 1;
  check->candidates.clear();
  check->next = 0;
  const ClusterView::Place first = stand_ins.empty() ? view_->leader(slot) : stand_ins[0];
  if (first != view_->self() && first != ClusterView::kNobody) check->candidates.push_back(first);
  for (const bool healthy : {true, false}) {
    for (const ClusterView::Place place : list) {
      if (place == view_->self() || place == first) continue;
      if (view_->member(place).healthy() == healthy) check->candidates.push_back(place);
    }
  }
  if (is_behind(slot)) {
    const auto healthy_candidates = static_cast<unsigned>(std::ranges::count_if(
        check->candidates,
        [this](ClusterView::Place place) { return view_->member(place).healthy(); }));
    check->extra = healthy_candidates - std::min(healthy_candidates, check->missing);
    check->missing += check->extra;
    if (check->extra != 0) ++statistics_.extra_requests;
  }
  if (check->missing == 0) return agreed(check);
  for (unsigned i = check->missing; i > 0; --i) {
    if (!request_next(check)) return fail(check);
  }
}

// Whether a change of the ring has replaced the replica groups during the read. The old replicas,
// this one included, may then have missed the writes of the new groups.
bool QuorumReads::has_outlasted_groups(const Check& check) const {
  return check.view->groups().digest() != view_->groups().digest();
}

bool QuorumReads::request_next(const CheckRef& check) {
  if (check->next == check->candidates.size()) return false;
  const NodeId& to = check->view->member(check->candidates[check->next++]).id;
  auto at = std::ranges::find_if(batches_, [&](const auto& batch) { return batch->to == to; });
  if (at == batches_.end()) at = batches_.insert(at, std::make_shared<Batch>(to));
  (*at)->checks.push_back(check);
  ++check->open;
  return true;
}

bool QuorumReads::next_is_healthy(const Check& check) const {
  return check.next < check.candidates.size() &&
         view_->is_healthy(check.view->member(check.candidates[check.next]).id);
}

// Requires one more response if a healthy replica can give it, because the one just received is
// from a replica that has not caught up.
void QuorumReads::require_extra_response(const CheckRef& check) {
  if (!check->waits()) return;
  if (next_is_healthy(*check)) {
    request_next(check);
  } else if (check->open <= check->missing) {  // No hedged request is open that could supply it.
    return;
  }
  ++check->missing;
  ++check->extra;
  ++statistics_.extra_requests;
}

void QuorumReads::end_turn() {
  if (!in_flight_.empty()) hedge_late_batches();
  // A request that fails at once adds a batch for the next replica, so this has to loop.
  while (!batches_.empty()) {
    for (const BatchRef& batch : std::exchange(batches_, {})) send(batch);
  }
}

void QuorumReads::send(const BatchRef& batch) {
  std::string body;
  object::ByteWriter out(body);
  out.fixed64(view_->groups().digest());
  for (const CheckRef& check : batch->checks) {
    out.varint(check->key.location());
    out.sized(check->key.name);
    out.fixed64(check->digest);
  }
  batch->sent_us = parts_.scheduler.loop().clock().monotonic_us();
  // An unhealthy replica is used only for lack of others. It may still respond, but gets less time.
  const uint64_t timeout_us =
      view_->is_healthy(batch->to) ? settings_.response_timeout_us : kUnhealthyTimeoutUs;
  parts_.calls.call(
      batch->to, cluster::PeerService::quorum_read, body,
      cluster::CallTimeout::while_healthy(timeout_us),
      [this, batch](cluster::PeerCalls::Response response) { on_response(*batch, response); });
  if (batch->checks.empty()) return;
  in_flight_.push_back(batch);
  arm_hedge_timer();
}

// A busy shard checks for late batches in each pass of the event loop, so only an idle one needs
// this timer. Its period is long, because a timer that is due before the kernel's next tick adds
// half a microsecond or more to every poll.
void QuorumReads::arm_hedge_timer() {
  if (hedge_ != nullptr || in_flight_.empty()) return;
  const uint64_t now = parts_.scheduler.loop().clock().monotonic_us();
  const bool lately = hedged_us_ != 0 && now < hedged_us_ + kLatelyUs;
  const uint64_t delay_us =
      std::max(lately ? kHedgeTimerLatelyUs : kHedgeTimerUs, response_times_.hedge_delay_us());
  parts_.scheduler.loop().start_once(hedge_, delay_us, [this] {
    hedge_late_batches();
    arm_hedge_timer();
  });
}

void QuorumReads::hedge_late_batches() {
  const uint64_t now = parts_.scheduler.loop().clock().monotonic_us();
  const uint64_t delay_us = response_times_.hedge_delay_us();
  for (; !in_flight_.empty(); in_flight_.pop_front()) {
    const Batch& oldest = *in_flight_.front();
    if (oldest.checks.empty()) continue;
    if (now < oldest.sent_us + delay_us) return;
    hedge(oldest);
  }
}

void QuorumReads::hedge(const Batch& batch) {
  for (const CheckRef& check : batch.checks) {
    if (!check->waits() || !next_is_healthy(*check)) continue;
    request_next(check);
    hedged_us_ = parts_.scheduler.loop().clock().monotonic_us();
    ++statistics_.hedged;
  }
}

void QuorumReads::on_response(Batch& batch, cluster::PeerCalls::Response response) {
  const std::vector<CheckRef> checks = std::exchange(batch.checks, {});
  object::ByteReader in(response ? *response : std::string_view());
  if (response) {
    const uint64_t took_us = parts_.scheduler.loop().clock().monotonic_us() - batch.sent_us;
    latency_.record(took_us, checks.size());
    response_times_.record(batch.to, took_us);
  }
  std::vector<std::pair<CheckRef, uint64_t>> differing;
  for (size_t i = 0; i < checks.size(); ++i) {
    const CheckRef& check = checks[i];
    parts_.scheduler.store().prefetch_ahead(
        i, checks.size(), storage::ShardStore::For::look_up,
        [&](size_t j) -> const auto& { return checks[j]->key; });
    const uint8_t result = in.byte();
    const auto compared = static_cast<Compared>(result & ~kBehind);
    const uint64_t theirs = compared == Compared::differs ? in.fixed64() : 0;
    if (in.ok() && (result & kBehind) != 0) require_extra_response(check);
    if (!in.ok()) {
      no_response(check);
    } else if (compared == Compared::same) {
      one_agrees(check);
    } else if (compared == Compared::later) {
      restart(check);
    } else {
      differing.emplace_back(check, theirs);
    }
  }
  if (differing.empty()) return;
  merge_states(batch.to, response->substr(response->size() - in.remaining()), std::move(differing));
}

// Merges a replica's states into the local keys. `differing` pairs each check with the replica's
// digest. A large collection is pulled in ranges, and no other key waits for it.
void QuorumReads::merge_states(const NodeId& from, std::string_view states,
                               std::vector<std::pair<CheckRef, uint64_t>> differing) {
  const auto resume = [this, from](const std::pair<CheckRef, uint64_t>& of, bool merged) {
    if (merged) {
      compare_again(from, of.first, of.second);
    } else {
      no_response(of.first);
    }
  };
  for (const repair::KeyName& large : repair::announced_keys(states)) {
    std::erase_if(differing, [&](const auto& of) {
      if (repair::KeyName::of(of.first->key) != large) return false;
      parts_.range_puller.pull(large, from,
                               [=](const auto& status) { resume(of, status.has_value()); });
      return true;
    });
  }
  parts_.replicator.access().apply(from, states,
                                   [resume, differing = std::move(differing)](auto applied) {
                                     for (const auto& of : differing)
                                       resume(of, applied == repair::ReplicaAccess::Applied::yes);
                                   });
}

void QuorumReads::no_response(const CheckRef& check) {
  if (!check->waits()) return;
  --check->open;
  if (request_next(check) || check->open >= check->missing) return;
  if (check->extra != 0) {
    restart_later(check);
  } else {
    fail(check);
  }
}

void QuorumReads::one_agrees(const CheckRef& check) {
  if (!check->waits()) return;
  if (has_outlasted_groups(*check)) return restart(check);
  --check->open;
  if (--check->missing == 0) agreed(check);
}

// Continues a check after the replica's state was merged into the local key. If the two still
// differ, the replica lacks something, so it is sent the local state.
void QuorumReads::compare_again(const NodeId& from, const CheckRef& check, uint64_t theirs) {
  if (!check->done) return;
  parts_.scheduler.when_ready(
      check->key, [this, from, check, theirs](const runtime::Status& status) {
        if (!status) return fail(check);
        ++statistics_.repaired_here;
        check->differed = true;
        const bool spared = runtime::mutant(runtime::Mutant::write_back_removed);
        const uint64_t ours = digest_of(check->key);
        if (spared || ours == theirs) return after_repair(check, ours);
        // If the key is absent on one side, send the replica the same state only once, and then
        // count it as agreeing. The digests may never match, because a tombstone was purged or a
        // disk lost the key.
        const bool missing = theirs == 0;
        if (missing || (ours == 0 && check->digest == 0)) {
          if (std::ranges::count(check->offered, std::pair(from, ours)) != 0)
            return one_agrees(check);
          check->offered.emplace_back(from, ours);
        }
        const bool shown = storage::is_visible(parts_.scheduler.store().find(check->key));
        std::string scratch;
        const auto state = state_of(check->key, scratch);
        if (!state) return after_repair(check, ours);
        write_back(from, check, *state, [this, check, missing, shown, ours](bool applied) {
          if (!applied) return no_response(check);
          if (missing && shown) return restart(check);
          after_repair(check, ours);
        });
      });
}

// Returns the change that brings another replica's key up to date with the local one. For a key
// that is absent here it returns the slot's flushes (FLUSHDB), which may have removed the key.
std::optional<object::Change> QuorumReads::state_of(const object::Key& key,
                                                    std::string& scratch) const {
  const storage::ShardStore& store = parts_.scheduler.store();
  try {
    auto change = store.merger().state_of(key, scratch, storage::Merger::Ranges::yes);
    return change ? change : store.contexts().flushes_of(key.slot, key.db, scratch);
  } catch (const storage::UnreadableSegment&) {
    return std::nullopt;  // the digests keep differing
  }
}

void QuorumReads::write_back(const NodeId& to, const CheckRef& check, const object::Change& state,
                             std::move_only_function<void(bool applied)> done) {
  ++statistics_.repaired_there;
  if (state.kind == object::ChangeKind::range) {
    // Ask another replica too, which may agree sooner than this large transfer ends.
    if (next_is_healthy(*check)) request_next(check);
    return parts_.range_puller.push(repair::KeyName::of(state), to, std::move(done));
  }
  object::ChangeWriter writer(parts_.actors);
  writer.add(state);
  std::string body;
  writer.finish(body);
  auto push = [this, to, body = std::move(body), done = std::move(done)](bool shareable) mutable {
    if (!shareable) return done(false);
    if (!parts_.scheduler.syncs_always()) {
      return parts_.replicator.push(to, body, std::move(done));
    }
    parts_.scheduler.after_journal(
        [this, to, body = std::move(body), done = std::move(done)]() mutable {
          parts_.replicator.push(to, body, std::move(done));
        });
  };
  parts_.replicator.access().when_shareable(to, check->key, std::move(push));
}

// The replica that differed now has the local state. That completes the read if no other response
// is missing, and R and W are at most 2. Otherwise the read starts again.
void QuorumReads::after_repair(const CheckRef& check, uint64_t digest) {
  if (!check->done) return;
  parts_.scheduler.when_ready(check->key, [this, check, digest](const runtime::Status& status) {
    if (!status) return fail(check);
    const bool enough = check->missing == 1 && check->quorum <= 2 && two_copies_are_quorum();
    if (!enough) return restart(check);
    check->digest = digest;
    one_agrees(check);
  });
}

void QuorumReads::restart(const CheckRef& check) {
  if (!check->done) return;
  if (has_outlasted_groups(*check)) {
    return finish(check, runtime::fail(runtime::ErrorCode::try_again,
                                       "the replicas of the key have changed during the read"));
  }
  if (++check->attempts > kAttemptsMax) return fail(check);
  // Responses in flight refer to the old digest. A new Check keeps them from counting.
  auto again = std::make_shared<Check>(check->key);
  again->quorum = check->quorum;
  again->attempts = check->attempts;
  again->differed = check->differed;
  again->offered = std::move(check->offered);
  again->done = std::exchange(check->done, nullptr);
  begin(again);
}

// Retries the read after a delay, because a replica that was asked in addition to the quorum did
// not respond. It is no longer healthy, or does not know this node yet, and gossip will soon report
// either.
void QuorumReads::restart_later(const CheckRef& check) {
  later_.push_back(check);
  parts_.scheduler.loop().start_once(restart_timer_, kReadRestartUs, [this] {
    for (const CheckRef& due : std::exchange(later_, {})) restart(due);
  });
}

void QuorumReads::agreed(const CheckRef& check) {
  if (!check->done) return;
  if (parts_.scheduler.ready({&check->key, 1})) return agreed_and_ready(check);
  parts_.scheduler.when_ready(check->key, [this, check](const runtime::Status& status) {
    if (!check->done) return;
    if (!status) return fail(check);
    agreed_and_ready(check);
  });
}

// Ends the read once the quorum agrees. If the key has changed meanwhile, the read succeeds only if
// W is at most 2 and the new value is safe to show; otherwise it restarts or fails. A local change
// is safe, because the reply waits for its commit. Another node's change already has two copies,
// and is safe unless the holder of a read lease may lack it.
void QuorumReads::agreed_and_ready(const CheckRef& check) {
  if (digest_of(check->key) == check->digest) return finish(check, {});
  if (!two_copies_are_quorum()) {
    check->differed = true;
    return restart(check);
  }
  if (!holder_may_lack(check->key)) return finish(check, {});
  if (view_->self_leads(check->key.slot)) return restart(check);
  finish(check, runtime::fail(runtime::ErrorCode::try_again,
                              "the key has changed while its replicas were compared"));
}

// Whether the last change of the key may be unknown to the holder of a read lease. A reply waits
// for the holders only if this node made the change.
bool QuorumReads::holder_may_lack(const object::Key& key) const {
  if (!allows_read_leases(*view_) || view_->conflict_policies().sloppy(key.name) ||
      runtime::mutant(runtime::Mutant::quorum_read_outruns_holders)) {
    return false;
  }
  const storage::ShardStore& store = parts_.scheduler.store();
  const storage::Entry* const entry = store.find(key);
  return entry == nullptr || entry->dot().actor != store.shape().actor;
}

void QuorumReads::fail(const CheckRef& check) {
  if (!check->done) return;
  ++statistics_.failed;
  finish(check, runtime::fail(runtime::ErrorCode::no_quorum,
                              "not enough replicas of the key answer: " +
                                  std::to_string(check->quorum) + " are needed to read it"));
}

void QuorumReads::finish(const CheckRef& check, const runtime::Status& status) {
  ShardScheduler::Run done = std::exchange(check->done, nullptr);
  done(status);
}

// ---- responding

// The state of one request, which lives until all its keys have been compared.
class QuorumReads::Serving : public std::enable_shared_from_this<Serving> {
 public:
  Serving(QuorumReads& reads, const NodeId& from, std::string_view body,
          cluster::PeerCalls::Reply reply)
      : reads_(reads), from_(from), body_(body), reply_(reply), states_(reads.parts_.actors) {}

  void start() {
    object::ByteReader in(body_);
    const auto& shape = store().shape();
    while (in.ok() && in.remaining() > 0) {
      const uint64_t location = in.varint();
      const auto key = object::Key::at(location, in.sized(), shape.hash_seed);
      if (key.db >= shape.databases || !shape.owns(key.slot)) return;  // The request times out.
      keys_.push_back({.key = key, .digest = in.fixed64()});
    }
    if (!in.ok()) return;
    missing_ = keys_.size() + 1;
    for (size_t i = 0; i < keys_.size(); ++i) {
      store().prefetch_ahead(i, keys_.size(), storage::ShardStore::For::look_up,
                             [this](size_t j) -> const auto& { return keys_[j].key; });
      load_key(i);
    }
    one_done();
  }

 private:
  struct RequestedKey {
    object::Key key;
    uint64_t digest = 0, ours = 0;
    bool later = false;
  };

  storage::ShardStore& store() { return reads_.parts_.scheduler.store(); }

  void load_key(size_t i) {
    const object::Key& key = keys_[i].key;
    if (reads_.parts_.scheduler.ready({&key, 1})) return compare_key(i, true);
    reads_.parts_.scheduler.when_ready(
        key, [self = shared_from_this(), i](const runtime::Status& status) {
          self->compare_key(i, status.has_value());
        });
  }
  void compare_key(size_t i, bool loaded) {
    RequestedKey& requested = keys_[i];
    is_withheld_ = is_withheld_ || !loaded;
    if (loaded) {
      requested.ours = reads_.digest_of(requested.key);
      requested.later =
          requested.ours != requested.digest && states_.bytes() > reads_.settings_.states_bytes_max;
      if (requested.ours != requested.digest && !requested.later) {
        std::string scratch;
        if (const auto state = reads_.state_of(requested.key, scratch)) states_.add(*state);
      }
    }
    is_withheld_ = is_withheld_ || !reads_.parts_.replicator.may_vouch(from_, requested.key);
    // Respond only once the key's changes have committed. Even the result `same` would let the
    // reader count this replica as a copy of them.
    reads_.parts_.replicator.access().when_shareable(
        from_, requested.key, [self = shared_from_this()](bool is_shareable) {
          self->is_withheld_ |= !is_shareable;
          self->one_done();
        });
  }
  void one_done() {
    if (--missing_ != 0) return;
    if (is_withheld_) return reply_({});  // The requester turns to another replica.
    // Respond only once the journal has the keys' changes, because the reader counts the result
    // `same` as a durable copy.
    reads_.parts_.scheduler.after_journal([self = shared_from_this()] { self->await_holders(); });
  }
  // The reader may return these keys to its client, so first wait until all holders of read leases
  // have their changes. Otherwise a later read at a holder could return an older value.
  void await_holders() {
    if (runtime::mutant(runtime::Mutant::quorum_read_outruns_holders)) return respond();
    std::vector<uint16_t> slots;
    slots.reserve(keys_.size());
    for (const RequestedKey& requested : keys_) slots.push_back(requested.key.slot);
    reads_.parts_.replicator.after_holders(slots, [self = shared_from_this()] { self->respond(); });
  }
  void respond() {
    std::string body;
    object::ByteWriter out(body);
    for (const RequestedKey& requested : keys_) {
      const bool same = requested.ours == requested.digest;
      const Compared differs = requested.later ? Compared::later : Compared::differs;
      const auto compared = static_cast<uint8_t>(same ? Compared::same : differs);
      out.byte(compared | (reads_.is_behind(requested.key.slot) ? kBehind : 0));
      if (!same && !requested.later) out.fixed64(requested.ours);
    }
    states_.finish(body);
    reply_(body);
  }

  QuorumReads& reads_;
  const NodeId from_;
  const std::string body_;
  cluster::PeerCalls::Reply reply_;
  std::vector<RequestedKey> keys_;
  object::ChangeWriter states_;
  size_t missing_ = 0;
  bool is_withheld_ = false;
};

void QuorumReads::serve(const NodeId& from, std::string_view body,
                        cluster::PeerCalls::Reply reply) {
  std::make_shared<Serving>(*this, from, body, reply)->start();
}

}  // namespace quorate::coordinator
