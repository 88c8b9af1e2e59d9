// A Descriptor owns a file descriptor, and closes it when it is destroyed. Thread: one at a time.
#pragma once

#include <unistd.h>
#include <utility>

namespace quorate::runtime {

class Descriptor {
 public:
  explicit Descriptor(int number) : number_(number) {}
  Descriptor(Descriptor&& other) noexcept : number_(other.release()) {}
  Descriptor& operator=(Descriptor&&) = delete;
  ~Descriptor() { close(); }

  int number() const { return number_; }
  bool valid() const { return number_ >= 0; }
  // Returns the number, which the caller now owns.
  int release() { return std::exchange(number_, -1); }
  void close() {
    if (valid()) ::close(release());
  }

 private:
  int number_;
};

}  // namespace quorate::runtime
