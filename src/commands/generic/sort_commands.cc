// SORT and SORT_RO. Source: Redis 7.2 sort.c.
//
// The keys that BY and GET patterns name are not declared keys. They are read directly if they are
// available on the shard of the sorted key. Where they might not be, a script performs the sort
// instead (sort_script.h).
#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/engine/reply_limit.h"
#include "quorate/engine/shard_env.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/storage/store/consensus/election_store.h"
#include "quorate/storage/store/consensus/intent_kinds.h"
#include "quorate/types/hash/hash_ref.h"
#include "quorate/types/list/list_ref.h"
#include "quorate/types/zset/sorted_set_ref.h"

namespace quorate::redis {
namespace {

using storage::ElementType;
using Text = std::optional<std::string>;

struct SortOptions {
  std::string_view by;
  std::vector<std::string_view> get;
  int64_t offset = 0, count = -1;
  bool descending = false, alphabetic = false, stores = false;

  bool sorts() const { return by.empty() || by.contains('*'); }
};

// Returns nothing after writing an error reply.
std::optional<SortOptions> sort_options(CommandContext& context) {
  const Args args = context.args;
  const bool may_store = context.spec.has(command_flag::kWrite);
  SortOptions options;
  for (size_t at = 2; at < args.size(); ++at) {
    const size_t left = args.size() - at - 1;
    if (same_name(args[at], "ASC") || same_name(args[at], "DESC")) {
      options.descending = same_name(args[at], "DESC");
    } else if (same_name(args[at], "ALPHA")) {
      options.alphabetic = true;
    } else if (same_name(args[at], "LIMIT") && left >= 2) {
      const auto offset = integer_argument(context, at + 1);
      const auto count = offset ? integer_argument(context, at + 2) : std::nullopt;
      if (!count) return std::nullopt;
      options.offset = *offset;
      options.count = *count;
      at += 2;
    } else if (may_store && same_name(args[at], "STORE") && left >= 1) {
      options.stores = true;
      ++at;
    } else if (same_name(args[at], "BY") && left >= 1) {
      options.by = args[++at];
    } else if (same_name(args[at], "GET") && left >= 1) {
      options.get.push_back(args[++at]);
    } else {
      return refuse(context, kSyntaxError);
    }
  }
  return options;
}

// Looks up the strings or hash fields that a BY or GET pattern names for an element.
class Patterns {
 public:
  // `sorted` is the key whose elements are sorted.
  Patterns(CommandContext& context, const object::Key& sorted)
      : context_(context), sorted_(sorted) {}

  // Returns false if some key was not available on this shard.
  bool complete() const { return complete_; }
  Text value(std::string_view pattern, const std::string& element) {
    if (pattern == "#") return element;
    const size_t star = pattern.find('*');
    if (star == std::string_view::npos) return std::nullopt;
    const size_t arrow = pattern.find("->", star);
    const bool of_hash = arrow != std::string_view::npos && arrow + 2 < pattern.size();
    const std::string_view end = pattern.substr(star + 1, of_hash ? arrow - star - 1 : arrow);
    const std::string name = std::string(pattern.substr(0, star)) + element + std::string(end);
    const object::Key key = context_.env.placement().key(name, context_.db);
    storage::ShardStore& store = context_.env.store();
    const coordinator::SlotLockTable& lock_table = context_.env.scheduler().lock_table();
    // Access to the sorted key covers its whole slot, except for keys that are locked individually.
    const bool closed = key.slot == sorted_.slot ? lock_table.kept(key) : lock_table.closed(key);
    const bool here =
        store.shape().owns(key.slot) && !closed &&
        !storage::is_locked_by_intent(store.elections().intents(), key, store.shape().hash_seed) &&
        store.load_blocking(key).has_value();
    if (!here) {
      complete_ = false;
      return std::nullopt;
    }
    const coordinator::KeyRef ref = context_.space.open(key);
    const ElementType type = of_hash ? ElementType::hash : ElementType::string;
    if (!ref.exists || ref.type() != type) return std::nullopt;
    std::string scratch;
    if (!of_hash) return std::string(context_.space.text(ref, scratch));
    const auto field = HashRef(context_.space, ref).get(pattern.substr(arrow + 2), scratch);
    return field ? Text(*field) : std::nullopt;
  }

