#include "coordinator/election/divergence.h"

#include <utility>
#include <vector>

#include "quorate/repair/slot_messages.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/mutants.h"

#include "coordinator/election/group_table.h"

namespace quorate::coordinator {
namespace {

constexpr uint64_t kClockComparisonTimeoutUs = 5'000'000;

}  // namespace

using object::SlotSet;
using runtime::Async;
using runtime::Status;

// Returns the slots that may have changed after `end`, the last log entry that a rollback has kept.
// It returns all slots if this replica has installed no term, or a later one than `end.term`,
// because it records each slot's last entry only for its installed term.
SlotSet Divergence::suspects(const storage::Position& end) const {
  const Ballot& term = parts_.hard_state().installed;
  if (term == Ballot() || term > end.term) return parts_.slots();
  SlotSet suspects = parts_.shard.history().repaired();
  suspects.keep(parts_.slots());
  if (term < end.term) return suspects;
  parts_.slots().for_each([&](uint16_t slot) {
    if (parts_.shard.history().mark_of(slot) > end.turn) suspects.add(slot);
  });
  return suspects;
}

Async<Status> Divergence::drop(SlotSet slots, object::NodeId source, storage::Position end) {
  QUORATE_ASSERT(!recovery_.accepts_turns());
  SlotSet damaged;
  const SlotSet suspected =
      runtime::mutant(runtime::Mutant::divergence_kept) ? SlotSet() : suspects(end);
  std::vector<std::vector<uint16_t>> parts(1);
  slots.for_each([&](uint16_t slot) {
    if (parts_.shard.history().memory_of(slot) == storage::Memory::damaged)
      return damaged.add(slot);
    if (parts.back().size() == repair::kComparedSlotsMax) parts.emplace_back();
    if (suspected.contains(slot)) parts.back().push_back(slot);
  });
  const bool is_damaged = !damaged.empty();
  SlotSet diverged = damaged;
  std::vector<Async<Status>> comparisons;
  for (std::vector<uint16_t>& part : parts) {
    if (!part.empty()) comparisons.push_back(compare(source, std::move(part), diverged));
  }
  Status status = co_await runtime::when_all(std::move(comparisons));
  if (!status) co_return status;
  parts_.shard.groups.erase_records(slots);
  if (diverged.empty()) co_return status;

  recovery_.note_incomplete(diverged);
  parts_.shard.history().set_memory(slots, storage::Memory::recovering);
  diverged.for_each([this](uint16_t slot) {
    parts_.shard.repair.store.flusher().drop_slot(slot);
    parts_.host().on_replaced(slot);
  });
  if (is_damaged) parts_.tail.remove(damaged);
  dropped_ += diverged.size();
  reach(is_damaged ? runtime::Probe::damaged_slots_dropped
                   : runtime::Probe::diverged_slots_dropped);
  spdlog::warn(
      "{} slots of the group of slot {} are fetched again, because {}", diverged.size(),
      parts_.slots().first(),
      is_damaged ? "the disk has damaged them" : "they had writes that a rollback has undone");
  co_return status;
}

// Adds the slots with a change that the source lacks to `diverged`, by comparing version vectors. A
// slot whose vector may not show all its changes, as after a partial transfer, is always added.
Async<Status> Divergence::compare(object::NodeId source, std::vector<uint16_t> slots,
                                  SlotSet& diverged) {
  storage::ShardStore& store = parts_.shard.repair.store;
  const SlotSet repaired = parts_.shard.history().repaired();
  std::vector<repair::SlotClock> clocks;
  for (const uint16_t slot : slots) {
    clocks.push_back({slot, store.clocks().clock(slot)});
    const bool may_be_partial = repaired.contains(slot) && store.clocks().ranges(slot) != 0;
    if (may_be_partial || store.contexts().keys_see_ahead(slot)) diverged.add(slot);
  }
  runtime::Future<std::string> responded(parts_.loop());
  parts_.calls().call(
      source, cluster::PeerService::pull_slot,
      encode_compare(clocks, parts_.shard.repair.actors, repair::Lacking::responder),
      cluster::CallTimeout::while_healthy(kClockComparisonTimeoutUs),
      [set = responded.setter()](cluster::PeerCalls::Response response) {
        set(std::string(response.value_or(std::string_view())));
      });
  const std::string response = co_await responded;
  const auto coverage = repair::decode_coverage(response, slots.size());
  if (!coverage) co_return runtime::fail("the source does not compare its slot clocks");
  for (size_t i = 0; i < slots.size(); ++i) {
    if (coverage->slots[i] != repair::Compared::covered) diverged.add(slots[i]);
  }
  co_return Status();
}

}  // namespace quorate::coordinator
