// ConflictPolicies maps key prefixes to the policy for concurrent writes of a key: keep them as
// siblings or let the last write win, with a strict or a sloppy quorum (docs/internals/merging.md,
// "Conflict policy"). The rules are a cluster setting.
//
// Thread: any, since the object is immutable.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/member_list.h"
#include "quorate/object/wire.h"

namespace quorate::cluster {

enum class ConflictPolicy : uint8_t {
  siblings,  // clients see all concurrent versions until a write supersedes them
  lww,       // the last write wins
  sloppy,    // like siblings, with a sloppy quorum
  sloppy_lww,
};

struct ConflictRule {
  static constexpr size_t kPrefixBytesMax = 1024;
  static constexpr size_t kRulesMax = 64;

  std::string prefix;
  ConflictPolicy policy = ConflictPolicy::siblings;

  friend bool operator==(const ConflictRule&, const ConflictRule&) = default;
  void fields(this auto& self, auto& io) {
    io(self.prefix, wire::up_to(self.policy, ConflictPolicy::sloppy_lww));
  }
};

class ConflictPolicies {
 public:
  ConflictPolicies() = default;
  // If several rules have the same prefix, the last one wins.
  explicit ConflictPolicies(const std::vector<ConflictRule>& rules);
  // Reads the rules from the cluster setting. A missing or malformed setting yields no rules.
  static ConflictPolicies of(const MemberList& members);

  // Returns the policy of the rule with the longest matching prefix, or `siblings` if none matches.
  ConflictPolicy of_key(std::string_view name) const;
  bool last_wins(std::string_view name) const {
    const ConflictPolicy policy = of_key(name);
    return policy == ConflictPolicy::lww || policy == ConflictPolicy::sloppy_lww;
  }
  bool sloppy(std::string_view name) const { return of_key(name) >= ConflictPolicy::sloppy; }
  bool any_sloppy() const;
  bool empty() const { return rules_.empty(); }
  // Encodes the rules as a cluster setting written by `writer`.
  Setting setting(const object::NodeId& writer) const;

  friend bool operator==(const ConflictPolicies&, const ConflictPolicies&) = default;

 private:
  std::vector<ConflictRule> rules_;  // sorted by descending prefix length, then by prefix
};

}  // namespace quorate::cluster
