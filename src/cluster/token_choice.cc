#include "quorate/cluster/token_choice.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <tuple>
#include <utility>

#include "cluster/domains.h"
#include "cluster/token_ring.h"

namespace quorate::cluster {
namespace {

using Place = Ring::Place;

constexpr unsigned kCandidates = 4096;
constexpr unsigned kTokensMin = 2, kTokensMax = 512;
// The weight of an imbalance in first places, relative to an imbalance in replicas.
constexpr double kFirstWeight = 2;

double square(double x) { return x * x; }

// Models the ring, without bounded loads, while the joining member's tokens are added one by one.
class Joining {
 public:
  Joining(const std::vector<RingMember>& members, Place joiner, unsigned replicas)
      : domains_(members, replicas),
        joiner_(joiner),
        shares_(domains_.shares()),
        loads_(members.size()),
        ring_(tokens_of(members, joiner)) {
    count();
  }

  bool alone() const { return ring_.size() == 0; }
  // Returns how much closer a token at `position` would bring all members to their shares. The
  // joiner's target is the fraction `part` of its share.
  double gain(RingPosition position, double part);
  void take(RingPosition position) {
    ring_.insert({position, joiner_});
    count();
  }

 private:
  struct Load {
    double places = 0, firsts = 0;
  };
  // The effect of a new token between two existing ones on a member's load. `fixed` does not depend
  // on the exact position. `per_slot` applies to each slot between the preceding token and the new
  // one.
  struct Change {
    Place member;
    Load fixed, per_slot;
  };
  using Changes = std::vector<Change>;

  static std::vector<Token> tokens_of(const std::vector<RingMember>& members, Place joiner) {
    std::vector<Token> tokens;
    for (size_t i = 0; i < members.size(); ++i) {
      if (i == joiner) continue;
      for (const TokenIndex index : members[i].tokens) {
        tokens.push_back({token_position(members[i].id, index), static_cast<Place>(i)});
      }
    }
    return tokens;
  }

  // Returns the number of slots that begin in (from, to], which is all of them if from == to.
  static int slots_between(RingPosition from, RingPosition to) {
    const int slots = slot_of(to) - slot_of(from);
    return slots + (to <= from ? object::kSlots : 0);
  }
  bool meet(Place member, PlaceList& list) const {
    const bool fresh = !std::ranges::contains(list, member);
    if (fresh && domains_.admits(list, member)) list.push_back(member);
    return list.size() == domains_.replicas();
  }
  // Returns the preference list of the slots whose walk begins at `token`.
  PlaceList walk(size_t token) const {
    PlaceList list;
    for (size_t left = ring_.size(); left > 0; --left, token = ring_.after(token)) {
      if (meet(ring_[token].member, list)) break;
    }
    return list;
  }
  // Like walk(), but as if the joiner had a token just before the token `next`. The result is empty
  // if the walk ends, or reaches the joiner, before that point.
  PlaceList walk_past(size_t token, size_t next) const {
    PlaceList list;
    for (; token != next; token = ring_.after(token)) {
      if (ring_[token].member == joiner_ || meet(ring_[token].member, list)) return {};
    }
    bool full = meet(joiner_, list);
    for (size_t left = ring_.size(); !full && left > 0; --left, token = ring_.after(token)) {
      full = meet(ring_[token].member, list);
    }
    return list;
  }
  void count();
  Changes changes_before(size_t next) const;

