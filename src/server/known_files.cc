#include "server/known_files.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <fmt/format.h>
#include <sstream>
#include <utility>

#include "quorate/config/config_syntax.h"
#include "quorate/object/key.h"

namespace quorate::server {
namespace {

// They are in the order of KnownFile::Kind.
constexpr std::array<std::string_view, 3> kFileKinds{"written", "loaded", "not-loaded"};

// Returns 0 if the file has no CRC, as with `rdbchecksum no`.
runtime::Result<uint64_t> crc_of_rdb(runtime::File& file, uint64_t bytes) {
  std::array<char, sizeof(uint64_t)> end{};
  if (bytes < end.size()) return 0;
  const auto read = file.read_at(bytes - end.size(), end);
  if (!read) return std::unexpected(read.error());
  uint64_t crc = 0;
  std::memcpy(&crc, end.data(), end.size());
  return crc;
}

runtime::Result<Checksum> hash_whole_file(runtime::File& file) {
  constexpr size_t kPieceBytes = size_t{1} << 20;
  std::vector<char> piece(kPieceBytes);
  Checksum checksum;
  while (true) {
    const auto read = file.read_at(checksum.bytes, piece);
    if (!read) return std::unexpected(read.error());
    if (*read == 0) return checksum;
    checksum.append({*read, XXH3_64bits(piece.data(), *read)});
  }
}

// A line is: file NAME KIND BYTES DIGEST STATE.
std::optional<KnownFile> parse_known_file(const std::vector<std::string>& words) {
  if (words.size() != 6 || words[0] != "file") return std::nullopt;
  const auto* const kind = std::ranges::find(kFileKinds, words[2]);
  if (kind == kFileKinds.end()) return std::nullopt;
  KnownFile file{words[1], static_cast<KnownFile::Kind>(kind - kFileKinds.begin()), {}};
  std::istringstream numbers(words[3] + ' ' + words[4] + ' ' + words[5]);
  if (numbers >> file.checksum.bytes >> file.checksum.digest >> file.data_state) return file;
  return std::nullopt;
}

}  // namespace

void Checksum::append(const Checksum& next) {
  if (next.bytes == 0) return;
  digest = bytes == 0 ? next.digest : XXH3_64bits_withSeed(&next, sizeof next, digest);
  bytes += next.bytes;
}

runtime::Result<Checksum> checksum_of(runtime::FileSystem& files, const std::string& path,
                                      FileContent content) {
  const auto file = files.open(path, runtime::OpenMode::read_only);
  if (!file) return std::unexpected(file.error());
  if (content == FileContent::other) return hash_whole_file(**file);
  const auto bytes = (*file)->size();
  if (!bytes) return std::unexpected(bytes.error());
  const auto crc = crc_of_rdb(**file, *bytes);
  if (!crc) return std::unexpected(crc.error());
  if (*crc == 0) return hash_whole_file(**file);
  return Checksum{*bytes, *crc};
}

void KnownFiles::set(const KnownFile& file) {
  std::erase_if(files, [&](const KnownFile& old) { return old.name == file.name; });
  files.push_back(file);
}

std::string KnownFiles::text() const {
  std::string lines = "format 1\n";
  if (origin) lines += "origin " + origin->word() + '\n';
  for (const KnownFile& file : files) {
    lines += fmt::format("file {} {} {} {} {}\n", quoted_word(file.name),
                         kFileKinds.at(std::to_underlying(file.kind)), file.checksum.bytes,
                         file.checksum.digest, file.data_state);
  }
  return lines;
}

KnownFiles KnownFiles::parse(const std::string& text) {
  KnownFiles known;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    const auto words = split_line(line).value_or(std::vector<std::string>());
    if (words.size() == 2 && words[0] == "origin")
      known.origin = redis::RdbOrigin::of_word(words[1]);
    if (auto file = parse_known_file(words)) known.files.push_back(*std::move(file));
  }
  return known;
}

}  // namespace quorate::server
