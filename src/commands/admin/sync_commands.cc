// REPLCONF, SYNC and PSYNC, which Redis replicas and tools send to replicate this node or to
// download an RDB file (redis-cli --rdb). The stream itself is in
// psync/master/replication_stream.cc. Source: Redis 7.2 replication.c.
#include <memory>
#include <string>
#include <utility>

#include "quorate/engine/arguments.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/engine/spec_forms.h"
#include "quorate/object/codec.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/psync/master/replication_stream.h"
#include "quorate/psync/replica/replica_admission.h"
#include "quorate/session/session_table.h"

namespace quorate::redis {
namespace {

// Returns a Finish that is destroyed on its session's thread, whichever thread drops it last.
std::shared_ptr<Finish> shared_finish(CommandContext& context) {
  auto finish = std::make_unique<Finish>(context.defer());
  return {finish.release(), [&origin = context.env](Finish* last) {
            origin.loop().post([ended = std::unique_ptr<Finish>(last)] {});
          }};
}

void acknowledge(ShardHandle<ShardEngine> shard, uint64_t client, std::string_view offset) {
  const auto number = object::parse_integer(offset);
  if (!number || *number < 0) return;
  shard.post([client, to = static_cast<uint64_t>(*number)](ShardEngine& first) {
    first.outgoing().acknowledged(client, to);
  });
}

// See psync/master/restore_points.h.
void confirm_backup(ShardHandle<ShardEngine> shard, uint64_t client, Args args) {
  if (args[2] == kBaseFailedOffset)
    return shard.post(
        [client](ShardEngine& first) { first.outgoing().backup_base_failed(client); });
  const int64_t offset = object::parse_integer(args[2]).value_or(-1);
  const int64_t time_ms = object::parse_integer(args[3]).value_or(-1);
  if (offset < 0 || time_ms < 0) return;
  shard.post([client, offset, time_ms](ShardEngine& first) {
    first.outgoing().backup_confirmed(client, static_cast<uint64_t>(offset),
                                      static_cast<uint64_t>(time_ms));
  });
}

// See psync/master/replication_stream.h.
void request_restore_point(ShardHandle<ShardEngine> shard, uint64_t client, std::string_view text) {
  const auto number = object::parse_integer(text);
  if (!number) return;
  shard.post([client, number = *number](ShardEngine& first) {
    first.outgoing().request_restore_point(client, number);
  });
}

void request_resend(ShardEngine& engine, uint64_t client, Args args) {
  const int64_t db = object::parse_integer(args[2]).value_or(-1);
  if (db < 0 || std::cmp_greater_equal(db, engine.settings().databases)) return;
  engine.handle(0).post([client, db, name = std::string(args[3])](ShardEngine& first) {
    first.outgoing().resend(client, static_cast<uint16_t>(db), name);
  });
}

void replconf_command(CommandContext& context) {
  const Args args = context.args;
  ClientState& client = *context.client;
  if (client.replicates && args.size() == 4 && same_name(args[1], "BACKUP")) {
    return confirm_backup(engine_of(context).handle(0), client.id, args);
  }
  if (client.replicates && args.size() == 4 && same_name(args[1], "RESEND")) {
    return request_resend(engine_of(context), client.id, args);
  }
  if (client.replicates && args.size() == 3 && same_name(args[1], "RESTORE-POINT")) {
    return request_restore_point(engine_of(context).handle(0), client.id, args[2]);
  }
  if (args.size() % 2 == 0) return context.reply.error(kSyntaxError);
  for (size_t i = 1; i < args.size(); i += 2) {
    const std::string_view value = args[i + 1];
    if (same_name(args[i], "ACK")) {  // It gets no reply.
      return acknowledge(engine_of(context).handle(0), client.id, value);
    }
    if (same_name(args[i], "listening-port")) {
      client.listening_port = static_cast<uint16_t>(object::parse_integer(value).value_or(0));
    }
    if (same_name(args[i], "rdb-only")) client.wants_dump_only = value == "1";
    if (same_name(args[i], "rdb-filter-only") && !value.empty()) {
      return context.reply.error("ERR RDB filters are not supported");
    }
  }
  context.reply.ok();
}

// ---- an RDB file only (REPLCONF rdb-only)

void send_dump(ShardEngine& engine, uint64_t client, Finish& finish, const std::string& head,
               runtime::Result<std::shared_ptr<runtime::File>> dump) {
  const auto bytes = dump ? (*dump)->size() : std::unexpected(dump.error());
  const std::shared_ptr<Session> session = engine.sessions().find(client);
  finish([&](ReplyWriter& reply) {
    if (!bytes) return reply.error("ERR the keys could not be saved: " + bytes.error().message);
    reply.raw(head + "$" + std::to_string(*bytes) + "\r\n");
  });
  if (!bytes || session == nullptr) return;
  session->send_from(FilePieces(*std::move(dump), *bytes, [&engine, client](bool whole) {
    if (whole) return;
    engine.loop().post([&engine, client] {
      if (const auto still = engine.sessions().find(client)) still->close();
    });
  }));
}

// `head` is sent before the file.
void send_rdb_only(CommandContext& context, const std::string& head) {
  ServerControl& control = context.env.control();
  const auto finish = shared_finish(context);
  context.client->replies = Replies::none;  // Its later commands get no replies.
  control.executor().post(
      [&control, &engine = engine_of(context), client = context.client->id, finish, head] {
        control.make_dump(DumpFor::tool, [&engine, client, finish, head](auto dump) {
          engine.loop().post([&engine, client, finish, head, dump = std::move(dump)]() mutable {
            send_dump(engine, client, *finish, head, std::move(dump));
          });
        });
      });
}

// ---- replication

void join_stream(CommandContext& context, std::string_view replication_id, uint64_t offset,
                 std::string_view option) {
  ClientState& client = *context.client;  // `finish` keeps its session alive
  // A replica gets no replies, so the command is ignored, as in Redis.
  if (client.replicates) return context.reply.error("ERR this connection is a replica already");
  ShardEngine& origin = engine_of(context);
  const auto finish = shared_finish(context);
  const std::string_view address = client.peer_address;
  NewReplica replica{.client = client.id,
                     .shard = origin.shard(),
                     .address = std::string(address.substr(0, address.rfind(':'))),
                     .port = client.listening_port,
                     .replication_id = std::string(replication_id),
                     .offset = offset,
                     .legacy_sync = replication_id.empty(),
                     .is_backup = same_name(option, "BACKUP")};
  replica.send_reply = [&origin, &client, finish](const std::string& text) {
    origin.loop().post([&client, finish, text] {
      // A Redis that is refused tries SYNC on the same connection, and waits for the reply.
      if (text.starts_with('-')) {
        client.replicates = false;
        client.replies = Replies::all;
      }
      (*finish)([&](ReplyWriter& reply) { reply.raw(text); });
    });
  };
  const bool failover = same_name(option, "FAILOVER");
  SyncRequest request{replica.address, replica.port, replica.replication_id, failover};
  if (request.ip.starts_with('[')) request.ip = request.ip.substr(1, request.ip.size() - 2);
  admit_replica(
      origin, origin.sessions(), request, [&origin, &client, replica](const std::string& error) {
        if (!error.empty()) return replica.send_reply("-" + error + "\r\n");
        if (!origin.clients().pin(client.id)) return;  // It has disconnected meanwhile.
        client.replicates = true;
        client.replies = Replies::none;  // Its later commands get no replies.
        origin.handle(0).post([replica](ShardEngine& first) { first.outgoing().join(replica); });
      });
}

void sync_command(CommandContext& context) {
  if (context.client->wants_dump_only) return send_rdb_only(context, "");
  join_stream(context, {}, 0, {});
}

void psync_command(CommandContext& context) {
  if (context.client->wants_dump_only) {
    const std::string& id = context.env.control().info().run_id;
    return send_rdb_only(context, "+FULLRESYNC " + id + " 0\r\n");
  }
  const auto offset = integer_argument(context, 2);
  if (!offset) return;
  const std::string_view option = context.args.size() > 3 ? context.args[3] : "";
  // PSYNC names the first byte that the replica lacks, counting from 1.
  join_stream(context, context.args[1], *offset < 1 ? 0 : static_cast<uint64_t>(*offset - 1),
              option);
}

// ---- the table's entries

constexpr CommandSpec kSyncCommands[] = {
    CommandSpec("psync", -3,
                kAdmin | kNoScript | kNoAsyncLoading | kNoMulti | command_flag::kUsesAllDatabases,
                {}, &psync_command, "replicationid:string offset:integer", "2.8.0",
                "O(N) for N keys",
                "Opens a replication stream for a replica, from an offset if possible."),
    CommandSpec("replconf", -1,
                kAdmin | kNoScript | kLoading | kStale | kAllowBusy | command_flag::kConstantTime,
                {}, &replconf_command, "", "3.0.0", "O(1)",
                "Passes a replica's options and acknowledgements to its master.",
                {.doc_flags = doc_flag::kSyscmd}),
    CommandSpec("sync", 1,
                kAdmin | kNoScript | kNoAsyncLoading | kNoMulti | command_flag::kUsesAllDatabases,
                {}, &sync_command, "", "1.0.0", "O(N) for N keys",
                "Sends a replica an RDB file and then every change."),
};

}  // namespace

void register_sync_commands(CommandTable& table) {
  table.add(command_group::kServer, 0, kSyncCommands);
}

}  // namespace quorate::redis
