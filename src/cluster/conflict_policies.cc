#include "quorate/cluster/conflict_policies.h"

#include <algorithm>

namespace quorate::cluster {
namespace {

constexpr std::string_view kConflictPolicy = "conflict-policy";
constexpr uint8_t kRulesFormat = 1;

struct StoredRules {
  std::vector<ConflictRule> rules;
  void fields(this auto& self, auto& io) { io(wire::tag(kRulesFormat), wire::rest(self.rules)); }
};

bool goes_before(const ConflictRule& one, const ConflictRule& other) {
  if (one.prefix.size() != other.prefix.size()) return one.prefix.size() > other.prefix.size();
  return one.prefix < other.prefix;
}

}  // namespace

ConflictPolicies::ConflictPolicies(const std::vector<ConflictRule>& rules) {
  for (const ConflictRule& rule : rules) {
    const auto at = std::ranges::lower_bound(rules_, rule, goes_before);
    if (at != rules_.end() && at->prefix == rule.prefix) {
      *at = rule;
    } else {
      rules_.insert(at, rule);
    }
  }
}

ConflictPolicy ConflictPolicies::of_key(std::string_view name) const {
  for (const ConflictRule& rule : rules_) {
    if (name.starts_with(rule.prefix)) return rule.policy;
  }
  return ConflictPolicy::siblings;
}

bool ConflictPolicies::any_sloppy() const {
  return std::ranges::any_of(
      rules_, [](const ConflictRule& rule) { return rule.policy >= ConflictPolicy::sloppy; });
}

Setting ConflictPolicies::setting(const object::NodeId& writer) const {
  return {std::string(kConflictPolicy), 1, writer, wire::encode(StoredRules{rules_})};
}

ConflictPolicies ConflictPolicies::of(const MemberList& members) {
  const auto stored = wire::decode<StoredRules>(members.value_of(kConflictPolicy));
  if (!stored || stored->rules.size() > ConflictRule::kRulesMax) return {};
  return ConflictPolicies(stored->rules);
}

}  // namespace quorate::cluster
