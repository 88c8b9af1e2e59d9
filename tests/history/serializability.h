// check_strict_serializability() decides whether one Redis could have run a history of
// transactions, each at one moment between its invocation and its return.
//
// Each key is an append-only log, so its final content gives the order of its writers, and the
// length that a transaction has read names the version that it saw. The history is strictly
// serializable if the dependencies between transactions and their order in real time form no cycle
// (Kingsbury and Alvaro, "Elle", VLDB 2020). The verdict is exact, and takes linear time after a
// sort. Thread: one.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "history/history.h"

namespace quorate::history {

struct Transaction {
  enum class Outcome : uint8_t { acknowledged, uncertain, refused };
  struct Read {
    std::string key;
    size_t length = 0;
  };

  Outcome outcome = Outcome::acknowledged;
  uint64_t invoked = 0, returned = kNever;
  std::vector<Read> reads = {};           // before its own appends
  std::vector<std::string> appends = {};  // distinct keys
};

// For each key, the indices of the transactions that have appended to it, in order.
using Logs = std::map<std::string, std::vector<size_t>>;

// Returns a description of a violation, or an empty string. An uncertain transaction may have taken
// effect at any time after its invocation, or never.
std::string check_strict_serializability(std::span<const Transaction> history, const Logs& logs);

}  // namespace quorate::history
