#include "quorate/runtime/remove_tree.h"

#include <cerrno>

namespace quorate::runtime {

Status remove_tree(FileSystem& files, const std::string& path) {
  Status removed = files.remove(path);
  if (removed ||
      (removed.error().errno_value != ENOTEMPTY && removed.error().errno_value != EEXIST)) {
    return removed;
  }
  const auto names = files.list(path);
  if (!names) return std::unexpected(names.error());
  const std::string prefix = path + "/";
  for (const std::string& name : *names) {
    if (removed = remove_tree(files, prefix + name); !removed) return removed;
  }
  return files.remove(path);
}

}  // namespace quorate::runtime
