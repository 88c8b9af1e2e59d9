// Builds the commands that send the changes of a Bloom filter to Redis replicas.
//
// BF.LOADCHUNK overwrites the changed pieces. No command sets the number of items, which decides
// when the filter grows, and the added items are not known here. So the replica gets as many
// *placeholder* items, and further chunks then clear their bits again.
#include <any>
#include <string>
#include <vector>

#include "quorate/psync/master/replica_ops.h"

#include "types/bloom/bloom_ref.h"
#include "types/bloom/bloom_type.h"
#include "types/module_type.h"

namespace quorate::redis {
namespace {

void save_replica_shape(KeyChanges& changes, coordinator::KeySpace& space,
                        const coordinator::KeyRef& key, std::string_view /*element_id*/) {
  if (!changes.replica_state.has_value()) changes.replica_state = BloomRef(space, key).shape();
}

// Returns how many items the last layer has gained, or nothing if the shapes differ otherwise.
std::optional<uint64_t> items_gained(BloomShape before, const BloomShape& now) {
  if (before.layers.empty() || now.layers.empty()) return std::nullopt;
  const BloomLayer& last = now.layers.back();
  const uint64_t had = std::exchange(before.layers.back().items, last.items);
  if (had > last.items || last.items > last.capacity || before.header() != now.header())
    return std::nullopt;
  return last.items - had;
}

void write_chunk(const ReplicaCopy& copy, BloomRef& filter, size_t layer, size_t piece) {
  const auto& layers = filter.shape().layers;
  const size_t offset = piece * SparseBytes::kPieceBytes;
  const std::string_view bits =
      filter.bits_of(layer).read(offset).substr(0, layers[layer].bytes() - offset);
  size_t cursor = 1 + offset + bits.size();
  for (size_t i = 0; i < layer; ++i) cursor += layers[i].bytes();
  copy.to.add({"BF.LOADCHUNK", copy.name, std::to_string(cursor), bits});
}

bool write_filter_changes(const ReplicaCopy& copy, const KeyChanges& changes,
                          const TransferCursor* /*until*/) {
  constexpr size_t kSentBytesPerChange = 3 * SparseBytes::kPieceBytes, kAttemptsPerPlaceholder = 64;
  BloomRef filter(copy.space, copy.key), replica(copy.space, copy.key);
  const auto* const before = std::any_cast<BloomShape>(&changes.replica_state);
  const auto gained = before == nullptr ? std::nullopt : items_gained(*before, filter.shape());
  if (!gained || (changes.elements.size() + *gained) * kSentBytesPerChange > filter.shape().bytes())
    return false;
  std::vector<std::string> placeholders;
  for (size_t attempt = 0; placeholders.size() < *gained; ++attempt) {
    if (attempt == kAttemptsPerPlaceholder * *gained) return false;
    std::string item = "quorate:" + std::to_string(attempt);
    if (replica.contains(item)) continue;
    replica.set_bits(BloomHash(replica.shape(), item));
    placeholders.push_back(std::move(item));
  }
  const size_t last = filter.shape().layers.size() - 1;
  for (size_t layer = 0; layer <= last; ++layer) {
    const std::string prefix = static_cast<char>(BloomRef::kType) + filter.bits_of(layer).prefix();
    for (auto at = changes.elements.lower_bound(prefix);
         at != changes.elements.end() && at->first.starts_with(prefix); ++at) {
      write_chunk(copy, filter, layer, big_endian(at->first.substr(prefix.size())));
    }
  }
  for (const std::string& item : placeholders) copy.to.add({"BF.ADD", copy.name, item});
  for (const size_t piece : replica.bits_of(last).changed()) write_chunk(copy, filter, last, piece);
  return true;
}

}  // namespace

constinit const ReplicaOps kBloomReplica =
    kModuleReplica<kBloomRdb, save_replica_shape, write_filter_changes>;

}  // namespace quorate::redis
