#include "storage/lmdb/lost_pages.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <mutex>
#include <sys/mman.h>
#include <unistd.h>

namespace quorate::storage {
namespace {

constexpr size_t kMapsMax = 256;
// Each lost page splits the mapping, and a process may have at most 65530 mappings.
constexpr unsigned kCoveredMax = 8192;

std::array<std::atomic<LostPages*>, kMapsMax> watched;
thread_local LostPages* opening = nullptr;
struct sigaction before{};

// The marker page is flagged as both branch and leaf, because LMDB asserts that the neighbours of a
// leaf are leaves. Its two entries point at the header itself. Read as an entry, `number` says that
// the value is on another page, and every page number in it is beyond the end of the file. Read as
// a free list the page is empty, and read as a meta page it says that the file is larger than the
// mapping.
struct LostPage {
  uint64_t number = 0x0000'fff1'ffff'ffff;
  uint16_t unused = 0;
  uint16_t flags = 0x01 | 0x02;
  uint16_t lower = 16 + 2 * sizeof(uint16_t);
  uint16_t upper = 0;  // the page's size
  std::array<uint64_t, 15> entries{};
  uint64_t last_page = 0x0000'ffff'ffff'ffff;
};

void on_bus_error(int /*signal*/, siginfo_t* info, void* /*context*/) {
  const int error = errno;
  auto* const address = static_cast<char*>(info->si_addr);
  bool covered = opening != nullptr && opening->cover(address);
  for (size_t i = 0; i < kMapsMax && !covered; ++i) {
    LostPages* const pages = watched[i].load(std::memory_order_acquire);
    covered = pages != nullptr && pages->cover(address);
  }
  errno = error;
  // The fault is not in a row store. Restore the previous handler, which the retried access
  // invokes.
  if (!covered) ::sigaction(SIGBUS, &before, nullptr);
}

void install_handler() {
  static std::once_flag installed;
  std::call_once(installed, [] {
    struct sigaction action{};
    action.sa_sigaction = on_bus_error;
    action.sa_flags = SA_SIGINFO | SA_ONSTACK | SA_RESTART;
    ::sigaction(SIGBUS, &action, &before);
  });
}

}  // namespace

std::string LostPages::image(size_t page_bytes) {
  LostPage page;
  page.upper = static_cast<uint16_t>(page_bytes);
  std::string bytes(page_bytes, '\0');
  std::memcpy(bytes.data(), &page, sizeof(page));
  return bytes;
}

LostPages::~LostPages() {
  if (opening == this) opening = nullptr;
  for (auto& pages : watched) {
    LostPages* self = this;
    pages.compare_exchange_strong(self, nullptr);
  }
  if (image_ >= 0) ::close(image_);
}

runtime::Status LostPages::begin() {
  if (auto made = make_image(static_cast<size_t>(::sysconf(_SC_PAGESIZE))); !made) return made;
  install_handler();
  opening = this;
  return {};
}

runtime::Status LostPages::watch(char* address, size_t map_bytes, size_t page_bytes, int file) {
  opening = nullptr;
  if (auto made = make_image(page_bytes); !made) return made;
  file_ = file;
  end_ = address + map_bytes;
  begin_ = address;
  for (auto& pages : watched) {
    LostPages* none = nullptr;
    if (pages.compare_exchange_strong(none, this)) return {};
  }
  return runtime::fail_errno(EMFILE, "watch a row store");
}

// LMDB's pages may be smaller or larger than the system's memory pages.
runtime::Status LostPages::make_image(size_t page_bytes) {
  page_bytes_ = std::max(page_bytes, static_cast<size_t>(::sysconf(_SC_PAGESIZE)));
  if (image_ < 0) image_ = ::memfd_create("lost-page", MFD_CLOEXEC);
  if (image_ < 0) return runtime::fail_errno(errno, "make a lost page");
  const std::string page = image(page_bytes);
  for (size_t at = 0; at < page_bytes_; at += page_bytes) {
    if (::pwrite(image_, page.data(), page_bytes, static_cast<off_t>(at)) < 0) {
      return runtime::fail_errno(errno, "make a lost page");
    }
  }
  return {};
}

bool LostPages::cover(char* address) {
  char* const begin = begin_;
  if (begin != nullptr && (address < begin || address >= end_)) return false;
  changes_.fetch_add(1, std::memory_order_acq_rel);
  if (covered_.fetch_add(1) == kCoveredMax && begin != nullptr) {
    covered_ = 1;
    map_file();
  }
  // Until the mapping is known, assume that its pages are memory pages.
  const auto offset = reinterpret_cast<uintptr_t>(address) - reinterpret_cast<uintptr_t>(begin);
  return ::mmap(address - offset % page_bytes_, page_bytes_, PROT_READ, MAP_SHARED | MAP_FIXED,
                image_, 0) != MAP_FAILED;
}

void LostPages::restore() {
  if (begin_ == nullptr || covered_.exchange(0) == 0) return;
  changes_.fetch_add(1, std::memory_order_acq_rel);
  map_file();
}

// Maps the file with the same flags as LMDB.
bool LostPages::map_file() {
  char* const at = begin_;
  const auto bytes = static_cast<size_t>(end_ - at);
  return ::mmap(at, bytes, PROT_READ, MAP_SHARED | MAP_FIXED, file_, 0) != MAP_FAILED &&
         ::madvise(at, bytes, MADV_RANDOM) == 0;
}

}  // namespace quorate::storage
