#include "quorate/repair/slot_puller.h"

#include <algorithm>
#include <optional>
#include <spdlog/spdlog.h>
#include <string>
#include <utility>

#include "quorate/repair/slot_source.h"
#include "quorate/repair/stale_keys.h"
#include "quorate/runtime/mutants.h"

namespace quorate::repair {

using cluster::PeerCalls;
using object::NodeId;

namespace {

constexpr uint64_t kAnswerTimeoutUs = 5'000'000;  // of a comparison
constexpr uint64_t kPageTimeoutUs = 20'000'000;   // and no longer than one that was well seems so
constexpr uint64_t kRetryUs = 300'000;
constexpr unsigned kBreaksMax = 10;
constexpr size_t kComparedSlots = 512;  // in one message; kComparedSlotsMax at most
constexpr unsigned kFetchesMax = 4;     // slots under way, from whomever

}  // namespace

struct SlotPuller::Pull {
  Pull(uint16_t its_slot, const NodeId& its_source, Done its_done)
      : slot(its_slot), from(its_source), done(std::move(its_done)) {}

  const uint16_t slot;
  const NodeId from;
  Done done;
  unsigned attempts = 0;  // that broke since the last page
  uint64_t walk = 0;      // as in FetchQuestion
  uint64_t dropped = 0;   // slots when it began
  Cursor next;
  object::CausalContext asked_with;  // the own clock in the first request
  object::CausalContext covers;
  std::shared_ptr<StaleKeys> stale;  // null: the source does not send all of its keys
  bool damaged = false;
  bool whole = false;
};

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
}

void SlotPuller::set_reachable(const std::function<bool(const NodeId&)>& is_reachable) {
  for (auto& [id, of] : peers_) of.reachable = is_reachable(id);
}

// ---- comparing

void SlotPuller::end_turn() {
  for (auto& [id, with] : peers_) {  // what fails at once may ask another one
    if (!with.waiting.empty() && !with.asked && with.retry == nullptr) compare(id, with);
  }
}

void SlotPuller::compare(const NodeId& id, Peer& with) {
  std::vector<PullRef> pulls;
  const size_t at_most = with.reachable ? kComparedSlots : with.waiting.size();
  while (!with.waiting.empty() && pulls.size() < at_most) {
    pulls.push_back(std::move(with.waiting.front()));
    with.waiting.pop_front();
  }
  if (!with.reachable) {
    return compared(id, pulls, std::unexpected(cluster::CallFailure::not_sent));
  }
  // A message names each slot once; who asked for one twice is told at the same time.
  std::ranges::stable_sort(pulls, {}, [](const PullRef& pull) { return pull->slot; });
  std::vector<SlotClock> clocks;
  for (const PullRef& pull : pulls) {
    if (!clocks.empty() && clocks.back().slot == pull->slot) continue;
    clocks.push_back({pull->slot, parts_.store.clocks().clock(pull->slot)});
  }
  with.asked = true;
  parts_.calls.call(id, SlotSource::kService, encode_compare(clocks, parts_.actors),
                    kAnswerTimeoutUs,
                    [this, id, pulls = std::move(pulls)](PeerCalls::Answer answer) {
                      compared(id, pulls, answer);
                    });
}

