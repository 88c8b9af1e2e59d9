// The BF.* commands.
#include <algorithm>
#include <fmt/format.h>
#include <optional>
#include <string>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/table/spec_parts.h"

#include "types/bloom/bloom_ref.h"
#include "types/bloom/bloom_type.h"
#include "types/command_parts.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kNoFilter = "ERR not found";
constexpr std::string_view kFilterTooLarge =
    "ERR the filter would exceed 512 MiB, or 128 MiB during an upgrade";

// Makes a command handler of a function that works on the filter of the command's key.
template <void (&Run)(CommandContext&, BloomRef&)>
void with_filter(CommandContext& context) {
  const coordinator::KeyRef key = context.spec.may_write() ? context.open(0) : read_key(context, 0);
  if (!is_of(context, key, BloomRef::kType)) return;
  BloomRef filter(context.space, key);
  Run(context, filter);
}

// ---- creating and adding

// Each setter returns an error reply, or an empty string.
struct FilterOptions {
  std::string_view set_error_rate(std::string_view text) {
    constexpr double kErrorRateMax = 0.25;
    const auto parsed = parse_float(text);
    if (!parsed) return "ERR bad error rate";
    error_rate = static_cast<double>(std::clamp<long double>(*parsed, 0, kErrorRateMax));
    return error_rate > 0 && *parsed < 1
               ? ""
               : "ERR error rate must be in the range (0.000000, 1.000000)";
  }
  std::string_view set_capacity(std::string_view text) {
    const auto parsed = object::parse_integer(text);
    if (!parsed) return "ERR bad capacity";
    capacity = static_cast<uint64_t>(*parsed);
    return *parsed > 0 && *parsed <= 1 << 30 ? ""
                                             : "ERR capacity must be in the range [1, 1073741824]";
  }
  std::string_view set_expansion(std::string_view text) {
    const auto parsed = object::parse_integer(text);
    if (!parsed) return "ERR bad expansion";
    expansion = static_cast<uint64_t>(*parsed);
    return *expansion <= BloomShape::kExpansionMax
               ? ""
               : "ERR expansion must be in the range [0, 32768]";
  }

  // Returns false if the filter would be too large. The layers of a filter that scales have half
  // the error rate, a quarter and so on.
  bool create(BloomRef& filter) const {
    BloomShape shape;
    shape.expansion = expansion.value_or(shape.expansion);
    if (is_non_scaling || expansion == 0) shape.options |= BloomShape::kNonScaling;
    shape.layers = {BloomLayer::sized_for(capacity, shape.scales() ? error_rate / 2 : error_rate)};
    if (shape.is_valid() && shape.bytes() <= kSketchBytesMax) filter.create(shape);
    return filter.exists();
  }

  double error_rate = kDefaultBloomErrorRate;
  uint64_t capacity = kDefaultBloomCapacity;
  std::optional<uint64_t> expansion;
  bool is_non_scaling = false;
};

void bf_reserve_command(CommandContext& context, BloomRef& filter) {
  const Args args = context.args;
  if (args.size() > 7) return reply_wrong_arity(context);
  FilterOptions options;
  std::string_view error = options.set_error_rate(args[2]);
  if (error.empty()) error = options.set_capacity(args[3]);
  for (size_t at = 4; at < args.size() && error.empty(); ++at) {
    if (same_name(args[at], "NONSCALING")) {
      options.is_non_scaling = true;
    } else if (same_name(args[at], "EXPANSION")) {
      error = ++at == args.size() ? "ERR no expansion" : options.set_expansion(args[at]);
    }
  }
  if (!error.empty()) return context.reply.error(error);
  if (options.is_non_scaling && options.expansion.value_or(0) != 0) {
    return context.reply.error("ERR Nonscaling filters cannot expand");
  }
  if (filter.exists()) return context.reply.error("ERR item exists");
  if (options.create(filter)) {
    context.reply.ok();
  } else {
    context.reply.error(kFilterTooLarge);
  }
}

