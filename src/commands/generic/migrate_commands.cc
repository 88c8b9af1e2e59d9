// MIGRATE, which moves keys to another server.
//
// The keys move one after the other, from whichever shard and node has them:
//
//   lock ──> DUMP ──> PTTL ──> RESTORE on the target ──> DEL ──> unlock
//
// Only the clients of the locked key wait, so no write falls between its DUMP and its DEL. If the
// lock is lost in a failover, the DEL is refused. Thread: the connection's shard.
#include <algorithm>
#include <array>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/transactions/key_lock.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/object/counter.h"
#include "quorate/protocol/resp/command_text.h"
#include "quorate/protocol/resp/credentials.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/migrate_options.h"
#include "quorate/protocol/table/spec_parts.h"
#include "quorate/rdb/dump_payload.h"
#include "quorate/session/session_table.h"

#include "commands/generic/migrate_target.h"

namespace quorate::redis {
namespace {

using runtime::Async;
using runtime::Status;

constexpr size_t kMigrateDbAt = 4, kMigrateTimeoutAt = 5;

class KeyMigration {
 public:
  KeyMigration(CommandContext& context, const MigrateOptions& options,
               std::unique_ptr<MigrateTarget> target)
      : engine_(engine_of(context)),
        client_id_(context.client->id),
        copy_(options.copy),
        replace_(options.replace),
        target_(std::move(target)) {
    request_.db = context.db;
    request_.quorums = context.quorums;
    request_.origin = context.origin;
    const Args keys = context.args.subspan(options.first_key, options.keys);
    keys_.assign(keys.begin(), keys.end());
    if (const Args words = options.credentials; !words.empty()) {
      const bool has_user = words.size() == 2;
      const Credentials credentials{std::string(has_user ? words.front() : std::string_view()),
                                    std::string(words.back())};
      append_auth(handshake_.emplace_back(), credentials,
                  has_user ? AuthForm::with_user : AuthForm::shortest);
    }
    append_command(handshake_.emplace_back(), {"SELECT", context.args[kMigrateDbAt]});
  }

  // The result is the text of the reply: OK, NOKEY, or an error.
  Async<runtime::Result<std::string_view>> run() {
    // This lets CLIENT KILL end the wait for the target.
    const auto watch = engine_.loop().start_timer(kClientCheckUs, kClientCheckUs, [this] {
      if (engine_.sessions().find(client_id_) == nullptr) target_->fail();
    });
    for (const std::string& name : keys_) {
      Status status = co_await move_with_lock(name);
      if (!status) co_return std::unexpected(status.error());
    }
    if (!refusal_.empty()) co_return runtime::fail(refusal_);
    co_return has_found_key_ ? "OK" : "NOKEY";
  }

 private:
  static constexpr uint64_t kClientCheckUs = 100'000;

  static Status status_of(std::string_view reply) {
    return is_error(reply) ? runtime::fail(std::string(reason_of(reply))) : Status();
  }

  Async<Status> move_with_lock(std::string_view name) {
    const object::Key key = engine_.placement().key(name, request_.db);
    Request request = request_;
    request.keys = {&key, 1};
    KeyLock lock(engine_, request, KeyLock::Crash::any_prefix);
    KeyLock::Reply locking = lock.take();
    const std::string locked = co_await locking;
    if (!lock.is_held()) co_return status_of(locked);
    Status moved = co_await move(&lock);
    KeyLock::Reply releasing = lock.release();
    const std::string released = co_await releasing;
    co_return is_error(released) ? status_of(released) : moved;
  }

  Async<Status> move(KeyLock* lock) {
    KeyLock::Reply dumping = run_locked(lock, "dump");
    const std::string dump = co_await dumping;
    if (is_error(dump) || ReplyReader(dump).bulk().empty()) co_return status_of(dump);

    Status connected = co_await shake_hands();
    if (!connected) co_return connected;

    KeyLock::Reply asking = run_locked(lock, "pttl");
    const std::string pttl = co_await asking;
    if (is_error(pttl) || pttl == ":-2\r\n") co_return status_of(pttl);  // It may have expired.
    has_found_key_ = true;

    const runtime::Result<std::string> refusal =
        co_await restore(&lock->key(), ReplyReader(dump).bulk(), pttl);
    if (!refusal) co_return std::unexpected(refusal.error());
    // As in Redis, a key that the target refuses stays here, and the other keys still move.
    if (refusal_.empty()) refusal_ = *refusal;
    if (copy_ || !refusal->empty()) co_return Status();

    if (engine_.role().is_read_only()) {
      co_return runtime::fail(ErrorCode::read_only, "You can't write against a read only replica.");
    }
    KeyLock::Reply removing = run_locked(lock, "del");
    const std::string removed = co_await removing;
    co_return status_of(removed);
  }

  static KeyLock::Reply run_locked(KeyLock* lock, std::string_view command) {
    const std::array<std::string_view, 2> args{command, lock->key().name};
    KeyLock::Reply running = lock->run(args);
    co_return co_await running;
  }

  // RESTORE is not pipelined behind SELECT, because it would write to database 0 if that fails.
  Async<Status> shake_hands() {
    for (; !handshake_.empty(); handshake_.pop_front()) {
      const runtime::Result<std::string> refusal = co_await call_target(handshake_.front());
      if (!refusal) co_return std::unexpected(refusal.error());
      if (!refusal->empty()) co_return runtime::fail(*refusal);
    }
    co_return Status();
  }

