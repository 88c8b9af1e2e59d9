#include "quorate/psync/master/change_feeds.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "quorate/engine/shard_env.h"
#include "quorate/psync/master/change_sources.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kLongPollUs = 200'000;  // The longest time that a response waits for changes.
// A subscriber expires after this time without a request.
constexpr uint64_t kSubscriberExpiryUs = 10'000'000;

}  // namespace

bool ChangesRequest::names_only(unsigned databases) const {
  const auto exists = [databases](uint64_t location) {
    return object::database_at(location) < databases;
  };
  return std::ranges::all_of(all, exists) && std::ranges::all_of(keys | std::views::keys, exists);
}

bool ChangesResponse::names_only(unsigned databases) const {
  const auto exists = [databases](uint16_t db) { return db < databases; };
  return !batch || (std::ranges::all_of(batch->flushed, exists) &&
                    std::ranges::all_of(batch->parts, exists, &ShardChanges::Part::db));
}

// ---- local subscribers

ChangeFeeds::ChangeFeeds(ShardEnv& env) : env_(env) {}

// Each ShardChanges calls remove() from its destructor, so they must be destroyed first.
ChangeFeeds::~ChangeFeeds() {
  sources = nullptr;
  subscribers_.clear();
}

void ChangeFeeds::add(ShardChanges& changes) {
  changes_.push_back(&changes);
  env_.store().subscribe(storage::StoreEvent::write, *this);
}

void ChangeFeeds::remove(ShardChanges& changes) {
  std::erase(changes_, &changes);
  if (changes_.empty()) env_.store().unsubscribe(storage::StoreEvent::write, *this);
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
  calls.serve<ChangesRequest>(
      [this](const object::NodeId& from, ChangesRequest request, Reply reply) {
        if (!request.names_only(env_.settings().databases)) return reply.refuse();
        on_request(from, std::move(request), reply);
      });
}

void ChangeFeeds::on_request(const object::NodeId& from, ChangesRequest request, Reply reply) {
  Subscriber& subscriber = subscribers_[from];
  if (request.slots) {
    subscriber = {};
    subscriber.number = request.number;
    subscriber.changes = std::make_unique<ShardChanges>(
        env_, *this, *request.slots, [this, from](ShardChanges::Batch batch) {
          subscribers_.at(from).batch = std::move(batch);
          respond(from);
        });
  }
  bool lost = subscriber.changes == nullptr || subscriber.number != request.number;
  for (const uint16_t db : request.all) lost = lost || !subscriber.changes->note_all(db);
  if (lost) {
    subscribers_.erase(from);
    return reply({.lost = true});
  }
  ShardChanges& changes = *subscriber.changes;
  for (const auto& [location, name] : request.keys) {
    changes.note_whole(object::Key::at(location, name, env_.hash_seed()));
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
  subscriber.timer = env_.loop().start_timer(kLongPollUs, 0, [this, from] { respond(from); });
}

void ChangeFeeds::respond(const object::NodeId& to) {
  Subscriber& subscriber = subscribers_.at(to);
  if (!subscriber.reply) return;
  ChangesResponse response{.copying = subscriber.changes->copying()};
  response.batch = std::exchange(subscriber.batch, std::nullopt);
  response.lost = response.batch && response.batch->lost;
  subscriber.sent = response.batch.has_value();
  const Reply reply = *std::exchange(subscriber.reply, std::nullopt);
  reply(response);
  // This may run inside the timer's callback, so the timer is destroyed later.
  env_.loop().post([old = std::move(subscriber.timer)] {});
  subscriber.timer = env_.loop().start_timer(kSubscriberExpiryUs, 0, [this, to] {
    env_.loop().post([this, to] {
      const auto at = subscribers_.find(to);
      if (at != subscribers_.end() && !at->second.reply) subscribers_.erase(at);
    });
  });
}

}  // namespace quorate::redis
