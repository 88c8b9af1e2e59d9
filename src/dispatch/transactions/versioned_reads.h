// Versioned reads are the participant's side of an OptimisticRead and of read_prefix(). They run a
// read command for each of some keys of one shard, and return each reply with the version of its
// key. They lock nothing.
//
// A key is read on this node if Admission allows a read without a quorum, and otherwise at the
// key's leader, which waits while a transaction has locked the key. So a read that begins after any
// change of a transaction was visible finds all its other changes, too.
//
//   request  = the command for the first key (request_codec.h), flags u8,
//              (key, version fixed64 if it validates) …
//   flags    = 1 if it validates, plus 2 if each key has its own command
//   key      = name sized, or its own command
//   response = outcome u8, then the text of an error, or for each key:
//              changed u8, and if it is 1: version fixed64, reply sized
//
// Decoding validates all input. Thread: the shard's.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "quorate/cluster/peer_calls.h"
#include "quorate/engine/request.h"
#include "quorate/object/key.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

class DispatchEnv;

struct KeyRead {
  object::Key key;
  const Request* command = nullptr;  // If set, for all keys or none, it replaces the common one.
  uint64_t version = 0;  // the same on all nodes, and different after each change of the key
  std::string reply = {};
  bool changed = false;  // the last read has set the version and the reply
};

struct VersionedReads {
  Request command;         // its keys are ignored
  bool validates = false;  // the command runs only for keys whose version has changed
  std::vector<KeyRead*> keys = {};
};

struct ReadResult {
  // When results are combined, the outcome that comes later in this enum wins.
  enum class Outcome : uint8_t {
    snapshot,     // one shard has read all keys at the same instant
    read,         // they were read at different times
    needs_locks,  // the replies are too large
    failed,
  };
  Outcome outcome = Outcome::snapshot;
  std::string error = {};  // for Outcome::failed, the text of the error reply

  bool has_replies() const { return outcome <= Outcome::read; }
  // Combines the result for other keys with this one.
  void add(ReadResult other);
};

// Reads the keys, here or at their leaders.
// REQUIRES: there are keys, all of this shard, and they stay valid until it ends.
runtime::Async<ReadResult> read_versioned(DispatchEnv& env, VersionedReads reads);

// Serves the requests of other nodes.
void serve_versioned_reads(DispatchEnv& env, cluster::PeerCalls& calls);

}  // namespace quorate::redis
