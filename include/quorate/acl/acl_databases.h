// AclDatabases is the set of databases that an ACL selector may use, and decides which of them a
// request needs. The rules are `alldbs`, `resetdbs` and `db=1,2`, and each replaces the set.
//
// All numbers are those that clients see, so a rule does not follow SWAPDB.
//
// Thread: one at a time. Source: the replies of Valkey 9.1.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/protocol/table/command.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

// The database in which a request runs, and the value of the directive `databases`.
struct SelectedDatabase {
  uint16_t number = 0;
  unsigned count = 0;
};

class AclDatabases {
 public:
  static bool is_rule(std::string_view rule);
  // REQUIRES: is_rule(rule). An error is the reason that ACL SETUSER reports.
  runtime::Status apply(std::string_view rule);

  bool is_limited() const { return numbers_.has_value(); }
  bool is_empty() const { return numbers_ && numbers_->empty(); }
  bool contains(int64_t number) const;
  bool contains_first(unsigned count) const;
  // Returns the index of the argument that names a database which the request may not use, or 0 if
  // no argument names it. Returns nothing if the request is allowed.
  std::optional<size_t> denial(const CommandSpec& spec, Args args, SelectedDatabase db) const;
  // Returns the rule that rebuilds the set.
  std::string text() const;

 private:
  std::optional<std::vector<int32_t>> numbers_;  // ascending; no value stands for all
};

// Returns the database whose keyspace events a channel carries, if it is such a channel.
std::optional<int64_t> database_of_events(std::string_view channel);

}  // namespace quorate::redis
