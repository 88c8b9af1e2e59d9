#include "storage/lmdb/lmdb_environment.h"

#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <sys/stat.h>
#include <system_error>
#include <unistd.h>

#include "quorate/runtime/files.h"
#include "quorate/runtime/log.h"

#include "storage/lmdb/lmdb_own_pages.h"

namespace quorate::storage {
namespace {

using runtime::Error;
using runtime::Result;
using runtime::Status;

constexpr uint64_t kMapBytesMin = 1ull << 30;
constexpr mdb_mode_t kFilePermissions = 0640;

int code_of(int result) {
  switch (result) {
    case MDB_MAP_FULL:
      return ENOSPC;
    case MDB_CORRUPTED:
    case MDB_PAGE_NOTFOUND:
    case MDB_INVALID:
    case MDB_CURSOR_FULL:
    case MDB_INCOMPATIBLE:
    case MDB_BAD_DBI:
    case MDB_BAD_TXN:  // follows damage that LMDB did not report
      return kDamaged;
    case MDB_VERSION_MISMATCH:
      return ENOTSUP;
    case MDB_TXN_FULL:
      return E2BIG;
    case MDB_READERS_FULL:
      return EAGAIN;
    case MDB_BAD_VALSIZE:
      return EINVAL;
    default:
      return result > 0 ? result : EIO;
  }
}

// LMDB calls this before it aborts the process because of an inconsistent page.
void on_broken_invariant(MDB_env* handle, const char* message) {
  const char* directory = "?";
  mdb_env_get_path(handle, &directory);
  spdlog::critical("the row store in {} is structurally damaged, aborting: {}", directory, message);
}

int configure_and_open(MDB_env* handle, const RowStore::Options& options, uint64_t map_bytes) {
  int result = mdb_env_set_mapsize(handle, map_bytes);
  if (result == 0) result = mdb_env_set_maxreaders(handle, options.readers_max);
  if (result == 0) result = mdb_env_set_maxdbs(handle, 2);
  if (result == 0) result = mdb_env_set_assert(handle, on_broken_invariant);
  // NOTLS ties a read transaction to its object instead of a thread. NORDAHEAD is set because cold
  // reads are random, and read-ahead would evict useful pages.
  const unsigned flags = MDB_NOTLS | MDB_NORDAHEAD | (options.sync ? 0u : MDB_NOSYNC);
  if (result == 0) {
    result = mdb_env_open(handle, options.directory.c_str(), flags, kFilePermissions);
  }
  return result;
}

}  // namespace

Status LmdbEnvironment::open(const RowStore::Options& options) {
  directory = options.directory;
  std::error_code error;
  std::filesystem::create_directories(directory, error);
  if (error) return failure(error.value(), "make the directory");
  if (auto prepared = prepare_lock_file(options.readers_max); !prepared) return prepared;
  if (!has_whole_own_pages(directory + "/data.mdb"))
    return damage("a page of LMDB's own is damaged");
  if (auto begun = lost_pages.begin(); !begun) return begun;
  if (auto opened = open_handle(options); !opened) return opened;
  MDB_stat statistics{};
  mdb_env_stat(handle.get(), &statistics);
  page_bytes = statistics.ms_psize;
  // Reader slots left by a dead process would prevent the reuse of old pages.
  int dead_readers = 0;
  mdb_reader_check(handle.get(), &dead_readers);
  if (auto extended = extend_to_last_page(); !extended) return extended;
  if (auto opened = open_databases(); !opened) return opened;
  if (auto synced = options.sync ? sync_directories() : Status(); !synced) return synced;
  return locate_map();
}

// LMDB writes lock.mdb through a shared mapping, which kills the process if the disk is too full to
// allocate a block. So all blocks are allocated in advance, and copy-on-write is disabled, because
// btrfs would otherwise need a new block for each write.
Status LmdbEnvironment::prepare_lock_file(unsigned readers) const {
  constexpr off_t kHeaderBytesMax = 4096;
  constexpr off_t kReaderBytes = 64;
  const std::string path = directory + "/lock.mdb";
  const int file = ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, kFilePermissions);
  if (file < 0) return failure(errno, "open lock.mdb");
  int error = 0;
  struct flock all{};
  all.l_type = F_WRLCK;
  if (::fcntl(file, F_SETLK, &all) == 0) {  // no other process has it open
    if (::ftruncate(file, 0) < 0) error = errno;
    runtime::disable_copy_on_write(file);
    const off_t bytes = kHeaderBytesMax + readers * kReaderBytes;
    if (error == 0 && ::fallocate(file, FALLOC_FL_KEEP_SIZE, 0, bytes) < 0) error = errno;
  }
  ::close(file);
  if (error == 0 || error == EOPNOTSUPP) return {};
  return failure(error, "allocate lock.mdb");
}

