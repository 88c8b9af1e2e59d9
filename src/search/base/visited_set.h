// VisitedSet is a set of small numbers that remembers the order of their insertion.
//
// It is a bitmap, so that it stays in the processor's cache even for millions of documents.
// Clearing it takes no longer than the insertions did. Thread: a value.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace quorate::redis::search {

class VisitedSet {
 public:
  // Empties the set, and allows numbers below `end`.
  void reset(size_t end) {
    if (size_ > words_.size()) {
      std::ranges::fill(words_, 0);
    } else {
      for (size_t i = 0; i < size_; ++i) words_[members_[i] / kWordBits] = 0;
    }
    size_ = 0;
    words_.resize(end / kWordBits + 1);
  }
  // Returns whether the number is new. No branch depends on that, because it is unpredictable.
  bool insert(uint32_t number) {
    if (size_ == members_.size()) members_.push_back(0);
    uint32_t& word = words_[number / kWordBits];
    const uint32_t is_new = ~word >> number % kWordBits & 1;
    word |= 1U << number % kWordBits;
    members_[size_] = number;
    size_ += is_new;
    return is_new != 0;
  }

  size_t size() const { return size_; }
  uint32_t operator[](size_t position) const { return members_[position]; }

 private:
  static constexpr uint32_t kWordBits = 32;

  std::vector<uint32_t> words_, members_;
  size_t size_ = 0;
};

}  // namespace quorate::redis::search
