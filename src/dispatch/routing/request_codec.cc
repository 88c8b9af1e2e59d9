#include "quorate/dispatch/routing/request_codec.h"

#include <algorithm>

#include "quorate/cluster/ring.h"
#include "quorate/engine/shard_env.h"

namespace quorate::redis {
namespace {

constexpr uint8_t kResp3 = 1, kNoTouch = 2, kOwnQuorums = 4, kOrigin = 8, kMayExceedMemory = 16,
                  kRestricted = 32, kHasScripts = 64, kSlotsFollow = 128;

using KeySlots = boost::container::small_vector<uint16_t, 16>;

coordinator::QuorumChoice decode_quorums(object::ByteReader& in) {
  const uint8_t read = in.byte(), write = in.byte();
  const coordinator::QuorumChoice quorums{read, write};
  if (quorums.empty() || std::max(read, write) > cluster::Ring::kReplicasMax) in.reject();
  return quorums;
}

}  // namespace

size_t request_bytes_max(const Request& request) {
  constexpr size_t kBytes = 3;  // flags and quorums
  constexpr size_t kVarints = 5;
  size_t bytes = kBytes + kVarints * object::PlaceWriter::kVarintBytesMax +
                 request.keys.size() * sizeof(uint16_t);
  for (const std::string_view arg : request.args) {
    bytes += object::PlaceWriter::kVarintBytesMax + arg.size();
  }
  return bytes;
}

void encode_request_head(const Request& request, object::PlaceWriter& out) {
  const bool has_slots = std::ranges::any_of(request.keys, &object::Key::is_colocated);
  out.varint(request.db);
  out.byte(static_cast<uint8_t>(
      (request.protocol == 3 ? kResp3 : 0) | (request.no_touch ? kNoTouch : 0) |
      (request.quorums.empty() ? 0 : kOwnQuorums) | (request.origin == 0 ? 0 : kOrigin) |
      (request.may_exceed_memory ? kMayExceedMemory : 0) |
      (request.restricted_as == 0 ? 0 : kRestricted) | (request.has_scripts ? kHasScripts : 0) |
      (has_slots ? kSlotsFollow : 0)));
  if (!request.quorums.empty()) {
    out.byte(request.quorums.read);
    out.byte(request.quorums.write);
  }
  if (request.origin != 0) out.varint(request.origin);
  if (request.restricted_as != 0) out.varint(request.restricted_as);
  if (has_slots) {
    out.varint(request.keys.size());
    for (const object::Key& key : request.keys) out.varint(key.slot);
  }
  out.varint(request.args.size());
}

void encode_request(const Request& request, object::PlaceWriter& out) {
  encode_request_head(request, out);
  for (const std::string_view arg : request.args) {
    out.varint(arg.size());
    out.raw(arg);
  }
}

void encode_request(const Request& request, std::string& out) {
  const size_t begin = out.size();
  out.resize(begin + request_bytes_max(request));
  object::PlaceWriter writer(out.data() + begin);
  encode_request(request, writer);
  out.resize(static_cast<size_t>(writer.end() - out.data()));
}

namespace {

std::optional<Request> decode_with_slots(object::ByteReader& in, ShardEnv& env,
                                         std::vector<std::string_view>& args, KeySlots& slots) {
  const uint64_t db = in.varint();
  const uint8_t flags = in.byte();
  const bool own_quorums = (flags & kOwnQuorums) != 0;
  const auto quorums = own_quorums ? decode_quorums(in) : coordinator::QuorumChoice{};
  const uint64_t origin = (flags & kOrigin) != 0 ? in.varint() : 0;
  const uint64_t restricted_as = (flags & kRestricted) != 0 ? in.varint() : 0;
  for (uint64_t left = (flags & kSlotsFollow) != 0 ? in.count(1) : 0; left > 0; --left) {
    slots.push_back(in.varint() % object::kSlots);
  }
  args.clear();
  for (uint64_t left = in.count(1); left > 0; --left) args.push_back(in.sized());
  const bool here = db < env.store().shape().databases;
  if (!in.ok() || args.empty() || !here) return std::nullopt;
  Request request;
  request.spec = env.commands().find(args);
  request.args = args;
  request.db = static_cast<uint16_t>(db);
  request.protocol = (flags & kResp3) != 0 ? 3 : 2;
  request.no_touch = (flags & kNoTouch) != 0;
  request.quorums = quorums;
  request.origin = origin;
  request.restricted_as = restricted_as;
  request.may_exceed_memory = (flags & kMayExceedMemory) != 0;
  request.has_scripts = (flags & kHasScripts) != 0;
  const bool known = request.spec != nullptr && request.spec->handler != nullptr &&
                     request.spec->arity_fits(args.size());
  if (!known) return std::nullopt;
  request.by_internal_client = request.spec->code == CommandCode::dyn_dump;  // sent by a save
  return request;
}

}  // namespace

std::optional<Request> decode_request(object::ByteReader& in, ShardEnv& env,
                                      std::vector<std::string_view>& args) {
  KeySlots slots;
  return decode_with_slots(in, env, args, slots);
}

object::Key key_of_keyless_script(const ShardEnv& env, Args args, uint16_t db) {
  return env.placement().key(args[0], db);
}

// If the sender has encoded the keys' slots, they replace those computed here, because this node
// may be at another stage of a change of the colocation rules.
std::optional<Request> decode_keyed_request(object::ByteReader& in, ShardEnv& env,
                                            std::vector<std::string_view>& args,
                                            DecodedKeys& keys) {
  KeySlots slots;
  auto request = decode_with_slots(in, env, args, slots);
  KeyIndexes indexes;
  const bool keyed = request && request->spec->uses_data() && !request->spec->on_connection_shard &&
                     keys_of(*request->spec, args, indexes) &&
                     (!indexes.empty() || request->spec->has(command_flag::kNoMandatoryKeys));
  if (!keyed) {
    request.reset();
    return request;
  }
  keys.clear();
  if (indexes.empty()) keys.push_back(object::Key::of(args[0], request->db, env.hash_seed()));
  for (size_t i = 0; i < indexes.size(); ++i) {
    const uint16_t db = env.database_of_key(*request->spec, args, i, request->db);
    keys.push_back(object::Key::of(args[indexes[i]], db, env.hash_seed()));
  }
  for (size_t i = 0; i < std::min(slots.size(), keys.size()); ++i) {
    if (keys[i].db == 0) keys[i].slot = slots[i];
  }
  request->keys = keys;
  return request;
}

}  // namespace quorate::redis