// Syncs the directory entries. Otherwise a power loss could lose a file whose data was synced.
Status LmdbEnvironment::sync_directories() const {
  const auto files = runtime::make_posix_file_system();
  if (auto synced = files->sync_directory(directory); !synced) return synced;
  return files->sync_directory(std::filesystem::absolute(directory).parent_path());
}

// LMDB reports a partial write as EIO. This probes with one more write to find the real errno.
int LmdbEnvironment::reason_of_failed_write() const {
  const auto end = static_cast<off_t>(file_bytes());
  const std::string page(page_bytes, '\0');
  const auto written = ::pwrite(descriptor(), page.data(), page.size(), end);
  const int reason = written < 0 ? errno : EIO;
  if (written > 0) static_cast<void>(::ftruncate(descriptor(), end));
  return written > 0 && static_cast<size_t>(written) < page.size() ? ENOSPC : reason;
}

// Opens with the largest map the address space allows (ulimit -v, sanitizers). LmdbPage and
// LmdbTree read the library's private pages, whose format may differ in any other version.
Status LmdbEnvironment::open_handle(const RowStore::Options& options) {
  int major = 0, minor = 0;
  const char* const version = mdb_version(&major, &minor, nullptr);
  if (major != 0 || minor != 9)
    return runtime::fail(std::string("the row store needs LMDB 0.9, and has ") + version);
  for (uint64_t map_bytes = options.map_bytes;; map_bytes /= 2) {
    MDB_env* made = nullptr;
    int result = mdb_env_create(&made);
    handle.reset(made);
    if (result == 0) result = configure_and_open(made, options, map_bytes);
    if (result == 0) {
      if (map_bytes < options.map_bytes) {
        spdlog::warn("row store in {}: only {} GiB of address space are available",
                     options.directory, map_bytes >> 30);
      }
      return {};
    }
    const bool too_large = result == ENOMEM || result == EINVAL;  // valgrind returns EINVAL
    if (!too_large || map_bytes / 2 < kMapBytesMin) return failure(result, "open");
  }
}

// Extends a truncated file to its full size with lost-page markers. Otherwise LMDB's next write
// would extend it with zero pages, and LMDB aborts the process when it reads one of those.
Status LmdbEnvironment::extend_to_last_page() const {
  MDB_envinfo info{};
  mdb_env_info(handle.get(), &info);
  const uint64_t pages = file_bytes() / page_bytes;
  if (pages > info.me_last_pgno) return {};
  const std::string lost = LostPages::image(page_bytes);
  for (uint64_t page = pages; page <= info.me_last_pgno; ++page) {
    const auto place = static_cast<off_t>(page * page_bytes);
    if (::pwrite(descriptor(), lost.data(), page_bytes, place) < 0) {
      return failure(errno, "extend data.mdb");
    }
  }
  return {};
}

Status LmdbEnvironment::open_databases() {
  MDB_txn* transaction = nullptr;
  int result = mdb_txn_begin(handle.get(), nullptr, 0, &transaction);
  if (result != 0) return failure(result, "begin");
  result = mdb_dbi_open(transaction, "rows", MDB_CREATE, &rows);
  if (result == 0) result = mdb_dbi_open(transaction, "meta", MDB_CREATE, &meta);
  if (result != 0) {
    mdb_txn_abort(transaction);
    return failure(result, "open the databases");
  }
  result = mdb_txn_commit(transaction);
  if (result != 0) return failure(result, "make the databases");
  return {};
}

