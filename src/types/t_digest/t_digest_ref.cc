#include "types/t_digest/t_digest_ref.h"

#include <algorithm>
#include <bit>
#include <string_view>
#include <utility>

#include "quorate/object/wire.h"
#include "quorate/protocol/resp/byte_order.h"

#include "types/sparse_bytes.h"

namespace quorate::redis {
namespace {

constexpr size_t kValuesPerPart = 16;
constexpr std::string_view kAfterAllNumbers = "\xff";

void append_double(std::string& bytes, double value) {
  object::ByteWriter(bytes).fixed64(std::bit_cast<uint64_t>(value));
}

double next_double(object::ByteReader& in) { return std::bit_cast<double>(in.fixed64()); }

}  // namespace

TDigestRef::TDigestRef(coordinator::KeySpace& space, const coordinator::KeyRef& key)
    : parts_(space, key, kType) {
  std::string scratch;
  compression_ = object::ByteReader(parts_.part({}, scratch).value_or("")).varint();
}

size_t TDigestRef::collect(const std::string& writer, TDigest& digest) {
  size_t parts = 0;
  parts_.visit_prefixed('c' + writer, [&](std::string_view /*name*/, std::string_view payload) {
    object::ByteReader in(payload);
    digest.min = std::min(digest.min, next_double(in));
    digest.max = std::max(digest.max, next_double(in));
    while (in.remaining() >= sizeof(Centroid))
      digest.centroids.push_back({next_double(in), next_double(in)});
    ++parts;
  });
  parts_.visit_prefixed('v' + writer, [&](std::string_view /*name*/, std::string_view payload) {
    for (object::ByteReader in(payload); in.remaining() != 0; ++parts) digest.add(next_double(in));
  });
  return parts;
}

// A single part is not compressed again, so a restored digest has the centroids of its dump.
TDigest TDigestRef::combined() {
  TDigest digest{compression_};
  if (collect({}, digest) > 1 || digest.centroids.size() >= digest.capacity()) digest.compress();
  return digest;
}

void TDigestRef::put_centroids(const std::string& writer, const TDigest& digest) {
  if (digest.centroids.empty()) return;
  std::string payload;
  append_double(payload, digest.min);
  append_double(payload, digest.max);
  for (const auto& [mean, weight] : digest.centroids) {
    append_double(payload, mean);
    append_double(payload, weight);
  }
  parts_.put('c' + writer, payload);
}

// All nodes assign to the same part, so that concurrent assignments do not add up.
void TDigestRef::assign(const TDigest& digest) {
  compression_ = digest.compression;
  parts_.reset(wire::encode(compression_));
  put_centroids(sortable_name({}, uint64_t{0}), digest);
}

void TDigestRef::merge(TDigest other) {
  if (std::exchange(compression_, other.compression) != other.compression)
    parts_.put({}, wire::encode(compression_));
  const std::string writer = sortable_name({}, counting_writer(parts_.space()));
  collect(writer, other);
  other.compress();
  const std::string from = 'v' + writer, until = from + std::string(kAfterAllNumbers);
  if (parts_.first_in(from, until)) parts_.remove_range(from, until);
  put_centroids(writer, other);
}

void TDigestRef::add(std::span<const double> values) {
  const std::string prefix = sortable_name("v", counting_writer(parts_.space()));
  const std::string_view last =
      parts_.name_at(parts_.rank_of(prefix + std::string(kAfterAllNumbers)) - 1);
  uint64_t number = last.starts_with(prefix) ? big_endian(last.substr(prefix.size())) : 0;
  if (number * kValuesPerPart + values.size() > 2 * (compression_ + kValuesPerPart)) {
    TDigest added{compression_};
    for (const double value : values) added.add(value);
    merge(std::move(added));
    return;
  }
  const auto fill_part = [&values](std::string_view before) {
    const size_t room = kValuesPerPart - std::min(before.size() / sizeof(double), kValuesPerPart);
    const size_t count = std::min(room, values.size());
    std::string payload(count == 0 ? "" : before);
    for (const double value : values.first(count)) append_double(payload, value);
    values = values.subspan(count);
    return payload;
  };
  parts_.update_together([&] {
    while (!values.empty()) {
      parts_.update(sortable_name(prefix, static_cast<uint32_t>(number++)), fill_part);
    }
  });
}

}  // namespace quorate::redis
