#include "dispatch/transactions/versioned_reads.h"

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <fmt/format.h>
#include <optional>
#include <string_view>
#include <utility>

#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/routing/request_codec.h"
#include "quorate/dispatch/routing/request_copies.h"
#include "quorate/dispatch/transactions/ordered_prefix.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/object/codec.h"
#include "quorate/protocol/resp/output_buffer.h"
#include "quorate/runtime/assert.h"

namespace quorate::redis {
namespace {

// Calls `use` with the command that reads the key.
template <class Use>
void with_command(const VersionedReads& reads, const KeyRead& key, Use use) {
  if (key.command != nullptr) return use(*key.command);
  Request command = reads.command;
  boost::container::small_vector<std::string_view, 3> args{command.spec->name, key.key.name};
  for (const auto word : command.spec->shared_arguments(command.args)) args.push_back(word);
  command.args = {args.data(), args.size()};
  command.keys = {&key.key, 1};
  use(command);
}

using ReadOutcome = ReadResult::Outcome;
using runtime::Async;
using ReadCertainty = coordinator::Admission::Certainty;

// Larger replies are left to a locking transaction, which enforces the limits on replies and reads
// each key only once.
constexpr size_t kVersionedReplyBytesMax = size_t{4} << 20;
constexpr size_t kVersionedQueueBytesMax = size_t{32} << 20;
constexpr uint64_t kVersionedReadTimeoutUs = 5'000'000;

constexpr uint8_t kValidates = 1, kOwnCommands = 2;

constexpr const char* kReadMoved = "TRYAGAIN the coordinator of the keys has just changed";
constexpr const char* kReadUnreachable = "TRYAGAIN the coordinator of the key cannot be reached";
constexpr const char* kReadUncommitted = "TRYAGAIN a write of the keys has not reached its quorum";
constexpr const char* kReadCongested =
    "TRYAGAIN too many responses are queued for the requesting node";
constexpr const char* kReadMalformed = "ERR a node cannot decode a read of several keys";

ReadResult read_failure(std::string error) { return {ReadOutcome::failed, std::move(error)}; }

bool is_readable_now(ShardEnv& env, const object::Key& key) {
  return env.scheduler().ready({&key, 1}) &&
         env.shard_cluster()->admission().is_current(key, ReadCertainty::to_reply);
}

// Returns the key's version. For a missing key that is a digest of its slot's version vector,
// because a key that was created and removed again may have left no other trace.
uint64_t current_version(ShardEnv& env, const object::Key& key) {
  coordinator::KeySpace& space = env.scheduler().keys();
  const coordinator::KeyRef ref = space.open(key, coordinator::KeySpace::Touch::no);
  if (ref.exists) return space.version(ref);
  const object::CausalContext clock = env.store().clocks().clock(key.slot);
  uint64_t digest = 0;
  for (const auto& run : clock.runs()) {
    digest += space.actors().digest({run.actor, run.first}) +
              2 * space.actors().digest({run.actor, run.last});
  }
  return digest;
}

// Reads keys on this shard, each as soon as it is admitted. Waiting for a moment at which none of
// them is locked could take for ever.
class LocalReads {
 public:
  LocalReads(DispatchEnv& env, const VersionedReads& reads)
      : env_(env), cluster_(*env.shard_cluster()), reads_(reads) {}

  Async<ReadResult> run() {
    const uint64_t committed =
        std::min(env_.store().journal().written_position(), cluster_.replicator().pending_from());
    std::vector<Async<void>> admissions;
    for (KeyRead* const key : reads_.keys) {
      if (is_readable_now(env_, key->key)) {
        read(*key);
      } else {
        admissions.emplace_back(admit_and_read(*key)).start();
      }
    }
    const bool is_snapshot = std::ranges::none_of(admissions, &Async<void>::is_running);
    if (!is_snapshot) result_.add({ReadOutcome::read});
    for (Async<void>& admission : admissions) co_await admission;

    // If a key had to wait for admission, its value may be uncommitted, so the replies wait for the
    // commit.
    const bool awaits_commit = !admissions.empty();
    if (result_.has_replies() && (awaits_commit || env_.scheduler().syncs_always())) {
      const uint64_t end = env_.store().journal().end_position();
      co_await env_.await_commit();
      if (awaits_commit && cluster_.replicator().write_quorum().timed_out(committed, end)) {
        fail(kReadUncommitted);
      }
    }
    co_return result_;
  }

 private:
  using Need = coordinator::Admission::Need;

