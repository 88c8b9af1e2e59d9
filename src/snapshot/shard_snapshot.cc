#include "snapshot/shard_snapshot.h"

#include <algorithm>
#include <functional>

#include "quorate/dispatch/transactions/key_lock.h"
#include "quorate/engine/own_key.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/rdb/rdb_file.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/mutants.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kKeysPerScan = 512;
constexpr size_t kLoadsInFlightMax = 32;
constexpr uint64_t kGraphWaitUs = 50'000;
// These limit what a flush copies, and so how long it blocks the shard.
constexpr size_t kFlushedKeysMax = 16'384;
constexpr size_t kFlushedBytesMax = size_t{8} << 20;

constexpr const char* kKeysFlushed = "a database was flushed";

// Whether the key is a hash whose fields have all expired. An RDB file has no empty collections.
bool has_only_expired_elements(coordinator::KeySpace& space, const coordinator::KeyRef& key) {
  const storage::Collection* const elements = key.entry->collection();
  if (elements == nullptr || elements->next_expiry_ms() > space.due_ms()) return false;
  bool all = true;
  elements->visit([&](const storage::ElementView& element) {
    all = element.state.expiry_ms != 0 && element.state.expiry_ms <= space.due_ms();
    return all;
  });
  return all;
}

}  // namespace

ShardSnapshot::ShardSnapshot(ShardEnv& env, const SnapshotRequest& plan,
                             SnapshotParticipant::DetailsOmitted details_omitted)
    : env_(env),
      store_(env.store()),
      slots_(plan.is_for_restore_point() ? object::SlotSet() : plan.read),
      watched_(plan.led_slots),
      for_replica_(plan.for_replica),
      origin_(plan.origin),
      details_omitted_(std::move(details_omitted)) {
  watched_.add(plan.read);
  store_.subscribe(storage::StoreEvent::write, *this);
  store_.subscribe(storage::StoreEvent::loss, *this);
}

ShardSnapshot::~ShardSnapshot() {
  store_.unsubscribe(storage::StoreEvent::write, *this);
  store_.unsubscribe(storage::StoreEvent::loss, *this);
}

// ---- copy-on-write

void ShardSnapshot::will_write(storage::RecordType type, const object::Key& key,
                               std::string_view element) {
  using storage::RecordType;
  const bool of_slot = type == RecordType::flush || type == RecordType::dropped;
  if (!watched_.contains(key.slot) || !(of_slot || storage::writes_key(type))) return;
  ++writes_;
  if (failure_ || !slots_.contains(key.slot)) return;
  if (runtime::mutant(runtime::Mutant::snapshot_without_copies)) return;
  if (type == RecordType::dropped) return fail(Kind::unavailable, "slots have moved");
  try {
    if (of_slot) {
      will_flush(key.db, key.slot);
    } else {
      will_write_key(key, element);
    }
  } catch (const storage::UnreadableSegment& error) {
    fail(Kind::failed, error.what());
  }
}

// The snapshot of a large collection may rely on a replacement that has not taken place after all.
void ShardSnapshot::undone(const object::Key& key) {
  const auto at = large_.find({place_of(key), std::string(key.name)});
  if (failure_ || at == large_.end() || !at->second->elements().is_replaced()) return;
  fail(Kind::unavailable, "the replacement of a large collection was undone");
}

// A prepared removal is rolled back, and will_write() is not called for it.
void ShardSnapshot::will_lose(const object::Key& key, storage::Loss loss) {
  if (store_.preparer().is_preparing() || !watched_.contains(key.slot)) return;
  if (loss != storage::Loss::fields) {
    ++losses_;
  } else if (!failure_ && slots_.contains(key.slot)) {
    capture(key);  // When will_write() is called, the hash no longer knows that fields are due.
  }
}

void ShardSnapshot::will_write_key(const object::Key& key, std::string_view element) {
  capture(key);
  if (large_.empty()) return;
  const auto at = large_.find({place_of(key), std::string(key.name)});
  if (at == large_.end()) return;
  storage::CollectionSnapshot& elements = at->second->elements();
  const bool kept =
      element.empty() ? elements.will_replace() : elements.will_write_element(element);
  if (!kept) fail(Kind::unavailable, "a large collection was removed or replaced");
}

