// Rewriter builds the text that a document has after a set of changes, in one pass. For many
// changes that is cheaper than a patch for each.
//
// If a value is changed twice, only the first change is applied. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "types/json/json_document.h"

namespace quorate::redis::json {

class Rewriter {
 public:
  explicit Rewriter(Document& document) : document_(document) {}

  // Values are named by their places (json_ids.h). An empty text removes the value.
  void replace(std::string_view place, std::string_view text);
  // `key` is a member's name or a list position.
  void add_child(std::string_view parent, std::string_view key, std::string_view text);

  // REQUIRES: the document has a root, which is not removed.
  std::string text();
  // The number of changes in text(). It lacks those below a value that was replaced or removed.
  size_t applied() const { return applied_; }

 private:
  struct Span {
    uint32_t begin = 0, size = 0;  // in `texts_`
  };
  struct Change {
    uint32_t offset = 0;  // Where the value begins, or the parent if a child is added.
    bool adds_child = false;
    Span text, key;
  };
  // The changes within one stored value. They are sorted before they are read.
  struct Changes {
    std::vector<Change> all;
    size_t next = 0;  // A stored value is visited in the order of its offsets.
  };

  Span keep(std::string_view text);
  std::string_view text_of(Span span) const {
    return std::string_view(texts_).substr(span.begin, span.size);
  }
  void add(std::string_view place, Change change);
  std::span<Change> changes_at(const Node& node);
  void append(const Node& node, bool is_member);
  void append_children(const Node& node, std::span<Change> added);
  void begin_child(std::string_view key, bool is_member);

  Document& document_;
  std::map<std::string, Changes, std::less<>> changes_;  // by the place without its offset
  std::string texts_, out_;
  // The stored value that was visited last, and its changes if it has any.
  SharedFragment fragment_;
  Changes* of_fragment_ = nullptr;
  size_t applied_ = 0;
};

}  // namespace quorate::redis::json