  // Waits until Admission allows the read, and then reads the key. A new leader that may still lack
  // acknowledged changes admits the read like a write, which waits for the election. Only the
  // election tells it about committed transactions that are not applied yet. Without a write quorum
  // the read does not wait for the election, because then no transaction can commit either.
  Async<void> admit_and_read(KeyRead& key) {
    const cluster::ClusterView& view = *cluster_.view();
    const uint16_t slot = key.key.slot;
    if (!view.self_leads(slot)) co_return fail(kReadMoved);
    const auto reachable = static_cast<unsigned>(std::ranges::count_if(
        view.preference_list(slot), [&](auto place) { return view.member(place).responds(); }));
    if (reachable < view.quorum().read) {
      co_return fail(
          fmt::format("NOQUORUM not enough replicas of the key answer: {} are needed to read it",
                      view.quorum().read));
    }
    const bool settled = is_settled(key.key);
    const bool writable =
        view.healthy_replicas(slot) >= view.quorum().write && env_.store().write_refusal().empty();
    const runtime::Channel<runtime::Status> admitted;
    cluster_.admission().admit({&key.key, 1},
                               !settled && writable ? Need::read_and_change : Need::read, {},
                               admitted.sender());
    const runtime::Status status = co_await admitted;
    if (!status) co_return fail(admission_error_text(status.error()));
    if (settled && !is_settled(key.key)) co_return fail(kReadMoved);
    read(key);
  }

  void fail(std::string error) { result_.add(read_failure(std::move(error))); }

  bool is_settled(const object::Key& key) const {
    return cluster_.admission().is_current(key, ReadCertainty::to_change);
  }

  void read(KeyRead& key) {
    if (!result_.has_replies()) return;
    key.changed = !reads_.validates || key.version != current_version(env_, key.key);
    if (!key.changed) return;
    buffer_.truncate(0);
    with_command(reads_, key, [this](const Request& command) {
      env_.runner().run(command, buffer_, nullptr, nullptr);
    });
    key.version = current_version(env_, key.key);
    reply_bytes_ += buffer_.size();
    if (reply_bytes_ > kVersionedReplyBytesMax) return result_.add({ReadOutcome::needs_locks});
    key.reply = buffer_.view();
  }

  DispatchEnv& env_;
  coordinator::ShardCluster& cluster_;
  const VersionedReads& reads_;
  ReadResult result_;
  OutputBuffer buffer_;
  size_t reply_bytes_ = 0;
};

// ---- messages

std::string encode_read_request(const VersionedReads& reads) {
  std::string request;
  const auto encode = [&](const Request& command) { encode_request(command, request); };
  with_command(reads, *reads.keys[0], encode);
  object::ByteWriter out(request);
  const bool has_own_commands = reads.keys[0]->command != nullptr;
  out.byte((reads.validates ? kValidates : 0) | (has_own_commands ? kOwnCommands : 0));
  for (const KeyRead* const key : reads.keys) {
    if (has_own_commands) {
      encode(*key->command);
    } else {
      out.sized(key->key.name);
    }
    if (reads.validates) out.fixed64(key->version);
  }
  return request;
}

// A request of another node, with the memory that its reads refer to.
struct PeerReads {
  RequestCopies commands;
  std::vector<KeyRead> keys;
  std::vector<std::string_view> args;

  std::optional<VersionedReads> decode(ShardEnv& env) {
    object::ByteReader in(commands.encoded());
    const auto command = decode_request(in, env, args);
    if (!command) return std::nullopt;
    const CommandSpec& spec = *command->spec;
    const uint8_t flags = in.byte();
    const bool has_own_commands = (flags & kOwnCommands) != 0;
    if (!has_own_commands && (spec.may_write() || spec.per_key != spec.full_name))
      return std::nullopt;
    VersionedReads reads{*command, (flags & kValidates) != 0};
    std::vector<std::string_view> own_args;
    while (in.ok() && in.remaining() > 0) {
      const std::optional<object::Key> key = has_own_commands
                                                 ? decode_own_command(in, env, own_args)
                                                 : env.placement().key(in.sized(), command->db);
      if (!key || !env.store().shape().owns(key->slot)) return std::nullopt;
      keys.push_back({.key = *key, .version = reads.validates ? in.fixed64() : 0});
    }
    if (!in.ok() || keys.empty()) return std::nullopt;
    commands.seal();
    for (size_t i = 0; i < commands.size(); ++i) keys[i].command = &commands.request(i);
    reads.keys.reserve(keys.size());
    for (KeyRead& key : keys) reads.keys.push_back(&key);
    return reads;
  }

  std::optional<object::Key> decode_own_command(object::ByteReader& in, ShardEnv& env,
                                                std::vector<std::string_view>& own_args) {
    DecodedKeys named;
    const auto command = decode_keyed_request(in, env, own_args, named);
    if (!command || !may_join_read_prefix(*command)) return std::nullopt;
    commands.add_stored(*command);
    return named.front();
  }

