// RowOptions parses what FT.AGGREGATE and FT.HYBRID do with their matches: LOAD and the steps of
// the pipeline. From these it derives the values that the shards must return.
//
// It views the arguments that it has parsed. Errors: Refusal. Thread: one at a time.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "search/aggregate/pipeline.h"
#include "search/query/selection.h"

namespace quorate::redis::search {

class RowOptions {
 public:
  explicit RowOptions(Pipeline& pipeline) : pipeline_(pipeline) {}

  // Consumes one option. Returns false if the next argument begins none.
  bool parse(ArgumentReader& in);
  void load(std::string_view property) { loaded_.emplace_back(property, property); }
  bool has_loads() const { return loads_all_ || !loaded_.empty(); }

  // Adds the loaded values and the inputs of the pipeline. REQUIRES: the selection has its query.
  void add_columns(const Definition& definition, Selection& selection) const;
  // Removes the columns that would be read from the keys although no step needs them. Returns
  // whether there were any.
  bool remove_unneeded_columns(Selection& selection) const;
  // Returns LOAD options that are equivalent to those that were parsed.
  std::vector<std::string> load_arguments() const;

 private:
  void add_input(const Definition& definition, const std::string& name, Selection& selection) const;

  Pipeline& pipeline_;
  std::vector<std::pair<std::string_view, std::string_view>> loaded_;  // identifiers and names
  bool loads_all_ = false;
};

}  // namespace quorate::redis::search
