// quorate-server --import: see quorate/tools/import/import_tool.h.
#include <algorithm>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cstddef>
#include <cstdint>
#include <fmt/format.h>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/object/key.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/psync/remote/reply_parts.h"
#include "quorate/rdb/dump_payload.h"
#include "quorate/rdb/rdb_reader.h"
#include "quorate/rdb/value_pieces.h"
#include "quorate/runtime/progress.h"
#include "quorate/runtime/readable_numbers.h"
#include "quorate/tools/import/import_tool.h"

#include "tools/import/findings.h"
#include "tools/import/key_pages.h"
#include "tools/import/libraries.h"
#include "tools/import/remote_values.h"
#include "tools/import/search_indexes.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kProgressUs = 5'000'000;
constexpr unsigned kImportPassesMax = 3;
constexpr size_t kImportPieceBytes = size_t{128} << 10;

class Import {
 public:
  explicit Import(const ImportJob& copying)
      : copying_(copying),
        began_us_(now_us()),
        progress_(
            copying.loop.start_timer(kProgressUs, kProgressUs, [this] { print_progress(); })) {}

  // The copy is known to be complete only when a pass finds that nothing has changed.
  runtime::Status run(Worker& worker) {
    const auto both = read_topologies(worker, copying_);
    if (!both) return std::unexpected(both.error());
    estimate_keys(worker, both->source);
    while (pass_ < 2 || (pass_ < kImportPassesMax && changed_.count() != 0)) {
      if (auto status = run_pass(worker, *both); !status) return status;
    }
    if (auto status = copy_libraries(worker, *both); !status) return status;
    if (auto status = copy_indexes(worker, *both); !status) return status;
    report();
    if (copying_.needs_a_match && copies_.empty() && removed_ == 0 && failed_.count() == 0)
      return runtime::fail("No key matches " + redis::quoted(copying_.pattern));
    return conclude(copying_,
                    {&failed_, &not_removed_, &changed_, &failed_libraries_, &failed_indexes_});
  }

 private:
  // What was copied of a key, by the hash of its name.
  struct Copy {
    uint64_t payload_hash = 0;  // 0: the target may not have the value
    uint64_t digest = 0;
    uint64_t expiry_ms = 0;
    unsigned pass = 0;  // The last one that found the key at the source.
  };
  // A RESTORE that was sent.
  struct Restore {
    std::string_view key = {};
    Copy copy = {};
    bool is_change = false;  // False if only the encoding differs, such as the order of elements.
    std::string_view payload = {};
  };

  // A source that refuses DBSIZE only gets no estimate of the time.
  void estimate_keys(Worker& worker, const Topology& source) {
    for (const ServerUrl& url : source.nodes) {
      RemoteServer node(*source.server.connector, url);
      node.set_options({.attempts = 1});
      keys_in_pass_ += count_keys(worker, node, copying_.source.url.db).value_or(0);
    }
  }

  runtime::Status run_pass(Worker& worker, const Topologies& both) {
    if (++pass_ > 1) keys_in_pass_ = scanned_;
    seen_ = scanned_ = 0;
    pass_began_us_ = now_us();
    failed_.clear();
    not_removed_.clear();
    changed_.clear();
    if (pass_ == 2) copying_.say("All keys were read once. What has changed meanwhile follows");
    auto status =
        for_each_page(worker, copying_, both, Side::source, std::bind_front(&Import::copy, this));
    const auto gone = [this](const auto& of) { return of.second.pass < pass_; };
    if (!status || (!copying_.delete_extra_keys && std::ranges::none_of(copies_, gone)))
      return status;
    status = for_each_page(worker, copying_, both, Side::target,
                           std::bind_front(&Import::remove_gone, this, std::cref(both.source)));
    boost::unordered::erase_if(copies_, gone);
    return status;
  }

  runtime::Status copy(Worker& worker, Servers& servers, const KeyPage& page) {
    const auto values = read_values(copying_.types, worker, servers.source, page.db, page.keys);
    if (!values) return std::unexpected(values.error());
    seen_ += page.keys.size();
    scanned_ += page.scanned;
    std::vector<Restore> restores;
    for (size_t i = 0; i < page.keys.size(); ++i) {
      const CopiedValue& value = (*values)[i];
      if (value.payload.empty() && value.error.empty()) continue;  // gone meanwhile
      Copy& before = copies_[hash_of(page.keys[i], page.db)];
      before.pass = pass_;
      if (!value.error.empty()) {
        note_failure(page.db, page.keys[i], value.error);
        continue;
      }
      const uint64_t payload_hash = hash_of(value.payload) | 1;
      const bool same_expiry = is_same_expiry(before.expiry_ms, value.expiry_ms);
      if (before.payload_hash == payload_hash && same_expiry) continue;
      const uint64_t digest =
          digest_of_payload(copying_.types, value.payload).value_or(payload_hash);
      const Restore restore{page.keys[i],
                            {payload_hash, digest, value.expiry_ms, pass_},
                            before.digest != digest || !same_expiry,
                            value.payload};
      const auto reply = restore_in_pieces(worker, servers.target, page.db, page.keys[i], value);
      if (!reply) return std::unexpected(reply.error());
      if (!reply->empty()) {
        note(page.db, restore, *reply);
        continue;
      }
      restores.push_back(restore);
    }
    return restore_all(worker, servers.target, page.db, restores);
  }

