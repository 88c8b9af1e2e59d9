#include "quorate/acl/acl_user.h"

#include <algorithm>
#include <span>

#include "quorate/acl/acl_text.h"
#include "quorate/object/codec.h"
#include "quorate/object/hex.h"
#include "quorate/runtime/digest.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

constexpr size_t kDigestLetters = 64;

uint64_t number_of(std::string_view name) {
  const runtime::Sha256 digest = runtime::sha256(name);
  return std::max<uint64_t>(object::get_big_endian<uint64_t>(digest.data()), 1);
}

// Joins a selector in parentheses into one rule, even if it spans several arguments.
runtime::Result<std::vector<std::string>> joined(Args rules) {
  std::vector<std::string> whole;
  for (size_t i = 0; i < rules.size(); ++i) {
    std::string& rule = whole.emplace_back(rules[i]);
    if (!rule.starts_with('(')) continue;
    const size_t begin = i;
    while (!rule.ends_with(')')) {
      if (++i == rules.size()) {
        return runtime::fail("Unmatched parenthesis in acl selector starting at '" +
                             std::string(rules[begin]) + "'.");
      }
      rule.append(" ").append(rules[i]);
    }
  }
  return whole;
}

}  // namespace

std::string password_digest(std::string_view password) {
  return object::to_hex(runtime::sha256(password));
}

AclUser::AclUser(std::string name, bool all_channels)
    : name_(std::move(name)),
      number_(number_of(name_)),
      all_channels_(all_channels),
      selectors_{AclSelector(all_channels)} {}

// ---- rules

runtime::Status AclUser::apply(Args rules, const CommandTable& commands) {
  const auto whole = joined(rules);
  if (!whole) return std::unexpected(whole.error());
  for (const std::string& rule : *whole) {
    const auto status = apply(rule, commands);
    if (status) continue;
    return runtime::fail("Error in ACL SETUSER modifier '" + rule + "': " + status.error().message);
  }
  return {};
}

runtime::Status AclUser::apply(std::string_view rule, const CommandTable& commands) {
  if (rule.empty()) return {};
  if (same_name(rule, "on") || same_name(rule, "off")) {
    enabled_ = same_name(rule, "on");
  } else if (same_name(rule, "nopass") || same_name(rule, "resetpass")) {
    no_password_ = same_name(rule, "nopass");
    passwords_.clear();
  } else if (same_name(rule, "clearselectors")) {
    selectors_.resize(1, AclSelector(all_channels_));
  } else if (same_name(rule, "reset")) {
    *this = AclUser(std::move(name_), all_channels_);
  } else if (rule.starts_with('(')) {
    return add_selector(rule.substr(1, rule.size() - 2), commands);
  } else if (std::string_view("><#!").find(rule.front()) != std::string_view::npos) {
    return change_passwords(rule);
  } else if (!same_name(rule, "sanitize-payload") && !same_name(rule, "skip-sanitize-payload")) {
    // The two sanitize rules are ignored, because RESTORE payloads are always validated.
    return selectors_.front().apply(rule, commands);
  }
  return {};
}

runtime::Status AclUser::add_selector(std::string_view rules, const CommandTable& commands) {
  AclSelector selector(all_channels_);
  while (!rules.empty()) {
    const std::string_view rule = runtime::next_word(rules);
    if (rule.empty()) continue;
    if (auto status = selector.apply(rule, commands); !status) return status;
  }
  selectors_.push_back(std::move(selector));
  return {};
}

runtime::Status AclUser::change_passwords(std::string_view rule) {
  const bool plain = rule.front() == '>' || rule.front() == '<';
  const bool adds = rule.front() == '>' || rule.front() == '#';
  rule.remove_prefix(1);
  const std::string digest = plain ? password_digest(rule) : std::string(rule);
  if (digest.size() != kDigestLetters ||
      digest.find_first_not_of("0123456789abcdef") != std::string::npos) {
    return runtime::fail(
        "The password hash must be exactly 64 characters and contain only lowercase hexadecimal "
        "characters");
  }
  const auto known = std::ranges::find(passwords_, digest);
  if (adds) {
    if (known == passwords_.end()) passwords_.push_back(digest);
    no_password_ = false;
  } else if (known == passwords_.end()) {
    return runtime::fail("The password you are trying to remove from the user does not exist");
  } else {
    passwords_.erase(known);
  }
  return {};
}

// ---- permissions

bool AclUser::accepts(std::string_view password) const {
  return enabled_ && (no_password_ || std::ranges::contains(passwords_, password_digest(password)));
}

std::optional<AclDenial> AclUser::denial(const CommandSpec& spec, Args args,
                                         SelectedDatabase db) const {
  // Nodes use these to forward commands that have passed the ACL check. They are denied here,
  // because a client could wrap any command in them.
  if (spec.code == CommandCode::dyn_exec || spec.code == CommandCode::dyn_guest) return AclDenial{};
  AclDenial worst{AclDenial::Reason::database};
  for (const AclSelector& selector : selectors_) {
    const auto denial = selector.denial(spec, args, db);
    if (!denial) return std::nullopt;
    worst = std::max(worst, *denial);
  }
  return worst;
}

std::string_view AclUser::sort_denial(const CommandSpec& spec, Args args,
                                      SelectedDatabase db) const {
  if (spec.code != CommandCode::sort && spec.code != CommandCode::sort_ro) return {};
  const bool reads_all = std::ranges::any_of(selectors_, [&](const AclSelector& selector) {
    return selector.reads_every_key() && !selector.denial(spec, args, db);
  });
  for (size_t i = 2; !reads_all && i + 1 < args.size(); ++i) {
    const bool by = same_name(args[i], "BY");
    if (by && args[i + 1].find('*') != std::string_view::npos) {
      return "ERR BY option of SORT denied due to insufficient ACL permissions.";
    }
    if (same_name(args[i], "GET")) {
      return "ERR GET option of SORT denied due to insufficient ACL permissions.";
    }
    if (by || same_name(args[i], "STORE")) {
      i += 1;
    } else if (same_name(args[i], "LIMIT")) {
      i += 2;
    }
  }
  return {};
}

bool AclUser::may_listen(std::string_view name, AclSelector::Name kind) const {
  return std::ranges::any_of(
      selectors_, [&](const AclSelector& selector) { return selector.allows_channel(name, kind); });
}

bool AclUser::may_receive(std::string_view channel) const {
  const auto db = has_database_rules() ? database_of_events(channel) : std::nullopt;
  return !db || std::ranges::any_of(selectors_, [&](const AclSelector& selector) {
    return selector.databases().contains(*db) &&
           selector.allows_channel(channel, AclSelector::Name::channel);
  });
}

bool AclUser::may_use_all_databases(unsigned count) const {
  return std::ranges::any_of(selectors_, [count](const AclSelector& selector) {
    return selector.databases().contains_first(count);
  });
}

bool AclUser::has_database_rules() const {
  return std::ranges::any_of(selectors_, &AclDatabases::is_limited, &AclSelector::databases);
}

std::string AclUser::text() const {
  std::string text = enabled_ ? "on" : "off";
  if (no_password_) text += " nopass";
  for (const std::string& digest : passwords_) text += " #" + digest;
  text += ' ' + selectors_.front().text();
  for (const AclSelector& selector : std::span(selectors_).subspan(1)) {
    text += " (" + selector.text() + ")";
  }
  return text;
}

}  // namespace quorate::redis
