#include "quorate/dispatch/routing/peer_requests.h"

#include <algorithm>
#include <string>
#include <vector>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/request_codec.h"
#include "quorate/object/codec.h"

#include "dispatch/routing/turn_batches.h"

namespace quorate::redis {
namespace {

// The memory for decoding a request with more arguments is not kept.
constexpr size_t kKeptArgumentsMax = 1024;

// Adds the commands in `body` to the last group of `run`. Returns false if it is malformed.
bool decode_peer_requests(std::string_view body, BatchRun& run,
                          std::vector<std::string_view>& args) {
  object::ByteReader in(run.store_encoded(body));
  size_t requests = 0, keys_max = 0;
  for (; in.ok() && in.remaining() > 0; ++requests) {
    const size_t keys = decode_peer_request(in, run, args, nullptr);
    if (keys == 0) return false;
    keys_max = std::max(keys_max, keys);
  }
  // A command with several keys must be the only one.
  return in.ok() && requests > 0 && (keys_max == 1 || requests == 1);
}

std::string encode_replies(const BatchRun& run, size_t first, size_t end) {
  std::string response;
  object::ByteWriter writer(response);
  for (size_t i = first; i < end; ++i) writer.sized(run.reply(i));
  return response;
}

}  // namespace

size_t decode_peer_request(object::ByteReader& in, BatchRun& run,
                           std::vector<std::string_view>& args, RemoteKeys* remote_keys) {
  ShardEngine& engine = run.engine();
  DecodedKeys keys;
  auto request = decode_keyed_request(in, engine, args, keys);
  if (!request) return 0;
  const bool any_keys =
      remote_keys != nullptr || request->spec->has(command_flag::kNoMandatoryKeys);
  const auto is_here = [&](const object::Key& key) {
    return engine.store().shape().owns(key.slot);
  };
  if (!any_keys && !std::ranges::all_of(request->keys, is_here)) return 0;
  request->remote_keys = remote_keys;
  run.add_stored(*request);
  return request->keys.size();
}

void serve_peer_requests(ShardEngine& engine, TurnBatches& batches, cluster::PeerCalls& calls) {
  calls.serve(cluster::PeerService::forward_commands,
              [&engine, &batches, args = std::vector<std::string_view>()](
                  const object::NodeId& from, std::string_view body,
                  cluster::PeerCalls::Reply reply) mutable {
                BatchRun& run = *batches.open(engine, from);
                const size_t first = run.size();
                const BatchRun::Group group = run.add_group();
                const bool decoded = decode_peer_requests(body, run, args);
                if (args.capacity() > kKeptArgumentsMax) args = std::vector<std::string_view>();
                if (!decoded) return run.truncate(first);
                engine.statistics().peer_commands += run.size() - first;
                run.on_ended(group, [&run, first, end = run.size(), reply] {
                  reply(encode_replies(run, first, end));
                });
              });
}

}  // namespace quorate::redis
