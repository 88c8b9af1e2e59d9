// SuggestionsRef is the typed reference through which commands read and change a dictionary of
// suggestions (FT.SUGADD).
//
//   name          payload
//   (the root)    empty
//   a string      score f32, the client's payload
//
// The strings are ordered, so those with one prefix are a range. Returned views are valid until the
// key changes. Thread: the shard's.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/coordinator/values/collection_ref.h"

namespace quorate::redis {

struct Suggestion {
  std::string_view text;
  float score = 0;
  std::string_view payload = {};
};

class SuggestionsRef : private coordinator::CollectionRef {
 public:
  static constexpr storage::ElementType kType = storage::ElementType::suggestions;
  // The limits of docs/reference/limits.md.
  static constexpr size_t kTextBytesMax = 1024, kSuggestionsMax = 4'000'000;

  // REQUIRES: the key does not exist, or is such a dictionary.
  SuggestionsRef(coordinator::KeySpace& space, const coordinator::KeyRef& key)
      : CollectionRef(space, key, kType) {}

  size_t size() const { return exists() ? CollectionRef::size() - 1 : 0; }
  // The payload may view `scratch`.
  std::optional<Suggestion> find(std::string_view text, std::string& scratch);
  // REQUIRES: the text is not empty.
  void put(const Suggestion& suggestion);
  // Returns whether the string existed. The key is removed with its last one.
  bool remove(std::string_view text);

  // Calls `visit` in order for the strings that are not less than `from`, until it returns false.
  void visit_from(std::string_view from, const std::function<bool(const Suggestion&)>& visit);
};

}  // namespace quorate::redis
