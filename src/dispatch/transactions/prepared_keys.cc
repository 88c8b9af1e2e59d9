#include "quorate/dispatch/transactions/prepared_keys.h"

#include <algorithm>
#include <boost/unordered/unordered_flat_set.hpp>
#include <vector>

#include "quorate/object/codec.h"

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

void encode_version(const std::optional<PreparedKey::Version>& version, object::ByteWriter& out) {
  if (!version) return out.byte(0);
  out.byte(std::to_underlying(version->type) + 1);
  out.varint(version->expiry_ms);
}

std::optional<PreparedKey::Version> decode_version(object::ByteReader& in) {
  const uint8_t type = in.byte();
  if (type == 0) return std::nullopt;
  return PreparedKey::Version{static_cast<storage::ElementType>(type - 1), in.varint()};
}

}  // namespace

runtime::Async<std::optional<uint64_t>> PreparedKeys::fetch(ShardEngine& origin,
                                                            Destination participant,
                                                            uint64_t transaction_id,
                                                            uint64_t listed) {
  for (bool has_more = true; has_more;) {
    StepRequest request{participant, {}, cluster::PeerService::transaction_keys};
    object::ByteWriter out(request.body);
    out.fixed64(transaction_id);
    out.varint(listed);
    runtime::Async<StepResponse> listing = call_step(origin, std::move(request));
    const StepResponse response = co_await listing;
    if (response.outcome != TransactionParticipant::Outcome::done) co_return std::nullopt;
    object::ByteReader in(response.body);
    const uint64_t before = std::exchange(listed, in.varint());
    has_more = in.byte() != 0;
    while (in.ok() && !in.finished()) {
      const auto db = static_cast<uint16_t>(in.varint());
      PreparedKey& key = by_database_[db][std::string(in.sized())];
      key = {decode_version(in), decode_version(in)};
      if (has_flushed(db)) key.committed.reset();
    }
    if (!in.ok() || (has_more && listed <= before)) co_return std::nullopt;
  }
  co_return listed;
}

PreparedView::PreparedView(ShardEngine& engine, uint64_t transaction_id, uint16_t db)
    : branch_(transaction_id == 0 ? nullptr : engine.participant().find_branch(transaction_id)),
      db_(db) {
  if (branch_ == nullptr) return;
  for (const object::OwnedChange& of : branch_->prepared.all()) {
    if (of.change.db == db) changed_.emplace(of.change.slot, of.key);
  }
}

// An aborted branch has released its keys. The transaction discards whatever it reads then.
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

std::string list_prepared_keys(ShardEngine& engine, std::string_view request) {
  object::ByteReader in(request);
  const auto branch = engine.participant().find_branch(in.fixed64());
  const uint64_t begin = in.varint();
  if (!in.finished() || branch == nullptr || begin > branch->prepared.all().size()) return {};

  storage::ShardStore& store = engine.store();
  const size_t changes = branch->prepared.all().size();
  const size_t end = std::min(changes, begin + kListedChangesMax);
  std::vector<std::pair<object::Key, PreparedKey>> keys;
  boost::unordered_flat_set<uint64_t> known;
  const auto list = [&](const object::Key& key) {
    if (known.insert(key.id()).second) keys.push_back({key, {version_in(store, key), {}}});
  };
  for (size_t i = begin; i < end; ++i) {
    const object::Change& change = branch->prepared.all()[i].change;
    list(object::Key::in_slot(change.slot, change.key, change.db, engine.hash_seed()));
  }
  for (const ValueSpill& spill : branch->spills)
    list(spill.key());  // Its changes are not recorded.
  branch->prepared.begin();
  for (auto& [key, versions] : keys) {
    store.preparer().use(key);
    versions.prepared = version_in(store, key);
  }
  branch->prepared.end();

  std::string response;
  object::ByteWriter out(response);
  out.byte(std::to_underlying(TransactionParticipant::Outcome::done));
  out.varint(end);
  out.byte(end < changes ? 1 : 0);
  for (const auto& [key, versions] : keys) {
    out.varint(key.db);
    out.sized(key.name);
    encode_version(versions.committed, out);
    encode_version(versions.prepared, out);
  }
  return response;
}

}  // namespace quorate::redis
