// The TDIGEST.* commands.
#include <algorithm>
#include <charconv>
#include <cmath>
#include <limits>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/engine/read_key.h"
#include "quorate/protocol/table/spec_parts.h"

#include "types/sketch_type.h"
#include "types/t_digest/t_digest_ref.h"
#include "types/t_digest/t_digest_type.h"

namespace quorate::redis {
namespace {

constexpr double kNoEstimate = std::numeric_limits<double>::quiet_NaN();
constexpr double kBeyondAllValues = std::numeric_limits<double>::infinity();

void fail_digest(CommandContext& context, std::string_view reason) {
  context.reply.error(std::string("ERR T-Digest: ").append(reason));
}

// Returns nothing after an error reply, as do the parsers below.
std::optional<TDigestRef> existing_digest(CommandContext& context, const coordinator::KeyRef& key) {
  auto digest = ref_to<TDigestRef>(context, key);
  if (!digest || digest->exists()) return digest;
  fail_digest(context, "key does not exist");
  return std::nullopt;
}

// Makes a command handler of a function that reads the digest of the command's key.
template <void (&Run)(CommandContext&, const TDigest&)>
void with_digest(CommandContext& context) {
  if (auto digest = existing_digest(context, read_key(context, 0)))
    Run(context, digest->combined());
}

std::optional<std::vector<double>> digest_numbers(CommandContext& context, Args texts,
                                                  std::string_view name) {
  std::vector<double> numbers(texts.size());
  for (size_t i = 0; i < texts.size(); ++i) {
    const char* const end = texts[i].data() + texts[i].size();
    const auto [stop, error] = std::from_chars(texts[i].data(), end, numbers[i]);
    if (error != std::errc() || stop != end) {
      // The slower parser knows the other spellings, such as "+1", but rounds twice.
      const long double wide = parse_float(texts[i]).value_or(kNoEstimate);
      const bool overflows =
          std::isfinite(wide) && std::abs(wide) > std::numeric_limits<double>::max();
      numbers[i] = overflows ? kNoEstimate : static_cast<double>(wide);
    }
    if (std::isnan(numbers[i])) {
      fail_digest(context, std::string("error parsing ").append(name));
      return std::nullopt;
    }
  }
  return numbers;
}

std::optional<uint64_t> compression_argument(CommandContext& context, size_t at) {
  const auto compression = object::parse_integer(context.args[at]);
  if (!compression) {
    fail_digest(context, "error parsing compression parameter");
  } else if (*compression <= 0) {
    fail_digest(context, "compression parameter needs to be a positive integer");
  } else if (std::cmp_greater(*compression, TDigest::kCompressionMax)) {
    fail_digest(context, "compression parameter must be at most 100000");
  } else {
    return static_cast<uint64_t>(*compression);
  }
  return std::nullopt;
}

// ---- writing

void tdigest_create_command(CommandContext& context) {
  const Args args = context.args;
  if (args.size() != 2 && args.size() != 4) return reply_wrong_arity(context);
  auto stored = open_as<TDigestRef>(context);
  if (!stored) return;
  if (stored->exists()) return fail_digest(context, "key already exists");
  TDigest empty;
  if (args.size() == 4) {
    if (!same_name(args[2], "COMPRESSION")) return fail_digest(context, "wrong keyword");
    const auto compression = compression_argument(context, 3);
    if (!compression) return;
    empty.compression = *compression;
  }
  stored->assign(empty);
  context.reply.ok();
}

void tdigest_reset_command(CommandContext& context) {
  auto stored = existing_digest(context, context.open(0));
  if (!stored) return;
  stored->assign({stored->compression()});
  context.reply.ok();
}

void tdigest_add_command(CommandContext& context) {
  auto stored = existing_digest(context, context.open(0));
  if (!stored) return;
  const auto values = digest_numbers(context, context.args.subspan(2), "val parameter");
  if (!values) return;
  if (std::ranges::any_of(*values, [](double value) { return std::isinf(value); }))
    return fail_digest(context, "val parameter needs to be a finite number");
  stored->add(*values);
  context.reply.ok();
}

// Returns the observations of all sources, with the highest of their compressions.
std::optional<TDigest> merged_sources(CommandContext& context) {
  constexpr size_t kReadBytesMax = size_t{32} << 20;
  TDigest sum{0};
  size_t read_bytes = 0;
  for (size_t i = 1; i < context.keys.size(); ++i) {
    auto source = existing_digest(context, read_key(context, i));
    if (!source) return std::nullopt;
    read_bytes += source->stored_bytes();
    if (read_bytes > kReadBytesMax) {
      fail_digest(context, "the sources exceed 32 MiB");
      return std::nullopt;
    }
    sum.compression = std::max(sum.compression, source->compression());
    sum.add(source->combined());
  }
  return sum;
}

void tdigest_merge_command(CommandContext& context) {
  constexpr double kExactWeightMax = 0x1p53;
  const Args args = context.args;
  const auto sources = object::parse_integer(args[2]);
  if (!sources) return fail_digest(context, "error parsing numkeys");
  if (*sources <= 0) return fail_digest(context, "numkeys needs to be a positive integer");
  if (context.keys.size() != static_cast<size_t>(*sources) + 1) return reply_wrong_arity(context);
  std::optional<uint64_t> compression;
  bool overrides = false;
  for (size_t at = 2 + context.keys.size(); at < args.size(); ++at) {
    if (same_name(args[at], "OVERRIDE")) {
      overrides = true;
      continue;
    }
    if (!same_name(args[at], "COMPRESSION")) return fail_digest(context, "wrong keyword");
    if (++at == args.size()) return reply_wrong_arity(context);
    compression = compression_argument(context, at);
    if (!compression) return;
  }
  auto target = open_as<TDigestRef>(context);
  if (!target) return;
  auto sum = merged_sources(context);
  if (!sum) return;
  const bool adds = target->exists() && !overrides;
  if (sum->weight() + (adds ? target->combined().weight() : 0) > kExactWeightMax)
    return fail_digest(context, "overflow detected");
  sum->compression = compression.value_or(adds ? target->compression() : sum->compression);
  if (adds) {
    target->merge(*std::move(sum));
  } else {
    sum->compress();
    target->assign(*sum);
  }
  context.reply.ok();
}

// ---- reading

template <double TDigest::* Bound>
void tdigest_bound_command(CommandContext& context, const TDigest& digest) {
  context.reply.double_(digest.centroids.empty() ? kNoEstimate : digest.*Bound);
}

// Redis 8.8 estimates no quantile, fraction or mean from a single observation.
bool has_estimates(double observations) { return observations > 1; }

bool are_fractions(const std::vector<double>& numbers) {
  return std::ranges::all_of(numbers, [](double number) { return number >= 0 && number <= 1; });
}

void tdigest_quantile_command(CommandContext& context, const TDigest& digest) {
  const auto quantiles = digest_numbers(context, context.args.subspan(2), "quantile");
  if (!quantiles) return;
  if (!are_fractions(*quantiles)) return fail_digest(context, "quantile should be in [0,1]");
  const Distribution distribution(digest);
  const double count = distribution.observations();
  context.reply.array(quantiles->size());
  for (const double quantile : *quantiles)
    context.reply.double_(has_estimates(count) ? distribution.value_at(quantile * count)
                                               : kNoEstimate);
}

void tdigest_cdf_command(CommandContext& context, const TDigest& digest) {
  const auto values = digest_numbers(context, context.args.subspan(2), "cdf");
  if (!values) return;
  const Distribution distribution(digest);
  const double count = distribution.observations();
  context.reply.array(values->size());
  for (const double value : *values)
    context.reply.double_(has_estimates(count) ? distribution.rank_of(value) / count : kNoEstimate);
}

enum class RankFrom : uint8_t { lowest, highest };

template <RankFrom From>
void tdigest_rank_command(CommandContext& context, const TDigest& digest) {
  constexpr int64_t kDigestIsEmpty = -2, kBeforeAllValues = -1;
  const auto values = digest_numbers(context, context.args.subspan(2), "value");
  if (!values) return;
  const Distribution distribution(digest);
  const double count = distribution.observations();
  context.reply.array(values->size());
  for (const double value : *values) {
    if (count == 0) {
      context.reply.integer(kDigestIsEmpty);
    } else if (From == RankFrom::lowest ? value < digest.min : value > digest.max) {
      context.reply.integer(kBeforeAllValues);
    } else {
      const double below = distribution.rank_of(value);
      const double rank = From == RankFrom::lowest ? below : count - below;
      context.reply.integer(static_cast<int64_t>(std::ceil(rank - 0.5)));
    }
  }
}

template <RankFrom From>
void tdigest_byrank_command(CommandContext& context, const TDigest& digest) {
  std::vector<double> ranks;
  for (const std::string_view text : context.args.subspan(2)) {
    const auto rank = object::parse_integer(text);
    if (!rank) return fail_digest(context, "error parsing rank");
    if (*rank < 0) return fail_digest(context, "rank needs to be non negative");
    ranks.push_back(static_cast<double>(*rank));
  }
  const Distribution distribution(digest);
  const double count = distribution.observations();
  context.reply.array(ranks.size());
  for (const double rank : ranks) {
    if (count == 0) {
      context.reply.double_(kNoEstimate);
    } else if (rank >= count) {
      context.reply.double_(From == RankFrom::lowest ? kBeyondAllValues : -kBeyondAllValues);
    } else {
      context.reply.double_(
          distribution.value_at(From == RankFrom::lowest ? rank : count - 1 - rank));
    }
  }
}

void tdigest_trimmed_mean_command(CommandContext& context, const TDigest& digest) {
  const auto low = digest_numbers(context, context.args.subspan(2, 1), "low_cut_percentile");
  if (!low) return;
  const auto high = digest_numbers(context, context.args.subspan(3, 1), "high_cut_percentile");
  if (!high) return;
  if (!are_fractions(*low) || !are_fractions(*high))
    return fail_digest(context, "low_cut_percentile and high_cut_percentile should be in [0,1]");
  if (low->front() >= high->front())
    return fail_digest(context, "low_cut_percentile should be lower than high_cut_percentile");
  const double count = digest.weight();
  const double from = std::floor(low->front() * count), until = std::ceil(high->front() * count);
  context.reply.double_(has_estimates(count) && from < until
                            ? mean_between(digest.centroids, from, until)
                            : kNoEstimate);
}

// A read merges all values, so none is reported as unmerged. The memory is what Redis would take.
void tdigest_info_command(CommandContext& context, const TDigest& digest) {
  constexpr uint64_t kOverheadBytes = 80;
  const auto weight = static_cast<uint64_t>(digest.weight());
  context.reply.map(9);
  reply_named_numbers(context.reply,
                      {{"Compression", digest.compression},
                       {"Capacity", digest.capacity()},
                       {"Merged nodes", digest.centroids.size()},
                       {"Unmerged nodes", 0},
                       {"Merged weight", weight},
                       {"Unmerged weight", 0},
                       {"Observations", weight},
                       {"Total compressions", 0},
                       {"Memory usage", kOverheadBytes + digest.capacity() * sizeof(Centroid)}});
}

// ---- the table's entries

constexpr Bits kReadsDigest = command_flag::kReadonly;
constexpr Bits kDigestRead = acl_category::kTDigest | acl_category::kRead;
constexpr Bits kDigestWrite = acl_category::kTDigest | acl_category::kWrite;
constexpr CommandOptions kFastDigestRead{.categories = kDigestRead | acl_category::kFast};
constexpr CommandOptions kFastDigestWrite{.categories = kDigestWrite | acl_category::kFast};
constexpr std::string_view kOverCentroids = "O(C*log(C)) for a compression of C.";

constexpr KeySpec kMergedDigestKeys[] = {
    {.flags = key_flag::kRw},
    {.flags = key_flag::kRo, .index = 2, .find = KeySpec::Find::keynum},
};

constexpr CommandSpec kDigestCommands[] = {
    CommandSpec("tdigest.add", -3, kGrowsSketch, kSketchChanged, &tdigest_add_command,
                "key value:double*", "2.4.0",
                "O(log(C)) per value on average, for a compression of C.",
                "Records observations in a t-digest.", {.categories = kDigestWrite}),
    CommandSpec("tdigest.byrank", -3, kReadsDigest, kKeyExamined,
                &with_digest<tdigest_byrank_command<RankFrom::lowest>>, "key rank:integer*",
                "2.4.0", kOverCentroids,
                "Estimates the values at given ranks, counted from the lowest.", kFastDigestRead),
    CommandSpec("tdigest.byrevrank", -3, kReadsDigest, kKeyExamined,
                &with_digest<tdigest_byrank_command<RankFrom::highest>>,
                "key reverse_rank:integer*", "2.4.0", kOverCentroids,
                "Estimates the values at given ranks, counted from the highest.", kFastDigestRead),
    CommandSpec("tdigest.cdf", -3, kReadsDigest, kKeyExamined, &with_digest<tdigest_cdf_command>,
                "key value:double*", "2.4.0", kOverCentroids,
                "Estimates which fraction of the observations lies below given values.",
                kFastDigestRead),
    CommandSpec("tdigest.create", -2, kGrowsSketch | command_flag::kConstantTime, kSketchChanged,
                &tdigest_create_command, "key COMPRESSION=compression:integer?", "2.4.0", "O(1)",
                "Sets up an empty t-digest.", kFastDigestWrite),
    CommandSpec("tdigest.info", 2, kReadsDigest, kKeyExamined, &with_digest<tdigest_info_command>,
                "key", "2.4.0", kOverCentroids,
                "Reports a t-digest's compression, centroids and observations.", kFastDigestRead),
    CommandSpec("tdigest.max", 2, kReadsDigest, kKeyExamined,
                &with_digest<tdigest_bound_command<&TDigest::max>>, "key", "2.4.0", kOverCentroids,
                "Gives the highest value that a t-digest has observed.", kFastDigestRead),
    CommandSpec("tdigest.merge", -4, kGrowsSketch, kMergedDigestKeys, &tdigest_merge_command,
                "destination-key:key numkeys:integer source-key:key* "
                "COMPRESSION=compression:integer? OVERRIDE?",
                "2.4.0", "O(N*log(N)) for N centroids in all digests together.",
                "Gives a t-digest the observations of others.", {.categories = kDigestWrite}),
    CommandSpec("tdigest.min", 2, kReadsDigest, kKeyExamined,
                &with_digest<tdigest_bound_command<&TDigest::min>>, "key", "2.4.0", kOverCentroids,
                "Gives the lowest value that a t-digest has observed.", kFastDigestRead),
    CommandSpec("tdigest.quantile", -3, kReadsDigest, kKeyExamined,
                &with_digest<tdigest_quantile_command>, "key quantile:double*", "2.4.0",
                kOverCentroids,
                "Estimates the values below which given fractions of the observations lie.",
                kFastDigestRead),
    CommandSpec("tdigest.rank", -3, kReadsDigest, kKeyExamined,
                &with_digest<tdigest_rank_command<RankFrom::lowest>>, "key value:double*", "2.4.0",
                kOverCentroids, "Estimates how many observations lie below given values.",
                kFastDigestRead),
    CommandSpec("tdigest.reset", 2, kGrowsSketch | command_flag::kConstantTime, kSketchChanged,
                &tdigest_reset_command, "key", "2.4.0", "O(1)",
                "Discards a t-digest's observations and keeps its compression.", kFastDigestWrite),
    CommandSpec("tdigest.revrank", -3, kReadsDigest, kKeyExamined,
                &with_digest<tdigest_rank_command<RankFrom::highest>>, "key value:double*", "2.4.0",
                kOverCentroids, "Estimates how many observations lie above given values.",
                kFastDigestRead),
    CommandSpec("tdigest.trimmed_mean", 4, kReadsDigest, kKeyExamined,
                &with_digest<tdigest_trimmed_mean_command>,
                "key low_cut_quantile:double high_cut_quantile:double", "2.4.0", kOverCentroids,
                "Estimates the mean of the observations between two quantiles.",
                {.categories = kDigestRead}),
};

}  // namespace

ConstList<CommandSpec> t_digest_commands() { return kDigestCommands; }

}  // namespace quorate::redis
