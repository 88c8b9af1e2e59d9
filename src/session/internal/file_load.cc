#include "quorate/session/internal/file_load.h"

#include <algorithm>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <iterator>
#include <optional>
#include <set>
#include <string_view>
#include <utility>

#include "quorate/cluster/left_out.h"
#include "quorate/dispatch/transactions/key_lock.h"
#include "quorate/engine/ask_control.h"
#include "quorate/engine/own_key.h"
#include "quorate/engine/shard_env.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/rdb/aof_file.h"
#include "quorate/rdb/rdb_file.h"
#include "quorate/rdb/rdb_value.h"
#include "quorate/rdb/value_check.h"
#include "quorate/rdb/value_pieces.h"
#include "quorate/runtime/log.h"
#include "quorate/scripts/function_libraries.h"

#include "session/internal/command_feed.h"

namespace quorate::redis {
namespace {

class StringOf final : public RdbVisitor {
 public:
  void string(std::string_view value) override { text = value; }
  std::string text;
};

// Turns the files into commands. Transactions are replayed as single commands, because no client
// reads during a load, and an interrupted load starts over.
class FileCommands final : public CommandSource {
 public:
  FileCommands(SourceFiles files, ShardEnv& env, std::shared_ptr<LoadedFiles> loaded,
               std::function<void(uint64_t)> progress)
      : files_(std::move(files)),
        env_(env),
        followed_(env.cluster().view().followed()),
        fence_(env.cluster().view().load()),
        keeps_expired_(files_.append_only || followed_),
        loaded_(std::move(loaded)),
        progress_(std::move(progress)),
        bytes_left_(files_.bytes()) {}

  runtime::Result<Next> next(CommandFeed& feed) override;
  // WRONGTYPE is skipped in append-only files, as in Redis. The commands of a backup begin a little
  // before its base dump, in which a key may already have another type.
  bool skips_wrong_type() const override { return files_.append_only; }
  // A refused search command is skipped if it may come from another server, which has options that
  // Quorate lacks. Quorate's own dumps are loaded completely or fail.
  bool skips_search_commands() const override { return files_.append_only || has_foreign_indexes_; }
  void command_failed() override { ++loaded_->failed_commands; }

 private:
  const SourceFile& file() const { return files_.files[at_]; }
  bool master_has_changed() const;
  void flush_all(CommandFeed& feed);
  void open(CommandFeed& feed);
  void close();
  runtime::Status restore_next(CommandFeed& feed);
  void create_indexes(CommandFeed& feed, const SavedIndexes& indexes);
  runtime::Status restore(CommandFeed& feed, const RdbKey& key);
  runtime::Status restore_piece(CommandFeed& feed);
  runtime::Status set(CommandFeed& feed, const RdbKey& key);
  // Whether to skip an expired key. It is kept if later commands of an AOF or master may use it.
  bool has_expired(const RdbKey& key) const {
    return !keeps_expired_ && key.expiry_ms != 0 && key.expiry_ms <= env_.loop().clock().wall_ms();
  }
  runtime::Status replay_next(CommandFeed& feed);
  void replay(CommandFeed& feed, const AofCommand& command);
  void replay_transaction(CommandFeed& feed);
  runtime::Status end_commands();

