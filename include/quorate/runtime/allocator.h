// These functions query and control jemalloc. With another allocator, as under a sanitizer, they
// fall back to what each of them states.
//
// Thread: any. Units: bytes.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>

namespace quorate::runtime {

// With another allocator, all three values are the resident size of the process.
struct AllocatorMemory {
  uint64_t allocated = 0;  // bytes that the program has allocated
  uint64_t active = 0;     // pages that contain allocations
  uint64_t resident = 0;   // the allocator's resident pages, including free ones

  // The free space in the pages that contain allocations.
  uint64_t gap_bytes() const { return active - std::min(active, allocated); }
};

AllocatorMemory allocator_memory();
// Returns jemalloc's human-readable statistics, or an empty string with another allocator.
std::string allocator_report();
// Returns free pages to the system. The time it takes grows with their number.
void release_free_memory();
// Sets how long jemalloc keeps freed pages for reuse. Other allocators ignore it.
void keep_freed_pages_for(int64_t duration_ms);

// Like operator new, but allocates from a separate arena, without the thread's cache. Long-lived
// allocations among many short-lived ones would keep the pages of those in use. The memory is freed
// with operator delete.
void* allocate_long_lived(size_t bytes);

// If the allocation is in a slab that is emptier than the average of its size class, this copies it
// into a gap of another slab, and returns the copy. Otherwise it returns null, as it always does
// with another allocator.
void* copy_out_of_sparse_slab(const void* memory);
// Frees the original of such a copy. It bypasses the thread's cache, which would hand the memory
// out again at once.
void free_into_slab(void* memory);

}  // namespace quorate::runtime
