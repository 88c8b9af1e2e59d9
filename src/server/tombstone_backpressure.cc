#include "server/tombstone_backpressure.h"

#include <algorithm>
#include <utility>

#include "quorate/storage/store/removal/cache_budget.h"

namespace quorate::server {

void TombstoneBackpressure::follow(const cluster::ClusterView& view) {
  if (store_.shape().is_persistent) return;
  const auto holds_up_sweep = [](const cluster::ClusterView::Node& member) {
    return !member.responds() && !member.is_superseded;
  };
  const bool had_failed_member =
      std::exchange(has_failed_member_, std::ranges::any_of(view.members(), holds_up_sweep));
  if (!has_failed_member_) waiting_bytes_ = 0;
  if (state_ == State::pausing || has_failed_member_ == had_failed_member) return;
  state_ = has_failed_member_ ? State::watching : State::idle;
}

bool TombstoneBackpressure::advance() {
  if (state_ == State::watching && is_exhausted()) {
    state_ = State::pausing;
    timeout_ = loop_.start_timer(kTimeoutUs, 0, [this] { state_ = State::idle; });
  } else if (state_ == State::pausing && !has_failed_member_ && !is_exhausted()) {
    state_ = State::idle;
    timeout_.reset();
  }
  return state_ == State::pausing && is_exhausted();
}

bool TombstoneBackpressure::is_exhausted() const {
  const storage::StoreSettings& settings = store_.core().settings();
  return storage::any_pool_evicts(settings) && settings.memory_bytes_max != 0 &&
         storage::CacheBudget(store_).is_exhausted();
}

}  // namespace quorate::server
