// NumberIndex orders the numbers of one NUMERIC or GEO field. It counts the numbers of a range in
// logarithmic time, so a query can start with its most selective clause. Thread: the shard's.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>

#include "search/base/pace.h"
#include "search/vector/record_array.h"

namespace quorate::redis::search {

struct NumberRange {
  double least = 0, most = 0;

  bool contains(double number) const { return number >= least && number <= most; }
};

class NumberIndex {
 public:
  NumberIndex();
  ~NumberIndex();
  NumberIndex(const NumberIndex&) = delete;
  NumberIndex& operator=(const NumberIndex&) = delete;

  // Both are idempotent. REQUIRES: the number is not NaN.
  void add(double number, DocumentId id);
  void remove(double number, DocumentId id);
  void dispose(Pace& pace);

  size_t count(const NumberRange& range) const;
  void visit(const NumberRange& range, const std::function<void(DocumentId)>& visit) const;
  size_t memory_bytes() const;

 private:
  struct Tree;

  std::unique_ptr<Tree> tree_;
};

}  // namespace quorate::redis::search
