// The record of the files that a node has loaded or written, and their checksums.
#include "server/known_files.h"

#include <gtest/gtest.h>
#include <string>

#include "simulator/sim_file_system.h"

namespace quorate::server {
namespace {

KnownFiles two_known_files() {
  return {redis::RdbOrigin{redis::RdbDialect::valkey, 80},
          {{"my \"shop\"\n.rdb", KnownFile::Kind::loaded, {7, UINT64_MAX}, 1},
           {"appendonly.aof", KnownFile::Kind::written, {1, 2}, 3}}};
}

Checksum checksum_of_bytes(const std::string& bytes, FileContent content) {
  sim::SimFileSystem files{1};
  files.put("/data/file", bytes);
  return checksum_of(files, "/data/file", content).value();
}

TEST(KnownFiles, AreReadAsTheyWereWritten) {
  EXPECT_EQ(KnownFiles::parse(two_known_files().text()), two_known_files());
  EXPECT_EQ(KnownFiles::parse(KnownFiles().text()), KnownFiles());
}

TEST(KnownFiles, KeepTheirStoredFormat) {
  const KnownFiles read =
      KnownFiles::parse("format 1\norigin valkey-80\nfile \"appendonly.aof\" written 1 2 3\n");
  EXPECT_EQ(read.origin, two_known_files().origin);
  EXPECT_EQ(read.files, std::vector{two_known_files().files[1]});
}

TEST(KnownFiles, ADamagedLineMakesItsFileUnknown) {
  for (const std::string line : {"file a written 1 2", "file a copied 1 2 3", "file a loaded x 2 3",
                                 "file \"a loaded 1 2 3", "origin memcached-1"}) {
    EXPECT_EQ(KnownFiles::parse(line), KnownFiles()) << line;
  }
}

TEST(Checksums, OfADumpWithoutACrcCoverAllOfIt) {
  const std::string no_crc(8, '\0');
  EXPECT_NE(checksum_of_bytes("REDIS0010a" + no_crc, FileContent::rdb),
            checksum_of_bytes("REDIS0010b" + no_crc, FileContent::rdb));
}

TEST(Checksums, OfCommandsCoverAllPieces) {
  const std::string piece(1 << 20, 'x');
  EXPECT_NE(checksum_of_bytes("a" + piece + piece, FileContent::other),
            checksum_of_bytes("b" + piece + piece, FileContent::other));
}

}  // namespace
}  // namespace quorate::server
