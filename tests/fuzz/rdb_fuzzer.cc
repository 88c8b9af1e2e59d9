// Arbitrary bytes as a DUMP payload's value and as a whole RDB file.
//
// Nothing may crash, and a stream that can be read says the same after it was written and read
// again.
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>

#include "quorate/rdb/rdb_file.h"
#include "quorate/rdb/rdb_reader.h"
#include "quorate/rdb/rdb_stream.h"

#include "redis/rdb_text.h"
#include "simulator/sim_file_system.h"

namespace rdb_fuzzer {
namespace {

using namespace quorate;
using namespace quorate::redis;

void require(bool holds) {
  if (!holds) std::abort();
}

std::string text_of(const StreamValue& stream) {
  RdbText text;
  text.type(ValueType::stream);
  text.stream(StreamValue(stream));
  return text.text();
}

void check_value(std::string_view value) {
  RdbInput input(value);
  const auto encoding = static_cast<RdbEncoding>(input.byte());
  RdbText text;
  if (input.ok()) read_value(input, encoding, text);
  if (!input.ok() || type_of(encoding) != ValueType::stream) return;
  RdbInput again_input(value.substr(1));
  const StreamValue stream = read_stream(again_input, encoding);
  RdbOutput output;
  write_stream(output, stream);
  const std::string written = output.take();
  RdbInput written_input(written);
  const StreamValue again = read_stream(written_input, RdbEncoding::stream_2);
  require(written_input.ok() && text_of(again) == text_of(stream));
}

void check_file(std::string_view bytes) {
  sim::SimFileSystem files(1);
  require(files.make_directory("/data").has_value());
  const auto file = files.open("/data/dump.rdb", runtime::OpenMode::create);
  require(file && (*file)->write_at(0, bytes).has_value());
  RdbFileReader reader(**file, bytes.size());
  for (bool reads = true;; reads = !reads) {
    const auto key = reader.next();
    if (!key || !*key) break;
    RdbText text;
    if (reads && !reader.read_value(text)) break;
  }
}

}  // namespace

int test_one_input(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  check_value(bytes);
  check_file(bytes);
  return 0;
}

}  // namespace rdb_fuzzer
