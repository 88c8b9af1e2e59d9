// The code that the sorted set commands share: parsing ranges by rank, score or member, replying
// with scores, adding members, and storing a result.
//
// Source: Redis 7.2 t_zset.c. Thread: the shard's.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/command_context.h"
#include "quorate/types/zset/sorted_set_ref.h"

namespace quorate::redis {

// The bounds of a range.
struct ScoreBound {
  double score = 0;
  bool excluded = false;
};
struct MemberBound {
  enum class Kind : uint8_t { lowest, at, highest };
  Kind kind = Kind::at;
  std::string member;
  bool excluded = false;
};

// A range that is given by two arguments of a command.
class SortedSetRange {
 public:
  enum class By : uint8_t { rank, score, member };

  // Returns nothing after writing an error reply. `first` and `last` are indexes of arguments. With
  // `reversed`, ranks count from the highest score; ranges by score or member are unaffected.
  static std::optional<SortedSetRange> parse(CommandContext& context, By by, size_t first,
                                             size_t last, bool reversed = false);

  // Returns the ranks that the range covers in the set.
  RankRange in(const SortedSetRef& set) const;

 private:
  By by_ = By::rank;
  int64_t first_rank_ = 0, last_rank_ = 0;
  bool reversed_ = false;
  ScoreBound lowest_score_, highest_score_;
  MemberBound lowest_member_, highest_member_;
};

// Parses a score as ZADD does. Returns nothing after writing the error reply.
std::optional<double> score_argument(CommandContext& context, size_t index,
                                     std::string_view error = "ERR value is not a valid float");

// Writes members and their scores, as a flat array or, in RESP3, as an array of pairs.
class ScoredReply {
 public:
  enum class Pairs : uint8_t { as_protocol, always };
  // Writes the array header for `count` members.
  ScoredReply(ReplyWriter& reply, size_t count, bool with_scores, Pairs pairs = Pairs::as_protocol);
  void add(std::string_view member, double score);

 private:
  ReplyWriter& reply_;
  bool with_scores_, nested_;
};

struct AddOptions {
  bool absent = false, present = false;  // NX, XX
  bool greater = false, less = false;
  bool changed = false;  // CH: changed members count, too
  bool increment = false;
  size_t end = 2;  // The index of the first argument that is not an option.

  // Parses options from `end` on: NX, XX and CH for GEOADD, or all options of ZADD.
  enum class Of : uint8_t { geoadd, zadd };
  void take(Args args, Of command);
};
// Adds the members to the command's first key and writes the reply.
void add_members(CommandContext& context, const AddOptions& options,
                 const std::vector<std::pair<std::string_view, double>>& members);

// Replaces the command's i-th key with a sorted set of these members, and replies with their
// number.
void store_sorted_set(CommandContext& context,
                      const std::vector<std::pair<std::string, double>>& members, size_t i = 0);

}  // namespace quorate::redis
