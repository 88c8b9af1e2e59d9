#include "quorate/dispatch/routing/gathered_reply.h"

#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

// Returns the number of elements if `bytes` is exactly one array of bulk strings.
std::optional<uint64_t> parse_bulk_array(std::string_view bytes, std::string_view* elements) {
  ReplyReader in(bytes);
  const uint64_t count = in.number('*');
  *elements = in.rest();
  for (uint64_t i = 0; in.ok() && i < count; ++i) in.bulk();
  if (!in.finished()) return std::nullopt;
  return count;
}

}  // namespace

bool GatheredReply::add(std::string_view part) {
  switch (how_) {
    case Gather::ok:
      return part == reply::kOk;
    case Gather::sum:
      return add_sum(part);
    case Gather::sums:
      return add_sums(part);
    case Gather::elements:
    case Gather::by_handler:
      return add_elements(part);
    case Gather::pick:
      return add_pick(part);
    case Gather::none:
    case Gather::pages:
      break;
  }
  return false;
}

bool GatheredReply::add_sum(std::string_view part) {
  ReplyReader in(part);
  const uint64_t value = in.number(':');
  if (!in.finished()) return false;
  sum_ += value;
  return true;
}

bool GatheredReply::add_sums(std::string_view part) {
  ReplyReader in(part);
  const uint64_t count = in.number('*');
  std::vector<uint64_t> values;
  for (uint64_t i = 0; in.ok() && i < count; ++i) values.push_back(in.number(':'));
  if (!in.finished()) return false;
  if (sums_.size() < values.size()) sums_.resize(values.size());
  for (size_t i = 0; i < values.size(); ++i) sums_[i] += values[i];
  return true;
}

bool GatheredReply::add_elements(std::string_view part) {
  std::string_view elements;
  const auto count = parse_bulk_array(part, &elements);
  if (!count) return false;
  count_ += *count;
  elements_.emplace_back(elements);
  return true;
}

// Merges one node's reply, a weight and a candidate, by weighted reservoir sampling: the candidate
// replaces `picked_` with the probability weight / (sum of all weights so far).
bool GatheredReply::add_pick(std::string_view part) {
  ReplyReader in(part);
  if (in.number('*') != 2) return false;
  const uint64_t weight = in.number(':');
  if (!in.ok()) return false;
  if (weight == 0) return in.rest() == reply::kNullBulk || in.rest() == reply::kNull3;
  const std::string_view candidate = in.bulk();
  if (!in.finished() || weight > INT64_MAX - sum_) return false;
  sum_ += weight;
  if (random_.below(sum_) < weight) picked_ = candidate;
  return true;
}

void GatheredReply::write(ReplyWriter& reply) const {
  switch (how_) {
    case Gather::ok:
      return reply.ok();
    case Gather::sum:
      return reply.integer(static_cast<int64_t>(sum_));
    case Gather::elements:
      reply.array(count_);
      for (const std::string& elements : elements_) reply.raw(elements);
      return;
    case Gather::pick:
      if (picked_) return reply.bulk(*picked_);
      return reply.null();
    case Gather::none:
    case Gather::sums:
    case Gather::pages:
    case Gather::by_handler:
      break;
  }
}

std::vector<std::string> GatheredReply::elements() const {
  std::vector<std::string> all;
  for (const std::string& of_part : elements_) {
    for (ReplyReader in(of_part); !in.rest().empty();) all.emplace_back(in.bulk());
  }
  return all;
}

std::optional<ScanPage> ScanPage::parse(std::string_view reply) {
  ReplyReader in(reply);
  if (in.number('*') != 2) return std::nullopt;
  const auto cursor = runtime::number_in(in.bulk());
  if (!cursor) return std::nullopt;
  ScanPage page;
  page.cursor = *cursor;
  const auto count = parse_bulk_array(in.rest(), &page.keys);
  if (!count) return std::nullopt;
  page.count = *count;
  return page;
}

}  // namespace quorate::redis
