#include "quorate/repair/key_staging.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "repair/range_transfer.h"

namespace quorate::repair {
namespace {

runtime::Async<runtime::Status> stage_each(const RepairParts& parts,
                                           std::vector<KeyName>& remaining, object::NodeId source,
                                           std::shared_ptr<RangeTransfer::Stage> stage) {
  while (!remaining.empty() && stage->is_usable) {
    const auto transfer =
        std::make_shared<RangeTransfer>(parts, std::move(remaining.back()), source);
    remaining.pop_back();
    transfer->stage_into(stage);
    runtime::Status status = co_await transfer->run();
    if (!status) co_return status;
  }
  co_return runtime::Status();
}

}  // namespace

runtime::Status StagedKeys::add_dots_to(storage::ShardStore& store) const {
  for (const auto& [slot, dot] : last_dots) {
    object::CausalContext dots;
    dots.add(dot);
    if (auto status = store.merger().adopt_clock(slot, dots); !status) return status;
  }
  return {};
}

runtime::Async<runtime::Result<std::optional<StagedKeys>>> stage_keys(const RepairParts& parts,
                                                                      std::vector<KeyName> keys,
                                                                      object::NodeId source) {
  if (keys.size() > kStagedKeysMax) co_return std::nullopt;
  const auto stage = std::make_shared<RangeTransfer::Stage>(parts.actors, kStagedBytesMax);
  std::vector<runtime::Async<runtime::Status>> workers;
  while (workers.size() < std::min(keys.size(), RangeTransfer::kConcurrentMax)) {
    workers.push_back(stage_each(parts, keys, source, stage));
  }
  const runtime::Status status = co_await runtime::when_all(std::move(workers));
  if (!status) co_return std::unexpected(status.error());
  if (!stage->is_usable) co_return std::nullopt;
  std::string batch;
  if (!stage->changes.empty()) stage->changes.finish(batch);
  co_return StagedKeys{std::move(batch), std::move(stage->last_dots)};
}

}  // namespace quorate::repair
