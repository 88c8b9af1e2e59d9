// TokenRing contains the tokens of all members, sorted by position, and supports clockwise walks
// over them. Thread: a plain value without shared state.
#pragma once

#include <algorithm>
#include <boost/container/static_vector.hpp>
#include <utility>
#include <vector>

#include "quorate/cluster/ring.h"

namespace quorate::cluster {

struct Token {
  RingPosition position = 0;
  Ring::Place member = 0;

  // Tokens at the same position (one of 2^64) are ordered by place, which is the order of their
  // members' ids.
  friend auto operator<=>(const Token&, const Token&) = default;
};

// The replicas of one slot, in order of preference.
using PlaceList = boost::container::static_vector<Ring::Place, Ring::kReplicasMax>;

class TokenRing {
 public:
  explicit TokenRing(std::vector<Token> tokens) : tokens_(std::move(tokens)) {
    std::sort(tokens_.begin(), tokens_.end());
  }

  size_t size() const { return tokens_.size(); }
  const Token& operator[](size_t token) const { return tokens_[token]; }
  // Returns the first token at or after `position`, wrapping around.
  size_t first_from(RingPosition position) const {
    const auto found = std::lower_bound(tokens_.begin(), tokens_.end(), Token{position, 0});
    return found == tokens_.end() ? 0 : static_cast<size_t>(found - tokens_.begin());
  }
  size_t after(size_t token) const { return token + 1 == tokens_.size() ? 0 : token + 1; }
  size_t before(size_t token) const { return (token == 0 ? tokens_.size() : token) - 1; }

  void insert(const Token& token) {
    tokens_.insert(std::lower_bound(tokens_.begin(), tokens_.end(), token), token);
  }

 private:
  std::vector<Token> tokens_;
};

constexpr RingPosition slot_begin(size_t slot) { return static_cast<RingPosition>(slot) << 50; }

}  // namespace quorate::cluster
