#include "server/takeover.h"

#include <algorithm>
#include <fmt/format.h>
#include <utility>

#include "quorate/rdb/rdb_file.h"
#include "quorate/runtime/log.h"

#include "server/setting_aside.h"

namespace quorate::server {
namespace {

using Kind = KnownFile::Kind;

struct RdbHead {
  redis::RdbOrigin origin;
  std::string named_origin;  // empty unless Quorate has written the file
};

std::optional<RdbHead> read_head(runtime::FileSystem& files, const std::string& path) {
  const auto file = files.open(path, runtime::OpenMode::read_only);
  if (!file) return std::nullopt;
  redis::RdbFileReader reader(**file, (*file)->size().value_or(0));
  if (!reader.next()) return std::nullopt;
  return RdbHead{reader.origin(), reader.named_origin()};
}

uint64_t total_bytes(runtime::FileSystem& files, const std::vector<std::string>& paths) {
  uint64_t bytes = 0;
  for (const std::string& path : paths) {
    const auto file = files.open(path, runtime::OpenMode::read_only);
    if (file) bytes += (*file)->size().value_or(0);
  }
  return bytes;
}

}  // namespace

Takeover::Takeover(runtime::FileSystem& files, const runtime::Clock& clock, const Config& config,
                   std::optional<redis::RdbOrigin> dump_origin)
    : files_(files),
      clock_(clock),
      config_(config),
      dump_origin_(dump_origin),
      dump_path_(config.dir + "/" + config.dbfilename),
      record_path_(config.dir + "/redis-files"),
      append_only_(files, config.dir, config) {}

// ---- at the start

runtime::Status Takeover::open(bool holds_data) {
  if (files_.exists(record_path_)) {
    known_ = saved_ = KnownFiles::parse(runtime::read_file(files_, record_path_).value_or(""));
    if (!files_.exists(dump_path_) && !files_.exists(append_only_.root())) known_ = {};
    return {};
  }
  if (!config_.persistence) return {};
  // Nothing tells whether the earlier release or a Redis has written this dump.
  if (holds_data && files_.exists(dump_path_)) {
    const std::string kept = unused_path(files_, clock_, dump_path_ + ".kept");
    if (auto renamed = files_.rename(dump_path_, kept); !renamed) return renamed;
    spdlog::info("Renamed '{}' to '{}', because an earlier release has not recorded its origin",
                 dump_path_, kept);
  }
  if (holds_data) note_not_loaded(append_only());
  // A node must be able to start on a full disk. The next start tries again.
  const auto saved = runtime::replace_file(files_, record_path_, known_.text());
  if (!saved) spdlog::warn("{}", saved.error().message);
  return {};
}

runtime::Result<RedisFiles> Takeover::find() {
  const bool is_dump_known = known(dump()) != nullptr;
  const bool is_append_only_known = known(append_only()) != nullptr;
  NewerFiles newer = NewerFiles::unknown;
  if (is_dump_known != is_append_only_known) {
    newer = is_dump_known ? NewerFiles::append_only : NewerFiles::dump;
  }
  auto found = find_redis_files(files_, config_.dir, config_, newer);
  if (!found || (found->append_only ? is_dump_known : is_append_only_known)) return found;
  note_not_loaded(found->append_only ? dump() : append_only());
  return found;
}

bool Takeover::are_unknown(const RedisFiles& found) const { return is_unknown(group_of(found)); }

// A Redis with append-only files starts from those, even if its dump is what it has written last.
bool Takeover::have_replaced(const RedisFiles& found, uint64_t data_state) const {
  if (is_as_loaded(data_state)) return true;
  const bool uses_append_only = needs_append_only() && files_.exists(append_only_.root());
  return had_state(group_of(found).name, data_state) &&
         (!uses_append_only || had_state(append_only_.name(), data_state));
}

// This reads the saved record, because find() may have noted the newer files of that name.
bool Takeover::had_state(const std::string& name, uint64_t data_state) const {
  bool has_any = false;
  for (const KnownFile& file : saved_.files) {
    if (file.name != name) continue;
    if (!file.has_state(data_state)) return false;
    has_any = true;
  }
  return has_any;
}

std::string Takeover::roots() const {
  std::string names;
  for (const std::string& path : {dump_path_, append_only_.place()}) {
    if (files_.exists(path)) names += fmt::format("{}'{}'", names.empty() ? "" : " and ", path);
  }
  return names;
}

// ---- loads

runtime::Status Takeover::begin_load(const RedisFiles& found) {
  loading_.reset();
  if (!found.append_only && found.paths != std::vector{dump_path_}) return {};
  const Group group = group_of(found);
  const auto checksum = checksum_of(group);
  if (!checksum) return std::unexpected(checksum.error());
  loading_ = {group.name, Kind::loaded, *checksum};
  return {};
}

runtime::Status Takeover::end_load(const redis::LoadedFiles& loaded, uint64_t data_state) {
  std::optional<KnownFile> file = std::exchange(loading_, std::nullopt);
  if (!file) return {};
  file->data_state = data_state;
  const auto head = read_head(files_, dump_path_);
  if (file->name != config_.dbfilename) {
    known_.origin = dump_origin_.value_or(origin_of_append_only(loaded.origin));
  } else if (!head || head->named_origin.empty()) {
    known_.origin = loaded.origin;
  } else {
    if (loaded.module_keys == 0 && loaded.failed_commands == 0) file->kind = Kind::written;
    if (const auto named = redis::RdbOrigin::of_word(head->named_origin)) known_.origin = named;
  }
  known_.set(*file);
  return save_record();
}

// The files may have no RDB preamble, or one from before their server was replaced by Valkey.
redis::RdbOrigin Takeover::origin_of_append_only(
    std::optional<redis::RdbOrigin> of_preamble) const {
  constexpr int kVersionOfRedis5 = 9, kVersionOfRedis7 = 10;
  const auto dump = read_head(files_, dump_path_);
  const bool is_foreign = dump && dump->named_origin != "none";
  if (is_foreign && (!of_preamble || dump->origin.dialect == redis::RdbDialect::valkey)) {
    return dump->origin;
  }
  const int oldest = append_only_.has_manifest() ? kVersionOfRedis7 : kVersionOfRedis5;
  return of_preamble.value_or(redis::RdbOrigin{.version = oldest});
}

bool Takeover::is_as_loaded(uint64_t data_state) const {
  return std::ranges::any_of(known_.files, [data_state](const KnownFile& file) {
    return file.was_loaded() && file.has_state(data_state);
  });
}

// ---- saves

bool Takeover::needs_append_only() const {
  const auto given = config_.ignored.find("appendonly");
  if (given != config_.ignored.end()) return given->second == "yes";
  return files_.exists(append_only_.root());
}

bool Takeover::has_loaded_dump(uint64_t data_state) const {
  const KnownFile* const file = known(dump());
  return file != nullptr && file->was_loaded() && file->has_state(data_state);
}

runtime::Status Takeover::check(Targets targets) const {
  std::string unknown;
  if (targets.append_only && is_unknown(append_only())) unknown = append_only_.root();
  if (targets.dump && is_unknown(dump())) unknown = dump_path_;
  if (unknown.empty()) return {};
  return runtime::fail(fmt::format(
      "this node has neither loaded nor written '{}', which may be the only copy of its keys: move "
      "that file away",
      unknown));
}

runtime::Status Takeover::publish(const std::string& rdb, Targets targets, uint64_t data_state) {
  const auto head = read_head(files_, rdb);
  if (head && known_.origin && head->origin.version > known_.origin->version) {
    spdlog::warn("The keys need RDB version {}, which the server of the original files cannot read",
                 head->origin.version);
  }
  runtime::Status status = check(targets);
  if (status && targets.append_only) status = publish_append_only(rdb, data_state);
  if (status && targets.dump) status = publish_dump(rdb, data_state);
  return status;
}

// The record has both the old file and the new one while a crash could leave either.
runtime::Status Takeover::publish_dump(const std::string& rdb, uint64_t data_state) {
  const auto checksum = server::checksum_of(files_, rdb, FileContent::rdb);
  if (!checksum) return std::unexpected(checksum.error());
  const std::string kept = kept_path(dump(), dump_path_);
  const KnownFile written{config_.dbfilename, Kind::written, *checksum, data_state};
  known_.files.push_back(written);
  runtime::Status status = save_record();
  if (status && !kept.empty()) status = files_.rename(dump_path_, kept);
  if (status) status = files_.rename(rdb, dump_path_);
  if (!status) {
    known_.files.pop_back();
    return status;
  }
  known_.set(written);
  status = files_.sync_directory(config_.dir);
  return status ? save_record() : status;
}

runtime::Status Takeover::publish_append_only(const std::string& rdb, uint64_t data_state) {
  const FileContent content = append_only_.has_manifest() ? FileContent::rdb : FileContent::other;
  const auto checksum = server::checksum_of(files_, rdb, content);
  if (!checksum) return std::unexpected(checksum.error());
  const std::string kept = kept_path(append_only(), append_only_.root());
  const KnownFile written{append_only_.name(), Kind::written, *checksum, data_state};
  known_.files.push_back(written);
  runtime::Status status = save_record();
  if (status) status = append_only_.replace(rdb, kept);
  if (!status) return status;
  known_.set(written);
  return save_record();
}

runtime::Status Takeover::equate(uint64_t from, uint64_t to) {
  for (KnownFile& file : known_.files) {
    if (file.has_state(from)) file.data_state = to;
  }
  return save_record();
}

// ---- the files and their record

Takeover::Group Takeover::dump() const {
  if (!files_.exists(dump_path_)) return {config_.dbfilename, {}};
  return {config_.dbfilename, {dump_path_}};
}

// A manifest that cannot be read stands for its files.
Takeover::Group Takeover::append_only() const {
  return {append_only_.name(), append_only_.find().value_or(std::vector{append_only_.root()})};
}

Takeover::Group Takeover::group_of(const RedisFiles& found) const {
  return {found.append_only ? append_only_.name() : config_.dbfilename, found.paths};
}

runtime::Result<Checksum> Takeover::checksum_of(const Group& group) const {
  Checksum all;
  for (const std::string& path : group.paths) {
    const bool is_rdb = path == dump_path_ || path.ends_with(".base.rdb");
    auto next = server::checksum_of(files_, path, is_rdb ? FileContent::rdb : FileContent::other);
    if (!next) return next;
    all.append(*next);
  }
  return all;
}

// The sizes are compared first, because a checksum may need the whole file.
const KnownFile* Takeover::known(const Group& group) const {
  if (group.paths.empty()) return nullptr;
  const uint64_t bytes = total_bytes(files_, group.paths);
  for (const KnownFile& file : known_.files) {
    if (file.name != group.name || file.checksum.bytes != bytes) continue;
    if (checksum_of(group) == file.checksum) return &file;
  }
  return nullptr;
}

bool Takeover::is_unknown(const Group& group) const {
  return !group.paths.empty() && known(group) == nullptr;
}

// Files that cannot be read stay unknown.
void Takeover::note_not_loaded(const Group& group) {
  if (group.paths.empty()) return;
  const auto checksum = checksum_of(group);
  if (checksum) known_.set({group.name, Kind::not_loaded, *checksum});
}

std::string Takeover::kept_path(const Group& group, const std::string& root) const {
  const KnownFile* const file = known(group);
  if (file == nullptr || file->kind == Kind::written) return {};
  std::string kept = unused_path(files_, clock_, root + ".kept");
  spdlog::info("The original '{}' is kept as '{}'", root, kept);
  return kept;
}

// A lone node without persistence needs no record, because every start loads the files again.
runtime::Status Takeover::save_record() {
  if (known_ == saved_ || (!config_.persistence && config_.cluster_seeds.empty())) return {};
  auto saved = runtime::replace_file(files_, record_path_, known_.text());
  if (saved) saved_ = known_;
  return saved;
}

}  // namespace quorate::server
