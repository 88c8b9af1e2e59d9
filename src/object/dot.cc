#include "quorate/object/dot.h"

#include <algorithm>
#include <cstring>

#include "quorate/object/codec.h"
#include "quorate/object/hex.h"

namespace quorate::object {

namespace {

constexpr uint8_t kActorTableFormat = 1;
constexpr std::size_t kMinActorBytes = std::tuple_size_v<NodeId> + 1;

uint64_t mixed(uint64_t value) {
  value ^= value >> 33;
  value *= 0xff51afd7ed558ccdU;
  value ^= value >> 33;
  value *= 0xc4ceb9fe1a85ec53U;
  return value ^ (value >> 33);
}

}  // namespace

std::string node_id_text(const NodeId& id) { return to_hex(id); }

std::optional<NodeId> parse_node_id(std::string_view text) {
  NodeId id{};
  const std::string bytes = from_hex(text).value_or("");
  if (bytes.size() != id.size() || to_hex(bytes) != text) return std::nullopt;
  std::ranges::copy(bytes, id.begin());
  return id;
}

// Node ids are random, so any eight of their bytes make a good hash.
std::size_t hash_value(const Actor& actor) {
  uint64_t bytes = 0;
  std::memcpy(&bytes, actor.node.data(), sizeof bytes);
  return bytes ^ (actor.epoch * 0x9e3779b97f4a7c15U);
}

void write_actor(ByteWriter& out, const Actor& actor) {
  out.raw({reinterpret_cast<const char*>(actor.node.data()), actor.node.size()});
  out.varint(actor.epoch);
}

Actor read_actor(ByteReader& in) {
  Actor actor;
  std::ranges::copy(in.raw(actor.node.size()), actor.node.begin());
  const uint64_t epoch = in.varint();
  if (epoch > UINT32_MAX) in.reject();
  actor.epoch = static_cast<uint32_t>(epoch);
  return actor;
}

std::vector<Actor> read_actors(ByteReader& in) {
  std::vector<Actor> actors;
  for (uint64_t left = in.count(kMinActorBytes); left > 0 && in.ok(); --left) {
    actors.push_back(read_actor(in));
  }
  if (actors.size() < 2) return actors;
  ActorTable distinct;
  for (const Actor& actor : actors) distinct.intern(actor);
  if (distinct.size() != actors.size()) in.reject();
  return actors;
}

ActorId ActorTable::intern(const Actor& actor) {
  const auto [found, is_new] = ids_.try_emplace(actor, static_cast<ActorId>(actors_.size()));
  if (!is_new) return found->second;
  actors_.push_back(actor);
  uint64_t digest = actor.epoch;
  for (std::size_t i = 0; i < actor.node.size(); ++i) digest = mixed(digest + actor.node[i]) + i;
  digests_.push_back(digest);
  return found->second;
}

std::optional<ActorId> ActorTable::find(const Actor& actor) const {
  const auto found = ids_.find(actor);
  if (found == ids_.end()) return std::nullopt;
  return found->second;
}

const Actor* ActorTable::actor(ActorId id) const {
  const auto index = static_cast<std::size_t>(id);
  return index < actors_.size() ? &actors_[index] : nullptr;
}

uint64_t ActorTable::digest(Dot dot) const {
  const auto index = static_cast<std::size_t>(dot.actor);
  const uint64_t actor = index < digests_.size() ? digests_[index] : 0;
  return mixed(actor ^ (dot.n * 0x9e3779b97f4a7c15U));
}

std::strong_ordering ActorTable::compare(Dot a, Dot b) const {
  if (a.actor == b.actor) return a.n <=> b.n;
  const Actor* actor_a = actor(a.actor);
  const Actor* actor_b = actor(b.actor);
  if (actor_a == nullptr || actor_b == nullptr) return a.actor <=> b.actor;
  return *actor_a <=> *actor_b;
}

void ActorTable::encode(std::string& out) const {
  ByteWriter writer(out);
  writer.byte(kActorTableFormat);
  writer.varint(actors_.size());
  for (const Actor& actor : actors_) write_actor(writer, actor);
}

runtime::Result<ActorTable> ActorTable::decode(std::string_view bytes) {
  ByteReader in(bytes);
  if (in.byte() != kActorTableFormat) return runtime::fail("actor table: unknown format");
  ActorTable table;
  for (const Actor& actor : read_actors(in)) table.intern(actor);
  if (!in.finished()) return runtime::fail("actor table: malformed");
  return table;
}

}  // namespace quorate::object
