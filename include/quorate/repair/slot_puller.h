// SlotPuller is the requesting side of catch-up (anti-entropy). It fetches the changes of this
// shard's slots that another replica has and this one lacks (docs/internals/anti-entropy.md,
// "Catch-up").
//
// After a successful pull, everything that the source had in the slot when pull() was called is
// stored here durably. A pull fails after ten retries without progress. It may be repeated at any
// time, and what was applied stays applied. Many slots are fetched concurrently, but each from one
// replica at a time, so that the next replica sends only what the first did not have.
//
// Errors are descriptive texts. Times are in microseconds. Thread: the shard's.
#pragma once

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "quorate/object/key.h"
#include "quorate/object/slot_set.h"
#include "quorate/repair/range_puller.h"
#include "quorate/repair/replica_access.h"
#include "quorate/repair/slot_messages.h"

namespace quorate::repair {

class LocalKeys;
class PageFetcher;

class SlotPuller final : private storage::StoreSubscriber {
 public:
  using Done = std::move_only_function<void(runtime::Status)>;

  // REQUIRES: `ranges` and everything that `parts` refers to outlive this object.
  SlotPuller(const RepairParts& parts, RangePuller& ranges);
  ~SlotPuller() override;
  SlotPuller(const SlotPuller&) = delete;
  SlotPuller& operator=(const SlotPuller&) = delete;

  // REQUIRES: the slot belongs to this shard.
  void pull(uint16_t slot, const object::NodeId& from, Done done);
  // Pulls from each replica in sequence, so that each sends only what the earlier ones did not
  // have. Stops at the first error.
  void pull(uint16_t slot, std::vector<object::NodeId> from, Done done);
  // Does the same for all the slots, for a caller that waits. After an error the other pulls go on.
  void pull_urgently(const object::SlotSet& slots, const std::vector<object::NodeId>& from,
                     Done done);
  // Pulls without comparing the slot clocks first, because the source is known to have more.
  void pull_missing(uint16_t slot, const object::NodeId& from, Done done);
  // Pulls all of the source's keys in the slot, even those that the local slot clock covers.
  void pull_all(uint16_t slot, const object::NodeId& from, Done done);
  // Gives the slot's pulls priority over all others, because commands are waiting for it.
  void hurry(uint16_t slot);
  // Sets which nodes are reachable. No requests are sent to the others, so they delay no other
  // pull.
  void set_reachable(const std::function<bool(const object::NodeId&)>& is_reachable);
  // Sets which nodes are queried before keys are removed that a source lacks (stale_keys.h). The
  // default is all other sources.
  using Witnesses = std::function<std::vector<object::NodeId>(const object::NodeId& source)>;
  void set_witnesses(Witnesses witnesses) { witnesses_ = std::move(witnesses); }
  // Sends the requests that were queued in this turn. Call it before PeerCalls::flush().
  void end_turn();

  // Returns the number of pages received since the process started.
  uint64_t pages() const { return pages_; }
  // Returns the number of unfinished pulls.
  uint64_t open() const { return open_; }

 private:
  struct Pull;
  using PullRef = std::shared_ptr<Pull>;
  struct Peer {
    std::deque<PullRef> waiting;  // pulls that wait for their compare request
    unsigned comparing = 0;       // the compare requests in flight
    bool reachable = true;
    std::unique_ptr<runtime::Timer> retry;
  };

  // A slot that is being fetched.
  struct Fetching {
    uint64_t number = 0;           // increases in the order in which fetches start
    std::vector<PullRef> waiting;  // other pulls of the same slot
  };

  // Counts a failed attempt, and returns whether another one should follow.
  bool may_retry(Pull& pull);
  void compare(const object::NodeId& id, Peer& with);
  void compared(const object::NodeId& with, const std::vector<PullRef>& pulls,
                cluster::PeerCalls::Response response);
  void queue_fetch(const PullRef& pull);
  void start_fetches();
  void release_slot(uint16_t slot);
  uint64_t rank_of(uint16_t slot) const;
  void fetch(const PullRef& pull);
  void fetched(const PullRef& pull, cluster::PeerCalls::Response response);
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
  std::map<object::NodeId, Peer> peers_;  // Entries are never removed.
  std::deque<PullRef> to_fetch_;
  std::bitset<object::kSlots> hurried_;  // reset when the last open pull ends
  std::map<uint16_t, Fetching> fetching_;
  // by slot, including those of fetches that wait for a retry
  std::multimap<uint16_t, LocalKeys*> walks_;
  const std::unique_ptr<PageFetcher> fetcher_;
  size_t page_bytes_ = 0;  // size of the pages that were received and not yet applied
  uint64_t started_ = 0;
  bool starting_ = false;
  bool found_stale_keys_ = false;
  Witnesses witnesses_;
  std::vector<PullRef> interrupted_;  // interrupted fetches, which resume when retry_ fires
  std::unique_ptr<runtime::Timer> retry_;
  uint64_t pages_ = 0, open_ = 0;
};

}  // namespace quorate::repair
