// This file defines actors and dots, as used in dotted version vectors. A dot identifies a write by
// the actor that made it and its sequence number among that actor's writes to the slot
// (docs/internals/merging.md).
//
// An Actor is one incarnation of one node: (node id, epoch). A process interns each actor once and
// then refers to it by a 32-bit handle, the ActorId. A handle is meaningful only with its
// ActorTable, so the table is persisted with the data, and handles are translated in messages
// between nodes. Handles are assigned consecutively from 0, and are never changed or removed.
// Anything that must give the same result on every node, such as the tie-break between siblings,
// compares Actors and not handles.
//
// A Dot identifies one state change. Its n counts from 1 per slot and actor, and no dot is ever
// issued twice.
//
// Thread: ActorTable is not synchronised; the request path needs no look-up in it.
#pragma once

#include <array>
#include <boost/unordered/unordered_flat_map.hpp>
#include <compare>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/runtime/error.h"

namespace quorate::object {

class ByteReader;
class ByteWriter;

// As in Redis Cluster: 20 bytes, shown as 40 lower-case hexadecimal digits.
using NodeId = std::array<uint8_t, 20>;

[[nodiscard]] std::string node_id_text(const NodeId& id);
[[nodiscard]] std::optional<NodeId> parse_node_id(std::string_view text);

struct Actor {
  NodeId node{};
  uint32_t epoch = 0;

  friend auto operator<=>(const Actor&, const Actor&) = default;
};

std::size_t hash_value(const Actor& actor);

// These encode actors on disk and in messages. A list is prefixed with its count and has no
// duplicates.
void write_actor(ByteWriter& out, const Actor& actor);
[[nodiscard]] Actor read_actor(ByteReader& in);
[[nodiscard]] std::vector<Actor> read_actors(ByteReader& in);

enum class ActorId : uint32_t {};

struct Dot {
  // Leaves room above every valid n, so that n + 1 never overflows.
  static constexpr uint64_t kMaxN = UINT64_MAX / 2;

  ActorId actor{};
  uint64_t n = 0;

  friend auto operator<=>(const Dot&, const Dot&) = default;
};

inline std::size_t hash_value(const Dot& dot) {
  return (dot.n * 0x9e3779b97f4a7c15U) ^ (static_cast<uint64_t>(dot.actor) * 0xc2b2ae3d27d4eb4fU);
}

class ActorTable {
 public:
  // Returns the handle of `actor`, and assigns one if the actor is new.
  ActorId intern(const Actor& actor);

  [[nodiscard]] std::optional<ActorId> find(const Actor& actor) const;

  // Returns null if the handle is not in this table.
  [[nodiscard]] const Actor* actor(ActorId id) const;

  [[nodiscard]] std::size_t size() const { return actors_.size(); }

  // Orders dots identically on every node: by actor, then by n. Unknown handles sort last.
  [[nodiscard]] std::strong_ordering compare(Dot a, Dot b) const;

  // Returns a hash of the dot that is the same on every node. A sum of these hashes a set of dots.
  [[nodiscard]] uint64_t digest(Dot dot) const;

  // Format byte, count, actors in order of their handles.
  void encode(std::string& out) const;
  static runtime::Result<ActorTable> decode(std::string_view bytes);

 private:
  std::vector<Actor> actors_;
  std::vector<uint64_t> digests_;  // the digest of each actor
  boost::unordered_flat_map<Actor, ActorId> ids_;
};

}  // namespace quorate::object

template <>
struct std::hash<quorate::object::Dot> {
  std::size_t operator()(const quorate::object::Dot& dot) const {
    return quorate::object::hash_value(dot);
  }
};
