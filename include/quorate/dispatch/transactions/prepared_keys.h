// PreparedKeys tells a transaction coordinator which keys its transaction has created, removed or
// replaced so far (keyspace_read.h). It asks each participant with PeerService::transaction_keys.
//
// Thread: the origin's. list_prepared_keys() and PreparedView belong to the participant's.
#pragma once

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

#include "quorate/dispatch/routing/destination.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/runtime/async.h"

namespace quorate::redis {

struct PreparedKey {
  struct Version {
    storage::ElementType type{};
    uint64_t expiry_ms = 0;  // 0 means never.
    void fields(this auto& self, auto& io) { io(self.type, self.expiry_ms); }
  };

  std::optional<Version> committed;  // what other clients see
  std::optional<Version> prepared;   // what the transaction sees
};

class PreparedKeys {
 public:
  using ByName = std::map<std::string, PreparedKey, std::less<>>;

  // Fetches the keys of the participant's changes, except for the first `listed` changes, and
  // returns how many are listed now. It returns nothing if the participant has lost the
  // transaction, or does not respond.
  runtime::Async<std::optional<uint64_t>> fetch(DispatchEnv& origin, Destination participant,
                                                uint64_t transaction_id, uint64_t listed);
  const ByName& of(uint16_t db) { return by_database_[db]; }
  // Forgets the keys, but not the flushes.
  void forget() { by_database_.clear(); }
  // Records that the transaction has flushed these databases, which hides their committed keys.
  void note_flushed(const std::vector<uint16_t>& databases) { flushed_.insert_range(databases); }
  bool has_flushed() const { return !flushed_.empty(); }
  bool has_flushed(uint16_t db) const { return flushed_.contains(db); }

 private:
  std::map<uint16_t, ByName> by_database_;
  std::set<uint16_t> flushed_;
};

struct TransactionBranch;

// PreparedView lets a command over all keys of a shard read one database as a transaction sees it.
class PreparedView {
 public:
  using SlotAndName = std::pair<uint16_t, std::string>;

  // If the transaction has no branch on the shard, the view shows the committed keys.
  PreparedView(DispatchEnv& env, uint64_t transaction_id, uint16_t db);

  const std::set<SlotAndName>& changed_keys() const { return changed_; }
  // Calls `read`, during which the key has the value that the transaction sees. `read` is not
  // called for a key that the transaction's flush has removed.
  void read(const SlotAndName& key, const std::function<void()>& read) const;

 private:
  const std::shared_ptr<TransactionBranch> branch_;
  const uint16_t db_;
  std::set<SlotAndName> changed_;
};

// Serves a request of PreparedKeys::fetch(): lists the keys that the transaction has changed here.
std::string list_prepared_keys(DispatchEnv& env, std::string_view request);

}  // namespace quorate::redis
