#include "quorate/psync/master/stream_requests.h"

#include <algorithm>
#include <cctype>
#include <utility>

#include "quorate/dispatch/routing/node_requests.h"
#include "quorate/engine/shard_env.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/psync/master/replication_stream.h"

namespace quorate::redis {
namespace {

using StreamReplica = ReplicationStreamStats::Reader;

// The text becomes a part of a line of INFO.
auto info_word(auto& text) {
  return wire::Field{[&text](auto& io) {
    io(text);
    io.require(std::ranges::all_of(text, [](unsigned char c) { return std::isprint(c) != 0; }));
  }};
}

void replica_fields(auto& replica, auto& io) {
  io(info_word(replica.address), replica.port,
     wire::up_to(replica.stage, StreamReplica::Stage::reads), replica.offset, replica.lag_s);
}

struct StreamReport {
  MasterLinkStats link;
  ReplicationStreamStats stream;

  void fields(this auto& self, auto& io) {
    auto& [link, stream] = self;
    io(wire::up_to(link.link, MasterLinkStats::Link::up), info_word(link.replication_id));
    for (auto* const number :
         {&link.masters, &link.masters_up, &link.offset, &link.read_offset, &link.lag_bytes,
          &link.last_io_ms, &link.down_since_ms, &link.sync_bytes, &link.sync_bytes_all}) {
      io(wire::up_to(*number, uint64_t{INT64_MAX}));
    }
    io(info_word(stream.replication_id), stream.first_offset, stream.offset);
    io.require(stream.first_offset <= stream.offset);
    for (size_t i = 0; io.has_more(i < stream.readers.size()); ++i) {
      if constexpr (wire::Reads<decltype(io)>) stream.readers.emplace_back();
      replica_fields(stream.readers[i], io);
    }
  }
};

template <char Letter, class Result>
struct StreamRequest {
  static constexpr auto kService = cluster::PeerService::replication_stream;
  using Response = Result;
  static void fields(auto& io) { io(wire::tag(static_cast<uint8_t>(Letter))); }
};
using StreamStatsRequest = StreamRequest<'s', StreamReport>;
using StreamFlushRequest = StreamRequest<'f', wire::Bytes>;  // The response is +OK or an error.

void add_stream_stats(StreamReport report, OtherStreams& streams) {
  report.stream.running = true;
  if (report.link.link > streams.master_link.link) streams.master_link = std::move(report.link);
  if (!report.stream.readers.empty()) streams.outgoing.push_back(std::move(report.stream));
}

void flush_own_stream(ShardEnv& env, Sharded<ReplicationStream> streams,
                      std::function<void(const runtime::Status&)> done) {
  env.on_every_shard_async<runtime::Status>(
      [streams](ShardEnv& each, Continuation<runtime::Status> flushed) {
        if (each.shard() == 0) {
          streams.of(each).flush(std::move(flushed));
        } else {
          flushed({});
        }
      },
      [done = std::move(done)](const std::vector<runtime::Status>& shards) { done(shards[0]); });
}

}  // namespace

void flush_all_streams(ShardEnv& env, Sharded<ReplicationStream> streams,
                       std::function<void(std::optional<std::string> failure)> done) {
  flush_own_stream(env, streams, [&env, done = std::move(done)](const runtime::Status& own) {
    if (!own) return done(error_text(own.error()));
    call_other_nodes(env, StreamFlushRequest::kService, wire::encode(StreamFlushRequest()),
                     StreamFlush::kTimeoutUs + kNodeResponseTimeoutUs)
        .then([&env, done](const NodeResponses& others) { done(first_failure(env, others)); });
  });
}

void fetch_other_streams(ShardEnv& env, std::move_only_function<void(OtherStreams)> done) {
  if (!acts_as_one_server(env)) return done({});
  call_other_nodes(env, StreamStatsRequest::kService, wire::encode(StreamStatsRequest()),
                   kNodeResponseTimeoutUs)
      .then([done = std::move(done)](const NodeResponses& responses) mutable {
        OtherStreams streams;
        for (const NodeResponse& response : responses) {
          auto report = wire::decode<StreamReport>(response.bytes());
          if (report) add_stream_stats(*std::move(report), streams);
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

void serve_stream_requests(ShardEnv& env, Sharded<ReplicationStream> streams,
                           cluster::PeerCalls& calls) {
  calls.serve<StreamStatsRequest, StreamFlushRequest>(
      [&env, streams]<class Message>(const object::NodeId&, Message, auto reply) {
        if constexpr (std::same_as<Message, StreamFlushRequest>) {
          flush_own_stream(env, streams, [reply](const runtime::Status& status) {
            reply({status ? "+OK\r\n" : error_reply(status.error())});
          });
        } else {
          // The other shards are not involved, so a busy one does not delay INFO.
          env.handle(0).post([&loop = env.loop(), streams, reply](ShardEnv& first) {
            loop.post(std::bind_front(
                reply, StreamReport{first.role().master_link(), streams.of(first).stats()}));
          });
        }
      });
}

}  // namespace quorate::redis
