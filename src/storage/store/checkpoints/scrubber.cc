#include "storage/store/checkpoints/scrubber.h"

#include <utility>

#include "quorate/storage/store/table_scan.h"

namespace quorate::storage {
namespace {

// These allow a shard about 2.5 MB a second.
constexpr uint64_t kScrubPauseUs = 100'000;
constexpr size_t kScrubbedBytes = 256u << 10, kScrubbedRows = 2048, kScrubbedPlaces = 256;

}  // namespace

void Scrubber::start() {
  if (store_.settings().scrub_period_us != 0) begin_pass_after(store_.settings().scrub_delay_us);
}

void Scrubber::begin_pass_after(uint64_t delay_us) {
  next_ = {static_cast<uint16_t>(store_.shape().shard), 0, 0};
  timer_ = store_.core().loop().start_timer(delay_us, 0, [this] { read_some(); });
}

// A slot without cold rows needs none of its rows until some keys are demoted.
void Scrubber::read_some() {
  const auto timer = std::move(timer_);
  std::vector<RowKey> places;
  RowKey at = next_;
  for (; at.slot < object::kSlots && places.size() < kScrubbedPlaces;
       at = next_place(at, store_.shape())) {
    const Table& table = store_.table();
    if (table.has_database(at.db) && table.counts(at.db, at.slot).cold != 0) places.push_back(at);
  }
  if (places.empty()) return begin_pass_after(store_.settings().scrub_period_us);
  store_.cold_reader().scan_all(std::move(places), kScrubbedRows, kScrubbedBytes,
                                store_.core().loop(),
                                [this, at](const std::vector<ColdResult>& rows, bool has_more) {
                                  check(rows, has_more, at);
                                });
}

// A scan ends at its first failure.
void Scrubber::check(const std::vector<ColdResult>& rows, bool has_more, const RowKey& next) {
  for (const ColdResult& row : rows) {
    if (row.kind != ColdResult::Kind::damaged || store_.damage().is_damaged(row.key.slot)) continue;
    store_.damage().note_if_needed(row.key);
  }
  next_ = next;
  if (!rows.empty() && (has_more || rows.back().kind == ColdResult::Kind::failed)) {
    const RowKey& last = rows.back().key;
    const bool goes_on = has_more && last.hash != UINT64_MAX;
    next_ = goes_on ? RowKey{last.slot, last.db, last.hash + 1} : next_place(last, store_.shape());
  }
  timer_ = store_.core().loop().start_timer(kScrubPauseUs, 0, [this] { read_some(); });
}

}  // namespace quorate::storage
