#include "quorate/psync/master/change_feeds.h"

#include <algorithm>
#include <utility>

#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/object/codec.h"
#include "quorate/psync/master/change_sources.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kNewsWithinUs = 200'000;         // an answer waits so long for news
constexpr uint64_t kAskerForgottenUs = 10'000'000;  // a node that asks no more
constexpr uint8_t kPiecesPaused = 2;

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
  out.byte(copying ? 1 : paused);
  write_databases(out, all);
  if (slots) slots->encode(bytes);
  return bytes;
}

std::optional<ChangesRequest> ChangesRequest::decode(std::string_view bytes, unsigned databases) {
  object::ByteReader in(bytes);
  ChangesRequest question;
  question.number = in.fixed64();
  const uint8_t state = in.byte();
  question.pieces_paused = state == kPiecesPaused;
  question.copying = state != 0 && !question.pieces_paused;
  auto all = read_databases(in, databases);
  if (!all) return std::nullopt;
  question.all = *std::move(all);
  if (in.finished()) return question;
  question.slots = object::SlotSet::decode(in);
  return question.slots && in.finished() ? std::optional(std::move(question)) : std::nullopt;
}

std::string ChangesResponse::encode() const {
  std::string bytes;
  object::ByteWriter out(bytes);
  out.byte(lost ? 1 : 0);
  out.byte(copying ? 1 : 0);
  if (!batch) return bytes;
  write_databases(out, batch->flushed);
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
  ChangesResponse answer;
  answer.lost = in.byte() != 0;
  answer.copying = in.byte() != 0;
  if (!in.ok()) return std::nullopt;
  if (in.finished()) return answer;
  auto flushed = read_databases(in, databases);
  if (!flushed) return std::nullopt;
  answer.batch.emplace().flushed = *std::move(flushed);
  while (!in.finished()) {
    const auto db = read_database(in, databases);
    if (!db) return std::nullopt;
    KeyCommands commands;
    commands.count = in.varint();
    commands.text = in.sized();
    commands.newer = in.sized();
    if (!in.ok()) return std::nullopt;
    answer.batch->parts.push_back({*db, std::move(commands)});
  }
  return answer;
}

// ---- who hears of changes

ChangeFeeds::ChangeFeeds(ShardEngine& engine) : engine_(engine) {}

// They say that they end.
ChangeFeeds::~ChangeFeeds() {
  sources = nullptr;
  askers_.clear();
}

void ChangeFeeds::add(ShardChanges& changes) {
  changes_.push_back(&changes);
  engine_.store().tell_of_writes(
      [this](storage::RecordType type, const object::Key& key, std::string_view element) {
        for (ShardChanges* const each : changes_) each->hear(type, key, element);
      });
}

void ChangeFeeds::remove(ShardChanges& changes) {
  std::erase(changes_, &changes);
  if (changes_.empty()) engine_.store().tell_of_writes(nullptr);
}

// ---- other nodes

void ChangeFeeds::serve(cluster::PeerCalls& calls) {
  calls.serve(cluster::PeerService::change_feed,
              [this](const object::NodeId& from, std::string_view bytes, Reply reply) {
                auto question = ChangesRequest::decode(bytes, engine_.settings().databases);
                if (question) asked(from, *std::move(question), reply);
              });
}

void ChangeFeeds::asked(const object::NodeId& from, ChangesRequest question, Reply reply) {
  Asker& asker = askers_[from];
  if (question.slots) {
    asker = {};
    asker.number = question.number;
    asker.changes = std::make_unique<ShardChanges>(engine_, *question.slots,
                                                   [this, from](ShardChanges::Batch batch) {
                                                     askers_.at(from).batch = std::move(batch);
                                                     answer(from);
                                                   });
  }
  bool lost = asker.changes == nullptr || asker.number != question.number;
  for (const uint16_t db : question.all) lost = lost || !asker.changes->note_all(db);
  if (lost) {
    askers_.erase(from);
    return reply(ChangesResponse{.lost = true}.encode());
  }
  ShardChanges& changes = *asker.changes;
  const bool turned = changes.copying() != question.copying;
  if (turned) question.copying ? changes.begin_copy() : changes.end_copy();
  changes.pause_pieces(question.pieces_paused);
  if (std::exchange(asker.sent, false)) changes.taken();
  asker.reply = reply;
  if (turned || asker.batch) return answer(from);
  asker.timer = engine_.loop().start_timer(kNewsWithinUs, 0, [this, from] { answer(from); });
}

void ChangeFeeds::answer(const object::NodeId& to) {
  Asker& asker = askers_.at(to);
  if (!asker.reply) return;
  ChangesResponse answer{.copying = asker.changes->copying()};
  answer.batch = std::exchange(asker.batch, std::nullopt);
  answer.lost = answer.batch && answer.batch->lost;
  asker.sent = answer.batch.has_value();
  const Reply reply = *std::exchange(asker.reply, std::nullopt);
  reply(answer.encode());
  // The timer may be what calls.
  engine_.loop().post([old = std::move(asker.timer)] {});
  asker.timer = engine_.loop().start_timer(kAskerForgottenUs, 0, [this, to] {
    engine_.loop().post([this, to] {
      const auto at = askers_.find(to);
      if (at != askers_.end() && !at->second.reply) askers_.erase(at);
    });
  });
}

}  // namespace quorate::redis
