// SpanningWrites counts the writes whose keys are in several slots, and finds the colocation rules
// that would keep them together. Its counts halve every ten seconds. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/engine/engine_statistics.h"
#include "quorate/engine/request.h"

namespace quorate::redis {

// Whether the key has a hash tag, its own or that of a rule.
inline bool is_tagged(const object::Key& key) {
  return key.name.contains('{') || key.is_colocated();
}

// Records whether a script uses keys outside the slot of its first declared key, and the name
// prefix that all those keys have in common with that key.
class ScriptKeys {
 public:
  void note(std::span<const object::Key> declared, const object::Key& used);

 private:
  friend class SpanningWrites;

  size_t shared_bytes_ = SIZE_MAX;  // the length of that common prefix
  bool spans_slots_ = false, has_undeclared_slot_ = false;
};

class SpanningWrites {
 public:
  struct Remedy {
    uint64_t writes = 0;  // an estimate of the recent writes that the rule would help
    std::string rule = {};
  };

  explicit SpanningWrites(EngineStatistics& statistics) : statistics_(statistics) {}

  // Counts the request if it is a write with keys in several slots. For scripts see note_script().
  void note(const Request& request);
  void note_script(const Request& request, const ScriptKeys& keys);
  void each_second();

  // Returns the colocation rule that would help the largest number of recent multi-slot writes. The
  // rule is empty if none was found.
  Remedy remedy() const;
  // Returns the key prefixes of likely job queues: scripts often use undeclared keys under them.
  std::vector<std::string> queues() const;
  // Resets the counts. Call it when the rules have changed.
  void forget() {
    remedies_.clear();
    queues_.clear();
  }

 private:
  using Counts = std::map<std::string, uint64_t, std::less<>>;

  bool count_and_sample();

  EngineStatistics& statistics_;
  Counts remedies_, queues_;
  uint64_t seconds_ = 0, sample_ = 1;
};

}  // namespace quorate::redis
