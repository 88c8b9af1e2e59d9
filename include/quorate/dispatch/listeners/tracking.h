// Tracking implements client-side caching (CLIENT TRACKING). It records which clients of this shard
// cache which keys, and sends them an invalidation when such a key changes.
//
// A key is recorded when the request that reads it is dispatched, wherever the key is stored.
// Changes arrive from the TrackingFeed of every shard (tracking_feed.h). An invalidation is queued
// after all outstanding replies, so a client never keeps a stale value. The key is then forgotten
// until the client reads it again. The keys that a script reads are not known at dispatch, so they
// arrive from the feeds too.
//
// Cluster clients read only the keys that their node leads, so a shard first subscribes only to the
// changes of those slots. It subscribes to all slots before a client reads another key or runs a
// script.
//
// Thread: the shard's. Source: Redis 7.2 tracking.c.
#pragma once

#include <boost/container/flat_set.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>

#include "quorate/dispatch/listeners/redirect_targets.h"
#include "quorate/dispatch/listeners/tracking_feed.h"
#include "quorate/engine/client_state.h"
#include "quorate/engine/request.h"
#include "quorate/engine/sharded.h"

namespace quorate::redis {

class ShardEnv;

// A client's options from CLIENT TRACKING ON, and its tracking state.
struct ClientTracking {
  bool broadcast = false;  // BCAST: invalidate all keys with one of the prefixes, read or not
  bool opt_in = false, opt_out = false;
  bool caching = false;  // CLIENT CACHING: the next request is exempt from OPTIN or OPTOUT
  bool no_loop = false;
  bool broken = false;         // The redirect target has disconnected.
  RedirectTarget redirect;     // the client that receives the invalidations, if not this one
  uint64_t invalidations = 0;  // messages sent so far
  uint64_t number = 0;         // identifies the client in Request::origin; see kTrackedScript
  std::set<std::string, std::less<>> prefixes;
};

// Whether the keys that the client's next request reads are to be recorded.
inline bool wants_next_reads(const ClientTracking& tracking) {
  if (tracking.broadcast) return false;
  return tracking.opt_in ? tracking.caching : !(tracking.opt_out && tracking.caching);
}

// Returns the reply to CLIENT GETREDIR: the redirect target, or -1 if tracking is off.
inline int64_t redirect_of(const ClientState& client) {
  return client.tracking == nullptr ? -1 : static_cast<int64_t>(client.tracking->redirect.client);
}

inline uint64_t invalidations_of(const ClientState& client) {
  return client.tracking == nullptr ? 0 : client.tracking->invalidations;
}

class Tracking {
 public:
  Tracking(ShardEnv& env, Sharded<TrackingFeed> feeds, RedirectTargets& redirect_targets)
      : env_(env), feeds_(feeds), redirect_targets_(redirect_targets) {}

  // Turns tracking on for a client of this shard. `done` is called on this shard once every shard's
  // TrackingFeed reports key changes to this shard.
  void start(ClientState& client, ClientTracking wanted, TrackingFeed::Done done);
  void stop(ClientState& client);
  // Whether this shard already gets the invalidations of all keys that the request reads.
  bool covers(const Request& request) const;
  // Subscribes to the invalidations of all keys, and then calls `done` in a later task.
  void cover_all(runtime::Task done);

  // Returns the Request::origin for a script of this client. It makes the keys' shards report which
  // keys the script reads, unless the cluster's data format is too old for that.
  uint64_t origin_of_script(const ClientState& client) const;
  // Records that a client's script has read these keys, so that their changes invalidate its cache.
  void remember_reads(const ChangedKeys& read);
  // Records the keys that a tracking client's request reads. Call it after dispatching the request.
  void sent(ClientState& client, const Request& request);
  // Like sent(), for one command of a transaction. REQUIRES: the reply to EXEC is already queued,
  // because this may send invalidations, which must follow that reply.
  void remember(const ClientState& client, const Request& request);
  // Call it after the reply to a blocking read. If the client has got an invalidation since its
  // count was `invalidations_before`, that may have overtaken the reply, so the keys are
  // invalidated again.
  void replied_late(const ClientState& client, const Request& request,
                    uint64_t invalidations_before);

  void invalidate(const ChangedKeys& changed);
  // Invalidates keys until the table is within tracking-table-max-keys.
  void forget_surplus();
  // Sends an invalidation to a redirect target of this shard. Returns false if it has disconnected.
  bool send_redirected(uint64_t client, std::span<const std::string_view> names);
  // Tells the client that its redirect target has disconnected.
  void redirect_broken(uint64_t client);

  size_t clients() const { return ids_.size(); }
  size_t keys() const { return readers_.size(); }
  size_t readers() const { return readers_count_; }  // pairs of a key and a client
  size_t prefixes() const { return prefixes_.size(); }

 private:
  using Ids = boost::container::flat_set<uint64_t>;
  using Names = std::span<const std::string_view>;
  struct Hash {
    using is_transparent = void;
    size_t operator()(std::string_view name) const { return std::hash<std::string_view>()(name); }
  };

  void subscribe(const object::SlotSet& slots, TrackingFeed::Done done);
  bool feeds_report_reads() const;
  void add_reader(std::string_view name, uint64_t client);
  void invalidate_own(const ClientState& client, const Request& request);
  void invalidate(std::string_view name, uint64_t origin);
  void broadcast(const ChangedKeys& changed);
  void invalidate_all();
  // Sends an invalidation to the client or its redirect target. Empty `names` means all keys.
  void send_invalidation(uint64_t client, Names names);
  // Returns null if the client has disconnected or has tracking off.
  const ClientState* find(uint64_t client) const;

  ShardEnv& env_;
  const Sharded<TrackingFeed> feeds_;
  RedirectTargets& redirect_targets_;
  std::unordered_map<uint64_t, uint64_t> ids_;  // the IDs of tracking clients, by number
  // The slots whose invalidations this shard gets. It is null without tracking clients.
  std::shared_ptr<object::SlotSet> covered_;
  // The clients that have read each key name, in any database. A client that turns tracking off is
  // not removed from it.
  std::unordered_map<std::string, Ids, Hash, std::equal_to<>> readers_;
  size_t readers_count_ = 0;
  std::map<std::string, Ids, std::less<>> prefixes_;
};

}  // namespace quorate::redis