void reply_added(ReplyWriter& reply, BloomRef::Added added) {
  if (added == BloomRef::Added::filter_is_full) return reply.error(kFilterFull);
  if (added == BloomRef::Added::filter_is_too_large) return reply.error(kFilterTooLarge);
  reply.boolean(added == BloomRef::Added::yes);
}

void bf_add_command(CommandContext& context, BloomRef& filter) {
  if (!filter.exists()) FilterOptions().create(filter);
  const auto results = filter.add(context.args.subspan(2), kSketchBytesMax);
  reply_added(context.reply, results[0]);
}

// The reply ends with the first item that does not fit.
void add_filter_items(CommandContext& context, BloomRef& filter, const FilterOptions& options,
                      Args items) {
  if (!filter.exists() && !options.create(filter)) return context.reply.error(kFilterTooLarge);
  const BloomLayer& last = filter.shape().layers.back();
  const size_t written_bytes =
      std::min(last.bytes(), items.size() * last.hashes * SparseBytes::kPieceBytes);
  const size_t probes = filter.shape().probes_per_item(items.size());
  if (refuses_work(context, {items.size(), probes, written_bytes})) return;
  const auto results = filter.add(items, kSketchBytesMax);
  context.reply.array(results.size());
  for (const BloomRef::Added added : results) reply_added(context.reply, added);
}

void bf_madd_command(CommandContext& context, BloomRef& filter) {
  add_filter_items(context, filter, {}, context.args.subspan(2));
}

void bf_insert_command(CommandContext& context, BloomRef& filter) {
  const Args args = context.args;
  FilterOptions options;
  bool may_create = true;
  for (size_t at = 2; at + 1 < args.size(); ++at) {
    const std::string_view word = args[at];
    std::string_view error;
    if (same_name(word, "ITEMS")) {
      if (!may_create && !filter.exists()) return context.reply.error(kNoFilter);
      return add_filter_items(context, filter, options, args.subspan(at + 1));
    }
    if (same_name(word, "NOCREATE")) {
      may_create = false;
    } else if (same_name(word, "NONSCALING")) {
      options.is_non_scaling = true;
    } else if (same_name(word, "ERROR")) {
      error = options.set_error_rate(args[++at]);
    } else if (same_name(word, "CAPACITY")) {
      error = options.set_capacity(args[++at]);
    } else if (same_name(word, "EXPANSION")) {
      error = options.set_expansion(args[++at]);
    } else {
      error = "ERR Unknown argument received";
    }
    if (!error.empty()) return context.reply.error(error);
  }
  reply_wrong_arity(context);
}

// ---- reading

// As in Redis, a key of another type contains no item.
coordinator::KeyRef read_if_filter(CommandContext& context) {
  coordinator::KeyRef key = read_key(context, 0);
  key.exists = key.exists && key.type() == BloomRef::kType;
  return key;
}

void bf_exists_command(CommandContext& context) {
  context.reply.boolean(BloomRef(context.space, read_if_filter(context)).contains(context.args[2]));
}

void bf_mexists_command(CommandContext& context) {
  BloomRef filter(context.space, read_if_filter(context));
  const Args items = context.args.subspan(2);
  if (refuses_work(context, {items.size(), filter.shape().probes_per_item(0)})) return;
  context.reply.array(items.size());
  for (const std::string_view item : items) context.reply.boolean(filter.contains(item));
}

void bf_card_command(CommandContext& context, BloomRef& filter) {
  context.reply.integer(static_cast<int64_t>(filter.shape().sum_of(&BloomLayer::items)));
}

