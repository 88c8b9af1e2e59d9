#include "quorate/repair/key_replacement.h"

#include <memory>
#include <utility>

#include "repair/range_transfer.h"

namespace quorate::repair {

runtime::Async<runtime::Result<bool>> replace_key(const RepairParts& parts, KeyName key,
                                                  object::NodeId source,
                                                  std::function<bool()> is_wanted) {
  // A step in flight outlives a cancelled coroutine, and must then change nothing.
  const auto wanted = std::make_shared<std::function<bool()>>(std::move(is_wanted));
  const auto transfer = std::make_shared<RangeTransfer>(parts, std::move(key), source);
  transfer->replace_while([weak = std::weak_ptr(wanted)] {
    const auto still_wanted = weak.lock();
    return still_wanted != nullptr && (*still_wanted)();
  });
  for (;;) {
    runtime::Future<runtime::Result<bool>> step(parts.loop);
    transfer->step(step.setter());
    const runtime::Result<bool> is_complete = co_await step;
    if (!is_complete) co_return is_complete;
    if (*is_complete) co_return transfer->has_replaced();
  }
}

}  // namespace quorate::repair
