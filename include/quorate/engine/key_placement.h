// KeyPlacement says in which slot the commands of a shard find a key, according to the colocation
// rules (docs/internals/colocation.md). Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string_view>
#include <utility>

#include "quorate/cluster/colocation.h"
#include "quorate/engine/request.h"
#include "quorate/object/key.h"
#include "quorate/runtime/async.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

inline std::unexpected<runtime::Error> keys_are_moving() {
  return runtime::fail(runtime::ErrorCode::try_again, "a colocation rule is moving the keys");
}

class KeyPlacement {
 public:
  // The first three divide Colocation::Stage::closed. They concern the keys that the change moves.
  enum class Phase : uint8_t {
    closing,  // No further WATCH begins.
    closed,   // No further request begins, but those in flight use the old slots.
    sealed,   // Requests for the old slots are refused.
    moving,   // Requests use a key's new slot, once its old copy is gone.
    stable,
  };

  explicit KeyPlacement(uint64_t hash_seed) : hash_seed_(hash_seed) {}

  // REQUIRES: the state differs from the present one.
  void follow(cluster::Colocation state);
  // Enters a later phase of the closed stage. REQUIRES: the stage is closed.
  void advance_to(Phase phase);

  const cluster::Colocation& state() const { return state_; }
  Phase phase() const { return phase_; }
  bool is_changing() const { return phase_ != Phase::stable; }
  bool is_sealed() const { return phase_ == Phase::sealed; }
  bool has_rules() const { return has_rules_; }

  // Returns the key that a command means by this name.
  object::Key key(std::string_view name, uint16_t db) const {
    if (!has_rules_ || db != 0) [[likely]]
      return object::Key::of(name, db, hash_seed_);
    return phase_ == Phase::moving ? new_copy(name) : old_copy(name);
  }
  // These two return the key of database 0 before and after the present change.
  object::Key old_copy(std::string_view name) const;
  object::Key new_copy(std::string_view name) const;
  // Whether the present change gives the key another slot.
  bool moves(const object::Key& key) const;
  // Whether no request may use the key in this slot any longer.
  bool is_obsolete(const object::Key& key) const;
  // Whether the request names such a key. It is then late, or this node lags behind its sender.
  bool refuses(const Request& request) const {
    return state_.change != 0 && names_obsolete_key(request);
  }

  // KeyMover provides these two. REQUIRES: their caller holds the script lock.
  struct Mover {
    std::function<runtime::Async<runtime::Status>()> complete_move;
    std::function<runtime::Async<runtime::Status>(std::span<const object::Key>)> move_first;
  };
  void set_mover(Mover mover) { mover_ = std::move(mover); }
  // A command over all keys calls this first, because an interrupted move leaves two copies of some
  // keys.
  runtime::Async<runtime::Status> complete_move() const { return mover_.complete_move(); }
  // A command calls this before it uses or locks keys that its request does not name. It must then
  // compute their slots again.
  runtime::Async<runtime::Status> move_first(std::span<const object::Key> keys) const {
    return mover_.move_first(keys);
  }

 private:
  bool names_obsolete_key(const Request& request) const;

  uint64_t hash_seed_;
  bool has_rules_ = false;  // before or after the present change
  Phase phase_ = Phase::stable;
  cluster::Colocation state_;
  Mover mover_;
};

}  // namespace quorate::redis
