// FT.SUGADD and the other commands on a dictionary of suggestions, which is an ordinary key.
// Source: RediSearch 2.10.
#include <algorithm>
#include <cmath>
#include <set>

#include "quorate/engine/read_key.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/types/suggestions/suggestions_ref.h"

#include "search/base/argument_reader.h"
#include "search/command_lists.h"
#include "search/text/words.h"

namespace quorate::redis::search {
namespace {

std::string_view first_character(std::string_view text) {
  size_t size = 1;
  while (size < text.size() && (text[size] & 0xc0) == 0x80) ++size;
  return text.substr(0, size);
}

// Finds the beginnings of strings that equal a prefix in any case, or are one edit away from it. It
// walks through the ordered strings as through a trie.
class PrefixWalk {
 public:
  explicit PrefixWalk(SuggestionsRef& dictionary) : dictionary_(dictionary) {}

  // No result begins with another one.
  std::vector<std::string> find(std::string_view prefix, bool may_edit) {
    walk({}, prefix, may_edit);
    std::vector<std::string> outermost;
    for (const std::string& each : found_) {
      if (outermost.empty() || !each.starts_with(outermost.back())) outermost.push_back(each);
    }
    return outermost;
  }

 private:
  // Returns the first string from `from` on if it begins with `path`, and otherwise an empty one.
  std::string_view first_below(std::string_view path, std::string_view from) {
    std::string_view first;
    dictionary_.visit_from(from, [&](const Suggestion& each) {
      if (each.text.starts_with(path)) first = each.text;
      return false;
    });
    return first;
  }

  void walk(const std::string& path, std::string_view rest, bool may_edit) {
    constexpr size_t kStepsMax = 200'000;
    if (++steps_ > kStepsMax) throw Refusal("ERR the prefix is too expensive for this dictionary");
    if (first_below(path, path).empty()) return;
    if (rest.empty()) {
      found_.insert(path);
      return;
    }
    const std::string_view next = first_character(rest), after = rest.substr(next.size());
    for (const std::string& form : std::set{std::string(next), lower_case(next), upper_case(next)})
      walk(path + form, after, may_edit);
    if (!may_edit) return;
    walk(path, after, false);
    for (std::string from = path + '\0';;) {
      const std::string_view text = first_below(path, from);
      if (text.empty()) return;
      const std::string child = path + std::string(first_character(text.substr(path.size())));
      walk(child, after, false);
      walk(child, rest, false);
      from = child + std::string(SuggestionsRef::kTextBytesMax + 1 - child.size(), '\xff');
    }
  }

  SuggestionsRef& dictionary_;
  std::set<std::string> found_;
  size_t steps_ = 0;
};

struct Ranked {
  float score = 0;
  std::string_view text;

