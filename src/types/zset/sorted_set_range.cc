#include "types/zset/sorted_set_range.h"

#include <cctype>
#include <cerrno>
#include <cmath>
#include <cstdlib>
#include <utility>

#include "quorate/engine/arguments.h"
#include "quorate/object/score.h"
#include "quorate/runtime/words.h"

#include "types/command_parts.h"

namespace quorate::redis {
namespace {

// Parses like strtod(), but refuses leading whitespace and trailing characters.
std::optional<double> parse_double(std::string_view text) {
  const auto plain = runtime::number_in<double>(text);
  if (plain && std::isfinite(*plain)) [[likely]]
    return plain;
  const std::string whole(text);
  if (whole.empty() || std::isspace(static_cast<unsigned char>(whole[0])) != 0) return std::nullopt;
  char* stopped = nullptr;
  errno = 0;
  const double value = std::strtod(whole.c_str(), &stopped);
  const bool lost = errno == ERANGE && (std::isinf(value) || value == 0);
  if (stopped != whole.c_str() + whole.size() || lost || std::isnan(value)) return std::nullopt;
  return value;
}

std::optional<ScoreBound> parse_score_bound(std::string_view text) {
  const bool excluded = text.starts_with('(');
  if (excluded) text.remove_prefix(1);
  // Redis reads a bound with strtod(), which skips white space.
  if (const size_t begin = text.find_first_not_of(" \t\n\v\f\r"); begin != text.npos)
    text.remove_prefix(begin);
  const auto score = text.empty() ? std::optional(0.0) : parse_double(text);
  if (!score) return std::nullopt;
  return ScoreBound{*score, excluded};
}

std::optional<MemberBound> parse_member_bound(std::string_view text) {
  using Kind = MemberBound::Kind;
  if (text == "-") return MemberBound{.kind = Kind::lowest, .member = {}};
  if (text == "+") return MemberBound{.kind = Kind::highest, .member = {}};
  if (!text.starts_with('(') && !text.starts_with('[')) return std::nullopt;
  return MemberBound{Kind::at, std::string(text.substr(1)), text.front() == '('};
}

size_t rank_of(const SortedSetRef& set, const ScoreBound& bound, bool behind_equal) {
  return set.rank(object::score_order(bound.score) + (behind_equal ? 1 : 0));
}

// Members with the same score are sorted by their bytes. If the scores differ, the result is what a
// binary search finds that assumes sorted members, as in Redis.
size_t rank_of(const SortedSetRef& set, const MemberBound& bound, bool behind_equal) {
  if (bound.kind == MemberBound::Kind::lowest) return 0;
  if (bound.kind == MemberBound::Kind::highest) return set.size();
  size_t rank = 0;
  for (size_t size = set.size(); size > 0;) {
    const size_t half = size / 2;
    const std::string_view here = set.member_at(rank + half);
    const bool before = behind_equal ? here <= bound.member : here < bound.member;
    if (before) rank += half + 1;
    size = before ? size - half - 1 : half;
  }
  return rank;
}

template <class Bound>
RankRange between(const SortedSetRef& set, const Bound& lowest, const Bound& highest) {
  const size_t first = rank_of(set, lowest, lowest.excluded);
  const size_t end = rank_of(set, highest, !highest.excluded);
  return first < end ? RankRange{first, end - first} : RankRange{};
}

}  // namespace

std::optional<SortedSetRange> SortedSetRange::parse(CommandContext& context, By by, size_t first,
                                                    size_t last, bool reversed) {
  SortedSetRange range;
  range.by_ = by;
  range.reversed_ = reversed;
  if (by == By::rank) {
    const auto first_rank = integer_argument(context, first);
    const auto last_rank = first_rank ? integer_argument(context, last) : std::nullopt;
    if (!last_rank) return std::nullopt;
    range.first_rank_ = *first_rank;
    range.last_rank_ = *last_rank;
    return range;
  }
  if (by == By::score) {
    auto lowest = parse_score_bound(context.args[first]);
    auto highest = parse_score_bound(context.args[last]);
    if (lowest && highest) {
      range.lowest_score_ = *lowest;
      range.highest_score_ = *highest;
      return range;
    }
    return refuse(context, "ERR min or max is not a float");
  }
  auto lowest = parse_member_bound(context.args[first]);
  auto highest = parse_member_bound(context.args[last]);
  if (lowest && highest) {
    range.lowest_member_ = *std::move(lowest);
    range.highest_member_ = *std::move(highest);
    return range;
  }
  return refuse(context, "ERR min or max not valid string range item");
}

RankRange SortedSetRange::in(const SortedSetRef& set) const {
  if (!set.exists()) return {};
  if (by_ == By::score) return between(set, lowest_score_, highest_score_);
  if (by_ == By::member) return between(set, lowest_member_, highest_member_);
  RankRange range = rank_range(first_rank_, last_rank_, set.size());
  if (reversed_ && range.count > 0) range.first = set.size() - range.first - range.count;
  return range;
}

std::optional<double> score_argument(CommandContext& context, size_t index,
                                     std::string_view error) {
  const auto score = parse_double(context.args[index]);
  if (!score) context.reply.error(error);
  return score;
}

ScoredReply::ScoredReply(ReplyWriter& reply, size_t count, bool with_scores, Pairs pairs)
    : reply_(reply),
      with_scores_(with_scores),
      nested_(with_scores && (reply.resp3() || pairs == Pairs::always)) {
  reply.array(with_scores_ && !nested_ ? 2 * count : count);
}

void ScoredReply::add(std::string_view member, double score) {
  if (nested_) reply_.array(2);
  reply_.bulk(member);
  if (with_scores_) reply_.double_(score);
}

}  // namespace quorate::redis
