#include "quorate/dispatch/transactions/prepared_keys.h"

#include <algorithm>
#include <boost/unordered/unordered_flat_set.hpp>
#include <vector>

#include "quorate/engine/dispatch_env.h"

#include "dispatch/transactions/step_requests.h"
#include "dispatch/transactions/transaction_branch.h"

namespace quorate::redis {
namespace {

constexpr size_t kListedChangesMax = 4096;  // in one response

std::optional<PreparedKey::Version> version_in(storage::ShardStore& store, const object::Key& key) {
  const storage::Entry* const entry = store.find(key);
  if (!storage::is_visible(entry)) return std::nullopt;
  return PreparedKey::Version{storage::type_of(entry->state()), entry->expiry_ms()};
}

struct KeysRequest {
  uint64_t transaction_id = 0;
  uint64_t listed = 0;  // the number of changes that earlier responses cover
  void fields(this auto& self, auto& io) { io(wire::fixed(self.transaction_id), self.listed); }
};

struct KeysResponse {
  struct Key : PreparedKey {
    uint16_t db = 0;
    std::string_view name;
    void fields(this auto& self, auto& io) {
      io(self.db, self.name, self.committed, self.prepared);
    }
  };
  uint64_t listed = 0;
  bool has_more = false;
  std::vector<Key> keys = {};
  void fields(this auto& self, auto& io) { io(self.listed, self.has_more, wire::rest(self.keys)); }
};

}  // namespace

runtime::Async<std::optional<uint64_t>> PreparedKeys::fetch(DispatchEnv& origin,
                                                            Destination participant,
                                                            uint64_t transaction_id,
                                                            uint64_t listed) {
  for (bool has_more = true; has_more;) {
    StepRequest request{participant, wire::encode(KeysRequest{transaction_id, listed}),
                        cluster::PeerService::transaction_keys};
    const StepResponse response = co_await call_step(origin, std::move(request));
    const auto page = wire::decode<KeysResponse>(response.body);
    if (response.outcome != TransactionParticipant::Outcome::done || !page ||
        (page->has_more && page->listed <= listed)) {
      co_return std::nullopt;
    }
    listed = page->listed;
    has_more = page->has_more;
    for (const KeysResponse::Key& key : page->keys) {
      by_database_[key.db][std::string(key.name)] = {
          has_flushed(key.db) ? std::nullopt : key.committed, key.prepared};
    }
  }
  co_return listed;
}

PreparedView::PreparedView(DispatchEnv& env, uint64_t transaction_id, uint16_t db)
    : branch_(transaction_id == 0 ? nullptr : env.participant().find_branch(transaction_id)),
      db_(db) {
  if (branch_ == nullptr) return;
  for (const object::OwnedChange& of : branch_->prepared.all()) {
    if (of.change.db == db) changed_.emplace(of.change.slot, of.key);
  }
}

// If this shard has aborted the transaction, `read` sees the committed value. That is harmless,
// because the transaction then discards what it reads.
void PreparedView::read(const SlotAndName& key, const std::function<void()>& read) const {
  if (branch_ == nullptr || branch_->ended) return read();
  if (!changed_.contains(key)) {
    if (!branch_->prepared.has_flushed(db_)) read();
    return;
  }
  branch_->prepared.begin();
  read();
  branch_->prepared.end();
}

std::string list_prepared_keys(DispatchEnv& env, std::string_view bytes) {
  const auto [transaction_id, begin] = wire::decode<KeysRequest>(bytes).value_or(KeysRequest());
  const auto branch = env.participant().find_branch(transaction_id);
  if (branch == nullptr || begin > branch->prepared.all().size()) return {};

  storage::ShardStore& store = env.store();
  const size_t changes = branch->prepared.all().size();
  const size_t end = std::min(changes, begin + kListedChangesMax);
  std::vector<std::pair<object::Key, std::optional<PreparedKey::Version>>> keys;
  boost::unordered_flat_set<uint64_t> known;
  const auto list = [&](const object::Key& key) {
    if (known.insert(key.id()).second) keys.emplace_back(key, version_in(store, key));
  };
  for (size_t i = begin; i < end; ++i) {
    const object::Change& change = branch->prepared.all()[i].change;
    list(object::Key::in_slot(change.slot, change.key, change.db, env.hash_seed()));
  }
  for (const ValueSpill& spill : branch->spills)
    list(spill.key());  // The changes of a large value are not in `prepared.all()`.
  KeysResponse response{end, end < changes};
  branch->prepared.begin();
  for (const auto& [key, committed] : keys) {
    store.preparer().use(key);
    response.keys.push_back({{committed, version_in(store, key)}, key.db, key.name});
  }
  branch->prepared.end();
  return wire::encode(std::pair(TransactionParticipant::Outcome::done, std::move(response)));
}

}  // namespace quorate::redis
