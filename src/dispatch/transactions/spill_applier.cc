#include "dispatch/transactions/spill_applier.h"

#include "quorate/dispatch/listeners/key_waits.h"
#include "quorate/dispatch/listeners/tracking_feed.h"
#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/storage/store/consensus/election_store.h"

#include "dispatch/transactions/value_spill.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kApplySliceUs = 1'000'000;
constexpr uint64_t kBacklogPauseUs = 5'000;

}  // namespace

using runtime::Async;

std::vector<storage::RecordId> SpillApplier::intents_of(const storage::CommitId& commit,
                                                        const std::vector<uint16_t>& slots) const {
  const storage::IntentTable::Records& all = env_.store().elections().intents().all();
  std::vector<storage::RecordId> ids;
  for (const uint16_t slot : slots) {
    const auto first = storage::with_role({slot, commit}, storage::RecordRole::spill_intent);
    for (auto at = all.lower_bound(first); at != all.end(); ++at) {
      const storage::RecordId& id = at->first;
      if (id.slot != slot || id.commit.transaction != commit.transaction) break;
      if (storage::commit_of(id) == commit) ids.push_back(id);
    }
  }
  return ids;
}

std::optional<SpillApplier::Names> SpillApplier::names_in(const storage::RecordId& id) const {
  const auto intent = storage::Intent::decode(env_.store().elections().intents().find(id));
  if (!intent || intent->keys.empty()) return std::nullopt;
  const auto& [db, spill] = intent->keys.front();
  if (db >= env_.store().shape().databases) return std::nullopt;
  return Names{db, std::string(spill), std::string(intent->keys.back().second)};
}

object::Key SpillApplier::key_of(uint16_t slot, uint16_t db, std::string_view name) const {
  return object::Key::in_slot(slot, name, db, env_.hash_seed());
}

// Whether this node can write to the slot: its store accepts writes, and either it leads the slot
// or the cluster has no elections.
bool SpillApplier::may_change(uint16_t slot) const {
  return env_.store().write_refusal().empty() &&
         (terms().term_of(slot) || !env_.shard_cluster()->view()->has_elections());
}

Async<bool> SpillApplier::load(object::Key key) {
  if (!env_.store().needs_load(key)) co_return true;
  const runtime::Channel<runtime::Status> loaded;
  env_.store().load(key, loaded.sender());
  const runtime::Status status = co_await loaded;
  co_return status.has_value();
}

Async<bool> SpillApplier::commit_turn(uint16_t slot) {
  const std::optional<coordinator::TermId> term = terms().term_of(slot);
  if (!term) {
    co_await env_.await_commit();
    co_return may_change(slot);
  }
  terms().confirm(slot);
  const runtime::Future<bool> committed(env_.loop());
  terms().when_committed(*term, committed.setter());
  co_return co_await committed;
}

Async<CommitVerdict> SpillApplier::apply(storage::RecordId intent) {
  const std::optional<Names> names = names_in(intent);
  CommitVerdict verdict = CommitVerdict::done;
  if (names) {
    env_.store().pins().retain(intent.slot);
    verdict = co_await add_pieces(intent, key_of(intent.slot, names->db, names->spill),
                                  key_of(intent.slot, names->db, names->target));
    env_.store().pins().release(intent.slot);
  }
  if (verdict != CommitVerdict::advancing) progress_.erase(intent);
  if (verdict != CommitVerdict::done) co_return verdict;
  terms().erase(intent);
  terms().erase(storage::with_role(intent, storage::RecordRole::spill_owner));
  co_return verdict;
}

// Copies pieces from `spill` to `target` for up to kApplySliceUs. Each piece commits before the
// next is sent, because the writes of other clients queue behind it.
Async<CommitVerdict> SpillApplier::add_pieces(storage::RecordId intent, object::Key spill,
                                              object::Key target) {
  for (const object::Key& key : {spill, target}) {
    const bool is_loaded = co_await load(key);
    if (!is_loaded) co_return CommitVerdict::unknown;
  }
  const runtime::Clock& clock = env_.loop().clock();
  const uint64_t end_us = clock.monotonic_us() + kApplySliceUs;
  for (bool has_more = true; has_more;) {
    if (clock.monotonic_us() > end_us) co_return CommitVerdict::advancing;
    if (!may_change(intent.slot)) co_return CommitVerdict::unknown;
    if (env_.store().backlogged()) {
      co_await runtime::delay(env_.loop(), kBacklogPauseUs);
      if (!may_change(intent.slot)) co_return CommitVerdict::unknown;
    }
    Progress& progress = progress_[intent];
    if (progress.term != terms().term_of(intent.slot)) progress = {terms().term_of(intent.slot)};
    try {
      has_more = add_piece(progress.pieces++, spill, target);
    } catch (const storage::UnreadableSegment&) {
      co_return CommitVerdict::unknown;
    }
    const bool has_committed = co_await commit_turn(intent.slot);
    if (!has_committed) co_return CommitVerdict::unknown;
  }
  env_.tracking_feed().note(target, 0);
  env_.key_waits().wake(target);
  env_.loop().post([&waits = env_.key_waits()] { waits.serve(); });
  co_return CommitVerdict::done;
}

bool SpillApplier::add_piece(uint64_t number, const object::Key& spill, const object::Key& target) {
  storage::ShardStore& store = env_.store();
  coordinator::KeySpace& space = env_.scheduler().keys();
  const coordinator::KeyRef pieces = space.open(spill, coordinator::KeySpace::Touch::no);
  if (!pieces.exists || pieces.type() != storage::ElementType::list) return false;
  const bool is_last = number + 1 >= space.size(pieces);
  const auto state = space.element(pieces, ValueSpill::piece_id(number));
  std::string scratch;
  const std::string piece(state ? space.text(*state, scratch) : "");
  if (storage::Entry* const old = store.find(target); number == 0 && storage::is_visible(old))
    store.remove(target, old);
  ValueSpill::add_piece(space, piece, target);
  env_.runner().discard_events();
  if (is_last) store.remove(spill, store.find(spill));
  return !is_last;
}

// Both keys are loaded synchronously, so that no client of a lone node sees the partly restored
// value first. A locked `key` is not removed, because its restore may still be running.
bool SpillApplier::remove_partial_value(const object::Key& marker, const object::Key& key) {
  storage::ShardStore& store = env_.store();
  if (env_.scheduler().lock_table().kept(key) || !store.load_blocking(marker)) return false;
  if (!storage::is_visible(store.find(marker))) return true;
  if (!may_change(key.slot) || !store.load_blocking(key)) return false;
  if (storage::is_visible(store.find(key))) store.remove(key, store.find(key));
  return true;
}

Async<void> SpillApplier::abandon(storage::RecordId owner) {
  if (const std::optional<Names> names = names_in(owner)) {
    storage::ShardStore& store = env_.store();
    const object::Key spill = key_of(owner.slot, names->db, names->spill);
    const object::Key target = key_of(owner.slot, names->db, names->target);
    if (target.name != spill.name && !remove_partial_value(spill, target)) co_return;
    const bool is_loaded = co_await load(spill);
    if (!is_loaded || store.needs_load(spill)) co_return;
    if (may_change(owner.slot)) {
      if (storage::is_visible(store.find(spill))) store.remove(spill, store.find(spill));
      const bool has_committed = co_await commit_turn(owner.slot);
      if (!has_committed) co_return;
    } else if (storage::is_visible(store.find(spill)) || terms().has_tail()) {
      co_return;
    }
  }
  terms().erase(owner);
}

}  // namespace quorate::redis
