// Tracking: which clients of this shard cache which keys, and telling them that a key is no longer
// what they have read (CLIENT TRACKING).
//
// A key is remembered when the request that reads it has been sent, wherever the key lives. What
// changes comes from the feed of every shard (tracking_feed.h). An invalidation stands behind all
// replies that are still to come, so a client never caches what is stale. The key is forgotten
// then, until the client reads it again. Thread: the shard's. Source: Redis 7.2 tracking.c.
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

#include "quorate/dispatch/engine/client_state.h"
#include "quorate/dispatch/engine/request.h"
#include "quorate/dispatch/listeners/tracking_feed.h"

namespace quorate::redis {

class ShardEngine;

// What a client has asked for with CLIENT TRACKING ON.
struct ClientTracking {
  bool broadcast = false;  // BCAST: of all keys with one of the prefixes, read or not
  bool opt_in = false, opt_out = false;
  bool caching = false;  // CLIENT CACHING: the next request is the exception
  bool no_loop = false;
  bool broken = false;         // the client that it redirects to has gone
  uint64_t redirect = 0;       // the client that is told instead; 0: this one
  unsigned redirect_home = 0;  // its shard
  uint64_t invalidations = 0;  // messages sent so far
  std::set<std::string, std::less<>> prefixes;
};

// The client that is told instead of this one, as CLIENT GETREDIR answers; -1 without tracking.
inline int64_t redirect_of(const ClientState& client) {
  return client.tracking == nullptr ? -1 : static_cast<int64_t>(client.tracking->redirect);
}

inline uint64_t invalidations_of(const ClientState& client) {
  return client.tracking == nullptr ? 0 : client.tracking->invalidations;
}

class Tracking {
 public:
  explicit Tracking(ShardEngine& engine) : engine_(engine) {}

  // For a client of this shard. `done` is called here when every change will be heard of.
  void start(ClientState& client, ClientTracking wanted, TrackingFeed::Done done);
  void stop(ClientState& client);

  // A tracking client's request has been sent.
  void sent(ClientState& client, const Request& request);
  // The same for each command of a transaction. REQUIRES: the reply to EXEC has its place in the
  // client's output, because this may send invalidations, which must follow that reply.
  void remember(const ClientState& client, const Request& request);
  // A blocking command has been answered. Invalidations do not wait for such a reply, so if the
  // client was sent any since it had `invalidations_before`, the keys of a read are invalidated
  // now.
  void replied_late(const ClientState& client, const Request& request,
                    uint64_t invalidations_before);

  void invalidate(const ChangedKeys& changed);
  // Forgets keys beyond tracking-table-max-keys.
  void forget_surplus();

  size_t clients() const { return clients_; }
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

  void invalidate_own(const ClientState& client, const Request& request);
  void invalidate(std::string_view name, uint64_t origin);
  void broadcast(const ChangedKeys& changed);
  void invalidate_all();
  // Without names: all keys are invalid.
  void tell(uint64_t client, Names names);
  // False if the client has gone.
  bool tell_instead(uint64_t client, Names names);
  void redirect_broken(uint64_t client);
  // Null if it has gone or tracks nothing.
  const ClientState* find(uint64_t client) const;

  ShardEngine& engine_;
  size_t clients_ = 0;
  // By the key's name, whatever its database. A client that stops is left in it.
  std::unordered_map<std::string, Ids, Hash, std::equal_to<>> readers_;
  size_t readers_count_ = 0;
  std::map<std::string, Ids, std::less<>> prefixes_;
};

}  // namespace quorate::redis
