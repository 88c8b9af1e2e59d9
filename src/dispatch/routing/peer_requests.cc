#include "quorate/dispatch/routing/peer_requests.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/request_codec.h"
#include "quorate/object/codec.h"

#include "dispatch/routing/turn_batches.h"

namespace quorate::redis {
namespace {

// The memory for decoding a request with more arguments is not kept.
constexpr size_t kKeptArgumentsMax = 1024;

// Adds the commands in `body` to the last batch of `run`. Returns false if it is malformed.
bool decode_peer_requests(std::string_view body, BatchRun& run,
                          std::vector<std::string_view>& args) {
  object::ByteReader in(run.store_encoded(body));
  while (in.ok() && in.remaining() > 0) {
    if (decode_peer_request(in, run, args, nullptr) == 0) return false;
  }
  return in.ok() && !body.empty();
}

// Serves both services. The batches of the older one have no id.
class BatchServer {
 public:
  BatchServer(ShardEngine& engine, TurnBatches& batches, bool has_ids)
      : engine_(engine), batches_(batches), has_ids_(has_ids) {}

  void operator()(const object::NodeId& from, std::string_view body,
                  cluster::PeerCalls::Reply reply) {
    object::ByteReader in(body);
    BatchId id;
    if (has_ids_) id = {in.varint(), in.varint(), in.varint()};
    if (!in.ok() || (has_ids_ && id.connection == 0)) return;
    BatchRun& run = *batches_.open(engine_, from);
    const size_t first = run.size();
    const BatchRun::Batch batch = run.add_batch();
    const bool decoded = decode_peer_requests(in.raw(in.remaining()), run, args_);
    if (args_.capacity() > kKeptArgumentsMax) args_ = std::vector<std::string_view>();
    if (!decoded) return run.truncate(first);
    engine_.statistics().peer_commands += run.size() - first;
    run.set_id(batch, id);
    run.on_ended(batch, [&run, batch, first, end = run.size(), reply, has_ids = has_ids_] {
      std::string response;
      object::ByteWriter out(response);
      if (has_ids) out.byte(std::to_underlying(run.ending(batch)));
      const size_t replied_end = has_ids ? first + run.replies(batch) : end;
      for (size_t i = first; i < replied_end; ++i) out.sized(run.reply(i));
      reply(response);
    });
  }

 private:
  ShardEngine& engine_;
  TurnBatches& batches_;
  bool has_ids_;
  std::vector<std::string_view> args_;  // scratch
};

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
  calls.serve(cluster::PeerService::forward_batch, BatchServer(engine, batches, true));
  calls.serve(cluster::PeerService::forward_commands, BatchServer(engine, batches, false));
}

}  // namespace quorate::redis
