// TurnTerms are the terms that one message of a turn belongs to: one for each group that the turn
// has changed and of which the receiver is a voter (docs/internals/elections.md). The receiver
// accepts the message in all of them or in none.
//
// Thread: the shard's.
#pragma once

#include <boost/container/small_vector.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>

#include "quorate/object/dot.h"

namespace quorate::coordinator {

class Group;
class TermLog;
struct OpenedTurn;

class TurnTerms {
 public:
  TurnTerms() = default;
  // Appends the headers for the receiver to `body`, which is empty.
  TurnTerms(std::span<const OpenedTurn> turns, const object::NodeId& receiver, std::string& body);

  bool empty() const { return terms_.empty(); }
  // Writes the terms' last committed turns into the body, before it is sent.
  void update(std::string& body) const;
  // Whether one of the terms has ended before the turn has committed in it, or its group has
  // been replaced.
  bool has_ended(uint64_t turn) const;
  void on_acknowledged(const object::NodeId& receiver, uint64_t turn) const;
  enum class Refusal : uint8_t { not_yet, superseded };
  void on_refused(const object::NodeId& receiver, Refusal why) const;

 private:
  struct Term {
    Group* group = nullptr;
    std::shared_ptr<TermLog> log;
    size_t offset = 0;  // that of its header in the body
  };

  boost::container::small_vector<Term, 1> terms_;
};

}  // namespace quorate::coordinator
