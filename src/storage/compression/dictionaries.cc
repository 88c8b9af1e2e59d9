#include "quorate/storage/compression/dictionaries.h"

#include <cstdlib>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/object/wire.h"
#include "quorate/runtime/log.h"
#include "quorate/storage/value/key_context.h"

#include "storage/value/terse_collection.h"

namespace quorate::storage {
namespace {

constexpr std::string_view kRecordPrefix = "dictionary ";
// The size of zstd's decompression tables. A dictionary needs them and two copies of its bytes.
constexpr size_t kTablesBytes = 27u << 10;

std::string record_name(Dictionary::Id id) {
  return std::string(kRecordPrefix) + std::to_string(id);
}

struct DictionaryRecord {
  Dictionary dictionary;
  bool has_keys = true;

  void fields(this auto& self, auto& io) {
    auto& of = self.dictionary;
    io(of.id, of.family.db, of.family.form, of.family.prefix, of.bytes);
    if (io.has_more(self.has_keys)) io(of.family.patterns, of.keys.prefix, of.keys.other_patterns);
  }
};

std::shared_ptr<const Dictionary> decode_dictionary(std::string_view bytes) {
  const auto record = wire::decode<DictionaryRecord>(bytes);
  if (!record || record->dictionary.id == Dictionary::kNone) return nullptr;
  const Dictionary& of = record->dictionary;
  return Dictionary::make(of.id, of.family, of.bytes, of.keys);
}

}  // namespace

bool DictionarySet::can_decompress(const EntryState& state) const {
  const auto value = CompressedValue::parse(state.form, state.payload);
  return value && (value->dictionary == Dictionary::kNone || by_id.contains(value->dictionary));
}

EntryState DictionarySet::plain(const EntryState& state, std::string& scratch) const {
  if (!state.compressed) return state;
  if (has_context(state)) [[unlikely]] {
    std::string compressed, value;
    return with_context(plain(compressed_part_of(state, compressed), value), context_of(state),
                        scratch);
  }
  if (is_terse(state)) {
    expand_terse(state, scratch);
  } else {
    expand(state, scratch);
  }
  EntryState expanded = state;
  expanded.compressed = false;
  expanded.payload = scratch;
  return expanded;
}

void DictionarySet::expand(const EntryState& state, std::string& scratch) const {
  const auto value = CompressedValue::parse(state.form, state.payload);
  const auto with = value ? by_id.find(value->dictionary) : by_id.end();
  bool whole = value && (with != by_id.end() || value->dictionary == Dictionary::kNone);
  if (whole) {
    scratch.resize(value->plain_bytes());
    whole = value->expand(with != by_id.end() ? with->second.get() : nullptr, scratch.data());
  }
  if (!whole) {
    // Rows and dictionaries have checksums, so this is memory corruption.
    spdlog::critical("A compressed value cannot be decompressed");
    std::abort();
  }
}

size_t DictionarySet::memory_bytes() const {
  size_t bytes = 0;
  for (const auto& [id, dictionary] : by_id) bytes += 2 * dictionary->bytes.size() + kTablesBytes;
  return bytes;
}

runtime::Status Dictionaries::load(RowStore& rows) {
  auto reading = rows.begin_read();
  if (!reading) return std::unexpected(reading.error());
  DictionarySet loaded;
  std::string malformed;
  auto scanned =
      (*reading)->scan_meta(kRecordPrefix, [&](std::string_view name, std::string_view record) {
        auto dictionary = decode_dictionary(record);
        if (dictionary == nullptr) {
          malformed = name;
          return;
        }
        saved_.emplace(dictionary->id, true);
        loaded.by_id.emplace(dictionary->id, dictionary);
      });
  if (!scanned) return scanned;
  if (!malformed.empty()) return runtime::fail("the record of " + malformed + " is malformed");
  if (!saved_.empty()) last_id_ = saved_.rbegin()->first;
  all_ = std::make_shared<const DictionarySet>(std::move(loaded));
  return {};
}

std::shared_ptr<const DictionarySet> Dictionaries::all() const {
  const std::lock_guard lock(mutex_);
  return all_;
}

std::shared_ptr<const Dictionary> Dictionaries::add(Family family, std::string bytes,
                                                    SampledKeys keys) {
  const std::lock_guard lock(mutex_);
  if (all_->by_id.size() >= kMax) return nullptr;
  auto dictionary =
      Dictionary::make(last_id_ + 1, std::move(family), std::move(bytes), std::move(keys));
  if (dictionary == nullptr) return nullptr;
  DictionarySet more = *all_;
  more.by_id.emplace(++last_id_, dictionary);
  all_ = std::make_shared<const DictionarySet>(std::move(more));
  return dictionary;
}

void Dictionaries::remove(Dictionary::Id id) {
  const std::lock_guard lock(mutex_);
  DictionarySet fewer = *all_;
  fewer.by_id.erase(id);
  all_ = std::make_shared<const DictionarySet>(std::move(fewer));
}

runtime::Status Dictionaries::save(RowStore& rows) {
  const auto now = all();
  const bool with_keys = saves_keys_;
  std::map<Dictionary::Id, bool> wanted;
  for (const auto& [id, dictionary] : now->by_id) {
    wanted.emplace(id, with_keys || (saved_.contains(id) && saved_.at(id)));
  }
  if (wanted == saved_) return {};
  auto writing = rows.begin_write();
  if (!writing) return std::unexpected(writing.error());
  for (const auto& [id, has_keys] : saved_) {
    if (wanted.contains(id)) continue;
    if (auto erased = (*writing)->erase_meta(record_name(id)); !erased) return erased;
  }
  for (const auto& [id, dictionary] : now->by_id) {
    if (saved_.contains(id) && saved_.at(id) == wanted.at(id)) continue;
    auto put = (*writing)->put_meta(record_name(id),
                                    wire::encode(DictionaryRecord{*dictionary, with_keys}));
    if (!put) return put;
  }
  if (auto committed = (*writing)->commit(); !committed) return committed;
  saved_ = std::move(wanted);
  return {};
}

}  // namespace quorate::storage
