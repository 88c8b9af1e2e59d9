// SlotPuller: brings slots of this shard up to what another replica holds
// (docs/internals/cluster.md, "Catching up").
//
// A pull that succeeded means: whatever the other one had of the slot when pull() was called is
// here, durably. After ten breaks without a page in between a pull fails. It may be called again at
// any time: what was applied stays. Many slots are fetched at once, but each from one replica at a
// time, so that the next sends only what the first did not have. Thread: the shard's. Units:
// microseconds. Errors: the reason, in words.
#pragma once

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "quorate/object/key.h"
#include "quorate/repair/range_puller.h"
#include "quorate/repair/replica_access.h"
#include "quorate/repair/slot_messages.h"

namespace quorate::repair {

class LocalKeys;
class PageFetcher;

class SlotPuller final : private storage::MergeListener {
 public:
  using Done = std::move_only_function<void(runtime::Status)>;

  // REQUIRES: the parts outlive it.
  SlotPuller(const RepairParts& parts, RangePuller& ranges);
  ~SlotPuller() override;
  SlotPuller(const SlotPuller&) = delete;
  SlotPuller& operator=(const SlotPuller&) = delete;

  // REQUIRES: the slot is of this shard.
  void pull(uint16_t slot, const object::NodeId& from, Done done);
  // From all of them, one after the other, so that each sends only what the others did not have.
  // Ends with the first error.
  void pull(uint16_t slot, std::vector<object::NodeId> from, Done done);
  // All that the other one has of the slot, whatever the clock covers.
  void pull_all(uint16_t slot, const object::NodeId& from, Done done);
  // Commands wait for the slot: what is pulled of it goes before all else.
  void hurry(uint16_t slot);
  // Which nodes may answer: others are not asked until they may, and hold up none meanwhile.
  void set_reachable(const std::function<bool(const object::NodeId&)>& is_reachable);
  // Sends what the turn has asked; before PeerCalls::flush().
  void end_turn();

  // That have come since the start.
  uint64_t pages() const { return pages_; }
  // Pulls that have not ended.
  uint64_t open() const { return open_; }

 private:
  struct Pull;
  using PullRef = std::shared_ptr<Pull>;
  struct Peer {
    std::deque<PullRef> waiting;  // to be compared
    bool asked = false;
    bool reachable = true;
    std::unique_ptr<runtime::Timer> retry;
  };

  // A slot that is being fetched.
  struct Fetching {
    uint64_t number = 0;           // in the order of starting
    std::vector<PullRef> waiting;  // other pulls of it
  };

  void compare(const object::NodeId& id, Peer& with);
  void compared(const object::NodeId& with, const std::vector<PullRef>& pulls,
                cluster::PeerCalls::Response answer);
  void queue_fetch(const PullRef& pull);
  void start_fetches();
  void release_slot(uint16_t slot);
  uint64_t rank_of(uint16_t slot) const;
  void fetch(const PullRef& pull);
  void fetched(const PullRef& pull, cluster::PeerCalls::Response answer);
  void intern_covered(const PullRef& pull);
  void begin_walk(const PullRef& pull);
  void end_walk(Pull& pull);
  void apply(const PullRef& pull);
  void will_apply(const object::Change& change) override;
  void pull_announced(const PullRef& pull, std::vector<KeyName> keys);
  void not_applied(const PullRef& pull, const char* why);
  void applied(const PullRef& pull);
  FetchResponse take_page(Pull& pull);
  void conclude(const PullRef& pull);
  void remove_stale_keys(const PullRef& pull);
  void adopt_clock(const PullRef& pull);
  void fetch_later(const PullRef& pull, const char* why);
  void end_fetch(const PullRef& pull, runtime::Status status);
  void finish(const PullRef& pull, runtime::Status status);

  const RepairParts parts_;
  RangePuller& ranges_;
  std::map<object::NodeId, Peer> peers_;  // all there ever were
  std::deque<PullRef> to_fetch_;
  std::bitset<object::kSlots> hurried_;  // since no pull was open
  std::map<uint16_t, Fetching> fetching_;
  std::multimap<uint16_t, LocalKeys*> walks_;  // by slot, those of broken fetches included
  const std::unique_ptr<PageFetcher> fetcher_;
  size_t page_bytes_ = 0;  // that have come and are not applied yet
  uint64_t started_ = 0;
  bool starting_ = false;
  bool found_stale_keys_ = false;
  std::vector<PullRef> broken_;  // fetches that go on when the timer says so
  std::unique_ptr<runtime::Timer> retry_;
  uint64_t pages_ = 0, open_ = 0;
};

}  // namespace quorate::repair
