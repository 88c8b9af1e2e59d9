// KeyReader reads the values of a hash or a JSON document for an index or for a result.
//
// It changes nothing, not even an expired key. Errors: it throws Refusal for a value that its field
// cannot index or that is too large. REQUIRES: the key is not cold. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "quorate/coordinator/values/key_space.h"

#include "search/base/value.h"
#include "search/index/definition.h"

namespace quorate::redis::search {

// The limits of docs/reference/limits.md.
inline constexpr size_t kIndexedBytesMax = size_t{2} << 20;
inline constexpr size_t kVectorsPerFieldMax = 4096;
inline constexpr size_t kPartResultBytesMax = size_t{128} << 20;
inline constexpr const char* kResultTooLarge =
    "ERR the result is too large: narrow the query or return fewer fields";

// The values of a field in a key. There are several if a path selects an array.
struct FieldValues {
  std::vector<std::string> strings;  // A TEXT, TAG, VECTOR or GEOSHAPE field uses these.
  std::vector<double> numbers;       // A NUMERIC field uses these, and GEO for geohashes.
  std::optional<Shape> shape;        // It is parsed from the string, and not validated yet.

  bool empty() const { return strings.empty() && numbers.empty(); }
};

class KeyReader {
 public:
  KeyReader(coordinator::KeySpace& space, const object::Key& key, const Definition& definition);
  ~KeyReader();
  KeyReader(const KeyReader&) = delete;
  KeyReader& operator=(const KeyReader&) = delete;

  // Whether the key exists and has the type of the index. All other functions require that.
  bool exists() const { return key_.exists; }
  // Records an access for the eviction policy.
  void touch() { space_.store().touch(key_.key, key_.entry); }

  // Whether the index has no FILTER, or the key satisfies it.
  bool passes_filter();
  // Returns the values of all fields of the schema.
  std::vector<FieldValues> indexed_values();
  // The value of SCORE_FIELD if that is a number, and otherwise the score of the index.
  double score();
  // The time at which the key or a field that the index reads expires, or 0.
  uint64_t expiry_ms();

  // Returns the first match or, with `as_array`, a JSON array of all. A JSON string is unquoted, a
  // boolean is 1 or 0, and other JSON values are their text.
  Value load(const Source& source, bool as_array);
  // Adds all fields of a hash, or a document under the name "$".
  void load_all(Row& row, bool as_array);

 private:
  std::vector<std::string> select(const Source& source, size_t bytes_max);

  coordinator::KeySpace& space_;
  coordinator::KeyRef key_;
  const Definition& definition_;
  size_t searched_bytes_ = 0;  // The size of the document, for each path that may visit all of it.
};

}  // namespace quorate::redis::search
