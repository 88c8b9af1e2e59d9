// These are Pub/Sub messages in the form in which they travel between nodes
// (docs/internals/connections.md, "Messages").
//
//   message = kind u8, channel sized, text sized
//   record  = source u8, turns, messages sized
//   turns   = nothing if the source is `no_term`, or else group fixed64, shard, ballot, after, turn
//
// A decoded value views its input. Thread: any; they are plain values.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/object/codec.h"
#include "quorate/storage/store/election_state.h"

namespace quorate::redis {

struct PubsubMessage {
  enum class Kind : uint8_t {
    publish,
    spublish,
    event,        // a keyspace event
    local_event,  // one that only the subscribers at the key's coordinator get
  };
  Kind kind = Kind::publish;
  std::string_view channel, text;

  Topic topic() const { return kind == Kind::spublish ? Topic::shard_channel : Topic::channel; }
  bool is_event() const { return kind >= Kind::event; }
  void encode(std::string& messages) const;
  static PubsubMessage decode(object::ByteReader& in);
};

// Has all messages of a term's turns above `after`, up to and including `turn`.
struct MessageRecord {
  // The `turn` of a term's last record.
  static constexpr uint64_t kEndOfTerm = UINT64_MAX;
  enum class Source : uint8_t {
    no_term,  // The messages belong to no turn, and the other fields are unused.
    coordinator,
    successor,  // The winner of a later election has adopted the turns.
  };
  Source source = Source::no_term;
  uint64_t group = 0, shard = 0;
  storage::Ballot term = {};
  uint64_t after = 0, turn = 0;
  std::string_view messages = {};

  void encode(std::string& records) const;
  static MessageRecord decode(object::ByteReader& in);
};

// Visits the messages or records in `bytes`, up to the first that is malformed.
template <class Value>
void decode_each(std::string_view bytes, const auto& visit) {
  for (object::ByteReader in(bytes); in.remaining() != 0;) {
    const Value value = Value::decode(in);
    if (!in.ok()) return;
    visit(value);
  }
}

}  // namespace quorate::redis
