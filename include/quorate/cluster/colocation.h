// Colocation rules give keys of database 0 a hash tag, so that related keys share a slot
// (docs/internals/colocation.md). A rule is one word:
//
//   bull:*:             A pattern. The tag is the beginning of the key that it matches.
//   jobs=queue:,stat:   A name, which is the tag of all keys that one of its patterns matches.
//
// A `*` matches up to the first occurrence of the character behind it. A key's own hash tag wins,
// and otherwise the first rule that matches. Thread: value types.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/member_list.h"
#include "quorate/runtime/error.h"

namespace quorate::cluster {

inline constexpr std::string_view kAutoColocateDirective = "auto-colocate";
// Turns that directive off on all members, until CONFIG SET changes it.
Setting no_automatic_rules_setting();

class ColocationRules {
 public:
  static constexpr size_t kPatternsMax = 128, kRuleBytesMax = 1024;

  // Appends the rules that are new. An error is the reason for the user.
  runtime::Result<ColocationRules> with(std::span<const std::string> rules) const;
  // Each word is a rule, or its name.
  runtime::Result<ColocationRules> without(std::span<const std::string> words) const;

  const std::vector<std::string>& all() const { return rules_; }
  bool empty() const { return rules_.empty(); }
  // Returns nothing if no rule applies to the key.
  std::optional<std::string_view> tag_of(std::string_view key) const;
  uint16_t slot_of(std::string_view key) const;

  friend bool operator==(const ColocationRules& one, const ColocationRules& other) {
    return one.rules_ == other.rules_;
  }

 private:
  struct Pattern {
    std::string text;
    std::string name;  // empty if the rule has none
  };

  runtime::Status add(const std::string& rule);

  std::vector<std::string> rules_;
  std::vector<Pattern> patterns_;
};

// The rules of a cluster, and how far their latest change has come.
//
//   closed ──> moving ──> stable
//      └──────────────────^ cancelled
struct Colocation {
  enum class Stage : uint8_t { closed, moving, stable };

  uint64_t change = 0;  // counts the changes, including cancelled ones
  Stage stage = Stage::stable;
  ColocationRules rules = {};
  ColocationRules next_rules = {};  // equal to `rules` while the stage is stable

  // Returns the state that is in effect on a node with these settings.
  static Colocation of(const MemberList& members);
  // Gossip spreads this setting, and a later state always wins. REQUIRES: the state is committed.
  Setting setting() const;
  std::string encode() const;
  static std::optional<Colocation> decode(std::string_view bytes);

  uint64_t version() const { return 3 * change + static_cast<uint64_t>(stage); }
  bool is_changing() const { return stage != Stage::stable; }
  Colocation closed_for(const ColocationRules& next) const {
    return {change + 1, Stage::closed, rules, next};
  }
  Colocation moving() const { return {change, Stage::moving, rules, next_rules}; }
  Colocation cancelled() const { return {change, Stage::stable, rules, rules}; }
  Colocation completed() const { return {change, Stage::stable, next_rules, next_rules}; }

  friend bool operator==(const Colocation&, const Colocation&) = default;
};

}  // namespace quorate::cluster
