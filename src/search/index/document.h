// A Document is what an index knows of one key (its forward index). It lets the index remove the
// key's postings, and lets a query test the key without reading it. Thread: the shard's.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "search/index/term_dictionary.h"

namespace quorate::redis::search {

struct Document {
  struct Occurrence {
    Term* term = nullptr;
    uint32_t posting = 0;        // the position of this document in the term's list
    uint32_t positions_end = 0;  // Its positions follow those of the previous occurrence.
  };

  std::string key;
  uint16_t slot = 0;
  bool is_live = false;
  float score = 1;                  // It multiplies the score of each match.
  uint64_t digest = 0;              // This is a hash of the indexed values.
  uint64_t expiry_ms = 0;           // KeyReader::expiry_ms()
  std::vector<Occurrence> terms;    // sorted by the address of the term
  std::vector<uint32_t> positions;  // These are the word positions in all TEXT fields.
  std::vector<std::pair<FieldId, double>> numbers;
  std::vector<std::pair<FieldId, std::string>> sort_texts;  // Only SORTABLE fields have one.

  // Returns the index of the term in `terms`, or the size of `terms`.
  size_t find(const Term* term) const {
    const auto at = std::ranges::lower_bound(terms, term, {}, [](const Occurrence& each) {
      return static_cast<const Term*>(each.term);
    });
    return at != terms.end() && at->term == term ? static_cast<size_t>(at - terms.begin())
                                                 : terms.size();
  }
  // The ascending positions of terms[i]. A tag has none.
  std::span<const uint32_t> positions_of(size_t i) const {
    const uint32_t begin = i == 0 ? 0 : terms[i - 1].positions_end;
    return std::span(positions).subspan(begin, terms[i].positions_end - begin);
  }
};

}  // namespace quorate::redis::search
