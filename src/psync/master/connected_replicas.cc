#include "quorate/psync/master/connected_replicas.h"

#include <algorithm>
#include <span>
#include <utility>

#include "quorate/runtime/log.h"
#include "quorate/session/session_table.h"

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
  sessions_.post(shard, [client, work = std::move(work)](SessionTable& origin) {
    if (const auto session = origin.find(client)) work(*session);
  });
}

void ConnectedReplicas::add(const NewReplica& replica) {
  replicas_.insert_or_assign(
      replica.client,
      Replica{.shard = replica.shard, .address = replica.address, .port = replica.port});
}

bool ConnectedReplicas::has_server() const {
  return std::ranges::any_of(replicas_, [](const auto& of) { return of.second.port != 0; });
}

void ConnectedReplicas::left(uint64_t client) {
  replicas_.erase(client);
  count_good();
}

void ConnectedReplicas::close(uint64_t client) {
  const auto at = replicas_.find(client);
  if (at == replicas_.end()) return;
  with_session(client, at->second.shard, [](Session& session) { session.close(); });
  left(client);
}

void ConnectedReplicas::close_all() {
  while (!replicas_.empty()) close(replicas_.begin()->first);
}

void ConnectedReplicas::begin_at(uint64_t client, uint64_t offset, std::string_view prefix) {
  const auto at = replicas_.find(client);
  if (at == replicas_.end()) return;
  at->second.next = offset;
  at->second.prefix = prefix;
  at->second.acknowledged = offset - prefix.size();
}

void ConnectedReplicas::send_rdb(uint64_t client, std::shared_ptr<runtime::File> rdb) {
  const auto at = replicas_.find(client);
  if (at == replicas_.end()) return;
  const auto bytes = rdb->size();
  if (!bytes) return close(client);
  at->second.stage = Stage::copies;
  runtime::Loop& loop = env_.loop();
  with_session(client, at->second.shard,
               [this, &loop, client, rdb = std::move(rdb), bytes = *bytes](Session& session) {
                 session.push("$" + std::to_string(bytes) + "\r\n");
                 session.send_from(FilePieces(rdb, bytes, [this, &loop, client](bool whole) {
                   loop.post([this, client, whole] {
                     if (whole) {
                       send_stream(client);
                     } else {
                       close(client);
                     }
                   });
                 }));
               });
}

void ConnectedReplicas::send_stream(uint64_t client) {
  const auto at = replicas_.find(client);
  if (at == replicas_.end()) return;
  at->second.stage = Stage::reads;
  at->second.last_ack_us = now_us();
  count_good();
  send(client, at->second);
}

void ConnectedReplicas::send_appended() {
  for (auto& [client, replica] : replicas_) send(client, replica);
}

void ConnectedReplicas::send(uint64_t client, Replica& replica) {
  if (replica.stage != Stage::reads || replica.sending || replica.next == backlog_.end()) return;
  const auto piece = std::make_shared<std::string>(backlog_.read(replica.next));
  replica.next += piece->size();
  piece->insert(0, std::exchange(replica.prefix, {}));
  replica.sending = true;
  runtime::Loop& loop = env_.loop();
  with_session(client, replica.shard, [this, &loop, client, piece](Session& session) {
    session.send_from([this, &loop, client, piece](OutputBuffer& out) {
      out.append(*piece);
      loop.post([this, client] {
        const auto at = replicas_.find(client);
        if (at == replicas_.end()) return;
        at->second.sending = false;
        send(client, at->second);
        advanced_();
      });
      return false;
    });
  });
}

void ConnectedReplicas::acknowledged(uint64_t client, uint64_t offset) {
  const auto at = replicas_.find(client);
  if (at == replicas_.end()) return;
  at->second.acknowledged = offset;
  at->second.last_ack_us = now_us();
  count_good();
}

void ConnectedReplicas::count_good() {
  size_t good = 0;
  for (const auto& [client, replica] : replicas_) {
    const uint64_t lag_s = (now_us() - replica.last_ack_us) / 1'000'000;
    if (replica.stage == Stage::reads && lag_s <= env_.settings().replica_lag_max_s) ++good;
  }
  if (std::exchange(good_, good) != good) env_.role().share_good_readers(good);
}

bool ConnectedReplicas::exceeds_output_limit(Replica& replica) const {
  const OutputLimit& limit = env_.settings().replica_output;
  const uint64_t bytes = replica.next == UINT64_MAX ? 0 : backlog_.end() - replica.next;
  if (limit.hard_bytes != 0 && bytes > limit.hard_bytes) return true;
  if (limit.soft_bytes == 0 || bytes <= limit.soft_bytes) {
    replica.behind_since_us = 0;
    return false;
  }
  if (replica.behind_since_us == 0) replica.behind_since_us = now_us();
  return now_us() - replica.behind_since_us > limit.soft_s * 1'000'000;
}

void ConnectedReplicas::each_second() {
  count_good();
  std::vector<uint64_t> slow;
  for (auto& [client, replica] : replicas_) {
    if (exceeds_output_limit(replica)) slow.push_back(client);
    if (replica.stage != Stage::waits) continue;
    // An empty line keeps the replica from timing out while the RDB file is written.
    with_session(client, replica.shard, [](Session& session) { session.push("\n"); });
  }
  for (const uint64_t client : slow) {
    spdlog::warn("The replica at {} reads too slowly: it is disconnected",
                 replicas_.at(client).address);
    close(client);
  }
}

uint64_t ConnectedReplicas::first_needed() const {
  uint64_t first = UINT64_MAX;
  for (const auto& [client, replica] : replicas_) first = std::min(first, replica.next);
  return first;
}

std::vector<ReplicationStreamStats::Reader> ConnectedReplicas::stats() const {
  std::vector<ReplicationStreamStats::Reader> stats;
  for (const auto& [client, replica] : replicas_) {
    const bool reads = replica.stage == Stage::reads;
    stats.push_back({replica.address, replica.port, replica.stage, replica.acknowledged,
                     reads ? (now_us() - replica.last_ack_us) / 1'000'000 : 0});
  }
  return stats;
}

}  // namespace quorate::redis
