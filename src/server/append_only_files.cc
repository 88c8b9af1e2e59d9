#include "server/append_only_files.h"

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <fmt/format.h>
#include <tuple>
#include <utility>

#include "quorate/config/config_directives.h"
#include "quorate/config/config_syntax.h"
#include "quorate/runtime/words.h"

namespace quorate::server {

AppendOnlyFiles::AppendOnlyFiles(runtime::FileSystem& files, const std::string& directory,
                                 const Config& config)
    : files_(files),
      directory_(directory),
      name_(find_directive("appendfilename")->get(config)),
      folder_(directory + "/" + find_directive("appenddirname")->get(config)),
      manifest_(folder_ + "/" + name_ + ".manifest"),
      single_(directory + "/" + name_) {}

runtime::Result<std::vector<std::string>> AppendOnlyFiles::find() const {
  std::vector<std::string> names;
  if (has_manifest()) {
    const auto text = runtime::read_file(files_, manifest_);
    auto parsed = text ? parse_manifest(*text) : std::unexpected(text.error());
    if (!parsed) return runtime::fail("Can't read '" + manifest_ + "': " + parsed.error().message);
    names = *std::move(parsed);
  }
  // Redis was killed while it moved the single file to its folder.
  const bool half_moved =
      names.size() == 1 && names[0] == name_ && !files_.exists(folder_ + "/" + name_);
  if ((names.empty() || half_moved) && files_.exists(single_)) return std::vector{single_};
  for (std::string& name : names) name.insert(0, folder_ + "/");
  return names;
}

// The manifest names an empty file of increments. Otherwise Redis would begin at number 1, and
// append to an old file with that name.
runtime::Status AppendOnlyFiles::replace(const std::string& rdb,
                                         const std::string& kept_root) const {
  if (!has_manifest()) return replace_single(rdb, kept_root);
  const auto old = find();
  if (!old) return std::unexpected(old.error());
  const auto number = next_sequence_number();
  if (!number) return std::unexpected(number.error());
  const std::string base = fmt::format("{}.{}.base.rdb", name_, *number);
  const std::string increments = fmt::format("{}.{}.incr.aof", name_, *number);
  const std::string manifest = fmt::format("file {0} seq {2} type b\nfile {1} seq {2} type i\n",
                                           quoted_word(base), quoted_word(increments), *number);
  runtime::Status status = copy(rdb, folder_ + "/" + base);
  if (status) status = runtime::replace_file(files_, folder_ + "/" + increments, "");
  if (status && !kept_root.empty()) status = copy(manifest_, kept_root);
  if (status) status = runtime::replace_file(files_, manifest_, manifest);
  if (!kept_root.empty()) return status;
  for (const std::string& path : *old) {
    if (status) status = files_.remove(path);
  }
  return status;
}

// Every version of Redis and Valkey starts from a single file that has only an RDB preamble.
runtime::Status AppendOnlyFiles::replace_single(const std::string& rdb,
                                                const std::string& kept_root) const {
  const std::string unfinished = single_ + ".unfinished";
  runtime::Status status = copy(rdb, unfinished);
  if (status && !kept_root.empty()) status = files_.rename(single_, kept_root);
  if (status) status = files_.rename(unfinished, single_);
  return status ? files_.sync_directory(directory_) : status;
}

runtime::Status AppendOnlyFiles::copy(const std::string& from, const std::string& to) const {
  std::error_code error;
  std::filesystem::copy_file(from, to, std::filesystem::copy_options::overwrite_existing, error);
  if (error) {
    std::ignore = files_.remove(to);
    return runtime::fail_errno(error.value(), "write " + to);
  }
  const auto file = files_.open(to, runtime::OpenMode::read_write);
  return file ? (*file)->sync_data() : std::unexpected(file.error());
}

// Returns a number above that of every file in the folder, whether the manifest names it or not.
runtime::Result<uint64_t> AppendOnlyFiles::next_sequence_number() const {
  const auto names = files_.list(folder_);
  if (!names) return std::unexpected(names.error());
  uint64_t highest = 0;
  for (const std::string& name : *names) {
    if (!name.starts_with(name_ + ".")) continue;
    uint64_t number = 0;
    std::from_chars(name.data() + name_.size() + 1, name.data() + name.size(), number);
    highest = std::max(highest, number);
  }
  return highest + 1;
}

runtime::Result<std::vector<std::string>> parse_manifest(std::string_view text) {
  std::vector<std::string> names, increments;
  while (!text.empty()) {
    const std::string_view line = runtime::next_word(text, '\n');
    if (trimmed(line).empty() || line.front() == '#') continue;
    const auto words = split_line(line);
    std::string name, type;
    for (size_t i = 0; words && i + 1 < words->size(); i += 2) {
      if (equal_nocase((*words)[i], "file")) name = (*words)[i + 1];
      if (equal_nocase((*words)[i], "type")) type = (*words)[i + 1];
    }
    const bool known = type == "b" || type == "i" || type == "h";
    if (name.empty() || name.find('/') != name.npos || !known) {
      return runtime::fail("no line of a manifest: " + std::string(line));
    }
    if (type == "b") names.insert(names.begin(), name);
    if (type == "i") increments.push_back(name);
  }
  names.insert(names.end(), increments.begin(), increments.end());
  return names;
}

}  // namespace quorate::server
