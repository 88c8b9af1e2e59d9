#include "quorate/runtime/allocator.h"

#include <array>
#include <cstring>
#include <new>
#include <optional>
#include <sys/types.h>

#include "quorate/runtime/process.h"

// These are jemalloc's, and are absent where a sanitizer brings its own allocator.
extern "C" {
__attribute__((weak)) int mallctl(const char* name, void* old, size_t* old_bytes, void* fresh,
                                  size_t fresh_bytes);
__attribute__((weak)) int mallctlnametomib(const char* name, size_t* mib, size_t* length);
__attribute__((weak)) int mallctlbymib(const size_t* mib, size_t length, void* old,
                                       size_t* old_bytes, void* fresh, size_t fresh_bytes);
__attribute__((weak)) void* mallocx(size_t bytes, int flags);
__attribute__((weak)) void dallocx(void* memory, int flags);
__attribute__((weak)) void malloc_stats_print(void (*write)(void* to, const char* text), void* to,
                                              const char* options);
}

namespace quorate::runtime {
namespace {

constexpr int kWithoutThreadCache = 1 << 8;  // MALLOCX_TCACHE_NONE

// Returns MALLOCX_ARENA(arena) | MALLOCX_TCACHE_NONE.
int flags_of_arena(unsigned arena) {
  constexpr unsigned kArenaShift = 20;
  return static_cast<int>((arena + 1) << kArenaShift) | kWithoutThreadCache;
}

template <class Value>
std::optional<Value> read_control(const char* name) {
  Value value{};
  size_t bytes = sizeof value;
  if (mallctl == nullptr || mallctl(name, &value, &bytes, nullptr, 0) != 0) return std::nullopt;
  return value;
}

// A control of jemalloc that describes one allocation. Its name is looked up only once.
template <class Result>
class AllocationQuery {
 public:
  explicit AllocationQuery(const char* name)
      : exists_(mallctlnametomib != nullptr && mallctlnametomib(name, mib_.data(), &length_) == 0) {
  }

  std::optional<Result> of(const void* memory) const {
    Result result{};
    size_t bytes = sizeof result;
    if (!exists_ || mallctlbymib(mib_.data(), length_, &result, &bytes, static_cast<void*>(&memory),
                                 sizeof memory) != 0) {
      return std::nullopt;
    }
    return result;
  }

 private:
  std::array<size_t, 3> mib_{};
  size_t length_ = mib_.size();
  const bool exists_;
};

// The result of `experimental.utilization.query`. Capacities count allocations.
struct SlabUtilization {
  uintptr_t next_slab = 0;                      // the slab that serves the next allocation
  size_t unused = 0, capacity = 0, bytes = 0;   // of the allocation's slab
  size_t class_unused = 0, class_capacity = 0;  // of its size class in its arena
};

}  // namespace

AllocatorMemory allocator_memory() {
  if (mallctl == nullptr) {
    const uint64_t resident = resident_bytes();
    return {resident, resident, resident};
  }
  uint64_t epoch = 1;  // writing it refreshes jemalloc's statistics
  mallctl("epoch", nullptr, nullptr, &epoch, sizeof epoch);
  return {read_control<size_t>("stats.allocated").value_or(0),
          read_control<size_t>("stats.active").value_or(0),
          read_control<size_t>("stats.resident").value_or(0)};
}

std::string allocator_report() {
  std::string report;
  if (malloc_stats_print == nullptr) return report;
  const auto append = [](void* to, const char* text) { *static_cast<std::string*>(to) += text; };
  malloc_stats_print(append, &report, "");
  return report;
}

void release_free_memory() {
  // MALLCTL_ARENAS_ALL is 4096 in every jemalloc from 5.0 on.
  if (mallctl != nullptr) mallctl("arena.4096.purge", nullptr, nullptr, nullptr, 0);
}

void keep_freed_pages_for(int64_t duration_ms) {
  if (mallctl == nullptr) return;
  ssize_t wanted = duration_ms;
  ssize_t before = wanted;
  size_t bytes = sizeof before;
  mallctl("arenas.dirty_decay_ms", &before, &bytes, &wanted, sizeof wanted);  // for new arenas
  if (before == wanted) return;
  const unsigned arenas = read_control<unsigned>("arenas.narenas").value_or(0);
  for (unsigned arena = 0; arena < arenas; ++arena) {
    const std::string name = "arena." + std::to_string(arena) + ".dirty_decay_ms";
    mallctl(name.c_str(), nullptr, nullptr, &wanted, sizeof wanted);
  }
}

void* allocate_long_lived(size_t bytes) {
  static const std::optional<unsigned> arena = read_control<unsigned>("arenas.create");
  void* const memory = arena ? mallocx(bytes, flags_of_arena(*arena)) : nullptr;
  return memory != nullptr ? memory : ::operator new(bytes);
}

// The copy stays in the arena of the original. It thus fills a gap, and never takes a new page.
void* copy_out_of_sparse_slab(const void* memory) {
  static const AllocationQuery<SlabUtilization> utilization("experimental.utilization.query");
  static const AllocationQuery<unsigned> arena_lookup("arenas.lookup");
  const std::optional<SlabUtilization> slab = utilization.of(memory);
  if (!slab || slab->unused == 0 ||
      reinterpret_cast<uintptr_t>(memory) - slab->next_slab < slab->bytes ||
      slab->unused * slab->class_capacity < slab->class_unused * slab->capacity) {
    return nullptr;
  }
  const std::optional<unsigned> arena = arena_lookup.of(memory);
  const size_t bytes = slab->bytes / slab->capacity;
  void* const copy = arena ? mallocx(bytes, flags_of_arena(*arena)) : nullptr;
  return copy == nullptr ? nullptr : std::memcpy(copy, memory, bytes);
}

void free_into_slab(void* memory) { dallocx(memory, kWithoutThreadCache); }

}  // namespace quorate::runtime
