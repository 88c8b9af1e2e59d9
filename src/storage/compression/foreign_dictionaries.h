// ForeignDictionaries finds the values that were compressed with a dictionary which their key may
// no longer use, because the ACL key patterns have changed (key_patterns.h). Thread: the shard's.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "quorate/storage/compression/dictionaries.h"
#include "quorate/storage/compression/key_patterns.h"

namespace quorate::storage {

class ForeignDictionaries {
 public:
  // Never null.
  const std::shared_ptr<const KeyPatterns>& patterns() const { return patterns_; }
  // Returns false, and keeps the present object, if the patterns have not changed.
  bool set_patterns(KeyPatterns patterns);
  // REQUIRES: `dictionaries` has the entry's dictionary.
  bool is_used_by(const Entry& entry, const DictionarySet& dictionaries) const;

 private:
  std::shared_ptr<const KeyPatterns> patterns_ = std::make_shared<const KeyPatterns>();
  // a cache of KeyPatterns::covering()
  mutable std::map<Dictionary::Id, std::optional<std::string>> covering_;
};

}  // namespace quorate::storage
