// Turns the changes of a vector set into commands for Redis replicas.
#include <any>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/psync/master/replica_ops.h"
#include "quorate/psync/remote/import_ops.h"
#include "quorate/types/vector_set/vector_set_ref.h"

#include "types/module_type.h"
#include "types/vector_set/vector_set_type.h"

namespace quorate::redis {
namespace {

// The hashes of the vectors that the replica has, by element. A vector that has not changed is not
// sent again, because Redis would link it again, and round it again.
using SentVectors = std::map<std::string, uint64_t, std::less<>>;

uint64_t hash_of_embedding(const Embedding& embedding) {
  const float sizes[] = {embedding.norm, embedding.scale};
  return hash_of(embedding.bytes, hash_of(bytes_of_floats(sizes)));
}

void save_sent_vector(KeyChanges& changes, coordinator::KeySpace& space,
                      const coordinator::KeyRef& key, std::string_view id) {
  if (!id.starts_with(VectorSetRef::kIdPrefix) || changes.replaces_root(VectorSetRef::kType))
    return;
  VectorSetRef set(space, key);
  const auto element = set.find(id.substr(VectorSetRef::kIdPrefix.size()));
  if (!element) return;
  auto* sent = std::any_cast<SentVectors>(&changes.replica_state);
  if (sent == nullptr) sent = &changes.replica_state.emplace<SentVectors>();
  sent->emplace(element->name, hash_of_embedding(element->embedding));
}

void write_vadd(const ReplicaCopy& copy, const VectorShape& shape, const VectorElement& element) {
  constexpr std::string_view kQuantizationOptions[] = {"NOQUANT", "Q8", "BIN"};
  const std::vector<float> vector = input_for(shape, element.embedding);
  const std::string dimensions = std::to_string(shape.dimensions);
  const std::string links = std::to_string(shape.links);
  std::vector<std::string_view> command{"VADD", copy.name};
  if (shape.input_dimensions != 0) command.insert(command.end(), {"REDUCE", dimensions});
  command.insert(command.end(), {"FP32", bytes_of_floats(vector), element.name, "M", links,
                                 kQuantizationOptions[static_cast<size_t>(shape.quantization)]});
  copy.to.add(command);
}

// Removals come last, so that the key is never empty in between.
bool write_vector_set_changes(const ReplicaCopy& copy, const KeyChanges& changes,
                              const TransferCursor* /*until*/) {
  if (changes.replaces_root(VectorSetRef::kType)) return false;
  VectorSetRef set(copy.space, copy.key);
  const auto* const sent = std::any_cast<SentVectors>(&changes.replica_state);
  std::vector<std::string_view> removed;
  for (const auto& [id, had] : changes.elements) {
    if (!id.starts_with(VectorSetRef::kIdPrefix)) continue;
    const std::string_view name = std::string_view(id).substr(VectorSetRef::kIdPrefix.size());
    const auto element = set.find(name);
    if (!element) {
      removed.push_back(name);
      continue;
    }
    const bool existed = sent != nullptr && sent->contains(name);
    if (!existed || changes.overlaps_copy ||
        sent->find(name)->second != hash_of_embedding(element->embedding)) {
      write_vadd(copy, set.shape(), *element);
    }
    if (existed || changes.overlaps_copy || !element->attributes.empty())
      copy.to.add({"VSETATTR", copy.name, name, element->attributes});
  }
  for (const std::string_view name : removed) copy.to.add({"VREM", copy.name, name});
  return true;
}

}  // namespace

constinit const ReplicaOps kVectorSetReplica =
    kModuleReplica<kVectorSetRdb, save_sent_vector, write_vector_set_changes>;

}  // namespace quorate::redis
