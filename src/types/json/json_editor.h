// Editor collects the changes of one command to a document, and then writes them as patches, or
// rewrites the document if they are many.
//
// Nodes stay valid until commit(), and a Refusal leaves the document unchanged. A change is dropped
// if the command also replaces or removes an ancestor of its node. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "types/json/json_document.h"
#include "types/json/json_parser.h"
#include "types/json/json_rewriter.h"

namespace quorate::redis::json {

// Creates the document or replaces all of it. The key keeps its expiry.
void put_document(Document& document, std::string_view text);

class Editor {
 public:
  // REQUIRES: the document has a root.
  explicit Editor(Document& document) : document_(document) {}

  void replace(const Node& node, const Value& value);
  // REQUIRES: the node is not the root.
  void remove(const Node& node);
  // REQUIRES: the object has no such member.
  void add_member(const Node& object, std::string_view name, const Value& value);
  // REQUIRES: index <= array.size().
  void insert(Container& array, size_t index, std::span<const Value> values);
  // Removes the elements outside of [begin, end).
  void trim(Container& array, size_t begin, size_t end, bool is_only_change);
  // Concurrent increments add up. REQUIRES: the node is an integer, and becomes `sum`.
  void increment(const Node& node, int64_t amount, int64_t sum);

  // Returns the number of changes that were not dropped.
  size_t commit();

 private:
  struct Edit {
    enum class Effect : uint8_t { replaces, adds_child, increments };

    unsigned depth = 0;
    std::string name;
    std::optional<std::string> payload;  // Without one, the element is removed.
    NameRange obsolete;                  // The patches that are removed with the old value.
    size_t hidden_bytes = 0;             // The stored text that no read will use any more.
    // For a rewrite: the value, or the parent of a new child, and the result of an increment.
    std::string place = {};
    Effect effect = Effect::replaces;
    int64_t sum = 0;
  };

  void count_change(size_t bytes, bool may_grow);
  void add(Edit edit);
  void add_child(const Node& parent, std::string_view key, const Value& value, uint64_t order);
  size_t write_patches();
  bool may_rewrite() const;
  void begin_rewrite();
  void fold_if_wasteful(size_t hidden_bytes);

  Document& document_;
  std::vector<Edit> edits_;
  std::optional<Rewriter> rewriter_;  // Once it exists, it gets all changes.
  size_t changes_ = 0, added_bytes_ = 0;
};

}  // namespace quorate::redis::json
