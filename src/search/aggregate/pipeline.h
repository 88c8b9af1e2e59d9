// A Pipeline has the steps of one FT.AGGREGATE: APPLY, FILTER, GROUPBY, SORTBY and LIMIT.
//
// Rows stream through it, and only GROUPBY, SORTBY and the end keep any. It runs on the node that
// was asked, once. Errors: Refusal. Thread: one at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "search/base/argument_reader.h"
#include "search/base/pace.h"
#include "search/text/words.h"

namespace quorate::redis::search {

// The limits of docs/reference/limits.md.
inline constexpr size_t kStepsMax = 128;
inline constexpr int64_t kPipelineBytesMax = int64_t{512} << 20;

class Pipeline {
 public:
  class Step;
  class SortStep;

  Pipeline();
  ~Pipeline();
  Pipeline(const Pipeline&) = delete;
  Pipeline& operator=(const Pipeline&) = delete;

  // Consumes one step. Returns false if the next argument begins none.
  bool parse_step(ArgumentReader& in);
  // The properties that the steps read and that no earlier step has computed.
  const std::vector<std::string>& inputs() const { return inputs_; }
  bool has_groups() const { return has_groups_; }
  // Says that the caller adds this property to each row. REQUIRES: no step has read it yet.
  void provide(std::string_view property) { computed_.emplace(property); }
  // REQUIRES: this follows the last parse_step(), and precedes all functions below.
  void end_parsing();

  // What the first step needs of its input: only the first `rows`, in the order of a property if
  // that is not empty.
  struct Head {
    uint64_t rows = UINT64_MAX;
    std::string property = {};
    bool descending = false;
  };
  Head head() const;
  // The most rows that LIMIT and SORTBY let pass, or UINT64_MAX.
  uint64_t rows_max() const;
  // Whether total() is the number of rows that were pushed.
  bool counts_input() const { return counted_step_ == 0; }

  void push(Row row, Pace& pace) { push(0, std::move(row), pace); }
  // Returns the rows that leave the last step.
  std::deque<Row> finish(Pace& pace);
  // The number of rows before a final SORTBY or LIMIT. Valid after finish().
  uint64_t total() const { return total_; }

 private:
  // The last SORTBY and LIMIT since the last GROUPBY. As in RediSearch they act together, in
  // whichever order they are written: the LIMIT selects from all sorted rows, and overrides MAX.
  struct Arrangement {
    SortStep* sort = nullptr;
    bool is_filtered = false;  // A FILTER follows the SORTBY.
    const Step* limit = nullptr;
  };

  std::string use(std::string_view property);
  void parse_group(ArgumentReader& in);
  void parse_sort(ArgumentReader& in);
  std::unique_ptr<Step> take_limit();
  void add_limit(std::unique_ptr<Step> limit);
  void push(size_t from_step, Row row, Pace& pace);

  std::vector<std::unique_ptr<Step>> steps_;
  size_t counted_step_ = SIZE_MAX;  // The rows that reach this step or the end are counted.
  Arrangement arrangement_;
  std::vector<std::string> inputs_;
  WordSet computed_;
  bool has_groups_ = false;
  int64_t held_bytes_ = 0;
  uint64_t total_ = 0;
  std::deque<Row> output_;
};

}  // namespace quorate::redis::search
