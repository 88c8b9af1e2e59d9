// MIGRATE, which moves keys to another server.
//
// The keys move one after the other, from whichever shard and node has them:
//
//   lock ──> DUMP ──> PTTL ──> RESTORE on the target ──> DEL ──> unlock
//
// Only the clients of the locked key wait, so no write falls between its DUMP and its DEL. If the
// lock is lost in a failover, the DEL is refused. Thread: the connection's shard.
#include <algorithm>
#include <deque>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "quorate/dispatch/engine/arguments.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/session/session_table.h"
#include "quorate/dispatch/transactions/key_lock.h"
#include "quorate/object/counter.h"
#include "quorate/protocol/resp/command_text.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/protocol/table/migrate_options.h"
#include "quorate/protocol/table/spec_parts.h"

#include "commands/generic/migrate_target.h"

namespace quorate::redis {
namespace {

constexpr size_t kMigrateDbAt = 4, kMigrateTimeoutAt = 5;

class KeyMigration : public std::enable_shared_from_this<KeyMigration> {
 public:
  KeyMigration(CommandContext& context, const MigrateOptions& options,
               std::unique_ptr<MigrateTarget> target)
      : engine_(context.engine),
        client_id_(context.client->id),
        copy_(options.copy),
        replace_(options.replace),
        target_(std::move(target)),
        finish_(context.defer()) {
    request_.db = context.db;
    request_.quorums = context.quorums;
    request_.origin = context.origin;
    const Args keys = context.args.subspan(options.first_key, options.keys);
    keys_.assign(keys.begin(), keys.end());
    if (!options.credentials.empty()) {
      std::vector<std::string_view> auth(1 + options.credentials.size(), "AUTH");
      std::ranges::copy(options.credentials, auth.begin() + 1);
      append_command(handshake_.emplace_back(), auth);
    }
    append_command(handshake_.emplace_back(), {"SELECT", context.args[kMigrateDbAt]});
  }

  void start() {
    watch_client();
    lock_next();
  }

 private:
  static constexpr uint64_t kClientCheckUs = 100'000;
  using Step = void (KeyMigration::*)(std::string_view reply);

  // Lets CLIENT KILL end the wait for a target. Only this task owns the migration, so that a
  // shutdown closes its connection.
  void watch_client() {
    if (target_ == nullptr) return;
    if (engine_.sessions().find(client_id_) == nullptr) target_->fail();
    engine_.run_after(kClientCheckUs, [self = shared_from_this()] { self->watch_client(); });
  }

  KeyLock::Replied then(Step step) {
    return [weak = weak_from_this(), step](std::string_view reply) {
      const auto self = weak.lock();
      if (self == nullptr) return;
      is_error(reply) ? self->abort(reason_of(reply)) : (self.get()->*step)(reply);
    };
  }

  void run_locked(std::string_view command, Step step) {
    const std::string_view args[] = {command, lock_->key().name};
    lock_->run(args, then(step));
  }

  // `step` gets the text of an error, or "" if the target has replied OK.
  void call_target(std::string command, Step step) {
    target_->call(std::move(command), [weak = weak_from_this(), step](const auto& response) {
      const auto self = weak.lock();
      if (self == nullptr) return;
      if (!response) return self->abort(response.error());
      if (*response == "+OK") return (self.get()->*step)({});
      if (!is_error(*response)) return self->abort("IOERR unexpected reply from target instance");
      (self.get()->*step)("ERR Target instance replied with error: " + response->substr(1));
    });
  }

  void lock_next(std::string_view /*reply*/ = {}) {
    if (keys_.empty()) return finish();
    const object::Key key = object::Key::of(keys_.front(), request_.db, engine_.hash_seed());
    Request request = request_;
    request.keys = {&key, 1};
    lock_ = std::make_shared<KeyLock>(engine_, request, KeyLock::Crash::any_prefix);
    keys_.pop_front();
    lock_->take(then(&KeyMigration::on_locked));
  }

  void on_locked(std::string_view /*reply*/) {
    locked_ = true;
    run_locked("dump", &KeyMigration::on_dumped);
  }

