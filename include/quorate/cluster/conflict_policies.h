// ConflictPolicies: what becomes of values of a key that were written without knowledge of each
// other, by the beginning of its name (docs/internals/merging.md, "Conflict policy"). A setting of
// the cluster.
//
// Thread: immutable, any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/member_list.h"

namespace quorate::cluster {

enum class ConflictPolicy : uint8_t {
  siblings,  // clients are shown all, until one that has seen them writes
  lww,       // the last write wins
  sloppy,    // as siblings, with a sloppy quorum
  sloppy_lww,
};

struct ConflictRule {
  static constexpr size_t kPrefixBytesMax = 1024;
  static constexpr size_t kRulesMax = 64;

  std::string prefix;
  ConflictPolicy policy = ConflictPolicy::siblings;

  friend bool operator==(const ConflictRule&, const ConflictRule&) = default;
};

class ConflictPolicies {
 public:
  ConflictPolicies() = default;
  // Of several rules with one prefix the last one counts.
  explicit ConflictPolicies(const std::vector<ConflictRule>& rules);
  // The cluster's, from the setting in its list; none if that makes no sense.
  static ConflictPolicies of(const MemberList& members);

  // The rule with the longest prefix of the name says; without one, siblings.
  ConflictPolicy of_key(std::string_view name) const;
  bool last_wins(std::string_view name) const {
    const ConflictPolicy policy = of_key(name);
    return policy == ConflictPolicy::lww || policy == ConflictPolicy::sloppy_lww;
  }
  bool sloppy(std::string_view name) const { return of_key(name) >= ConflictPolicy::sloppy; }
  bool any_sloppy() const;
  bool empty() const { return rules_.empty(); }
  // As a setting of a list, written by `writer`.
  Setting setting(const object::NodeId& writer) const;

  friend bool operator==(const ConflictPolicies&, const ConflictPolicies&) = default;

 private:
  std::vector<ConflictRule> rules_;  // the longest prefix first, then in order
};

}  // namespace quorate::cluster
