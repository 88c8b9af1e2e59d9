#include "search/shard/transaction_trace.h"

#include <algorithm>
#include <ranges>

#include "quorate/object/wire.h"
#include "quorate/storage/store/consensus/election_store.h"
#include "quorate/storage/store/consensus/intent_kinds.h"

namespace quorate::redis::search {

std::optional<TransactionStamp> TransactionStamp::take_from(std::string& part) {
  constexpr size_t kStampBytes = 2 * sizeof(uint64_t);
  if (part.size() < kStampBytes) return std::nullopt;
  const auto stamp =
      wire::decode<TransactionStamp>(std::string_view(part).substr(part.size() - kStampBytes));
  part.resize(part.size() - kStampBytes);
  return stamp;
}

// In a cluster, each replica has an intent or the outcome before it has the changes. A lone node
// has no such records, but keeps all locks until all shards have their changes.
void TransactionTrace::will_write(const object::Key& key) {
  if (env_.clustered()) {
    if (env_.store().elections().intents().all().empty()) return;
    const cluster::ClusterView& view = *env_.shard_cluster()->view();
    if (env_.shards() > 1 || view.groups().all().size() > 1) note_change();
    return;
  }
  if (!env_.scheduler().lock_table().closed(key)) return;
  locked_.try_emplace(key.id(), object::Key{{}, key.hash, key.slot, key.db});
  if (!std::exchange(is_awaiting_, true)) env_.coroutines().start(await_unlocking());
}

runtime::Async<void> TransactionTrace::await_unlocking() {
  const auto are_all_unlocked = [this] {
    const coordinator::SlotLockTable& locks = env_.scheduler().lock_table();
    const auto is_unlocked = [&locks](const auto& of) { return !locks.closed(of.second); };
    if (erase_if(locked_, is_unlocked) != 0) note_change();
    return locked_.empty();
  };
  while (!locked_.empty()) {
    co_await env_.conditions().until(are_all_unlocked, TurnConditions::kNoTimeout);
  }
  is_awaiting_ = false;
}

void TransactionTrace::note_change() {
  mark_ = env_.random().next();
  changed_us_ = env_.loop().clock().monotonic_us();
}

TransactionStamp TransactionTrace::stamp() const {
  if (!locked_.empty()) return {env_.random().next(), 0};
  if (!changed_us_) return {};
  return {mark_, env_.loop().clock().monotonic_us() - *changed_us_};
}

bool TransactionTrace::has_partial_value(const Definition& index) const {
  const auto is_kept = [this](const object::Key& key) {
    return env_.scheduler().lock_table().kept(key);
  };
  const auto replaces_document = [&](const auto& record) {
    const auto key = storage::replaced_key(record.first, record.second);
    return key && key->first == env_.databases().stored(0) && index.covers(key->second);
  };
  return std::ranges::any_of(locked_ | std::views::values, is_kept) ||
         std::ranges::any_of(env_.store().elections().intents().all(), replaces_document);
}

}  // namespace quorate::redis::search
