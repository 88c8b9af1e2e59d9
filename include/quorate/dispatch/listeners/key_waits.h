// KeyWaits: who waits for keys of this shard to have elements, in the order in which they came.
//
// When a command has ended that filled such a key, as many waiters are woken as there are elements.
// A waiter of another shard or node pops later; until then one element is promised to it, and wakes
// nobody else. Promises expire, because such a waiter may never come. The cost of waking or
// removing a waiter is logarithmic in their number. While nobody waits, it costs a command nothing.
// Thread: the shard's.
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
  enum class Took : uint8_t {
    elements,  // some, at once
    nothing,   // it waits on
    later,     // it comes for one, or wakes the next; it waits no longer
    many,      // as `later`, and perhaps for all there are: the next waits until it has come
  };
  using Wake = std::function<Took()>;
  // Instead of a type: whoever waits for that is woken by whatever becomes of the key.
  static constexpr auto kAnyChange = storage::ElementType::string;

  KeyWaits(TypeTable types, coordinator::KeySpace& space, runtime::Loop& loop)
      : types_(types), space_(space), loop_(loop) {}

  // Among those who wait for a key the one with the lowest `since_ms` is first. `id` is new for the
  // key. If the key has elements already, the waiter is woken by the next serve(); not so for a
  // stream and for any change: it is to be looked at behind this.
  void add(const object::Key& key, storage::ElementType type, uint64_t since_ms, uint64_t id,
           Wake wake);
  // Whether it still waited.
  bool remove(const object::Key& key, uint64_t id);
  // A waiter that was woken takes nothing: the next serve() wakes another in its place.
  void wake(const object::Key& key);
  void wake_all();

  // Whether serve() has something to do.
  bool ready() const { return !changed_.empty(); }
  void serve();
  size_t waiters() const { return waiters_; }

 private:
  using Name = std::pair<uint16_t, std::string>;
  using NameView = std::pair<uint16_t, std::string_view>;
  // Of either, so that a change of a key nobody waits for copies nothing.
  struct NameHash {
    using is_transparent = void;
    size_t operator()(const NameView& of) const {
      return std::hash<std::string_view>()(of.second) + of.first;
    }
  };
  struct NameEqual {
    using is_transparent = void;
    bool operator()(const NameView& one, const NameView& other) const { return one == other; }
  };
  struct Waiter {
    uint64_t id = 0;
    Wake wake;
  };
  // The time since when a waiter waits, and its number here.
  using Order = std::pair<uint64_t, uint64_t>;
  // Waiters are grouped by type, so that all of a type that the key lacks are skipped at once.
  struct Place {
    storage::ElementType type{};
    Order order;
    auto operator<=>(const Place&) const = default;
  };
  using Queue = std::map<Place, Waiter>;
  struct Waited {
    object::Key key;  // without its name
    Queue queue;
    std::set<std::pair<uint64_t, Place>> by_id;
    size_t promised = 0;    // elements for waiters that were woken and have yet to pop
    size_t elements = 0;    // that the key had when it was last served
    bool modified = false;  // since then
  };
  using Keys = boost::unordered_flat_map<Name, Waited, NameHash, NameEqual>;

  // KeyListener
  void changed(const object::Key& key) override;
  void lost(const object::Key& key, storage::ShardStore::Loss loss) override;

  void mark(const NameView& name);
  void erase(Keys::iterator at, Place place);
  void serve(const Name& name);
  // Returns the key's type if it exists, and updates `elements`.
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
  std::vector<Name> promising_;  // keys whose promises the timer ends
  std::unique_ptr<runtime::Timer> promise_timer_;
  std::vector<Name> changed_;
  size_t waiters_ = 0;
  uint64_t next_number_ = 0;
  bool serving_ = false;
};

}  // namespace quorate::redis
