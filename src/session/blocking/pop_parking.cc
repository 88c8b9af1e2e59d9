#include "session/blocking/pop_parking.h"

#include <utility>

#include "quorate/coordinator/election/terms.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/protocol/resp/reply_reader.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kPopRenewalUs = ParkedPops::kKeptUs / 4;
constexpr uint64_t kPopCallUs = 5'000'000;
// If the leader rejects a blocking command at once, it is sent there again only after this delay.
constexpr uint64_t kParkAgainUs = 20'000;
// The response by which this node tells the leader that a client still waits for the command.
constexpr std::string_view kStillWaits = "\1";

struct PopMessage {
  static constexpr auto kService = cluster::PeerService::parked_pop;
  using Response = wire::Bytes;

  PopRequest kind = PopRequest::park;
  uint64_t id = 0;
  std::string_view command;

  void fields(this auto& self, auto& io) {
    io(wire::up_to(self.kind, PopRequest::released), self.id, wire::rest(self.command));
  }
};

}  // namespace

PopParking::PopParking(DispatchEnv& env, const ClientPause& pause)
    : env_(env), parked_(env, pause, [this](const auto& to, PopRequest notice, uint64_t id) {
        send(to, notice, id, {}, [this, id](std::string_view response) {
          // The put-back runs in a later task, because the call can fail at once, while the command
          // that caused the notice is still running.
          if (response != kStillWaits) env_.run_after(0, [this, id] { parked_.abandon_reply(id); });
        });
      }) {}

coordinator::ReceiptClient& PopParking::receipts() const {
  return env_.shard_cluster()->terms().receipt_client();
}

uint64_t PopParking::now_us() const { return env_.loop().clock().monotonic_us(); }

// ---- messages

void PopParking::serve(cluster::PeerCalls& calls) {
  calls.serve<PopMessage>([this](const object::NodeId& from, PopMessage message, auto reply) {
    receive(from, message.kind, message.id, message.command,
            [reply](std::string_view response) { reply({response}); });
  });
}

// Sends a message about the command `id` to the node `to`, or handles it here if `to` is empty.
// `respond` gets an empty response if the call fails.
void PopParking::send(const ParkedPops::Sender& to, PopRequest kind, uint64_t id,
                      std::string_view fields, ParkedPops::Respond respond) {
  if (!to) return receive(to, kind, id, fields, std::move(respond));
  if (kind < PopRequest::ran && !env_.shard_cluster()->seems_healthy(*to)) return respond({});
  env_.shard_cluster()->calls().call(
      *to, PopMessage{kind, id, fields}, cluster::CallTimeout::while_working(kPopCallUs),
      [respond = std::move(respond)](cluster::CallResult<wire::Bytes> response) mutable {
        respond(response.value_or(wire::Bytes()).bytes);
      });
}

void PopParking::receive(const ParkedPops::Sender& from, PopRequest kind, uint64_t id,
                         std::string_view fields, ParkedPops::Respond respond) {
  if (kind < PopRequest::ran) return parked_.serve(from, kind, id, fields, std::move(respond));
  const bool waits = waits_.contains(id);
  stop(id, kind);
  respond(waits ? kStillWaits : std::string_view());
}

// ---- one command

void PopParking::start(Command command, Done done) {
  env_.coroutines().start(run(std::move(command), std::move(done)));
}

void PopParking::stop(uint64_t id, PopRequest how) {
  const auto at = waits_.find(id);
  if (at != waits_.end()) at->second.end(how == PopRequest::ran ? PopRequest::collect : how);
}

runtime::Async<void> PopParking::run(Command command, Done done) {
  std::optional<Claim> claim;
  const bool writes = command.writes;
  if (writes && command.at.node) {
    claim = receipts().open_lasting(command.at.group, *command.at.node);
    if (!claim) {
      done({PopStatus::waiting});
      co_return;
    }
  }
  Result result = co_await wait(std::move(command), claim);
  if (claim && result.status == PopStatus::unknown) {
    result = co_await recover(*claim);
  } else if (claim) {
    receipts().close(*claim);
  }
  if (!writes && result.status == PopStatus::unknown) result.status = PopStatus::released;
  done(std::move(result));
}

runtime::Async<PopParking::Result> PopParking::wait(Command command, std::optional<Claim>& claim) {
  const uint64_t began_us = now_us();
  const runtime::Future<PopRequest> ended(env_.loop());
  Wait& wait = waits_[command.id];
  wait = {command.at.node, command.slot, began_us, 0, ended.setter()};
  std::string fields;
  object::ByteWriter out(fields);
  claim.value_or(Claim()).id.encode(out);
  renew(command.id, wait, PopRequest::park, fields + command.fields);
  const PopRequest ending = co_await ended;
  if (claim) claim->since = std::max(claim->since, wait.since);
  waits_.erase(command.id);

  if (ending == PopRequest::released) {
    const uint64_t waited_us = std::min(now_us() - began_us, kParkAgainUs);
    co_await runtime::delay(env_.loop(), kParkAgainUs - waited_us);
    co_return Result{PopStatus::released};
  }
  const runtime::Channel<std::string> responded;
  send(command.at.node, ending, command.id, {}, responded.sender());
  const std::string response = co_await responded;
  const auto status = static_cast<PopStatus>(object::ByteReader(response).byte());
  Result result;
  if (status == PopStatus::released || (status == PopStatus::replied && response.size() > 1)) {
    result = {status, response.substr(1)};
  }
  co_return result;
}

runtime::Async<PopParking::Result> PopParking::recover(Claim claim) {
  const runtime::Future<std::optional<coordinator::RecordedReplies>> recovered(env_.loop());
  receipts().recover(claim, recovered.setter());
  const std::optional<coordinator::RecordedReplies> replies = co_await recovered;
  Result result;
  if (!replies) co_return result;
  const bool is_put_back = replies->size() > 1 && !is_error(replies->back());
  if (replies->empty() || is_error(replies->front()) || is_put_back) {
    result.status = PopStatus::released;
  } else if (!replies->front().empty()) {
    result = {PopStatus::replied, replies->front()};
  }
  co_return result;
}

// ---- all commands

void PopParking::renew(uint64_t id, Wait& wait, PopRequest kind, std::string_view fields) {
  wait.renewed_us = now_us();
  send(wait.node, kind, id, fields, [this, id](std::string_view response) {
    object::ByteReader in(response);
    const auto status = static_cast<PopStatus>(in.byte());
    if (status == PopStatus::released) return stop(id, PopRequest::released);
    if (status != PopStatus::waiting) return stop(id, PopRequest::collect);
    const auto at = waits_.find(id);
    if (at != waits_.end()) at->second.since = std::max(at->second.since, in.varint());
  });
}

// If a command's slot has a new leader, this ends the command's wait and asks for its result. The
// other commands at remote nodes are renewed, which reveals whether their leader has dropped them
// while it could not reach this node.
void PopParking::follow_view() {
  parked_.review();
  for (auto& [id, wait] : waits_) {
    if (wait.node != env_.shard_cluster()->route(wait.slot, coordinator::Access::change)) {
      wait.end(PopRequest::collect);
    } else if (wait.node) {
      renew(id, wait, PopRequest::renew);
    }
  }
}

void PopParking::tick() {
  for (auto& [id, wait] : waits_) {
    if (now_us() >= wait.renewed_us + kPopRenewalUs) renew(id, wait, PopRequest::renew);
  }
  parked_.review();
}

}  // namespace quorate::redis
