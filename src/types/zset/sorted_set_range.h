// Ranges of a sorted set as commands name them: by rank, by score, by member. And what else the
// commands on sorted sets share: adding members, storing a result.
//
// Source: Redis 7.2 t_zset.c. Thread: the shard's.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/dispatch/engine/arguments.h"
#include "quorate/dispatch/engine/command_context.h"
#include "quorate/types/zset/sorted_set_ref.h"

namespace quorate::redis {

// What a range begins or ends with.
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

// A range of two arguments. Each constructor-like function writes the error if it gives nothing.
class SortedSetRange {
 public:
  enum class By : uint8_t { rank, score, member };

  // `first` and `last` are indexes of arguments. Ranks count from the other end if `reversed`; it
  // does not change what else the arguments mean.
  static std::optional<SortedSetRange> parse(CommandContext& context, By by, size_t first,
                                             size_t last, bool reversed = false);

  // The ranks that it covers in the set.
  RankRange in(const SortedSetRef& set) const;

 private:
  By by_ = By::rank;
  int64_t first_rank_ = 0, last_rank_ = 0;
  bool reversed_ = false;
  ScoreBound lowest_score_, highest_score_;
  MemberBound lowest_member_, highest_member_;
};

// A score as ZADD takes it; the error is written.
std::optional<double> score_argument(CommandContext& context, size_t index,
                                     std::string_view error = "ERR value is not a valid float");

// Members with their scores: one after the other or, in RESP3, as pairs.
class ScoredReply {
 public:
  enum class Pairs : uint8_t { as_protocol, always };
  // Writes the head of `count` members.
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
  size_t end = 2;  // the first argument that is none

  // Takes NX, XX and CH, which GEOADD has, too, or all that ZADD has, from `end` on.
  enum class Of : uint8_t { geoadd, zadd };
  void take(Args args, Of command);
};
// Adds them to the first declared key and writes the reply.
void add_members(CommandContext& context, const AddOptions& options,
                 const std::vector<std::pair<std::string_view, double>>& members);

// The i-th declared key becomes a sorted set of these, whatever it was; answers how many they are.
void store_sorted_set(CommandContext& context,
                      const std::vector<std::pair<std::string, double>>& members, size_t i = 0);

}  // namespace quorate::redis