  SourceFiles files_;
  ShardEnv& env_;
  const std::optional<cluster::ReplicatedMaster> followed_;  // the files' source
  const std::optional<cluster::LoadState> fence_;
  const bool keeps_expired_;
  const std::shared_ptr<LoadedFiles> loaded_;
  const std::function<void(uint64_t)> progress_;
  uint64_t bytes_left_;  // in the files that are not finished
  size_t at_ = 0;        // the index of the current file
  uint64_t steps_ = 0;
  bool has_foreign_indexes_ = false;
  std::set<std::string> omitted_;  // the phrases of LoadedFiles::omitted
  // At most one of these has a value: the reader of the current part of the file.
  std::optional<RdbFileReader> dump_;
  std::optional<AofReader> commands_;
  std::optional<std::string> transaction_;  // the commands since MULTI, in RESP
  RdbKey key_;                              // the key of pieces_
  bool skips_key_ = false;
  runtime::Status key_status_;
  ValuePieces pieces_;  // reads dump_
};

// Returns whether a newer REPLICAOF has arrived, or another node has taken over the link.
bool FileCommands::master_has_changed() const {
  if (!followed_) return false;
  const cluster::ClusterView& view = env_.cluster().view();
  const object::Key own = object::Key::of(kReplicaOffsetKey, 0, env_.hash_seed());
  return !view.followed() || view.followed()->order != followed_->order ||
         !view.self_leads(own.slot);
}

runtime::Result<CommandSource::Next> FileCommands::next(CommandFeed& feed) {
  if (master_has_changed()) return runtime::fail("this node no longer replicates the master");
  if (env_.cluster().view().load() != fence_) {
    return runtime::fail("another node has taken over meanwhile");
  }
  if (std::exchange(files_.begun, false)) flush_all(feed);
  if (at_ == files_.files.size()) return Next::end;
  if (!dump_ && !commands_) open(feed);
  constexpr uint64_t kStepsPerReport = 1024;
  if (++steps_ % kStepsPerReport == 0 || pieces_.has_next()) {
    const uint64_t of_file = dump_ ? dump_->bytes_left() : file().bytes - commands_->position();
    progress_(bytes_left_ - file().bytes + of_file);
  }
  const runtime::Status read = dump_ ? restore_next(feed) : replay_next(feed);
  if (!read) return runtime::fail("'" + file().name + "': " + read.error().message);
  if (!pieces_.has_next()) return Next::more;
  feed.go_on();  // Yield after each piece, even if its key is skipped and makes no requests.
  return Next::later;
}

void FileCommands::flush_all(CommandFeed& feed) {
  feed.apply({"FLUSHALL"});
  feed.apply({"FUNCTION", "FLUSH"});
}

void FileCommands::open(CommandFeed& feed) {
  feed.select("0");
  runtime::File& from = *file().file;
  if (!files_.append_only || RdbFileReader::begins(from)) {
    dump_.emplace(from, file().bytes);
  } else {
    commands_.emplace(from, 0, file().bytes);
  }
}

void FileCommands::close() {
  dump_.reset();
  commands_.reset();
  bytes_left_ -= file().bytes;
  ++at_;
}

// ---- a dump

runtime::Status FileCommands::restore_next(CommandFeed& feed) {
  if (pieces_.has_next()) return restore_piece(feed);
  const auto next = dump_->next();
  if (!next) return std::unexpected(next.error());
  for (const std::string& code : dump_->take_libraries()) {
    feed.apply({"FUNCTION", "LOAD", "REPLACE", code});
  }
  create_indexes(feed, dump_->take_indexes());
  if (*next) return restore(feed, **next);
  feed.set_origin(dump_->writer());
  const RdbFileReader::Skipped& skipped = dump_->skipped();
  loaded_->origin = dump_->origin();
  loaded_->module_keys += skipped.module_keys;
  omitted_.insert(skipped.other_parts.begin(), skipped.other_parts.end());
  loaded_->omitted = fmt::to_string(fmt::join(omitted_, ", "));
  const uint64_t left = dump_->bytes_left();
  dump_.reset();
  if (!files_.append_only || left == 0) {
    close();
  } else {
    commands_.emplace(*file().file, file().bytes - left, file().bytes);
  }
  return {};
}

void FileCommands::create_indexes(CommandFeed& feed, const SavedIndexes& indexes) {
  has_foreign_indexes_ |= indexes.are_foreign;
  for (const CommandWords& words : indexes.commands) {
    feed.select("0");
    feed.apply(std::vector<std::string_view>(words.begin(), words.end()));
  }
  if (indexes.unreadable == 0) return;
  spdlog::warn("Left out: {} search indexes that have an unknown format or are not in database 0",
               indexes.unreadable);
  loaded_->failed_commands += indexes.unreadable;
}

runtime::Status FileCommands::restore(CommandFeed& feed, const RdbKey& key) {
  const bool plain = key.encoding == RdbEncoding::string && !key.idle_s && !key.frequency;
  if (plain) return set(feed, key);
  key_ = key;
  skips_key_ = has_expired(key);
  pieces_.begin([this](RdbVisitor& visitor) { key_status_ = dump_->read_value(visitor); },
                piece_bytes(env_));
  return restore_piece(feed);
}

// Sends the next piece of the current key's value as RESTORE or DYN.RESTORE. An error ends the
// load, and closing its session then removes the partly written key.
runtime::Status FileCommands::restore_piece(CommandFeed& feed) {
  const ValuePiece piece = pieces_.next();
  if (!key_status_) {
    return runtime::fail("the key " + redacted(quoted(key_.name)) + ": " +
                         key_status_.error().message);
  }
  if (piece.empty) {  // An older Redis may have left such a key.
    spdlog::warn("The key {} of the dump is left out: it has a type, but no elements",
                 redacted(quoted(key_.name)));
    return {};
  }
  if (skips_key_) return {};
  feed.select(std::to_string(key_.db));
  const std::string expiry = std::to_string(piece.last ? key_.expiry_ms : 0);
  std::vector<std::string_view> words{piece.is_whole() ? "RESTORE" : "DYN.RESTORE", key_.name,
                                      expiry, piece.payload};
  if (!piece.is_whole()) words.push_back(piece.position());
  words.insert(words.end(), {"REPLACE", "ABSTTL"});
  std::string access;
  if (key_.idle_s || key_.frequency) {
    access = std::to_string(key_.idle_s ? *key_.idle_s : *key_.frequency);
    words.insert(words.end(), {key_.idle_s ? "IDLETIME" : "FREQ", access});
  }
  feed.apply(words);
  if (piece.last) ++loaded_->keys;
  return {};
}

// Loads a string key with SET, which is faster than RESTORE.
runtime::Status FileCommands::set(CommandFeed& feed, const RdbKey& key) {
  StringOf value;
  if (const auto read = dump_->read_value(value); !read) {
    return runtime::fail("the key " + redacted(quoted(key.name)) + ": " + read.error().message);
  }
  if (has_expired(key)) return {};
  feed.select(std::to_string(key.db));
  if (key.expiry_ms == 0) {
    feed.apply({"SET", key.name, value.text});
  } else {
    feed.apply({"SET", key.name, value.text, "PXAT", std::to_string(key.expiry_ms)});
  }
  ++loaded_->keys;
  return {};
}

// ---- commands

runtime::Status FileCommands::replay_next(CommandFeed& feed) {
  const auto command = commands_->next();
  if (!command) return std::unexpected(command.error());
  if (!*command) return end_commands();
  const Args words = (*command)->words;
  if (words.size() == 1 && same_name(words[0], "MULTI")) {
    transaction_.emplace();
  } else if (words.size() == 1 && same_name(words[0], "EXEC")) {
    replay_transaction(feed);
  } else if (transaction_) {
    *transaction_ += (*command)->encoded;
  } else {
    replay(feed, **command);
  }
  return {};
}

void FileCommands::replay(CommandFeed& feed, const AofCommand& command) {
  feed.apply(command.words, command.encoded);
  ++loaded_->commands;
}

void FileCommands::replay_transaction(CommandFeed& feed) {
  RequestParser parser;
  parser.limits().bulk_bytes_max = INT64_MAX;
  std::string_view rest = transaction_ ? *transaction_ : std::string_view();
  while (parser.parse(rest) == ParseStatus::complete) {
    replay(feed, {parser.args(), rest.substr(0, parser.consumed())});
    rest.remove_prefix(parser.consumed());
  }
  transaction_.reset();
}

runtime::Status FileCommands::end_commands() {
  const uint64_t cut_off = commands_->cut_off_bytes();
  if (cut_off != 0 || transaction_) {
    const std::string what = transaction_ ? "a transaction" : "a command";
    if (at_ + 1 != files_.files.size())
      return runtime::fail("ends in the middle of " + what + ", and is not the last file");
    if (!files_.may_be_cut_off) {
      return runtime::fail("ends in the middle of " + what +
                           ", which 'aof-load-truncated no' does not allow: repair the file with "
                           "redis-check-aof --fix, or set that to yes");
    }
    spdlog::warn("'{}' ends in the middle of {}, which is left out: its last write was cut off",
                 file().name, what);
  }
  transaction_.reset();
  close();
  return {};
}

// Stores in the cluster's settings how many keys and commands the load has skipped. These counts
// replace the earlier ones, because the load has replaced all keys.
void save_left_out(ShardEnv& env, const LoadedFiles& loaded, SettingsChanged done) {
  const cluster::LeftOut counts{.commands = loaded.failed_commands, .keys = loaded.module_keys};
  if (counts == env.cluster().view().left_out()) return done({});
  change_settings(
      env,
      [counts](const cluster::MemberList& members) { return std::vector{counts.setting(members)}; },
      std::move(done));
}

}  // namespace

std::optional<uint64_t> dump_moment_s(runtime::File& file) {
  const auto bytes = file.size();
  if (!bytes) return std::nullopt;
  RdbFileReader reader(file, *bytes);
  return reader.next() ? reader.moment_s() : std::nullopt;
}

runtime::Result<std::vector<std::string>> check_dump(const SourceFile& dump,
                                                     const DumpLimits& limits) {
  RdbFileReader reader(*dump.file, dump.bytes);
  std::vector<std::string> libraries;
  while (true) {
    const auto key = reader.next();
    if (!key) return std::unexpected(key.error());
    std::ranges::move(reader.take_libraries(), std::back_inserter(libraries));
    if (!*key) return libraries;
    if ((*key)->db >= limits.databases) {
      return runtime::fail("it has keys in database " + std::to_string((*key)->db) +
                           ": start with 'databases' at least " + std::to_string((*key)->db + 1));
    }
    // proto-max-bulk-len is not checked for a string, because the internal SET that loads it has no
    // such limit.
    const bool is_string = (*key)->encoding == RdbEncoding::string;
    ValueCheck check(limits.types, is_string ? UINT64_MAX : limits.text_bytes_max,
                     ValueCheck::Duplicates::not_checked);
    if (const auto read = reader.read_value(check); !read) return std::unexpected(read.error());
    if (check.refusal().empty()) continue;
    return runtime::fail(fmt::format("the key {} cannot be loaded: {}",
                                     redacted(quoted((*key)->name)), check.refusal()));
  }
}

runtime::Status check_libraries(FunctionLibraries& functions,
                                const std::vector<std::string>& code) {
  for (const std::string& each : code) {
    const auto library = functions.load(each, FunctionLibraries::Replace::yes);
    if (!library) return runtime::fail("its functions: " + library.error().message);
  }
  return {};
}

std::unique_ptr<runtime::Stream> make_file_loader(ShardEnv& env, SourceFiles files,
                                                  LoadHandler handler) {
  auto loaded = std::make_shared<LoadedFiles>();
  auto source =
      std::make_unique<FileCommands>(std::move(files), env, loaded, std::move(handler.progress));
  return std::make_unique<CommandFeed>(
      env, std::move(source),
      [&env, loaded, ended = std::move(handler.ended)](const runtime::Status& status) mutable {
        if (!status) return ended(std::unexpected(status.error()));
        save_left_out(env, *loaded,
                      [loaded, ended = std::move(ended)](const runtime::Status& saved) mutable {
                        if (saved) {
                          ended(*loaded);
                        } else {
                          ended(std::unexpected(saved.error()));
                        }
                      });
      });
}

}  // namespace quorate::redis
