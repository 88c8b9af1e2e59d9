#include "server/lost_writes.h"

#include "quorate/runtime/events.h"
#include "quorate/runtime/mutants.h"
#include "quorate/storage/store/consensus/election_store.h"
#include "quorate/storage/store/consensus/turn_history.h"

namespace quorate::server {

// A clean stop syncs everything, so it leaves no torn tail. After any other stop, a torn batch
// cannot be told from an acknowledged one in which a bit has flipped.
void note_losses(const cluster::NodeIdentity& identity, bool has_stopped_cleanly,
                 const storage::RecoveryReport& recovery, const storage::RecoveryTask& task) {
  const bool is_last_journal_torn =
      !recovery.torn.empty() && recovery.last_torn_generation + 1 == identity.starts;
  const bool has_damage = recovery.has_damage || (has_stopped_cleanly && is_last_journal_torn);
  if (has_damage) {
    runtime::log_event(runtime::EventKind::damage, runtime::Severity::critical,
                       "The journal is damaged, and this node has lost acknowledged writes");
  } else if (identity.power_loss_start == identity.starts) {
    runtime::log_event(runtime::EventKind::restart, runtime::Severity::warning,
                       "The machine has rebooted or the volume was detached, and this node may "
                       "have lost writes that were not synced");
  }
  if (!task.has_replicas || runtime::mutant(runtime::Mutant::power_loss_unnoticed)) return;
  for (storage::ShardStore* const shard : task.shards) {
    storage::TurnHistory& history = shard->elections().history();
    if (has_damage) history.note_loss(identity.starts, storage::Memory::damaged);
    if (is_last_journal_torn) history.note_loss(identity.starts, storage::Memory::recovering);
    history.note_loss(identity.power_loss_start, storage::Memory::recovering);
    history.note_loss(identity.unproven_start, storage::Memory::unproven);
    // Recovery has replayed changes without their damaged rows, so those keys may be incomplete.
    object::SlotSet incomplete;
    for (const auto& [slot, is_lost] : shard->damage().all()) incomplete.add(slot);
    history.set_memory(incomplete, storage::Memory::damaged);
  }
}

}  // namespace quorate::server
