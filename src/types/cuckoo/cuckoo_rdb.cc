// Converts between cuckoo filters and RDB values, and reads the filters of other servers for
// --import and --compare.
#include <string>
#include <string_view>
#include <vector>

#include "types/cuckoo/cuckoo_ref.h"
#include "types/cuckoo/cuckoo_type.h"
#include "types/module_type.h"
#include "types/sketch_type.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kCuckooRule =
    "a cuckoo filter must be well-formed, with at most 512 MiB and 4096 layers";
constexpr std::string_view kCuckooScanDump = "CF.SCANDUMP";

// A filter that a concurrent DEL has left without a root is saved as an empty one.
ModuleValue save_cuckoo(coordinator::KeySpace& space, const coordinator::KeyRef& key) {
  CuckooRef filter(space, key);
  const size_t bytes = filter.shape().bytes();
  return CuckooImage{filter.shape(),
                     filter.exists() ? filter.slots().copy(0, bytes) : std::string(bytes, '\0')}
      .encode();
}

void store_cuckoo(coordinator::KeySpace& space, const coordinator::KeyRef& key,
                  const CuckooImage& image) {
  CuckooRef filter(space, key);
  filter.create(image.shape);
  filter.flush();
  filter.slots().assign(0, image.slots);
}

std::vector<std::string_view> cuckoo_read_command(std::string_view key) {
  return {kCuckooScanDump, key, "0"};
}

runtime::Result<CopiedValue> cuckoo_from_reply(const PlainReply& reply) {
  const auto shape = CuckooShape::from_header(chunk_in(reply.text));
  if (!shape) return CopiedValue{.error = "this cuckoo filter can only be read with DUMP"};
  return copy_chunks<CuckooImage>(reply, kCuckooScanDump, *shape);
}

}  // namespace

constinit const RdbOps kCuckooRdb =
    ModuleRdb<save_cuckoo, CuckooImage::decode, store_cuckoo, kCuckooRule>::ops(ValueType::cuckoo);

constinit const ImportOps kCuckooImport{
    .digest = digest_of_module_fields,
    .read_command = cuckoo_read_command,
    .reply_type = '*',
    .from_reply = cuckoo_from_reply,
};

}  // namespace quorate::redis
