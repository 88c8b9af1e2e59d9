#include "quorate/dispatch/messages/turn_effects.h"

#include <algorithm>

#include "quorate/coordinator/election/receipts.h"
#include "quorate/dispatch/messages/outbox.h"
#include "quorate/engine/shard_env.h"

namespace quorate::redis {
namespace {

// Messages are stored in a ReceiptLog under this sender ID, which no node has.
constexpr uint64_t kEffectsSender = 0;

}  // namespace

// ---- messages of commands

void TurnEffects::publish(const PubsubMessage& message, uint16_t slot) {
  if (captured_ != nullptr) return wire::append(*captured_, message);
  if (!env_.clustered()) return publish(message);
  wire::append(unopened_[env_.cluster().view().group_of(slot)], message);
}

// Even a script that only publishes replicates a turn (log entry), through Terms::confirm(). The
// turn carries the script's recorded reply, so a retry after a failover does not publish twice.
void TurnEffects::publish(const PubsubMessage& message) {
  if (captured_ != nullptr) return wire::append(*captured_, message);
  if (request_ == nullptr || !env_.clustered()) {
    publish_in_region(message);
    if (!message.is_event()) to_regions_(message);
    return;
  }
  const uint16_t slot = request_->keys[0].slot;
  coordinator::Terms& terms = env_.shard_cluster()->terms();
  if (is_strict(*request_) && terms.term_of(slot)) terms.confirm(slot);
  ++published_;
  publish(message, slot);
}

bool TurnEffects::is_strict(const Request& request) const {
  const cluster::ClusterView& view = env_.cluster().view();
  return view.may_discard_writes() &&
         request.quorums.in(view.quorum()).write >= view.quorum().write &&
         !view.conflict_policies().sloppy(request.keys[0].name);
}

void TurnEffects::publish_in_region(const PubsubMessage& message) {
  if (env_.clustered()) return outbox_.add(message);
  subscriptions_.publish(message.topic(), message.channel, message.text);
}

void TurnEffects::publish_captured(std::string messages) {
  if (env_.clustered()) return queue_.push_back({nullptr, 0, std::move(messages)});
  decode_each<PubsubMessage>(messages, [this](const PubsubMessage& message) { publish(message); });
  subscriptions_.deliver();
}

// ---- turns

// Adds the group's new messages to the turn (log entry) that is being replicated, so that a new
// leader can deliver them. If they are too large, the turn only says that messages are missing.
void TurnEffects::on_turn(uint64_t group, uint64_t turn, bool is_strict, std::string& sections) {
  const auto at = terms_.find(group);
  if (at == terms_.end()) return;
  Term& term = *at->second;
  term.last_turn = turn;
  if (!is_strict || !unopened_.contains(group)) [[likely]]
    return;
  std::string messages = std::move(unopened_.extract(group).mapped());
  const uint64_t after = std::exchange(term.last_with_messages, turn);
  const bool fits = messages.size() <= coordinator::Receipts::kWriteReplyBytesMax;
  const std::string record =
      wire::encode(fits ? term.record(after, turn, messages) : term.record(turn, turn));
  term.undelivered.push_back(turn);
  wire::append(sections,
               coordinator::ReceiptSection{kEffectsSender, term.undelivered.front(), turn, record});
  queue_.push_back({at->second, turn, std::move(messages)});
}

uint64_t TurnEffects::first_pending_turn() const {
  return env_.shard_cluster()->replicator().write_quorum().first_pending_turn();
}

void TurnEffects::release() {
  for (; !queue_.empty() && queue_.front().turn < first_pending_turn(); queue_.pop_front()) {
    send(queue_.front());
    note_sent(queue_.front().term);
  }
}

void TurnEffects::send(const Batch& batch) {
  if (Term* const term = batch.term.get()) {
    term->has_failed = term->has_failed || term->established.committed() < batch.turn;
    if (term->has_failed) {
      ++failures_;
      return;
    }
    outbox_.add(term->record(0, batch.turn, batch.messages));
    term->reported = term->reported.value_or(0);  // Only subscribers' nodes are told now.
  }
  decode_each<PubsubMessage>(batch.messages, [&](const PubsubMessage& message) {
    if (batch.term == nullptr) outbox_.add(message);
    if (!message.is_event()) to_regions_(message);
  });
}

void TurnEffects::note_sent(std::shared_ptr<Term> term) {
  ++sent_;
  outbox_.when_delivered([this, term = std::move(term)](uint64_t, unsigned) {
    if (term != nullptr && !term->has_failed) term->undelivered.pop_front();
    for (++delivered_; !waiters_.empty() && waiters_.front().first <= delivered_;) {
      env_.loop().post(std::move(waiters_.front().second));
      waiters_.pop_front();
    }
  });
}

// Queues the messages that on_turn() has not replicated, and forgets the terms that have ended.
// After a failed journal write the messages are not queued until their changes have been written.
void TurnEffects::end_turn() {
  const storage::Journal& journal = env_.store().journal();
  if (!unopened_.empty() && (env_.store().write_refusal().empty() ||
                             journal.written_position() == journal.end_position())) {
    for (auto& [group, messages] : std::exchange(unopened_, {})) {
      queue_.push_back({nullptr, 0, std::move(messages)});
    }
  }
  if (!unopened_waiters_.empty() && unopened_.empty()) {
    for (runtime::Task& done : std::exchange(unopened_waiters_, {})) await_queue(std::move(done));
  }
  release();
  if (!std::exchange(may_have_ended_terms_, false)) return;
  std::erase_if(terms_, [this](const auto& of) {
    const Term& term = *of.second;
    if (env_.shard_cluster()->terms().serves({of.first, term.established.ballot.round})) {
      return false;
    }
    may_have_ended_terms_ = may_have_ended_terms_ || !is_resolved(term);
    if (is_resolved(term)) end(term);
    return is_resolved(term);
  });
}

// If some messages are not queued yet, the wait begins in end_turn(). A script that only publishes
// writes nothing to the journal, so it may count as committed before its messages are queued.
void TurnEffects::when_delivered(runtime::Task done) {
  if (has_unopened()) return unopened_waiters_.push_back(std::move(done));
  await_queue(std::move(done));
}

void TurnEffects::await_queue(runtime::Task done) {
  const uint64_t batches = sent_ + queue_.size();
  if (delivered_ == batches) return env_.loop().post(std::move(done));
  waiters_.emplace_back(batches, std::move(done));
}

runtime::Async<void> TurnEffects::await_delivery() {
  if (delivered_ == sent_ + queue_.size()) co_return;
  const runtime::Signal delivered;
  await_queue(delivered.sender());
  co_await delivered;
}

uint64_t TurnEffects::first_undelivered_turn(uint64_t group, const object::NodeId& node) const {
  if (outbox_.is_behind(node) || delivering_adopted_.contains(group)) return 0;
  const auto at = terms_.find(group);
  if (at == terms_.end() || at->second->undelivered.empty()) return UINT64_MAX;
  return at->second->undelivered.front();
}

// ---- terms

void TurnEffects::on_established(Established term,
                                 std::span<const coordinator::ReceiptLog> adopted) {
  const uint64_t group = term.group;
  const auto own = std::make_shared<Term>(Term{std::move(term), env_.shard()});
  terms_[group] = own;
  may_have_ended_terms_ = true;  // The last term of a group that a move ends is over at once.
  if (!env_.cluster().view().may_discard_writes()) return;
  for (const coordinator::ReceiptLog& log : adopted) send_adopted(group, log);
  outbox_.add(own->record(0, 0));
  own->reported = 0;
  own->undelivered.push_back(0);
  for (auto& [batches, done] : waiters_) batches += batches > sent_ ? 1 : 0;
  note_sent(own);
  outbox_.when_delivered([this, at = delivering_adopted_.insert(group)](uint64_t, unsigned) {
    delivering_adopted_.erase(at);
  });
}

void TurnEffects::send_adopted(uint64_t group, const coordinator::ReceiptLog& log) {
  constexpr auto kSource = MessageRecord::Source::successor;
  const MessageRecord last{kSource,    group,      env_.shard(),
                           log.term(), log.from(), MessageRecord::kEndOfTerm};
  for (const std::string_view records : log.records_of(kEffectsSender)) {
    decode_each<MessageRecord>(records, [&](MessageRecord record) {
      record.source = kSource;
      outbox_.add(record);
    });
  }
  outbox_.add(last);
}

bool TurnEffects::is_resolved(const Term& term) const {
  return term.last_turn < first_pending_turn();
}

void TurnEffects::end(const Term& term) {
  if (!term.reported || term.has_failed || term.established.committed() < term.last_turn) return;
  outbox_.add(term.record(0, MessageRecord::kEndOfTerm));
}

// Without these reports, other nodes would close their subscribers after a failover. The new leader
// may have only the later messages of this term, so they must know that they missed no earlier one.
void TurnEffects::report_progress(Report report) {
  if (!env_.cluster().view().may_discard_writes()) return;
  release();
  for (const auto& [group, term] : terms_) {
    const uint64_t turn = std::min(term->established.committed(), first_pending_turn() - 1);
    if (term->has_failed || (report == Report::changes && term->reported == turn)) continue;
    outbox_.add(term->record(0, turn));
    term->reported = turn;
  }
}

}  // namespace quorate::redis
