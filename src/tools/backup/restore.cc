// quorate-server --restore moves the keys of the staging node to the target.

#include <algorithm>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <memory>
#include <tuple>
#include <utility>
#include <vector>

#include "quorate/object/counter.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/protocol/table/index_texts.h"
#include "quorate/psync/remote/import_ops.h"
#include "quorate/psync/remote/reply_parts.h"
#include "quorate/rdb/rdb_file.h"
#include "quorate/runtime/progress.h"
#include "quorate/runtime/readable_numbers.h"
#include "quorate/session/internal/propagated_command.h"
#include "quorate/tools/backup/backup_tools.h"

#include "tools/import/findings.h"
#include "tools/import/key_pages.h"
#include "tools/import/remote_server.h"
#include "tools/import/search_indexes.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kLoadPollUs = 50'000, kRestoreReportUs = 2'000'000;
constexpr size_t kUploadPartBytes = size_t{1} << 20;
// SAVE and DYN.LOAD take as long as the data needs. They must not be sent twice.
constexpr RemoteServer::Options kForLongCommands{
    .response_timeout_us = uint64_t{7} * 86'400'000'000, .attempts = 1, .accepts_loading = true};

class Restoring {
 public:
  using Steps = runtime::Status (Restoring::*)();

  Restoring(RestoreJob job, Steps steps) : job_(std::move(job)), steps_(steps) {
    staging_.set_options(kForLongCommands);
    target_.set_options({.accepts_loading = true});
  }

  runtime::Status run(Worker& worker) {
    worker_ = &worker;
    return (this->*steps_)();
  }

  runtime::Status check_target() {
    return job_.copying.pattern.empty() ? upload(0, "") : call(*worker_, target_, {"DBSIZE"});
  }
  runtime::Status wait_for_staging();
  runtime::Status replace_all_keys();
  runtime::Status create_missing_indexes();
  runtime::Status copy_idempotent_ids();
  runtime::Status preview();

 private:
  static runtime::Status call(Worker& worker, RemoteServer& server,
                              std::initializer_list<std::string_view> command);
  runtime::Status upload(uint64_t offset, std::string_view bytes);
  runtime::Status upload_dump();
  runtime::Status load_upload();
  runtime::Status add_missing_rules();
  runtime::Result<bool> report_loading(RemoteServer& server, std::string_view what);
  runtime::Status preview_matching_keys(const Topologies& both);
  void report(std::string_view what, uint64_t done, uint64_t all);

  const RestoreJob job_;
  const Steps steps_;
  Worker* worker_ = nullptr;
  RemoteServer staging_{*job_.copying.source.connector, job_.copying.source.url};
  RemoteServer target_{*job_.copying.target.connector, job_.copying.target.url};
  std::string_view step_;  // the one that report() was last called for
  uint64_t step_began_us_ = 0, reported_us_ = job_.copying.loop.clock().monotonic_us();
};

runtime::Status Restoring::call(Worker& worker, RemoteServer& server,
                                std::initializer_list<std::string_view> command) {
  const auto reply = server.call(worker, 0, command);
  if (!reply) return std::unexpected(reply.error());
  if (is_error(*reply)) return server.refusal(*command.begin(), *reply);
  return {};
}

void Restoring::report(std::string_view what, uint64_t done, uint64_t all) {
  const uint64_t now_us = job_.copying.loop.clock().monotonic_us();
  if (std::exchange(step_, what) != what) step_began_us_ = now_us;
  if (all == 0 || now_us < std::max(reported_us_, step_began_us_) + kRestoreReportUs) return;
  reported_us_ = now_us;
  const runtime::ProgressStats progress{true, done, all, (now_us - step_began_us_) / 1000};
  job_.copying.say(fmt::format("{}: {}", what, progress.percent_text()));
}

// Returns whether the server is loading.
runtime::Result<bool> Restoring::report_loading(RemoteServer& server, std::string_view what) {
  const auto reply = server.call(*worker_, 0, {"INFO", "persistence"});
  if (!reply) return std::unexpected(reply.error());
  const auto number = [&](std::string_view field) {
    return static_cast<uint64_t>(object::parse_integer(info_field(*reply, field)).value_or(0));
  };
  report(what, number("loading_loaded_bytes"), number("loading_total_bytes"));
  return info_field(*reply, "loading") != "0";
}

runtime::Status Restoring::wait_for_staging() {
  while (true) {
    const auto loading = report_loading(staging_, "Replaying the backup");
    if (!loading) return runtime::fail("The replay has ended early. The server is unchanged.");
    if (!*loading) return {};
    worker_->sleep(kLoadPollUs);
  }
}

runtime::Status Restoring::upload(uint64_t offset, std::string_view bytes) {
  return call(*worker_, target_,
              {"DYN.UPLOAD", std::to_string(job_.upload_id), std::to_string(offset), bytes});
}

runtime::Status Restoring::upload_dump() {
  if (auto saved = call(*worker_, staging_, {"SAVE"}); !saved) return saved;
  const auto file = job_.files.open(job_.staging_dump, runtime::OpenMode::read_only);
  const auto bytes = file ? (*file)->size() : std::unexpected(file.error());
  if (!bytes) return std::unexpected(bytes.error());
  std::vector<char> part(kUploadPartBytes);
  for (uint64_t offset = 0; offset < *bytes; offset += part.size()) {
    const auto read = (*file)->read_at(offset, part);
    if (!read) return std::unexpected(read.error());
    if (auto sent = upload(offset, {part.data(), *read}); !sent) return sent;
    report("Uploading", offset, *bytes);
  }
  return {};
}

// DYN.LOAD uses the connection of the upload, because the URL may be that of a load balancer.
runtime::Status Restoring::load_upload() {
  runtime::Status status;
  bool ended = false;
  target_.set_options(kForLongCommands);
  const Worker loader(
      job_.copying.loop,
      [&](Worker& worker) {
        status = call(worker, target_, {"DYN.LOAD", fmt::format("upload-{}.rdb", job_.upload_id)});
      },
      [&] { ended = true; });
  RemoteServer observer(*job_.copying.target.connector, job_.copying.target.url);
  observer.set_options({.attempts = 1, .accepts_loading = true});
  while (!ended) {
    worker_->sleep(kLoadPollUs);
    if (!ended) std::ignore = report_loading(observer, "Loading");
  }
  return status;
}

runtime::Status Restoring::replace_all_keys() {
  if (auto replayed = wait_for_staging(); !replayed) return replayed;
  if (const auto uploaded = upload_dump(); !uploaded) {
    std::ignore = upload(0, "");
    return runtime::fail(uploaded.error().message + "\nThe server is unchanged.");
  }
  const auto keys = count_keys(*worker_, staging_, std::nullopt);
  if (!keys) return std::unexpected(keys.error());
  // With the rules in place first, the restored keys need not move. A target that is waiting for
  // the end of an interrupted load refuses them, and gets them afterwards.
  const bool has_rules = add_missing_rules().has_value();
  job_.copying.say(fmt::format("Replacing all keys of {} with the backup's {} keys",
                               target_.url().address(), runtime::readable_count(*keys)));
  if (const auto loaded = load_upload(); !loaded) {
    return runtime::fail(loaded.error().message +
                         "\nIf the server replies -LOADING from now on, repeat the restore.");
  }
  target_.set_options({.attempts = 1});
  std::ignore = upload(0, "");  // It only frees the space.
  const runtime::Status added = has_rules ? runtime::Status() : add_missing_rules();
  if (added) return {};
  return runtime::fail(
      fmt::format("{}\nThe keys are restored, but not the colocation rules. To add them, send "
                  "DYN.COLOCATE ADD {}",
                  added.error().message, fmt::join(job_.rules, " ")));
}

// A rule of the target stays, also if the backup has another one with its name. It has its own
// connection, because that of the upload must not be lost.
runtime::Status Restoring::add_missing_rules() {
  if (job_.rules.empty()) return {};
  RemoteServer target(*job_.copying.target.connector, job_.copying.target.url);
  target.set_options(kForLongCommands);
  const auto listed = target.call(*worker_, 0, {"DYN.COLOCATE", "LIST"});
  if (!listed) return std::unexpected(listed.error());
  if (is_error(*listed)) return target.refusal("DYN.COLOCATE", *listed);
  const auto name_of_rule = [](std::string_view rule) { return rule.substr(0, rule.find('=')); };
  const auto present = texts_in(*listed);
  std::vector<std::string_view> missing;
  for (const std::string& rule : job_.rules) {
    if (!std::ranges::contains(present, name_of_rule(rule), name_of_rule))
      missing.emplace_back(rule);
  }
  if (missing.empty()) return {};
  std::vector<std::string_view> words{"DYN.COLOCATE", "ADD"};
  words.insert(words.end(), missing.begin(), missing.end());
  const auto reply = target.call(*worker_, 0, words);
  if (!reply) return std::unexpected(reply.error());
  if (is_error(*reply)) return target.refusal("DYN.COLOCATE", *reply);
  job_.copying.say(fmt::format("Added the colocation rules {}", fmt::join(missing, " ")));
  return {};
}

// An import copies the payloads of DUMP, which lack the idempotent IDs of streams.
runtime::Status Restoring::copy_idempotent_ids() {
  const auto both = read_topologies(*worker_, job_.copying);
  if (!both) return std::unexpected(both.error());
  Findings refused("streams were restored without their idempotent IDs");
  const auto copy = [&](Worker& own, Servers& servers, const KeyPage& page) -> runtime::Status {
    CommandPipeline reads;
    for (const std::string& key : page.keys) reads.add({"XINFO", "STREAM", key, kIdmpPatchOption});
    const auto replies = servers.source.execute(own, page.db, reads);
    if (!replies) return std::unexpected(replies.error());
    for (size_t i = 0; i < page.keys.size(); ++i) {
      if (!is_array((*replies)->each[i])) continue;  // The key is no stream.
      for (const std::string_view patch : texts_in((*replies)->each[i])) {
        const auto reply =
            servers.target.call(own, page.db, {"XCFGSET", page.keys[i], kIdmpPatchOption, patch});
        if (!reply) return std::unexpected(reply.error());
        if (!is_error(*reply)) continue;
        refused.add(
            fmt::format("Not restored: the idempotent IDs of {}, which need Quorate 0.15.0 "
                        "or later and the permission for XCFGSET",
                        name_of_key(page.db, page.keys[i])));
        break;
      }
    }
    return {};
  };
  const runtime::Status status = for_each_page(*worker_, job_.copying, *both, Side::source, copy);
  return status ? conclude(job_.copying, {&refused}) : status;
}

// Only a dump has the exact definitions and the aliases.
runtime::Status Restoring::create_missing_indexes() {
  if (auto replayed = wait_for_staging(); !replayed) return replayed;
  const auto names = staging_.call(*worker_, 0, {"FT._LIST"});
  if (!names) return std::unexpected(names.error());
  if (texts_in(*names).empty()) return {};
  if (auto saved = call(*worker_, staging_, {"SAVE"}); !saved) return saved;
  const auto file = job_.files.open(job_.staging_dump, runtime::OpenMode::read_only);
  const auto bytes = file ? (*file)->size() : std::unexpected(file.error());
  if (!bytes) return std::unexpected(bytes.error());
  RdbFileReader dump(**file, *bytes);
  if (const auto first = dump.next(); !first) return std::unexpected(first.error());
  for (const CommandWords& words : dump.take_indexes().commands) {
    std::vector<std::string_view> command(words.begin(), words.end());
    // These replace nothing, and neither do the commands that add words to a list.
    if (words[0] == kSetAlias) command[0] = "FT.ALIASADD";
    if (words[0] == kCreateIndex) command[0] = "FT.CREATE";
    const auto reply = target_.call(*worker_, 0, command);
    if (!reply) return std::unexpected(reply.error());
    const std::string_view text = *reply;
    if (is_unknown_command(text)) {
      job_.copying.say("No search index is restored, because the server has no search");
      return {};
    }
    if (is_existing_index_error(text)) continue;
    if (is_error(text)) return target_.refusal(command[0], text);
    if (words[0] == kAddSynonyms || words[0] == kAddWords) continue;
    job_.copying.say("Created the search index or alias " + redis::quoted(command[1]));
  }
  return {};
}

runtime::Status Restoring::preview() {
  if (auto replayed = wait_for_staging(); !replayed) return replayed;
  if (!job_.copying.pattern.empty()) {
    const auto both = read_topologies(*worker_, job_.copying);
    return both ? preview_matching_keys(*both) : std::unexpected(both.error());
  }
  const auto restored = count_keys(*worker_, staging_, std::nullopt);
  if (!restored) return std::unexpected(restored.error());
  const auto replaced = count_keys(*worker_, target_, std::nullopt);  // A load may be interrupted.
  job_.copying.say(fmt::format(
      "The backup has {} keys at that time. They would replace all {}keys of {}.",
      runtime::readable_count(*restored), replaced ? runtime::readable_count(*replaced) + " " : "",
      target_.url().address()));
  return {};
}

runtime::Status Restoring::preview_matching_keys(const Topologies& both) {
  uint64_t restored = 0, replaced = 0, present = 0;
  const auto look_up = [&](Worker& own, Servers& servers, const KeyPage& page) -> runtime::Status {
    CommandPipeline pipeline;
    for (const std::string& key : page.keys) pipeline.add({"EXISTS", key});
    const auto replies = servers.target.execute(own, page.db, pipeline);
    if (!replies) return std::unexpected(replies.error());
    for (const std::string_view reply : (*replies)->each) {
      if (is_error(reply)) return servers.target.refusal("EXISTS", reply);
      if (integer_in_reply(reply) == 1) ++replaced;
    }
    restored += page.keys.size();
    return {};
  };
  const auto count = [&present](Worker&, Servers&, const KeyPage& page) {
    present += page.keys.size();
    return runtime::Status();
  };
  const bool deletes = job_.copying.delete_extra_keys;
  runtime::Status status = for_each_page(*worker_, job_.copying, both, Side::source, look_up);
  if (status && deletes) status = for_each_page(*worker_, job_.copying, both, Side::target, count);
  if (!status) return status;
  const std::string removal =
      " and remove " + runtime::readable_count(present - std::min(present, replaced));
  job_.copying.say(fmt::format(
      "The backup has {} matching keys at that time. They would replace {} keys of {}{}.",
      runtime::readable_count(restored), runtime::readable_count(replaced), target_.url().address(),
      deletes ? "," + removal : ""));
  return {};
}

void run_restoring(const RestoreJob& job, Restoring::Steps steps, ImportDone done) {
  run_job(std::make_shared<Restoring>(job, steps), job.copying.loop, std::move(done));
}

}  // namespace

void check_restore_target(const RestoreJob& job, ImportDone done) {
  run_restoring(job, &Restoring::check_target, std::move(done));
}

void preview_restore(const RestoreJob& job, ImportDone done) {
  run_restoring(job, &Restoring::preview, std::move(done));
}

void restore_keys(const RestoreJob& job, ImportDone done) {
  if (job.copying.pattern.empty()) {
    return run_restoring(job, &Restoring::replace_all_keys, std::move(done));
  }
  const bool has_all_keys =
      job.copying.pattern == "*" && job.copying.target.url.db.value_or(0) == 0;
  const ImportDone after_import = [job, done](const runtime::Status& status) {
    if (!status) return done(status);
    run_restoring(job, &Restoring::copy_idempotent_ids, done);
  };
  run_restoring(job,
                has_all_keys ? &Restoring::create_missing_indexes : &Restoring::wait_for_staging,
                [copying = job.copying, after_import](const runtime::Status& status) {
                  if (!status) return after_import(status);
                  import_keys(copying, after_import);
                });
}

}  // namespace quorate::redis
