#include "quorate/dispatch/routing/slot_requests.h"

#include <algorithm>
#include <expected>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "quorate/coordinator/election/terms.h"
#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/peer_requests.h"
#include "quorate/dispatch/routing/request_copies.h"
#include "quorate/engine/ask_shards.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/storage/store/consensus/election_store.h"

namespace quorate::redis {
namespace {

// The most that a message between nodes can carry besides its header.
constexpr size_t kSlotResponseBytesMax = cluster::kMessageBodyBytesMax - 1024;

constexpr std::string_view kNotLeader =
    "-TRYAGAIN this node does not coordinate all of the slots\r\n";
constexpr std::string_view kTooLarge = "-ERR the keys of one slot exceed the reply size limit\r\n";

using runtime::Async;
using PartDone = std::move_only_function<void(std::string_view part)>;
// The value of Terms::promises() on each shard before a read. If it differs afterwards, there was
// an election meanwhile.
using Promises = std::vector<uint64_t>;

using ShardPromises = runtime::Result<uint64_t>;

Async<void> check_shard(ShardEnv& env, object::SlotSet slots, coordinator::QuorumChoice quorums,
                        Continuation<ShardPromises> done) {
  constexpr uint64_t kIntentsTimeoutUs = 500'000;
  coordinator::ShardCluster& cluster = *env.shard_cluster();
  const cluster::Quorum quorum = quorums.in(cluster.view()->quorum());
  if (quorum.read + quorum.write > quorum.replicas) {
    const bool are_applied = co_await await_intents(env, slots, kIntentsTimeoutUs);
    if (!are_applied) {
      done(runtime::fail(ErrorCode::unsettled, std::string(coordinator::Admission::kUnsettled)));
      co_return;
    }
  }
  const runtime::Status status = cluster.admission().has_all_keys(slots, quorums);
  done(status ? ShardPromises(cluster.terms().promises()) : std::unexpected(status.error()));
}

// Fails with the reason unless every shard has all keys of the slots.
Async<runtime::Result<Promises>> check_settled(ShardEnv& env, const Request& request,
                                               const object::SlotSet& slots) {
  const auto check = [slots, quorums = request.quorums](ShardEnv& shard,
                                                        Continuation<ShardPromises> done) {
    shard.coroutines().start(check_shard(shard, slots, quorums, std::move(done)));
  };
  const std::vector<ShardPromises> all = co_await ask_shards<ShardPromises>(env, check);
  Promises promises;
  for (const ShardPromises& of_shard : all) {
    if (!of_shard) co_return std::unexpected(of_shard.error());
    promises.push_back(*of_shard);
  }
  co_return promises;
}

bool needs_confirmation(ShardEnv& env, const Request& request) {
  const cluster::ClusterView& view = *env.shard_cluster()->view();
  return view.may_discard_writes() && !request.spec->has(command_flag::kWrite) &&
         request.quorums.in(view.quorum()).read > 1;
}

// Returns whether this node has led the slots throughout a read.
Async<bool> confirm_read(ShardEnv& env, const object::SlotSet& slots, Promises before) {
  const auto confirm = [slots, before](ShardEnv& shard, Continuation<bool> done) {
    shard.shard_cluster()->confirm_read(slots, before[shard.shard()], std::move(done));
  };
  const std::vector<bool> all = co_await ask_shards<bool>(env, confirm);
  co_return !std::ranges::contains(all, false);
}

Async<void> run_if_settled(DispatchEnv& env, const Request& request, OutputBuffer& part) {
  const runtime::Result<Promises> promises = co_await check_settled(env, request, *request.slots);
  if (!promises) {
    ReplyWriter(part, request.protocol).error(error_text(promises.error()));
    co_return;
  }
  const bool must_confirm = needs_confirmation(env, request);
  co_await env.runner().run_to_end(request, part, nullptr);
  if (!must_confirm) co_return;
  const bool is_confirmed = co_await confirm_read(env, *request.slots, *promises);
  if (!is_confirmed) {
    part.clear();
    part.append(kNotLeader);
  }
}

enum class Slots : uint8_t { any, settled };

// Runs the request for `slots`, and passes the reply to `done` after the commit. The request is
// copied before the first suspension, so the caller need not keep its arguments.
Async<void> run_part(DispatchEnv& env, Request request, object::SlotSet slots, Slots required,
                     PartDone done) {
  const RequestCopies copies(request);
  request = copies.request(0);
  request.slots = &slots;
  OutputBuffer part;
  // INFO (Gather::sums) skips the check that this node has all acknowledged changes of the slots,
  // because it must respond at once even while the cluster is in trouble.
  if (required == Slots::settled && request.spec->gather != Gather::sums) {
    co_await run_if_settled(env, request, part);
  } else {
    co_await env.runner().run_to_end(request, part, nullptr);
  }
  co_await env.await_commit();
  done(part.view());
}

void run_for_settled_slots(DispatchEnv& env, const Request& request, const object::SlotSet& slots,
                           PartDone done) {
  env.coroutines().start(run_part(env, request, slots, Slots::settled, std::move(done)));
}

void respond(cluster::PeerCalls::Reply reply, size_t slots, std::string_view part) {
  if (part.size() <= kPartBytesMax || (slots == 1 && part.size() <= kSlotResponseBytesMax)) {
    return reply(part);
  }
  if (slots == 1) return reply(kTooLarge);
  reply(std::string(kSplit) + std::to_string(part.size() / kPartBytesMax + 1) + "\r\n");
}

}  // namespace

std::string encode_slot_request(const object::SlotSet& slots, const Request& request) {
  std::string body;
  slots.encode(body);
  encode_request(request, body);
  return body;
}

std::unique_ptr<SlotRequest> decode_slot_request(std::string_view body, ShardEnv& env) {
  object::ByteReader in(body);
  const auto slots = object::SlotSet::decode(in);
  if (!slots) return nullptr;
  auto decoded = std::make_unique<SlotRequest>();
  decoded->slots = *slots;
  const auto request = decode_request(in, env, decoded->args);
  if (!request || !in.finished() || request->spec->gather == Gather::none) return nullptr;
  if (slots->empty() && !request->spec->has(command_flag::kWrite)) return nullptr;
  decoded->request = *request;
  return decoded;
}

Async<bool> await_intents(ShardEnv& env, const object::SlotSet& slots, uint64_t timeout_us) {
  const storage::IntentTable& intents = env.store().elections().intents();
  std::vector<storage::RecordId> awaited;
  for (const auto& [id, record] : intents.all()) {
    const auto intent = slots.contains(id.slot) ? storage::Intent::decode(record) : std::nullopt;
    if (intent && !intent->batch.empty()) awaited.push_back(id);
  }
  return env.conditions().until(
      [&intents, awaited = std::move(awaited)]() mutable {
        while (!awaited.empty() && intents.find(awaited.back()).empty()) awaited.pop_back();
        return awaited.empty();
      },
      timeout_us);
}

void run_for_slots(DispatchEnv& env, const Request& request, const object::SlotSet& slots,
                   std::move_only_function<void(std::string_view part)> done) {
  env.coroutines().start(run_part(env, request, slots, Slots::any, std::move(done)));
}

void request_for_slots(DispatchEnv& env, const std::optional<object::NodeId>& node,
                       const Request& request, const object::SlotSet& slots, uint64_t timeout_us,
                       cluster::PeerCalls::Done done) {
  if (!node) return run_for_settled_slots(env, request, slots, std::move(done));
  ++env.statistics().forwarded_commands;
  env.shard_cluster()->calls().call(
      *node, cluster::PeerService::slot_command, encode_slot_request(slots, request),
      cluster::CallTimeout::while_healthy(timeout_us), std::move(done));
}

void serve_slot_requests(DispatchEnv& env, cluster::PeerCalls& calls) {
  calls.serve(
      cluster::PeerService::slot_command,
      [&env](const object::NodeId&, std::string_view body, cluster::PeerCalls::Reply reply) {
        const auto decoded = decode_slot_request(body, env);
        if (decoded == nullptr) return;
        if (!env.clustered() || !env.shard_cluster()->view()->self_leads(decoded->slots)) {
          return reply(kNotLeader);
        }
        ++env.statistics().peer_commands;
        run_for_settled_slots(env, decoded->request, decoded->slots,
                              [reply, slots = decoded->slots.size()](std::string_view part) {
                                respond(reply, slots, part);
                              });
      });
}

}  // namespace quorate::redis