  void on_dumped(std::string_view reply) {
    payload_ = ReplyReader(reply).bulk();
    payload_.empty() ? unlock() : shake_hands({});
  }

  // RESTORE is not pipelined behind SELECT, because it would write to database 0 if that fails.
  void shake_hands(std::string_view error) {
    if (!error.empty()) return abort(error);
    if (handshake_.empty()) return run_locked("pttl", &KeyMigration::restore);
    call_target(std::move(handshake_.front()), &KeyMigration::shake_hands);
    handshake_.pop_front();
  }

  void restore(std::string_view pttl) {
    if (pttl == ":-2\r\n") return unlock();  // The key has expired meanwhile.
    found_ = true;
    const std::string ttl_ms = std::to_string(
        pttl == ":-1\r\n" ? 0 : std::max<uint64_t>(ReplyReader(pttl).number(':'), 1));
    const std::string payload = std::exchange(payload_, {});
    const std::string_view words[] = {engine_.settings().redirects ? "RESTORE-ASKING" : "RESTORE",
                                      lock_->key().name, ttl_ms, payload, "REPLACE"};
    std::string command;
    append_command(command, Args(words).first(replace_ ? 5 : 4));
    call_target(std::move(command), &KeyMigration::on_restored);
  }

  // As in Redis, a key that the target refuses stays here, and the other keys still move.
  void on_restored(std::string_view error) {
    if (error_.empty()) error_ = error;
    if (copy_ || !error.empty()) return unlock();
    if (engine_.role().is_read_only()) {
      return abort("READONLY You can't write against a read only replica.");
    }
    run_locked("del", &KeyMigration::unlock);
  }

  void unlock(std::string_view /*reply*/ = {}) {
    locked_ = false;
    lock_->release(then(&KeyMigration::lock_next));
  }

  void abort(std::string_view error) {
    error_ = error;
    keys_.clear();
    locked_ ? unlock() : finish();
  }

  void finish() {
    target_ = nullptr;
    std::exchange(finish_, nullptr)([this](ReplyWriter& reply) {
      error_.empty() ? reply.simple(found_ ? "OK" : "NOKEY") : reply.error(error_);
    });
  }

  ShardEngine& engine_;
  const uint64_t client_id_;
  const bool copy_, replace_;
  std::unique_ptr<MigrateTarget> target_;  // null once the client has its reply
  Finish finish_;
  Request request_;                    // the options for the commands on the keys
  std::deque<std::string> keys_;       // not yet locked
  std::deque<std::string> handshake_;  // encoded commands, not yet sent
  std::shared_ptr<KeyLock> lock_;
  bool locked_ = false, found_ = false;
  std::string payload_, error_;
};

void migrate_command(CommandContext& context) {
  const MigrateOptions options = MigrateOptions::parse(context.args);
  if (!options.error.empty()) return context.reply.error(options.error);
  const auto timeout_ms = integer_argument(context, kMigrateTimeoutAt);
  if (!timeout_ms || !integer_argument(context, kMigrateDbAt)) return;
  if (options.keys == 0) return context.reply.simple("NOKEY");
  runtime::Connector* const connector = context.engine.services().connector;
  // Only a session calls the handler without keys (command_flag::kMigrates).
  if (!context.keys.empty() || context.client == nullptr || context.client->is_internal ||
      connector == nullptr) {
    return context.reply.error("ERR MIGRATE must come directly from a client");
  }
  constexpr int64_t kDefaultMs = 1000, kLongestMs = INT32_MAX;
  const int64_t timeout_us =
      1000 * (*timeout_ms > 0 ? std::min(*timeout_ms, kLongestMs) : kDefaultMs);
  const int64_t port = object::parse_integer(context.args[2]).value_or(0);
  auto target = std::make_unique<MigrateTarget>(context.engine.loop(), *connector, context.args[1],
                                                static_cast<uint16_t>(port),
                                                static_cast<uint64_t>(timeout_us));
  if (port < 1 || port > UINT16_MAX) target->fail();
  std::make_shared<KeyMigration>(context, options, std::move(target))->start();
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
