#include "quorate/dispatch/transactions/cluster_lock.h"

#include <algorithm>
#include <iterator>
#include <numeric>
#include <tuple>
#include <utility>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/request_codec.h"
#include "quorate/object/codec.h"
#include "quorate/runtime/mutants.h"

#include "dispatch/transactions/step_requests.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kHoldUs = 5'000'000;
constexpr uint64_t kContendedHoldUs = 30'000'000;
constexpr uint64_t kHoldAgainUs = 5'000;  // and up to four times as long
constexpr uint64_t kHoldRenewalUs = 1'000'000;

constexpr std::string_view kNothingDone =
    "-TRYAGAIN the coordinator of the keys has changed: nothing was done\r\n";

}  // namespace

ClusterLock::ClusterLock(ShardEngine& home, std::span<const object::Key> keys, bool in_turn)
    : home_(home), keys_(keys), in_turn_(in_turn) {}

void ClusterLock::take(Taken taken) {
  taken_ = std::move(taken);
  const uint64_t now = home_.loop().clock().monotonic_us();
  deadline_us_ = now + kHoldUs;
  contention_deadline_us_ = now + kContendedHoldUs;
  begin();
  in_turn_ || places_.size() < 2 ? take_in_order() : take_all();
}

size_t ClusterLock::place_of(uint16_t slot) {
  const auto [at, fresh] = place_of_slot_.try_emplace(slot, 0);
  if (!fresh) return at->second;
  const Destination to{home_.shard_cluster()->route(slot, coordinator::Access::change),
                       home_.coordinator().shard_of(slot)};
  const auto known = std::ranges::find(places_, to, &Place::at);
  at->second = static_cast<size_t>(known - places_.begin());
  if (known == places_.end()) places_.push_back({to});
  return at->second;
}

bool ClusterLock::is_here(const object::Key& key) const {
  const auto at = place_of_slot_.find(key.slot);
  if (at == place_of_slot_.end()) return false;
  const Destination& place = places_[at->second].at;
  return !place.node && place.shard == home_.shard() && home_.participant().holds(id_, key);
}

bool ClusterLock::has_one_place() {
  find_places();
  return places_.size() == 1;
}

void ClusterLock::run_in_one_step(const Request& request, Ran ran) {
  id_ = home_.participant().next_transaction_id();
  std::string step = head(0, TransactionParticipant::kEnds, {});
  encode_request(request, step);
  send(0, std::move(step),
       [self = shared_from_this(), ran = std::move(ran)](const Response& answer) mutable {
         if (answer.outcome == Outcome::refused) {
           self->give_up([](Outcome) {});
           return ran(answer.lost ? Outcome::uncertain : Outcome::refused, {});
         }
         object::ByteReader in(answer.body);
         const std::string_view reply = in.sized();
         ran(reply.empty() ? Outcome::uncertain : answer.outcome, reply);
       });
}

// ---- taking

void ClusterLock::find_places() {
  if (!places_.empty()) return;
  if (in_turn_) place_of(0);
  for (const object::Key& key : keys_) {
    const size_t place = place_of(key.slot);
    places_[place].keys.push_back(key);
  }
}

void ClusterLock::begin() {
  if (id_ != 0) {
    refused_ = lost_ = false;
    places_.clear();
    place_of_slot_.clear();
  }
  id_ = home_.participant().next_transaction_id();
  find_places();
  renewal_ = home_.loop().start_timer(kHoldRenewalUs, kHoldRenewalUs, [this] { renew(); });
}

// The requests do not go with the locks. A conflict would then abort parts that were prepared, and
// each of those leaves a gap in a slot clock and has published its keyspace events.
void ClusterLock::take_all() {
  missing_ = places_.size();
  for (size_t place = 0; place < places_.size(); ++place) {
    lock(place, TransactionParticipant::kYields,
         [self = shared_from_this()](const Response& answer) {
           self->refused_ = self->refused_ || answer.outcome != Outcome::done;
           if (--self->missing_ != 0) return;
           if (!self->refused_) return std::exchange(self->taken_, nullptr)({}, self);
           self->give_up([self](Outcome) {
             self->begin();
             self->take_in_order();
           });
         });
  }
}

void ClusterLock::take_in_order() {
  const size_t turns = in_turn_ ? place_of(0) : SIZE_MAX;
  const object::NodeId& self = home_.shard_cluster()->view()->self_id();
  const auto number = [&](size_t place) {
    const Destination& at = places_[place].at;
    return std::tuple(place != turns, at.node.value_or(self), at.shard);
  };
  order_.resize(places_.size());
  std::iota(order_.begin(), order_.end(), size_t{0});
  std::ranges::sort(order_, {}, number);
  take_next(0);
}

void ClusterLock::take_next(size_t next) {
  if (next == order_.size()) return std::exchange(taken_, nullptr)({}, shared_from_this());
  uint8_t flags =
      contended_ ? TransactionParticipant::kYields | TransactionParticipant::kInTurn : 0;
  if (in_turn_)
    flags = next == 0 ? TransactionParticipant::kTakesTurn : TransactionParticipant::kInTurn;
  lock(order_[next], flags, [self = shared_from_this(), next](const Response& answer) {
    answer.outcome == Outcome::done ? self->take_next(next + 1) : self->give_way(answer.body);
  });
}

