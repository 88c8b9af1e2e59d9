#include "quorate/engine/key_placement.h"

#include <algorithm>
#include <array>
#include <utility>

#include "quorate/runtime/assert.h"

namespace quorate::redis {

void KeyPlacement::follow(cluster::Colocation state) {
  QUORATE_ASSERT(state != state_);
  constexpr std::array kFirstPhaseOfStage{Phase::closing, Phase::moving, Phase::stable};
  state_ = std::move(state);
  phase_ = kFirstPhaseOfStage.at(std::to_underlying(state_.stage));
  has_rules_ = !state_.rules.empty() || !state_.next_rules.empty();
}

void KeyPlacement::advance_to(Phase phase) {
  QUORATE_ASSERT(phase_ <= Phase::sealed && phase <= Phase::sealed);
  phase_ = std::max(phase_, phase);
}

object::Key KeyPlacement::old_copy(std::string_view name) const {
  return object::Key::in_slot(state_.rules.slot_of(name), name, 0, hash_seed_);
}

object::Key KeyPlacement::new_copy(std::string_view name) const {
  return object::Key::in_slot(state_.next_rules.slot_of(name), name, 0, hash_seed_);
}

bool KeyPlacement::moves(const object::Key& key) const {
  return is_changing() && key.db == 0 &&
         state_.rules.slot_of(key.name) != state_.next_rules.slot_of(key.name);
}

bool KeyPlacement::is_obsolete(const object::Key& key) const {
  const cluster::ColocationRules& rules =
      phase_ >= Phase::sealed ? state_.next_rules : state_.rules;
  return state_.change != 0 && key.db == 0 && key.slot != rules.slot_of(key.name);
}

bool KeyPlacement::names_obsolete_key(const Request& request) const {
  return request.spec->code != CommandCode::dyn_relocate &&
         std::ranges::any_of(request.keys,
                             [this](const object::Key& key) { return is_obsolete(key); });
}

}  // namespace quorate::redis
