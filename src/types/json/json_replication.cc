// Builds the commands that send the changed paths of a document to Redis replicas.
//
// The walk descends only into values below which a patch has changed. It brings the children of a
// container up to date before it descends, so the current indexes are valid on the replica.
#include <algorithm>
#include <fmt/format.h>
#include <map>
#include <ranges>
#include <string>
#include <utility>
#include <vector>

#include "quorate/psync/master/replica_ops.h"

#include "types/json/json_document.h"
#include "types/json/json_type.h"
#include "types/module_type.h"

namespace quorate::redis::json {
namespace {

class PathChanges {
 public:
  PathChanges(const ReplicaCopy& copy, const KeyChanges& changes)
      : document_(copy.space, copy.key), key_(copy.name) {
    for (const auto& [id, had] : changes.elements) {
      if (!storage::Collection::is_expiry(id))
        changed_.emplace(std::string_view(id).substr(1), had);
    }
  }

  // Returns nothing if the whole document must be sent.
  std::optional<KeyCommands> commands() && {
    const auto root = document_.root();
    if (!root || changed_.contains("")) return std::nullopt;
    update(*root, "$");
    return is_expressible_ ? std::optional(std::move(commands_)) : std::nullopt;
  }

 private:
  // A child that was added, overwritten or removed.
  struct ChildChange {
    std::string key;  // its name or position
    bool replica_has_it = false;
    std::optional<Node> node;
  };

  auto changed_of_kind(const std::string& place, char kind) const {
    return std::ranges::subrange(changed_.lower_bound(place + kind),
                                 changed_.lower_bound(place + static_cast<char>(kind + 1)));
  }

  std::string text_of(const Node& node) {
    std::string text;
    document_.append_text(node, text);
    return text;
  }

  // Redis reads the escapes in a path differently.
  std::string child_path(Container& parent, const std::string& path, std::string_view key) {
    if (key.size() + path.size() > kPathBytes) is_expressible_ = false;
    if (parent.node().kind() == Kind::array)
      return fmt::format("{}[{}]", path, parent.index_of(key));
    if (key.contains('\\')) is_expressible_ = false;
    return fmt::format("{}[\"{}\"]", path, key);
  }

  static std::string stored_key(const Container& parent, size_t number) {
    return parent.node().kind() == Kind::array ? stored_position(number)
                                               : std::string(parent.stored()[number].name);
  }

  void update(const Node& node, const std::string& path) {
    const Node::Origin& origin = node.origin;
    const bool was_replaced = origin.fragment != nullptr &&
                              changed_.contains(origin.fragment->place_of(origin.text) + kReplaced);
    if (was_replaced || !is_container(node.text)) {
      return commands_.add({"JSON.SET", key_, path, text_of(node)});
    }
    Container container(document_, node);
    for (const ChildChange& change : changed_children(container)) write(container, path, change);
    update_added(container, path);
    update_stored(container, path);
  }

  std::vector<ChildChange> changed_children(Container& container) {
    const std::string place = container.node().place();
    std::vector<ChildChange> children;
    for (const auto& [name, had_marker] : changed_of_kind(place, kDeleted)) {
      const size_t number = big_endian(name.substr(place.size() + 1));
      children.push_back(
          {stored_key(container, number), !had_marker, container.stored_child(number)});
    }
    for (const auto& [name, had] : changed_of_kind(place, kAdded)) {
      const std::string_view key = name.substr(place.size() + 1);
      children.push_back({std::string(key), had, container.added_child(key)});
    }
    const bool is_array = container.node().kind() == Kind::array;
    std::ranges::sort(children, {}, [is_array](const ChildChange& of) {
      return std::tuple(is_array ? std::string_view(of.key) : "", of.node.has_value(),
                        of.node ? of.node->fragment->value.order : 0);
    });
    return children;
  }

  void write(Container& parent, const std::string& path, const ChildChange& change) {
    if (!change.node) {
      if (!change.replica_has_it) return;
      // Redis 8 removes the key if JSON.DEL leaves the root empty, even for a moment.
      if (parent.node().depth == 0 && parent.size() <= changed_.size()) is_expressible_ = false;
      commands_.add({"JSON.DEL", key_, child_path(parent, path, change.key)});
    } else if (change.replica_has_it || parent.node().kind() == Kind::object) {
      commands_.add(
          {"JSON.SET", key_, child_path(parent, path, change.key), text_of(*change.node)});
    } else {
      commands_.add({"JSON.ARRINSERT", key_, path, std::to_string(parent.index_of(change.key)),
                     text_of(*change.node)});
    }
  }

  void update_added(Container& container, const std::string& path) {
    const std::string place = container.node().place();
    std::optional<std::string_view> previous;
    for (const auto& [name, had] : changed_of_kind(place, kAddedScope)) {
      const std::string_view key = object::ByteReader(name.substr(place.size() + 1)).sized();
      if (std::exchange(previous, key) == key || changed_.contains(added_name(place, key)))
        continue;
      if (const auto child = container.added_child(key))
        update(*child, child_path(container, path, key));
    }
  }

  void update_stored(Container& container, const std::string& path) {
    const Node& node = container.node();
    const size_t begin = node.fragment->value.offset_of(node.text);
    const auto [place, until] = node.fragment->patches_of(node.text);
    std::optional<size_t> previous;
    for (auto at = changed_.lower_bound(node.fragment->place_at(begin + 1));
         at != changed_.end() && at->first < until; ++at) {
      const size_t offset = big_endian(at->first.substr(place.size() - kOffsetBytes, kOffsetBytes));
      const size_t number = container.stored().number_at(offset - begin);
      if (std::exchange(previous, number) == number ||
          changed_.contains(deleted_name(place, number)))
        continue;
      if (const auto child = container.stored_child(number)) {
        update(*child, child_path(container, path, stored_key(container, number)));
      }
    }
  }

  static constexpr size_t kPathBytes = 4096;

  Document document_;
  const std::string_view key_;
  std::map<std::string_view, bool> changed_;  // KeyChanges::elements by name
  KeyCommands commands_;
  bool is_expressible_ = true;
};

bool write_path_changes(const ReplicaCopy& copy, const KeyChanges& changes,
                        const TransferCursor* /*until*/) {
  const auto commands = PathChanges(copy, changes).commands();
  if (!commands || commands->text.size() > kArgumentBytesMax) return false;
  copy.to.text += commands->text;
  copy.to.count += commands->count;
  return true;
}

}  // namespace

constinit const ReplicaOps kReplica =
    kModuleReplica<kRdb, save_no_replica_state, write_path_changes>;

}  // namespace quorate::redis::json
