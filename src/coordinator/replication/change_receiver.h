// ChangeReceiver is the receiving side of Replicator. It serves PeerService::replicate and
// PeerService::replicate_turn, has ChangeIntake apply the changes, and responds with a Verdict. It
// also applies what anti-entropy and read repair fetch.
//
// Thread: the shard's.
#pragma once

#include <string_view>

#include "quorate/coordinator/replication/change_intake.h"
#include "quorate/coordinator/replication/replicator.h"

#include "coordinator/replication/change_message.h"

namespace quorate::coordinator {

class ChangeReceiver final : public repair::ReplicaAccess {
 public:
  // Begins to serve replication requests. REQUIRES: `replicator.parts_` is initialized, and the
  // replicator outlives this object.
  explicit ChangeReceiver(Replicator& replicator);

  void apply(const object::NodeId& from, std::string_view batch,
             std::move_only_function<void(Applied)> done) override {
    intake_.apply_batch({from, true}, batch, std::move(done));
  }
  void intern(std::vector<object::Actor> actors, Interned done) override {
    replicator_.parts_.directory.intern(std::move(actors), std::move(done));
  }
  void when_ready(const object::Key& key, Ready run) override {
    replicator_.parts_.scheduler.when_ready(key, std::move(run));
  }
  void after_journal(runtime::Task task) override {
    replicator_.parts_.scheduler.after_journal(std::move(task));
  }
  void when_shareable(const object::NodeId& to, const object::Key& key, Shareable done) override;
  bool admits(const object::NodeId& from, uint16_t slot) const override;
  uint64_t discards() const override;
  ChangeIntake& intake() { return intake_; }

 private:
  void serve(const object::NodeId& from, std::string_view body, cluster::PeerCalls::Reply reply);
  void serve_turn(const object::NodeId& from, std::string_view body,
                  cluster::PeerCalls::Reply reply);
  ChangeIntake::Done responder(const ChangeMessage& message, cluster::PeerCalls::Reply reply);
  bool admit(const object::Change& change, const ChangeSender& from);
  void applied(const object::Change& change, uint64_t key_hash, const ChangeSender& from,
               bool is_new);

  Replicator& replicator_;
  ChangeIntake intake_;
};

}  // namespace quorate::coordinator