  // A target that refuses a payload may be a Valkey, which gets it again in its own dialect. If it
  // refuses both, the first reason is reported.
  runtime::Status restore_all(Worker& worker, RemoteServer& target, unsigned db,
                              const std::vector<Restore>& restores) {
    if (restores.empty()) return {};
    CommandPipeline writes, repeats;
    for (const Restore& restore : restores) add_restore(writes, restore, restore.payload);
    const auto replies = target.execute(worker, db, writes);
    if (!replies) return std::unexpected(replies.error());
    std::vector<size_t> repeated;
    for (size_t i = 0; i < restores.size(); ++i) {
      const std::string_view reply = (*replies)->each[i];
      if (const auto converted =
              is_error(reply) ? payload_for_valkey(restores[i].payload) : std::nullopt) {
        add_restore(repeats, restores[i], *converted);
        repeated.push_back(i);
      } else {
        note(db, restores[i], reply);
      }
    }
    if (repeated.empty()) return {};
    const auto second_replies = target.execute(worker, db, repeats);
    if (!second_replies) return std::unexpected(second_replies.error());
    for (size_t i = 0; i < repeated.size(); ++i) {
      const std::string_view reply = (*second_replies)->each[i];
      note(db, restores[repeated[i]], is_error(reply) ? (*replies)->each[repeated[i]] : reply);
    }
    return {};
  }

  void add_restore(CommandPipeline& pipeline, const Restore& restore,
                   std::string_view payload) const {
    const std::string ttl = std::to_string(ttl_ms_until(restore.copy.expiry_ms));
    pipeline.add({"RESTORE", restore.key, ttl, payload, "REPLACE"});
  }

  // Returns the reply to the last piece that was sent. It is empty if the value needs a plain
  // RESTORE, because it is small or the target has refused the first piece, as a Redis does.
  runtime::Result<std::string> restore_in_pieces(Worker& worker, RemoteServer& target, unsigned db,
                                                 std::string_view key, const CopiedValue& value) {
    if (value.payload.size() <= kImportPieceBytes) return std::string();
    const auto opened = open_payload(value.payload);
    if (!opened) return std::string();
    RdbInput input(opened->value);
    const RdbEncoding encoding = encoding_in(opened->dialect, input.byte());
    if (!is_divisible(encoding)) return std::string();
    ValuePieces pieces;
    pieces.begin([&](RdbVisitor& visitor) { read_value(input, encoding, visitor); },
                 kImportPieceBytes);
    while (true) {
      ValuePiece piece = pieces.next();
      if (piece.is_whole()) return std::string();
      if (!input.ok()) piece.payload.clear();  // The target refuses it and removes the key.
      const std::string ttl = std::to_string(piece.last ? ttl_ms_until(value.expiry_ms) : 0);
      auto reply = target.call(
          worker, db, {"DYN.RESTORE", key, ttl, piece.payload, piece.position(), "REPLACE"});
      if (!reply) return reply;
      if (piece.first && is_error(*reply)) return std::string();
      if (piece.last || is_error(*reply)) return reply;
    }
  }

  void note(unsigned db, const Restore& restore, std::string_view reply) {
    Copy& copy = copies_[hash_of(restore.key, db)];
    if (text_in_reply(reply) != "OK") {
      copy = {.pass = pass_};
      return note_failure(db, restore.key, failure_of("RESTORE", reply));
    }
    ++copied_;
    if (copy.payload_hash != 0) ++copied_again_;
    copy = restore.copy;
    if (restore.is_change && pass_ > 1) note_change(db, restore.key);
  }

  // Returns the keys of a page of the target that the source's scan has not found in this pass.
  // Keys that this import has not copied count only if extra keys are to be removed.
  std::vector<std::string_view> keys_not_found(const KeyPage& page) const {
    std::vector<std::string_view> missed;
    for (const std::string& key : page.keys) {
      const auto copy = copies_.find(hash_of(key, page.db));
      if (copy == copies_.end() ? copying_.delete_extra_keys : copy->second.pass != pass_) {
        missed.emplace_back(key);
      }
    }
    return missed;
  }

