#include "quorate/psync/master/stream_requests.h"

#include <algorithm>
#include <cctype>
#include <utility>

#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/object/codec.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/psync/master/replication_stream.h"

namespace quorate::redis {
namespace {

using StreamReplica = ReplicationStreamStats::Reader;

constexpr std::string_view kStreamStatsRequest = "s", kStreamFlushRequest = "f";

constexpr uint64_t MasterLinkStats::* kLinkNumbers[] = {
    &MasterLinkStats::masters,       &MasterLinkStats::masters_up,
    &MasterLinkStats::offset,        &MasterLinkStats::read_offset,
    &MasterLinkStats::lag_bytes,     &MasterLinkStats::last_io_ms,
    &MasterLinkStats::down_since_ms, &MasterLinkStats::sync_bytes,
    &MasterLinkStats::sync_bytes_all};

// REQUIRES: the engine is that of shard 0.
std::string encode_stream_stats(ShardEngine& engine) {
  std::string bytes;
  object::ByteWriter out(bytes);
  const MasterLinkStats link = engine.role().master_link();
  out.byte(static_cast<uint8_t>(link.link));
  out.sized(link.replication_id);
  for (const auto number : kLinkNumbers) out.varint(link.*number);
  const ReplicationStreamStats stats = engine.outgoing().stats();
  out.sized(stats.replication_id);
  out.varint(stats.first_offset);
  out.varint(stats.offset);
  for (const StreamReplica& replica : stats.readers) {
    out.sized(replica.address);
    out.varint(replica.port);
    out.byte(static_cast<uint8_t>(replica.stage));
    out.varint(replica.offset);
    out.varint(replica.lag_s);
  }
  return bytes;
}

// The text becomes a part of a line of INFO.
std::string read_info_word(object::ByteReader& in) {
  const std::string_view text = in.sized();
  if (!std::ranges::all_of(text, [](unsigned char c) { return std::isprint(c) != 0; })) in.reject();
  return std::string(text);
}

// Adds nothing if the bytes are malformed.
void add_stream_stats(std::string_view bytes, OtherStreams& streams) {
  object::ByteReader in(bytes);
  MasterLinkStats link;
  link.link = MasterLinkStats::Link{in.byte()};
  if (link.link > MasterLinkStats::Link::up) in.reject();
  link.replication_id = read_info_word(in);
  for (const auto number : kLinkNumbers) link.*number = in.varint() & INT64_MAX;
  ReplicationStreamStats stats;
  stats.running = true;
  stats.replication_id = read_info_word(in);
  stats.first_offset = in.varint();
  stats.offset = in.varint();
  while (in.ok() && !in.finished()) {
    StreamReplica& replica = stats.readers.emplace_back();
    replica.address = read_info_word(in);
    replica.port = static_cast<uint16_t>(in.varint());
    replica.stage = StreamReplica::Stage{in.byte()};
    if (replica.stage > StreamReplica::Stage::reads) in.reject();
    replica.offset = in.varint();
    replica.lag_s = in.varint();
  }
  if (!in.ok() || stats.first_offset > stats.offset) return;
  if (link.link > streams.master_link.link) streams.master_link = std::move(link);
  if (!stats.readers.empty()) streams.outgoing.push_back(std::move(stats));
}

void flush_own_stream(ShardEngine& engine, std::function<void(const runtime::Status&)> done) {
  engine.on_every_shard_async<runtime::Status>(
      [](ShardEngine& each, ShardEngine::Continuation<runtime::Status> flushed) {
        if (each.shard() == 0) {
          each.outgoing().flush(std::move(flushed));
        } else {
          flushed({});
        }
      },
      [done = std::move(done)](const std::vector<runtime::Status>& shards) { done(shards[0]); });
}

}  // namespace

void flush_all_streams(ShardEngine& engine,
                       std::function<void(std::optional<std::string> failure)> done) {
  flush_own_stream(engine, [&engine, done = std::move(done)](const runtime::Status& own) {
    if (!own) return done(error_text(own.error()));
    call_other_nodes(
        engine, cluster::PeerService::replication_stream, kStreamFlushRequest,
        StreamFlush::kTimeoutUs + kNodeResponseTimeoutUs,
        [&engine, done](const NodeResponses& others) { done(first_failure(engine, others)); });
  });
}

void fetch_other_streams(ShardEngine& engine, std::move_only_function<void(OtherStreams)> done) {
  if (!acts_as_one_server(engine)) return done({});
  call_other_nodes(engine, cluster::PeerService::replication_stream, kStreamStatsRequest,
                   kNodeResponseTimeoutUs,
                   [done = std::move(done)](const NodeResponses& responses) mutable {
                     OtherStreams streams;
                     for (const NodeResponse& response : responses) {
                       if (response.body) add_stream_stats(*response.body, streams);
                     }
                     done(std::move(streams));
                   });
}

ReplicationStreamStats joined_streams(ReplicationStreamStats own,
                                      std::vector<ReplicationStreamStats> others) {
  if (own.readers.empty() && !others.empty()) {
    const auto longest = std::ranges::max_element(others, {}, &ReplicationStreamStats::offset);
    own = std::move(*longest);
    others.erase(longest);
  }
  for (ReplicationStreamStats& stream : others) {
    for (StreamReplica& replica : stream.readers) {
      replica.offset += own.offset - stream.offset;
      own.readers.push_back(std::move(replica));
    }
  }
  return own;
}

void serve_stream_requests(ShardEngine& engine, cluster::PeerCalls& calls) {
  calls.serve(
      cluster::PeerService::replication_stream,
      [&engine](const object::NodeId&, std::string_view body, cluster::PeerCalls::Reply reply) {
        if (body == kStreamFlushRequest) {
          flush_own_stream(engine, [reply](const runtime::Status& status) {
            reply(status ? "+OK\r\n" : error_reply(status.error()));
          });
        } else if (body == kStreamStatsRequest) {
          // The other shards are not involved, so a busy one does not delay INFO.
          engine.engine(0).post([&loop = engine.loop(), reply](ShardEngine& first) {
            loop.post([reply, bytes = encode_stream_stats(first)] { reply(bytes); });
          });
        }
      });
}

}  // namespace quorate::redis
