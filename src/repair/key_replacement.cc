#include "quorate/repair/key_replacement.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "repair/range_transfer.h"

namespace quorate::repair {
namespace {

runtime::Async<runtime::Status> replace_each(const RepairParts& parts, KeyReplacement& of) {
  while (!of.keys.empty()) {
    const auto key = std::make_shared<const KeyName>(std::move(of.keys.back()));
    of.keys.pop_back();
    const auto transfer = std::make_shared<RangeTransfer>(parts, *key, of.source);
    // A step in flight outlives a cancelled coroutine, and must then change nothing.
    transfer->replace_while([&of, weak = std::weak_ptr(key)] {
      const auto current = weak.lock();
      return current != nullptr && of.is_wanted(*current);
    });
    runtime::Status status = co_await transfer->run();
    if (transfer->has_replaced()) of.on_changed(*key);
    if (!status) co_return status;
    of.on_complete(*key);
  }
  co_return runtime::Status();
}

}  // namespace

runtime::Async<runtime::Status> replace_keys(const RepairParts& parts, KeyReplacement replacement) {
  std::vector<runtime::Async<runtime::Status>> workers;
  while (workers.size() < std::min(replacement.keys.size(), RangeTransfer::kConcurrentMax)) {
    workers.push_back(replace_each(parts, replacement));
  }
  co_return co_await runtime::when_all(std::move(workers));
}

}  // namespace quorate::repair
