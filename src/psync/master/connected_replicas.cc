#include "quorate/psync/master/connected_replicas.h"

#include <algorithm>
#include <span>
#include <spdlog/spdlog.h>
#include <utility>

#include "quorate/dispatch/session/session_table.h"

namespace quorate::redis {

bool FilePieces::operator()(OutputBuffer& out) {
  constexpr size_t kPieceBytes = size_t{256} << 10;
  const auto read = file_->read_at(offset_, std::span(out.reserve(kPieceBytes), kPieceBytes));
  const size_t size = read.value_or(0);
  out.commit(size);
  offset_ += size;
  if (size != 0 && offset_ != bytes_) return true;
  sent_(offset_ == bytes_);
  return false;
}

void ConnectedReplicas::with_session(uint64_t client, unsigned shard,
                                     std::function<void(Session&)> work) {
  ShardEngine& home = engine_.engine(shard);
  home.loop().post([&home, client, work = std::move(work)] {
    if (const auto session = home.sessions().find(client)) work(*session);
  });
}

void ConnectedReplicas::add(const NewReader& reader) {
  readers_.insert_or_assign(
      reader.client, Reader{.shard = reader.shard, .address = reader.address, .port = reader.port});
}

void ConnectedReplicas::close(uint64_t client) {
  const auto at = readers_.find(client);
  if (at == readers_.end()) return;
  with_session(client, at->second.shard, [](Session& session) { session.close(); });
  readers_.erase(at);
}

void ConnectedReplicas::close_all() {
  while (!readers_.empty()) close(readers_.begin()->first);
}

void ConnectedReplicas::begin_at(uint64_t client, uint64_t offset) {
  const auto at = readers_.find(client);
  if (at == readers_.end()) return;
  at->second.next = at->second.acknowledged = offset;
}

void ConnectedReplicas::send_copy(uint64_t client, std::shared_ptr<runtime::File> copy) {
  const auto at = readers_.find(client);
  if (at == readers_.end()) return;
  const auto bytes = copy->size();
  if (!bytes) return close(client);
  at->second.stage = Stage::copies;
  runtime::Loop& loop = engine_.loop();
  with_session(
      client, at->second.shard,
      [this, &loop, client, copy = std::move(copy), bytes = *bytes](Session& session) {
        session.push("$" + std::to_string(bytes) + "\r\n");
        session.send_from(FilePieces(copy, bytes, [this, &loop, client](bool whole) {
          loop.post([this, client, whole] { whole ? send_stream(client) : close(client); });
        }));
      });
}

void ConnectedReplicas::send_stream(uint64_t client) {
  const auto at = readers_.find(client);
  if (at == readers_.end()) return;
  at->second.stage = Stage::reads;
  at->second.heard_us = now_us();
  send(client, at->second);
}

void ConnectedReplicas::send_news() {
  for (auto& [client, reader] : readers_) send(client, reader);
}

void ConnectedReplicas::send(uint64_t client, Reader& reader) {
  if (reader.stage != Stage::reads || reader.sending || reader.next == log_.end()) return;
  const auto piece = std::make_shared<const std::string>(log_.read(reader.next));
  reader.next += piece->size();
  reader.sending = true;
  runtime::Loop& loop = engine_.loop();
  with_session(client, reader.shard, [this, &loop, client, piece](Session& session) {
    session.send_from([this, &loop, client, piece](OutputBuffer& out) {
      out.append(*piece);
      loop.post([this, client] {
        const auto at = readers_.find(client);
        if (at == readers_.end()) return;
        at->second.sending = false;
        send(client, at->second);
        advanced_();
      });
      return false;
    });
  });
}

void ConnectedReplicas::acknowledged(uint64_t client, uint64_t offset) {
  const auto at = readers_.find(client);
  if (at == readers_.end()) return;
  at->second.acknowledged = offset;
  at->second.heard_us = now_us();
}

bool ConnectedReplicas::stays_behind(Reader& reader) const {
  const OutputLimit& limit = engine_.settings().reader_output;
  const uint64_t bytes = reader.next == UINT64_MAX ? 0 : log_.end() - reader.next;
  if (limit.hard_bytes != 0 && bytes > limit.hard_bytes) return true;
  if (limit.soft_bytes == 0 || bytes <= limit.soft_bytes) {
    reader.behind_since_us = 0;
    return false;
  }
  if (reader.behind_since_us == 0) reader.behind_since_us = now_us();
  return now_us() - reader.behind_since_us > limit.soft_s * 1'000'000;
}

void ConnectedReplicas::each_second() {
  std::vector<uint64_t> slow;
  for (auto& [client, reader] : readers_) {
    if (stays_behind(reader)) slow.push_back(client);
    if (reader.stage != Stage::waits) continue;
    // An empty line says that this node is still at it.
    with_session(client, reader.shard, [](Session& session) { session.push("\n"); });
  }
  for (const uint64_t client : slow) {
    spdlog::warn("The replica at {} reads too slowly: it is disconnected",
                 readers_.at(client).address);
    close(client);
  }
}

uint64_t ConnectedReplicas::first_needed() const {
  uint64_t first = UINT64_MAX;
  for (const auto& [client, reader] : readers_) first = std::min(first, reader.next);
  return first;
}

std::vector<ReplicationStreamStats::Reader> ConnectedReplicas::stats() const {
  std::vector<ReplicationStreamStats::Reader> stats;
  for (const auto& [client, reader] : readers_) {
    const bool reads = reader.stage == Stage::reads;
    stats.push_back({reader.address, reader.port, reader.stage, reader.acknowledged,
                     reads ? (now_us() - reader.heard_us) / 1'000'000 : 0});
  }
  return stats;
}

}  // namespace quorate::redis
