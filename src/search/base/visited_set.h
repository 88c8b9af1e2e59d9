// VisitedSet is a set of small numbers that is cleared in constant amortized time. Thread: a value.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace quorate::redis::search {

class VisitedSet {
 public:
  // Empties the set, and allows numbers below `end`.
  void reset(size_t end) {
    if (marks_.size() < end) marks_.resize(end);
    if (++mark_ != 0) return;
    std::ranges::fill(marks_, 0);
    mark_ = 1;
  }
  // Returns whether the number is new.
  bool insert(size_t number) { return std::exchange(marks_[number], mark_) != mark_; }

 private:
  std::vector<uint16_t> marks_;
  uint16_t mark_ = 0;
};

}  // namespace quorate::redis::search