void ShardSnapshot::will_flush(uint16_t db, uint16_t slot) {
  const Place begin{db, slot_begin(slot)}, end{db, slot_begin(slot + 1u)};
  const auto capture_entry = [&](uint64_t hash, const storage::Entry* entry) {
    capture({entry->key(), hash, slot, db});
    return ++flushed_keys_ <= kFlushedKeysMax && page_bytes_ <= kFlushedBytesMax;
  };
  if (passed_ < end && (store_.table().counts(db, slot).cold != 0 ||
                        !store_.table().visit_slot(db, slot, 0, capture_entry))) {
    return fail(Kind::unavailable, kKeysFlushed);
  }
  for (auto at = large_.lower_bound({begin, {}}); at != large_.end() && at->first.first < end;
       ++at) {
    if (!at->second->elements().will_replace()) return fail(Kind::unavailable, kKeysFlushed);
  }
}

// Adds the key's current value to the snapshot, unless the key was captured before. REQUIRES: the
// key is in memory or does not exist.
void ShardSnapshot::capture(const object::Key& key) {
  if (place_of(key) < passed_ || is_own_key(key.name)) return;
  const auto [id, is_new] = captured_.emplace(place_of(key), key.name);
  coordinator::KeySpace& space = env_.scheduler().keys();
  coordinator::KeyRef ref{key, store_.find(key), true};
  if (!is_new || ref.entry == nullptr || !ref.entry->live_at(space.due_ms())) return;
  if (is_empty_array(space, ref)) return;

  const RdbOps& rdb = env_.commands().types().of(ref.type()).rdb;
  const bool large = is_dumped_in_pieces(space, ref);
  const RdbEncoding own = large ? rdb.encoding_of_pieces(space, ref) : rdb.encoding(space, ref);
  const std::optional<RdbEncoding> chosen =
      for_replica_ ? rdb.rdb9_encoding : origin_.encoding_for(own);
  if (!chosen) {
    return fail(Kind::failed,
                "the key " + redacted(quoted(key.name)) + " has a type that Valkey lacks");
  }
  const RdbEncoding encoding = *chosen;
  if (for_replica_ && encoding != own) details_omitted_(key);
  if (!large && has_only_expired_elements(space, ref)) return;
  needed_version_ = std::max(needed_version_, oldest_version_with(encoding));
  if (large) {
    const auto at = large_.try_emplace(*id).first;
    ref.key.name = at->first.second;
    at->second = std::make_unique<LargeKeyDump>(env_, ref, encoding);
    return;
  }
  RdbOutput output;
  begin_key(output, {.name = id->second, .encoding = encoding, .expiry_ms = ref.expiry_ms()});
  rdb.write(output, space, ref, encoding);
  page_bytes_ += output.size();
  std::deque<std::string>& pages = pages_[key.db];
  if (pages.empty() || std::max(pages.back().size(), output.size()) >= piece_bytes(env_)) {
    pages.push_back(output.take());
  } else {
    pages.back() += output.take();
  }
}

// The RDB value of a vector set has its graph. Building that at once would block the shard.
void ShardSnapshot::capture_or_postpone(const repair::KeyName& name) {
  const object::Key key = name.key(env_.hash_seed());
  const coordinator::KeyRef ref{key, store_.find(key), true};
  coordinator::VectorGraphs* const graphs = env_.scheduler().keys().vector_graphs();
  const bool is_set =
      storage::is_visible(ref.entry) && ref.type() == storage::ElementType::vector_set;
  if (is_set && !captured_.contains({place_of(key), name.name}) && graphs->is_building(ref)) {
    postponed_.push_back(name);
  } else {
    capture(key);
  }
}

void ShardSnapshot::fail(Kind kind, std::string reason) {
  // Other replicas repair a damaged slot, so a later snapshot can succeed.
  if (env_.clustered() && !store_.damage().all().empty()) kind = Kind::unavailable;
  if (!failure_) failure_ = SnapshotResponse{kind, std::move(reason)};
}

// ---- reading

runtime::Async<SnapshotResponse> ShardSnapshot::read() {
  if (std::exchange(is_read_in_progress_, true)) {
    co_return SnapshotResponse{Kind::failed, "an earlier read of the snapshot has not ended"};
  }
  flushed_keys_ = 0;
  SnapshotResponse response = co_await next_part();
  is_read_in_progress_ = false;
  co_return response;
}

// Large keys come before the scan, because their copies grow with every write.
runtime::Async<SnapshotResponse> ShardSnapshot::next_part() {
  while (!failure_) {
    const bool is_full = page_bytes_ >= piece_bytes(env_);
    if (reading_ == large_.end() && !is_full) reading_ = large_.begin();
    if (reading_ != large_.end()) {
      co_return co_await next_piece();
    }
    if (is_full || passed_.first == env_.settings().databases) co_return next_page();
    if (found_.empty() && !postponed_.empty()) {
      co_await capture_postponed();
      // An empty page keeps the reader from timing out.
      if (!failure_) co_return SnapshotResponse{Kind::keys, {}, passed_.first};
      break;
    }
    if (found_.empty()) {
      co_await scan();
    } else {
      co_await capture_found();
    }
  }
  co_return *failure_;
}

