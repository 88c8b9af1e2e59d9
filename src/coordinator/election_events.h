// ElectionEvents passes the callbacks of a shard's Elections on to its SettledSlots, its read
// leases and its Replicator. Thread: the shard's.
#pragma once

#include <functional>
#include <utility>

#include "quorate/coordinator/replication/change_intake.h"
#include "quorate/coordinator/shard_cluster.h"

#include "coordinator/election/elections.h"

namespace quorate::coordinator {

class ShardCluster::ElectionEvents final : public ElectionHost {
 public:
  ElectionEvents(ShardCluster& of, std::function<void(uint64_t)> on_elected)
      : of_(of), on_elected_(std::move(on_elected)) {}

  bool may_hand_over(const object::SlotSet& slots) override {
    return !of_.before_handover_().overlaps(slots) && of_.has_finished_leading();
  }
  void on_role_changed(const object::SlotSet& slots) override {
    if (!of_.elections_->term_of(slots.first())) of_.turn_of_loss_ = last_turn();
    of_.settled_.doubt_all(slots);
    of_.settled_.retry_now();
    of_.elections_->on_role_changed();
  }
  void on_doubt_resolved() override { of_.settled_.retry_now(); }
  void on_elected(uint64_t round) override {
    if (on_elected_) on_elected_(round);
  }
  void on_installed(const object::NodeId& voter) override { of_.replicator_.on_up(voter); }
  void on_replaced(uint16_t slot) override { of_.replica_reads_.merged(slot); }
  void apply_whole(const object::NodeId& from, std::string_view batch, ChangeIntake::Accept accept,
                   ChangeIntake::Done done, ChangeIntake::Finish finish) override {
    of_.replicator_.intake().apply_whole({from, true}, batch, std::move(accept), std::move(done),
                                         std::move(finish));
  }
  uint64_t last_turn() const override { return of_.replicator_.turn_of_last_change(); }
  uint64_t first_pending_turn(uint16_t slot) const override {
    return of_.replicator_.first_pending_turn(slot);
  }
  void send_turn(uint16_t slot, size_t bytes) override { of_.replicator_.send_turn(slot, bytes); }
  unsigned copies(uint16_t slot, uint64_t turn) const override {
    return of_.replicator_.write_quorum().copies(slot, turn);
  }

 private:
  ShardCluster& of_;
  const std::function<void(uint64_t)> on_elected_;
};

}  // namespace quorate::coordinator
