// PopParking sends the blocking commands of this node's clients to the leader of their keys, where
// they wait (parked_pops.h). That may be this node. It renews them and collects their replies. If
// the leader fails, it asks the next one for the command's receipt, which is the replicated copy of
// its reply.
//
// Thread: the shard of the keys.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/cluster/peer_calls.h"
#include "quorate/coordinator/election/receipt_client.h"
#include "quorate/dispatch/routing/destination.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/runtime/async.h"

#include "session/blocking/parked_pops.h"

namespace quorate::redis {

class PopParking {
 public:
  struct Command {
    uint64_t id = 0;  // random
    Destination at;
    uint16_t slot = 0;
    bool writes = false;
    std::string fields;  // those of PopRequest::park behind the ReceiptId
  };
  struct Result {
    // `waiting` means that the command was not sent, because without the leader's term a lost reply
    // could not be recovered. The caller must then wait for the keys itself.
    PopStatus status = PopStatus::unknown;
    std::string reply = {};
  };
  using Done = std::move_only_function<void(Result)>;

  PopParking(DispatchEnv& env, const ClientPause& pause);

  // Registers the handler for other nodes' messages. REQUIRES: `calls` outlives this object.
  void serve(cluster::PeerCalls& calls);
  void start(Command command, Done done);
  // Ends the wait of the command `id`, if it still waits. `how` is `collect` or `abandon` if the
  // client's side ends it, and `ran` or `released` if the leader does.
  void stop(uint64_t id, PopRequest how);
  void follow_view();
  void tick();
  void close() { parked_.close(); }

 private:
  using Claim = coordinator::ReceiptClient::Claim;
  struct Wait {
    ParkedPops::Sender node;
    uint16_t slot = 0;
    uint64_t renewed_us = 0;
    uint64_t since = 0;  // as in the Claim
    std::function<void(PopRequest)> end;
  };

  runtime::Async<void> run(Command command, Done done);
  runtime::Async<Result> wait(Command command, std::optional<Claim>& claim);
  runtime::Async<Result> recover(Claim claim);
  void renew(uint64_t id, Wait& wait, PopRequest kind, std::string_view fields = {});
  void send(const ParkedPops::Sender& to, PopRequest kind, uint64_t id, std::string_view fields,
            ParkedPops::Respond respond);
  void receive(const ParkedPops::Sender& from, PopRequest kind, uint64_t id,
               std::string_view fields, ParkedPops::Respond respond);
  coordinator::ReceiptClient& receipts() const;
  uint64_t now_us() const;

  DispatchEnv& env_;
  ParkedPops parked_;
  std::map<uint64_t, Wait> waits_;
};

}  // namespace quorate::redis
