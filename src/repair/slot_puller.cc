#include "quorate/repair/slot_puller.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "quorate/runtime/log.h"
#include "quorate/runtime/mutants.h"
#include "quorate/storage/store/memory/store_compression.h"

#include "repair/local_keys.h"
#include "repair/page_fetcher.h"
#include "repair/stale_keys.h"

namespace quorate::repair {

using cluster::PeerCalls;
using object::NodeId;

namespace {

constexpr uint64_t kCompareTimeoutUs = 5'000'000;  // for a compare request
// While a command or an election waits for a pull, all slots are compared in one round trip.
constexpr unsigned kComparesMax = object::kSlots / kComparedSlotsMax;
constexpr uint64_t kRetryUs = 300'000;
constexpr unsigned kRetriesMax = 10;
constexpr size_t kFetchesMax = 512;  // slots being fetched, from all sources together
constexpr size_t kHurriedFetchesMax = kFetchesMax + 64;
// No fetch request is sent while this many bytes of pages wait to be applied.
constexpr size_t kPendingPageBytesMax = 4u << 20;
constexpr const char* kNotAdmitted = "one of the two replicas has yet to install the present term";

size_t bytes_of(const FetchResponse& page) {
  return page.changes.size() + page.digests.size() * sizeof(uint64_t);
}

}  // namespace

struct SlotPuller::Pull {
  // Allocated when the fetch begins: a node that starts queues several pulls for every slot.
  struct Transfer {
    uint64_t dropped = 0;                        // ShardStore::dropped_slots() when the fetch began
    FetchRequest request;                        // the current request, which a retry repeats
    FetchResponse page;                          // its response, until that is applied
    std::shared_ptr<const std::string> changes;  // the bytes that page.changes points into
    object::CausalContext covers;
    std::shared_ptr<LocalKeys> keys;  // null unless the source walks all of its keys
    bool by_digests = false;
    bool damaged = false;
  };

  Pull(uint16_t its_slot, const NodeId& its_source, Done its_done)
      : slot(its_slot), from(its_source), done(std::move(its_done)) {}

