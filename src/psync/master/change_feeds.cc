#include "quorate/psync/master/change_feeds.h"

#include <algorithm>
#include <utility>

#include "quorate/engine/shard_engine.h"
#include "quorate/object/codec.h"
#include "quorate/psync/master/change_sources.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kLongPollUs = 200'000;  // The longest time that a response waits for changes.
// A subscriber expires after this time without a request.
constexpr uint64_t kSubscriberExpiryUs = 10'000'000;
constexpr uint8_t kPiecesPaused = 2, kKeysFollow = 4;
constexpr uint8_t kCopying = 1, kMovedKeysFollow = 2;

std::optional<uint16_t> read_database(object::ByteReader& in, unsigned databases) {
  const uint64_t db = in.varint();
  if (!in.ok() || db >= databases) return std::nullopt;
  return static_cast<uint16_t>(db);
}

std::optional<std::vector<uint16_t>> read_databases(object::ByteReader& in, unsigned databases) {
  std::vector<uint16_t> all;
  for (uint64_t left = in.varint(); left > 0; --left) {
    const auto db = read_database(in, databases);
    if (!db) return std::nullopt;
    all.push_back(*db);
  }
  return in.ok() ? std::optional(std::move(all)) : std::nullopt;
}

void write_databases(object::ByteWriter& out, const std::vector<uint16_t>& databases) {
  out.varint(databases.size());
  for (const uint16_t db : databases) out.varint(db);
}

}  // namespace

// ---- messages

std::string ChangesRequest::encode() const {
  std::string bytes;
  object::ByteWriter out(bytes);
  out.fixed64(number);
  const uint8_t paused = pieces_paused ? kPiecesPaused : 0;
  const uint8_t state = copying ? 1 : paused;
  out.byte(keys.empty() ? state : static_cast<uint8_t>(state + kKeysFollow));
  write_databases(out, all);
  if (!keys.empty()) out.varint(keys.size());
  for (const auto& [location, name] : keys) {
    out.varint(location);
    out.sized(name);
  }
  if (slots) slots->encode(bytes);
  return bytes;
}

std::optional<ChangesRequest> ChangesRequest::decode(std::string_view bytes, unsigned databases) {
  object::ByteReader in(bytes);
  ChangesRequest request;
  request.number = in.fixed64();
  const uint8_t flags = in.byte();
  const int state = flags & ~kKeysFollow;
  request.pieces_paused = state == kPiecesPaused;
  request.copying = state != 0 && !request.pieces_paused;
  auto all = read_databases(in, databases);
  if (!all) return std::nullopt;
  request.all = *std::move(all);
  for (uint64_t left = (flags & kKeysFollow) != 0 ? in.varint() : 0; left > 0; --left) {
    const uint64_t location = in.varint();
    if (!in.ok() || object::database_at(location) >= databases) return std::nullopt;
    request.keys.emplace_back(location, in.sized());
  }
  if (in.finished()) return request;
  request.slots = object::SlotSet::decode(in);
  return request.slots && in.finished() ? std::optional(std::move(request)) : std::nullopt;
}

std::string ChangesResponse::encode() const {
  std::string bytes;
  object::ByteWriter out(bytes);
  out.byte(lost ? 1 : 0);
  const bool has_moved_keys = batch && !batch->moved.empty();
  out.byte((copying ? kCopying : 0) | (has_moved_keys ? kMovedKeysFollow : 0));
  if (!batch) return bytes;
  write_databases(out, batch->flushed);
  if (has_moved_keys) out.varint(batch->moved.size());
  for (const std::string& name : batch->moved) out.sized(name);
  for (const auto& [db, commands] : batch->parts) {
    out.varint(db);
    out.varint(commands.count);
    out.sized(commands.text);
    out.sized(commands.newer);
  }
  return bytes;
}

std::optional<ChangesResponse> ChangesResponse::decode(std::string_view bytes, unsigned databases) {
  object::ByteReader in(bytes);
  ChangesResponse response;
  response.lost = in.byte() != 0;
  const uint8_t flags = in.byte();
  response.copying = (flags & kCopying) != 0;
  if (!in.ok()) return std::nullopt;
  if (in.finished()) return response;
  auto flushed = read_databases(in, databases);
  if (!flushed) return std::nullopt;
  response.batch.emplace().flushed = *std::move(flushed);
  for (uint64_t left = (flags & kMovedKeysFollow) != 0 ? in.count(1) : 0; left > 0; --left) {
    response.batch->moved.emplace_back(in.sized());
  }
  while (!in.finished()) {
    const auto db = read_database(in, databases);
    if (!db) return std::nullopt;
    KeyCommands commands;
    commands.count = in.varint();
    commands.text = in.sized();
    commands.newer = in.sized();
    if (!in.ok()) return std::nullopt;
    response.batch->parts.push_back({*db, std::move(commands)});
  }
  return response;
}

