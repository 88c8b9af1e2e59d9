// Runs a fuzzer over its seeds in an ordinary build: each file of the given directory, and each
// file cut short at every length, since a decoder's commonest fault is to trust that the rest will
// be there. A third argument limits to how many lengths, for fuzzers whose runs are slow.
//
// A directory without seeds is a failure: it would be a test that cannot fail.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <vector>

#include "fuzz/fuzz_targets.h"

namespace {

using quorate::fuzz::FuzzTarget;

constexpr std::size_t kMaxCuts = 512;  // per seed; a long one is cut at evenly spaced lengths

using Bytes = std::vector<std::uint8_t>;

Bytes read_seed(const std::filesystem::path& path) {
  std::ifstream in(path, std::ios::binary);
  return Bytes(std::istreambuf_iterator<char>(in), {});
}

// A copy of exactly `size` bytes, so that AddressSanitizer sees a read beyond the end.
void run_exactly(FuzzTarget target, const Bytes& seed, std::size_t size) {
  const Bytes input(seed.begin(), seed.begin() + static_cast<std::ptrdiff_t>(size));
  target(input.data(), input.size());
}

void run_seed(FuzzTarget target, const Bytes& seed, std::size_t cuts) {
  const std::size_t step = std::max<std::size_t>(1, seed.size() / cuts);
  for (std::size_t size = step; size < seed.size(); size += step) {
    run_exactly(target, seed, size);
  }
  run_exactly(target, seed, seed.size());
}

}  // namespace

int main(int argc, char** argv) {
  const std::size_t cuts = argc == 4 ? std::strtoul(argv[3], nullptr, 10) : kMaxCuts;
  const FuzzTarget target = argc < 3 ? nullptr : quorate::fuzz::find_fuzz_target(argv[1]);
  if (target == nullptr || !std::filesystem::is_directory(argv[2]) || cuts == 0) {
    std::fprintf(stderr, "usage: %s FUZZER DIRECTORY-OF-SEEDS [LENGTHS]\n", argv[0]);
    return 2;
  }
  run_exactly(target, {}, 0);
  std::size_t seeds = 0;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(argv[2])) {
    if (entry.is_regular_file()) {
      run_seed(target, read_seed(entry.path()), cuts);
      ++seeds;
    }
  }
  std::printf("%zu seeds of %s\n", seeds, argv[2]);
  return seeds == 0 ? 1 : 0;
}
