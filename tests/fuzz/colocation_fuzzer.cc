// Parses arbitrary bytes as a colocation rule with a key behind a space, and as the state of the
// rules. A rule that is accepted must survive its encoding, and must leave a hash tag alone.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "quorate/cluster/colocation.h"
#include "quorate/object/key.h"

#include "fuzz/require.h"

namespace quorate::cluster {
namespace {

using redis::require;

void check_colocation(std::string_view bytes) {
  if (const auto state = Colocation::decode(bytes))
    require(Colocation::decode(state->encode()) == state);
  const std::string rule(bytes.substr(0, bytes.find(' '))), key(bytes.substr(bytes.find(' ') + 1));
  const auto rules = ColocationRules().with({&rule, 1});
  if (!rules) return;
  const Colocation closed = Colocation().closed_for(*rules);
  require(Colocation::decode(closed.encode()) == closed);
  require(rules->slot_of(key) == object::key_slot(key) || object::hash_tag(key) == key);
}

}  // namespace
}  // namespace quorate::cluster

namespace colocation_fuzzer {

int test_one_input(const uint8_t* data, size_t size) {
  quorate::cluster::check_colocation({reinterpret_cast<const char*>(data), size});
  return 0;
}

}  // namespace colocation_fuzzer
