// Arbitrary bytes as the events and the samples that nodes send each other.
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>

#include "quorate/engine/sample_history.h"
#include "quorate/events/event_log.h"
#include "quorate/object/codec.h"
#include "quorate/runtime/crc32c.h"

#include "commands/admin/prefix_sample.h"

namespace history_fuzzer {

namespace object = quorate::object;
namespace redis = quorate::redis;
namespace runtime = quorate::runtime;
namespace server = quorate::server;

int test_one_input(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  std::string sealed;  // The fuzzer would never find a checksum.
  object::ByteWriter(sealed).sized(bytes);
  object::ByteWriter(sealed).varint(runtime::crc32c(bytes));
  sealed += bytes;
  server::EventLog log, copy;
  std::string_view rest = sealed;
  log.merge(server::decode_events(rest));
  const std::string encoded = server::encode_events(log.newest());
  rest = encoded;
  copy.merge(server::decode_events(rest));
  if (!rest.empty() || copy.digest() != log.digest()) std::abort();

  redis::SampleHistory samples;
  samples.merge(bytes, 100);
  if (samples.since(10, 0).size() > size) std::abort();

  const auto prefixes = redis::PrefixSample::decode(bytes);
  if (prefixes && !redis::PrefixSample::decode(prefixes->encode())) std::abort();
  return 0;
}

}  // namespace history_fuzzer
