#include "quorate/dispatch/listeners/key_waits.h"

#include <algorithm>
#include <limits>
#include <optional>
#include <utility>

namespace quorate::redis {
namespace {

constexpr uint64_t kPromiseUs = 250'000;

}  // namespace

void KeyWaits::add(const object::Key& key, storage::ElementType type, uint64_t since_ms,
                   uint64_t id, Wake wake, uint64_t needed) {
  Waited& waited = waited_[Name(name_of(key))];
  waited.key = key;
  waited.key.name = {};
  const Place place{type, {since_ms, next_number_++}};
  waited.queue.emplace(place, Waiter{id, std::move(wake), needed});
  waited.by_id.emplace(id, place);
  if (waiters_++ == 0) space_.add_listener(*this);
  // If the key of a blocked pop already exists, the next serve() checks it. For a reader of a
  // stream the caller checks the key itself.
  if (consumes_elements(type) && space_.store().find(key) != nullptr) mark(name_of(key));
}

bool KeyWaits::remove(const object::Key& key, uint64_t id) {
  const auto at = waited_.find(name_of(key));
  if (at == waited_.end()) return false;
  const Place lowest{storage::ElementType{std::numeric_limits<char>::min()}, {}};
  const auto found = at->second.by_id.lower_bound({id, lowest});
  if (found == at->second.by_id.end() || found->first != id) return false;
  erase(at, found->second);
  return true;
}

void KeyWaits::erase(Keys::iterator at, Place place) {
  Waited& waited = at->second;
  const auto waiter = waited.queue.find(place);
  if (waiter == waited.queue.end()) return;
  waited.by_id.erase({waiter->second.id, place});
  waited.queue.erase(waiter);
  if (waited.queue.empty()) waited_.erase(at);
  if (--waiters_ == 0) space_.remove_listener(*this);
}

void KeyWaits::mark(const NameView& name) {
  if (changed_.empty() || NameView(changed_.back()) != name) changed_.emplace_back(name);
}

void KeyWaits::changed(const object::Key& key) {
  const auto at = waited_.find(name_of(key));
  if (at == waited_.end()) return;
  at->second.modified = true;
  mark(at->first);
}

// Handles the expiry or eviction of a key. That can happen in the middle of a command or outside
// any, so the waiters are served in a later task.
void KeyWaits::lost(const object::Key& key, storage::Loss /*loss*/) {
  changed(key);
  if (ready()) loop_.post([this] { serve(); });
}

void KeyWaits::wake(const object::Key& key) {
  const auto at = waited_.find(name_of(key));
  if (at == waited_.end()) return;
  if (at->second.promised != 0) --at->second.promised;
  mark(at->first);
}

void KeyWaits::wake_all() {
  changed_.clear();
  for (const auto& [name, waited] : waited_) changed_.push_back(name);
}

void KeyWaits::wake_after(const object::Key& key, uint64_t delay_ms) {
  constexpr uint64_t kDelayMsMax = 60'000;  // This bounds how long a timer outlives its waiters.
  const uint64_t delay_us = std::min(delay_ms, kDelayMsMax) * 1000;
  const uint64_t due_us = loop_.clock().monotonic_us() + delay_us;
  const auto at = wakeups_.try_emplace(Name(name_of(key))).first;
  if (at->second.due_us <= due_us) return;
  at->second.due_us = due_us;
  at->second.timer = loop_.start_timer(delay_us, 0, [this, at] {
    const auto wakeup = wakeups_.extract(at);
    mark(wakeup.key());
    serve();
  });
}

void KeyWaits::serve() {
  if (std::exchange(serving_, true)) return;
  while (!changed_.empty()) {  // A woken waiter may push to other keys.
    for (const Name& name : std::exchange(changed_, {})) serve(name);
  }
  serving_ = false;
}

std::optional<storage::ElementType> KeyWaits::measure(const Name& name, Waited& waited) {
  object::Key key = waited.key;
  key.name = name.second;
  const auto ref = space_.open(key, coordinator::KeySpace::Touch::no);
  waited.elements = ref.exists && consumes_elements(ref.type()) ? space_.size(ref) : 0;
  return ref.exists ? std::optional(ref.type()) : std::nullopt;
}

// Returns the first waiter after `after` that a key of this type can satisfy.
KeyWaits::Queue::const_iterator KeyWaits::next_waiter(const Waited& waited,
                                                      std::optional<storage::ElementType> type,
                                                      std::optional<Order> after) {
  const Queue& queue = waited.queue;
  const auto first_for = [&](storage::ElementType wanted) {
    auto at = after ? queue.upper_bound({wanted, *after}) : queue.lower_bound({wanted, {}});
    for (; at != queue.end() && at->first.type == wanted; ++at) {
      const uint64_t needed = at->second.needed;
      if (needed <= 1 || needed <= waited.elements - waited.promised) return at;
    }
    return queue.end();
  };
  const auto any = first_for(kAnyChange);
  if (!type || (consumes_elements(*type) && waited.elements <= waited.promised)) return any;
  const auto typed = first_for(*type);
  if (any == queue.end() || typed == queue.end()) return any == queue.end() ? typed : any;
  return typed->first.order < any->first.order ? typed : any;
}

// Wakes the waiters that the key can satisfy, oldest first. The key is looked up again after each,
// because a waiter's callback might remove any waiter, or the whole queue.
void KeyWaits::serve(const Name& name) {
  std::optional<Order> last;
  for (auto at = waited_.find(name); at != waited_.end(); at = waited_.find(name)) {
    Waited& waited = at->second;
    const size_t before = waited.elements;
    const auto type = measure(name, waited);
    if (std::exchange(waited.modified, false) && !last && waited.elements <= before) {
      // Each popped element fulfils one reservation (`promised`). If the size is unchanged, a pop
      // and a push may have cancelled each other out, so all reservations are dropped.
      const size_t popped = before - waited.elements;
      waited.promised -= popped == 0 ? waited.promised : std::min(popped, waited.promised);
    }
    waited.promised = std::min(waited.promised, waited.elements);
    const auto next = next_waiter(waited, type, last);
    if (next == waited.queue.end()) return;
    const Place place = next->first;
    last = place.order;
    const Wake wake = next->second.wake;
    const WakeResult took = wake();
    at = waited_.find(name);
    if (at == waited_.end() || (took != WakeResult::later && took != WakeResult::many)) continue;
    // Reserve an element for the waiter, unless it has popped already, as it may in a cluster.
    const bool comes = consumes_elements(place.type) && !at->second.modified;
    if (comes) promise(name, at->second);
    erase(at, place);
    if (comes && took == WakeResult::many) {
      std::erase(changed_, name);
      return;
    }
  }
}

void KeyWaits::promise(const Name& name, Waited& waited) {
  const bool listed = !promising_.empty() && promising_.back() == name;
  if (waited.promised++ == 0 && !listed) promising_.push_back(name);
  if (promise_timer_ != nullptr) return;
  // The task is posted because a timer must not be destroyed inside its own callback.
  promise_timer_ =
      loop_.start_timer(kPromiseUs, 0, [this] { loop_.post([this] { expire_promises(); }); });
}

void KeyWaits::expire_promises() {
  promise_timer_ = nullptr;
  for (const Name& name : std::exchange(promising_, {})) {
    const auto at = waited_.find(name);
    if (at != waited_.end() && std::exchange(at->second.promised, 0) != 0) mark(name);
  }
  serve();
}

}  // namespace quorate::redis
