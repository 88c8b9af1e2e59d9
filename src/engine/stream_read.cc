#include "quorate/engine/stream_read.h"

#include <utility>

#include "quorate/engine/arguments.h"
#include "quorate/object/counter.h"
#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {

std::expected<StreamReadOptions, std::string> parse_stream_read(Args args, bool of_group) {
  const std::string name = of_group ? "xreadgroup" : "xread";
  const auto fail = [](std::string error) { return std::unexpected(std::move(error)); };
  const auto needs_group = [&](const std::string& option) {
    return fail("ERR The " + option +
                " option is only supported by XREADGROUP. You called XREAD instead.");
  };
  StreamReadOptions options;
  bool has_group = false;
  for (size_t at = 1; at < args.size() && options.keys == 0; ++at) {
    const bool more = at + 1 < args.size();
    if (same_name(args[at], "BLOCK") && more) {
      const auto ms = object::parse_integer(args[++at]);
      if (!ms) return fail("ERR timeout is not an integer or out of range");
      if (*ms < 0) return fail("ERR timeout is negative");
      options.block_ms = static_cast<uint64_t>(*ms);
    } else if (same_name(args[at], "COUNT") && more) {
      const auto count = object::parse_integer(args[++at]);
      if (!count) return fail(std::string(kNotAnInteger));
      options.count = *count > 0 ? static_cast<uint64_t>(*count) : UINT64_MAX;
    } else if (same_name(args[at], "MAXCOUNT") && more) {
      const int64_t entries = object::parse_integer(args[++at]).value_or(0);
      if (entries <= 0) return fail("ERR MAXCOUNT must be a positive integer");
      options.budget.entries = static_cast<uint64_t>(entries);
    } else if (same_name(args[at], "MAXSIZE") && more) {
      const int64_t bytes = object::parse_integer(args[++at]).value_or(0);
      if (bytes <= 0) return fail("ERR MAXSIZE must be a positive integer");
      options.budget.bytes = static_cast<uint64_t>(bytes);
    } else if (same_name(args[at], "STREAMS") && more) {
      options.first_key = at + 1;
      options.keys = (args.size() - options.first_key) / 2;
      if ((args.size() - options.first_key) % 2 == 0) continue;
      return fail("ERR Unbalanced '" + name + "' list of streams: for each stream key an ID or '" +
                  (of_group ? ">" : "$") + "' must be specified.");
    } else if (same_name(args[at], "GROUP") && at + 2 < args.size()) {
      if (!of_group) return needs_group("GROUP");
      options.group = args[++at];
      options.consumer = args[++at];
      has_group = true;
    } else if (same_name(args[at], "NOACK")) {
      if (!of_group) return needs_group("NOACK");
      options.acknowledged = true;
    } else if (same_name(args[at], "CLAIM") && more) {
      if (!of_group) return needs_group("CLAIM");
      const auto ms = object::parse_integer(args[++at]);
      if (!ms) return fail("ERR min-idle-time is not an integer or out of range");
      if (*ms < 0) return fail("ERR min-idle-time must be a positive integer");
      options.claim_idle_ms = static_cast<uint64_t>(*ms);
    } else {
      return fail(std::string(kSyntaxError));
    }
  }
  if (options.keys == 0) return fail(std::string(kSyntaxError));
  if (of_group && !has_group) return fail("ERR Missing GROUP option for XREADGROUP");
  if (options.count != UINT64_MAX && options.count > options.budget.entries) {
    return fail("ERR MAXCOUNT must be greater than or equal to COUNT");
  }
  return options;
}

}  // namespace quorate::redis