void SlotPuller::compared(const NodeId& id, const std::vector<PullRef>& pulls,
                          PeerCalls::Answer answer) {
  Peer& with = peers_[id];
  with.asked = false;
  size_t slots = 0;
  for (size_t i = 0; i < pulls.size(); ++i) {
    slots += i == 0 || pulls[i]->slot != pulls[i - 1]->slot ? 1 : 0;
  }
  const auto compared = answer ? decode_compared(*answer, slots) : std::nullopt;
  if (!compared) {
    for (const PullRef& pull : pulls) {
      if (++pull->attempts > kBreaksMax) {
        finish(pull, runtime::fail("the other replica does not answer"));
      } else {
        with.waiting.push_back(pull);
      }
    }
    with.retry = parts_.loop.start_timer(kRetryUs, 0, [this, id] {
      const auto timer = std::move(peers_[id].retry);  // a turn ends, and asks again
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
      hurried_[pulls[i]->slot] ? to_fetch_.push_front(pulls[i]) : to_fetch_.push_back(pulls[i]);
    }
  }
  start_fetches();
  if (covered.empty()) return;
  // What came in this very turn is no promise yet.
  parts_.access.after_journal([this, covered = std::move(covered)] {
    for (const PullRef& pull : covered) finish(pull, {});
  });
}

// ---- fetching

void SlotPuller::start_fetches() {
  if (std::exchange(starting_, true)) return;  // one has failed at once
  while (fetching_ < kFetchesMax && !to_fetch_.empty()) {
    const PullRef pull = std::move(to_fetch_.front());
    to_fetch_.pop_front();
    ++fetching_;
    fetch(pull);
  }
  starting_ = false;
}

void SlotPuller::fetch(const PullRef& pull) {
  if (!peers_[pull->from].reachable) return fetch_later(pull, "the other replica is away");
  FetchQuestion question;
  question.slot = pull->slot;
  question.walk = pull->walk;
  question.from = pull->next;
  if (pull->walk == 0) {
    if (!pull->whole) question.clock = parts_.store.clocks().clock(pull->slot);
    pull->asked_with = question.clock;
    pull->dropped = parts_.store.dropped_slots();
  }
  parts_.bulk.call(pull->from, SlotSource::kService, encode_fetch(question, parts_.actors),
                   cluster::Patience::while_healthy(kPageTimeoutUs),
                   [this, pull](PeerCalls::Answer answer) { fetched(pull, answer); });
}

void SlotPuller::fetched(const PullRef& pull, PeerCalls::Answer answer) {
  if (!answer) return fetch_later(pull, "the other replica does not answer");
  auto page = decode_page(*answer);
  if (!page) return end_fetch(pull, runtime::fail("the other replica's answer cannot be read"));
  if (page->walk == 0) {  // it has begun another life
    pull->walk = 0;
    pull->damaged = false;
    return fetch_later(pull, "the other replica begins again and again");
  }
  ++pages_;
  if (pull->walk != 0) return apply(pull, *page, page->changes);
  std::string changes(page->changes);
  intern_covered(pull, *std::move(page), std::move(changes));
}

// The first page.
void SlotPuller::intern_covered(const PullRef& pull, FetchAnswer page, std::string changes) {
  auto actors = page.actors;
  parts_.access.intern(std::move(actors), [this, pull, page = std::move(page),
                                           changes = std::move(changes)](const auto& handles) {
    if (!handles) return fetch_later(pull, "the other replica's actors cannot be saved");
    const std::vector<std::optional<object::ActorId>> all(handles->begin(), handles->end());
    pull->covers = translated(page.covers, all);
    pull->walk = page.walk;
    pull->next = {};
    // A page of recent changes covers only dots that were missing. A whole pull mends lost rows,
    // so there an absent key proves nothing.
    const bool recent =
        !pull->asked_with.empty() && pull->covers.without(pull->asked_with) == pull->covers;
    pull->stale = recent || pull->whole
                      ? nullptr
                      : std::make_shared<StaleKeys>(parts_, pull->slot, pull->from, pull->covers);
    apply(pull, page, changes);
  });
}

void SlotPuller::apply(const PullRef& pull, const FetchAnswer& page, std::string_view changes) {
  pull->damaged = pull->damaged || page.damaged;
  if (pull->stale != nullptr && !pull->stale->note(changes)) {
    return end_fetch(pull, runtime::fail("the other replica's changes cannot be read"));
  }
  parts_.access.apply(
      pull->from, changes,
      [this, pull, last = page.last, next = page.next](ReplicaAccess::Applied result) {
        switch (result) {
          case ReplicaAccess::Applied::yes:
            return applied(pull, last, next);
          case ReplicaAccess::Applied::malformed:
            return end_fetch(pull, runtime::fail("the other replica's changes cannot be read"));
          case ReplicaAccess::Applied::later:
            break;
        }
        fetch_later(pull, "the other replica's changes cannot be applied");
      });
}

void SlotPuller::applied(const PullRef& pull, bool last, Cursor next) {
  pull->attempts = 0;
  pull->next = next;
  if (!last) return fetch(pull);
  if (pull->damaged) {
    return end_fetch(pull, runtime::fail("the other replica cannot read all of the slot"));
  }
  // A source drops a slot only when this replica covers its clock. So if this one does not, the
  // source has had the slot all the time, and the keys that it did not send are removed.
  const bool behind = !parts_.store.clocks().covers(pull->slot, pull->covers);
  const bool check = behind && !runtime::mutant(runtime::Mutant::stale_keys_kept);
  check && pull->stale != nullptr ? remove_stale_keys(pull) : adopt_clock(pull);
}

void SlotPuller::remove_stale_keys(const PullRef& pull) {
  std::vector<NodeId> witnesses;
  for (const auto& [id, peer] : peers_) {
    if (id != pull->from && peer.reachable) witnesses.push_back(id);
  }
  const auto stale = std::exchange(pull->stale, nullptr);
  stale->remove(std::move(witnesses), [this, pull](const runtime::Result<size_t>& removed) {
    if (!removed) return end_fetch(pull, std::unexpected(removed.error()));
    if (*removed != 0 && !std::exchange(found_stale_keys_, true)) {
      spdlog::warn(
          "This node has keys that the cluster removed long ago, as after a start from an older "
          "copy of its data directory. It removes them while it catches up");
    }
    adopt_clock(pull);
  });
}

void SlotPuller::adopt_clock(const PullRef& pull) {
  if (pull->dropped != parts_.store.dropped_slots()) {  // what has come may be gone
    return end_fetch(pull, runtime::fail("a slot was dropped meanwhile"));
  }
  if (auto status = parts_.store.adopt_clock(pull->slot, pull->covers); !status) {
    return end_fetch(pull, std::move(status));
  }
  parts_.access.after_journal([this, pull] { end_fetch(pull, {}); });
}

void SlotPuller::fetch_later(const PullRef& pull, const char* why) {
  if (++pull->attempts > kBreaksMax) return end_fetch(pull, runtime::fail(why));
  broken_.push_back(pull);
  --fetching_;
  if (retry_ == nullptr) {
    retry_ = parts_.loop.start_timer(kRetryUs, 0, [this] {
      const auto timer = std::move(retry_);
      to_fetch_.insert(to_fetch_.begin(), broken_.begin(), broken_.end());
      broken_.clear();
      start_fetches();
    });
  }
  start_fetches();
}

void SlotPuller::end_fetch(const PullRef& pull, runtime::Status status) {
  --fetching_;
  finish(pull, std::move(status));
  start_fetches();
}

void SlotPuller::finish(const PullRef& pull, runtime::Status status) {
  if (--open_ == 0) hurried_.reset();
  std::exchange(pull->done, nullptr)(std::move(status));
}

}  // namespace quorate::repair
