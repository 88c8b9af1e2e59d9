// RegionInbox applies the changes of other regions on the leader of their slots, both those
// that they send and those that this shard pulls. The changes then commit like the shard's own:
// they go to the other replicas, in turns of the slot's term. Leases therefore stay valid. They
// are not sent on to any region.
//
// Batches begin and end in order. They wait while writes of clients would: during a pause, and
// while checkpoints or replicas lag. A change of a slot that is not settled here is refused.
// Thread: the shard's.
#pragma once

#include <deque>
#include <optional>
#include <string>

#include "quorate/coordinator/replication/change_intake.h"

#include "regions/merge_notifier.h"
#include "regions/region_context.h"

namespace quorate::redis {

class RegionInbox final : public repair::ReplicaAccess {
 public:
  // REQUIRES: `context` outlives this object.
  explicit RegionInbox(RegionContext& context);

  // These serve LinkService::changes and LinkService::messages.
  void receive_changes(std::string_view batch, LinkDone done);
  void receive_messages(std::string_view messages, LinkDone done);
  // Calls `task` in a later turn, when all earlier batches have committed or failed.
  void after_earlier(runtime::Task task, size_t bytes);
  // Fails with the reason if nothing more should be received now.
  runtime::Status check_open() const;
  void close() { closed_ = true; }
  void end_turn();

  // repair::ReplicaAccess
  void apply(const object::NodeId& from, std::string_view batch,
             std::move_only_function<void(Applied)> done) override;
  void intern(std::vector<object::Actor> actors, Interned done) override;
  void when_ready(const object::Key& key, Ready run) override {
    replicator_.access().when_ready(key, std::move(run));
  }
  void after_journal(runtime::Task task) override {
    replicator_.access().after_journal(std::move(task));
  }
  void when_shareable(const object::NodeId& to, const object::Key& key, Shareable done) override {
    replicator_.access().when_shareable(to, key, std::move(done));
  }
  bool admits(const object::NodeId& /*from*/, uint16_t /*slot*/) const override { return true; }
  uint64_t discards() const override { return replicator_.access().discards(); }

 private:
  struct Item {
    std::optional<std::string> batch;  // none if the item only waits for the earlier ones
    size_t bytes = 0;
    coordinator::ChangeIntake::Done done;
    std::optional<Applied> result = {};
    runtime::Task task = nullptr;  // It runs when the item begins, even if earlier ones wait.
  };

  void add(Item item);
  bool must_wait() const;
  void begin_later();
  void begin_items();
  void end_item(Item& item, Applied result);
  bool admit(const object::Change& change, uint64_t hash);
  void applied(const object::Change& change, uint64_t hash);

  RegionContext& context_;
  coordinator::Replicator& replicator_;
  MergeNotifier notifier_;
  coordinator::ChangeIntake intake_;
  std::deque<Item> items_;
  size_t begun_ = 0;  // how many of them
  size_t bytes_ = 0;
  uint16_t last_slot_ = 0;  // The send window of its replicas stands for those of all slots.
  bool is_posted_ = false, closed_ = false;
};

}  // namespace quorate::redis
