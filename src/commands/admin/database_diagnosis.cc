#include "commands/admin/database_diagnosis.h"

#include <fmt/format.h>
#include <map>
#include <ranges>
#include <string_view>

#include "quorate/object/counter.h"
#include "quorate/runtime/readable_numbers.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kDatabaseField = "database_";

uint64_t reserved_bytes(const NodeReport& report) {
  uint64_t bytes = 0;
  for (const std::string_view field : report.fields(kDatabaseField))
    bytes += report.number(field, "maxmemory");
  return bytes;
}

}  // namespace

std::vector<DatabaseStatus> databases_in(const ClusterStatus& status) {
  std::map<uint64_t, DatabaseStatus> all;
  for (const MemberReport& member : status.members) {
    const NodeReport& report = member.report;
    for (const std::string_view field : report.fields(kDatabaseField)) {
      const auto number = static_cast<uint64_t>(
          object::parse_integer(field.substr(kDatabaseField.size())).value_or(0));
      DatabaseStatus& database = all.try_emplace(number, number).first->second;
      if (report.number(field, "used_memory") >= database.bytes) {
        database.bytes = report.number(field, "used_memory");
        database.bytes_max = report.number(field, "maxmemory");
        database.policy = report.text(field, "maxmemory_policy");
      }
      database.hits += report.number(field, "keyspace_hits");
      database.misses += report.number(field, "keyspace_misses");
      database.evicted_keys += report.number(field, "evicted_keys");
      // Only a leader refuses writes.
      const bool leads = report.number("coordinated_slots") != 0 || status.members.size() == 1;
      database.refuses_writes |= leads && report.number(field, "maxmemory_reached") != 0;
    }
  }
  return all | std::views::values | std::ranges::to<std::vector>();
}

std::vector<Problem> diagnose_databases(const ClusterStatus& status) {
  using runtime::readable_bytes;
  std::vector<Problem> problems;
  for (const DatabaseStatus& database : databases_in(status)) {
    if (!database.refuses_writes) continue;
    problems.push_back(
        {Problem::Severity::critical,
         fmt::format("Database {} has reached its limit of {}.", database.number,
                     readable_bytes(database.bytes_max)),
         fmt::format("Writes to it fail with OOM errors, because {} evicts nothing there. Delete "
                     "keys, or raise its limit in this list:",
                     database.policy),
         redis_cli(status.own(), "CONFIG GET database-maxmemory")});
  }
  for (const MemberReport& member : status.members) {
    const uint64_t limit = member.report.number("maxmemory");
    const uint64_t reserved = reserved_bytes(member.report);
    if (limit == 0 || reserved <= limit) continue;
    problems.push_back(
        {Problem::Severity::warning,
         fmt::format("The limits of the databases exceed the maxmemory of {}.", member.address()),
         fmt::format("They add up to {}, and it has {}. The node can outgrow that, and has no room "
                     "for other databases. Lower database-maxmemory, or raise its limit:",
                     readable_bytes(reserved), readable_bytes(limit)),
         redis_cli(member, "CONFIG SET maxmemory SIZE")});
  }
  return problems;
}

}  // namespace quorate::redis
