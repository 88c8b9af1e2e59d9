#include "quorate/cluster/colocation.h"

#include <algorithm>
#include <fmt/format.h>
#include <ranges>
#include <utility>

#include "quorate/cluster/shared_texts.h"
#include "quorate/object/codec.h"
#include "quorate/object/key.h"
#include "quorate/object/wire.h"

namespace quorate::cluster {
namespace {

constexpr const char* kStateInEffect = "in-effect";
// The server's own keys begin with this.
constexpr std::string_view kReservedPrefix = "__quorate:";

// Returns the length of the match at the beginning of the key, or 0.
size_t matched_bytes(std::string_view pattern, std::string_view key) {
  size_t at = 0;
  for (size_t i = 0; i < pattern.size(); ++i) {
    if (pattern[i] == '*') {
      at = key.find(pattern[i + 1], at);
    } else if (at < key.size() && key[at] == pattern[i]) {
      ++at;
    } else {
      return 0;
    }
  }
  return at;
}

bool is_rule_character(char c) {
  return c > ' ' && c <= '~' && !std::string_view("{}\"'\\").contains(c);
}

std::string_view name_of_rule(std::string_view rule) { return rule.substr(0, rule.find('=')); }

ColocationRules read_rules(object::ByteReader& in) {
  auto rules = ColocationRules().with(wire::read<std::vector<std::string>>(in));
  if (!rules) in.reject();
  return std::move(rules).value_or(ColocationRules());
}

}  // namespace

Setting no_automatic_rules_setting() {
  const SharedTexts texts{
      {std::string(kAutoColocateDirective), std::string(kDirectiveValuePrefix) + "no"}};
  return text_settings({}, TextKind::directive, texts).front();
}

// ---- rules

runtime::Status ColocationRules::add(const std::string& rule) {
  if (rule.size() > kRuleBytesMax || !std::ranges::all_of(rule, is_rule_character)) {
    return runtime::fail(fmt::format(
        "a rule has at most {} ASCII characters, without spaces, quotes, backslashes and braces",
        kRuleBytesMax));
  }
  const std::string_view name = name_of_rule(rule);
  if (const auto known = std::ranges::find(rules_, name, name_of_rule); known != rules_.end()) {
    if (*known == rule) return {};
    return runtime::fail(fmt::format("the rule '{}' exists: remove it first", *known));
  }
  const bool has_name = name != rule;
  const std::string_view patterns = std::string_view(rule).substr(has_name ? name.size() + 1 : 0);
  if (name.empty() || patterns.empty() || name.contains(',')) {
    return runtime::fail("a rule is a pattern, or has the form name=pattern,pattern");
  }
  for (const auto part : std::views::split(patterns, ',')) {
    const std::string pattern(part.begin(), part.end());
    if (pattern.empty() || pattern.ends_with('*') || pattern.contains("**")) {
      return runtime::fail(
          "a pattern is the beginning of keys, and each * in it needs another character behind it");
    }
    patterns_.push_back({pattern, std::string(has_name ? name : "")});
  }
  rules_.push_back(rule);
  if (patterns_.size() <= kPatternsMax) return {};
  return runtime::fail(fmt::format("the rules may have at most {} patterns", kPatternsMax));
}

runtime::Result<ColocationRules> ColocationRules::with(std::span<const std::string> rules) const {
  ColocationRules result = *this;
  for (const std::string& rule : rules) {
    if (auto added = result.add(rule); !added) return std::unexpected(added.error());
  }
  return result;
}

runtime::Result<ColocationRules> ColocationRules::without(
    std::span<const std::string> words) const {
  std::vector<std::string> rest = rules_;
  for (const std::string& word : words) {
    const auto is_named = [&](const std::string& rule) {
      return rule == word || name_of_rule(rule) == word;
    };
    if (std::erase_if(rest, is_named) == 0) return runtime::fail("no such rule");
  }
  return ColocationRules().with(rest);
}

std::optional<std::string_view> ColocationRules::tag_of(std::string_view key) const {
  for (const Pattern& pattern : patterns_) {
    const size_t bytes = matched_bytes(pattern.text, key);
    if (bytes == 0) continue;
    if (object::hash_tag(key).size() != key.size() || key.starts_with(kReservedPrefix)) break;
    return pattern.name.empty() ? key.substr(0, bytes) : std::string_view(pattern.name);
  }
  return std::nullopt;
}

uint16_t ColocationRules::slot_of(std::string_view key) const {
  return object::key_slot(tag_of(key).value_or(key));
}

// ---- the state

Colocation Colocation::of(const MemberList& members) {
  SharedTexts texts = shared_texts_of(members, TextKind::colocation);
  return decode(texts[kStateInEffect]).value_or(Colocation());
}

Setting Colocation::setting() const {
  Setting stored = text_settings({}, TextKind::colocation, {{kStateInEffect, encode()}}).front();
  stored.version = version();
  return stored;
}

std::string Colocation::encode() const {
  std::string bytes;
  wire::Writer{bytes}(change, stage, rules.all(), next_rules.all());
  return bytes;
}

std::optional<Colocation> Colocation::decode(std::string_view bytes) {
  object::ByteReader in(bytes);
  Colocation state{in.varint(), Stage{in.byte()}, read_rules(in), read_rules(in)};
  const bool is_valid = in.finished() && state.change <= UINT32_MAX &&
                        state.stage <= Stage::stable &&
                        (state.is_changing() || state.rules == state.next_rules);
  return is_valid ? std::optional(std::move(state)) : std::nullopt;
}

}  // namespace quorate::cluster
