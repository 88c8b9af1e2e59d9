// LCS: the longest common subsequence of two strings. Source: Redis 7.2 t_string.c.
#include <algorithm>
#include <string>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/engine/shard_env.h"
#include "quorate/protocol/table/command_table.h"

#include "types/command_parts.h"
#include "types/string/string_type.h"

namespace quorate::redis {
namespace {

struct LcsOptions {
  bool length = false;
  bool ranges = false;
  bool with_lengths = false;
  int64_t size_min = 0;
};

// A substring that both strings have, and its position in each.
struct Match {
  size_t first_a;
  size_t first_b;
  size_t size;
};

struct Subsequence {
  std::string text;
  std::vector<Match> matches;  // The last match comes first.
};

// The backtracking table of the dynamic programming algorithm. For each pair of prefixes, one bit
// says which of them to shorten.
class LcsTable {
 public:
  LcsTable(std::string_view a, std::string_view b) : a_(a), b_(b), shorten_a_(a.size() * b.size()) {
    std::vector<uint32_t> above(b.size() + 1);
    std::vector<uint32_t> row(b.size() + 1);
    for (size_t i = 0; i < a.size(); ++i) {
      for (size_t j = 0; j < b.size(); ++j) {
        if (above[j + 1] > row[j]) shorten_a_[i * b.size() + j] = true;
        row[j + 1] = a[i] == b[j] ? above[j] + 1 : std::max(above[j + 1], row[j]);
      }
      std::swap(above, row);
    }
  }

  Subsequence walk() const {
    Subsequence found;
    std::vector<Match>& matches = found.matches;
    size_t i = a_.size();
    size_t j = b_.size();
    while (i > 0 && j > 0) {
      if (a_[i - 1] != b_[j - 1]) {
        --(shorten_a_[(i - 1) * b_.size() + j - 1] ? i : j);
        continue;
      }
      found.text += a_[i - 1];
      const bool follows =
          !matches.empty() && matches.back().first_a == i && matches.back().first_b == j;
      if (!follows) matches.push_back({i, j, 0});
      matches.back() = {--i, --j, matches.back().size + 1};
    }
    std::ranges::reverse(found.text);
    return found;
  }

 private:
  std::string_view a_;
  std::string_view b_;
  std::vector<bool> shorten_a_;
};

// Returns nothing after writing an error reply.
std::optional<LcsOptions> parse_options(CommandContext& context) {
  const Args args = context.args;
  LcsOptions options;
  for (size_t at = 3; at < args.size(); ++at) {
    if (same_name(args[at], "LEN")) {
      options.length = true;
    } else if (same_name(args[at], "IDX")) {
      options.ranges = true;
    } else if (same_name(args[at], "WITHMATCHLEN")) {
      options.with_lengths = true;
    } else if (same_name(args[at], "MINMATCHLEN") && at + 1 < args.size()) {
      const auto size = integer_argument(context, ++at);
      if (!size) return std::nullopt;
      options.size_min = *size;
    } else {
      return refuse(context, kSyntaxError);
    }
  }
  if (options.length && options.ranges) {
    return refuse(context, "ERR If you want both the length and indexes, please just use IDX.");
  }
  return options;
}

void reply_ranges(ReplyWriter& reply, const Subsequence& found, const LcsOptions& options) {
  std::vector<Match> matches = found.matches;
  std::erase_if(matches, [&](const Match& match) {
    return static_cast<int64_t>(match.size) < options.size_min;
  });
  reply.map(2);
  reply.bulk("matches");
  reply.array(matches.size());
  for (const Match& match : matches) {
    reply.array(options.with_lengths ? 3 : 2);
    for (const size_t first : {match.first_a, match.first_b}) {
      reply.array(2);
      reply.integer(static_cast<int64_t>(first));
      reply.integer(static_cast<int64_t>(first + match.size - 1));
    }
    if (options.with_lengths) reply.integer(static_cast<int64_t>(match.size));
  }
  write_number(reply, "len", found.text.size());
}

void lcs_command(CommandContext& context) {
  const coordinator::KeyRef keys[] = {read_key(context, 0), read_key(context, 1)};
  for (const coordinator::KeyRef& key : keys) {
    if (key.exists && key.type() != storage::ElementType::string) {
      return context.reply.error("ERR The specified keys must contain string values");
    }
  }
  const auto options = parse_options(context);
  if (!options) return;
  std::string scratch[2];
  const std::string_view a = text_of(context, keys[0], scratch[0]);
  const std::string_view b = text_of(context, keys[1], scratch[1]);
  // This is the limit on Redis's table. The table here is smaller, but takes as long to fill.
  const auto bytes_max = static_cast<uint64_t>(context.env.settings().bulk_bytes_max);
  if ((a.size() + 1) * (b.size() + 1) > bytes_max / sizeof(uint32_t)) {
    return context.reply.error(
        "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len");
  }
  const Subsequence found = LcsTable(a, b).walk();
  if (options->ranges) return reply_ranges(context.reply, found, *options);
  if (options->length) return context.reply.integer(static_cast<int64_t>(found.text.size()));
  context.reply.bulk(found.text);
}

// ---- the table's entries

constexpr KeySpec kLcsKeys[] = {
    {.flags = key_flag::kRo | key_flag::kAccess, .last_key = 1},
};

constexpr CommandSpec kLcsCommands[] = {
    CommandSpec("lcs", -3, kReadonly, kLcsKeys, &lcs_command,
                "key1:key key2:key LEN? IDX? MINMATCHLEN=min-match-len:integer? WITHMATCHLEN?",
                "7.0.0", "O(A*B) for strings of A and B bytes.",
                "Computes the longest common subsequence of two strings."),
};

}  // namespace

ConstList<CommandSpec> lcs_commands() { return kLcsCommands; }

}  // namespace quorate::redis
