#include "psync/replica/master_stream.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "quorate/dispatch/routing/multi_transaction.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/words.h"
#include "quorate/session/internal/propagated_command.h"
#include "quorate/session/routing/piece_restore.h"

namespace quorate::redis {
namespace {

// Applied commands are dropped from the front of the buffer when they reach this size.
constexpr size_t kAppliedBytesMin = size_t{4} << 20;

CommandCode code_of(const CommandSpec* spec) {
  return spec == nullptr ? CommandCode::other : spec->code;
}

// Returns the kind of the commands that only a master of a Redis Cluster propagates, or that mean
// something else there. Valkey propagates CLUSTER SETSLOT, which moves no key. The other CLUSTER
// commands and TRIMSLOTS belong to the atomic slot migration of Valkey 9 and Redis 8.4.
std::optional<MasterStream::Kind> kind_in_cluster(const CommandTable& commands, Args command) {
  if (code_of(commands.find(command)) == CommandCode::cluster_setslot) {
    return MasterStream::Kind::silent;
  }
  // This finds CLUSTER even if the subcommand is unknown.
  const CommandCode code = code_of(commands.find(command[0]));
  if (code == CommandCode::cluster || code == CommandCode::flushall ||
      code == CommandCode::flushdb) {
    return MasterStream::Kind::by_slots;
  }
  // Quorate does not have these two commands, so they have no code.
  if (same_name(command[0], "TRIMSLOTS") || same_name(command[0], "SFLUSH")) {
    return MasterStream::Kind::by_slots;
  }
  return std::nullopt;
}

std::vector<std::string_view> keys_in(const CommandTable& commands, Args command) {
  KeyIndexes indexes;
  std::vector<std::string_view> keys;
  if (!keys_of(*commands.find(command), command, indexes)) return keys;
  for (const size_t index : indexes) keys.push_back(command[index]);
  return keys;
}

}  // namespace

MasterStream::MasterStream(ShardEnv& env, StreamPosition position, bool of_cluster)
    : env_(env),
      of_cluster_(of_cluster),
      applied_(std::move(position)),
      first_offset_(applied_.offset),
      parsed_offset_(applied_.offset),
      complete_offset_(applied_.offset),
      parsed_db_(applied_.db) {
  parser_.limits().bulk_bytes_max = INT64_MAX;
}

runtime::Status MasterStream::receive(std::string_view bytes, ServerKind origin) {
  bytes_ += bytes;
  while (parsed_offset_ < received_offset()) {
    const auto rest = std::string_view(bytes_).substr(parsed_offset_ - first_offset_);
    const ParseStatus status = parser_.parse(rest);
    if (status == ParseStatus::incomplete) break;
    if (status == ParseStatus::error) {
      return runtime::fail("the master sends what is no command: " + std::string(parser_.error()));
    }
    auto command = classify(parser_.args(), origin);
    if (!command) return std::unexpected(command.error());
    if (command->kind == Kind::select) parsed_db_ = command->db;
    if (command->kind == Kind::multi) in_transaction_ = true;
    if (command->kind == Kind::exec) in_transaction_ = false;
    command->origin = origin;
    command->db = parsed_db_;
    command->offset = parsed_offset_;
    command->bytes = parser_.consumed();
    parsed_offset_ = command->end();
    commands_.push_back(*command);
    if (in_transaction_) continue;
    complete_ = commands_.size();
    complete_offset_ = parsed_offset_;
  }
  return {};
}

runtime::Result<MasterStream::Command> MasterStream::classify(Args arguments,
                                                              ServerKind origin) const {
  if (arguments.empty()) return Command{.kind = Kind::silent};
  if (has_other_meaning(arguments, origin)) return Command{.kind = Kind::other_meaning};
  const auto rewritten = client_form_of(arguments, origin);
  if (rewritten) arguments = *rewritten;
  const CommandSpec* const spec = env_.commands().find(arguments);
  KeyIndexes keys;
  const bool known = spec != nullptr && spec->arity_fits(arguments.size()) &&
                     (spec->keys.empty() || keys_of(*spec, arguments, keys));
  if (keys.empty()) {
    const CommandCode code = code_of(spec);
    if (code == CommandCode::ping || code == CommandCode::replconf) {
      const bool asks = arguments.size() > 1 && same_name(arguments[1], "GETACK");
      return Command{.kind = Kind::silent, .asks_offset = asks};
    }
    if (code == CommandCode::multi) return Command{.kind = Kind::multi};
    if (code == CommandCode::exec) return Command{.kind = Kind::exec};
    if (code == CommandCode::select && known) {
      const auto db = runtime::number_in<uint16_t>(arguments[1]);
      if (db && *db < env_.settings().databases) return Command{.kind = Kind::select, .db = *db};
      return runtime::fail(std::string(kTooFewDatabases));
    }
    const auto kind = of_cluster_ ? kind_in_cluster(env_.commands(), arguments) : std::nullopt;
    if (kind) return Command{.kind = *kind};
  }
  if (!known) return Command{.kind = Kind::unknown};
  // In a cluster a large value leaves ahead of the rest of its transaction.
  const bool ahead = spec->transfers_value && env_.clustered();
  // Within a transaction it would be restored in one turn.
  const bool in_pieces = spec->restores && is_large_payload(env_, arguments[3]);
  const bool plain = may_be_queued(*spec) && !is_about_all(*spec) && !ahead && !in_pieces;
  const bool has_slot = of_cluster_ && !keys.empty();
  return Command{.kind = plain ? Kind::plain : Kind::alone,
                 .slot = has_slot ? object::key_slot(arguments[keys[0]]) : object::kSlots,
                 .unrepeatable = in_pieces || spec->code == CommandCode::swapdb,
                 .rewritten = rewritten.has_value(),
                 .spans_databases = spec->second_database != nullptr || runs_script(*spec),
                 .imports_key = spec->has(command_flag::kAsking)};
}

uint64_t MasterStream::taken_offset() const {
  return taken_ == 0 ? applied_.offset : commands_[taken_ - 1].end();
}

StreamPosition MasterStream::taken() const {
  const uint16_t db = taken_ == 0 ? applied_.db : commands_[taken_ - 1].db;
  return {applied_.replication_id, taken_offset(), db};
}

bool MasterStream::mark_applied() {
  if (taken_ == 0) return false;
  applied_ = taken();
  const auto end = commands_.begin() + static_cast<ptrdiff_t>(taken_);
  const bool asked = std::any_of(commands_.begin(), end, [](auto& of) { return of.asks_offset; });
  commands_.erase(commands_.begin(), end);
  complete_ -= std::exchange(taken_, 0);
  // No more bytes are moved than are dropped, which keeps a long backlog linear in time.
  const size_t done = applied_.offset - first_offset_;
  if (done == bytes_.size() || done >= std::max(kAppliedBytesMin, bytes_.size() / 2)) {
    bytes_.erase(0, done);
    if (bytes_.capacity() > 4 * std::max(kAppliedBytesMin, bytes_.size())) bytes_.shrink_to_fit();
    first_offset_ = applied_.offset;
  }
  return asked;
}

Args MasterStream::arguments_of(const Command& command, RequestParser& parser) const {
  parser.limits().bulk_bytes_max = INT64_MAX;
  parser.parse(text_of(command));
  return parser.args();
}

bool MasterStream::shares_key_with_next(const MasterStream& other, uint64_t end) const {
  RequestParser parser;
  const Command& wanted = *other.next();
  auto keys = keys_in(env_.commands(), other.arguments_of(wanted, parser));
  std::ranges::sort(keys);
  const auto is_wanted = [&](std::string_view key) {
    return std::ranges::binary_search(keys, key);
  };
  for (size_t i = taken_; i < commands_.size() && commands_[i].offset < end; ++i) {
    if (commands_[i].slot != wanted.slot) continue;
    const Args arguments = arguments_of(commands_[i], parser);
    if (std::ranges::any_of(keys_in(env_.commands(), arguments), is_wanted)) return true;
  }
  return false;
}

}  // namespace quorate::redis