 private:
  CommandContext& context_;
  const object::Key& sorted_;
  bool complete_ = true;
};

// Returns the elements in their own order. A sorted set is reversed for DESC if BY turns sorting
// off.
std::vector<std::string> elements_to_sort(CommandContext& context, const coordinator::KeyRef& key,
                                          const SortOptions& options) {
  std::vector<std::string> elements;
  if (!key.exists) return elements;
  const auto add = [&](std::string_view element, auto&&...) {
    elements.emplace_back(element);
    return true;
  };
  if (key.type() == ElementType::list) {
    ListRef(context.space, key).visit_from(0, ListRef::Way::forward, add);
    if (options.descending && !options.sorts()) std::ranges::reverse(elements);
  } else if (key.type() == ElementType::sorted_set) {
    const SortedSetRef set(context.space, key);
    const bool back = options.descending && !options.sorts();
    set.visit_from(back ? set.size() - 1 : 0,
                   back ? SortedSetRef::Way::backward : SortedSetRef::Way::forward, add);
  } else {
    coordinator::CollectionRef(context.space, key, ElementType::set).visit(add);
  }
  return elements;
}

struct Weighed {
  std::string element;
  Text text;          // The sort key with ALPHA.
  double weight = 0;  // The sort key without ALPHA.
};

// Computes the sort key. Returns false if it should be a number and is not.
bool weigh(Patterns& patterns, const SortOptions& options, Weighed& of) {
  Text by = options.by.empty() ? Text(of.element) : patterns.value(options.by, of.element);
  if (options.alphabetic) {
    of.text = std::move(by);
    return true;
  }
  const auto weight = by && !by->empty() ? parse_float(*by) : std::optional(0.0L);
  of.weight = static_cast<double>(weight.value_or(0));
  return weight.has_value();
}

bool sort_elements(Patterns& patterns, const SortOptions& options,
                   std::vector<std::string>& elements) {
  std::vector<Weighed> weighed;
  weighed.reserve(elements.size());
  for (std::string& element : elements) {
    weighed.push_back({std::move(element), {}, 0});
    if (!weigh(patterns, options, weighed.back())) return false;
  }
  const auto before = [&](const Weighed& a, const Weighed& b) {
    if (options.alphabetic) return a.text < b.text;
    return a.weight == b.weight ? a.element < b.element : a.weight < b.weight;
  };
  std::ranges::stable_sort(weighed, [&](const Weighed& a, const Weighed& b) {
    return options.descending ? before(b, a) : before(a, b);
  });
  std::ranges::transform(weighed, elements.begin(),
                         [](Weighed& of) { return std::move(of.element); });
  return true;
}

void cut_to_limit(const SortOptions& options, std::vector<std::string>& elements) {
  const auto size = static_cast<int64_t>(elements.size());
  const int64_t first = std::clamp<int64_t>(options.offset, 0, size);
  const int64_t count = options.count < 0 ? size - first : std::min(options.count, size - first);
  elements.erase(elements.begin() + first + count, elements.end());
  elements.erase(elements.begin(), elements.begin() + first);
}

void store_list(CommandContext& context, const std::vector<Text>& values) {
  coordinator::KeyRef key = context.open(1);
  if (key.exists) context.space.remove(key);
  ListRef list(context.space, key);
  for (const Text& value : values) list.push(ListRef::End::back, value.value_or(""));
  context.reply.integer(static_cast<int64_t>(values.size()));
}

void sort_command(CommandContext& context) {
  auto options = sort_options(context);
  if (!options) return;
  const coordinator::KeyRef key = read_key(context, 0);
  const bool plain = key.exists && key.type() == ElementType::set;
  const bool list = !key.exists || key.type() == ElementType::list;
  if (!plain && !list && !is_of(context, key, ElementType::sorted_set)) return;
  // Stored results and the results of scripts must not depend on the arbitrary order of a set.
  const bool by_script = context.client != nullptr && context.client->is_script;
  if (plain && (options->stores || by_script) && !options->sorts()) {
    options->by = {};
    options->alphabetic = true;
  }
  Patterns patterns(context, context.keys[0]);
  std::vector<std::string> elements = elements_to_sort(context, key, *options);
  if (options->sorts() && !sort_elements(patterns, *options, elements)) {
    return context.reply.error("ERR One or more scores can't be converted into double");
  }
  cut_to_limit(*options, elements);
  // Without GET the reply cannot be larger than the key, so it needs no limit.
  const size_t bytes_max = options->get.empty() ? kUnlimitedBytes : reply_bytes_max(context.env);
  if (options->get.empty()) options->get.emplace_back("#");
  std::vector<Text> values;
  size_t bytes = 0;
  for (const std::string& element : elements) {
    for (const std::string_view pattern : options->get) {
      const Text& value = values.emplace_back(patterns.value(pattern, element));
      bytes += sizeof(Text) + (value ? value->size() : 0);
      if (bytes > bytes_max) return context.reply.error(kReplyTooLarge);
    }
  }
  if (!patterns.complete()) {
    return context.reply.error(
        "ERR BY and GET of SORT need their keys on the shard of the sorted key");
  }
  if (options->stores) return store_list(context, values);
  context.reply.array(values.size());
  for (const Text& value : values) context.reply.bulk_or_null(value);
}

// ---- the table's entries

constexpr ValuedOption kSortOptions[] = {{"BY"}, {"GET"}, {"LIMIT", 2}};

constexpr KeySpec kSortKeys[] = {
    {.flags = key_flag::kRo | key_flag::kAccess},
    {.flags = key_flag::kOw | key_flag::kUpdate,
     .begin = KeySpec::Begin::keyword,
     .keyword = "STORE",
     .start_from = -2,
     .first_option = 2,
     .options = kSortOptions},
};

constexpr std::string_view kSortSyntax =
    "key BY=by-pattern:pattern/pattern? LIMIT(offset:integer count:integer)? "
    "GET=get-pattern:pattern/pattern?*+ "
    "order<ASC|DESC>? sorting'ALPHA'? STORE=destination:key?";

constexpr std::string_view kSortComplexity =
    "O(N*log(N)) for N elements, or O(N) if BY turns sorting off";

constexpr Bits kSortCategories =
    acl_category::kSet | acl_category::kSortedSet | acl_category::kList | acl_category::kDangerous;

constexpr CommandSpec kSortCommands[] = {
    CommandSpec(
        "sort", -2, kWrite | kDenyOom, kSortKeys, &sort_command, kSortSyntax, "1.0.0",
        kSortComplexity,
        "Orders a collection's elements by value or by other keys, and returns or stores them.",
        {.categories = kSortCategories}),
    CommandSpec("sort_ro", -2, kReadonly | kMovableKeys, kKeyRead, &sort_command,
                "key BY=by-pattern:pattern/pattern? LIMIT(offset:integer count:integer)? "
                "GET=get-pattern:pattern/pattern?*+ order<ASC|DESC>? sorting'ALPHA'?",
                "7.0.0", kSortComplexity, "Acts as SORT without the option STORE.",
                {.categories = kSortCategories}),
};

}  // namespace

void register_sort_commands(CommandTable& table) {
  table.add(command_group::kGeneric, acl_category::kKeyspace, kSortCommands);
}

}  // namespace quorate::redis
