#include "search/vector_set/set_index.h"

#include <algorithm>
#include <cmath>
#include <utility>

namespace quorate::redis::search {
namespace {

VectorOptions options_for_set(const VectorShape& shape, size_t ef_construction) {
  constexpr size_t kLinksMax = 64;  // With more, linking one vector would stall the shard.
  return {.type = shape.quantization == Quantization::none ? ComponentType::float32
                                                           : ComponentType::int8,
          .dimensions = shape.dimensions,
          .has_graph = true,
          .m = std::min<size_t>(shape.links, kLinksMax),
          .ef_construction = ef_construction,
          .is_binary = shape.quantization == Quantization::binary};
}

}  // namespace

SetIndex::SetIndex(const VectorShape& shape, size_t ef_construction)
    : shape_(shape), options_(options_for_set(shape, ef_construction)), vectors_(options_, 1) {}

size_t SetIndex::memory_bytes() const {
  constexpr size_t kNodeBytes = 80;
  return vectors_.memory_bytes() + (ids_.size() + dirty_.size()) * kNodeBytes + name_bytes_ +
         names_.capacity() * sizeof(std::string_view);
}

void SetIndex::mark(std::string_view id) {
  version_.reset();
  if (id.starts_with(VectorSetRef::kIdPrefix)) {
    dirty_.emplace(id.substr(VectorSetRef::kIdPrefix.size()));
  } else if (!storage::Collection::is_expiry(id)) {
    unverified_from_ = std::string();
  }
}

std::string SetIndex::blob_of(const Embedding& embedding) const {
  if (shape_.quantization != Quantization::none) return std::string(embedding.bytes);
  std::vector<double> components;
  for (const float component : direction_of(shape_, embedding))
    components.push_back(std::isfinite(component) ? component : 0);
  return encode_vector(options_.type, components).value();
}

void SetIndex::read(VectorSetRef& set, const std::string& name, Pace& pace) {
  constexpr size_t kStepsPerLookup = 16;
  pace.step(kStepsPerLookup);
  const auto element = set.find(name);
  auto known = ids_.find(name);
  if (element && known == ids_.end()) {
    if (free_ids_.empty()) {
      free_ids_.push_back(static_cast<DocumentId>(names_.size()));
      names_.emplace_back();
      has_attributes_.push_back(false);
    }
    known = ids_.emplace(name, free_ids_.back()).first;
    free_ids_.pop_back();
    names_[known->second] = known->first;
    name_bytes_ += name.size();
  }
  if (known == ids_.end()) return;
  if (has_attributes_[known->second]) --with_attributes_;
  has_attributes_[known->second] = element && !element->attributes.empty();
  if (has_attributes_[known->second]) ++with_attributes_;
  if (element) {
    vectors_.set(known->second, blob_of(element->embedding), pace);
  } else {
    vectors_.remove(known->second, pace);
    free_ids_.push_back(known->second);
    name_bytes_ -= name.size();
    ids_.erase(known);
  }
}

// Reads the next name that the set or the index has.
void SetIndex::verify_next(VectorSetRef& set, Pace& pace) {
  const std::string from = std::exchange(unverified_from_, std::nullopt).value_or("");
  std::optional<std::string> next;
  if (const auto known = ids_.lower_bound(from); known != ids_.end()) next = known->first;
  set.visit_from(from, [&](const VectorElement& element) {
    if (!next || element.name < *next) next = element.name;
    return false;
  });
  if (!next) return;
  read(set, *next, pace);
  unverified_from_ = *next + '\0';
}

bool SetIndex::advance(VectorSetRef& set, uint64_t version, Pace& pace) {
  if (!is_verified()) {
    verify_next(set, pace);
  } else if (!dirty_.empty()) {
    read(set, dirty_.extract(dirty_.begin()).value(), pace);
  } else if (expects_changes()) {
    version_ = version;
  } else if (backlog() != 0) {
    vectors_.link_next(pace);
  } else {
    return false;
  }
  return true;
}

void SetIndex::read_dirty(VectorSetRef& set) {
  Pace pace;
  for (const std::string& name : dirty_) read(set, name, pace);
}

std::vector<std::string_view> SetIndex::nearest(
    const Embedding& query, const VectorIndex::Wanted& wanted,
    const std::function<bool(std::string_view)>& passes) {
  Pace pace;
  const Probe probe = vectors_.probe_of(blob_of(query));
  const DocumentFilter filter = [&](DocumentId id) { return passes(names_[id]); };
  std::vector<std::string_view> names;
  for (const Neighbor& found : vectors_.find(probe, wanted, filter, pace))
    names.push_back(names_[found.id]);
  return names;
}

std::vector<coordinator::VectorGraphs::Links> SetIndex::links() {
  Pace pace;
  while (backlog() != 0) vectors_.link_next(pace);
  std::vector<uint32_t> ranks(names_.size());
  uint32_t rank = 0;
  for (const auto& [name, id] : ids_) ranks[id] = rank++;
  std::vector<coordinator::VectorGraphs::Links> all;
  for (const auto& [name, id] : ids_) {
    for (auto& level : all.emplace_back(vectors_.links(id))) {
      for (uint32_t& neighbor : level) neighbor = ranks[neighbor];
    }
  }
  return all;
}

void SetIndex::dispose(Pace& pace) {
  for (; !ids_.empty(); pace.step()) ids_.erase(ids_.begin());
  for (; !dirty_.empty(); pace.step()) dirty_.erase(dirty_.begin());
  vectors_.dispose(pace);
}

}  // namespace quorate::redis::search
