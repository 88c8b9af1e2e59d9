#include "quorate/cluster/ring.h"

#include <algorithm>
#include <array>
#include <boost/container/small_vector.hpp>
#include <cmath>
#include <compare>
#include <optional>
#include <queue>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/digest.h"

#include "cluster/domains.h"
#include "cluster/token_ring.h"

namespace quorate::cluster {
namespace {

using Place = Ring::Place;

// The fraction by which a member may exceed its share. The slack reduces the number of keys that
// move.
constexpr double kLoadSlack = 0.0198;
constexpr double kFirstSlack = 0.04;

// The distinct members in the order in which a clockwise walk reaches them, computed lazily.
class Walk {
 public:
  Walk(size_t first_token, size_t tokens) : next_token_(first_token), tokens_left_(tokens) {}

  struct Stop {
    Place member;
    size_t token;
  };
  // Returns the member with that rank in the walk, or null if there are not that many.
  const Stop* stop(const TokenRing& ring, size_t rank) {
    return rank < stops_.size() ? &stops_[rank] : walk_to(ring, rank);
  }

 private:
  [[gnu::noinline]] const Stop* walk_to(const TokenRing& ring, size_t rank) {
    while (stops_.size() <= rank) {
      if (tokens_left_ == 0) return nullptr;
      const Place member = ring[next_token_].member;
      if (!std::ranges::contains(stops_, member, &Stop::member))
        stops_.push_back({member, next_token_});
      next_token_ = ring.after(next_token_);
      --tokens_left_;
    }
    return &stops_[rank];
  }

  std::vector<Stop> stops_;
  size_t next_token_;
  size_t tokens_left_;
};

// A slot that is assigned to a member. An overloaded member gives up its greatest claim first.
struct Claim {
  uint16_t rank;  // the member's rank in the slot's walk
  RingPosition distance;
  uint16_t slot;

  friend auto operator<=>(const Claim&, const Claim&) = default;
};

// The slots assigned to one member, and the limit on their number.
class Holding {
 public:
  Holding(double share, double slack)
      : limit_(static_cast<size_t>(
            std::max(std::ceil(share - 1e-6), std::floor(share * (1 + slack))))) {}

  void take(const Claim& claim) { claims_.push(claim); }
  bool over() const { return !claims_.empty() && claims_.size() + kept_ > limit_; }
  Claim give_up() {
    const Claim worst = claims_.top();
    claims_.pop();
    return worst;
  }
  // Counts a claim returned by give_up() as kept permanently.
  void keep() { ++kept_; }

 private:
  size_t limit_;
  size_t kept_ = 0;
  std::priority_queue<Claim> claims_;
};

// Both passes use deferred acceptance (Gale and Shapley 1962). A slot proposes to the members in
// the order of its walk. A full member rejects the slot whose walk reaches it latest, and that slot
// proposes to its next member. So a member mostly gives up the slots that it would have only
// without the newest member. A slot that no other member can take is kept regardless of the load.
class Assignment {
 public:
  Assignment(const TokenRing& ring, const Domains& domains) : ring_(ring), domains_(domains) {
    std::optional<size_t> previous;
    for (size_t slot = 0; slot < object::kSlots; ++slot) {
      const size_t token = ring.first_from(slot_begin(slot));
      if (previous != token) walks_.emplace_back(token, ring.size());
      previous = token;
      slots_[slot].walk = walks_.size() - 1;
    }
  }

  void bound_loads();
  void even_out_firsts();
  std::vector<Place> places();

 private:
  using Ranks = boost::container::small_vector<uint16_t, 4>;
  struct Slot {
    size_t walk = 0;  // an index into walks_
    Ranks held, refused;
    size_t first = 0;  // an index into `held`, once that is sorted
  };

  const Walk::Stop* stop(const Slot& slot, size_t rank) {
    return walks_[slot.walk].stop(ring_, rank);
  }
  Claim claim(size_t slot, uint16_t rank);
  bool propose_to_next(Slot& slot);
  bool can_do_without(Slot& slot, uint16_t rank);
  void fill(size_t slot);
  std::vector<Holding> holdings(double divisor, double slack) const;