// LMDB does not expose the address of its mapping. Every page starts with its page number, so the
// address can be computed from any record. This uses the record for "rows" in the unnamed database.
Status LmdbEnvironment::locate_map() {
  MDB_txn* transaction = nullptr;
  int result = mdb_txn_begin(handle.get(), nullptr, MDB_RDONLY, &transaction);
  if (result != 0) return failure(result, "begin");
  MDB_dbi names = 0;
  char name[] = "rows";
  MDB_val key{4, name};
  MDB_val value{};
  result = mdb_dbi_open(transaction, nullptr, 0, &names);
  if (result == 0) result = mdb_get(transaction, names, &key, &value);
  MDB_envinfo info{};
  mdb_env_info(handle.get(), &info);
  size_t page_number = 0;
  if (result == 0) {
    char* const page =
        static_cast<char*>(value.mv_data) - reinterpret_cast<uintptr_t>(value.mv_data) % page_bytes;
    std::memcpy(&page_number, page, sizeof(page_number));
    if (page_number <= info.me_last_pgno) map_begin = page - page_number * page_bytes;
  }
  mdb_txn_abort(transaction);
  if (result != 0) return failure(result, "read the databases");
  if (map_begin == nullptr) return damage("a page has a wrong number");
  map_end = map_begin + info.me_mapsize;
  return lost_pages.watch(map_begin, info.me_mapsize, page_bytes, descriptor());
}

Result<LmdbCursor> LmdbEnvironment::open_cursor(MDB_txn* transaction, MDB_dbi database) const {
  MDB_cursor* cursor = nullptr;
  const int result = mdb_cursor_open(transaction, database, &cursor);
  if (result != 0) return failure(result, "open a cursor");
  return LmdbCursor(cursor);
}

int LmdbEnvironment::descriptor() const {
  int found = -1;
  mdb_env_get_fd(handle.get(), &found);
  return found;
}

uint64_t LmdbEnvironment::file_bytes() const {
  struct stat status{};
  return ::fstat(descriptor(), &status) == 0 ? static_cast<uint64_t>(status.st_size) : 0;
}

// Checks whether the failure was fatal. LMDB reports MDB_PANIC only to a new transaction.
void LmdbEnvironment::note_failed_commit() {
  MDB_txn* transaction = nullptr;
  const int result = mdb_txn_begin(handle.get(), nullptr, MDB_RDONLY, &transaction);
  if (result == 0) mdb_txn_abort(transaction);
  broken = result == MDB_PANIC;
}

RowStore::Statistics LmdbEnvironment::statistics() const {
  RowStore::Statistics found;
  found.file_bytes = file_bytes();
  MDB_txn* transaction = nullptr;
  if (mdb_txn_begin(handle.get(), nullptr, MDB_RDONLY, &transaction) != 0) return found;
  for (const MDB_dbi database : {rows, meta}) {
    MDB_stat tree{};
    if (mdb_stat(transaction, database, &tree) != 0) continue;
    if (database == rows) found.rows = tree.ms_entries;
    found.used_bytes +=
        (tree.ms_branch_pages + tree.ms_leaf_pages + tree.ms_overflow_pages) * tree.ms_psize;
  }
  mdb_txn_abort(transaction);
  return found;
}

std::unexpected<Error> LmdbEnvironment::failure(int result, const char* what) const {
  return std::unexpected(
      Error{code_of(result), std::string(what) + " in " + directory + ": " + mdb_strerror(result)});
}

std::unexpected<Error> LmdbEnvironment::damage(const char* what) const {
  return std::unexpected(Error{kDamaged, std::string(what) + " in " + directory});
}

}  // namespace quorate::storage
