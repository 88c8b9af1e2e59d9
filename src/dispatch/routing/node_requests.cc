#include "quorate/dispatch/routing/node_requests.h"

#include <memory>
#include <utility>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/request_codec.h"
#include "quorate/dispatch/routing/slot_requests.h"

namespace quorate::redis {
namespace {

// Collects the replies. Each pending call shares its ownership, so `done` runs after the last one.
struct Gathering {
  std::move_only_function<void(const NodeReplies&)> done;
  NodeReplies replies;

  ~Gathering() {
    if (done) done(replies);
  }
};

}  // namespace

void run_on_other_nodes(ShardEngine& engine, const Request& request,
                        std::move_only_function<void(const NodeReplies&)> done,
                        uint64_t timeout_us) {
  const auto gathering = std::make_shared<Gathering>();
  gathering->done = std::move(done);
  if (!engine.clustered()) return;
  std::string encoded;
  encode_request(request, encoded);
  coordinator::ShardCluster& cluster = *engine.shard_cluster();
  for (const auto& node : cluster.view()->members()) {
    if (node.id == cluster.view()->self_id()) continue;
    cluster.calls().call(node.id, cluster::PeerService::node_command, encoded,
                         cluster::CallTimeout::while_healthy(timeout_us),
                         [gathering](cluster::PeerCalls::Response response) {
                           if (response) gathering->replies.emplace_back(*response);
                         });
  }
}

void broadcast_to_other_nodes(ShardEngine& engine, Args args) {
  if (!engine.clustered()) return;
  Request request;
  request.spec = engine.commands().find(args);
  request.args = args;
  run_on_other_nodes(engine, request, nullptr);
}

void change_texts(CommandContext& context, cluster::TextKind kind, TextChange change,
                  std::string reply) {
  auto here = [&engine = context.engine, kind, change = std::move(change), reply = std::move(reply),
               finish = context.defer()](const NodeReplies&) mutable {
    auto changed = [reply = std::move(reply), finish = std::move(finish)](
                       const runtime::Result<cluster::SharedTexts>& changes) mutable {
      finish([&](ReplyWriter& writer) {
        changes ? writer.raw(reply) : writer.error("ERR " + changes.error().message);
      });
    };
    change_texts_here(engine, kind, std::move(change), std::move(changed));
  };
  if (context.slots != nullptr || !context.spec.everywhere) return here({});
  run_on_other_nodes(context.engine, context.request(), std::move(here));
}

void serve_node_requests(ShardEngine& engine, cluster::PeerCalls& calls) {
  calls.serve(
      cluster::PeerService::node_command,
      [&engine](const object::NodeId&, std::string_view body, cluster::PeerCalls::Reply reply) {
        object::ByteReader in(body);
        std::vector<std::string_view> args;
        const auto request = decode_request(in, engine, args);
        if (!request || !in.finished() || !request->spec->everywhere) return;
        ++engine.statistics().peer_commands;
        run_for_slots(engine, *request, object::SlotSet::all(),
                      [reply](std::string_view part) { reply(part); });
      });
}

}  // namespace quorate::redis