  const TokenRing& ring_;
  const Domains& domains_;
  std::vector<Walk> walks_;
  std::vector<Slot> slots_{object::kSlots};
  std::vector<Holding> holdings_;
};

Claim Assignment::claim(size_t slot, uint16_t rank) {
  const Walk::Stop& met = *stop(slots_[slot], rank);
  return {rank, ring_[met.token].position - slot_begin(slot), static_cast<uint16_t>(slot)};
}

// Assigns the slot to the next eligible member of its walk. Returns false if there is none.
bool Assignment::propose_to_next(Slot& slot) {
  PlaceList held;
  for (const uint16_t rank : slot.held) held.push_back(stop(slot, rank)->member);
  for (uint16_t rank = 0;; ++rank) {
    const Walk::Stop* met = stop(slot, rank);
    if (met == nullptr) return false;
    if (std::ranges::contains(slot.held, rank) || std::ranges::contains(slot.refused, rank))
      continue;
    if (!domains_.admits(held, met->member)) continue;
    slot.held.push_back(rank);
    return true;
  }
}

// Whether the slot would still find all its replicas without the member of that rank.
bool Assignment::can_do_without(Slot& slot, uint16_t rank) {
  Slot without = slot;
  without.held.erase(std::ranges::find(without.held, rank));
  without.refused.push_back(rank);
  while (without.held.size() < domains_.replicas()) {
    if (!propose_to_next(without)) return false;
  }
  return true;
}

void Assignment::fill(size_t slot) {
  boost::container::small_vector<size_t, 8> unfilled = {slot};
  while (!unfilled.empty()) {
    const size_t filling = unfilled.back();
    unfilled.pop_back();
    Slot& of = slots_[filling];
    while (of.held.size() < domains_.replicas() && propose_to_next(of)) {
      const uint16_t rank = of.held.back();
      Holding& holding = holdings_[stop(of, rank)->member];
      holding.take(claim(filling, rank));
      while (holding.over()) {
        const Claim worst = holding.give_up();
        Slot& loser = slots_[worst.slot];
        if (!can_do_without(loser, worst.rank)) {
          holding.keep();
          continue;
        }
        loser.held.erase(std::ranges::find(loser.held, worst.rank));
        loser.refused.push_back(worst.rank);
        if (worst.slot != filling) unfilled.push_back(worst.slot);
      }
    }
  }
}

std::vector<Holding> Assignment::holdings(double divisor, double slack) const {
  std::vector<Holding> all;
  for (const double share : domains_.shares()) all.emplace_back(share / divisor, slack);
  return all;
}

void Assignment::bound_loads() {
  holdings_ = holdings(1, kLoadSlack);
  for (size_t slot = 0; slot < object::kSlots; ++slot) fill(slot);
  for (Slot& slot : slots_) std::sort(slot.held.begin(), slot.held.end());
}

void Assignment::even_out_firsts() {
  holdings_ = holdings(domains_.replicas(), kFirstSlack);
  for (size_t slot = 0; slot < object::kSlots; ++slot) {
    for (std::optional<size_t> proposing = slot; proposing;) {
      Slot& of = slots_[*proposing];
      const uint16_t rank = of.held[of.first];
      Holding& holding = holdings_[stop(of, rank)->member];
      holding.take(claim(*proposing, rank));
      proposing.reset();
      while (!proposing && holding.over()) {
        const Claim worst = holding.give_up();
        Slot& loser = slots_[worst.slot];
        if (loser.first + 1 == loser.held.size()) {
          holding.keep();
        } else {
          ++loser.first;
          proposing = worst.slot;
        }
      }
    }
  }
}

std::vector<Place> Assignment::places() {
  std::vector<Place> all;
  all.reserve(object::kSlots * domains_.replicas());
  for (Slot& slot : slots_) {
    QUORATE_ASSERT(slot.held.size() == domains_.replicas());
    std::rotate(slot.held.begin(), slot.held.begin() + static_cast<ptrdiff_t>(slot.first),
                slot.held.begin() + static_cast<ptrdiff_t>(slot.first) + 1);
    for (const uint16_t rank : slot.held) all.push_back(stop(slot, rank)->member);
  }
  return all;
}

}  // namespace

RingPosition token_position(const object::NodeId& id, TokenIndex index) {
  std::array<char, std::tuple_size_v<object::NodeId> + 2> name{};
  std::copy(id.begin(), id.end(), name.begin());
  name[id.size()] = static_cast<char>(index >> 8);
  name[id.size() + 1] = static_cast<char>(index);
  const runtime::Md5 digest = runtime::md5({name.data(), name.size()});
  return object::get_big_endian<RingPosition>(digest.data());
}

Ring::Ring(std::vector<RingMember> members, unsigned replicas) : members_(std::move(members)) {
  QUORATE_ASSERT(members_.size() <= kMembersMax && replicas > 0 && replicas <= kReplicasMax);
  std::ranges::sort(members_, {}, &RingMember::id);
  std::vector<RingMember> holding;
  std::vector<Place> place_of;  // maps indices in `holding` to indices in members_
  std::vector<Token> tokens;
  for (size_t i = 0; i < members_.size(); ++i) {
    if (members_[i].tokens.empty()) continue;
    for (const TokenIndex index : members_[i].tokens) {
      tokens.push_back({token_position(members_[i].id, index), static_cast<Place>(holding.size())});
    }
    holding.push_back(members_[i]);
    place_of.push_back(static_cast<Place>(i));
  }
  if (holding.empty()) return;
  const Domains domains(holding, replicas);
  replicas_ = domains.replicas();
  const TokenRing ring(std::move(tokens));
  Assignment assignment(ring, domains);
  assignment.bound_loads();
  assignment.even_out_firsts();
  places_ = assignment.places();
  for (Place& place : places_) place = place_of[place];
}

}  // namespace quorate::cluster
