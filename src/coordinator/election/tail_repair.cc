// A *tail* is a replica's keys with uncommitted changes. No election adopts a *torn* tail, whose
// keys are half replaced. A *loose* change needed no majority, and must not be discarded (tail.h).
#include "coordinator/election/tail_repair.h"

#include <utility>

#include "quorate/repair/key_replacement.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/mutants.h"

#include "coordinator/election/group_table.h"

namespace quorate::coordinator {
namespace {

using object::NodeId;
using runtime::Async;
using runtime::Status;

constexpr uint64_t kAccessTimeoutUs = 10'000'000;
// Replaced keys are removed from the tail in batches. The delay grows with the number of keys,
// because each removal rewrites the whole tail.
constexpr uint64_t kRemovalDelayUsPerKey = 10;

}  // namespace

Async<Status> TailRepair::run(Task task) {
  QUORATE_ASSERT(parts_.tail.is_frozen() && parts_.hard_state().promised == task.ballot);
  TailKeys own = parts_.tail.keys(), adopted;
  // First let each source fetch this replica's writes to the adopted slots that needed no majority.
  // An interrupted copy would lose those writes, because the keys are then overwritten.
  for (const AdoptedTail& tail : task.adopted) {
    if (!adopted.add(tail.keys, parts_.shape())) co_return runtime::fail("invalid keys of a tail");
    ShareRequest offer{task.ballot, adopted.slots, std::vector(1, parts_.view().self_id())};
    offer.slots.remove(own.slots);
    if (!task.offers_own_changes || offer.slots.empty()) continue;
    Status status = co_await request_access(tail.source, std::move(offer));
    if (!status) co_return status;
  }
  // Add the adopted keys to this replica's tail before asking the sources for access. From then on
  // any pull may bring their uncommitted changes here.
  for (const AdoptedTail& tail : task.adopted) parts_.tail.extend(tail.keys);
  if (task.discards_from) parts_.tail.note_discard();
  if (parts_.tail.keys().has_discards && (task.discards_from || !adopted.slots.empty()))
    parts_.tail.tear();
  for (const AdoptedTail& tail : task.adopted) {
    Status status = co_await copy(task.ballot, tail);
    if (!status) co_return status;
  }
  object::SlotSet slots = adopted.slots;
  slots.add(adopted.loose_slots);
  slots.add(own.slots);  // The sources may have loose changes of these keys.
  if (task.discards_from && !runtime::mutant(runtime::Mutant::tail_not_discarded)) {
    reach(runtime::Probe::tail_discarded);
    Status status = co_await discard(task, std::move(own));
    if (!status) co_return status;
  }
  parts_.tail.allow_repairs(task.sources);
  co_return co_await pull(slots, task.sources);
}

// Copies another replica's uncommitted keys atomically, by reading them into memory and applying
// them in one journal batch. If that is impossible, it calls Tail::tear(), so that no election
// adopts a partial copy, and the keys arrive when run() pulls their slots.
Async<Status> TailRepair::copy(Ballot ballot, AdoptedTail tail) {
  parts_.tail.extend({});
  const uint64_t tail_version = parts_.state.tail_version();
  ShareRequest request{ballot, {}, {}};
  Status status = co_await request_access(tail.source, std::move(request));
  if (!status || parts_.hard_state().torn) co_return status;

  TailKeys keys;
  bool may_stage = keys.add(tail.keys, parts_.shape()) && keys.flushed.empty();
  std::vector<repair::KeyName> names;
  for (const TailKeys::Name& name : keys.strict) {
    // If the key has a write that needed no majority, anti-entropy may change it during the copy.
    may_stage = may_stage && !parts_.tail.keys().loose.contains(name);
    names.push_back(name);
  }
  runtime::Result<std::optional<repair::StagedKeys>> staged;
  if (may_stage && !runtime::mutant(runtime::Mutant::copy_not_staged)) {
    staged = co_await repair::stage_keys(parts_.shard.repair, std::move(names), tail.source);
  }
  if (!staged) co_return std::unexpected(staged.error());
  std::optional<repair::StagedKeys> copies = *std::move(staged);
  if (!copies) {
    parts_.tail.tear();
  } else if (!copies->batch.empty()) {
    co_await apply_staged(std::move(tail), *std::move(copies), tail_version);
  }
  co_return Status();
}

// Applies the keys that copy() has read, unless the tail has changed since `tail_version`. If they
// are not all applied, it calls Tail::tear(). The coroutine resumes in the same pass of the event
// loop, so that this mark is in the same journal batch as any keys that were applied.
Async<void> TailRepair::apply_staged(AdoptedTail tail, repair::StagedKeys keys,
                                     uint64_t tail_version) {
  using Applied = repair::ReplicaAccess::Applied;
  const runtime::Channel<Applied> result;
  parts_.host().apply_whole(
      tail.source, keys.batch,
      [&, report = result.sender()] {
        if (!report.is_open()) return false;
        if (parts_.state.tail_version() != tail_version) {
          report(Applied::later);
          return false;
        }
        reach(runtime::Probe::tail_staged);
        receipts_.forget(parts_.hard_state().tail_term);
        parts_.shard.store().update_intents(tail.records);
        parts_.tail.allow_repairs({tail.source});
        return true;
      },
      result.sender(), [&] { return keys.add_dots_to(parts_.shard.repair.store); });
  const Applied applied = co_await result;
  if (applied != Applied::yes) parts_.tail.tear();
  co_await runtime::yield(parts_.loop());
}

Async<Status> TailRepair::request_access(NodeId source, ShareRequest request) {
  runtime::Future<bool> granted(parts_.loop());
  parts_.call(
      source, std::move(request), kAccessTimeoutUs,
      [set = granted.setter()](cluster::CallResult<bool> result) { set(result.value_or(false)); });
  const bool is_granted = co_await granted;
  if (!is_granted) co_return runtime::fail("a replica is not ready to send its keys");
  co_return Status();
}

// Overwrites this replica's uncommitted keys with those of `task.discards_from`. That node first
// pulls the slots from the other sources. If their tails make that pull fail, this replica drops
// the slots entirely, and run() pulls them again.
Async<Status> TailRepair::discard(Task task, TailKeys own) {
  const NodeId source = task.discards_from.value_or(NodeId());
  ShareRequest request{task.ballot, own.slots, task.sources};
  std::erase(request.sources, source);
  const bool has_one_source = request.sources.empty();
  Status status = co_await request_access(source, std::move(request));
  if (!status && (has_one_source || task.adopted.empty())) co_return status;
  if (!status) own.flushed = own.slots;
  co_return co_await replace(std::move(own), source, task.is_established);
}

Async<Status> TailRepair::replace(TailKeys own, NodeId source, bool is_final) {
  // Record that the slots have changes from unknown turns, so that a later rollback checks them
  // (divergence.h).
  own.slots.for_each([this](uint16_t slot) { parts_.shard.history().mark_repaired(slot); });
  parts_.shard.groups.erase_records(own.outcomes);
  object::SlotSet dropped = own.flushed;
  dropped.remove(parts_.tail.keys().loose_slots);
  dropped.for_each([this](uint16_t slot) {
    parts_.shard.repair.store.flusher().drop_slot(slot);
    parts_.host().on_replaced(slot);
  });
  const uint64_t discarded_before = std::exchange(discarded_, discarded_ + dropped.size());
  std::vector<repair::KeyName> keys;
  for (const TailKeys::Name& key : own.strict) {
    if (!own.flushed.contains(key.slot)) keys.push_back(key);
  }
  Status status = co_await replace_keys(std::move(keys), source, is_final);
  if (discarded_ != discarded_before) {
    spdlog::info("Shard {} has replaced {} keys that had uncommitted changes", parts_.shape().shard,
                 discarded_ - discarded_before);
  }
  co_return status;
}

// Overwrites the keys with the source's copies, except those with writes that needed no majority.
// With `is_final`, each key leaves the tail soon afterwards, because a retry would overwrite it
// again, and could delete such writes that came with the first copy.
Async<Status> TailRepair::replace_keys(std::vector<repair::KeyName> keys, NodeId source,
                                       bool is_final) {
  const uint64_t delay_us = keys.size() * kRemovalDelayUsPerKey;
  repair::KeyReplacement replacement;
  replacement.keys = std::move(keys);
  replacement.source = source;
  replacement.is_wanted = [this](const repair::KeyName& key) {
    return !parts_.tail.keys().loose.contains(key);
  };
  replacement.on_changed = [this](const repair::KeyName& key) {
    parts_.host().on_replaced(key.slot);
    ++discarded_;
  };
  replacement.on_complete = [=, this](const repair::KeyName& key) {
    if (!is_final || parts_.tail.keys().loose.contains(key)) return;
    replaced_.insert(key);
    parts_.loop().start_once(removal_timer_, delay_us, [this] { remove_replaced(); });
  };
  Status status = co_await repair::replace_keys(parts_.shard.repair, std::move(replacement));
  remove_replaced();
  co_return status;
}

void TailRepair::remove_replaced() {
  if (!replaced_.empty()) parts_.tail.remove(std::exchange(replaced_, {}));
}

Async<Status> TailRepair::pull(object::SlotSet slots, std::vector<NodeId> sources) {
  runtime::Future<Status> pulled(parts_.loop());
  parts_.shard.puller.pull_urgently(slots, sources, pulled.setter());
  co_return co_await pulled;
}

}  // namespace quorate::coordinator
