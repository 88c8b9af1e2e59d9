#include "quorate/acl/acl_text.h"

#include <algorithm>
#include <fmt/format.h>
#include <ranges>
#include <tuple>
#include <vector>

#include "quorate/acl/acl_user.h"
#include "quorate/cluster/data_format.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

// REQUIRES: the rules are a result of AclUser::text(), which omits `alldbs` and never puts a rule
// about databases next to a parenthesis.
bool limits_databases(std::string_view rules) {
  return std::ranges::any_of(rules_in(rules), AclDatabases::is_rule);
}

}  // namespace

std::vector<std::string_view> rules_in(std::string_view text) {
  std::vector<std::string_view> words;
  while (!text.empty()) {
    const std::string_view word = text.substr(0, text.find_first_of(" \t\r"));
    text.remove_prefix(std::min(text.size(), word.size() + 1));
    if (!word.empty()) words.push_back(word);
  }
  return words;
}

runtime::Result<AclUser> user_of(const std::string& name, std::string_view rules,
                                 const CommandTable& commands) {
  AclUser user(name, false);
  if (auto status = user.apply(rules_in(rules), commands); !status) {
    return std::unexpected(status.error());
  }
  return user;
}

runtime::Result<cluster::SharedTexts> read_users(std::string_view lines, const std::string& file,
                                                 bool all_channels, const CommandTable& commands) {
  cluster::SharedTexts users;
  for (size_t number = 1; !lines.empty(); ++number) {
    const std::string_view line = runtime::next_word(lines, '\n');
    const auto words = rules_in(line);
    if (words.empty() || words[0].starts_with('#')) continue;
    const std::string place = file + ":" + std::to_string(number);
    if (words[0] != "user" || words.size() < 2) {
      return runtime::fail(place + " should start with user keyword followed by the username");
    }
    AclUser user(std::string(words[1]), all_channels);
    if (users.contains(user.name())) {
      return runtime::fail(place + ": Duplicate user '" + user.name() + "' found");
    }
    const auto status = user.apply(std::span(words).subspan(2), commands);
    if (!status) return runtime::fail(place + ": " + status.error().message);
    users.emplace(user.name(), user.text());
  }
  return users;
}

std::string user_lines(const cluster::SharedTexts& users) {
  std::string lines;
  for (const auto& [name, rules] : users) lines += fmt::format("user {} {}\n", name, rules);
  return lines;
}

bool can_share_database_rules(const cluster::ClusterView& view) {
  return view.alone() || view.data_format() >= cluster::kSharedCacheFormat;
}

runtime::Status refuse_database_rules(const cluster::SharedTexts& users) {
  for (const auto& [name, rules] : users) {
    if (!limits_databases(rules)) continue;
    return runtime::fail(
        fmt::format("the user '{}' cannot be limited to databases until all nodes are upgraded, "
                    "and hold-data-format is off",
                    redacted(name)));
  }
  return {};
}

std::string default_rules(std::string_view password) {
  return (password.empty() ? "on nopass" : "on #" + password_digest(password)) + " ~* &* +@all";
}

std::vector<std::string> full_passwords(const cluster::SharedTexts& users,
                                        std::string_view requirepass) {
  std::vector<std::string> rules;  // The default user's rules come first.
  const auto user = users.find(kDefaultUser);
  rules.push_back(user == users.end() ? default_rules(requirepass) : user->second);
  for (const auto& [name, of] : users) {
    if (name != kDefaultUser) rules.push_back(of);
  }
  std::vector<std::string> digests;
  for (const std::string& of : rules) {
    const auto words = rules_in(of);
    const auto has = [&](std::string_view word) { return std::ranges::contains(words, word); };
    const bool may_do_less =
        std::ranges::any_of(words, [](std::string_view word) { return word.starts_with('-'); });
    if (!has("on") || !has("~*") || !has("+@all") || may_do_less || limits_databases(of)) continue;
    if (has("nopass") && &of == &rules.front()) return {std::string()};
    for (const std::string_view word : words | std::views::reverse) {
      if (word.starts_with('#')) digests.emplace_back(word.substr(1));
    }
  }
  return digests;
}

std::vector<std::string> plain_passwords(std::string_view lines) {
  std::vector<std::string> passwords;
  for (const auto line : lines | std::views::split('\n')) {
    for (const std::string_view word : rules_in(std::string_view(line))) {
      if (word.starts_with('>')) passwords.emplace_back(word.substr(1));
    }
  }
  return passwords;
}

std::string rules_with_password(const std::string& rules, std::string_view password,
                                const CommandTable& commands) {
  auto user = user_of(std::string(kDefaultUser), rules, commands);
  if (!user) return rules;
  const std::string rule = password.empty() ? "nopass" : ">" + std::string(password);
  std::ignore = user->apply(std::vector<std::string_view>{"resetpass", rule}, commands);
  return user->text();
}

}  // namespace quorate::redis