runtime::Async<void> ShardSnapshot::scan() {
  QUORATE_ASSERT(found_.empty());
  const unsigned databases = env_.settings().databases;
  passed_ = scanned_;
  while (passed_.first < databases &&
         (passed_.second == kWalkEnd || store_.keys(static_cast<uint16_t>(passed_.first)) == 0)) {
    passed_ = {passed_.first + 1, 0};
  }
  captured_.erase(captured_.begin(), captured_.lower_bound({passed_, {}}));
  if (passed_.first == databases) co_return;
  KeyWalk walk(env_,
               {.db = static_cast<uint16_t>(passed_.first),
                .from = passed_.second,
                .keys_max = kKeysPerScan,
                .slots = &slots_,
                .fails_on_damage = true},
               [this](Position position, std::string_view name, storage::ElementType) {
                 found_.push_back(
                     {static_cast<uint16_t>(passed_.first), std::string(name), slot_of(position)});
               });
  const runtime::Result<Position> reached = co_await walk.run();
  if (!reached) fail(Kind::failed, error_text(reached.error()));
  scanned_ = {passed_.first, reached.value_or(0)};
  co_await runtime::yield(env_.loop());
}

// A loaded key may leave memory again after its callback, so it is captured within that call.
runtime::Async<void> ShardSnapshot::capture_found() {
  using Loaded = std::pair<repair::KeyName, runtime::Status>;
  const runtime::Channel<Loaded> loads;
  size_t loading = 0;
  while (!found_.empty() && page_bytes_ < piece_bytes(env_) && loading < kLoadsInFlightMax) {
    const object::Key key = found_.back().key(env_.hash_seed());
    if (store_.needs_load(key)) {
      ++loading;
      store_.load(key, std::bind_front(loads.sender(), found_.back()));
    } else {
      capture_or_postpone(found_.back());
    }
    found_.pop_back();
  }
  for (; loading > 0; --loading) {
    const Loaded loaded = co_await loads;
    if (!loaded.second) fail(Kind::failed, error_text(loaded.second.error()));
    if (!failure_) capture_or_postpone(loaded.first);
  }
}

// A set that has left the memory meanwhile would do so again, so it waits no longer.
runtime::Async<void> ShardSnapshot::capture_postponed() {
  co_await runtime::delay(env_.loop(), kGraphWaitUs);
  const std::vector<repair::KeyName> names = std::exchange(postponed_, {});
  for (const repair::KeyName& name : names) {
    const object::Key key = name.key(env_.hash_seed());
    if (!store_.needs_load(key)) {
      capture_or_postpone(name);
      continue;
    }
    const runtime::Channel<runtime::Status> loaded;
    store_.load(key, loaded.sender());
    const runtime::Status status = co_await loaded;
    if (!status) fail(Kind::failed, error_text(status.error()));
    if (!failure_) capture(key);
  }
}

SnapshotResponse ShardSnapshot::next_page() {
  SnapshotResponse response{Kind::done, {}, static_cast<uint64_t>(needed_version_)};
  if (!pages_.empty()) {
    const auto fullest = std::ranges::max_element(pages_, {}, [](const auto& of) {
      return std::pair(of.second.size(), of.second.front().size());
    });
    response = {Kind::keys, std::move(fullest->second.front()), fullest->first};
    page_bytes_ -= response.bytes.size();
    fullest->second.pop_front();
    if (fullest->second.empty()) pages_.erase(fullest);
  }
  return response;
}

runtime::Async<SnapshotResponse> ShardSnapshot::next_piece() {
  LargeKeyDump& dump = *reading_->second;
  if (dump.elements().needs_load()) {
    const runtime::Channel<runtime::Status> loaded;
    store_.load(dump.key(), loaded.sender());
    const runtime::Status status = co_await loaded;
    if (!status) fail(Kind::failed, error_text(status.error()));
    if (failure_) co_return *failure_;
  }
  try {
    SnapshotResponse response = dump.next();
    if (dump.elements().at_end()) large_.erase(std::exchange(reading_, large_.end()));
    co_return response;
  } catch (const storage::UnreadableSegment& error) {
    fail(Kind::failed, error.what());
  }
  co_return *failure_;
}

}  // namespace quorate::redis
