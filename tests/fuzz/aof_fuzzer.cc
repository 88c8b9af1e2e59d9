// Arbitrary bytes as an append-only file, as its manifest, and as the index of a backup.
//
// Nothing may crash. What is read are whole commands, each as clients send it, in the order of the
// file; only a last one may be cut off.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "quorate/rdb/aof_file.h"
#include "quorate/runtime/utc_time.h"
#include "quorate/tools/backup/backup_index.h"

#include "fuzz/require.h"
#include "server/append_only_files.h"
#include "simulator/sim_file_system.h"

namespace quorate::redis {
namespace {

void check_file(std::string_view bytes) {
  sim::SimFileSystem files(1);
  files.put("/data/appendonly.aof", std::string(bytes));
  const auto file = files.open("/data/appendonly.aof", runtime::OpenMode::read_only);
  AofReader reader(**file, 0, bytes.size());
  while (true) {
    const uint64_t before = reader.position();
    const auto command = reader.next();
    require(reader.position() >= before && reader.position() <= bytes.size());
    if (!command) return;
    if (!*command) break;
    const std::string_view encoded = (*command)->encoded;
    require(!(*command)->words.empty() && encoded.front() == '*');
    require(bytes.substr(0, reader.position()).ends_with(encoded));
    RequestParser parser;
    parser.limits().bulk_bytes_max = INT64_MAX;
    require(parser.parse(encoded) == ParseStatus::complete && parser.consumed() == encoded.size());
  }
  require(reader.cut_off_bytes() <= bytes.size());
}

void check_backup_index(std::string_view bytes) {
  const auto index = BackupIndex::parse(bytes);
  if (!index) return;
  require(bytes.starts_with(index->first_line()) && index->whole_lines_bytes <= bytes.size());
  for (const RestorePoint& point : index->points) require(bytes.contains(point.line()));
}

void check_time(std::string_view bytes) {
  const auto seconds = runtime::parse_utc_time(bytes);
  require(!seconds || runtime::parse_utc_time(runtime::format_utc_time(*seconds)) == seconds);
}

}  // namespace
}  // namespace quorate::redis

namespace aof_fuzzer {

int test_one_input(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  quorate::redis::check_file(bytes);
  quorate::redis::check_backup_index(bytes);
  quorate::redis::check_time(bytes);
  [[maybe_unused]] const auto manifest = quorate::server::parse_manifest(bytes);
  return 0;
}

}  // namespace aof_fuzzer
