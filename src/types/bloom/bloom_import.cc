// Reads and compares the Bloom filters of other servers, for --import and --compare.
#include <string_view>
#include <vector>

#include "types/bloom/bloom_shape.h"
#include "types/bloom/bloom_type.h"
#include "types/module_type.h"
#include "types/sketch_type.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kScanDump = "BF.SCANDUMP";

std::vector<std::string_view> filter_read_command(std::string_view key) {
  return {kScanDump, key, "0"};
}

runtime::Result<CopiedValue> filter_from_reply(const PlainReply& reply) {
  const auto shape = BloomShape::from_header(chunk_in(reply.text));
  if (!shape) return failed_value(kScanDump, reply.text);
  return copy_chunks<BloomImage>(reply, kScanDump, *shape);
}

}  // namespace

constinit const ImportOps kBloomImport{
    .digest = digest_of_module_fields,
    .read_command = filter_read_command,
    .reply_type = '*',
    .from_reply = filter_from_reply,
};

}  // namespace quorate::redis