  const Domains domains_;
  const Place joiner_;
  const std::vector<double> shares_;
  std::vector<Load> loads_;
  TokenRing ring_;
  // The preference list of each token's slots.
  std::vector<PlaceList> lists_;
  // For each token, the effect of a new token just before it, computed on demand.
  std::vector<std::optional<Changes>> changes_;
};

void Joining::count() {
  std::fill(loads_.begin(), loads_.end(), Load{});
  lists_.resize(ring_.size());
  changes_.assign(ring_.size(), std::nullopt);
  for (size_t token = 0; token < ring_.size(); ++token) {
    lists_[token] = walk(token);
    const int slots = slots_between(ring_[ring_.before(token)].position, ring_[token].position);
    for (const Place place : lists_[token]) loads_[place].places += slots;
    loads_[lists_[token].front()].firsts += slots;
  }
}

Joining::Changes Joining::changes_before(size_t next) const {
  Changes changes;
  const auto add = [&](const PlaceList& list, int slots, Load Change::* part) {
    for (const Place place : list) {
      auto at = std::ranges::find(changes, place, &Change::member);
      if (at == changes.end()) at = changes.insert(at, {place, {}, {}});
      ((*at).*part).places += slots;
      if (place == list.front()) ((*at).*part).firsts += slots;
    }
  };
  size_t token = next;
  do {
    const PlaceList list = walk_past(token, next);
    if (list.empty()) break;
    const size_t previous = ring_.before(token);
    const int slots =
        token == next ? 1 : slots_between(ring_[previous].position, ring_[token].position);
    const auto part = token == next ? &Change::per_slot : &Change::fixed;
    add(lists_[token], -slots, part);
    add(list, slots, part);
    token = previous;
  } while (token != next);
  return changes;
}

double Joining::gain(RingPosition position, double part) {
  const size_t next = ring_.first_from(position);
  if (!changes_[next]) changes_[next] = changes_before(next);
  const int slots = slots_between(ring_[ring_.before(next)].position, position);
  double gained = 0;
  for (const auto& [member, fixed, per_slot] : *changes_[next]) {
    const Load by{fixed.places + slots * per_slot.places, fixed.firsts + slots * per_slot.firsts};
    const double wanted = shares_[member] * (member == joiner_ ? part : 1);
    const double places = loads_[member].places - wanted;
    const double firsts = loads_[member].firsts - wanted / domains_.replicas();
    gained += square(places) - square(places + by.places) +
              kFirstWeight * (square(firsts) - square(firsts + by.firsts));
  }
  return gained;
}

unsigned tokens_wanted(const std::vector<RingMember>& members, const RingMember& joining) {
  double weight = 0;
  for (const RingMember& member : members) weight += member.weight;
  const double relative = joining.weight * static_cast<double>(members.size()) / weight;
  return static_cast<unsigned>(
      std::clamp<double>(std::round(kTokensOfAverage * relative), kTokensMin, kTokensMax));
}

}  // namespace

bool has_surplus_tokens(const std::vector<RingMember>& members, const RingMember& member) {
  constexpr size_t kSurplusFactor = 4;
  return !member.tokens.empty() && !members.empty() &&
         member.tokens.size() >= kSurplusFactor * tokens_wanted(members, member);
}

std::vector<TokenIndex> choose_tokens(const std::vector<RingMember>& members,
                                      const RingMember& joining, unsigned replicas) {
  std::vector<RingMember> all;
  for (const RingMember& member : members) {
    if (member.id != joining.id && !member.tokens.empty()) all.push_back(member);
  }
  all.push_back(joining);
  std::ranges::sort(all, {}, &RingMember::id);
  const auto found = std::ranges::find(all, joining.id, &RingMember::id);
  Joining ring(all, static_cast<Place>(found - all.begin()), replicas);
  const unsigned wanted = tokens_wanted(all, joining);
  std::vector<TokenIndex> chosen;
  if (ring.alone()) {
    for (unsigned index = 0; index < wanted; ++index) {
      chosen.push_back(static_cast<TokenIndex>(index));
    }
    return chosen;
  }
  std::vector<std::pair<RingPosition, TokenIndex>> candidates;
  for (unsigned index = 0; index < kCandidates; ++index) {
    const auto token = static_cast<TokenIndex>(index);
    candidates.emplace_back(token_position(joining.id, token), token);
  }
  while (chosen.size() < wanted) {
    const double part = static_cast<double>(chosen.size() + 1) / wanted;
    size_t best = 0;
    double best_gain = -INFINITY;
    for (size_t i = 0; i < candidates.size(); ++i) {
      const double gain = ring.gain(candidates[i].first, part);
      if (gain > best_gain) std::tie(best, best_gain) = std::pair(i, gain);
    }
    ring.take(candidates[best].first);
    chosen.push_back(candidates[best].second);
    candidates.erase(candidates.begin() + static_cast<ptrdiff_t>(best));
  }
  return chosen;
}

}  // namespace quorate::cluster
