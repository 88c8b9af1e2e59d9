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

// `later`: it differs, and what is there did not fit into this answer.
enum class Compared : uint8_t { same = 0, differs = 1, later = 2 };
// Of the same byte: who answers is behind.
constexpr uint8_t kBehind = 0x80;

// A key that changes faster than replicas can be asked about it.
constexpr unsigned kAttemptsMax = 64;
// When nothing was late lately, and when something was.
constexpr uint64_t kHedgeTimerUs = 20'000, kHedgeTimerLatelyUs = 4'000;
constexpr uint64_t kLatelyUs = 1'000'000;
constexpr uint64_t kAskAgainUs = 20'000;
constexpr uint64_t kUnwellTimeoutUs = 400'000;

bool is_healthy(const ClusterView& view, const NodeId& id) {
  const ClusterView::Place place = view.find(id);
  return place != ClusterView::kNobody && view.member(place).healthy();
}

}  // namespace

struct QuorumReads::Check {
  explicit Check(const object::Key& of) : name(of.name.begin(), of.name.end()), key(of) {
    key.name = {name.data(), name.size()};
  }
  // Questions and what follows them may outlive the command.
  const boost::container::small_vector<char, 48> name;
  object::Key key;
  unsigned quorum = 0;  // R
  ShardCoordinator::Run done;
  uint64_t digest = 0;   // what the others are asked about
  unsigned missing = 0;  // of their answers
  unsigned open = 0;     // questions that may still bring one
  unsigned besides = 0;  // of those missing, more than a quorum needs
  boost::container::small_vector<ClusterView::Place, 4> candidates;
  size_t next = 0;  // of them
  std::shared_ptr<const ClusterView> view;
  unsigned attempts = 0;
  bool differed = false;
  bool waits() const { return done && missing > 0; }  // for an answer
  // Who was sent what is here, and what that was.
  boost::container::small_vector<std::pair<NodeId, uint64_t>, 2> offered;
};

QuorumReads::QuorumReads(Parts parts, QuorumReadSettings settings)
    : parts_(parts), settings_(settings) {
  parts_.calls.serve(cluster::PeerService::quorum_read,
                     [this](const NodeId& from, std::string_view body,
                            cluster::PeerCalls::Reply reply) { serve(from, body, reply); });
}

void QuorumReads::set_view(std::shared_ptr<const ClusterView> view) {
  view_ = std::move(view);
  response_times_.keep([this](const NodeId& id) { return is_healthy(*view_, id); });
}

// ---- asking

void QuorumReads::check(const object::Key& key, unsigned read_quorum, ShardCoordinator::Run done) {
  ++statistics_.checks;
  if (view_ == nullptr || view_->alone()) return done({});
  if (read_quorum <= 1 && !is_behind(key.slot) && !view_->handing_over()) return done({});
  auto check = std::make_shared<Check>(key);
  check->quorum = read_quorum;
  check->done = std::move(done);
  begin(check);
}

uint64_t QuorumReads::digest_of(const object::Key& key) const {
  const storage::ShardStore& store = parts_.coordinator.store();
  const storage::Entry* const entry = store.find(key);
  if (entry == nullptr) return 0;
  if (const uint64_t shown = store.digest_of(*entry); shown != 0) return shown;
  // What a flush took, or all have forgotten, is a tombstone on one replica, and nothing on
  // another.
  const bool needless =
      store.flushes_cover(key.slot, key.db, entry->dot()) || !store.keeps(key.slot, *entry);
  return needless ? 0 : parts_.actors.digest(entry->dot());
}

