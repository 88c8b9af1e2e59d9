#include "quorate/storage/store/element_prefetch.h"

#include "quorate/storage/table/table_run.h"

namespace quorate::storage {

void ElementPrefetch::add(const Entry* entry, std::string_view name) {
  const Collection* const elements = entry == nullptr ? nullptr : entry->collection();
  if (elements == nullptr) return;
  boost::container::small_vector<char, 64> id{static_cast<char>(elements->type())};
  id.insert(id.end(), name.begin(), name.end());
  const auto search = elements->tree().search_for({id.data(), id.size()});
  if (search) searches_.push_back({*search});
}

void ElementPrefetch::run() {
  if (searches_.size() > 1) {  // else there is nothing to overlap with
    constexpr int kNumbersLines = 1 + sizeof(ElementBranch::low) / 64;
    for (const Search& search : searches_) prefetch_lines(search.branch, kNumbersLines);
    for (Search& search : searches_) {
      search.child = search.branch->child_for(search.number);
      prefetch_lines(&search.branch->at[search.child], 1);
    }
    for (const Search& search : searches_) prefetch_lines(search.leaf(), 1);
    for (const Search& search : searches_) search.leaf()->prefetch_slots();
    for (const Search& search : searches_) search.leaf()->prefetch_element(search.tag);
  }
  searches_.clear();
}

}  // namespace quorate::storage
