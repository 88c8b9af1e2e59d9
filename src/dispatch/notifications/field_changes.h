// FieldChanges finds the fields that a hash command changes, for subkey notifications. It treats
// each argument as a possible field name, and compares that field before and after the command. So
// the commands need no code for this, and pay nothing while these notifications are off. Thread:
// the shard's.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "quorate/engine/command_context.h"

namespace quorate::redis {

class FieldChanges {
 public:
  // Records the fields' versions. REQUIRES: the command has not run, and its key is on this shard.
  explicit FieldChanges(const CommandContext& context) : context_(context) {
    const coordinator::KeyRef key = open();
    std::set<std::string_view> seen;
    for (const std::string_view word : context.args.subspan(2)) {
      if (seen.insert(word).second) before_.emplace_back(word, version_of(key, word));
    }
  }

  std::vector<std::string> changed_fields() const {
    const coordinator::KeyRef key = open();
    std::vector<std::string> fields;
    for (const auto& [field, version] : before_) {
      if (version_of(key, field) != version) fields.emplace_back(field);
    }
    return fields;
  }

 private:
  using Version = std::tuple<object::Dot, uint64_t, size_t>;

  coordinator::KeyRef open() const {
    return context_.space.open(context_.keys[0], coordinator::KeySpace::Touch::no);
  }
  std::optional<Version> version_of(const coordinator::KeyRef& key, std::string_view field) const {
    if (!key.exists || key.type() != storage::ElementType::hash) return std::nullopt;
    const auto state =
        context_.space.element(key, std::string(1, static_cast<char>(key.type())).append(field));
    if (!state) return std::nullopt;
    return Version(state->dot, state->expiry_ms, std::hash<std::string_view>()(state->payload));
  }

  const CommandContext& context_;
  std::vector<std::pair<std::string_view, std::optional<Version>>> before_;
};

}  // namespace quorate::redis
