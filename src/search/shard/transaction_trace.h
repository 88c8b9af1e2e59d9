// TransactionTrace records when a transaction over several shards or groups has last changed
// indexed keys of this shard. From the stamps of all shards, a search can tell in one round trip
// that it has seen no part of such a transaction (docs/internals/search.md, "Transactions").
//
// A stamp travels at the end of a part: mark fixed64, age_us fixed64. Thread: the shard's.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <optional>
#include <string>

#include "quorate/engine/shard_env.h"
#include "quorate/object/wire.h"

#include "search/index/definition.h"

namespace quorate::redis::search {

struct TransactionStamp {
  uint64_t mark = 0;             // It is drawn anew for each change.
  uint64_t age_us = UINT64_MAX;  // the time since that change

  void fields(this auto& self, auto& io) { io(wire::fixed(self.mark), wire::fixed(self.age_us)); }
  // Removes the stamp from the part. Returns nothing if the part is too short.
  static std::optional<TransactionStamp> take_from(std::string& part);
};

class TransactionTrace {
 public:
  explicit TransactionTrace(ShardEnv& env) : env_(env) {}

  // Call it before each write of an indexed key.
  void will_write(const object::Key& key);
  TransactionStamp stamp() const;
  // Whether a key of the index may have only some pieces of a large value.
  bool has_partial_value(const Definition& index) const;

 private:
  void note_change();
  runtime::Async<void> await_unlocking();

  ShardEnv& env_;
  uint64_t mark_ = 0;
  std::optional<uint64_t> changed_us_;
  // The keys that transactions of a lone node have changed and still lock, without their names.
  boost::unordered_flat_map<uint64_t, object::Key> locked_;
  bool is_awaiting_ = false;
};

}  // namespace quorate::redis::search