  // Decides on a key that the source's scan has not found, given the source's reply to PTTL.
  bool must_remove(const Topology& source, unsigned db, std::string_view key,
                   std::string_view ttl) {
    Copy& copy = copies_[hash_of(key, db)];
    const std::optional<int64_t> ttl_ms = integer_in_reply(ttl);
    if (!ttl_ms) {
      note_not_removed(db, key, failure_of("PTTL", ttl));
    } else if (*ttl_ms != -2) {
      note_change(db, key);
    } else if (source.open_slots.contains(object::key_slot(key))) {
      // If only one master knows of the migration, no redirection leads to a key that has moved.
      note_not_removed(db, key, "its slot is migrating at the source");
    } else {
      const bool expired =
          copy.expiry_ms != 0 && ttl_ms_until(copy.expiry_ms) <= kExpiryToleranceMs;
      if (copy.pass != 0 && !expired) note_change(db, key);
      return true;
    }
    copy.pass = pass_;
    return false;
  }

  runtime::Status remove_gone(const Topology& source, Worker& worker, Servers& servers,
                              const KeyPage& page) {
    const std::vector<std::string_view> missed = keys_not_found(page);
    if (missed.empty()) return {};
    CommandPipeline pipeline, removals;
    for (const std::string_view key : missed) pipeline.add({"PTTL", key});
    const auto ttls = servers.source.execute(worker, page.db, pipeline);
    if (!ttls) return std::unexpected(ttls.error());
    std::vector<std::string_view> gone;
    for (size_t i = 0; i < missed.size(); ++i) {
      if (!must_remove(source, page.db, missed[i], (*ttls)->each[i])) continue;
      gone.push_back(missed[i]);
      removals.add({"DEL", missed[i]});
    }
    if (gone.empty()) return {};
    // The replies prove nothing if a migration or a failover has begun since the scan.
    if (auto unchanged = check_scan_was_complete(worker, source); !unchanged) return unchanged;
    const auto removed = servers.target.execute(worker, page.db, removals);
    if (!removed) return std::unexpected(removed.error());
    for (size_t i = 0; i < gone.size(); ++i) {
      if (integer_in_reply((*removed)->each[i])) {
        ++removed_;
        continue;
      }
      copies_[hash_of(gone[i], page.db)] = {.pass = pass_};
      note_not_removed(page.db, gone[i], failure_of("DEL", (*removed)->each[i]));
    }
    return {};
  }

  runtime::Status copy_libraries(Worker& worker, const Topologies& both) {
    if (!copying_.pattern.empty()) return {};
    const auto libraries = read_libraries(worker, both.source);
    if (!libraries) {
      failed_libraries_.add("Not copied: the functions: " + libraries.error().message);
      return {};
    }
    if (libraries->empty()) return {};
    CommandPipeline loads;
    for (const auto& [name, code] : *libraries) loads.add({"FUNCTION", "LOAD", "REPLACE", code});
    for (const ServerUrl& url : both.target.nodes) {
      RemoteServer node(*copying_.target.connector, url);
      const auto replies = node.execute(worker, 0, loads);
      if (!replies) return std::unexpected(replies.error());
      size_t next = 0;
      for (const auto& [name, code] : *libraries) {
        const std::string_view reply = (*replies)->each[next++];
        if (!is_error(reply)) continue;
        failed_libraries_.add(fmt::format("Not copied: the function library {}: {}",
                                          redis::quoted(name), reason_of(reply)));
      }
      if (failed_libraries_.count() != 0) return {};
    }
    copying_.say(fmt::format("{} function libraries were copied", libraries->size()));
    return {};
  }