void QuorumReads::begin(const CheckRef& check) {
  check->view = view_;
  check->digest = digest_of(check->key);
  // What replicas disagreed on must come to be what a write quorum has.
  const uint16_t slot = check->key.slot;
  const auto stand_ins = view_->stand_ins(check->key);
  const bool both = stand_ins.empty() && (check->differed || view_->handing_over());
  const auto replicas = both ? view_->replicas(slot) : view_->preference_list(slot);
  const auto list = stand_ins.empty() ? replicas : stand_ins;
  const auto all = static_cast<unsigned>(list.size());
  unsigned quorum = check->quorum;
  if (check->differed) quorum = std::max(quorum, view_->quorum().write);
  if (both) quorum = any_of_both(slot, quorum);
  check->missing = std::min(quorum, all) - 1;
  check->candidates.clear();
  check->next = 0;
  const ClusterView::Place first = stand_ins.empty() ? view_->coordinator(slot) : stand_ins[0];
  if (first != view_->self() && first != ClusterView::kNobody) check->candidates.push_back(first);
  for (const bool healthy : {true, false}) {
    for (const ClusterView::Place place : list) {
      if (place == view_->self() || place == first) continue;
      if (view_->member(place).healthy() == healthy) check->candidates.push_back(place);
    }
  }
  if (is_behind(slot)) {
    const auto well = static_cast<unsigned>(std::ranges::count_if(
        check->candidates,
        [this](ClusterView::Place place) { return view_->member(place).healthy(); }));
    check->besides = well - std::min(well, check->missing);
    check->missing += check->besides;
    if (check->besides != 0) ++statistics_.asked_besides;
  }
  if (check->missing == 0) return agreed(check);
  for (unsigned i = check->missing; i > 0; --i) {
    if (!ask_next(check)) return fail(check);
  }
}

// So many of the slot's replicas, whichever they are, that a quorum of either ring is among them.
unsigned QuorumReads::any_of_both(uint16_t slot, unsigned quorum) const {
  const unsigned copies = view_->quorum().replicas;
  const auto all = static_cast<unsigned>(view_->replicas(slot).size());
  return all - (copies - std::min(quorum, copies));
}

bool QuorumReads::two_are_enough(uint16_t slot) const {
  return view_->quorum().write <= 2 && view_->other_list(slot).empty();
}

bool QuorumReads::ask_next(const CheckRef& check) {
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
         is_healthy(*view_, check.view->member(check.candidates[check.next]).id);
}

// The one whose answer comes next is behind.
void QuorumReads::ask_besides(const CheckRef& check) {
  if (!check->waits()) return;
  if (next_is_healthy(*check)) {
    ask_next(check);
  } else if (check->open <= check->missing) {  // else one more was asked already, being late
    return;
  }
  ++check->missing;
  ++check->besides;
  ++statistics_.asked_besides;
}

void QuorumReads::end_turn() {
  if (!under_way_.empty()) hedge_late_ones();
  // Who cannot be reached is replaced at once.
  while (!batches_.empty()) {
    for (const BatchRef& batch : std::exchange(batches_, {})) send(batch);
  }
}

void QuorumReads::send(const BatchRef& batch) {
  std::string body;
  object::ByteWriter out(body);
  for (const CheckRef& check : batch->checks) {
    out.varint(check->key.db);
    out.sized(check->key.name);
    out.fixed64(check->digest);
  }
  batch->asked_us = parts_.coordinator.loop().clock().monotonic_us();
  // One that is not well is asked only for want of others, and may answer all the same.
  const uint64_t patience_us =
      is_healthy(*view_, batch->to) ? settings_.response_timeout_us : kUnwellTimeoutUs;
  parts_.calls.call(
      batch->to, cluster::PeerService::quorum_read, body,
      cluster::CallTimeout::while_healthy(patience_us),
      [this, batch](cluster::PeerCalls::Response answer) { answered(*batch, answer); });
  if (batch->checks.empty()) return;
  under_way_.push_back(batch);
  watch();
}

// A busy shard looks at the end of its turns. The timer is for one that has none: to wait with a
// time that is nearer than the kernel's next tick costs each wait half a microsecond and more.
void QuorumReads::watch() {
  if (hedge_ != nullptr || under_way_.empty()) return;
  const uint64_t now = parts_.coordinator.loop().clock().monotonic_us();
  const bool lately = hedged_us_ != 0 && now < hedged_us_ + kLatelyUs;
  const uint64_t delay_us =
      std::max(lately ? kHedgeTimerLatelyUs : kHedgeTimerUs, response_times_.hedge_delay_us());
  hedge_ = parts_.coordinator.loop().start_timer(delay_us, 0, [this] {
    const auto timer = std::move(hedge_);
    hedge_late_ones();
    watch();
  });
}

// Most are answered by the time they are looked at.
void QuorumReads::hedge_late_ones() {
  const uint64_t now = parts_.coordinator.loop().clock().monotonic_us();
  const uint64_t delay_us = response_times_.hedge_delay_us();
  for (; !under_way_.empty(); under_way_.pop_front()) {
    const Batch& oldest = *under_way_.front();
    if (oldest.checks.empty()) continue;
    if (now < oldest.asked_us + delay_us) return;
    hedge(oldest);
  }
}