// ---- local subscribers

ChangeFeeds::ChangeFeeds(ShardEngine& engine) : engine_(engine) {}

// Each ShardChanges calls remove() from its destructor, so they must be destroyed first.
ChangeFeeds::~ChangeFeeds() {
  sources = nullptr;
  subscribers_.clear();
}

void ChangeFeeds::add(ShardChanges& changes) {
  changes_.push_back(&changes);
  engine_.store().subscribe(storage::StoreEvent::write, *this);
}

void ChangeFeeds::remove(ShardChanges& changes) {
  std::erase(changes_, &changes);
  if (changes_.empty()) engine_.store().unsubscribe(storage::StoreEvent::write, *this);
}

void ChangeFeeds::will_write(storage::RecordType type, const object::Key& key,
                             std::string_view element) {
  for (ShardChanges* const each : changes_) each->on_write(type, key, element);
}

StreamLag ChangeFeeds::flush(const std::optional<object::NodeId>& node) {
  if (!node) return sources == nullptr ? StreamLag::large : sources->flush();
  const auto at = subscribers_.find(*node);
  return at == subscribers_.end() ? StreamLag::large : at->second.changes->flush();
}

// ---- subscribers on other nodes

void ChangeFeeds::serve(cluster::PeerCalls& calls) {
  calls.serve(cluster::PeerService::change_feed,
              [this](const object::NodeId& from, std::string_view bytes, Reply reply) {
                auto request = ChangesRequest::decode(bytes, engine_.settings().databases);
                if (request) on_request(from, *std::move(request), reply);
              });
}

void ChangeFeeds::on_request(const object::NodeId& from, ChangesRequest request, Reply reply) {
  Subscriber& subscriber = subscribers_[from];
  if (request.slots) {
    subscriber = {};
    subscriber.number = request.number;
    subscriber.changes = std::make_unique<ShardChanges>(
        engine_, *request.slots, [this, from](ShardChanges::Batch batch) {
          subscribers_.at(from).batch = std::move(batch);
          respond(from);
        });
  }
  bool lost = subscriber.changes == nullptr || subscriber.number != request.number;
  for (const uint16_t db : request.all) lost = lost || !subscriber.changes->note_all(db);
  if (lost) {
    subscribers_.erase(from);
    return reply(ChangesResponse{.lost = true}.encode());
  }
  ShardChanges& changes = *subscriber.changes;
  for (const auto& [location, name] : request.keys) {
    changes.note_whole(object::Key::at(location, name, engine_.hash_seed()));
  }
  const bool toggled = changes.copying() != request.copying;
  if (toggled) {
    if (request.copying) {
      changes.begin_full_sync();
    } else {
      changes.end_full_sync();
    }
  }
  changes.pause_pieces(request.pieces_paused);
  if (std::exchange(subscriber.sent, false)) changes.acknowledge_batch();
  subscriber.reply = reply;
  if (toggled || subscriber.batch) return respond(from);
  subscriber.timer = engine_.loop().start_timer(kLongPollUs, 0, [this, from] { respond(from); });
}

void ChangeFeeds::respond(const object::NodeId& to) {
  Subscriber& subscriber = subscribers_.at(to);
  if (!subscriber.reply) return;
  ChangesResponse response{.copying = subscriber.changes->copying()};
  response.batch = std::exchange(subscriber.batch, std::nullopt);
  response.lost = response.batch && response.batch->lost;
  subscriber.sent = response.batch.has_value();
  const Reply reply = *std::exchange(subscriber.reply, std::nullopt);
  reply(response.encode());
  // This may run inside the timer's callback, so the timer is destroyed later.
  engine_.loop().post([old = std::move(subscriber.timer)] {});
  subscriber.timer = engine_.loop().start_timer(kSubscriberExpiryUs, 0, [this, to] {
    engine_.loop().post([this, to] {
      const auto at = subscribers_.find(to);
      if (at != subscribers_.end() && !at->second.reply) subscribers_.erase(at);
    });
  });
}

}  // namespace quorate::redis
