#include "server/data_directory.h"

#include <cerrno>
#include <filesystem>
#include <optional>
#include <string_view>

#include "quorate/cluster/data_format.h"
#include "quorate/cluster/member_list.h"
#include "quorate/cluster/region_state.h"
#include "quorate/runtime/disk_space.h"
#include "quorate/runtime/events.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/process.h"
#include "quorate/storage/journal/journal.h"
#include "quorate/storage/store/recovery/spread_databases.h"

#include "server/setting_aside.h"
#include "server/settings_of.h"

namespace quorate::server {
namespace {

constexpr std::string_view kStoreIdRecord = "store-id";
// This file marks the directory of a node that has ended by DYN.LEAVE. Other nodes have all its
// data.
constexpr const char* kLeftFile = "left";
constexpr const char* kReserveFile = "reserve";
constexpr uint64_t kReserveBytes = 256 << 10, kReserveStepBytes = 4 << 10;
// A disk with less free space counts as full.
constexpr uint64_t kFullDiskBytes = 4 * kReserveBytes;
constexpr const char* kWithoutDisk = " (a cache with 'persistence no' needs none)";

}  // namespace

DataDirectory::DataDirectory(runtime::FileSystem& files, const runtime::Clock& clock,
                             const Config& config)
    : real_files_(files),
      clock_(clock),
      null_files_(config.persistence ? nullptr : runtime::make_null_file_system()),
      files_(config.persistence ? files : *null_files_),
      directory_(config.dir) {}

runtime::Status DataDirectory::open(const Config& config, runtime::Random& random) {
  if (auto locked = lock(); !locked) return locked;
  if (auto moved = damaged_files().set_aside(); !moved) return moved;
  if (auto moved = set_own_files_aside(); !moved) return moved;
  if (auto held = check_held_format(config); !held) return held;
  if (config.persistence) release_space();
  if (!config.pidfile.empty()) write_pidfile(config.pidfile);
  if (!config.persistence && real_files_.exists(path("node.identity"))) {
    spdlog::warn("The data in '{}' is neither read nor changed: 'persistence no'", directory_);
  }
  if (auto opened = open_rows(); !opened) return opened;
  if (auto opened = open_identity(config, random); !opened) return opened;
  return migrate_spread_databases(config);
}

unsigned DataDirectory::shard_threads(const Config& config, unsigned cores) const {
  const unsigned configured = server::shard_threads(config, cores);
  if (config.threads != 0) return configured;
  const auto members = cluster::load_members(files_, path("members"));
  if (!members || !*members || (*members)->size() < 2) return configured;
  return storage::last_shard_count(files_, directory_).value_or(configured);
}

runtime::Status DataDirectory::mark_left() {
  return runtime::replace_file(real_files_, path(kLeftFile),
                               object::node_id_text(identity_.node) + "\n");
}

runtime::Status DataDirectory::lock() {
  if (auto made = files_.make_directory(directory_); !made) {
    return runtime::fail("Can't use the data directory: " + made.error().message + kWithoutDisk);
  }
  auto locked = files_.lock(path("quorate.lock"));
  if (!locked) {
    if (locked.error().errno_value == EWOULDBLOCK) {
      return runtime::fail("Another instance is using the data directory '" + directory_ + "'");
    }
    return runtime::fail("Can't lock the data directory: " + locked.error().message + kWithoutDisk);
  }
  lock_ = std::move(*locked);
  // From now on the node may accept writes that no other node has.
  if (real_files_.exists(path(kLeftFile))) {
    if (auto removed = real_files_.remove(path(kLeftFile)); !removed) return removed;
    if (auto synced = files_.sync_directory(directory_); !synced) return synced;
  }
  return {};
}

runtime::Status DataDirectory::set_own_files_aside() {
  if (!files_.exists(set_aside_folder())) return {};
  const std::string folder = unused_path(files_, clock_, set_aside_folder());
  runtime::Status status = move_own_files(files_, directory_, set_aside_folder());
  if (status) status = files_.rename(set_aside_folder(), folder);
  if (status) status = files_.sync_directory(directory_);
  if (status) spdlog::warn("This node's former data is in '{}', which it never deletes", folder);
  return status;
}

// The operator expects to be able to return to the release that has written the data.
runtime::Status DataDirectory::check_held_format(const Config& config) {
  if (!config.hold_data_format || !config.persistence) return {};
  const auto is_newest = storage::has_journal_of(files_, directory_, cluster::kNewestDataFormat);
  if (!is_newest) return std::unexpected(is_newest.error());
  has_newest_format_ = *is_newest;
  if (has_newest_format_) {
    spdlog::warn("hold-data-format has no effect, because the data has the new format already");
    return {};
  }
  for (uint32_t format = 1; format < cluster::kLastReleaseFormat; ++format) {
    const auto is_older = storage::has_journal_of(files_, directory_, format);
    if (!is_older) return std::unexpected(is_older.error());
    if (!*is_older) continue;
    return runtime::fail("hold-data-format keeps the format of 0.14.0, but the data in '" +
                         directory_ +
                         "' has an older one. No file was changed: start the node without "
                         "hold-data-format, with this release or with 0.14.0");
  }
  return {};
}

// The journals may be all that can give space, because earlier releases have no reserve.
void DataDirectory::release_space() {
  const auto space = runtime::disk_space(directory_);
  is_full_ = space && space->free < kFullDiskBytes;
  if (!is_full_) return;
  spdlog::warn("The disk of '{}' is full: starting with the space in reserve", directory_);
  runtime::Status released = storage::trim_journals(files_, directory_);
  if (!released) spdlog::warn("{}", released.error().message);
  if (files_.exists(path(kReserveFile))) released = files_.remove(path(kReserveFile));
  if (released) released = files_.sync_directory(directory_);
  if (!released) spdlog::warn("{}", released.error().message);
}

// An allocation that fails may take none of the space that is left, so the file grows in steps.
void DataDirectory::reserve_space() {
  if (null_files_ != nullptr) return;
  const auto file = files_.open(path(kReserveFile), runtime::OpenMode::create);
  if (!file) return spdlog::warn("No space is reserved: {}", file.error().message);
  if ((*file)->allocate(kReserveBytes)) return;
  for (uint64_t bytes = kReserveStepBytes; bytes < kReserveBytes; bytes += kReserveStepBytes) {
    if (!(*file)->allocate(bytes)) break;
  }
}

void DataDirectory::write_pidfile(const std::string& file) {
  auto written =
      runtime::replace_file(real_files_, file, fmt::format("{}\n", runtime::process_id()));
  // The stock redis.conf names a pidfile that only root may write.
  if (!written) spdlog::warn("No pidfile: {}", written.error().message);
  std::error_code ignored;  // It holds no data, so everyone may read it.
  std::filesystem::permissions(file, std::filesystem::perms::others_read,
                               std::filesystem::perm_options::add, ignored);
}

runtime::Status DataDirectory::open_rows() {
  if (null_files_ != nullptr) {
    rows_ = storage::RowStore::make_null();
    return {};
  }
  storage::RowStore::Options options;
  options.directory = path("rows");
  if (auto made = files_.make_directory(options.directory); !made) return made;
  options.scarce_bytes = uint64_t{1} << 30;
  auto rows = storage::RowStore::open(options);
  if (!rows) return std::unexpected(rows.error());
  rows_ = std::move(*rows);
  return {};
}

runtime::Status DataDirectory::open_identity(const Config& config, runtime::Random& random) {
  auto loaded = cluster::load_identity(files_, path("node.identity"));
  if (!loaded) return std::unexpected(loaded.error());
  std::optional<std::string> store_id;
  {
    auto reading = rows_->begin_read();
    if (!reading) return std::unexpected(reading.error());
    auto record = (*reading)->get_meta(kStoreIdRecord);
    if (!record) return std::unexpected(record.error());
    store_id = std::move(*record);
  }
  if (!loaded->has_value() && store_id) {
    return runtime::fail(
        "the data directory '" + directory_ +
        "' has data but no node.identity, which gives it meaning: restore that file "
        "or start with an empty directory");
  }
  const bool identity_found = loaded->has_value();
  identity_ = identity_found ? std::move(**loaded) : cluster::NodeIdentity::make(random);
  const bool store_known = !identity_found || store_id == identity_.store_id;
  if (!store_known) spdlog::warn("The row store was replaced: starting a new epoch");
  const auto spread = storage::has_spread_databases(files_, directory_);
  if (!spread) return std::unexpected(spread.error());
  const bool unclean = !identity_.clean;
  has_stopped_cleanly_ = identity_.clean;
  identity_.note_boot(runtime::boot_id(), sync_policy(config) == storage::SyncPolicy::always);
  const auto members = cluster::load_members(files_, path("members"));
  if (!members) return std::unexpected(members.error());
  const bool member = (*members && (*members)->size() > 1) || !config.cluster_seeds.empty();
  const bool region = *members && cluster::RegionState::of(**members).identity.data_set != 0;
  // The cluster key has survived, so only this event tells a backup that the keys have not.
  if (!store_known && !member) {
    runtime::report_event({runtime::EventKind::flush, runtime::Severity::warning,
                           "The row store was replaced. Only a backup or a dump has its keys"});
  }
  if (identity_found && (member || region)) {
    identity_.begin_member_incarnation(random);
    if (unclean) spdlog::info("The last shutdown was unclean");
  } else if (identity_.begin_incarnation(store_known && !*spread) && store_known && unclean) {
    spdlog::info("The last shutdown was unclean: starting epoch {}", identity_.epoch);
  }
  if (auto saved = cluster::save_identity(files_, path("node.identity"), identity_); !saved) {
    return saved;
  }
  if (store_id == identity_.store_id) return {};
  auto writing = rows_->begin_write();
  if (!writing) return std::unexpected(writing.error());
  if (auto put = (*writing)->put_meta(kStoreIdRecord, identity_.store_id); !put) return put;
  return (*writing)->commit();
}

runtime::Status DataDirectory::migrate_spread_databases(const Config& config) {
  const auto spread = storage::has_spread_databases(files_, directory_);
  if (!spread || !*spread) return spread ? runtime::Status() : std::unexpected(spread.error());
  const storage::ShardStore::Shape shape{
      0, 1, config.databases, *identity_.actors.find(identity_.actor()), identity_.hash_seed};
  return storage::gather_spread_databases({files_, directory_, *rows_, identity_.actors, shape,
                                           config.maxmemory_bytes, identity_.starts,
                                           config.repair_journal});
}

}  // namespace quorate::server
