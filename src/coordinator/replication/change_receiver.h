// ChangeReceiver is the receiving side of Replicator. It serves PeerService::replicate and
// PeerService::replicate_turn, has ChangeIntake apply the changes, and responds with a Verdict.
//
// Thread: the shard's.
#pragma once

#include <string_view>

#include "quorate/coordinator/replication/change_intake.h"
#include "quorate/coordinator/replication/replicator.h"

#include "coordinator/replication/change_message.h"

namespace quorate::coordinator {

class ChangeReceiver {
 public:
  // REQUIRES: the replicator has its parts already, and outlives this object.
  explicit ChangeReceiver(Replicator& replicator);

  void apply_repair(const object::NodeId& from, std::string_view batch, ChangeIntake::Done done) {
    intake_.apply_batch({from, true}, batch, std::move(done));
  }
  void end_turn() { intake_.end_turn(); }

 private:
  void serve(const object::NodeId& from, std::string_view body, cluster::PeerCalls::Reply reply);
  void serve_turn(const object::NodeId& from, std::string_view body,
                  cluster::PeerCalls::Reply reply);
  ChangeIntake::Done responder(const object::NodeId& from, ChangeMessage message,
                               cluster::PeerCalls::Reply reply);
  bool admit(const object::Change& change, const ChangeSender& from);
  void applied(const object::Change& change, uint64_t key_hash, const ChangeSender& from,
               bool is_new);

  Replicator& replicator_;
  ChangeIntake intake_;
};

}  // namespace quorate::coordinator
