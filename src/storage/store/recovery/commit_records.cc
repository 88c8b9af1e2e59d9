#include "quorate/storage/store/recovery/commit_records.h"

#include <charconv>
#include <string>
#include <utility>
#include <vector>

#include "quorate/object/codec.h"
#include "quorate/object/wire.h"
#include "quorate/storage/store/shard_store.h"
#include "quorate/storage/value/entry_codec.h"

namespace quorate::storage {
namespace {

constexpr std::string_view kCommitPrefix = "commit/";

std::string encode_commit_record(uint64_t transaction, CommitState state, std::string_view body) {
  std::string bytes;
  object::ByteWriter out(bytes);
  out.fixed64(transaction);
  out.byte(std::to_underlying(state));
  out.raw(body);
  return bytes;
}

// A null record encodes that the transaction's record was erased.
std::string encode_commit_record(uint64_t transaction, const CommitRecord* record) {
  if (record == nullptr) return encode_commit_record(transaction, CommitState::erased, {});
  const CommitState state = record->committed ? CommitState::committed : CommitState::proposed;
  return encode_commit_record(transaction, state, record->body);
}

std::string encode_saved_marker(uint64_t generation, uint64_t transaction) {
  return encode_commit_record(transaction, CommitState::done,
                              wire::encode(wire::fixed(generation)));
}

}  // namespace

std::string_view body_of(std::string_view record, CommitState state) {
  object::ByteReader in(record);
  in.fixed64();
  return in.byte() == std::to_underlying(state) ? in.raw(in.remaining()) : std::string_view();
}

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
  if (!in.ok() || state > CommitState::swap) return false;
  if (state == CommitState::dependencies) return true;
  if (state == CommitState::swap) {
    if (!std::exchange(has_recent_swaps_, true)) open_swaps_.clear();
    open_swaps_.try_emplace(shard, body_of(record, state));
    return true;
  }
  if (state == CommitState::done) {
    saved_markers_.emplace(in.fixed64(), transaction);
    return in.finished();
  }
  if (state == CommitState::erased) {
    open_[shard].erase(transaction);
  } else {
    open_[shard][transaction] = {state == CommitState::committed,
                                 std::string(record.substr(record.size() - in.remaining()))};
  }
  return true;
}

bool CommitRecordRecovery::use_saved_marker(uint64_t generation, uint64_t transaction) {
  if (!saved_markers_.contains({generation, transaction})) return false;
  used_markers_.emplace(generation, transaction);
  return true;
}

void CommitRecordRecovery::note_done(unsigned shard) {
  if (has_recent_swaps_) open_swaps_.erase(shard);
}

// All journals are synced before a swap, so only the last transaction with one can be open.
std::optional<std::string> CommitRecordRecovery::undone_swap() const {
  if (open_swaps_.empty()) return std::nullopt;
  return open_swaps_.begin()->second;
}

CommitRecords::CommitRecords(ShardStore& store)
    : journal_(store.journal()), shape_(store.shape()), dependencies_(store) {}

void CommitRecords::put(uint64_t transaction, CommitRecord record) {
  log(transaction, &record);
  open_[transaction] = std::move(record);
}

void CommitRecords::erase(uint64_t transaction) {
  if (open_.erase(transaction) != 0) log(transaction, nullptr);
}

void CommitRecords::log(uint64_t transaction, const CommitRecord* record) {
  if (!journal_.accepts_writes() && journal_.end_position() == journal_.written_position()) return;
  write(encode_commit_record(transaction, record));
}

void CommitRecords::append(CommitState state, std::string_view body) {
  write(encode_commit_record(0, state, body));
}

void CommitRecords::write(std::string_view bytes) {
  Record entry;
  entry.type = RecordType::commit;
  entry.slot = static_cast<uint16_t>(shape_.shard);
  entry.context = bytes;
  journal_.commit(encode_record(entry, journal_.reserve(record_bytes_max(0, bytes.size()))));
}

void CommitRecords::keep_marker(uint64_t transaction, Unsynced shards) {
  while (!markers_.empty() && *markers_.front().second == 0) markers_.pop_front();
  markers_.emplace_back(transaction, std::move(shards));
}

void CommitRecords::count_when_synced(Unsynced shards) {
  syncing_.emplace_back(journal_.end_position(), std::move(shards));
  on_synced();
}

void CommitRecords::on_synced() {
  dependencies_.publish();
  while (!syncing_.empty() && syncing_.front().first <= journal_.synced_position()) {
    --*syncing_.front().second;
    syncing_.pop_front();
  }
}

void CommitRecords::restore(const CommitRecordRecovery& recovered, uint64_t generation) {
  generation_ = generation;
  recovered_markers_ = recovered.used_markers_;
  for (const unsigned shard : recovered.saved_by_) {
    if (shard % shape_.shards == shape_.shard) saved_as_.insert(shard);
  }
  for (const auto& [shard, records] : recovered.open_) {
    for (const auto& [transaction, record] : records) {
      if (record.committed || !open_.contains(transaction)) open_[transaction] = record;
    }
  }
  recovering_ = !open_.empty();
}

std::vector<std::pair<std::string, std::string>> CommitRecords::take_for_checkpoint() {
  std::string records;
  object::ByteWriter out(records);
  for (const auto& [transaction, record] : open_) {
    out.sized(encode_commit_record(transaction, &record));
  }
  for (const auto& [generation, transaction] : recovered_markers_) {
    out.sized(encode_saved_marker(generation, transaction));
  }
  std::erase_if(markers_, [](const auto& marker) { return *marker.second == 0; });
  for (const auto& marker : markers_) out.sized(encode_saved_marker(generation_, marker.first));

  std::vector<std::pair<std::string, std::string>> writes;
  const auto name_of = [](unsigned shard) {
    return std::string(kCommitPrefix) + std::to_string(shard);
  };
  for (const unsigned shard : std::exchange(saved_as_, {})) {
    if (shard != shape_.shard || records.empty()) writes.emplace_back(name_of(shard), "");
  }
  if (records.empty()) return writes;
  writes.emplace_back(name_of(shape_.shard), std::move(records));
  saved_as_.insert(shape_.shard);
  return writes;
}

}  // namespace quorate::storage
