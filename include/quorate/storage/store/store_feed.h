// StoreFeed is the change feed of one shard's store. It notifies any number of subscribers of the
// changes that the store makes and merges. Replication, the stream to Redis replicas, keyspace
// notifications and anti-entropy all subscribe to it.
//
// A subscriber chooses its events with ShardStore::subscribe(). An event without subscribers costs
// one branch. Subscribers are called synchronously, in the order in which they subscribed, and
// views in the arguments are valid only during the call. They must not change the store, subscribe
// or unsubscribe during a call. The feed does not own them. Thread: the shard's.
#pragma once

#include <algorithm>
#include <array>
#include <boost/container/small_vector.hpp>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "quorate/object/change.h"
#include "quorate/object/key.h"
#include "quorate/storage/value/entry_codec.h"

namespace quorate::storage {

enum class StoreEvent : uint8_t {
  write,         // StoreSubscriber::will_write() and undone()
  loss,          // will_lose()
  merge,         // will_apply() and will_drop()
  local_change,  // changed(); a subscriber makes the store replicated (ShardStore::replicated())
};

// Says why data is removed that no client has asked to remove.
enum class Loss : uint8_t {
  expired,  // the key has expired
  evicted,  // the key is evicted
  fields,   // fields of a hash have expired
};

// Whether will_write() with this type announces a change of one key.
constexpr bool writes_key(RecordType type) {
  return type == RecordType::put || type == RecordType::remove || type == RecordType::merged ||
         type == RecordType::joined;
}

class StoreSubscriber {
 public:
  virtual ~StoreSubscriber() = default;

  // Called before any change is stored, whichever node made it, but not during a prepare. The
  // subscriber may read the store, which still has the old value. An empty `element` stands for the
  // whole key. A key without a name stands for all keys of its slot and database, or of all
  // databases if the type is RecordType::dropped. The call may be repeated during the change.
  virtual void will_write(RecordType /*type*/, const object::Key& /*key*/,
                          std::string_view /*element*/) {}
  // Called after the writes of a key that will_write() has announced were undone (preparer.h).
  virtual void undone(const object::Key& /*key*/) {}
  // Called before this node expires or evicts a key, or expires fields of it.
  virtual void will_lose(const object::Key& /*key*/, Loss /*loss*/) {}
  // Called before Merger::apply() looks at another replica's change.
  virtual void will_apply(const object::Change& /*change*/) {}
  // Called before all elements of a key are dropped at once, including those that the slot clock
  // does not cover. A key without a name stands for all keys of its slot and database.
  virtual void will_drop(const object::Key& /*key*/) {}
  // Called for each change that this node makes, including expiry, eviction and flushes, but not
  // for merged ones. The change already has its dot and its journal record. The subscriber must not
  // call the store.
  virtual void changed(const object::Change& /*change*/) {}
  // Whether changed() may get this change of the kind `expiry`, because those who receive it are
  // expected to have its base. Otherwise it gets the change with its value.
  virtual bool has_base(const object::Change& /*change*/) const { return false; }
};

class StoreFeed {
 public:
  // Subscribing twice has the effect of subscribing once, and so has unsubscribing.
  void subscribe(StoreEvent event, StoreSubscriber& subscriber) {
    Subscribers& all = subscribers_[static_cast<size_t>(event)];
    if (!std::ranges::contains(all, &subscriber)) all.push_back(&subscriber);
  }
  void unsubscribe(StoreEvent event, StoreSubscriber& subscriber) {
    Subscribers& all = subscribers_[static_cast<size_t>(event)];
    all.erase(std::remove(all.begin(), all.end(), &subscriber), all.end());
  }
  bool has_subscribers(StoreEvent event) const { return !subscribers(event).empty(); }
  // Sends local changes to `subscriber` alone, because they are tentative. Null ends that.
  void divert_changes(StoreSubscriber* subscriber) { diverted_ = subscriber; }
  // Whether changed() has a receiver, so that it is worth building an object::Change.
  bool wants_changes() const {
    return has_subscribers(StoreEvent::local_change) || diverted_ != nullptr;
  }

  // The store calls these to publish the events of StoreSubscriber.
  void will_write(RecordType type, const object::Key& key, std::string_view element) const {
    if (!has_subscribers(StoreEvent::write)) [[likely]]
      return;
    for (StoreSubscriber* to : subscribers(StoreEvent::write)) to->will_write(type, key, element);
  }
  void undone(const object::Key& key) const {
    for (StoreSubscriber* to : subscribers(StoreEvent::write)) to->undone(key);
  }
  void will_lose(const object::Key& key, Loss loss) const {
    for (StoreSubscriber* to : subscribers(StoreEvent::loss)) to->will_lose(key, loss);
  }
  void will_apply(const object::Change& change) const {
    for (StoreSubscriber* to : subscribers(StoreEvent::merge)) to->will_apply(change);
  }
  void will_drop(const object::Key& key) const {
    for (StoreSubscriber* to : subscribers(StoreEvent::merge)) to->will_drop(key);
  }
  bool all_have_base(const object::Change& change) const {
    return std::ranges::all_of(subscribers(StoreEvent::local_change),
                               [&](const StoreSubscriber* of) { return of->has_base(change); });
  }
  void changed(const object::Change& change) const {
    if (diverted_ != nullptr) [[unlikely]]
      return diverted_->changed(change);
    for (StoreSubscriber* to : subscribers(StoreEvent::local_change)) to->changed(change);
  }

 private:
  // The first subscribers are stored inline, so that publishing touches no other cache line.
  using Subscribers = boost::container::small_vector<StoreSubscriber*, 2>;
  static constexpr size_t kEvents = static_cast<size_t>(StoreEvent::local_change) + 1;

  const Subscribers& subscribers(StoreEvent event) const {
    return subscribers_[static_cast<size_t>(event)];
  }

  std::array<Subscribers, kEvents> subscribers_;
  StoreSubscriber* diverted_ = nullptr;
};

}  // namespace quorate::storage
