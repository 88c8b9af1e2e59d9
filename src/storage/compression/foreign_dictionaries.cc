#include "storage/compression/foreign_dictionaries.h"

#include <utility>

#include "quorate/storage/value/key_context.h"

#include "storage/value/terse_collection.h"

namespace quorate::storage {

bool ForeignDictionaries::set_patterns(KeyPatterns patterns) {
  if (patterns == *patterns_) return false;
  patterns_ = std::make_shared<const KeyPatterns>(std::move(patterns));
  covering_.clear();
  return true;
}

bool ForeignDictionaries::is_used_by(const Entry& entry, const DictionarySet& dictionaries) const {
  if (patterns_->empty() || !entry.compressed() || is_terse(entry.state())) return false;
  std::string scratch;
  const EntryState value = compressed_part_of(entry.state(), scratch);
  const Dictionary::Id id = CompressedValue::parse(value.form, value.payload)->dictionary;
  if (id == Dictionary::kNone) return false;
  if (covering_.size() > 2 * Dictionaries::kMax) covering_.clear();  // Most have been removed.
  const auto [at, is_new] = covering_.try_emplace(id);
  if (is_new) at->second = patterns_->covering(*dictionaries.by_id.at(id));
  return !at->second || at->second != patterns_->covering(entry.key());
}

}  // namespace quorate::storage
