// Builds the commands that send strings to Redis replicas.
//
// A long string is sent as SETRANGE commands for the blocks that have changed. Of a string in
// pieces, the old bytes of the changed pieces are saved. Any other string is replaced as a whole,
// even by APPEND or PFADD, so the digests of its blocks are saved before that, and compared
// afterwards.
#include <algorithm>
#include <any>
#include <cstddef>
#include <map>
#include <string>
#include <vector>
#include <xxhash.h>

#include "quorate/psync/master/replica_ops.h"
#include "quorate/storage/value/element_ranges.h"
#include "quorate/types/string/string_ref.h"

#include "types/string/string_type.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using coordinator::KeySpace;
using coordinator::PieceId;

constexpr uint64_t kWholeSentBytesMax = 1536;
// PFADD changes single bytes all over a value of 12 KiB, so short strings have short blocks.
constexpr uint64_t kShortStringBytesMax = 16 << 10, kShortBlockBytes = 16, kLongBlockBytes = 64;
// Further pieces of a large write are sent whole.
constexpr size_t kSavedPiecesMax = 256;
constexpr uint64_t kSetRangeOverheadBytes = 40;  // without the key

// The string as the replica has it.
struct SentString {
  uint64_t size = 0;
  uint64_t block_bytes = kShortBlockBytes;
  std::vector<uint64_t> digests = {};           // empty if the string was in pieces
  std::map<uint64_t, std::string> pieces = {};  // by number
};

uint64_t block_digest(std::string_view block) { return XXH3_64bits(block.data(), block.size()); }

// Collects the changed blocks of a string, in ascending order, and joins adjacent ones.
class ChangedRanges {
 public:
  ChangedRanges(const ReplicaCopy& copy, uint64_t block_bytes)
      : copy_(copy), string_(copy.space, copy.key), block_bytes_(block_bytes) {
    if (!copy.key.in_pieces()) whole_ = copy.space.text(copy.key, whole_scratch_);
    size_ = copy.key.in_pieces() ? string_.size() : whole_.size();
  }

  uint64_t size() const { return size_; }
  // The result is valid until the next call.
  std::string_view block(uint64_t number) { return read(number * block_bytes_, block_bytes_); }
  void add(uint64_t number) {
    const uint64_t from = number * block_bytes_, until = std::min(from + block_bytes_, size_);
    if (from >= until) return;
    if (ranges_.empty() || ranges_.back().until < from) ranges_.push_back({from, until});
    ranges_.back().until = until;
  }
  // Adds the blocks of a piece that differ from its old bytes, or all blocks if `old` is null.
  void add_piece(uint64_t piece, const std::string* old) {
    const std::string_view bytes = read(piece * StringRef::kPieceBytes, StringRef::kPieceBytes);
    for (uint64_t at = 0; at < bytes.size(); at += block_bytes_) {
      const bool is_same = old != nullptr && at < old->size() &&
                           old->compare(at, block_bytes_, bytes.substr(at, block_bytes_)) == 0;
      if (!is_same) add((piece * StringRef::kPieceBytes + at) / block_bytes_);
    }
  }
  // Whether the commands would take at most half as much as the whole string.
  bool are_cheaper() const {
    uint64_t bytes = 0;
    for (const auto& [from, until] : ranges_)
      bytes += until - from + copy_.name.size() + kSetRangeOverheadBytes;
    return bytes <= size_ / 2;
  }
  void write() {
    for (const auto& [from, until] : ranges_)
      copy_.to.add({"SETRANGE", copy_.name, std::to_string(from), read(from, until - from)});
  }

 private:
  struct Range {
    uint64_t from, until;
  };

  std::string_view read(uint64_t from, uint64_t bytes) {
    return copy_.key.in_pieces() ? string_.read(from, bytes, scratch_) : whole_.substr(from, bytes);
  }

  const ReplicaCopy& copy_;
  const StringRef string_;
  const uint64_t block_bytes_;
  uint64_t size_ = 0;
  std::string whole_scratch_, scratch_;
  std::string_view whole_;  // unless the string is in pieces
  std::vector<Range> ranges_;
};

// A bitmap with few bits has few pieces, however long it is.
bool write_sparse_string(const ReplicaCopy& copy) {
  const storage::Collection& pieces = copy.space.elements(copy.key);
  ChangedRanges ranges(copy, StringRef::kPieceBytes);
  if (pieces.size() * StringRef::kPieceBytes > ranges.size() / 2) return false;
  storage::visit_range(pieces.tree(), {}, [&](const storage::ElementView& piece) {
    if (pieces.is_shown(piece)) ranges.add(PieceId::number_in(piece.id));
  });
  copy.to.add({"DEL", copy.name});
  ranges.write();
  if (const uint64_t expiry_ms = copy.key.expiry_ms(); expiry_ms != 0)
    copy.to.add({"PEXPIREAT", copy.name, std::to_string(expiry_ms)});
  return true;
}