void ClusterLock::lock(size_t place, uint8_t flags, TransactionParticipant::Responded answered) {
  send(place, head(place, flags | TransactionParticipant::kTries, places_[place].keys),
       [this, place, answered = std::move(answered)](const Response& answer) mutable {
         object::ByteReader in(answer.body);
         if (answer.tried) note_changes(place, in);
         answered(answer);
       });
}

// Nothing was done yet: others go first.
void ClusterLock::give_way(const std::string& why) {
  give_up([self = shared_from_this(), why](Outcome) {
    const uint64_t now = self->home_.loop().clock().monotonic_us();
    if (self->is_final_ && why == TransactionParticipant::kLockedByOthers) {
      self->contended_ = true;
      self->deadline_us_ = std::min(now + kHoldUs, self->contention_deadline_us_);
    }
    const uint64_t pause_us = kHoldAgainUs + self->home_.random().below(3 * kHoldAgainUs);
    if (now + pause_us > self->deadline_us_ || (self->is_final_ && self->is_final_(why))) {
      return std::exchange(self->taken_, nullptr)(runtime::fail(why), self);
    }
    self->home_.run_after(pause_us, [self] {
      self->begin();
      self->take_in_order();
    });
  });
}

// ---- steps

std::string ClusterLock::head(size_t place, uint8_t flags,
                              std::span<const object::Key> keys) const {
  std::string step;
  object::ByteWriter out(step);
  out.fixed64(id_);
  out.byte(flags | (places_[place].asked ? 0 : TransactionParticipant::kBegins));
  out.varint(keys.size());
  for (const object::Key& key : keys) {
    out.varint(key.db);
    out.sized(key.name);
  }
  return step;
}

void ClusterLock::send(size_t place, std::string step, TransactionParticipant::Responded answered) {
  places_[place].asked = true;
  send_step(home_, places_[place].at, std::move(step), std::move(answered));
}

void ClusterLock::note_changes(size_t place, object::ByteReader& in) {
  places_[place].tries = true;
  for (coordinator::SlotChanges& of : coordinator::decode_changes(in)) {
    places_[place].changes.push_back(std::move(of));
  }
}

void ClusterLock::run(size_t place, std::shared_ptr<BatchRun> run, RemoteKeys* remote_keys,
                      runtime::Task ran) {
  run->seal();
  const bool tries = tries_ && !runtime::mutant(runtime::Mutant::operation_untried);
  uint8_t flags = (in_turn_ ? TransactionParticipant::kInTurn : 0) |
                  (tries ? TransactionParticipant::kTries : 0);
  if (remote_keys != nullptr) flags |= TransactionParticipant::kRemoteKeys;
  std::string step = head(place, flags, {});
  object::ByteWriter out(step);
  if (remote_keys != nullptr) remote_keys->encode(out);
  out.raw(run->question());
  bool writes = false;
  for (size_t i = 0; i < run->size(); ++i) writes = writes || run->request(i).spec->may_write();
  send(place, std::move(step),
       [self = shared_from_this(), run = std::move(run), remote_keys, place, writes, tries,
        ran = std::move(ran)](const Response& answer) mutable {
         if (answer.outcome == Outcome::done) {
           object::ByteReader in(answer.body);
           run->take_replies(in);
           if (answer.tried) self->note_changes(place, in);
           if (remote_keys != nullptr) remote_keys->decode_requests(in);
         } else {
           self->refused_ = true;
           run->take_error(answer.body);
         }
         const bool stays = writes && !answer.tried;
         self->changed_ = self->changed_ || (stays && answer.outcome == Outcome::done);
         self->lost_ =
             self->lost_ || (answer.lost && writes && !(tries && self->places_[place].tries));
         ran();
       });
}

void ClusterLock::end_prepare() {
  TransactionChanges changes = home_.participant().end_prepare(id_);
  if (changes.empty()) return;
  const auto here = std::ranges::find(places_, Destination{{}, home_.shard()}, &Place::at);
  for (coordinator::SlotChanges& of : changes) here->changes.push_back(std::move(of));
}

// They forget an operation of which they hear nothing.
void ClusterLock::renew() {
  for (size_t place = 0; place < places_.size(); ++place) {
    if (places_[place].asked) send(place, head(place, 0, {}), [](const Response&) {});
  }
}

// ---- the end

bool ClusterLock::has_changes() const { return std::ranges::any_of(places_, &Place::has_changes); }

void ClusterLock::make(runtime::Task made) {
  changed_ = true;
  decide(ChangeDelivery::Then::goes_on,
         [self = shared_from_this(), made = std::move(made)](bool uncertain) mutable {
           self->lost_ = self->lost_ || uncertain;
           made();
         });
}

// Whether another node has come to coordinate a slot that was changed, and may have used its keys.
bool ClusterLock::is_overtaken() const {
  return std::ranges::any_of(places_, [&](const Place& place) {
    return std::ranges::any_of(place.changes, [&](const coordinator::SlotChanges& of) {
      return home_.shard_cluster()->route(of.slot, coordinator::Access::change) != place.at.node;
    });
  });
}

