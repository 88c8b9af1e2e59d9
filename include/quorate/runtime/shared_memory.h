// SharedMemory is a named memory object that outlives its process, but not a reboot of the
// machine (shm_open). Only the process's user has access to it. Thread: any. Units: bytes.
#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <utility>

#include "quorate/runtime/error.h"

namespace quorate::runtime {

class SharedMemory {
 public:
  // Maps the object, and creates it with zeros if it does not exist. It fails if the machine has no
  // shared memory, or if the object belongs to another user.
  static Result<std::unique_ptr<SharedMemory>> open(std::string name, size_t bytes);
  SharedMemory(const SharedMemory&) = delete;
  SharedMemory& operator=(const SharedMemory&) = delete;
  ~SharedMemory();

  // The address is that of a page.
  void* address() const { return mapping_.data(); }
  // The object stays mapped, but the next open() creates a new one.
  void remove() const;

 private:
  SharedMemory(std::string name, std::span<std::byte> mapping)
      : name_(std::move(name)), mapping_(mapping) {}

  const std::string name_;
  const std::span<std::byte> mapping_;
};

}  // namespace quorate::runtime