void write_whole_string(const ReplicaCopy& copy, const RdbOps& rdb) {
  if (copy.key.in_pieces() && write_sparse_string(copy)) return;
  if (copy.key.expiry_ms() != 0) return write_restore(copy, rdb);
  std::string scratch;
  copy.to.add({"SET", copy.name, copy.space.text(copy.key, scratch)});
}

void save_piece(KeyChanges& changes, KeySpace& space, const KeyRef& key, std::string_view id) {
  const StringRef string(space, key);
  if (!changes.replica_state.has_value()) changes.replica_state = SentString{string.size()};
  auto* const sent = std::any_cast<SentString>(&changes.replica_state);
  if (sent == nullptr || sent->pieces.size() >= kSavedPiecesMax ||
      storage::Collection::type_of(id) != storage::ElementType::piece) {
    return;
  }
  const uint64_t number = PieceId::number_in(id);
  std::string scratch;
  sent->pieces.emplace(
      number, string.read(number * StringRef::kPieceBytes, StringRef::kPieceBytes, scratch));
}

void save_sent_string(KeyChanges& changes, KeySpace& space, const KeyRef& key,
                      std::string_view element_id) {
  if (key.in_pieces() && !element_id.empty()) return save_piece(changes, space, key, element_id);
  if (changes.replica_state.has_value() || key.in_pieces() || !element_id.empty()) return;
  std::string scratch;
  const std::string_view text = space.text(key, scratch);
  if (text.size() <= kWholeSentBytesMax) return;
  SentString sent{text.size()};
  if (text.size() > kShortStringBytesMax) sent.block_bytes = kLongBlockBytes;
  for (size_t at = 0; at < text.size(); at += sent.block_bytes)
    sent.digests.push_back(block_digest(text.substr(at, sent.block_bytes)));
  changes.replica_state = std::move(sent);
}

// Returns false if the string has grown too much to be compared.
bool add_differing_blocks(const SentString& sent, ChangedRanges& ranges) {
  constexpr uint64_t kGrowthMax = 64;  // Beyond that the pieces of a sparse string are faster.
  if (ranges.size() / kGrowthMax > sent.size) return false;
  const uint64_t last = (ranges.size() - 1) / sent.block_bytes;
  for (uint64_t number = 0; number <= last; ++number) {
    const std::string_view block = ranges.block(number);
    const bool differs = number < sent.digests.size()
                             ? block_digest(block) != sent.digests[number]
                             : number == last || block.find_first_not_of('\0') != block.npos;
    // PFCOUNT on the replica stores its estimate in the header of a HyperLogLog.
    if (differs || (number == 0 && block.starts_with("HYLL"))) ranges.add(number);
  }
  return true;
}

bool write_string_changes(const ReplicaCopy& copy, const KeyChanges& changes,
                          const TransferCursor* /*until*/) {
  const auto* const sent = std::any_cast<SentString>(&changes.replica_state);
  if (sent == nullptr || !changes.are_all_of(StringRef::kType)) return false;
  ChangedRanges ranges(copy, sent->block_bytes);
  if (ranges.size() < sent->size) return false;
  if (changes.whole) {
    if (!add_differing_blocks(*sent, ranges)) return false;
  } else {
    // A merge of concurrent writes may change which version of another piece is shown.
    if (!copy.key.in_pieces() || copy.space.elements(copy.key).shadows() != 0) return false;
    if (ranges.block(0).starts_with("HYLL")) ranges.add(0);
    for (const auto& [id, had] : changes.elements) {
      if (storage::Collection::is_expiry(id)) continue;
      const uint64_t piece = PieceId::number_in(id);
      const auto old = sent->pieces.find(piece);
      const bool is_known = old != sent->pieces.end() && !changes.overlaps_copy;
      ranges.add_piece(piece, is_known ? &old->second : nullptr);
    }
  }
  if (!ranges.are_cheaper()) return false;
  ranges.write();
  return true;
}

// A string is one command however long it is, so the first piece is the last.
bool send_string_piece(const ReplicaCopy& copy, TransferCursor& /*cursor*/, size_t /*bytes*/) {
  write_whole_string(copy, kStringRdb);
  return true;
}

}  // namespace

constinit const ReplicaOps kStringReplica{
    .write_whole = write_whole_string,
    .write_details = write_no_details,
    .details_visit_all = false,
    .before_change = save_sent_string,
    .write_changes = write_string_changes,
    .write_piece = send_string_piece,
};

}  // namespace quorate::redis
