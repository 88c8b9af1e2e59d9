#include "quorate/storage/store/change_log.h"

#include <algorithm>
#include <string>
#include <utility>

#include "quorate/runtime/assert.h"

namespace quorate::storage {

ChangeLog::ChangeLog(std::unique_ptr<Journal> journal, unsigned shard)
    : journal_(std::move(journal)), shard_(shard) {}

void ChangeLog::append(RecordType type, Before before, const object::Key& key,
                       const EntryState& state, std::string_view context,
                       std::string_view element) {
  if (!suspended_) feed_.will_write(type, key, element);
  append_announced({type, before, key.slot, key.db, key.name, state, context, element});
}

void ChangeLog::append_announced(const Record& record) {
  if (suspended_) [[unlikely]]
    return;
  if (part_.transaction_id != 0 && !part_.marked) [[unlikely]]
    mark_part();
  changes_.store(changes() + 1, std::memory_order_relaxed);
  const size_t bytes = payload_bytes(record.state) + record.context.size() + record.element.size();
  char* buffer = journal_->reserve(record_bytes_max(record.key.size(), bytes));
  const size_t size = encode_record(record, buffer);
  journal_->commit(size);
  appended_bytes_ += size;
}

void ChangeLog::take_back(uint64_t mark) {
  QUORATE_ASSERT(mark == appended_bytes_ || (mark < appended_bytes_ && !in_part()));
  journal_->take_back(appended_bytes_ - mark);
  appended_bytes_ = mark;
}

void ChangeLog::append_clock(uint16_t slot, const object::CausalContext& dots) {
  object::Key place;
  place.slot = slot;
  std::string context;
  dots.encode(context);
  append(RecordType::clock, Before::unknown, place, {}, context);
}

runtime::Status ChangeLog::end_turn() {
  runtime::Status written = journal_->write_batch();
  part_.marked = false;
  return written;
}

bool ChangeLog::end_part() {
  const Part part = std::exchange(part_, {});
  if (part.marked) append_marker(RecordType::part, 0);
  return part.changed;
}

void ChangeLog::mark_part() {
  part_.marked = part_.changed = true;
  append_marker(RecordType::part, part_.transaction_id);
  if (!std::ranges::contains(open_transactions_, part_.transaction_id)) {
    open_transactions_.push_back(part_.transaction_id);
  }
}

void ChangeLog::end_transaction(uint64_t transaction_id) {
  append_marker(RecordType::done, transaction_id);
  std::erase(open_transactions_, transaction_id);
}

void ChangeLog::append_marker(RecordType type, uint64_t transaction_id) {
  QUORATE_ASSERT(type == RecordType::part || type == RecordType::done);
  Record record;
  record.type = type;
  record.slot = static_cast<uint16_t>(shard_);
  record.state.hlc = transaction_id;
  journal_->commit(encode_record(record, journal_->reserve(record_bytes_max(0, 0))));
}

}  // namespace quorate::storage
