// These are Pub/Sub messages in the form in which they travel between nodes
// (docs/internals/connections.md, "Messages").
//
// A decoded value views its input. Thread: any; they are plain values.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "quorate/dispatch/listeners/subscriptions.h"
#include "quorate/object/wire.h"
#include "quorate/storage/store/consensus/election_state.h"

namespace quorate::redis {

struct PubsubMessage {
  enum class Kind : uint8_t {
    publish,
    spublish,
    event,        // a keyspace event
    local_event,  // a keyspace event only for the subscribers at the key's leader
  };
  Kind kind = Kind::publish;
  std::string_view channel, text;

  Topic topic() const { return kind == Kind::spublish ? Topic::shard_channel : Topic::channel; }
  bool is_event() const { return kind >= Kind::event; }
  void fields(this auto& self, auto& io) {
    io(wire::up_to(self.kind, Kind::local_event), self.channel, self.text);
  }
};

// The messages that one leader has published in its turns (`after`, `turn`]. A turn is the unit of
// replication, like a Raft log entry.
struct MessageRecord {
  // The `turn` of a term's last record.
  static constexpr uint64_t kEndOfTerm = UINT64_MAX;
  enum class Source : uint8_t {
    no_term,  // The messages were not replicated with writes; only `messages` is used.
    scheduler,
    successor,  // A new leader sends messages of the previous term that the election has kept.
  };
  Source source = Source::no_term;
  uint64_t group = 0, shard = 0;
  storage::Ballot term = {};
  uint64_t after = 0, turn = 0;
  std::string_view messages = {};

  void fields(this auto& self, auto& io) {
    io(wire::up_to(self.source, Source::successor));
    if (self.source != Source::no_term)
      io(wire::fixed(self.group), self.shard, self.term, self.after, self.turn);
    io(self.messages);
  }
};

// Visits the messages or records in `bytes`, up to the first that is malformed.
template <class Value>
void decode_each(std::string_view bytes, const auto& visit) {
  for (object::ByteReader in(bytes); in.remaining() != 0;) {
    const Value value = wire::read<Value>(in);
    if (!in.ok()) return;
    visit(value);
  }
}

}  // namespace quorate::redis