// The size is what the filter takes in Redis. MEMORY USAGE returns what it takes here.
void bf_info_command(CommandContext& context, BloomRef& filter) {
  constexpr uint64_t kFilterOverheadBytes = 32, kLayerOverheadBytes = 64;
  if (context.args.size() > 3) return reply_wrong_arity(context);
  if (!filter.exists()) return context.reply.error(kNoFilter);
  struct Field {
    std::string_view option, name;
    std::optional<uint64_t> value;
  };
  const BloomShape& shape = filter.shape();
  std::vector<Field> fields{
      {"CAPACITY", "Capacity", shape.sum_of(&BloomLayer::capacity)},
      {"SIZE", "Size",
       kFilterOverheadBytes + kLayerOverheadBytes * shape.layers.size() + shape.bytes()},
      {"FILTERS", "Number of filters", shape.layers.size()},
      {"ITEMS", "Number of items inserted", shape.sum_of(&BloomLayer::items)},
      {"EXPANSION", "Expansion rate",
       shape.scales() ? std::optional(shape.expansion) : std::nullopt},
  };
  if (context.args.size() == 3) {
    std::erase_if(fields,
                  [&](const Field& field) { return !same_name(field.option, context.args[2]); });
  }
  ReplyWriter& reply = context.reply;
  if (fields.empty()) return reply.error("ERR Invalid information value");
  const bool has_names = fields.size() > 1 || reply.resp3();
  if (has_names) {
    reply.map(fields.size());
  } else {
    reply.array(1);
  }
  for (const Field& field : fields) {
    if (has_names) reply.simple(field.name);
    reply.integer_or_null(field.value);
  }
}

void bf_debug_command(CommandContext& context, BloomRef& filter) {
  if (!filter.exists()) return context.reply.error(kNoFilter);
  const BloomShape& shape = filter.shape();
  context.reply.array(1 + shape.layers.size());
  context.reply.bulk(fmt::format("size:{}", shape.sum_of(&BloomLayer::items)));
  for (const BloomLayer& layer : shape.layers) {
    context.reply.bulk(fmt::format(
        "bytes:{} bits:{} hashes:{} hashwidth:{} capacity:{} size:{} ratio:{:g}", layer.bytes(),
        layer.bits, layer.hashes, (shape.options & BloomShape::kWideHash) != 0 ? 64 : 32,
        layer.capacity, layer.items, layer.error_rate));
  }
}

// ---- chunks
//
// The cursor of the header is 1, and that of another chunk is 1 plus the offset of its end in the
// bits of all layers. A chunk lies within one layer.

struct ChunkStart {
  size_t layer = 0, offset = 0, bytes_left = 0;
};

std::optional<ChunkStart> chunk_at(const BloomShape& shape, uint64_t offset) {
  for (size_t i = 0; i < shape.layers.size(); offset -= shape.layers[i++].bytes()) {
    if (offset < shape.layers[i].bytes())
      return ChunkStart{i, offset, shape.layers[i].bytes() - offset};
  }
  return std::nullopt;
}

void bf_scandump_command(CommandContext& context, BloomRef& filter) {
  constexpr size_t kChunkBytesMax = 1 << 20;
  if (!filter.exists()) return context.reply.error(kNoFilter);
  const auto cursor = integer_argument(context, 2, "ERR Second argument must be numeric");
  if (!cursor) return;
  const auto start = chunk_at(filter.shape(), static_cast<uint64_t>(*cursor) - 1);
  context.reply.array(2);
  if (!start) {
    context.reply.integer(*cursor == 0 ? 1 : 0);
    return context.reply.bulk(*cursor == 0 ? filter.shape().header() : "");
  }
  const std::string bits =
      filter.bits_of(start->layer).copy(start->offset, std::min(start->bytes_left, kChunkBytesMax));
  context.reply.integer(*cursor + std::ssize(bits));
  context.reply.bulk(bits);
}

void bf_loadchunk_command(CommandContext& context, BloomRef& filter) {
  constexpr std::string_view kBadChunk = "ERR received bad data";
  const auto cursor = integer_argument(context, 2, "ERR Second argument must be numeric");
  if (!cursor) return;
  const std::string_view chunk = context.args[3];
  if (!filter.exists()) {
    if (*cursor != 1) return context.reply.error(kNoFilter);
    const auto shape = BloomShape::from_header(chunk);
    if (!shape) return context.reply.error(kBadChunk);
    const auto is_too_large = [&](const BloomLayer& layer) {
      return layer.bytes() > kSketchBytesMax;
    };
    if (std::ranges::any_of(shape->layers, is_too_large))
      return context.reply.error(kFilterTooLarge);
    filter.create(*shape);
    return context.reply.ok();
  }
  if (*cursor <= 0 || *cursor < std::ssize(chunk)) return context.reply.error(kBadChunk);
  const auto start = chunk_at(filter.shape(), static_cast<uint64_t>(*cursor) - 1 - chunk.size());
  if (!start) return context.reply.error("ERR invalid offset - no link found");
  if (chunk.size() > start->bytes_left)
    return context.reply.error("ERR invalid chunk - Too big for current filter");
  filter.bits_of(start->layer).assign(start->offset, chunk);
  context.reply.ok();
}

