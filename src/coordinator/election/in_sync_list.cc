#include "quorate/coordinator/election/in_sync_list.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "quorate/storage/store/consensus/election_store.h"

namespace quorate::coordinator {

// Takes the member off the list, unless this shard may have lost writes, of which the member may
// have the only copy. It needs no fsync: recovery keeps a prefix of the journal, so a removal that
// survives a crash comes with all earlier log entries.
void InSyncList::remove(const object::NodeId& member) {
  storage::TurnHistory& history = scheduler_.store().elections().history();
  std::vector<object::NodeId> unlisted = history.unlisted();
  if (!history.forgetful().empty() || std::ranges::contains(unlisted, member)) return;
  unlisted.insert(std::ranges::lower_bound(unlisted, member), member);
  history.set_unlisted(std::move(unlisted));
}

bool InSyncList::admit(const object::NodeId& member) {
  storage::TurnHistory& history = scheduler_.store().elections().history();
  if (!std::ranges::contains(history.unlisted(), member)) [[likely]]
    return syncing_.empty() || !syncing_.contains(member);
  std::vector<object::NodeId> unlisted = history.unlisted();
  std::erase(unlisted, member);
  history.set_unlisted(std::move(unlisted));
  ++syncing_[member];
  scheduler_.when_synced([this, member] {
    if (--syncing_[member] == 0) syncing_.erase(member);
  });
  return false;
}

}  // namespace quorate::coordinator
