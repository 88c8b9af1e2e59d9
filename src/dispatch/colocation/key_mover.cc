#include "quorate/dispatch/colocation/key_mover.h"

#include <utility>

#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/gathered_request.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/protocol/resp/reply_reader.h"

#include "dispatch/colocation/move_transaction.h"

namespace quorate::redis {
namespace {

using runtime::Async;
using runtime::Status;
using Phase = KeyPlacement::Phase;

constexpr uint64_t kPrepareTimeoutUs = 5'000'000, kMoveRetryUs = 20'000;
constexpr size_t kRememberedKeys = 32'768;

// Appends a page of the keys that are still in their old slots, and returns the next cursor.
Async<runtime::Result<uint64_t>> list_unmoved(DispatchEnv& env, uint64_t cursor,
                                              KeyMover::Names& names) {
  const std::string cursor_text = std::to_string(cursor);
  const std::array<std::string_view, 4> args{"dyn.unmoved", cursor_text, "COUNT", "2048"};
  const Request request{
      .spec = env.commands().find(args), .args = args, .keys = {}, .by_internal_client = true};
  OutputBuffer reply;
  if (env.clustered()) {
    const runtime::Signal replied;
    reply_from_cluster(env, request, nullptr,
                       finish_into(reply, request.protocol, replied.sender()));
    co_await replied;
  } else {
    co_await env.runner().run_to_end(request, reply, nullptr);
  }
  co_await runtime::yield(env.loop());
  const auto page = ScanPage::parse(reply.view());
  if (!page) co_return runtime::fail(std::string(reason_of(reply.view())));
  for (ReplyReader keys(page->keys); !keys.finished();) names.emplace_back(keys.bulk());
  co_return page->cursor;
}

}  // namespace

KeyMover::KeyMover(DispatchEnv& env, SyncMembers sync_members)
    : env_(env), sync_members_(std::move(sync_members)) {
  env.placement().set_mover(
      {[this] { return complete_interrupted_move(env_, sync_members_, Caller::script); },
       [this](std::span<const object::Key> keys) { return prepare(keys, Caller::script); }});
}

// Whether the caller must wait for the change of the colocation rules. A client waits until keys
// begin to move. A running script waits only once the old slots refuse requests (is_sealed()).
bool KeyMover::must_wait(Caller caller) const {
  const KeyPlacement& placement = env_.placement();
  return caller == Caller::script ? placement.is_sealed() : placement.phase() < Phase::moving;
}

bool KeyMover::is_usable(const object::Key& key, Caller caller) {
  const KeyPlacement& placement = env_.placement();
  if (!placement.moves(key) || placement.phase() == Phase::closing) return true;
  return placement.phase() == Phase::moving ? has_moved(key.name) : !must_wait(caller);
}

// Whether the key is known to have left its old slot: it is in `moved_`, or an up-to-date local
// replica of that slot lacks it. False means that it takes a transaction to find out.
bool KeyMover::has_moved(std::string_view name) {
  const object::Key old_copy = env_.placement().old_copy(name);
  const bool is_remembered = moved_[0].contains(old_copy.hash) || moved_[1].contains(old_copy.hash);
  if (is_remembered && change_ == env_.placement().state().change) return true;
  if (!env_.scheduler().ready({&old_copy, 1})) return false;
  constexpr auto kCertainty = coordinator::Admission::Certainty::to_reply;
  return !storage::is_visible(env_.store().find(old_copy)) &&
         (!env_.clustered() || env_.shard_cluster()->admission().is_current(old_copy, kCertainty));
}

void KeyMover::note_moved(uint64_t change, const Names& names) {
  if (std::exchange(change_, change) != change) moved_ = {};
  for (const std::string& name : names) {
    if (moved_[0].size() == kRememberedKeys) moved_[1] = std::exchange(moved_[0], {});
    moved_[0].insert(object::key_hash(name, env_.hash_seed()));
  }
}

// ---- the keys of requests

Async<Status> KeyMover::prepare(std::span<const object::Key> keys, Caller caller) {
  std::set<std::string> names;
  for (const object::Key& key : keys) {
    if (key.db == 0) names.emplace(key.name);
  }
  return prepare_names({names.begin(), names.end()}, caller);
}

Async<Status> KeyMover::prepare_call(const Request& call) {
  if (is_gathered(*call.spec))
    return complete_interrupted_move(env_, sync_members_, Caller::script);
  return prepare(call.keys, Caller::script);
}

Async<Status> KeyMover::prepare_names(Names names, Caller caller) {
  const KeyPlacement& placement = env_.placement();
  const runtime::Clock& clock = env_.loop().clock();
  Status status = keys_are_moving();
  for (const uint64_t deadline_us = clock.monotonic_us() + kPrepareTimeoutUs;;) {
    Names unmoved = names;
    std::erase_if(unmoved, [&](const std::string& name) {
      return is_usable(placement.key(name, 0), caller);
    });
    if (unmoved.empty() && (caller == Caller::script || !must_wait(caller))) co_return Status();
    if (clock.monotonic_us() >= deadline_us) co_return status;
    if (must_wait(caller)) {
      Async<bool> opening =
          env_.conditions().until([=, this] { return !must_wait(caller); }, kPrepareTimeoutUs);
      co_await opening;
      continue;
    }
    const uint64_t version = placement.state().version();
    auto moving = caller == Caller::script ? move(unmoved, caller) : move_with_others(unmoved);
    Status moved = co_await moving;
    if (version != placement.state().version()) continue;
    if (moved) co_return moved;
    status = std::move(moved);
    co_await runtime::delay(env_.loop(), kMoveRetryUs);
  }
}

void KeyMover::expect(std::span<const object::Key> keys) {
  for (const object::Key& key : keys) {
    if (wanted_.size() < kRememberedKeys && !is_usable(key, Caller::client))
      wanted_.emplace(key.name);
  }
}

Async<Status> KeyMover::move_with_others(Names names) {
  const runtime::Future<Status> moved(env_.loop());
  wanted_.insert(names.begin(), names.end());
  waiters_.emplace_back(moved.setter());
  if (!std::exchange(is_moving_wanted_, true)) env_.coroutines().start(move_wanted());
  co_return co_await moved;
}

Async<void> KeyMover::move_wanted() {
  while (!waiters_.empty()) {
    co_await runtime::yield(env_.loop());
    const auto waiters = std::exchange(waiters_, {});
    Async<Status> moving = move({wanted_.begin(), wanted_.end()}, Caller::client);
    wanted_.clear();
    const Status status = co_await moving;
    for (const auto& resume : waiters) resume(status);
  }
  is_moving_wanted_ = false;
}

Async<Status> KeyMover::move(Names names, Caller caller) {
  const uint64_t change = env_.placement().state().change;
  Status status = co_await move_keys(env_, sync_members_, names, caller);
  if (status) note_moved(change, names);
  co_return status;
}

// ---- all other keys

Async<Status> KeyMover::sweep() {
  QUORATE_ASSERT(env_.placement().phase() == Phase::moving);
  const uint64_t version = env_.placement().state().version();
  for (uint64_t cursor = 0; version == env_.placement().state().version();) {
    Names names;
    const runtime::Result<uint64_t> next = co_await list_unmoved(env_, cursor, names);
    if (!next) co_return std::unexpected(next.error());
    Status status = co_await move_keys(env_, sync_members_, std::move(names), Caller::client);
    cursor = *next;
    if (!status) co_return status;
    if (cursor != 0) continue;
    // Finally complete any move that a failure has interrupted. The hidden key that lists the keys
    // of that move must be removed even if they have all expired.
    co_return co_await complete_interrupted_move(env_, sync_members_, Caller::client);
  }
  co_return Status();  // Another node has completed the change.
}

}  // namespace quorate::redis
