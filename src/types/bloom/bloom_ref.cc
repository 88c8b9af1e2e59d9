#include "types/bloom/bloom_ref.h"

#include <algorithm>
#include <bit>
#include <boost/sort/pdqsort/pdqsort.hpp>
#include <utility>

#include "quorate/object/wire.h"
#include "quorate/protocol/resp/byte_order.h"

namespace quorate::redis {
namespace {

constexpr size_t kLayerRankBytes = 3, kLayerIdBytes = 7;

// Returns whether the bit was clear.
bool set_filter_bit(char& byte, uint64_t bit) {
  const char before = byte;
  byte |= static_cast<char>(1 << bit % 8);
  return byte != before;
}

}  // namespace

BloomRef::BloomRef(coordinator::KeySpace& space, const coordinator::KeyRef& key)
    : parts_(space, key, kType) {
  std::string scratch;
  const auto root = parts_.part({}, scratch);
  if (!root) return;
  object::ByteReader settings(*root);
  shape_ = {settings.varint(), settings.varint()};
  parts_.visit_prefixed("l", [this](std::string_view name, std::string_view payload) {
    object::ByteReader in(payload);
    if (name.size() == kLayerIdBytes) {
      const BloomLayer layer = BloomLayer::decode(in);
      if (in.ok()) open_layer(layer, std::string(name));
    } else if (exists() && name.starts_with(layers_.back().id)) {
      shape_.layers.back().items += in.varint();
    }
  });
}

void BloomRef::open_layer(const BloomLayer& layer, const std::string& id) {
  shape_.layers.push_back(layer);
  layers_.push_back({id, SparseBytes(parts_, 'p' + id)});
}

void BloomRef::append_layer(const BloomLayer& layer) {
  const std::string encoded = layer.encode();
  const uint64_t after_last =
      exists() ? big_endian(layers_.back().id.substr(0, kLayerRankBytes)) + 1 : 0;
  std::string id;
  append_big_endian(
      id, std::max(after_last, static_cast<uint64_t>(std::bit_width(layer.capacity)) << 16),
      kLayerRankBytes);
  append_big_endian(id, object::key_hash(encoded, 0), kLayerIdBytes - kLayerRankBytes);
  parts_.put('l' + id, encoded);
  open_layer(layer, id);
}

void BloomRef::create(const BloomShape& shape) {
  parts_.reset(wire::encode(std::pair(shape.options, shape.expansion)));
  shape_ = {shape.options, shape.expansion};
  for (const BloomLayer& layer : shape.layers) append_layer(layer);
}

bool BloomRef::contains(const BloomHash& hash, size_t layers) {
  for (size_t i = layers; i-- > 0;) {
    const BloomLayer& layer = shape_.layers[i];
    bool has_all = true;
    for (uint64_t number = 0; has_all && number < layer.hashes; ++number) {
      const uint64_t bit = hash.bit(layer, number);
      has_all = (layers_[i].bits.read(bit / 8).front() >> bit % 8 & 1) != 0;
    }
    if (has_all) return true;
  }
  return false;
}

BloomRef::Added BloomRef::grow(size_t bytes_max) {
  if (!shape_.scales() || shape_.expansion == 0) return Added::filter_is_full;
  const BloomLayer& last = shape_.layers.back();
  const auto next = BloomLayer::sized_for(last.capacity * shape_.expansion, last.error_rate / 2);
  if (!next.is_valid() || shape_.bytes() + next.bytes() > bytes_max)
    return Added::filter_is_too_large;
  append_layer(next);
  return Added::yes;
}

std::vector<BloomRef::Added> BloomRef::add(std::span<const std::string_view> items,
                                           size_t bytes_max) {
  constexpr uint64_t kBitsPerBatch = 4'000'000;
  std::vector<Added> results;
  results.reserve(items.size());
  while (results.size() < items.size()) {
    const auto rest = items.subspan(results.size());
    if (const BloomLayer& last = shape_.layers.back(); last.items < last.capacity) {
      const uint64_t count = std::min<uint64_t>(
          {rest.size(), last.capacity - last.items, kBitsPerBatch / last.hashes});
      add_to_last_layer(rest.first(count), results);
    } else if (contains(rest[0])) {
      results.push_back(Added::was_present);
    } else if (const Added grown = grow(bytes_max); grown != Added::yes) {
      results.push_back(grown);
      break;
    }
  }
  return results;
}

// Setting the bits in ascending order reads and writes each piece once. An item is new if it is the
// first to set some bit, so the results are those of adding one item after the other.
void BloomRef::add_to_last_layer(std::span<const std::string_view> items,
                                 std::vector<Added>& results) {
  const BloomLayer& layer = shape_.layers.back();
  std::vector<uint64_t> probes;  // a bit's number above the number of its item
  probes.reserve(items.size() * layer.hashes);
  for (size_t i = 0; i < items.size(); ++i) {
    const BloomHash hash(shape_, items[i]);
    if (contains(hash, layers_.size() - 1)) continue;
    for (uint64_t number = 0; number < layer.hashes; ++number)
      probes.push_back(hash.bit(layer, number) << 32 | i);
  }
  boost::sort::pdqsort_branchless(probes.begin(), probes.end());
  results.resize(results.size() + items.size(), Added::was_present);
  const std::span<Added> own = std::span(results).last(items.size());
  layers_.back().bits.flush();
  parts_.update_together([&] {
    set_probed_bits(probes, own);
    count_items(static_cast<uint64_t>(std::ranges::count(own, Added::yes)));
  });
}

void BloomRef::set_probed_bits(std::span<const uint64_t> probes, std::span<Added> results) {
  constexpr size_t kBitsPerPiece = 8 * SparseBytes::kPieceBytes;
  for (auto probe = probes.begin(); probe != probes.end();) {
    const size_t number = (*probe >> 32) / kBitsPerPiece;
    layers_.back().bits.update(number, [&](SparseBytes::Piece& piece) {
      bool has_changed = false;
      for (; probe != probes.end() && (*probe >> 32) / kBitsPerPiece == number; ++probe) {
        const size_t bit = (*probe >> 32) % kBitsPerPiece;
        if (!set_filter_bit(piece[bit / 8], bit)) continue;
        results[static_cast<uint32_t>(*probe)] = Added::yes;
        has_changed = true;
      }
      return has_changed;
    });
  }
}

void BloomRef::set_bits(const BloomHash& hash) {
  const BloomLayer& layer = shape_.layers.back();
  SparseBytes& bits = layers_.back().bits;
  for (uint64_t number = 0; number < layer.hashes; ++number) {
    const uint64_t bit = hash.bit(layer, number);
    char byte = bits.read(bit / 8).front();
    if (set_filter_bit(byte, bit)) *bits.change(bit / 8) = byte;
  }
}

void BloomRef::count_items(uint64_t added) {
  if (added == 0) return;
  shape_.layers.back().items += added;
  std::string name = 'l' + layers_.back().id;
  append_sortable(name, counting_writer(parts_.space()));
  parts_.update(name, [added](std::string_view before) {
    return wire::encode(object::ByteReader(before).varint() + added);
  });
}

}  // namespace quorate::redis
