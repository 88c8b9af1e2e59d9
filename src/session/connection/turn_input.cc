#include "quorate/session/connection/turn_input.h"

#include <algorithm>

#include "quorate/runtime/assert.h"

namespace quorate::redis {
namespace {

// A socket read is large, so that many requests of a pipeline arrive and are prefetched together
// (ARCHITECTURE.md). It is bounded because all other connections wait while its requests run.
constexpr size_t kReadBytes = 64 * 1024;
constexpr size_t kSpaceBytes = 4 * kReadBytes;

}  // namespace

TurnInput::TurnInput(const storage::ShardStore& store) : store_(store), space_(kSpaceBytes) {}

std::span<char> TurnInput::read_space() {
  if (space_.size() - used_ < kReadBytes) run();
  return std::span(space_).subspan(used_, kReadBytes);
}

void TurnInput::add(Reader& reader, size_t bytes) {
  QUORATE_ASSERT(!running_);
  const std::string_view input(space_.data() + used_, bytes);
  used_ += bytes;
  const size_t first = batch_.size();
  const size_t parsed = reader.parse_requests(input, batch_);
  parts_.push_back({&reader, input, first, batch_.size(), parsed, 0});
  if (batch_.full()) run();
}

void TurnInput::run() {
  if (parts_.empty() || running_) return;
  running_ = true;
  prefetch_entries();
  for (Part& part : parts_) {
    part.done = part.reader->run_requests(batch_, part.first_item, part.end_item, part.parsed);
  }
  batch_.clear();
  for (const Part& part : parts_) part.reader->finish_read(part.input.substr(part.done));
  parts_.clear();
  used_ = 0;
  running_ = false;
}

void TurnInput::prefetch_entries() {
  if (batch_.keys().size() < 2) return;  // nothing to overlap with
  store_.prefetch_entries([this](auto&& visit) {
    for (size_t i = 0; i < batch_.size(); ++i) {
      const RequestBatch::Item& item = batch_.item(i);
      if (item.prefetched) std::ranges::for_each(batch_.keys(item), visit);
    }
  });
  for (size_t i = 0; i < batch_.size(); ++i) {
    const RequestBatch::Item& item = batch_.item(i);
    if (!item.prefetched || !item.spec->has(command_flag::kNamesElement)) continue;
    elements_.add(store_.find(batch_.keys(item)[0]), batch_.args(item)[2]);
  }
  elements_.run();
}

RequestBatch& TurnInput::batch() {
  run();
  QUORATE_ASSERT(batch_.size() == 0);
  return batch_;
}

}  // namespace quorate::redis
