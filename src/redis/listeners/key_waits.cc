#include "redis/listeners/key_waits.h"

#include <algorithm>
#include <optional>
#include <utility>

namespace quorate::redis {

void KeyWaits::add(const object::Key& key, storage::ElementType type, uint64_t since_ms,
                   uint64_t id, Wake wake) {
  Waited& waited = waited_[{key.db, std::string(key.name)}];
  waited.key = key;
  waited.key.name = {};
  waited.queue.emplace(Place{since_ms, next_number_++}, Waiter{id, type, std::move(wake)});
  if (waiters_++ == 0) space_.tell_of_changes(*this);
  // Who waits for a stream looks at it after this, and takes nothing that another one misses.
  const bool looks = type == storage::ElementType::stream || type == kAnyChange;
  if (!looks && space_.store().find(key) != nullptr) changed(key);
}

bool KeyWaits::remove(const object::Key& key, uint64_t id) {
  const auto at = waited_.find(NameView(key.db, key.name));
  if (at == waited_.end()) return false;
  Queue& queue = at->second.queue;
  const auto waiter =
      std::ranges::find_if(queue, [id](const auto& of) { return of.second.id == id; });
  if (waiter == queue.end()) return false;
  queue.erase(waiter);
  if (queue.empty()) waited_.erase(at);
  if (--waiters_ == 0) space_.stop_telling(*this);
  return true;
}

void KeyWaits::changed(const object::Key& key) {
  const NameView name(key.db, key.name);
  const bool known = !changed_.empty() && NameView(changed_.back()) == name;
  if (!known && waited_.contains(name)) changed_.emplace_back(name);
}

// In the middle of anything, or of nothing.
void KeyWaits::lost(const object::Key& key, storage::ShardStore::Loss /*loss*/) {
  changed(key);
  if (ready()) loop_.post([this] { serve(); });
}

void KeyWaits::wake_all() {
  changed_.clear();
  for (const auto& [name, waited] : waited_) changed_.push_back(name);
}

void KeyWaits::serve() {
  if (std::exchange(serving_, true)) return;
  while (!changed_.empty()) {  // those who take may fill other keys
    for (const Name& name : std::exchange(changed_, {})) serve(name);
  }
  serving_ = false;
}

size_t KeyWaits::elements_for(const Name& name, const Waited& waited, storage::ElementType type) {
  if (type == kAnyChange) return SIZE_MAX;
  object::Key key = waited.key;
  key.name = name.second;
  const auto ref = space_.open(key, coordinator::KeySpace::Touch::no);
  if (!ref.exists || ref.type() != type) return 0;
  return type == storage::ElementType::stream ? SIZE_MAX : space_.size(ref);
}

// A waiter that is woken may remove itself, others, and the whole queue.
void KeyWaits::serve(const Name& name) {
  size_t promised = 0;
  std::optional<Place> last;
  std::optional<storage::ElementType> none_for;  // nothing is left for waiters of that type
  while (true) {
    const auto at = waited_.find(name);
    if (at == waited_.end()) return;
    const Queue& queue = at->second.queue;
    const auto next = last ? queue.upper_bound(*last) : queue.begin();
    if (next == queue.end()) return;
    last = next->first;
    const storage::ElementType type = next->second.type;
    if (type == none_for) continue;
    const size_t elements = elements_for(name, at->second, type);
    if (elements <= promised) {
      none_for = type;
      continue;
    }
    const Wake wake = next->second.wake;
    const uint64_t id = next->second.id;
    const Took took = wake();
    const bool comes = took == Took::later || took == Took::many;
    if (comes) ++promised;
    // What was taken here is no reason to serve the key again, and promise its elements twice.
    if (promised != 0 && elements != SIZE_MAX) std::erase(changed_, name);
    if (!comes) continue;
    object::Key key;
    key.db = name.first;
    key.name = name.second;
    remove(key, id);
    if (took == Took::many) return;
  }
}

}  // namespace quorate::redis
