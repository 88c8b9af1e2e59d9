// How much memory the operating system lets this process use.
//
// Thread: any. Units: bytes. Source: the Linux kernel's documentation of cgroup v1 and v2.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace quorate::runtime {

// The lowest memory limit of this process's cgroup and its ancestors; nothing if there is none or
// it cannot be read. `root` is the directory that contains `proc` and `sys`.
std::optional<uint64_t> cgroup_memory_limit(const std::string& root);

// The container's limit or the machine's memory, whichever is less.
uint64_t usable_memory();

}  // namespace quorate::runtime
