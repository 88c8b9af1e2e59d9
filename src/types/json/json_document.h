// Document reads a JSON key: it applies the patches (json_ids.h) to the stored values as it goes.
//
// Finding a member or an element takes logarithmic time in the size of its container and in the
// number of patches. Nodes and Containers are valid until the key changes. Thread: the shard's.
#pragma once

#include <boost/smart_ptr/local_shared_ptr.hpp>
#include <boost/smart_ptr/make_local_shared.hpp>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "types/composite_ref.h"
#include "types/json/json_ids.h"
#include "types/json/json_stored.h"

namespace quorate::redis::json {

// A stored value, together with the element that has it.
struct Fragment {
  std::string name, scope;
  StoredValue value;
  std::string scratch;  // The payload, if the element has siblings.

  std::string place_at(size_t offset) const;
  // REQUIRES, of both: `part` views the value's text.
  std::string place_of(std::string_view part) const { return place_at(value.offset_of(part)); }
  NameRange patches_of(std::string_view part) const {
    return {place_of(part), place_at(value.offset_of(part) + part.size())};
  }
};

// Every match of a path copies two of these, so their count is not atomic.
using SharedFragment = boost::local_shared_ptr<const Fragment>;

// A value within a document or, without a fragment, any canonical text.
struct Node {
  // This lacks the patches of a container and the increments of a number.
  std::string_view text;
  SharedFragment fragment = {};
  // The member's name, or the position of an element that a patch has added.
  std::string_view key = {};
  // Where a child that no patch has added stands in its parent's stored text.
  struct Origin {
    SharedFragment fragment;
    std::string_view text;
    uint32_t parent_offset = 0, number = 0;
  } origin = {};
  unsigned depth = 0;  // the number of its ancestors
  bool is_patched = false;

  Kind kind() const { return kind_of(text); }
  std::string place() const { return fragment->place_of(text); }
  bool is_whole_fragment() const { return text.size() == fragment->value.text.size(); }
  bool is_added() const { return depth != 0 && origin.fragment == nullptr; }
};

class Document : public CompositeRef {
 public:
  static constexpr storage::ElementType kType = storage::ElementType::json;

  // REQUIRES: the key does not exist, or is a document.
  Document(coordinator::KeySpace& space, const coordinator::KeyRef& key)
      : CompositeRef(space, key, kType) {}

  // Returns nothing if the key has no root element.
  std::optional<Node> root();
  // Returns the canonical text of the whole document, which may view `scratch`.
  std::optional<std::string_view> whole_text(std::string& scratch);
  // The size of the root and the patches. REQUIRES: the key exists.
  size_t stored_bytes() const;

  // All reads count against a budget, and throw a Refusal when it is used up. A step is the visit
  // of one value, or of 32 bytes.
  static constexpr size_t kUnlimited = SIZE_MAX;
  void set_budget(size_t steps) { steps_left_ = steps; }
  void spend(size_t steps);
  // Throws as spend() would, but spends nothing.
  void require(size_t steps) const;
  size_t steps_spent() const { return steps_spent_; }
  void spend_on(std::string_view bytes) { spend(1 + bytes.size() / 32); }

  void append_text(const Node& node, std::string& out);
  // REQUIRES: the node is a number.
  Number number(const Node& node);
  // Numbers are compared by value, and the order of members does not matter.
  bool equal(const Node& left, const Node& right);

 private:
  friend class Container;

  bool enter(Node& node, std::string name, std::string scope);
  void apply_patches(Node& node);
  void append_around_patches(const Node& node, std::string& out);

  size_t steps_left_ = kUnlimited, steps_spent_ = 0;
};

// The current children of an array or object.
class Container {
 public:
  Container(Document& document, const Node& node);

  const Node& node() const { return node_; }
  const StoredChildren& stored() const { return stored_; }
  size_t size() const { return stored_.size() - deleted_.count + added_.count; }
  // Whether patches have added or deleted children.
  bool is_reshaped() const { return added_.count + deleted_.count != 0; }
  // Visits the children in order.
  void visit(const std::function<void(const Node&)>& visit);

  // These return nothing if the child has been deleted.
  std::optional<Node> stored_child(size_t number);
  std::optional<Node> added_child(std::string_view key);

  // For an object.
  std::optional<Node> member(std::string_view name);

  // For an array. REQUIRES: index < size().
  Node element(size_t index);
  // Returns how many elements precede a list position.
  size_t index_of(std::string_view position);
  static std::string position_of(const Node& element) {
    return element.is_added() ? std::string(element.key) : stored_position(element.origin.number);
  }

 private:
  struct Ranks {
    size_t first = 0, count = 0;
  };

  Ranks ranks_of(char kind, const std::string& until);
  size_t remaining_before(size_t number);
  size_t added_before(std::string_view key);
  std::string_view added_key(size_t i) const;

  Document& document_;
  Node node_;
  StoredChildren stored_;
  std::string place_;  // empty unless the node is patched
  Ranks added_, deleted_;
};

}  // namespace quorate::redis::json