  const uint16_t slot;
  const NodeId from;
  Done done;
  unsigned attempts = 0;  // failed attempts since the last page
  bool whole = false;
  std::unique_ptr<Transfer> transfer;
};

SlotPuller::SlotPuller(const RepairParts& parts, RangePuller& ranges)
    : parts_(parts),
      ranges_(ranges),
      fetcher_(std::make_unique<PageFetcher>(
          parts_, [this](uint16_t slot) { return rank_of(slot); },
          [this](const NodeId& node) { return peers_[node].reachable; })) {}

SlotPuller::~SlotPuller() { parts_.store.unsubscribe(storage::StoreEvent::merge, *this); }

void SlotPuller::pull(uint16_t slot, const NodeId& from, Done done) {
  ++open_;
  peers_[from].waiting.push_back(std::make_shared<Pull>(slot, from, std::move(done)));
}

void SlotPuller::pull(uint16_t slot, std::vector<NodeId> from, Done done) {
  if (from.empty()) return done({});
  const NodeId next = from.back();
  from.pop_back();
  pull(
      slot, next,
      [this, slot, from = std::move(from), done = std::move(done)](runtime::Status status) mutable {
        if (!status) return done(std::move(status));
        pull(slot, std::move(from), std::move(done));
      });
}

void SlotPuller::pull_urgently(const object::SlotSet& slots, const std::vector<NodeId>& from,
                               Done done) {
  if (slots.empty() || from.empty()) return done({});
  struct Pending {
    size_t slots = 0;
    Done done;
  };
  const auto pending = std::make_shared<Pending>(Pending{slots.size(), std::move(done)});
  slots.for_each([&](uint16_t slot) {
    pull(slot, from, [pending](runtime::Status status) {
      const bool is_over = --pending->slots == 0 || !status;
      if (is_over && pending->done) std::exchange(pending->done, nullptr)(std::move(status));
    });
  });
  hurry(slots.first());
}

void SlotPuller::pull_missing(uint16_t slot, const NodeId& from, Done done) {
  ++open_;
  queue_fetch(std::make_shared<Pull>(slot, from, std::move(done)));
  start_fetches();
}

void SlotPuller::pull_all(uint16_t slot, const NodeId& from, Done done) {
  ++open_;
  to_fetch_.push_back(std::make_shared<Pull>(slot, from, std::move(done)));
  to_fetch_.back()->whole = true;
  start_fetches();
}

void SlotPuller::hurry(uint16_t slot) {
  if (hurried_[slot] || open_ == 0) return;
  hurried_.set(slot);
  std::ranges::stable_partition(to_fetch_, [slot](const auto& pull) { return pull->slot == slot; });
  if (!to_fetch_.empty() && to_fetch_.front()->slot == slot) {
    parts_.loop.post([this] { start_fetches(); });
  }
}

void SlotPuller::set_reachable(const std::function<bool(const NodeId&)>& is_reachable) {
  for (auto& [id, of] : peers_) of.reachable = is_reachable(id);
}

bool SlotPuller::may_retry(Pull& pull) {
  // A command or an election that waits is served sooner without a replica that has failed.
  if (hurried_.any() && !peers_[pull.from].reachable) return false;
  return ++pull.attempts <= kRetriesMax;
}

// ---- comparing

void SlotPuller::end_turn() {
  // A pull that fails immediately may queue a pull from another peer.
  for (auto& [id, with] : peers_) {
    if (with.waiting.empty()) continue;
    const unsigned compares_max = hurried_.any() ? kComparesMax : 1;
    while (!with.waiting.empty() && with.comparing < compares_max && with.retry == nullptr)
      compare(id, with);
  }
  const bool has_room = page_bytes_ < kPendingPageBytesMax;
  if (has_room && !storage::StoreCompression(parts_.store).pauses_copies()) fetcher_->flush();
}

void SlotPuller::compare(const NodeId& id, Peer& with) {
  std::vector<PullRef> pulls;
  const size_t at_most = with.reachable ? kComparedSlotsMax : with.waiting.size();
  while (!with.waiting.empty() && pulls.size() < at_most) {
    pulls.push_back(std::move(with.waiting.front()));
    with.waiting.pop_front();
  }
  ++with.comparing;
  if (!with.reachable) {
    return compared(id, pulls, std::unexpected(cluster::CallFailure::not_sent));
  }
  // A message names each slot once. Several pulls of one slot share its result.
  std::ranges::stable_sort(pulls, {}, [](const PullRef& pull) { return pull->slot; });
  std::vector<SlotClock> clocks;
  for (const PullRef& pull : pulls) {
    if (!clocks.empty() && clocks.back().slot == pull->slot) continue;
    clocks.push_back({pull->slot, parts_.store.clocks().clock(pull->slot)});
  }
  parts_.calls.call(id, cluster::PeerService::pull_slot, encode_compare(clocks, parts_.actors),
                    cluster::CallTimeout::while_healthy(kCompareTimeoutUs),
                    [this, id, pulls = std::move(pulls)](PeerCalls::Response response) {
                      compared(id, pulls, response);
                    });
}

void SlotPuller::compared(const NodeId& id, const std::vector<PullRef>& pulls,
                          PeerCalls::Response response) {
  Peer& with = peers_[id];
  --with.comparing;
  size_t slots = 0;
  for (size_t i = 0; i < pulls.size(); ++i) {
    slots += i == 0 || pulls[i]->slot != pulls[i - 1]->slot ? 1 : 0;
  }
  const auto compared = response ? decode_compared(*response, slots) : std::nullopt;
  if (!compared) {
    for (const PullRef& pull : pulls) {
      if (!may_retry(*pull)) {
        finish(pull, runtime::fail("the other replica does not respond"));
      } else {
        with.waiting.push_back(pull);
      }
    }
    with.retry = parts_.loop.start_timer(kRetryUs, 0, [this, id] {
      // The end of this turn sends the request again.
      const auto timer = std::move(peers_[id].retry);
    });
    return;
  }
  size_t at = 0;
  std::vector<PullRef> covered;
  for (size_t i = 0; i < pulls.size(); ++i) {
    if (i > 0 && pulls[i]->slot != pulls[i - 1]->slot) ++at;
    pulls[i]->attempts = 0;
    if ((*compared)[at] != Compared::more) {
      covered.push_back(pulls[i]);
    } else {
      queue_fetch(pulls[i]);
    }
  }
  start_fetches();
  if (covered.empty()) return;
  // Changes that arrived in this turn may not be in the journal yet.
  parts_.access.after_journal([this, covered = std::move(covered)] {
    for (const PullRef& pull : covered) finish(pull, {});
  });
}

// ---- fetching

void SlotPuller::queue_fetch(const PullRef& pull) {
  if (hurried_[pull->slot]) {
    to_fetch_.push_front(pull);
  } else {
    to_fetch_.push_back(pull);
  }
}

void SlotPuller::start_fetches() {
  if (std::exchange(starting_, true)) return;  // This is re-entered when a fetch fails immediately.
  while (!to_fetch_.empty() &&
         fetching_.size() <
             parts_.window_factor() *
                 (hurried_[to_fetch_.front()->slot] ? kHurriedFetchesMax : kFetchesMax)) {
    const PullRef pull = std::move(to_fetch_.front());
    to_fetch_.pop_front();
    const auto [at, is_free] = fetching_.try_emplace(pull->slot);
    if (is_free) {
      at->second.number = ++started_;
      if (pull->transfer == nullptr) pull->transfer = std::make_unique<Pull::Transfer>();
      fetch(pull);
    } else {
      at->second.waiting.push_back(pull);
    }
  }
  starting_ = false;
}

void SlotPuller::release_slot(uint16_t slot) {
  const auto released = fetching_.extract(slot);
  const std::vector<PullRef>& waiting = released.mapped().waiting;
  to_fetch_.insert(to_fetch_.begin(), waiting.begin(), waiting.end());
}

// Slots that commands wait for go first, then the oldest, so that few large ones are half done.
uint64_t SlotPuller::rank_of(uint16_t slot) const {
  return hurried_[slot] ? 0 : fetching_.at(slot).number;
}

void SlotPuller::fetch(const PullRef& pull) {
  Pull::Transfer& transfer = *pull->transfer;
  if (!peers_[pull->from].reachable) return fetch_later(pull, "the other replica is unreachable");
  if (!parts_.access.admits(pull->from, pull->slot)) return fetch_later(pull, kNotAdmitted);
  FetchRequest& request = transfer.request;
  if (request.walk == 0) {
    end_walk(*pull);
    request = {};
    request.slot = pull->slot;
    if (!pull->whole) request.clock = parts_.store.clocks().clock(pull->slot);
    if (!pull->whole && parts_.store.core().has_keys(pull->slot)) request.wanted = Wanted::digests;
    transfer.dropped = parts_.store.flusher().dropped_slots();
    transfer.damaged = false;
  }
  fetcher_->fetch(pull->from, request,
                  [this, pull](PeerCalls::Response response) { fetched(pull, response); });
}

void SlotPuller::fetched(const PullRef& pull, PeerCalls::Response response) {
  Pull::Transfer& transfer = *pull->transfer;
  if (!response) return fetch_later(pull, "the other replica does not respond");
  auto page = wire::decode<FetchResponse>(*response);
  if (!page || (page->has != Wanted::states && page->has != transfer.request.wanted)) {
    return end_fetch(pull, runtime::fail("the other replica's response is malformed"));
  }
  if (page->walk == 0) {  // The source has restarted.
    transfer.request.walk = 0;
    return fetch_later(pull, "the other replica restarted the transfer too often");
  }
  ++pages_;
  transfer.changes = std::make_shared<const std::string>(page->changes);
  transfer.page = *std::move(page);
  transfer.page.changes = *transfer.changes;
  page_bytes_ += bytes_of(transfer.page);
  if (transfer.request.walk != 0) {
    apply(pull);
  } else {
    intern_covered(pull);
  }
}

// Handles the first page, which carries the dots that the fetch will cover.
void SlotPuller::intern_covered(const PullRef& pull) {
  parts_.access.intern(pull->transfer->page.actors, [this, pull](const auto& handles) {
    if (!handles) return fetch_later(pull, "the other replica's actors cannot be saved");
    const std::vector<std::optional<object::ActorId>> all(handles->begin(), handles->end());
    Pull::Transfer& transfer = *pull->transfer;
    transfer.covers = translated(transfer.page.covers, all);
    transfer.by_digests = transfer.page.has == Wanted::digests;
    // A page of recent changes covers only dots that were missing. A whole pull repairs lost rows,
    // so a key that its source lacks must not be taken as removed.
    const object::CausalContext& own = transfer.request.clock;
    const bool recent =
        !transfer.by_digests && !own.empty() && transfer.covers.without(own) == transfer.covers;
    transfer.request.walk = transfer.page.walk;
    transfer.request.wanted = transfer.page.has;
    if (recent || pull->whole) {
      apply(pull);
    } else {
      begin_walk(pull);
    }
  });
}

void SlotPuller::begin_walk(const PullRef& pull) {
  Pull::Transfer& transfer = *pull->transfer;
  transfer.keys = std::make_shared<LocalKeys>(parts_, pull->slot, transfer.covers);
  if (walks_.empty()) parts_.store.subscribe(storage::StoreEvent::merge, *this);
  walks_.emplace(pull->slot, transfer.keys.get());
  transfer.keys->list([this, pull](runtime::Status status) {
    if (status) {
      apply(pull);
    } else {
      end_fetch(pull, std::move(status));
    }
  });
}

void SlotPuller::end_walk(Pull& pull) {
  Pull::Transfer& transfer = *pull.transfer;
  if (transfer.keys == nullptr) return;
  auto at = walks_.lower_bound(pull.slot);
  while (at->second != transfer.keys.get()) ++at;
  walks_.erase(at);
  transfer.keys = nullptr;
  if (walks_.empty()) parts_.store.unsubscribe(storage::StoreEvent::merge, *this);
}

void SlotPuller::will_apply(const object::Change& change) {
  const auto [first, end] = walks_.equal_range(change.slot);
  for (auto at = first; at != end; ++at) at->second->will_apply(change);
}

void SlotPuller::apply(const PullRef& pull) {
  Pull::Transfer& transfer = *pull->transfer;
  transfer.damaged = transfer.damaged || transfer.page.damaged;
  if (transfer.keys != nullptr && !transfer.keys->note_sent(transfer.page.changes)) {
    return end_fetch(pull, runtime::fail("the other replica's changes cannot be read"));
  }
  // The callback may release the page before apply() returns.
  const auto changes = transfer.changes;
  parts_.access.apply(pull->from, *changes, [this, pull](ReplicaAccess::Applied result) {
    switch (result) {
      case ReplicaAccess::Applied::yes:
        return pull_announced(pull, announced_keys(pull->transfer->page.changes));
      case ReplicaAccess::Applied::malformed:
        return end_fetch(pull, runtime::fail("the other replica's changes cannot be read"));
      case ReplicaAccess::Applied::later:
        break;
    }
    not_applied(pull, "the other replica's changes cannot be applied");
  });
}

void SlotPuller::pull_announced(const PullRef& pull, std::vector<KeyName> keys) {
  if (keys.empty()) return applied(pull);
  const KeyName key = std::move(keys.back());
  keys.pop_back();
  // Pulling a key may take minutes, so this page must not count against other slots meanwhile.
  const size_t bytes = bytes_of(pull->transfer->page);
  page_bytes_ -= bytes;
  ranges_.pull(key, pull->from,
               [this, pull, bytes, keys = std::move(keys)](const auto& seen) mutable {
                 page_bytes_ += bytes;
                 // A source that has restarted since it noted its clock may have lost changes.
                 const bool is_older = seen && !seen->covers(pull->transfer->covers);
                 if (seen && !is_older) return pull_announced(pull, std::move(keys));
                 if (is_older) pull->transfer->request.walk = 0;
                 not_applied(pull, "a large collection cannot be pulled from the other replica");
               });
}

void SlotPuller::not_applied(const PullRef& pull, const char* why) {
  const Pull::Transfer& failed = *pull->transfer;
  if (failed.keys != nullptr) failed.keys->note_lost(failed.page.changes);
  fetch_later(pull, why);
}

// Each page of digests is followed by the states of those keys in its range that differ.
void SlotPuller::applied(const PullRef& pull) {
  const FetchResponse page = take_page(*pull);
  pull->attempts = 0;
  FetchRequest& request = pull->transfer->request;
  if (page.has == Wanted::digests) request.tags = pull->transfer->keys->compare(page.digests);
  if (page.has == Wanted::digests && !request.tags.empty()) {
    request.wanted = Wanted::tagged;
    request.until = page.last ? std::nullopt : std::optional(page.next);
  } else if (!page.last) {
    request.from = page.next;
  } else if (page.has == Wanted::tagged && request.until) {
    request.wanted = Wanted::digests;
    request.from = *std::exchange(request.until, std::nullopt);
  } else {
    return conclude(pull);
  }
  fetch(pull);
}

FetchResponse SlotPuller::take_page(Pull& pull) {
  Pull::Transfer& transfer = *pull.transfer;
  page_bytes_ -= bytes_of(transfer.page);
  transfer.page.changes = {};
  transfer.changes = nullptr;
  return std::exchange(transfer.page, {});
}

// Runs again after each step, because a key may become late until the clock is adopted.
void SlotPuller::conclude(const PullRef& pull) {
  Pull::Transfer& transfer = *pull->transfer;
  if (transfer.damaged) {
    return end_fetch(pull, runtime::fail("the other replica cannot read all of the slot"));
  }
  // A source drops a slot only when this replica covers its clock. So if this replica does not, the
  // source has had the slot all along, and the keys that it did not confirm are stale.
  const bool behind = !parts_.store.clocks().covers(pull->slot, transfer.covers);
  if (!behind || transfer.keys == nullptr) return adopt_clock(pull);
  std::vector<KeyName> late = transfer.keys->take_late();
  if (!late.empty()) {
    // A walk of states has already sent every key that exists.
    if (!transfer.by_digests) return conclude(pull);
    transfer.request.wanted = Wanted::named;
    transfer.request.from = {};
    transfer.request.until.reset();
    transfer.request.names = std::move(late);
    return fetch(pull);
  }
  const bool check =
      !transfer.keys->all_confirmed() && !runtime::mutant(runtime::Mutant::stale_keys_kept);
  if (check) {
    remove_stale_keys(pull);
  } else {
    adopt_clock(pull);
  }
}

void SlotPuller::remove_stale_keys(const PullRef& pull) {
  std::vector<NodeId> witnesses;
  for (const auto& [id, peer] : peers_) {
    if (id != pull->from && peer.reachable) witnesses.push_back(id);
  }
  if (witnesses_) witnesses = witnesses_(pull->from);
  const auto stale =
      std::make_shared<StaleKeys>(parts_, *fetcher_, pull->slot, pull->from, pull->transfer->keys);
  stale->remove(std::move(witnesses), [this, pull](const runtime::Result<size_t>& removed) {
    if (!removed) return end_fetch(pull, std::unexpected(removed.error()));
    if (*removed != 0 && !std::exchange(found_stale_keys_, true)) {
      spdlog::info(
          "This node has keys that the cluster has removed while it was joining, or since the copy "
          "of its data directory was made. It removes them while it catches up");
    }
    conclude(pull);
  });
}

void SlotPuller::adopt_clock(const PullRef& pull) {
  // The data fetched so far may have been dropped.
  if (pull->transfer->dropped != parts_.store.flusher().dropped_slots()) {
    return end_fetch(pull, runtime::fail("a slot was dropped meanwhile"));
  }
  if (!parts_.access.admits(pull->from, pull->slot)) {
    return end_fetch(pull, runtime::fail(kNotAdmitted));
  }
  if (auto status = parts_.store.merger().adopt_clock(pull->slot, pull->transfer->covers);
      !status) {
    return end_fetch(pull, std::move(status));
  }
  parts_.access.after_journal([this, pull] { end_fetch(pull, {}); });
}

void SlotPuller::fetch_later(const PullRef& pull, const char* why) {
  if (!may_retry(*pull)) return end_fetch(pull, runtime::fail(why));
  take_page(*pull);
  interrupted_.push_back(pull);
  release_slot(pull->slot);
  parts_.loop.start_once(retry_, kRetryUs, [this] {
    to_fetch_.insert(to_fetch_.begin(), interrupted_.begin(), interrupted_.end());
    interrupted_.clear();
    start_fetches();
  });
  start_fetches();
}

void SlotPuller::end_fetch(const PullRef& pull, runtime::Status status) {
  take_page(*pull);
  end_walk(*pull);
  release_slot(pull->slot);
  finish(pull, std::move(status));
  start_fetches();
}

void SlotPuller::finish(const PullRef& pull, runtime::Status status) {
  if (--open_ == 0) hurried_.reset();
  std::exchange(pull->done, nullptr)(std::move(status));
}

}  // namespace quorate::repair
