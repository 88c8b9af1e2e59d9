#include "types/time_series/series_root.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <iterator>

#include "quorate/object/codec.h"
#include "quorate/object/wire.h"
#include "quorate/protocol/table/command_table.h"

namespace quorate::redis::series {
namespace {

constexpr std::string_view kPolicyNames[] = {"", "block", "last", "first", "min", "max", "sum"};

void encode_rule(const Rule& rule, object::ByteWriter& out) {
  out.sized(rule.destination);
  out.byte(std::to_underlying(rule.aggregator));
  const Summary& of = rule.inherited;
  for (const uint64_t number :
       {rule.buckets.duration, rule.buckets.alignment, rule.since, of.valid, of.nans}) {
    out.varint(number);
  }
  if (of.valid == 0) return;
  for (const double number :
       {of.sum, static_cast<double>(of.squares), of.min, of.max, of.first.value, of.last.value}) {
    out.fixed64(std::bit_cast<uint64_t>(number));
  }
}

Rule decode_rule(object::ByteReader& in) {
  Rule rule{std::string(in.sized())};
  rule.aggregator = aggregator_numbered(in.byte()).value_or(Aggregator::min);
  rule.buckets.duration = std::clamp<uint64_t>(in.varint(), 1, kTimeMax);
  rule.buckets.alignment = std::min(in.varint(), kTimeMax);
  rule.since = in.varint();
  Summary& of = rule.inherited;
  of.valid = in.varint();
  of.nans = in.varint();
  if (of.valid == 0) return rule;
  double squares = 0;
  for (double* const number :
       {&of.sum, &squares, &of.min, &of.max, &of.first.value, &of.last.value}) {
    *number = std::bit_cast<double>(in.fixed64());
  }
  of.wide_sum = of.sum;
  of.squares = squares;
  return rule;
}

}  // namespace

std::optional<DuplicatePolicy> policy_named(std::string_view name) {
  for (size_t i = 1; i < std::size(kPolicyNames); ++i) {
    if (same_name(kPolicyNames[i], name)) return static_cast<DuplicatePolicy>(i);
  }
  return std::nullopt;
}

std::string_view name_of(DuplicatePolicy policy) {
  return kPolicyNames[std::to_underlying(policy)];
}

std::optional<double> resolve_duplicate(DuplicatePolicy policy, double older, double newer) {
  if (policy == DuplicatePolicy::last) return std::isnan(newer) ? older : newer;
  if (policy == DuplicatePolicy::first) return std::isnan(older) ? newer : older;
  if (std::isnan(older) != std::isnan(newer)) return std::nullopt;
  if (policy == DuplicatePolicy::min) return std::min(older, newer);
  if (policy == DuplicatePolicy::max) return std::max(older, newer);
  if (policy == DuplicatePolicy::sum) return older + newer;
  return std::nullopt;
}

std::vector<std::string> Root::links() const {
  std::vector<std::string> names;
  if (source) names.push_back(*source);
  for (const Rule& rule : rules) names.push_back(rule.destination);
  return names;
}

const Rule* Root::rule_for(std::string_view destination) const {
  const auto found = std::ranges::find(rules, destination, &Rule::destination);
  return found == rules.end() ? nullptr : &*found;
}

void Root::unlink(std::string_view name) {
  if (source == name) source.reset();
  std::erase_if(rules, [name](const Rule& rule) { return rule.destination == name; });
}

std::string Root::encode(std::string_view key) const {
  std::string bytes;
  object::ByteWriter out(bytes);
  out.varint(retention_ms);
  out.varint(chunk_bytes);
  out.byte(is_compressed ? 1 : 0);
  out.byte(std::to_underlying(policy));
  out.varint(ignored_time_ms);
  out.fixed64(std::bit_cast<uint64_t>(ignored_difference));
  if (!source && rules.empty()) return bytes;
  out.sized(key);
  out.byte(source ? 1 : 0);
  if (source) out.sized(*source);
  for (const Rule& rule : rules) encode_rule(rule, out);
  return bytes;
}

Root Root::decode(std::string_view bytes, std::string_view key) {
  object::ByteReader in(bytes);
  Root root;
  root.retention_ms = std::min(in.varint(), kTimeMax);
  if (const uint64_t size = in.varint(); is_chunk_size(size)) root.chunk_bytes = size;
  root.is_compressed = in.byte() != 0;
  root.policy = std::min(DuplicatePolicy{in.byte()}, DuplicatePolicy::sum);
  root.ignored_time_ms = std::min(in.varint(), kTimeMax);
  root.ignored_difference = std::bit_cast<double>(in.fixed64());
  if (in.remaining() == 0 || in.sized() != key) return root;
  if (in.byte() != 0) root.source = std::string(in.sized());
  while (in.remaining() != 0 && root.rules.size() < kRulesMax)
    root.rules.push_back(decode_rule(in));
  return root;
}

std::string encode_labels(const Labels& labels) { return wire::encode(wire::rest(labels)); }

Labels decode_labels(std::string_view bytes) {
  object::ByteReader in(bytes);
  return wire::read<wire::List<Labels::value_type>>(in).elements;
}

}  // namespace quorate::redis::series
