// SortedSetRef is the typed reference through which commands read and change a sorted set. Thread:
// the shard's.
#pragma once

#include <cmath>
#include <memory>
#include <string>
#include <vector>

#include "quorate/coordinator/values/collection_ref.h"
#include "quorate/object/codec.h"
#include "quorate/object/score.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::redis {

class SortedSetRef : public coordinator::CollectionRef {
 public:
  static constexpr storage::ElementType kType = storage::ElementType::sorted_set;
  using Way = storage::ElementTree::Way;

  // REQUIRES: the key does not exist, or is a sorted set.
  SortedSetRef(coordinator::KeySpace& space, const coordinator::KeyRef& key)
      : CollectionRef(space, key, kType) {}

  std::optional<double> score(std::string_view member) {
    const auto state = find(member);
    if (!state) return std::nullopt;
    return storage::score_of(*state, space_.actors());
  }
  // `changes_score` says that the member is new or had another score; only then are listeners
  // notified. REQUIRES, for every method that changes the set: `member` does not view the set.
  void set(std::string_view member, double score, bool changes_score = true) {
    char text[object::kDoubleBytesMax];
    const std::string_view payload{text, object::format_double(score, text)};
    if (changes_score) {
      space_.put_element(key_, id_of(member), payload, 0);
    } else {
      space_.note_element(key_, id_of(member), payload, 0);
    }
    ranks_ = nullptr;
  }
  // NOLINTNEXTLINE(bugprone-derived-method-shadowing-base-method): the ranks must be dropped too.
  bool remove(std::string_view member) {
    const bool removed = CollectionRef::remove(member);
    ranks_ = nullptr;
    return removed;
  }
  // Removes `count` members from that rank on. REQUIRES: at least one member remains.
  void remove_run(size_t rank, size_t count) {
    std::vector<std::string> ids;
    const auto collect = [&](size_t from, size_t number) {
      if (number == 0) return;
      visit_from(from, Way::forward, [&](std::string_view member, double) {
        ids.emplace_back(id_of(member));
        return --number > 0;
      });
    };
    if (space_.keeps_rest(key_, count)) {
      collect(0, rank);
      collect(rank + count, size() - rank - count);
      space_.keep_elements(key_, ids);
    } else {
      collect(rank, count);
      for (const std::string& id : ids) space_.remove_element(key_, id);
    }
    ranks_ = nullptr;
  }
  // Returns the new score. If the store is replicated, integer increments are counters, so that
  // concurrent ones add up. So are other increments that may conflict. REQUIRES: the sum is not
  // NaN, and `before` is score(member).
  double increment(std::string_view member, double amount, std::optional<double> before) {
    ranks_ = nullptr;
    const double start = before.value_or(0), sum = start + amount;
    const bool whole = std::trunc(amount) == amount && std::trunc(start) == start &&
                       std::abs(start) < kWholeMax && std::abs(sum) < kWholeMax;
    if (whole && space_.store().replicated()) {
      // A large sum is rounded to a double, and the next increment starts from the rounded value.
      const int64_t step = static_cast<int64_t>(sum) - static_cast<int64_t>(start);
      if (const auto added = space_.increment(key_, step, id_of(member))) {
        return static_cast<double>(*added);
      }
    }
    char text[object::kDoubleBytesMax];
    space_.put_sum(key_, {text, object::format_double(sum, text)}, 0, id_of(member));
    return sum;
  }

  // Returns how many elements precede a score and member. `order` is from object::score_order().
  size_t rank(uint64_t order, std::string_view member = {}) const {
    if (!key_.exists) return 0;
    const auto id = storage::Collection::rank_id(order, member);
    return ranks().rank_of(ranks().place_of({id.data(), id.size()}));
  }
  // REQUIRES: rank < size().
  std::string_view member_at(size_t rank) const {
    return ranks().at(rank).id.substr(storage::Collection::kRankHeadBytes);
  }
  // Calls visit(member, score) from that rank on, forwards or backwards, until it returns false.
  // REQUIRES: rank < size().
  template <class Visit>
  void visit_from(size_t rank, Way way, Visit&& visit) const {
    storage::ElementPlace place = ranks().place_at(rank);
    do {
      const std::string_view id = place.element().id;
      const auto order = object::get_big_endian<uint64_t>(id.data() + 1);
      if (!visit(id.substr(storage::Collection::kRankHeadBytes), object::score_at(order))) return;
    } while (ranks().move(place, way));
  }

 private:
  static constexpr double kWholeMax = 4611686018427387904;  // 2^62

  const storage::ElementTree& ranks() const {
    if (const storage::ElementTree* const kept = elements().ranks()) return *kept;
    if (ranks_ == nullptr) ranks_ = elements().make_ranks();
    return *ranks_;
  }

  mutable std::unique_ptr<storage::ElementTree> ranks_;  // Cached until the set changes.
};

}  // namespace quorate::redis