// That place decides: in one turn it makes all, if it still holds and leads the keys, or nothing.
void ClusterLock::make_at_one_place(Ended ended) {
  const auto place = std::ranges::find_if(places_, &Place::has_changes);
  const uint8_t flags = TransactionParticipant::kEnds | TransactionParticipant::kIfHeld;
  send_step(home_, place->at, commit_step(id_, std::exchange(place->changes, {}), flags),
            [self = shared_from_this(), ended = std::move(ended)](const Response& answer) mutable {
              self->renewal_ = nullptr;
              // The place may still hold the keys.
              if (answer.outcome == Outcome::refused) self->release(Which::all, [](Outcome) {});
              ended(answer.lost ? Outcome::uncertain : answer.outcome);
            });
}

// The changes are recorded first: from then on they take effect, whichever node fails.
void ClusterLock::decide(ChangeDelivery::Then then, ChangeDelivery::Made made) {
  TransactionChanges all;
  std::vector<ChangeDelivery::Load> loads;
  std::vector<object::NodeId> others;
  for (Place& place : places_) {
    if (!place.has_changes()) continue;
    if (place.at.node) others.push_back(*place.at.node);
    std::ranges::copy(place.changes, std::back_inserter(all));
    loads.push_back({place.at, std::exchange(place.changes, {})});
  }
  if (loads.size() <= 1) {
    return ChangeDelivery::start(home_, id_, std::move(loads), then, std::move(made));
  }
  std::ranges::sort(others);
  others.erase(std::unique(others.begin(), others.end()), others.end());
  home_.participant().records().record(
      id_, all, std::move(others),
      [self = shared_from_this(), loads = std::move(loads), then,
       made = std::move(made)](const auto& nodes) mutable {
        ChangeDelivery::start(self->home_, self->id_, std::move(loads), then,
                              [self, nodes, made = std::move(made)](bool uncertain) mutable {
                                if (!uncertain) {
                                  self->home_.participant().records().forget(self->id_, nodes);
                                }
                                made(uncertain);
                              });
      });
}

void ClusterLock::end(Ended ended) {
  if (refused_ || !has_changes()) return release(Which::all, std::move(ended));
  release(Which::unchanged, [self = shared_from_this(),
                             ended = std::move(ended)](Outcome outcome) mutable {
    // Once something stays, the rest is made wherever it can be.
    const bool may_give_up = outcome == Outcome::done && !self->changed_;
    if (may_give_up && self->is_overtaken()) outcome = Outcome::refused;
    if (outcome != Outcome::done) {  // what was read may not hold: nothing is made
      return self->release(
          Which::all, [outcome, ended = std::move(ended)](Outcome) mutable { ended(outcome); });
    }
    if (may_give_up && std::ranges::count_if(self->places_, &Place::has_changes) == 1) {
      return self->make_at_one_place(std::move(ended));
    }
    self->decide(ChangeDelivery::Then::ends,
                 [self, ended = std::move(ended)](bool uncertain) mutable {
                   self->renewal_ = nullptr;
                   ended(uncertain || self->lost_ ? Outcome::uncertain : Outcome::done);
                 });
  });
}

std::string_view ClusterLock::reply_after(Outcome outcome, std::string_view reply) {
  if (outcome == Outcome::uncertain) return kInPart;
  return outcome == Outcome::refused && !reply.starts_with('-') ? kNothingDone : reply;
}

void ClusterLock::release(Which which, Ended ended) {
  struct Ending {
    size_t missing = 1;
    bool uncertain = false, refused = false;
    Ended ended;
  };
  const auto ending = std::make_shared<Ending>();
  ending->ended = std::move(ended);
  const auto one_ended = [self = shared_from_this(), ending](const Response& answer) {
    ending->uncertain = ending->uncertain || answer.outcome == Outcome::uncertain;
    ending->refused = ending->refused || answer.outcome == Outcome::refused;
    if (--ending->missing != 0) return;
    const bool refused = ending->refused || self->refused_;
    const Outcome without = refused ? Outcome::refused : Outcome::done;
    const bool in_part = self->changed_ && refused;
    ending->ended(ending->uncertain || self->lost_ || in_part ? Outcome::uncertain : without);
  };
  if (which == Which::all) {
    renewal_ = nullptr;
    for (Place& place : places_) place.changes.clear();
  }
  // The responses cannot change the outcome of an abort, and one of the nodes may be unreachable.
  const bool aborts = refused_ && !changed_;
  for (size_t place = 0; place < places_.size(); ++place) {
    if (!places_[place].asked || places_[place].has_changes()) continue;
    if (aborts) {
      send(place, head(place, TransactionParticipant::kEnds, {}), [](const Response&) {});
    } else {
      ++ending->missing;
      send(place, head(place, TransactionParticipant::kEnds, {}), one_ended);
    }
    places_[place].asked = false;
  }
  if (!aborts) return one_ended({Outcome::done, {}});
  home_.loop().post([one_ended] { one_ended({Outcome::done, {}}); });
}

}  // namespace quorate::redis
