#include "types/named_elements.h"

#include <algorithm>
#include <boost/unordered/unordered_flat_map.hpp>
#include <boost/unordered/unordered_flat_set.hpp>
#include <fmt/format.h>
#include <iterator>
#include <limits>
#include <optional>
#include <utility>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/engine/reply_limit.h"
#include "quorate/engine/scan_cursor.h"
#include "quorate/engine/shard_env.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/glob.h"

#include "types/command_parts.h"

namespace quorate::redis {
namespace {

using coordinator::CollectionRef;
using storage::ElementType;

constexpr size_t kPackedElementsMax = 128, kPackedBytesMax = 64;
constexpr int64_t kScanCount = 10;
static_assert(CollectionRef::kPlaceBits == kCursorPlaceBits);

std::optional<CollectionRef> read_collection(CommandContext& context, ElementType type) {
  const coordinator::KeyRef key = read_key(context, 0);
  if (!is_of(context, key, type)) return std::nullopt;
  return CollectionRef(context.space, key, type);
}

// Returns all live elements. Their number is known only after visiting them all.
std::vector<NamedValue> all_elements(const CollectionRef& collection) {
  std::vector<NamedValue> elements;
  elements.reserve(collection.size());
  collection.visit([&](std::string_view name, std::string_view value, uint64_t) {
    elements.push_back({std::string(name), std::string(value)});
    return true;
  });
  return elements;
}

// Picks an element uniformly at random. Returns nothing if that one has expired.
std::optional<NamedValue> random_element(CommandContext& context, const CollectionRef& collection) {
  const storage::Collection& elements = collection.elements();
  const auto element = elements.tree().at(context.env.random().below(elements.tree().size()));
  if (!elements.is_shown(element) || !collection.is_live(element.state)) return {};
  std::string scratch;
  return NamedValue{std::string(CollectionRef::name_of(element)),
                    std::string(context.space.text(element.state, scratch))};
}

// Random elements that may repeat. Each distinct one is copied once.
struct RepeatedElements {
  std::vector<NamedValue> distinct;
  std::vector<uint32_t> order;  // indexes into `distinct`
};

// Picks `count` live elements, or none if there is none. Returns nothing if their reply would
// exceed `bytes_max`.
std::optional<RepeatedElements> any_elements(CommandContext& context,
                                             const CollectionRef& collection, uint64_t count,
                                             bool with_values, size_t bytes_max) {
  constexpr int kMisses = 100;
  constexpr size_t kFramingBytes = 6;  // of an empty bulk string
  RepeatedElements found;
  size_t bytes = 0;
  const auto pick = [&](size_t index) {
    const NamedValue& element = found.distinct[index];
    bytes += kFramingBytes + element.name.size() + (with_values ? element.value.size() : 0);
    found.order.push_back(static_cast<uint32_t>(index));
  };
  const auto wants_more = [&] { return found.order.size() < count && bytes <= bytes_max; };
  boost::unordered_flat_map<std::string, size_t> indexes;
  for (int misses = 0; wants_more() && misses < kMisses;) {
    auto element = random_element(context, collection);
    if (!element) {
      ++misses;
      continue;
    }
    const auto [at, fresh] = indexes.try_emplace(element->name, found.distinct.size());
    if (fresh) found.distinct.push_back(*std::move(element));
    pick(at->second);
  }
  const size_t first = found.distinct.size();
  if (wants_more()) std::ranges::move(all_elements(collection), std::back_inserter(found.distinct));
  while (wants_more() && found.distinct.size() > first) {
    pick(first + context.env.random().below(found.distinct.size() - first));
  }
  if (bytes > bytes_max) return std::nullopt;
  return found;
}

// Returns one live element, if there is any.
std::optional<NamedValue> any_element(CommandContext& context, const CollectionRef& collection) {
  if (auto element = random_element(context, collection)) return element;
  const auto found = any_elements(context, collection, 1, false, kUnlimitedBytes);
  if (!found || found->order.empty()) return std::nullopt;
  return found->distinct[found->order[0]];
}

// `element_at(i)` returns the i-th of `count` elements.
template <class ElementAt>
void reply_elements(ReplyWriter& reply, const NamedElements& kind, size_t count, bool with_values,
                    const ElementAt& element_at) {
  const bool nested = with_values && reply.resp3();
  reply.array(with_values && !nested ? 2 * count : count);
  for (size_t i = 0; i < count; ++i) {
    const NamedValue& element = element_at(i);
    if (nested) reply.array(2);
    reply.bulk(element.name);
    if (with_values) kind.reply_value(reply, element.value);
  }
}

struct ScanOptions {
  int64_t count = kScanCount;
  std::string_view pattern = "*";
  bool with_values = true;
};

// Returns nothing after writing an error reply.
std::optional<ScanOptions> scan_options(CommandContext& context, const NamedElements& kind) {
  const Args args = context.args;
  ScanOptions options{.with_values = !kind.with_values_option.empty()};
  for (size_t at = 3; at < args.size(); ++at) {
    const bool has_value = at + 1 < args.size();
    if (has_value && same_name(args[at], "COUNT")) {
      const auto wanted = integer_argument(context, ++at);
      if (!wanted) return std::nullopt;
      options.count = *wanted;
    } else if (has_value && same_name(args[at], "MATCH")) {
      options.pattern = args[++at];
    } else if (!args[at].empty() && same_name(args[at], kind.without_values_option)) {
      options.with_values = false;
    } else {
      options.count = 0;
    }
    if (options.count < 1) return refuse(context, kSyntaxError);
  }
  return options;
}

}  // namespace

void visit_in_stored_order(coordinator::KeySpace& space, const coordinator::KeyRef& key,
                           const VisitNamed& visit) {
  CollectionRef(space, key, key.type())
      .visit([&](std::string_view name, std::string_view value, uint64_t) {
        visit(name, value);
        return true;
      });
}

bool fits_listpack(const CollectionRef& collection) {
  bool packed = collection.size() <= kPackedElementsMax;
  if (!packed) return false;
  collection.visit([&](std::string_view name, std::string_view value, uint64_t) {
    packed = name.size() <= kPackedBytesMax && value.size() <= kPackedBytesMax;
    return packed;
  });
  return packed;
}

std::vector<NamedValue> random_elements(CommandContext& context, const CollectionRef& collection,
                                        uint64_t count) {
  std::vector<NamedValue> found;
  if (count < collection.size() / 3) {
    boost::unordered_flat_set<std::string> seen;
    for (uint64_t attempts = 4 * count; found.size() < count && attempts > 0; --attempts) {
      auto element = random_element(context, collection);
      if (element && seen.insert(element->name).second) found.push_back(*std::move(element));
    }
    if (found.size() == count) return found;
  }
  found = all_elements(collection);
  for (size_t i = 0; i < std::min<uint64_t>(count, found.size()); ++i) {
    std::swap(found[i], found[i + context.env.random().below(found.size() - i)]);
  }
  if (found.size() > count) found.resize(count);
  return found;
}

// Limits the elements in a reply that may repeat them, so that it cannot exhaust memory.
constexpr int64_t kRepeatedMax = int64_t{1} << 24;
constexpr std::string_view kOutOfRange = "ERR value is out of range";

void reply_random(CommandContext& context, const NamedElements& kind) {
  const ElementType type = kind.type.tag;
  const std::string_view with = kind.with_values_option;
  const Args args = context.args;
  if (args.size() == 2) {
    const auto collection = read_collection(context, type);
    if (!collection) return;
    const auto found = collection->exists() ? any_element(context, *collection) : std::nullopt;
    if (found) return context.reply.bulk(found->name);
    return context.reply.null();
  }
  if (args.size() > 3 && with.empty()) return context.reply.error(kSyntaxError);
  const auto count = integer_argument(context, 2);
  if (!count) return;
  const bool with_values = args.size() == 4 && !with.empty() && same_name(args[3], with);
  if (args.size() > 3 && !with_values) return context.reply.error(kSyntaxError);
  constexpr int64_t kMost = std::numeric_limits<int64_t>::max();
  if (*count < -kMost) {
    return context.reply.error(
        fmt::format("ERR value is out of range, value must between {} and {}", -kMost, kMost));
  }
  if (with_values && (*count < -kMost / 2 || *count > kMost / 2)) {
    return context.reply.error(kOutOfRange);
  }
  const auto collection = read_collection(context, type);
  if (!collection) return;
  if (!collection->exists() || *count == 0) return context.reply.array(0);
  if (*count > 0) {
    const auto found = random_elements(context, *collection, static_cast<uint64_t>(*count));
    return reply_elements(context.reply, kind, found.size(), with_values,
                          [&](size_t i) -> const NamedValue& { return found[i]; });
  }
  if (*count < -kRepeatedMax) return context.reply.error(kOutOfRange);
  const auto found = any_elements(context, *collection, static_cast<uint64_t>(-*count), with_values,
                                  reply_bytes_max(context.env));
  if (!found) return context.reply.error(kReplyTooLarge);
  reply_elements(context.reply, kind, found->order.size(), with_values,
                 [&](size_t i) -> const NamedValue& { return found->distinct[found->order[i]]; });
}

void reply_scan(CommandContext& context, const NamedElements& kind) {
  const ElementType type = kind.type.tag;
  const auto cursor = parse_cursor(context.args[2]);
  if (!cursor) return context.reply.error("ERR invalid cursor");
  const coordinator::KeyRef key = read_key(context, 0);
  if (!is_of(context, key, type)) return;
  const CollectionRef collection(context.space, key, type);
  std::vector<NamedValue> found;
  uint64_t next = 0;
  bool with_values = false;
  if (collection.exists()) {
    const auto options = scan_options(context, kind);
    if (!options) return;
    with_values = options->with_values;
    const auto collect = [&](std::string_view name, std::string_view value) {
      if (options->pattern != "*" && !glob_match(options->pattern, name)) return;
      found.push_back({std::string(name), std::string(value)});
    };
    const std::string_view encoding = kind.type.object_encoding(context.space, key);
    if (encoding == "listpack" || encoding == "intset") {
      kind.visit_in_order(context.space, key, collect);
    } else {
      const uint64_t hash_seed = context.env.hash_seed();
      next = collection.scan(is_cursor_of(*cursor, hash_seed) ? place_in(*cursor) : 0,
                             static_cast<uint64_t>(options->count), collect);
      if (next != 0) next = cursor_at(next, hash_seed);
    }
  }
  context.reply.array(2);
  context.reply.bulk(std::to_string(next));
  context.reply.array(with_values ? 2 * found.size() : found.size());
  for (const auto& [name, value] : found) {
    context.reply.bulk(name);
    if (with_values) context.reply.bulk(value);
  }
}

}  // namespace quorate::redis
