#include "dispatch/colocation/move_transaction.h"

#include <algorithm>
#include <utility>

#include "quorate/dispatch/transactions/transaction_driver.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/engine/own_key.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_reader.h"

namespace quorate::redis {
namespace {

using runtime::Async;
using runtime::Status;

// These limits keep each transaction short, because requests for other moving keys wait for it.
constexpr size_t kMovedKeysMax = 256, kMovedBytesMax = size_t{256} << 10;
constexpr uint64_t kIntentPollUs = 50'000, kIntentTimeoutUs = 5'000'000;

}  // namespace

class MoveTransaction {
 public:
  // The transaction moves the keys in `names`. But if it finds the record of an interrupted move,
  // it moves the keys of that record instead. REQUIRES: the names outlive this object.
  MoveTransaction(DispatchEnv& env, const KeyMover::SyncMembers& sync_members,
                  std::span<const std::string> names, KeyMover::Caller caller)
      : env_(env),
        sync_members_(sync_members),
        caller_(caller),
        change_(std::to_string(env.placement().state().change)),
        record_key_(object::Key::in_slot(kMoveRecordSlot, kReplicaOffsetKey, 0, env.hash_seed())),
        locked_keys_{record_key_} {
    for (const std::string& name : names) locked_keys_.push_back(add_move(name).from);
  }

  Async<Status> run() {
    Status status = co_await lock();
    if (!status) co_return status;
    for (const auto step : {&MoveTransaction::choose_keys, &MoveTransaction::copy,
                            &MoveTransaction::remove_old_copies}) {
      status = co_await (this->*step)();
      if (!status || !has_work()) break;
    }
    co_return co_await end(std::move(status));
  }
  // Returns how many of the names, from the first on, have moved. REQUIRES: run() has succeeded.
  size_t completed() const { return completed_; }

 private:
  struct Move {
    object::Key from, to;
    // The step of DYN.RELOCATE that runs next, its argument, and afterwards its result.
    std::string_view step = "size";
    std::string value = {};
    std::string next_part = {};
  };

  const Move& add_move(std::string_view name) {
    const KeyPlacement& placement = env_.placement();
    moves_.push_back({placement.old_copy(name), placement.new_copy(name)});
    return moves_.back();
  }
  Move on_record(std::string_view step) const { return {record_key_, record_key_, step}; }
  bool has_work() const { return !moves_.empty() || !found_record_.empty(); }

  // Locks the keys in their old slots, and takes the cluster-wide script lock unless the calling
  // script has it. Commands over all keys take that lock too, so they see each key exactly once.
  Async<Status> lock() {
    const bool takes_script_lock = caller_ == KeyMover::Caller::client;
    if (!takes_script_lock && !env_.clustered()) co_return Status();  // The script has all slots.
    co_return co_await driver_.lock({.keys = locked_keys_, .any_keys = takes_script_lock});
  }

  Async<Status> end(Status status) {
    if (!status) driver_.refuse_commit();
    const auto outcome = co_await driver_.end(has_work());
    if (status && outcome != TransactionDriver::Outcome::done) status = keys_are_moving();
    if (!status || !has_work()) co_return status;
    env_.statistics().relocated_keys += moves_.size();
    // The removal of the old copies must be on disk. An old copy that a power cut brought back
    // would replace the new one.
    const bool is_synced = co_await sync_members_();
    if (!is_synced) status = keys_are_moving();
    co_return status;
  }

  // Selects the keys that still exist in their old slots. Only these are later locked in their new
  // slots, because the caller may itself hold the lock on a key that has already moved.
  Async<Status> choose_keys() {
    if (driver_.two_phase() != nullptr && driver_.two_phase()->is_loose()) {
      co_return runtime::fail(ErrorCode::no_quorum,
                              "a colocation rule cannot move the keys without a majority");
    }
    moves_.push_back(on_record("get"));
    Status status = co_await run_steps(moves_, &Move::from);
    found_record_ = std::move(moves_.back().value);
    moves_.pop_back();
    if (status && !found_record_.empty()) {
      moves_.clear();
      for (object::ByteReader in(found_record_); in.ok() && !in.finished();) add_move(in.sized());
      // A record of an earlier change may name a key whose two copies are now the same.
      std::erase_if(moves_, [](const Move& move) { return move.from.slot == move.to.slot; });
      status = co_await run_steps(moves_, &Move::from);
    } else {
      limit_bytes();
    }
    std::erase_if(moves_, [](const Move& move) { return move.value.empty(); });
    co_return status;
  }

  void limit_bytes() {
    for (int64_t bytes = 0; completed_ < moves_.size(); ++completed_) {
      bytes += object::parse_integer(moves_[completed_].value).value_or(0);
      if (completed_ != 0 && std::cmp_greater(bytes, kMovedBytesMax)) break;
    }
    moves_.resize(completed_);
  }

