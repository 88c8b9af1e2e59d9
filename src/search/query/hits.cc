#include "search/query/hits.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <tuple>
#include <utility>

#include "quorate/object/codec.h"

namespace quorate::redis::search {
namespace {

constexpr const char* kMalformedPart = "ERR another node's search result is malformed";

void write_hit_value(object::ByteWriter& out, const Value& value) {
  out.byte(static_cast<uint8_t>(value.content.index()));
  if (value.number() != nullptr) out.fixed64(std::bit_cast<uint64_t>(*value.number()));
  if (value.string() != nullptr) out.sized(*value.string());
}

Value read_hit_value(object::ByteReader& in) {
  const uint8_t kind = in.byte();
  if (kind == 1) return {std::bit_cast<double>(in.fixed64())};
  if (kind == 2) return {std::string(in.sized())};
  if (kind != 0) in.reject();
  return {};
}

Hit read_hit(object::ByteReader& in) {
  Hit hit;
  hit.key = in.sized();
  hit.score = std::bit_cast<double>(in.fixed64());
  hit.distance = std::bit_cast<double>(in.fixed64());
  hit.sort_key = read_hit_value(in);
  for (uint64_t left = in.count(2); left > 0 && in.ok(); --left) {
    const std::string_view name = in.sized();
    hit.row.emplace_back(name, read_hit_value(in));
  }
  if (!in.ok() || std::isnan(hit.distance)) throw Refusal(kMalformedPart);
  return hit;
}

uint64_t read_part(std::string_view part, Pace& pace, const std::function<void(Hit)>& visit) {
  if (part.size() < sizeof(uint64_t)) throw Refusal(kMalformedPart);
  const size_t hit_bytes = part.size() - sizeof(uint64_t);
  for (object::ByteReader in(part.substr(0, hit_bytes)); in.remaining() != 0;) {
    const size_t before = in.remaining();
    Hit hit = read_hit(in);
    pace.step_bytes(4 * (before - in.remaining()));
    visit(std::move(hit));
  }
  return object::ByteReader(part.substr(hit_bytes)).fixed64();
}

bool is_normalized(const Selection& selection) {
  return selection.query.scorer == Scorer::bm25_normalized;
}

// Removes the highest score from the end of each part, and returns the highest of all.
double take_best_score(std::vector<std::string_view>& parts) {
  double best = 0;
  for (std::string_view& part : parts) {
    if (part.size() < sizeof best) throw Refusal(kMalformedPart);
    object::ByteReader in(part.substr(part.size() - sizeof best));
    best = std::max(best, std::bit_cast<double>(in.fixed64()));
    part.remove_suffix(sizeof best);
  }
  return best;
}

void divide_score(const Selection& selection, double best_score, Hit& hit) {
  hit.score = hit.score == best_score ? 1 : hit.score / best_score;
  for (const Column& column : selection.columns) {
    if (column.of == Column::Of::score) set_value(hit.row, column.name, {hit.score});
  }
}

}  // namespace

bool is_before(const Selection& selection, const Value& sort_key, std::string_view key,
               const Value& other_sort_key, std::string_view other_key) {
  const auto order =
      compare(sort_key, other_sort_key, selection.order && selection.order->descending);
  return std::is_eq(order) ? key < other_key : std::is_lt(order);
}

void append_hit(std::string& part, const Hit& hit) {
  object::ByteWriter out(part);
  out.sized(hit.key);
  out.fixed64(std::bit_cast<uint64_t>(hit.score));
  out.fixed64(std::bit_cast<uint64_t>(hit.distance));
  write_hit_value(out, hit.sort_key);
  out.varint(hit.row.size());
  for (const auto& [name, value] : hit.row) {
    out.sized(name);
    write_hit_value(out, value);
  }
}

void end_part(std::string& part, const Selection& selection, uint64_t matches, double best_score) {
  object::ByteWriter out(part);
  out.fixed64(matches);
  if (is_normalized(selection)) out.fixed64(std::bit_cast<uint64_t>(best_score));
}

uint64_t merge_parts(const Selection& selection, std::span<const std::string> parts, Pace& pace,
                     const std::function<void(Hit)>& visit) {
  std::vector<Hit> hits;
  const bool is_ordered = selection.wanted || selection.query.is_knn;
  std::vector<std::string_view> rests(parts.begin(), parts.end());
  const double best_score = is_normalized(selection) ? take_best_score(rests) : 0;
  const std::function<void(Hit)> take = [&](Hit hit) {
    if (best_score > 0) divide_score(selection, best_score, hit);
    if (!is_ordered) return visit(std::move(hit));
    hits.push_back(std::move(hit));
  };
  uint64_t matches = 0;
  for (const std::string_view part : rests) matches += read_part(part, pace, take);
  if (selection.query.is_knn) {
    matches = std::min<uint64_t>(matches, selection.query.vectors.back().wanted.count);
    std::ranges::sort(hits, [&](const Hit& one, const Hit& other) {
      pace.step();
      return std::tie(one.distance, one.key) < std::tie(other.distance, other.key);
    });
    hits.resize(std::min<size_t>(hits.size(), matches));
  }
  std::ranges::sort(hits, [&](const Hit& one, const Hit& other) {
    pace.step();
    return is_before(selection, one.sort_key, one.key, other.sort_key, other.key);
  });
  for (Hit& hit : hits) {
    visit(std::move(hit));
    pace.step();
  }
  return matches;
}

}  // namespace quorate::redis::search