// ---- the table's entries

constexpr Bits kChangesFilter = command_flag::kWrite | command_flag::kDenyOom;
constexpr Bits kReadsFilter = command_flag::kReadonly | command_flag::kFast;
constexpr std::string_view kOverLayers = "O(L) for a filter with L layers.";
constexpr std::string_view kOverHashes =
    "O(K) per item, for K hash functions in all layers together.";
constexpr std::string_view kOverChunk = "O(B) for a chunk of B bytes.";

constexpr CommandSpec kBloomCommands[] = {
    CommandSpec("bf.add", 3, kChangesFilter, kKeyModified, &with_filter<bf_add_command>, "key item",
                "1.0.0", kOverHashes,
                "Records one item in a Bloom filter and reports whether it was new."),
    CommandSpec("bf.card", 2, kReadsFilter, kKeyRead, &with_filter<bf_card_command>, "key", "2.4.4",
                kOverLayers, "Counts the items that a Bloom filter has accepted as new."),
    CommandSpec("bf.debug", 2, kReadsFilter, kKeyRead, &with_filter<bf_debug_command>, "key",
                "1.0.0", kOverLayers, "Describes the layers of a Bloom filter."),
    CommandSpec("bf.exists", 3, kReadsFilter, kKeyRead, &bf_exists_command, "key item", "1.0.0",
                kOverHashes, "Tests a Bloom filter for one item, with possible false positives."),
    CommandSpec("bf.info", -2, kReadsFilter, kKeyRead, &with_filter<bf_info_command>,
                "key field<CAPACITY|SIZE|FILTERS|ITEMS|EXPANSION>?", "1.0.0", kOverLayers,
                "Reports a Bloom filter's capacity, size and growth parameters."),
    CommandSpec("bf.insert", -4, kChangesFilter, kKeyModified, &with_filter<bf_insert_command>,
                "key CAPACITY=capacity:integer? ERROR=error:double? EXPANSION=expansion:integer? "
                "NOCREATE? NONSCALING? ITEMS item*",
                "1.0.0", kOverHashes,
                "Acts as BF.MADD, with options that say how a missing filter is created."),
    CommandSpec("bf.loadchunk", 4, kChangesFilter, kKeyUpdated, &with_filter<bf_loadchunk_command>,
                "key iterator:integer data", "1.0.0", kOverChunk,
                "Rebuilds part of a Bloom filter from a chunk of BF.SCANDUMP."),
    CommandSpec("bf.madd", -3, kChangesFilter, kKeyModified, &with_filter<bf_madd_command>,
                "key item*", "1.0.0", kOverHashes,
                "Records several items in a Bloom filter and reports which were new."),
    CommandSpec("bf.mexists", -3, kReadsFilter, kKeyRead, &bf_mexists_command, "key item*", "1.0.0",
                kOverHashes,
                "Tests a Bloom filter for several items, with possible false positives."),
    CommandSpec("bf.reserve", -4, kChangesFilter | command_flag::kConstantTime, kKeyAppended,
                &with_filter<bf_reserve_command>,
                "key error-rate:double capacity:integer EXPANSION=expansion:integer? NONSCALING?",
                "1.0.0", "O(1)",
                "Sets up an empty Bloom filter for a given error rate and capacity."),
    CommandSpec("bf.scandump", 3, command_flag::kReadonly, kKeyRead,
                &with_filter<bf_scandump_command>, "key iterator:integer", "1.0.0", kOverChunk,
                "Serializes a Bloom filter, one chunk per call."),
};

}  // namespace

ConstList<CommandSpec> bloom_commands() { return kBloomCommands; }

}  // namespace quorate::redis
