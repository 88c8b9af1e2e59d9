// SCAN, CLUSTERSCAN and DYN.UNLINK. Every shard walks its keys from the cursor on, and the reply
// has the first COUNT keys of the merged result.
//
// The cursor holds the position up to which every shard has been scanned. It is 0 at the start and
// at the end. DYN.UNLINK removes the keys of a whole scan. Source: Redis 7.2 db.c
// scanGenericCommand.
#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/routing/cluster_scan.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/ask_shards.h"
#include "quorate/engine/key_walk.h"
#include "quorate/engine/scan_pass.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/glob.h"
#include "quorate/session/key_removal.h"

namespace quorate::redis {
namespace {

// A call may pass over this many expired keys and tombstones for each key of its COUNT.
constexpr uint64_t kPlacesPerKey = 10;

struct ScanRequest {
  uint16_t db = 0;
  Position from = 0;
  uint64_t count = kScanCountUnlessGiven;
  const object::SlotSet* slots = nullptr;
  std::optional<std::string> pattern, type;
  std::optional<uint16_t> slot;  // the option of CLUSTERSCAN
  std::shared_ptr<object::SlotSet> own_slots;
  bool only_unmoved = false;  // DYN.UNMOVED
  ScanPass pass;

  bool wants(std::string_view name, const TypeTable& types, storage::ElementType its_type) const {
    if (type && !same_name(*type, types.of(its_type).name)) return false;
    if (slot && slot != object::key_slot(name)) return false;
    return !pattern || glob_match(*pattern, name);
  }
};

// The result of one shard.
struct ShardScan {
  std::vector<Position> met;  // All visited keys, including those that the filters reject.
  std::vector<std::pair<Position, std::string>> wanted;
  runtime::Result<Position> reached = kWalkEnd;
};

bool parse_options(CommandContext& context, ScanRequest& request) {
  const Args args = context.args;
  for (size_t at = kScanOptionsBegin; at < args.size(); at += 2) {
    const bool has_value = at + 1 < args.size();
    if (has_value && same_name(args[at], "COUNT")) {
      const auto count = integer_argument(context, at + 1);
      if (!count) return false;
      if (*count < 1) {
        context.reply.error(kSyntaxError);
        return false;
      }
      request.count = static_cast<uint64_t>(*count);
    } else if (has_value && same_name(args[at], "MATCH")) {
      request.pattern = std::string(args[at + 1]);
    } else if (has_value && same_name(args[at], "TYPE")) {
      request.type = std::string(args[at + 1]);
    } else if (has_value && same_name(args[at], "SLOT") &&
               context.spec.code == CommandCode::clusterscan) {
      const int64_t slot = object::parse_integer(args[at + 1]).value_or(-1);
      if (slot < 0 || slot >= object::kSlots) {
        context.reply.error("ERR Invalid or out of range slot");
        return false;
      }
      request.slot = static_cast<uint16_t>(slot);
    } else {
      context.reply.error(kSyntaxError);
      return false;
    }
  }
  if (request.pattern == "*") request.pattern.reset();
  return true;
}

void scan_shard(ShardEnv& env, const ScanRequest& request, Continuation<ShardScan> finish) {
  auto scan = std::make_shared<ShardScan>();
  const uint64_t places = std::min(request.count, UINT64_MAX / kPlacesPerKey) * kPlacesPerKey;
  KeyWalk::start(
      env,
      {request.db, request.from, request.count, places, request.slots,
       request.only_unmoved && env.clustered()},
      [&placement = env.placement(), scan, request, types = env.commands().types()](
          Position position, std::string_view name, storage::ElementType type) {
        scan->met.push_back(position);
        if (request.only_unmoved && placement.new_copy(name).slot == slot_of(position)) return;
        if (request.wants(name, types, type)) scan->wanted.emplace_back(position, name);
      },
      [scan, finish = std::move(finish)](runtime::Result<Position> reached) mutable {
        scan->reached = std::move(reached);
        finish(std::move(*scan));
      });
}

// Returns the position at which the reply ends. Every shard has reached it, and at most COUNT keys
// lie before it.
Position common_end(const std::vector<ShardScan>& shards, uint64_t count) {
  Position end = kWalkEnd;
  std::vector<Position> met;
  for (const ShardScan& shard : shards) {
    end = std::min(end, *shard.reached);
    met.insert(met.end(), shard.met.begin(), shard.met.end());
  }
  if (met.size() < count) return end;
  const auto last = met.begin() + static_cast<ptrdiff_t>(count - 1);
  std::ranges::nth_element(met, last);
  return std::min(end, *last + 1);
}

Position begin_of(uint64_t cursor, uint64_t hash_seed) {
  const Position position = position_in(cursor);
  if (position >= kWalkEnd || is_cursor_of(cursor, hash_seed)) return position;
  return slot_begin(slot_of(position));
}

void reply_scan(ReplyWriter& reply, const ScanRequest& request, uint64_t hash_seed,
                std::vector<ShardScan> shards) {
  for (const ShardScan& shard : shards) {
    if (shard.reached) continue;
    return reply.error("ERR the keys could not be read from disk: " +
                       shard.reached.error().message);
  }
  const Position end = common_end(shards, request.count);
  std::vector<std::pair<Position, std::string>> found;
  for (ShardScan& shard : shards) {
    for (auto& key : shard.wanted) {
      if (key.first < end) found.push_back(std::move(key));
    }
  }
  std::ranges::sort(found);
  reply.array(2);
  const uint64_t cursor = end == kWalkEnd ? 0 : cursor_at(end << kScanPassBits, hash_seed);
  reply.bulk(std::to_string(request.pass.reply_cursor(cursor)));
  reply.array(found.size());
  for (const auto& [position, name] : found) reply.bulk(name);
}

void scan_command(CommandContext& context) {
  ScanRequest request;
  const auto cursor = parse_cursor(context.args[1]);
  if (!cursor) return context.reply.error("ERR invalid cursor");
  if (!parse_options(context, request)) return;
  request.db = context.db;
  const uint64_t hash_seed = context.env.hash_seed();
  request.from = begin_of(*cursor, hash_seed);
  request.slots = context.slots;
  request.only_unmoved = context.spec.code == CommandCode::dyn_unmoved;
  const KeyPlacement& placement = context.env.placement();
  if (context.slots == nullptr) request.pass = ScanPass(placement, context.request(), *cursor);
  // Otherwise the keys are not stored by the slots of their names.
  if (request.slot && request.db == 0 && !placement.has_rules()) {
    request.own_slots = std::make_shared<object::SlotSet>();
    request.own_slots->add(*request.slot);
    if (context.slots != nullptr) request.own_slots->keep(*context.slots);
    request.slots = request.own_slots.get();
  }
  reply_from_shards<ShardScan>(
      context,
      [request](ShardEnv& env, Continuation<ShardScan> finish) {
        scan_shard(env, request, std::move(finish));
      },
      [request, hash_seed](ReplyWriter& reply, std::vector<ShardScan>& shards) {
        reply_scan(reply, request, hash_seed, std::move(shards));
      });
}

void read_scan_header(ReplyReader& page, std::vector<std::string>& request) {
  page.number('*');
  request[1] = page.bulk();
  page.number('*');
  if (request[1] == "0") request.clear();
}

void dyn_unlink_command(CommandContext& context) {
  const Args args = context.args;
  const bool has_type = args.size() == 5 && same_name(args[3], "TYPE");
  if (!same_name(args[1], "MATCH") || (args.size() != 3 && !has_type)) {
    return context.reply.error(kSyntaxError);
  }
  // A mistyped name must not look like a successful invalidation.
  const auto is_named = [&](const TypeOps* type) { return same_name(args[4], type->name); };
  if (has_type && std::ranges::none_of(context.env.commands().types(), is_named)) {
    return context.reply.error("ERR unknown type name");
  }
  KeyListing listing{.request = {"CLUSTERSCAN", "0", "COUNT", "1000"},
                     .read_header = read_scan_header,
                     .db = context.env.databases().shown(context.db),
                     .restricted_as = context.restricted_as,
                     .skips_denied_keys = true};
  listing.request.insert(listing.request.end(), args.begin() + 1, args.end());
  ShardEngine& engine = engine_of(context);
  remove_listed_keys(engine, engine.sessions(), engine.users(), std::move(listing),
                     [finish = context.defer()](const auto& removed) mutable {
                       finish([&](ReplyWriter& reply) {
                         if (!removed) return reply.error(removed.error());
                         reply.integer(static_cast<int64_t>(*removed));
                       });
                     });
}

// ---- the table's entries

constexpr std::string_view kScanTips[] = {
    "nondeterministic_output",
    "request_policy:special",
    "response_policy:special",
};

constexpr HistoryEntry kScanHistory[] = {
    {"6.0.0", "`TYPE` selects keys by data type."},
};

constexpr CommandSpec kScanCommands[] = {
    CommandSpec(
        "clusterscan", -2, kReadonly | kTouchesArbitraryKeys, {}, &scan_command,
        "cursor MATCH=match-pattern:pattern? COUNT=count:integer? TYPE=type? SLOT=slot:integer?",
        "9.1.0", "O(N) for N visited keys",
        "Returns the next page of keys of all nodes, and a cursor.",
        {.tips = kScanTips, .gather = Gather::pages}),
    CommandSpec("scan", -2, kReadonly | kTouchesArbitraryKeys | command_flag::kConstantTime, {},
                &scan_command,
                "cursor:integer MATCH=pattern:pattern? COUNT=count:integer? TYPE=type?@6.0.0",
                "2.8.0", "O(1) per key visited, so O(COUNT) per page",
                "Returns the next page of the database's keys, and a cursor.",
                {.tips = kScanTips, .history = kScanHistory, .gather = Gather::pages}),
};

constexpr CommandSpec kRemovalCommands[] = {
    CommandSpec("dyn.unlink", -3,
                command_flag::kWrite | command_flag::kNoScript | command_flag::kNoMulti, {},
                &dyn_unlink_command, "MATCH=pattern:pattern TYPE=type?", "0.13.0",
                "O(N) for N keys in the database, in slices",
                "Deletes the keys that match a pattern on all nodes, and returns their number.",
                {.gather = Gather::by_handler}),
    CommandSpec("dyn.unmoved", -2, kReadonly | command_flag::kNoScript | command_flag::kInternal,
                {}, &scan_command, "cursor COUNT=count:integer?", "0.14.0",
                "O(N) for N visited keys",
                "Returns the next page of the keys that a colocation rule has yet to move.",
                {.doc_flags = doc_flag::kSyscmd, .gather = Gather::pages}),
};

}  // namespace

void register_scan_commands(CommandTable& table) {
  table.add(command_group::kGeneric, acl_category::kKeyspace, kScanCommands);
  table.add(command_group::kDynamo, acl_category::kKeyspace | acl_category::kDangerous,
            kRemovalCommands);
}

}  // namespace quorate::redis