  // Any node of a cluster has all definitions, and passes new ones on to the others.
  runtime::Status copy_indexes(Worker& worker, const Topologies& both) {
    if (!copying_.pattern.empty() || copying_.source.url.db.value_or(0) != 0 ||
        copying_.target.url.db.value_or(0) != 0) {
      return {};
    }
    RemoteServer source(*copying_.source.connector, both.source.nodes[0]);
    const auto indexes = read_indexes(worker, source);
    if (!indexes && indexes.error().errno_value == EACCES) {
      copying_.say("No search index is copied, because " + indexes.error().message);
      return {};
    }
    if (!indexes) failed_indexes_.add("Not copied: the search indexes: " + indexes.error().message);
    if (!indexes || indexes->empty()) return {};
    CommandPipeline creations;
    for (const RemoteIndex& index : *indexes) {
      creations.add(std::vector<std::string_view>(index.creation.begin(), index.creation.end()));
    }
    RemoteServer target(*copying_.target.connector, both.target.nodes[0]);
    const auto replies = target.execute(worker, 0, creations);
    if (!replies) return std::unexpected(replies.error());
    size_t copied = 0;
    for (size_t i = 0; i < indexes->size(); ++i) {
      const std::string_view reply = (*replies)->each[i];
      const std::string index = "the search index " + redis::quoted((*indexes)[i].name());
      if (is_existing_index_error(reply)) {
        copying_.say("The target keeps its own definition of " + index);
      } else if (is_error(reply)) {
        failed_indexes_.add(fmt::format("Not copied: {}: {}", index, reason_of(reply)));
      } else {
        if (auto added = copy_synonyms(worker, target, (*indexes)[i]); !added) return added;
        ++copied;
      }
    }
    copying_.say(fmt::format("{} search indexes were copied, without their aliases", copied));
    return {};
  }

  runtime::Status copy_synonyms(Worker& worker, RemoteServer& target, const RemoteIndex& index) {
    if (index.synonyms.empty()) return {};
    CommandPipeline updates;
    for (const auto& words : index.synonyms)
      updates.add(std::vector<std::string_view>(words.begin(), words.end()));
    const auto replies = target.execute(worker, 0, updates);
    if (!replies) return std::unexpected(replies.error());
    for (const std::string_view reply : (*replies)->each) {
      if (!is_error(reply)) continue;
      failed_indexes_.add(fmt::format("Not copied: the synonyms of the search index {}: {}",
                                      redis::quoted(index.name()), reason_of(reply)));
      break;
    }
    return {};
  }

  void note_failure(unsigned db, std::string_view key, std::string_view reason) {
    failed_.add(fmt::format("Not copied: {}: {}", name_of_key(db, key), reason));
  }
  void note_not_removed(unsigned db, std::string_view key, std::string_view reason) {
    not_removed_.add(fmt::format("Not removed: {}: {}", name_of_key(db, key), reason));
  }
  void note_change(unsigned db, std::string_view key) {
    changed_.add("Still being written: " + name_of_key(db, key));
  }

  // The first pass is always followed by a second one, which reads as much.
  void print_progress() {
    const uint64_t keys = std::max(keys_in_pass_, scanned_);
    const runtime::ProgressStats progress{true, scanned_, pass_ == 1 ? 2 * keys : keys,
                                          (now_us() - pass_began_us_) / 1000};
    std::string line =
        fmt::format("Pass {}: {} keys read, {} copied in all", pass_, seen_, copied_);
    if (const auto left = progress.seconds_left(); left && keys_in_pass_ != 0) {
      line += fmt::format("; {} % of this pass, and about {} left in all", 100 * scanned_ / keys,
                          runtime::readable_duration(static_cast<double>(*left)));
    }
    copying_.say(line);
  }
  void report() {
    const auto is_copied = [](const auto& of) { return of.second.payload_hash != 0; };
    copying_.say(fmt::format(
        "{} keys in {} s; of these {} had changed and were copied again, {} had gone and were "
        "removed",
        std::ranges::count_if(copies_, is_copied), (now_us() - began_us_) / 1'000'000,
        copied_again_, removed_));
  }

  uint64_t now_us() const { return copying_.loop.clock().monotonic_us(); }
  // As RESTORE takes it: 0 for no expiry, and otherwise at least 1.
  uint64_t ttl_ms_until(uint64_t expiry_ms) const {
    const uint64_t now_ms = now_us() / 1000;
    return expiry_ms == 0 ? 0 : std::max(expiry_ms, now_ms + 1) - now_ms;
  }

  const ImportJob copying_;
  boost::unordered_flat_map<uint64_t, Copy> copies_;
  unsigned pass_ = 0;
  uint64_t seen_ = 0, copied_ = 0, copied_again_ = 0, removed_ = 0;
  uint64_t keys_in_pass_ = 0, scanned_ = 0, pass_began_us_ = 0;  // KeyPage::scanned is their unit.
  // These three cover only the current pass, because the next one retries their keys.
  Findings failed_{"keys could not be copied"};
  Findings not_removed_{"keys could not be removed"};
  Findings changed_{"keys changed during the last pass: stop the writes and import again"};
  Findings failed_libraries_{"errors in copying functions"};
  Findings failed_indexes_{"errors in copying search indexes"};
  const uint64_t began_us_;
  std::unique_ptr<runtime::Timer> progress_;
};

}  // namespace

void import_keys(const ImportJob& copying, ImportDone done) {
  run_job(std::make_shared<Import>(copying), copying.loop, std::move(done));
}

}  // namespace quorate::redis
