// The CF.* commands. As in Redis, many of their errors have no code.
#include <algorithm>
#include <bit>
#include <fmt/format.h>
#include <string>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/protocol/table/spec_parts.h"

#include "types/cuckoo/cuckoo_ref.h"
#include "types/cuckoo/cuckoo_type.h"
#include "types/sketch_type.h"

namespace quorate::redis {
namespace {

using CuckooAdded = CuckooRef::Added;

constexpr std::string_view kNoCuckoo = "ERR not found", kCuckooExists = "ERR item exists";
constexpr std::string_view kBadPosition = "Invalid position";
constexpr std::string_view kCuckooTooLarge = "ERR the filter would exceed 512 MiB or 4096 layers";

// These make a command handler of a function that works on the filter of the command's key.
template <void (&Run)(CommandContext&, CuckooRef&)>
void with_cuckoo(CommandContext& context) {
  const coordinator::KeyRef key = context.spec.may_write() ? context.open(0) : read_key(context, 0);
  if (!is_of(context, key, CuckooRef::kType)) return;
  CuckooRef filter(context.space, key);
  Run(context, filter);
}
// For this one, a key of another type does not exist.
template <void (&Run)(CommandContext&, CuckooRef&)>
void with_cuckoo_or_none(CommandContext& context) {
  coordinator::KeyRef key = context.spec.may_write() ? context.open(0) : read_key(context, 0);
  key.exists = key.exists && key.type() == CuckooRef::kType;
  CuckooRef filter(context.space, key);
  Run(context, filter);
}

// ---- creating and adding

// These are the defaults of Redis's directives cf-*.
constexpr CuckooShape kDefaultCuckoo{.bucket_size = 2, .iterations = 20, .expansion = 1};
constexpr uint64_t kDefaultCuckooCapacity = 1024;

// Returns false after an error reply.
bool create_cuckoo(CommandContext& context, CuckooRef& filter, CuckooShape shape,
                   uint64_t capacity) {
  shape.buckets = std::bit_ceil(capacity / shape.bucket_size);
  if (shape.expansion != 0) shape.expansion = std::bit_ceil(shape.expansion);
  if (shape.is_valid()) {
    filter.create(shape);
  } else {
    context.reply.error(kCuckooTooLarge);
  }
  return filter.exists();
}

bool is_cuckoo_capacity(int64_t capacity, uint64_t bucket_size) {
  return capacity >= static_cast<int64_t>(2 * bucket_size) &&
         capacity <= static_cast<int64_t>(CuckooShape::kCapacityMax);
}

void cf_reserve_command(CommandContext& context, CuckooRef& filter) {
  struct Option {
    std::string_view name;
    uint64_t CuckooShape::* field;
    uint64_t least, most;
  };
  static constexpr Option kOptions[] = {
      {"MAXITERATIONS", &CuckooShape::iterations, 1, CuckooShape::kIterationsMax},
      {"BUCKETSIZE", &CuckooShape::bucket_size, 1, CuckooShape::kBucketSizeMax},
      {"EXPANSION", &CuckooShape::expansion, 0, CuckooShape::kExpansionMax},
  };
  const Args args = context.args;
  if (args.size() % 2 == 0) return reply_wrong_arity(context);
  const auto capacity = integer_argument(context, 2, "Bad capacity");
  if (!capacity) return;
  CuckooShape shape = kDefaultCuckoo;
  for (size_t at = 3; at < args.size(); at += 2) {
    const auto* const option = std::ranges::find_if(
        kOptions, [&](const Option& of) { return same_name(args[at], of.name); });
    if (option == std::end(kOptions)) continue;
    const auto parsed =
        integer_argument(context, at + 1, fmt::format("Couldn't parse {}", option->name));
    if (!parsed) return;
    const auto value = static_cast<uint64_t>(*parsed);
    if (value < option->least || value > option->most) {
      return context.reply.error(fmt::format("{}: value must be in the range [{}, {}]",
                                             option->name, option->least, option->most));
    }
    shape.*option->field = value;
  }
  if (!is_cuckoo_capacity(*capacity, shape.bucket_size))
    return context.reply.error("Capacity must be in the range [2 * BUCKETSIZE, 1073741824]");
  if (filter.exists()) return context.reply.error(kCuckooExists);
  if (!create_cuckoo(context, filter, shape, static_cast<uint64_t>(*capacity))) return;
  filter.flush();
  context.reply.ok();
}

// A master, or the server that has written an append-only file, may have allowed more layers.
bool is_of_a_master(ShardEnv& env) {
  return env.availability().loading() || env.cluster().view().followed();
}

enum class Duplicates : uint8_t { added, skipped };

// Returns the result of each item, or none after an error reply, which leaves the key unchanged.
std::vector<CuckooAdded> add_cuckoo_items(CommandContext& context, CuckooRef& filter,
                                          uint64_t capacity, Args items, Duplicates duplicates) {
  if (!filter.exists()) {
    if (!create_cuckoo(context, filter, kDefaultCuckoo, capacity)) return {};
  } else if (filter.shape().layers >= CuckooShape::kRefusingLayers &&
             !is_of_a_master(context.env)) {
    context.reply.error("Maximum expansions reached");
    return {};
  }
  std::vector<CuckooAdded> results;
  const size_t written_bytes =
      std::min(filter.shape().bytes(), items.size() * SparseBytes::kPieceBytes);
  for (const std::string_view item : items) {
    if (refuses_work(context, {items.size(), filter.probes() / items.size(), written_bytes}))
      return {};
    const CuckooHash hash = CuckooHash::of(item);
    const bool is_skipped = duplicates == Duplicates::skipped && filter.contains(hash);
    results.push_back(is_skipped ? CuckooAdded::was_present : filter.add(hash));
  }
  filter.flush();
  return results;
}

template <Duplicates Mode>
void cf_add_command(CommandContext& context, CuckooRef& filter) {
  const auto results =
      add_cuckoo_items(context, filter, kDefaultCuckooCapacity, context.args.subspan(2), Mode);
  if (results.empty()) return;
  if (results[0] == CuckooAdded::filter_is_full) return context.reply.error("Filter is full");
  if (results[0] == CuckooAdded::filter_is_too_large) return context.reply.error(kCuckooTooLarge);
  context.reply.boolean(results[0] == CuckooAdded::yes);
}

// CF.INSERTNX has three results, so it replies with integers in RESP3 too.
void reply_inserted(ReplyWriter& reply, CuckooAdded added, Duplicates duplicates) {
  if (added == CuckooAdded::filter_is_too_large) return reply.error(kCuckooTooLarge);
  if (duplicates == Duplicates::added && reply.resp3())
    return reply.boolean(added == CuckooAdded::yes);
  if (added == CuckooAdded::filter_is_full) return reply.integer(-1);
  reply.integer(added == CuckooAdded::yes ? 1 : 0);
}

template <Duplicates Mode>
void cf_insert_command(CommandContext& context, CuckooRef& filter) {
  const Args args = context.args;
  uint64_t capacity = kDefaultCuckooCapacity;
  bool may_create = true;
  size_t at = 2;
  for (; at < args.size() && !same_name(args[at], "ITEMS"); ++at) {
    if (same_name(args[at], "NOCREATE")) {
      may_create = false;
      continue;
    }
    if (!same_name(args[at], "CAPACITY")) return context.reply.error("Unknown argument received");
    if (++at == args.size()) break;
    const auto parsed = integer_argument(context, at, "Bad capacity");
    if (!parsed) return;
    if (!is_cuckoo_capacity(*parsed, kDefaultCuckoo.bucket_size))
      return context.reply.error("Capacity must be in the range [cf-bucket-size * 2, 1073741824]");
    capacity = static_cast<uint64_t>(*parsed);
  }
  if (at + 1 >= args.size()) return reply_wrong_arity(context);
  if (!may_create && !filter.exists()) return context.reply.error(kNoCuckoo);
  const auto results = add_cuckoo_items(context, filter, capacity, args.subspan(at + 1), Mode);
  if (results.empty()) return;
  context.reply.array(results.size());
  for (const CuckooAdded added : results) reply_inserted(context.reply, added, Mode);
}

// ---- deleting

void cf_del_command(CommandContext& context, CuckooRef& filter) {
  if (!filter.exists()) return context.reply.error("Not found");
  const bool found = filter.remove(CuckooHash::of(context.args[2]));
  filter.flush();
  context.reply.boolean(found);
}

void cf_compact_command(CommandContext& context, CuckooRef& filter) {
  if (!filter.exists()) return context.reply.error("Cuckoo filter was not found");
  filter.compact(CuckooRef::Compact::all_layers);
  filter.flush();
  context.reply.ok();
}

// ---- reading

void cf_exists_command(CommandContext& context, CuckooRef& filter) {
  context.reply.boolean(filter.contains(CuckooHash::of(context.args[2])));
}

void cf_mexists_command(CommandContext& context, CuckooRef& filter) {
  const Args items = context.args.subspan(2);
  if (refuses_work(context, {items.size(), 2 * filter.shape().layers})) return;
  context.reply.array(items.size());
  for (const std::string_view item : items)
    context.reply.boolean(filter.contains(CuckooHash::of(item)));
}

void cf_count_command(CommandContext& context, CuckooRef& filter) {
  context.reply.integer(static_cast<int64_t>(filter.count(CuckooHash::of(context.args[2]))));
}

// The size is what the filter takes in Redis. MEMORY USAGE returns what it takes here.
void cf_info_command(CommandContext& context, CuckooRef& filter) {
  constexpr uint64_t kFilterOverheadBytes = 40, kLayerOverheadBytes = 16;
  if (!filter.exists()) return context.reply.error(kNoCuckoo);
  const CuckooShape& shape = filter.shape();
  context.reply.map(8);
  reply_named_numbers(
      context.reply,
      {{"Size", kFilterOverheadBytes + kLayerOverheadBytes * shape.layers + shape.bytes()},
       {"Number of buckets", shape.buckets},
       {"Number of filters", shape.layers},
       {"Number of items inserted", shape.items},
       {"Number of items deleted", shape.deletions},
       {"Bucket size", shape.bucket_size},
       {"Expansion rate", shape.expansion},
       {"Max iterations", shape.iterations}});
}

void cf_debug_command(CommandContext& context, CuckooRef& filter) {
  if (!filter.exists()) return context.reply.error(kNoCuckoo);
  const CuckooShape& shape = filter.shape();
  context.reply.bulk(fmt::format(
      "bktsize:{} buckets:{} items:{} deletes:{} filters:{} max_iterations:{} expansion:{}",
      shape.bucket_size, shape.buckets, shape.items, shape.deletions, shape.layers,
      shape.iterations, shape.expansion));
}

// Redis declares these commands with any number of arguments, and checks the number later.
template <CommandHandler Run>
void with_only_a_key(CommandContext& context) {
  if (context.args.size() != 2) return reply_wrong_arity(context);
  Run(context);
}

// ---- chunks
//
// The cursor of the header is 1, and that of another chunk is 1 plus the offset of its end in the
// slots of all layers. A chunk lies within one layer. A filter without items has no chunks.

void cf_scandump_command(CommandContext& context, CuckooRef& filter) {
  constexpr size_t kChunkBytesMax = 1 << 20;
  const auto cursor = integer_argument(context, 2, kBadPosition);
  if (!cursor) return;
  if (*cursor < 0) return context.reply.error(kBadPosition);
  if (!filter.exists()) return context.reply.error(kNoCuckoo);
  const size_t offset = static_cast<size_t>(*cursor) - 1, end = filter.layer_end(offset);
  context.reply.array(2);
  if (filter.shape().items == 0 || (*cursor != 0 && end == 0)) {
    context.reply.integer(0);
    context.reply.null();
  } else if (*cursor == 0) {
    context.reply.integer(1);
    context.reply.bulk(filter.shape().header());
  } else {
    const std::string slots = filter.slots().copy(offset, std::min(end - offset, kChunkBytesMax));
    context.reply.integer(*cursor + std::ssize(slots));
    context.reply.bulk(slots);
  }
}

void cf_loadchunk_command(CommandContext& context, CuckooRef& filter) {
  const auto cursor = integer_argument(context, 2, kBadPosition);
  if (!cursor) return;
  if (*cursor <= 0) return context.reply.error(kBadPosition);
  const std::string_view chunk = context.args[3];
  if (*cursor == 1) {
    if (filter.exists()) return context.reply.error(kCuckooExists);
    const auto shape = CuckooShape::from_header(chunk);
    if (!shape) return context.reply.error("Invalid header");
    filter.create(*shape);
    filter.flush();
    return context.reply.ok();
  }
  if (!filter.exists()) return context.reply.error(kNoCuckoo);
  const size_t end = static_cast<size_t>(*cursor) - 1;
  if (chunk.empty() || chunk.size() > end || filter.layer_end(end - chunk.size()) < end)
    return context.reply.error("Couldn't load chunk!");
  filter.slots().assign(end - chunk.size(), chunk);
  context.reply.ok();
}

// ---- the table's entries

constexpr Bits kReadsCuckoo = command_flag::kReadonly | command_flag::kFast;
constexpr Bits kShrinksCuckoo = command_flag::kWrite | command_flag::kFast;
constexpr Bits kCuckooRead = acl_category::kCuckoo | acl_category::kRead;
constexpr Bits kCuckooWrite = acl_category::kCuckoo | acl_category::kWrite;
constexpr std::string_view kOverBuckets = "O(L) per item, for a filter with L layers.";
constexpr std::string_view kOverEvictions =
    "O(L+I) per item, for a filter with L layers and I iterations.";
constexpr std::string_view kOverSlots = "O(B) for a chunk of B bytes.";
constexpr std::string_view kCuckooInsertSyntax =
    "key CAPACITY=capacity:integer? NOCREATE? ITEMS item*";

constexpr CommandSpec kCuckooCommands[] = {
    CommandSpec("cf.add", 3, kGrowsSketch, kSketchChanged,
                &with_cuckoo<cf_add_command<Duplicates::added>>, "key item", "1.0.0",
                kOverEvictions, "Records one more occurrence of an item in a cuckoo filter.",
                {.categories = kCuckooWrite}),
    CommandSpec("cf.addnx", 3, kGrowsSketch, kSketchChanged,
                &with_cuckoo<cf_add_command<Duplicates::skipped>>, "key item", "1.0.0",
                kOverEvictions, "Records an item unless a cuckoo filter seems to have it.",
                {.categories = kCuckooWrite}),
    // Redis declares this as a read. Here only a write is replicated and journaled.
    CommandSpec("cf.compact", -1, kShrinksCuckoo, kKeyModified,
                &with_only_a_key<with_cuckoo_or_none<cf_compact_command>>, "key", "1.0.0",
                "O(N*L) for a filter with N items and L layers.",
                "Moves a cuckoo filter's items into its older layers, and drops empty ones.",
                {.categories = kCuckooWrite}),
    CommandSpec("cf.count", 3, kReadsCuckoo, kKeyExamined, &with_cuckoo_or_none<cf_count_command>,
                "key item", "1.0.0", kOverBuckets,
                "Gives an upper bound for how often a cuckoo filter has an item.",
                {.categories = kCuckooRead}),
    CommandSpec("cf.debug", -1, kReadsCuckoo | command_flag::kConstantTime, kKeyModified,
                &with_only_a_key<with_cuckoo<cf_debug_command>>, "key", "1.0.0", "O(1)",
                "Describes a cuckoo filter in one line.", {.categories = kCuckooRead}),
    CommandSpec("cf.del", 3, kShrinksCuckoo, kSketchChanged, &with_cuckoo_or_none<cf_del_command>,
                "key item", "1.0.0", kOverBuckets,
                "Takes one occurrence of an item out of a cuckoo filter.",
                {.categories = kCuckooWrite}),
    CommandSpec("cf.exists", 3, kReadsCuckoo, kKeyExamined, &with_cuckoo_or_none<cf_exists_command>,
                "key item", "1.0.0", kOverBuckets,
                "Tests a cuckoo filter for one item, with possible false positives.",
                {.categories = kCuckooRead}),
    CommandSpec("cf.info", 2, kReadsCuckoo | command_flag::kConstantTime, kKeyExamined,
                &with_cuckoo<cf_info_command>, "key", "1.0.0", "O(1)",
                "Reports a cuckoo filter's size, counts and parameters.",
                {.categories = kCuckooRead | acl_category::kFast}),
    CommandSpec("cf.insert", -4, kGrowsSketch, kSketchChanged,
                &with_cuckoo<cf_insert_command<Duplicates::added>>, kCuckooInsertSyntax, "1.0.0",
                kOverEvictions, "Acts as CF.ADD for several items, with options for a new filter.",
                {.categories = kCuckooWrite}),
    CommandSpec("cf.insertnx", -4, kGrowsSketch, kSketchChanged,
                &with_cuckoo<cf_insert_command<Duplicates::skipped>>, kCuckooInsertSyntax, "1.0.0",
                kOverEvictions,
                "Acts as CF.ADDNX for several items, with options for a new filter.",
                {.categories = kCuckooWrite}),
    CommandSpec("cf.loadchunk", 4, kGrowsSketch, kSketchChanged, &with_cuckoo<cf_loadchunk_command>,
                "key iterator:integer data", "1.0.0", kOverSlots,
                "Rebuilds part of a cuckoo filter from a chunk of CF.SCANDUMP.",
                {.categories = kCuckooWrite}),
    CommandSpec("cf.mexists", -3, kReadsCuckoo, kKeyExamined,
                &with_cuckoo_or_none<cf_mexists_command>, "key item*", "1.0.0", kOverBuckets,
                "Tests a cuckoo filter for several items, with possible false positives.",
                {.categories = kCuckooRead}),
    CommandSpec("cf.reserve", -3, kGrowsSketch | command_flag::kConstantTime, kSketchChanged,
                &with_cuckoo<cf_reserve_command>,
                "key capacity:integer BUCKETSIZE=bucketsize:integer? "
                "MAXITERATIONS=maxiterations:integer? EXPANSION=expansion:integer?",
                "1.0.0", "O(1)", "Sets up an empty cuckoo filter with a given capacity.",
                {.categories = kCuckooWrite | acl_category::kFast}),
    CommandSpec("cf.scandump", 3, kReadsCuckoo, kSketchChanged, &with_cuckoo<cf_scandump_command>,
                "key iterator:integer", "1.0.0", kOverSlots,
                "Returns the next chunk of a cuckoo filter, for CF.LOADCHUNK.",
                {.categories = kCuckooRead}),
};

}  // namespace

ConstList<CommandSpec> cuckoo_commands() { return kCuckooCommands; }

}  // namespace quorate::redis