  // The better one is the smaller.
  friend bool operator<(const Ranked& one, const Ranked& other) {
    return std::tie(other.score, one.text) < std::tie(one.score, other.text);
  }
};

// As in RediSearch, the prefix itself comes first, and each further byte or edit lowers the score.
std::vector<Ranked> best_suggestions(SuggestionsRef& dictionary, std::string_view prefix,
                                     bool is_fuzzy, size_t count) {
  constexpr double kPerEdit = 0.135335283236613;  // e^-2
  const std::string folded = lower_case(prefix);
  std::vector<Ranked> heap;
  const auto offer = [&](const Suggestion& each, bool is_exact) {
    double score = each.text == folded ? INT32_MAX : each.score;
    if (!is_exact && !lower_case(each.text).starts_with(folded)) score *= kPerEdit;
    score /= std::sqrt(1 + std::abs(std::ssize(each.text) - std::ssize(prefix)));
    const Ranked ranked{static_cast<float>(score), each.text};
    if (heap.size() == count) {
      if (heap.front() < ranked) return;
      std::pop_heap(heap.begin(), heap.end());
      heap.pop_back();
    }
    heap.push_back(ranked);
    std::push_heap(heap.begin(), heap.end());
  };
  for (const std::string& path : PrefixWalk(dictionary).find(prefix, is_fuzzy)) {
    const bool is_exact = !is_fuzzy || lower_case(path).starts_with(folded);
    dictionary.visit_from(path, [&](const Suggestion& each) {
      if (!each.text.starts_with(path)) return false;
      offer(each, is_exact);
      return true;
    });
  }
  std::sort_heap(heap.begin(), heap.end());
  return heap;
}

// ---- commands

SuggestionsRef open_dictionary(CommandContext& context) {
  const coordinator::KeyRef key = context.spec.may_write() ? context.open(0) : read_key(context, 0);
  if (key.exists && key.type() != SuggestionsRef::kType)
    throw Refusal("WRONGTYPE Operation against a key holding the wrong kind of value");
  return {context.space, key};
}

void ft_sugadd_command(CommandContext& context) {
  const std::string_view text = context.args[2];
  auto score = parse_number(context.args[3]);
  if (!score) throw Refusal("ERR invalid score");
  bool increments = false;
  std::optional<std::string_view> payload;
  for (ArgumentReader in(context.args.subspan(4)); !in.at_end();) {
    if (in.skip("INCR")) {
      increments = true;
    } else if (in.skip("PAYLOAD")) {
      payload = in.text("PAYLOAD");
    } else {
      in.fail_unknown();
    }
  }
  if (text.size() > SuggestionsRef::kTextBytesMax) throw Refusal("ERR the string exceeds 1 KiB");
  SuggestionsRef dictionary = open_dictionary(context);
  std::string scratch;
  const auto old = dictionary.find(text, scratch);
  if (!old && dictionary.size() >= SuggestionsRef::kSuggestionsMax)
    throw Refusal("ERR the dictionary has 4 million strings already");
  if (old && increments) *score += old->score;
  if (old && !payload) payload = old->payload;
  if (std::isnan(*score)) throw Refusal("ERR invalid score");
  if (!text.empty()) dictionary.put({text, static_cast<float>(*score), payload.value_or("")});
  context.reply.integer(static_cast<int64_t>(dictionary.size()));
}

void ft_sugdel_command(CommandContext& context) {
  context.reply.integer(open_dictionary(context).remove(context.args[2]) ? 1 : 0);
}

void ft_suglen_command(CommandContext& context) {
  context.reply.integer(static_cast<int64_t>(open_dictionary(context).size()));
}

void ft_sugget_command(CommandContext& context) {
  constexpr size_t kPrefixBytesMax = 400;
  bool is_fuzzy = false, with_scores = false, with_payloads = false;
  size_t count = 5;
  for (ArgumentReader in(context.args.subspan(3)); !in.at_end();) {
    if (in.skip("FUZZY")) {
      is_fuzzy = true;
    } else if (in.skip("WITHSCORES")) {
      with_scores = true;
    } else if (in.skip("WITHPAYLOADS")) {
      with_payloads = true;
    } else if (in.skip("MAX")) {
      count = in.count("MAX", 1);
    } else if (!in.skip_any({"TRIM", "OPTIMIZE"})) {
      in.fail_unknown();
    }
  }
  if (context.args[2].size() > kPrefixBytesMax) throw Refusal("Invalid query length");
  SuggestionsRef dictionary = open_dictionary(context);
  const std::vector<Ranked> best = best_suggestions(dictionary, context.args[2], is_fuzzy, count);
  ReplyWriter& reply = context.reply;
  reply.array(best.size() * (1 + size_t{with_scores} + size_t{with_payloads}));
  std::string scratch;
  for (const auto& [score, text] : best) {
    reply.bulk(text);
    if (with_scores) reply.double_(score);
    if (!with_payloads) continue;
    const std::string_view payload = dictionary.find(text, scratch).value().payload;
    if (payload.empty()) {
      reply.null();
    } else {
      reply.bulk(payload);
    }
  }
}

constexpr CommandSpec kSuggestionCommands[] = {
    CommandSpec("ft.sugadd", -4, kWrites | command_flag::kDenyOom, kKeyModified,
                handler<ft_sugadd_command>, "key string score:double INCR? PAYLOAD=payload?",
                "1.0.0", "O(log(N)) for N strings.",
                "Stores a string with a score in a dictionary for completions."),
    CommandSpec("ft.sugdel", 3, kWrites, kKeyDeletedFrom, handler<ft_sugdel_command>, "key string",
                "1.0.0", "O(log(N)) for N strings.",
                "Takes a string out of a dictionary for completions."),
    CommandSpec("ft.sugget", -3, kReads, kKeyRead, handler<ft_sugget_command>,
                "key prefix FUZZY? WITHSCORES? WITHPAYLOADS? MAX=max:integer?", "1.0.0",
                "O(M) for M strings with the prefix.",
                "Completes a prefix with the best strings of a dictionary."),
    CommandSpec("ft.suglen", 2, kReads | command_flag::kConstantTime, kKeyRead,
                handler<ft_suglen_command>, "key", "1.0.0", "O(1)",
                "Counts the strings of a dictionary for completions."),
};

}  // namespace

ConstList<CommandSpec> suggestion_commands() { return kSuggestionCommands; }

}  // namespace quorate::redis::search
