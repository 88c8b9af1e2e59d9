#include "server/dump_upload.h"

namespace quorate::server {
namespace {

constexpr std::string_view kUploadPrefix = "upload-", kUploadSuffix = ".rdb";

bool is_upload(std::string_view name) {
  if (!name.starts_with(kUploadPrefix) || !name.ends_with(kUploadSuffix)) return false;
  return name.find_first_not_of("0123456789", kUploadPrefix.size()) ==
         name.size() - kUploadSuffix.size();
}

runtime::Status remove_uploads(runtime::FileSystem& files, const std::string& directory) {
  const auto names = files.list(directory);
  if (!names) return std::unexpected(names.error());
  const std::string prefix = directory + "/";
  for (const std::string& name : *names) {
    if (!is_upload(name)) continue;
    if (auto removed = files.remove(prefix + name); !removed) return removed;
  }
  return {};
}

}  // namespace

runtime::Status write_upload(runtime::FileSystem& files, const std::string& directory, uint64_t id,
                             uint64_t offset, std::string_view bytes) {
  if (offset == 0) {
    auto removed = remove_uploads(files, directory);
    if (!removed || bytes.empty()) return removed;
  }
  const std::string path = directory + "/" + std::string(kUploadPrefix) + std::to_string(id) +
                           std::string(kUploadSuffix);
  if (offset != 0 && !files.exists(path)) return runtime::fail("this node has no such upload");
  const auto file = files.open(path, runtime::OpenMode::create);
  const auto size = file ? (*file)->size() : std::unexpected(file.error());
  if (!size) return std::unexpected(size.error());
  if (offset > *size) return runtime::fail("the offset is beyond the end of the upload");
  return (*file)->write_at(offset, bytes);
}

}  // namespace quorate::server
