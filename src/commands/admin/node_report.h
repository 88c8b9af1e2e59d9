// A NodeReport is what one node contributes to DYN.STATUS: its INFO at the end of an observation
// window, and the counters from the start of that window.
//
//   report = an array of two bulk strings: the text of INFO before, and the text of INFO after
//
// A field that is missing or malformed reads as empty or as 0, so nodes of different releases
// understand each other. Thread: a value type.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::redis {

class NodeReport {
 public:
  NodeReport() = default;
  // The arguments are texts of INFO. If `before` is empty, no counter has increased.
  NodeReport(std::string_view before, std::string_view after);
  // Reads a report in RESP. The result is empty if the report is malformed.
  static NodeReport parse(std::string_view reply);

  bool empty() const { return after_.empty(); }
  bool has(std::string_view field) const { return after_.contains(field); }
  // `part` selects one value of a field that has several, such as "calls" in "calls=1,usec=2".
  std::string_view text(std::string_view field, std::string_view part = {}) const;
  // A negative value reads as 0.
  uint64_t number(std::string_view field, std::string_view part = {}) const;
  // Returns by how much a counter has increased during the window.
  uint64_t increase(std::string_view field, std::string_view part = {}) const;
  // Returns that increase per second.
  double rate(std::string_view field, std::string_view part = {}) const;
  // Returns the names of the fields that begin with `prefix`.
  std::vector<std::string_view> fields(std::string_view prefix) const;

 private:
  using Fields = std::map<std::string, std::string, std::less<>>;

  Fields before_, after_;
};

}  // namespace quorate::redis