void QuorumReads::hedge(const Batch& batch) {
  for (const CheckRef& check : batch.checks) {
    if (!check->waits() || !next_is_healthy(*check)) continue;
    ask_next(check);
    hedged_us_ = parts_.coordinator.loop().clock().monotonic_us();
    ++statistics_.hedged;
  }
}

void QuorumReads::answered(Batch& batch, cluster::PeerCalls::Response answer) {
  const std::vector<CheckRef> checks = std::exchange(batch.checks, {});
  object::ByteReader in(answer ? *answer : std::string_view());
  if (answer) {
    const uint64_t took_us = parts_.coordinator.loop().clock().monotonic_us() - batch.asked_us;
    latency_.record(took_us, checks.size());
    response_times_.record(batch.to, took_us);
  }
  std::vector<std::pair<CheckRef, uint64_t>> differing;
  for (size_t i = 0; i < checks.size(); ++i) {
    const CheckRef& check = checks[i];
    parts_.coordinator.store().prefetch_ahead(
        i, checks.size(), storage::ShardStore::For::look_up,
        [&](size_t j) -> const auto& { return checks[j]->key; });
    const uint8_t said = in.byte();
    const auto compared = static_cast<Compared>(said & ~kBehind);
    const uint64_t theirs = compared == Compared::differs ? in.fixed64() : 0;
    if (in.ok() && (said & kBehind) != 0) ask_besides(check);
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
  merge_states(batch.to, answer->substr(answer->size() - in.remaining()), std::move(differing));
}

// `differing`: the checks, each with the other replica's digest. A large collection is pulled in
// ranges, for which no other key waits.
void QuorumReads::merge_states(const NodeId& from, std::string_view states,
                               std::vector<std::pair<CheckRef, uint64_t>> differing) {
  const auto go_on = [this, from](const std::pair<CheckRef, uint64_t>& of, bool merged) {
    merged ? compare_again(from, of.first, of.second) : no_response(of.first);
  };
  for (const repair::KeyName& large : repair::announced_keys(states)) {
    std::erase_if(differing, [&](const auto& of) {
      if (of.first->key.db != large.db || of.first->key.name != large.name) return false;
      parts_.range_puller.pull(large, from,
                               [=](const auto& status) { go_on(of, status.has_value()); });
      return true;
    });
  }
  parts_.replicator.apply(from, states, [go_on, differing = std::move(differing)](auto applied) {
    for (const auto& of : differing) go_on(of, applied == repair::ReplicaAccess::Applied::yes);
  });
}

void QuorumReads::no_response(const CheckRef& check) {
  if (!check->waits()) return;
  --check->open;
  if (ask_next(check) || check->open >= check->missing) return;
  check->besides != 0 ? restart_later(check) : fail(check);
}

void QuorumReads::one_agrees(const CheckRef& check) {
  if (!check->waits()) return;
  --check->open;
  if (--check->missing == 0) agreed(check);
}

// What the other one has is merged here. Has it all that is here?
void QuorumReads::compare_again(const NodeId& from, const CheckRef& check, uint64_t theirs) {
  if (!check->done) return;
  parts_.coordinator.when_ready(
      check->key, [this, from, check, theirs](const runtime::Status& status) {
        if (!status) return fail(check);
        ++statistics_.repaired_here;
        check->differed = true;
        const bool spared = runtime::mutant(runtime::Mutant::write_back_removed);
        const uint64_t ours = digest_of(check->key);
        if (spared || ours == theirs) return even_out(check, ours);
        // One of them has nothing of the key, even now that each has told the other of its flushes:
        // a tombstone that is not needed any more there, or a row that a disk has lost.
        const bool missing = theirs == 0;
        if (missing || (ours == 0 && check->digest == 0)) {
          if (std::ranges::count(check->offered, std::pair(from, ours)) != 0)
            return one_agrees(check);
          check->offered.emplace_back(from, ours);
        }
        const bool shown = storage::is_visible(parts_.coordinator.store().find(check->key));
        std::string scratch;
        const auto state = state_of(check->key, from, scratch);
        if (!state) return even_out(check, ours);
        write_back(from, check, *state, [this, check, missing, shown, ours](bool applied) {
          if (!applied) return no_response(check);
          if (missing && shown) return restart(check);
          even_out(check, ours);
        });
      });
}

// What brings another replica's key up to this one's. Of a key that is absent only flushes can say
// that it was removed.
std::optional<object::Change> QuorumReads::state_of(const object::Key& key, const NodeId& to,
                                                    std::string& scratch) const {
  const storage::ShardStore& store = parts_.coordinator.store();
  try {
    auto change = store.state_of(key, scratch, parts_.range_source.ranges_for(to));
    return change ? change : store.flushes_of(key.slot, key.db, scratch);
  } catch (const storage::UnreadableSegment&) {
    return std::nullopt;  // the digests go on differing
  }
}

void QuorumReads::write_back(const NodeId& to, const CheckRef& check, const object::Change& state,
                             std::move_only_function<void(bool applied)> done) {
  ++statistics_.repaired_there;
  if (state.kind == object::ChangeKind::range) {
    // The replica may lack much of it, while another has it all.
    if (next_is_healthy(*check)) ask_next(check);
    return parts_.range_puller.push({state.db, std::string(state.key)}, to, std::move(done));
  }
  object::ChangeWriter writer(parts_.actors);
  writer.add(state);
  std::string body;
  writer.finish(body);
  parts_.replicator.push(to, body, std::move(done));
}

// The one that differed has what is here. Enough, if only one was to be asked and W is two; else
// all are asked again.
void QuorumReads::even_out(const CheckRef& check, uint64_t digest) {
  if (!check->done) return;
  parts_.coordinator.when_ready(check->key, [this, check, digest](const runtime::Status& status) {
    if (!status) return fail(check);
    const bool enough =
        check->missing == 1 && check->quorum <= 2 && two_are_enough(check->key.slot);
    if (enough) check->digest = digest;
    if (enough) return one_agrees(check);
    restart(check);
  });
}

void QuorumReads::restart(const CheckRef& check) {
  if (!check->done) return;
  if (++check->attempts > kAttemptsMax) return fail(check);
  // Answers still under way are about another digest: they must not count.
  auto again = std::make_shared<Check>(check->key);
  again->quorum = check->quorum;
  again->attempts = check->attempts;
  again->differed = check->differed;
  again->offered = std::move(check->offered);
  again->done = std::exchange(check->done, nullptr);
  begin(again);
}

// Whom it was well to ask besides is not well any more, or does not know this node yet: soon one of
// them learns so.
void QuorumReads::restart_later(const CheckRef& check) {
  later_.push_back(check);
  if (ask_again_ != nullptr) return;
  ask_again_ = parts_.coordinator.loop().start_timer(kAskAgainUs, 0, [this] {
    const auto timer = std::move(ask_again_);
    for (const CheckRef& due : std::exchange(later_, {})) restart(due);
  });
}

void QuorumReads::agreed(const CheckRef& check) {
  if (!check->done) return;
  if (parts_.coordinator.ready({&check->key, 1})) return agreed_and_ready(check);
  parts_.coordinator.when_ready(check->key, [this, check](const runtime::Status& status) {
    if (!check->done) return;
    status ? agreed_and_ready(check) : fail(check);
  });
}

// What has come meanwhile was made here, and will be answered for when it has its copies, or is
// where it came from as well: two have it.
void QuorumReads::agreed_and_ready(const CheckRef& check) {
  if (digest_of(check->key) == check->digest) return finish(check, {});
  if (!two_are_enough(check->key.slot)) {
    check->differed = true;
    return restart(check);
  }
  if (!holder_may_lack(check->key)) return finish(check, {});
  if (view_->self_coordinates(check->key.slot)) return restart(check);
  finish(check, runtime::fail("TRYAGAIN the key has changed while its replicas were compared"));
}

// Whether the last change of the key may be unknown to the holder of a read lease. A reply waits
// for the holders only if this node made the change.
bool QuorumReads::holder_may_lack(const object::Key& key) const {
  if (!allows_read_leases(*view_) || view_->conflict_policies().sloppy(key.name) ||
      runtime::mutant(runtime::Mutant::quorum_read_outruns_holders)) {
    return false;
  }
  const storage::ShardStore& store = parts_.coordinator.store();
  const storage::Entry* const entry = store.find(key);
  return entry == nullptr || entry->dot().actor != store.shape().actor;
}

void QuorumReads::fail(const CheckRef& check) {
  if (!check->done) return;
  ++statistics_.failed;
  finish(check, runtime::fail("NOQUORUM not enough replicas of the key answer: " +
                              std::to_string(check->quorum) + " are needed to read it"));
}

void QuorumReads::finish(const CheckRef& check, const runtime::Status& status) {
  ShardCoordinator::Run done = std::exchange(check->done, nullptr);
  done(status);
}

// ---- answering

// One message of questions, until all keys have been looked at.
class QuorumReads::Serving : public std::enable_shared_from_this<Serving> {
 public:
  Serving(QuorumReads& reads, const NodeId& from, std::string_view body,
          cluster::PeerCalls::Reply reply)
      : reads_(reads), from_(from), body_(body), reply_(reply), states_(reads.parts_.actors) {}

  void start() {
    object::ByteReader in(body_);
    const auto& shape = store().shape();
    while (in.ok() && in.remaining() > 0) {
      const uint64_t db = in.varint();
      const std::string_view name = in.sized();
      const uint64_t digest = in.fixed64();
      if (!in.ok() || db >= shape.databases) return;  // its deadline tells the asker
      const auto key = object::Key::of(name, static_cast<uint16_t>(db), shape.hash_seed);
      if (!shape.owns(key.slot)) return;
      questions_.push_back({.key = key, .digest = digest});
    }
    if (!in.ok()) return;
    missing_ = questions_.size() + 1;
    for (size_t i = 0; i < questions_.size(); ++i) {
      store().prefetch_ahead(i, questions_.size(), storage::ShardStore::For::look_up,
                             [this](size_t j) -> const auto& { return questions_[j].key; });
      look(i);
    }
    one_done();
  }

 private:
  struct Question {
    object::Key key;
    uint64_t digest = 0, ours = 0;
    bool later = false;
  };

  storage::ShardStore& store() { return reads_.parts_.coordinator.store(); }

  void look(size_t i) {
    const object::Key& key = questions_[i].key;
    if (reads_.parts_.coordinator.ready({&key, 1})) return looked(i, true);
    reads_.parts_.coordinator.when_ready(
        key, [self = shared_from_this(), i](const runtime::Status& status) {
          self->looked(i, status.has_value());
        });
  }
  void looked(size_t i, bool at_hand) {
    Question& question = questions_[i];
    failed_ = failed_ || !at_hand;
    if (at_hand) {
      question.ours = reads_.digest_of(question.key);
      question.later =
          question.ours != question.digest && states_.bytes() > reads_.settings_.states_bytes_max;
      if (question.ours != question.digest && !question.later) {
        std::string scratch;
        if (const auto state = reads_.state_of(question.key, from_, scratch)) states_.add(*state);
      }
    }
    one_done();
  }
  void one_done() {
    if (--missing_ != 0 || failed_) return;
    // "The same" is a promise to have it.
    reads_.parts_.coordinator.after_journal([self = shared_from_this()] { self->await_holders(); });
  }
  // The asker may return what it learns here, so no holder of a read lease may lack it.
  void await_holders() {
    if (runtime::mutant(runtime::Mutant::quorum_read_outruns_holders)) return answer();
    std::vector<uint16_t> slots;
    slots.reserve(questions_.size());
    for (const Question& question : questions_) slots.push_back(question.key.slot);
    reads_.parts_.replicator.after_holders(slots, [self = shared_from_this()] { self->answer(); });
  }
  void answer() {
    std::string body;
    object::ByteWriter out(body);
    for (const Question& question : questions_) {
      const bool same = question.ours == question.digest;
      const Compared differs = question.later ? Compared::later : Compared::differs;
      const auto compared = static_cast<uint8_t>(same ? Compared::same : differs);
      out.byte(compared | (reads_.is_behind(question.key.slot) ? kBehind : 0));
      if (!same && !question.later) out.fixed64(question.ours);
    }
    states_.finish(body);
    reply_(body);
  }

  QuorumReads& reads_;
  const NodeId from_;
  const std::string body_;
  cluster::PeerCalls::Reply reply_;
  std::vector<Question> questions_;
  object::ChangeWriter states_;
  size_t missing_ = 0;
  bool failed_ = false;
};

void QuorumReads::serve(const NodeId& from, std::string_view body,
                        cluster::PeerCalls::Reply reply) {
  std::make_shared<Serving>(*this, from, body, reply)->start();
}

}  // namespace quorate::coordinator
