#include "quorate/acl/acl_databases.h"

#include <algorithm>
#include <charconv>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <ranges>
#include <utility>

#include "quorate/object/counter.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/assert.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kDatabaseList = "db=", kEveryDatabase = "alldbs";
constexpr std::string_view kNoDatabase = "resetdbs";

// A number beyond the directive `databases` is accepted, because that may be raised later.
runtime::Result<int32_t> parse_database(std::string_view text) {
  if (text.starts_with('+')) text.remove_prefix(1);
  int32_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error == std::errc::invalid_argument || end != text.data() + text.size()) {
    return runtime::fail("Syntax error");
  }
  if (error != std::errc{} || number < 0) {
    return runtime::fail("The provided database ID is out of range");
  }
  return number;
}

// Returns the indexes of the arguments that name a database which the request uses.
std::ranges::iota_view<size_t, size_t> database_arguments(const CommandSpec& spec, Args args,
                                                          uint16_t selected) {
  if (spec.code == CommandCode::select || spec.code == CommandCode::swapdb) {
    return std::views::iota(size_t{1}, args.size());
  }
  if (spec.second_database == nullptr) return {};
  const int64_t second = spec.second_database(args, selected);
  for (size_t i = args.size() - 1; second != selected && i > 0; --i) {
    if (object::parse_integer(args[i]) == second) return std::views::iota(i, i + 1);
  }
  return {};
}

// With BCAST, a client is sent the names of the changed keys of all databases.
bool uses_all_databases(const CommandSpec& spec, Args args) {
  const auto is_broadcast = [](std::string_view option) { return same_name(option, "BCAST"); };
  return spec.has(command_flag::kUsesAllDatabases) ||
         (spec.code == CommandCode::client_tracking && std::ranges::any_of(args, is_broadcast));
}

// Search indexes cover database 0, whichever database is selected.
bool uses_indexes(const CommandSpec& spec) {
  return (spec.categories & acl_category::kSearch) != 0 && spec.keys.empty();
}

bool uses_selected_database(const CommandSpec& spec) {
  constexpr Bits kOfKeys = acl_category::kKeyspace | acl_category::kRead | acl_category::kWrite;
  const auto is_key = [](const KeySpec& of) { return (of.flags & key_flag::kNotKey) == 0; };
  if (spec.code == CommandCode::swapdb) return false;
  return spec.has(command_flag::kUsesSelectedDatabase) || (spec.categories & kOfKeys) != 0 ||
         std::ranges::any_of(spec.keys, is_key);
}

}  // namespace

bool AclDatabases::is_rule(std::string_view rule) {
  return same_name(rule, kEveryDatabase) || same_name(rule, kNoDatabase) ||
         same_name(rule.substr(0, kDatabaseList.size()), kDatabaseList);
}

runtime::Status AclDatabases::apply(std::string_view rule) {
  QUORATE_ASSERT(is_rule(rule));
  if (same_name(rule, kEveryDatabase)) {
    numbers_.reset();
    return {};
  }
  std::vector<int32_t> numbers;
  if (!same_name(rule, kNoDatabase)) {
    for (const auto part : rule.substr(kDatabaseList.size()) | std::views::split(',')) {
      const auto number = parse_database(std::string_view(part));
      if (!number) return std::unexpected(number.error());
      numbers.push_back(*number);
    }
    if (numbers.empty()) return runtime::fail("Syntax error");
  }
  std::ranges::sort(numbers);
  numbers.erase(std::ranges::unique(numbers).begin(), numbers.end());
  numbers_ = std::move(numbers);
  return {};
}

bool AclDatabases::contains(int64_t number) const {
  return !numbers_ || std::ranges::binary_search(*numbers_, number);
}

bool AclDatabases::contains_first(unsigned count) const {
  return std::ranges::all_of(std::views::iota(0U, count),
                             [this](unsigned number) { return contains(number); });
}

std::optional<size_t> AclDatabases::denial(const CommandSpec& spec, Args args,
                                           SelectedDatabase db) const {
  if (!is_limited() || !spec.arity_fits(args.size())) return std::nullopt;
  for (const size_t index : database_arguments(spec, args, db.number)) {
    // The command itself reports an argument that names no database.
    const int64_t named = object::parse_integer(args[index]).value_or(-1);
    if (named >= 0 && std::cmp_less(named, db.count) && !contains(named)) return index;
  }
  bool is_allowed = true;
  if (uses_all_databases(spec, args)) {
    is_allowed = contains_first(db.count);
  } else if (uses_indexes(spec)) {
    is_allowed = contains(0);
  } else if (uses_selected_database(spec)) {
    is_allowed = contains(db.number);
  }
  return is_allowed ? std::nullopt : std::optional<size_t>(0);
}

std::string AclDatabases::text() const {
  if (!numbers_) return std::string(kEveryDatabase);
  if (is_empty()) return std::string(kNoDatabase);
  return fmt::format("{}{}", kDatabaseList, fmt::join(*numbers_, ","));
}

std::optional<int64_t> database_of_events(std::string_view channel) {
  if (!channel.starts_with("__key") && !channel.starts_with("__subkey")) return std::nullopt;
  const size_t at = channel.find('@'), end = channel.find("__:");
  if (end == std::string_view::npos || at > end) return std::nullopt;
  return object::parse_integer(channel.substr(at + 1, end - at - 1));
}

}  // namespace quorate::redis
