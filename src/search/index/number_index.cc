#include "search/index/number_index.h"

#include <boost/multi_index/identity.hpp>
#include <boost/multi_index/ranked_index.hpp>
#include <boost/multi_index_container.hpp>
#include <cstdint>
#include <utility>

namespace quorate::redis::search {

using NumberEntry = std::pair<double, DocumentId>;

struct NumberIndex::Tree {
  boost::multi_index_container<NumberEntry,
                               boost::multi_index::indexed_by<boost::multi_index::ranked_unique<
                                   boost::multi_index::identity<NumberEntry>>>>
      entries;
};

NumberIndex::NumberIndex() : tree_(std::make_unique<Tree>()) {}
NumberIndex::~NumberIndex() = default;

void NumberIndex::add(double number, DocumentId id) { tree_->entries.insert({number, id}); }

void NumberIndex::remove(double number, DocumentId id) {
  tree_->entries.erase(NumberEntry(number, id));
}

void NumberIndex::dispose(Pace& pace) {
  for (auto& entries = tree_->entries; !entries.empty(); pace.step())
    entries.erase(entries.begin());
}

size_t NumberIndex::count(const NumberRange& range) const {
  if (range.least > range.most) return 0;
  return tree_->entries.upper_bound_rank(NumberEntry(range.most, UINT32_MAX)) -
         tree_->entries.lower_bound_rank(NumberEntry(range.least, 0));
}

void NumberIndex::visit(const NumberRange& range,
                        const std::function<void(DocumentId)>& visit) const {
  const auto& entries = tree_->entries;
  auto at = entries.lower_bound(NumberEntry(range.least, 0));
  for (; at != entries.end() && at->first <= range.most; ++at) visit(at->second);
}

size_t NumberIndex::memory_bytes() const {
  constexpr size_t kNodeBytes = 48;
  return tree_->entries.size() * kNodeBytes;
}

}  // namespace quorate::redis::search
