#include "quorate/storage/store/commit_records.h"

#include <charconv>
#include <string>
#include <utility>
#include <vector>

#include "quorate/object/codec.h"
#include "quorate/runtime/mutants.h"
#include "quorate/storage/value/entry_codec.h"

namespace quorate::storage {
namespace {

constexpr std::string_view kCommitPrefix = "commit/";

enum class CommitState : uint8_t { erased = 0, proposed = 1, committed = 2 };

// A null record encodes that the transaction's record was erased.
std::string encode_commit_record(uint64_t transaction, const CommitRecord* record) {
  CommitState state = CommitState::erased;
  if (record != nullptr) state = record->committed ? CommitState::committed : CommitState::proposed;
  std::string bytes;
  object::ByteWriter out(bytes);
  out.fixed64(transaction);
  out.byte(static_cast<uint8_t>(state));
  if (record != nullptr) out.raw(record->body);
  return bytes;
}

}  // namespace

runtime::Status CommitRecordRecovery::read_saved(RowStore::ReadTransaction& rows) {
  bool intact = true;
  auto scanned = rows.scan_meta(kCommitPrefix, [&](std::string_view name, std::string_view value) {
    unsigned shard = 0;
    const char* const end = name.data() + name.size();
    intact = intact && std::from_chars(name.data() + kCommitPrefix.size(), end, shard).ptr == end;
    if (!value.empty()) saved_by_.insert(shard);
    for (object::ByteReader in(value); intact && !in.finished();) {
      intact = replay(shard, in.sized());
    }
  });
  if (!scanned || intact) return scanned;
  return runtime::fail("the saved commit records are damaged or of a newer format");
}

bool CommitRecordRecovery::replay(unsigned shard, std::string_view record) {
  object::ByteReader in(record);
  const uint64_t transaction = in.fixed64();
  const auto state = static_cast<CommitState>(in.byte());
  if (!in.ok() || state > CommitState::committed) return false;
  if (state == CommitState::erased) {
    open_[shard].erase(transaction);
  } else {
    open_[shard][transaction] = {state == CommitState::committed,
                                 std::string(record.substr(record.size() - in.remaining()))};
  }
  return true;
}

void CommitRecords::put(uint64_t transaction, CommitRecord record) {
  log(transaction, &record);
  open_[transaction] = std::move(record);
}

void CommitRecords::erase(uint64_t transaction) {
  if (open_.erase(transaction) != 0) log(transaction, nullptr);
}

void CommitRecords::log(uint64_t transaction, const CommitRecord* record) {
  if (!journal_.accepts_writes()) return;
  const std::string bytes = encode_commit_record(transaction, record);
  Record entry;
  entry.type = RecordType::commit;
  entry.slot = static_cast<uint16_t>(shape_.shard);
  entry.context = bytes;
  journal_.commit(encode_record(entry, journal_.reserve(record_bytes_max(0, bytes.size()))));
}

void CommitRecords::restore(const CommitRecordRecovery& recovered) {
  for (const unsigned shard : recovered.saved_by_) {
    if (shard % shape_.shards == shape_.shard) saved_as_.insert(shard);
  }
  if (runtime::mutant(runtime::Mutant::commit_records_lost)) return;
  for (const auto& [shard, records] : recovered.open_) {
    for (const auto& [transaction, record] : records) {
      if (record.committed || !open_.contains(transaction)) open_[transaction] = record;
    }
  }
  recovering_ = !open_.empty();
}

std::vector<std::pair<std::string, std::string>> CommitRecords::take_for_checkpoint() {
  std::vector<std::pair<std::string, std::string>> writes;
  const auto name_of = [](unsigned shard) {
    return std::string(kCommitPrefix) + std::to_string(shard);
  };
  for (const unsigned shard : std::exchange(saved_as_, {})) {
    if (shard != shape_.shard || open_.empty()) writes.emplace_back(name_of(shard), "");
  }
  if (open_.empty()) return writes;
  object::ByteWriter out(writes.emplace_back(name_of(shape_.shard), "").second);
  for (const auto& [transaction, record] : open_) {
    out.sized(encode_commit_record(transaction, &record));
  }
  saved_as_.insert(shape_.shard);
  return writes;
}

}  // namespace quorate::storage
