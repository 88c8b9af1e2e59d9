// Feeds arbitrary bytes to the parsers of counters: as decimal text, as a total and as a baseline.
// What parses must be the same after it has been written and parsed again.
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <string_view>

#include "quorate/object/baseline.h"
#include "quorate/object/decimal.h"

namespace counter_fuzzer {

int test_one_input(const uint8_t* data, size_t size) {
  namespace object = quorate::object;
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  const auto number = object::Decimal::parse(bytes);
  if (number && object::Decimal::parse(number->text()) != number) std::abort();

  object::Version version{.dot = {{}, object::Dot::kMaxN}, .payload = object::Blob::make(bytes)};
  if (const auto total = object::total_of(version)) {
    version.payload = object::encode_total(*total);
    if (object::total_of(version) != total) std::abort();
  }

  if (const auto baseline = object::Baseline::decode(bytes)) {
    const auto again = object::Baseline::decode(baseline->encode().view());
    if (!again || again->erased.items() != baseline->erased.items() ||
        again->absorbed.items() != baseline->absorbed.items()) {
      std::abort();
    }
  }
  return 0;
}

}  // namespace counter_fuzzer
