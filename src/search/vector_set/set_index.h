// SetIndex keeps a VectorIndex equal to the vectors of one vector set.
//
// A write only marks its element as dirty. After a change of the whole key, and at first, the index
// is *unverified*: it is compared with the set name by name, and answers no query until then.
// Commands use the index at any time, so no function may be suspended by its Pace.
// Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/types/vector_set/vector_set_ref.h"

#include "search/vector/vector_index.h"

namespace quorate::redis::search {

class SetIndex {
 public:
  SetIndex(const VectorShape& shape, size_t ef_construction);

  const VectorShape& shape() const { return shape_; }
  size_t memory_bytes() const;
  // The numbers of elements that wait to be read, and to be linked.
  size_t dirty() const { return dirty_.size(); }
  size_t backlog() const { return vectors_.backlog(); }
  bool is_verified() const { return !unverified_from_.has_value(); }

  // Notes that an element will be written. An empty id stands for the whole key.
  void mark(std::string_view id);
  // Whether the index has exactly this version of the key (KeySpace::version()).
  bool has_version(uint64_t version) const { return version_ == version; }
  // Whether it may have another version, because of marks.
  bool expects_changes() const { return !version_.has_value(); }

  // ---- REQUIRES: the set has shape()

  // Does the next step, and returns false if there is none. `version` is the key's.
  bool advance(VectorSetRef& set, uint64_t version, Pace& pace);
  // Reads the dirty elements, which stay dirty.
  void read_dirty(VectorSetRef& set);

  // ---- REQUIRES: is_verified(), and the dirty elements have been read

  // REQUIRES: the marked writes have happened, and cannot be undone.
  void clear_dirty() { dirty_.clear(); }
  size_t with_attributes() const { return with_attributes_; }
  // Returns the names of about the nearest elements that pass. They are valid until the next read.
  std::vector<std::string_view> nearest(const Embedding& query, const VectorIndex::Wanted& wanted,
                                        const std::function<bool(std::string_view)>& passes);
  // Links the backlog, and returns the graph in the form of VectorGraphs::links().
  std::vector<coordinator::VectorGraphs::Links> links();

  // Frees the memory in slices, and may be suspended. Only the destructor may follow.
  void dispose(Pace& pace);

 private:
  std::string blob_of(const Embedding& embedding) const;
  void read(VectorSetRef& set, const std::string& name, Pace& pace);
  void verify_next(VectorSetRef& set, Pace& pace);

  const VectorShape shape_;
  const VectorOptions options_;
  VectorIndex vectors_;
  std::map<std::string, DocumentId, std::less<>> ids_;
  std::vector<std::string_view> names_;  // These view the keys of `ids_`, by id.
  std::vector<DocumentId> free_ids_;
  std::vector<bool> has_attributes_;  // by id
  size_t name_bytes_ = 0, with_attributes_ = 0;
  std::set<std::string, std::less<>> dirty_;
  std::optional<std::string> unverified_from_ = std::string();
  std::optional<uint64_t> version_;
};

}  // namespace quorate::redis::search