  // Returns as call_target() does. A target that refuses the payload may be a Valkey.
  Async<runtime::Result<std::string>> restore(const object::Key* key, std::string_view payload,
                                              std::string_view pttl) {
    runtime::Result<std::string> refusal =
        co_await call_target(restore_command(*key, payload, pttl));
    if (!refusal || refusal->empty()) co_return refusal;
    const std::optional<std::string> converted = payload_for_valkey(payload);
    if (!converted) co_return refusal;
    runtime::Result<std::string> repeated =
        co_await call_target(restore_command(*key, *converted, pttl));
    if (repeated && !repeated->empty()) co_return refusal;
    co_return repeated;
  }

  std::string restore_command(const object::Key& key, std::string_view payload,
                              std::string_view pttl) const {
    const std::string ttl_ms = std::to_string(
        pttl == ":-1\r\n" ? 0 : std::max<uint64_t>(ReplyReader(pttl).number(':'), 1));
    const std::string_view words[] = {engine_.settings().redirects ? "RESTORE-ASKING" : "RESTORE",
                                      key.name, ttl_ms, payload, "REPLACE"};
    std::string command;
    append_command(command, Args(words).first(replace_ ? 5 : 4));
    return command;
  }

  // Returns the text of the target's refusal, or "" if it has replied OK.
  Async<runtime::Result<std::string>> call_target(std::string command) {
    runtime::Future<runtime::Result<std::string>> responded(engine_.loop());
    target_->call(std::move(command), responded.setter());
    runtime::Result<std::string> response = co_await responded;
    if (!response) co_return response;
    if (*response == "+OK") co_return std::string();
    if (!is_error(*response))
      co_return runtime::fail("IOERR unexpected reply from target instance");
    co_return "ERR Target instance replied with error: " + response->substr(1);
  }

  ShardEngine& engine_;
  const uint64_t client_id_;
  const bool copy_, replace_;
  const std::unique_ptr<MigrateTarget> target_;
  Request request_;  // the options for the commands on the keys
  std::vector<std::string> keys_;
  std::deque<std::string> handshake_;  // encoded commands, not yet sent
  bool has_found_key_ = false;
  std::string refusal_;  // the first one of a key
};

Async<void> reply_to_migration(std::unique_ptr<KeyMigration> migration, Finish finish) {
  const runtime::Result<std::string_view> result = co_await migration->run();
  finish([&](ReplyWriter& reply) {
    if (!result) return reply.error(error_text(result.error()));
    reply.simple(*result);
  });
}

void migrate_command(CommandContext& context) {
  const MigrateOptions options = MigrateOptions::parse(context.args);
  if (!options.error.empty()) return context.reply.error(options.error);
  const auto timeout_ms = integer_argument(context, kMigrateTimeoutAt);
  if (!timeout_ms || !integer_argument(context, kMigrateDbAt)) return;
  if (options.keys == 0) return context.reply.simple("NOKEY");
  runtime::Connector* const connector = engine_of(context).services().connector;
  // Only a session calls the handler without keys (command_flag::kMigrates).
  if (!context.keys.empty() || context.client == nullptr || context.client->is_internal ||
      connector == nullptr) {
    return context.reply.error("ERR MIGRATE must come directly from a client");
  }
  constexpr int64_t kDefaultMs = 1000, kLongestMs = INT32_MAX;
  const int64_t timeout_us =
      1000 * (*timeout_ms > 0 ? std::min(*timeout_ms, kLongestMs) : kDefaultMs);
  const int64_t port = object::parse_integer(context.args[2]).value_or(0);
  auto target = std::make_unique<MigrateTarget>(context.env.loop(), *connector, context.args[1],
                                                static_cast<uint16_t>(port),
                                                static_cast<uint64_t>(timeout_us));
  if (port < 1 || port > UINT16_MAX) target->fail();
  auto migration = std::make_unique<KeyMigration>(context, options, std::move(target));
  context.env.coroutines().start(reply_to_migration(std::move(migration), context.defer()));
}

// ---- the table's entries

constexpr Bits kMigratedKey = key_flag::kRw | key_flag::kAccess | key_flag::kDelete;
constexpr KeySpec kMigrateKeys[] = {{.flags = kMigratedKey, .index = MigrateOptions::kKeyAt},
                                    {.flags = kMigratedKey | key_flag::kIncomplete,
                                     .begin = KeySpec::Begin::keyword,
                                     .keyword = "KEYS",
                                     .start_from = -2,
                                     .last_key = -1}};
constexpr HistoryEntry kMigrateHistory[] = {
    {"3.0.0", "`COPY` keeps the local key, and `REPLACE` overwrites the target's."},
    {"3.0.6", "`KEYS` names several keys."},
    {"4.0.7", "`AUTH` gives the target's password."},
    {"6.0.0", "`AUTH2` gives a username and password for the target."}};

constexpr CommandSpec kMigrateCommands[] = {
    CommandSpec(
        "migrate", -6,
        command_flag::kWrite | command_flag::kNoScript | command_flag::kNoMulti |
            command_flag::kMigrates,
        kMigrateKeys, &migrate_command,
        "host port:integer key-selector<key|empty-string''> destination-db:integer "
        "timeout:integer COPY?@3.0.0 REPLACE?@3.0.0 authentication<AUTH=auth/password@4.0.7|"
        "AUTH2=auth2(username password)@6.0.0>? KEYS=keys:key/key?*@3.0.6",
        "2.6.0", "That of DUMP and DEL here, and of RESTORE on the target, for each key.",
        "Moves or copies keys to another server, one key at a time.",
        {.tips = kNondeterministicTips, .history = kMigrateHistory}),
};

}  // namespace

void register_migrate_commands(CommandTable& table) {
  table.add(command_group::kGeneric, acl_category::kKeyspace | acl_category::kDangerous,
            kMigrateCommands);
}

}  // namespace quorate::redis
