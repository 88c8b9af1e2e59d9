// Builds the commands that send lists to Redis replicas.
//
// Redis commands address list elements by index, so ListWriter computes each element's index in the
// replica's copy. At every step, the copy equals the local list plus the elements that are still to
// be removed, minus those that are still to be added.
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/psync/master/replica_ops.h"
#include "quorate/storage/value/collection.h"
#include "quorate/types/list/list_ref.h"

#include "types/list/list_type.h"

namespace quorate::redis {
namespace {

using coordinator::KeyRef;
using coordinator::KeySpace;

// A value that no real element is assumed to have. It marks an element that LREM then removes, or
// before which LINSERT inserts.
constexpr std::string_view kMark = "__quorate:mark:5f0c1b7e9a3d4628";

// The rank of the list's first element. Elements of another type may stand before it.
size_t first_list_rank(const storage::ElementTree& tree) {
  static constexpr char kFirst = static_cast<char>(ListRef::kType);
  return tree.rank_of(tree.place_of({&kFirst, 1}));
}

class ListWriter {
 public:
  ListWriter(KeyCommands& to, std::string_view name, KeySpace& space, const KeyRef& key,
             std::optional<std::string_view> until)
      : to_(to),
        name_(name),
        list_(space, key),
        tree_(space.elements(key).tree()),
        first_rank_(first_list_rank(tree_)),
        until_(until) {}

  void write(const KeyChanges& changes) {
    classify(changes);
    remove();
    for (const Changed& each : changed_) set(each.index, value_at(each.rank));
    add();
  }

 private:
  struct Changed {
    size_t rank;   // The index in the local list.
    size_t index;  // The index in the copy, after removals and before additions.
  };

  void classify(const KeyChanges& changes) {
    for (const auto& [id, had] : changes.elements) {
      if (storage::Collection::is_expiry(id) || (until_ && id >= *until_)) continue;
      const storage::ElementPlace place = tree_.place_of(id);
      const size_t rank = tree_.rank_of(place) - first_rank_;
      if (!place.found) {
        if (had) removed_.push_back(rank - added_.size() + removed_.size());
      } else if (had) {
        changed_.push_back({rank, rank - added_.size()});
      } else {
        added_.push_back(rank);
      }
    }
    const size_t size =
        until_ ? tree_.rank_of(tree_.place_of(*until_)) - first_rank_ : list_.size();
    length_ = size - added_.size() + removed_.size();
  }

  // `removed_` holds indexes in the copy, in ascending order.
  void remove() {
    size_t at_front = 0, at_back = 0;
    while (at_front < removed_.size() && removed_[at_front] == at_front) ++at_front;
    while (at_front + at_back < removed_.size() &&
           removed_[removed_.size() - 1 - at_back] == length_ - 1 - at_back) {
      ++at_back;
    }
    for (size_t i = removed_.size() - at_back; i-- > at_front;) set(removed_[i], kMark);
    const size_t marked = removed_.size() - at_back - at_front;
    if (marked != 0) to_.add({"LREM", name_, std::to_string(marked), kMark});
    length_ -= marked;
    if (at_front + at_back != 0) {
      to_.add({"LTRIM", name_, std::to_string(at_front), std::to_string(length_ - 1 - at_back)});
    }
    length_ -= at_front + at_back;
  }

  void add() {
    size_t at_front = 0;
    while (at_front < added_.size() && added_[at_front] == at_front) ++at_front;
    for (size_t i = at_front; i-- > 0;) to_.add({"LPUSH", name_, value_at(added_[i])});
    length_ += at_front;
    for (size_t i = at_front; i < added_.size(); ++i) {
      const size_t index = added_[i];  // The copy already has all elements before it.
      if (index == length_) {
        to_.add({"RPUSH", name_, value_at(index)});
      } else {
        insert(index, next_of_copy(i));
      }
      ++length_;
    }
  }

  // Returns the local rank of the first element after added_[i] that the copy already has.
  size_t next_of_copy(size_t i) const {
    size_t rank = added_[i] + 1;
    while (++i < added_.size() && added_[i] == rank) ++rank;
    return rank;
  }

  // `next` is the local rank of the element that the copy now has at `index`.
  void insert(size_t index, size_t next) {
    set(index, kMark);
    to_.add({"LINSERT", name_, "BEFORE", kMark, value_at(index)});
    set(index + 1, value_at(next));
  }

  void set(size_t index, std::string_view value) {
    to_.add({"LSET", name_, std::to_string(index), value});
  }
  // Valid until the next call.
  std::string_view value_at(size_t rank) { return list_.value_at(rank, scratch_); }

  KeyCommands& to_;
  const std::string_view name_;
  const ListRef list_;
  const storage::ElementTree& tree_;
  const size_t first_rank_;
  const std::optional<std::string_view> until_;
  std::vector<size_t> removed_, added_;  // indexes
  std::vector<Changed> changed_;
  size_t length_ = 0;  // The current length of the copy.
  std::string scratch_;
};

bool write_list_changes(const ReplicaCopy& copy, const KeyChanges& changes,
                        const TransferCursor* until) {
  std::optional<std::string_view> end;
  if (until != nullptr) end = until->element_id;
  ListWriter(copy.to, copy.name, copy.space, copy.key, end).write(changes);
  return true;
}

bool send_list_piece(const ReplicaCopy& copy, TransferCursor& cursor, size_t bytes) {
  const std::string_view from = cursor.element_id;
  const ListRef list(copy.space, copy.key);
  const storage::ElementTree& tree = copy.space.elements(copy.key).tree();
  const size_t first_rank = first_list_rank(tree);
  const size_t index = from.empty() ? 0 : tree.rank_of(tree.place_of(from)) - first_rank;
  if (index >= list.size()) return true;
  std::vector<std::string> values;
  size_t weight = 0;
  list.visit_from(index, ListRef::Way::forward, [&](std::string_view value) {
    values.emplace_back(value);
    weight += kSentElementWeight + value.size();
    return weight < bytes;
  });
  std::vector<std::string_view> arguments{"RPUSH", copy.name};
  arguments.insert(arguments.end(), values.begin(), values.end());
  copy.to.add(arguments);
  const size_t next = index + values.size();
  if (next == list.size()) return true;
  cursor.element_id = tree.at(first_rank + next).id;
  return false;
}

}  // namespace

constinit const ReplicaOps kListReplica{
    .write_whole = write_restore,
    .write_details = write_no_details,
    .details_visit_all = false,
    .before_change = save_no_replica_state,
    .write_changes = write_list_changes,
    .write_piece = send_list_piece,
};

}  // namespace quorate::redis
