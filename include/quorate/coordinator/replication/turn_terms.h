// TurnTerms lists the terms in which a leader sends one replication message. A turn (Raft's log
// entry) may change several consensus groups, each with its own term, and the message names those
// in which the receiver is a voter (docs/internals/elections.md). The receiver accepts it in all of
// them or in none.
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
  // Appends to the empty `body` a header for each of `turns` in whose group `receiver` is a voter.
  TurnTerms(std::span<const OpenedTurn> turns, const object::NodeId& receiver, std::string& body);

  bool empty() const { return terms_.empty(); }
  // Writes each term's current commit index into the body, before it is sent.
  void update(std::string& body) const;
  // Whether a term ended before the log entry committed, or a new ring has replaced its group.
  bool has_ended(uint64_t turn) const;
  void on_acknowledged(const object::NodeId& receiver, uint64_t turn) const;
  enum class Refusal : uint8_t { not_yet, superseded };
  void on_refused(const object::NodeId& receiver, Refusal why) const;

 private:
  struct Term {
    Group* group = nullptr;
    std::shared_ptr<TermLog> log;
    size_t offset = 0;  // the position of the term's header in the body
  };

  boost::container::small_vector<Term, 1> terms_;
};

}  // namespace quorate::coordinator