  // Copies the values to their new slots, in chunks. Each chunk is committed, which proves that the
  // transaction still holds the locks on both copies.
  Async<Status> copy() {
    std::vector<Move> open = moves_;
    for (std::string_view write = "replace"; !open.empty(); write = "extend") {
      for (Move& move : open) move = {move.from, move.to, "read", move.next_part};
      Status status = co_await run_steps(open, &Move::from);
      if (!status) co_return status;
      for (Move& move : open) {
        move.step = write;
        move.next_part = object::ByteReader(move.value).sized();
      }
      if (write == "replace") {
        open.push_back(on_record("set"));
        for (const Move& move : moves_) object::ByteWriter(open.back().value).sized(move.from.name);
      }
      status = co_await run_and_commit(open, &Move::to);
      if (!status) co_return status;
      std::erase_if(open, [](const Move& move) { return move.next_part.empty(); });
    }
    co_return Status();
  }

  // Removes the keys from their old slots, once the new copies are on disk. It commits without
  // unlocking, because the final commit would release the script lock before all is applied.
  Async<Status> remove_old_copies() {
    const bool is_synced = co_await sync_members_();
    if (!is_synced) co_return keys_are_moving();
    std::vector<Move> removals = moves_;
    for (Move& move : removals) move = {move.from, move.to, "replace"};
    removals.push_back(on_record("replace"));
    co_return co_await run_and_commit(removals, &Move::from);
  }

  Async<Status> run_and_commit(std::vector<Move>& moves, object::Key Move::* copy) {
    Status status = co_await run_steps(moves, copy);
    if (!status || driver_.two_phase() == nullptr) co_return status;
    const bool has_committed = co_await driver_.two_phase()->commit_round();
    if (!has_committed) status = keys_are_moving();
    co_return status;
  }

  Async<Status> run_steps(std::vector<Move>& moves, object::Key Move::* copy) {
    std::vector<std::array<std::string_view, 5>> words;
    words.reserve(moves.size());
    std::vector<Request> commands;
    for (const Move& move : moves) {
      words.push_back({"dyn.relocate", move.from.name, change_, move.step, move.value});
      commands.push_back({.spec = env_.commands().find(words.back()),
                          .args = words.back(),
                          .keys = {&(move.*copy), 1},
                          .by_internal_client = true});
    }
    PendingReplies replies(moves.size());
    for (size_t i = 0; i < moves.size(); ++i) driver_.add(commands[i], replies.sink(i));
    co_await driver_.send_and_receive(replies);
    for (size_t i = 0; i < moves.size(); ++i) {
      const std::string& reply = replies.all()[i];
      ReplyReader result(reply);
      moves[i].value = result.bulk();
      if (!result.ok())
        co_return is_error(reply) ? std::unexpected(error_in_text(reason_of(reply)))
                                  : keys_are_moving();
    }
    co_return Status();
  }

  DispatchEnv& env_;
  const KeyMover::SyncMembers& sync_members_;
  const KeyMover::Caller caller_;
  const std::string change_;
  const object::Key record_key_;
  std::vector<object::Key> locked_keys_;
  std::string found_record_;
  std::vector<Move> moves_;
  TransactionDriver driver_{env_};
  size_t completed_ = 0;
};

Async<Status> move_keys(DispatchEnv& env, const KeyMover::SyncMembers& sync_members,
                        KeyMover::Names names, KeyMover::Caller caller) {
  const KeyPlacement& placement = env.placement();
  const uint64_t change = placement.state().change;
  std::erase_if(names,
                [&](const std::string& name) { return !placement.moves(placement.key(name, 0)); });
  size_t count = kMovedKeysMax;
  for (std::span<const std::string> rest = names; !rest.empty();) {
    if (placement.phase() != KeyPlacement::Phase::moving || placement.state().change != change) {
      co_return keys_are_moving();
    }
    MoveTransaction transaction(env, sync_members, rest.first(std::min(count, rest.size())),
                                caller);
    Status status = co_await transaction.run();
    if (!status) co_return status;
    rest = rest.subspan(transaction.completed());
    count = std::clamp<size_t>(2 * transaction.completed(), 1, kMovedKeysMax);
  }
  co_return Status();
}

// A move that has crashed may have left a prepared transaction on the keys. They are refused with
// -TRYAGAIN until it is resolved, so this function retries for up to kIntentTimeoutUs.
Async<Status> complete_interrupted_move(DispatchEnv& env, const KeyMover::SyncMembers& sync_members,
                                        KeyMover::Caller caller) {
  const uint64_t until_us = env.loop().clock().monotonic_us() + kIntentTimeoutUs;
  while (env.placement().phase() == KeyPlacement::Phase::moving) {
    MoveTransaction transaction(env, sync_members, {}, caller);
    const Status status = co_await transaction.run();
    if (status || status.error().code != ErrorCode::try_again ||
        env.loop().clock().monotonic_us() > until_us) {
      co_return status;
    }
    co_await runtime::delay(env.loop(), kIntentPollUs);
  }
  co_return Status();
}

}  // namespace quorate::redis