  std::string response(const ReadResult& result) const {
    std::string bytes;
    object::ByteWriter out(bytes);
    out.byte(static_cast<uint8_t>(result.outcome));
    if (!result.has_replies()) return bytes + result.error;
    for (const KeyRead& key : keys) {
      out.byte(key.changed ? 1 : 0);
      if (!key.changed) continue;
      out.fixed64(key.version);
      out.sized(key.reply);
    }
    return bytes;
  }
};

ReadResult decode_read_response(std::string_view response, const VersionedReads& reads) {
  object::ByteReader in(response);
  const auto outcome = static_cast<ReadOutcome>(in.byte());
  if (outcome == ReadOutcome::needs_locks) return {outcome};
  if (outcome >= ReadOutcome::failed) return read_failure(std::string(in.raw(in.remaining())));
  for (KeyRead* const key : reads.keys) {
    key->changed = in.byte() != 0 || !reads.validates;
    if (!key->changed) continue;
    key->version = in.fixed64();
    key->reply = in.sized();
    if (key->reply.empty()) in.reject();
  }
  return in.finished() ? ReadResult{outcome} : read_failure(kReadMalformed);
}

// Reads the keys at `node`, or on this node if `node` is empty.
Async<ReadResult> read_at(DispatchEnv& env, std::optional<object::NodeId> node,
                          VersionedReads reads) {
  if (!node) {
    LocalReads local(env, reads);
    co_return co_await local.run();
  }
  if (!env.shard_cluster()->seems_reachable(*node)) co_return read_failure(kReadUnreachable);
  if (!reads.validates) env.statistics().forwarded_commands += reads.keys.size();
  // The response is a view that is valid only during the callback. That is safe, because only a
  // failure can arrive before the coroutine waits, so the channel never queues a view.
  const runtime::Channel<cluster::PeerCalls::Response> responded;
  env.shard_cluster()->calls().call(
      *node, cluster::PeerService::versioned_read, encode_read_request(reads),
      cluster::CallTimeout::while_healthy(kVersionedReadTimeoutUs), responded.sender());
  const cluster::PeerCalls::Response response = co_await responded;
  if (!response) co_return read_failure(kReadUnreachable);
  co_return decode_read_response(*response, reads);
}

// Returns one read for each node. A key is read here if it is readable now, or else at its leader.
std::vector<Async<ReadResult>> reads_by_node(DispatchEnv& env, const VersionedReads& reads) {
  struct AtNode {
    std::optional<object::NodeId> node;
    VersionedReads reads;
  };
  std::vector<AtNode> nodes;
  for (KeyRead* const key : reads.keys) {
    std::optional<object::NodeId> node;
    if (!is_readable_now(env, key->key)) {
      node = env.shard_cluster()->route(key->key.slot, coordinator::Access::change);
    }
    auto at = std::ranges::find(nodes, node, &AtNode::node);
    if (at == nodes.end()) at = nodes.insert(at, {node, {reads.command, reads.validates}});
    at->reads.keys.push_back(key);
  }
  std::vector<Async<ReadResult>> all;
  all.reserve(nodes.size());
  for (AtNode& at : nodes) all.push_back(read_at(env, at.node, std::move(at.reads)));
  return all;
}

Async<void> serve_reads(DispatchEnv& env, object::NodeId from, PeerReads peer,
                        cluster::PeerCalls::Reply reply) {
  std::optional<VersionedReads> reads = peer.decode(env);
  ReadResult result;
  if (env.placement().is_sealed()) {
    result = {ReadOutcome::needs_locks};  // The names do not show which rules the sender follows.
  } else if (!reads) {
    result = read_failure(kReadMalformed);
  } else if (env.shard_cluster()->calls().links().queued_bytes(from) > kVersionedQueueBytesMax) {
    result = read_failure(kReadCongested);
  } else {
    if (!reads->validates) env.statistics().peer_commands += reads->keys.size();
    env.shard_cluster()->admission().on_requests_arrived();
    result = co_await read_at(env, std::nullopt, *std::move(reads));
  }
  reply(peer.response(result));
}

}  // namespace

void ReadResult::add(ReadResult other) {
  if (other.outcome > outcome) *this = std::move(other);
}

Async<ReadResult> read_versioned(DispatchEnv& env, VersionedReads reads) {
  QUORATE_ASSERT(!reads.keys.empty());
  env.shard_cluster()->admission().on_requests_arrived();
  std::vector<ReadResult> results = co_await runtime::results_of(reads_by_node(env, reads));
  ReadResult all;
  if (results.size() > 1) all.outcome = ReadOutcome::read;
  for (ReadResult& result : results) all.add(std::move(result));
  co_return all;
}

void serve_versioned_reads(DispatchEnv& env, cluster::PeerCalls& calls) {
  calls.serve(cluster::PeerService::versioned_read,
              [&env](const object::NodeId& from, std::string_view request,
                     cluster::PeerCalls::Reply reply) {
                PeerReads peer;
                peer.commands.store_encoded(request);
                env.coroutines().start(serve_reads(env, from, std::move(peer), reply));
              });
}

}  // namespace quorate::redis
