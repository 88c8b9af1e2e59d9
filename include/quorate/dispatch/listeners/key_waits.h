// KeyWaits queues the clients that are blocked on this shard's keys (BLPOP, XREAD and others), in
// order of arrival.
//
// After a command has added elements to such a key, as many waiters are woken as there are
// elements. A waiter on another shard or node pops later. Until then one element is *promised* to
// it, which means that the element wakes no other waiter. Promises expire, because such a waiter
// may never pop.
//
// While there are no waiters, commands pay nothing. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <compare>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/coordinator/values/key_space.h"
#include "quorate/protocol/table/type_ops.h"
#include "quorate/runtime/loop.h"

namespace quorate::redis {

class KeyWaits final : private coordinator::KeyListener {
 public:
  // What a waiter did when it was woken.
  enum class WakeResult : uint8_t {
    elements,  // It popped elements immediately.
    nothing,   // It popped nothing and keeps waiting.
    later,     // It leaves the queue, and later pops one element or wakes the next waiter.
    many,      // Like `later`, but it may pop all elements, so no other waiter is woken yet.
  };
  using Wake = std::function<WakeResult()>;
  // A waiter that passes this as its type is woken by any change of the key.
  static constexpr auto kAnyChange = storage::ElementType::string;

  KeyWaits(TypeTable types, coordinator::KeySpace& space, runtime::Loop& loop)
      : types_(types), space_(space), loop_(loop) {}

  // Adds a waiter, whose `id` must be unique for the key. Among the waiters for which the key has
  // `needed` elements, the lowest `since_ms` is served first. If the key has enough elements
  // already, the next serve() wakes the waiter. For streams and kAnyChange it does not, so the
  // caller must check the key itself.
  void add(const object::Key& key, storage::ElementType type, uint64_t since_ms, uint64_t id,
           Wake wake, uint64_t needed = 1);
  bool remove(const object::Key& key, uint64_t id);
  // Reports that a woken waiter will not pop, so the next serve() wakes another in its place.
  void wake(const object::Key& key);
  void wake_all();
  // Wakes the key's waiters after this delay at the latest. A key has only one timer, so a waiter
  // that is woken too early must call this again.
  void wake_after(const object::Key& key, uint64_t delay_ms);

  // Whether some key has been marked as changed, so that serve() must check its waiters.
  bool ready() const { return !changed_.empty(); }
  void serve();
  bool has_waiters(const object::Key& key) const {
    return waiters_ != 0 && waited_.contains(name_of(key));
  }
  size_t waiters() const { return waiters_; }
  size_t keys() const { return waited_.size(); }

 private:
  using Name = std::pair<uint32_t, std::string>;
  using NameView = std::pair<uint32_t, std::string_view>;
  static NameView name_of(const object::Key& key) { return {key.slot << 16 | key.db, key.name}; }
  // The hash is transparent, so looking up a changed key does not copy its name.
  struct NameHash {
    using is_transparent = void;
    size_t operator()(const NameView& of) const {
      return std::hash<std::string_view>()(of.second) + of.first;
    }
  };
  struct Waiter {
    uint64_t id = 0;
    Wake wake;
    uint64_t needed = 1;
  };
  // The time at which the waiter began to wait, and a sequence number that breaks ties.
  using Order = std::pair<uint64_t, uint64_t>;
  // Waiters are grouped by type, so that all waiters for other types than the key's are skipped.
  struct Place {
    storage::ElementType type{};
    Order order;
    auto operator<=>(const Place&) const = default;
  };
  using Queue = std::map<Place, Waiter>;
  struct Waited {
    object::Key key;  // The name is left empty; it is in the map's key.
    Queue queue;
    std::set<std::pair<uint64_t, Place>> by_id;
    size_t promised = 0;    // elements reserved for woken waiters that have not popped yet
    size_t elements = 0;    // the key's size when it was last served
    bool modified = false;  // whether the key has changed since then
  };
  struct Wakeup {
    uint64_t due_us = UINT64_MAX;
    std::unique_ptr<runtime::Timer> timer;
  };
  using Keys = boost::unordered_flat_map<Name, Waited, NameHash, std::equal_to<>>;

  // KeyListener
  void changed(const object::Key& key) override;
  void lost(const object::Key& key, storage::Loss loss) override;

  void mark(const NameView& name);
  void erase(Keys::iterator at, Place place);
  void serve(const Name& name);
  // Returns the key's type if it exists, and sets `waited.elements` to how many can be popped.
  std::optional<storage::ElementType> measure(const Name& name, Waited& waited);
  Queue::const_iterator next_waiter(const Waited& waited, std::optional<storage::ElementType> type,
                                    std::optional<Order> after);
  void promise(const Name& name, Waited& waited);
  void expire_promises();
  // Whether a waiter for that type removes the elements that it gets.
  bool consumes_elements(storage::ElementType type) const {
    return types_.of(type).blocking == BlockingKind::pop;
  }

  const TypeTable types_;
  coordinator::KeySpace& space_;
  runtime::Loop& loop_;
  Keys waited_;
  std::vector<Name> promising_;  // keys whose promises expire when the timer fires
  std::unique_ptr<runtime::Timer> promise_timer_;
  std::map<Name, Wakeup> wakeups_;
  std::vector<Name> changed_;
  size_t waiters_ = 0;
  uint64_t next_number_ = 0;
  bool serving_ = false;
};

}  // namespace quorate::redis
