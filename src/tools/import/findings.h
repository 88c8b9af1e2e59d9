// Findings collects the problems of one kind that an import or a comparison has found. All are
// counted, and the first hundred are printed. Thread: one at a time.
#pragma once

#include <cstddef>
#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/engine/arguments.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/runtime/error.h"
#include "quorate/tools/import/import_tool.h"

namespace quorate::redis {

class Findings {
 public:
  // `summary` follows the count in the final error: "keys differ".
  explicit Findings(std::string summary) : summary_(std::move(summary)) {}

  void add(std::string line) {
    if (++count_ <= kLinesMax) lines_.push_back(std::move(line));
  }
  void clear() {
    count_ = 0;
    lines_.clear();
  }

  size_t count() const { return count_; }
  const std::vector<std::string>& lines() const { return lines_; }
  std::string summary() const { return std::to_string(count_) + " " + summary_; }

 private:
  static constexpr size_t kLinesMax = 100;

  std::string summary_;
  size_t count_ = 0;
  std::vector<std::string> lines_;
};

inline std::string name_of_key(unsigned db, std::string_view key) {
  return quoted(key) + " in database " + std::to_string(db);
}

// Prints the findings. Succeeds only if there are none.
inline runtime::Status conclude(const ImportJob& copying,
                                std::initializer_list<const Findings*> kinds) {
  std::string error;
  for (const Findings* const findings : kinds) {
    if (findings->count() == 0) continue;
    for (const std::string& line : findings->lines()) copying.say(line);
    error += error.empty() ? "" : "; ";
    error += findings->summary();
  }
  return error.empty() ? runtime::Status() : runtime::fail(std::move(error));
}

}  // namespace quorate::redis
