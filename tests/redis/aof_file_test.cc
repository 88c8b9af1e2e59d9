// Reading append-only files of random commands that end anywhere.
#include "quorate/rdb/aof_file.h"

#include <algorithm>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <string>
#include <vector>

#include "quorate/runtime/random.h"

#include "redis/command_harness.h"
#include "simulator/sim_file_system.h"

namespace quorate::redis {
namespace {

using testing::ElementsAreArray;

constexpr std::string_view kAnnotation = "#TS:1671600000\r\n";

Words random_command(runtime::Random& random) {
  constexpr uint64_t kWordsMax = 5, kLargeBytes = 3u << 20;  // more than is read at once
  Words words(1 + random.below(kWordsMax));
  for (std::string& word : words) {
    const uint64_t bytes_max = random.below(50) == 0 ? kLargeBytes : 100;
    word.assign(random.below(bytes_max), static_cast<char>(random.next()));
  }
  return words;
}

class AofFile : public testing::TestWithParam<uint64_t> {};

INSTANTIATE_TEST_SUITE_P(Seeds, AofFile, testing::Range(uint64_t{1}, uint64_t{21}));

TEST_P(AofFile, GivesTheWholeCommandsAndSaysWhatWasCutOff) {
  const auto random = runtime::make_seeded_random(GetParam());
  std::vector<Words> commands(1 + random->below(100));
  std::vector<uint64_t> ends;
  std::string bytes;
  for (Words& words : commands) {
    words = random_command(*random);
    if (random->below(4) == 0) bytes += kAnnotation;
    bytes += encode_request(words);
    ends.push_back(bytes.size());
  }
  bytes.resize(random->below(bytes.size()) + 1);
  const auto whole = std::ranges::upper_bound(ends, bytes.size()) - ends.begin();
  sim::SimFileSystem files(1);
  files.put("/data/file", bytes);
  const auto file = files.open("/data/file", runtime::OpenMode::read_only);
  AofReader reader(**file, 0, bytes.size());
  for (ptrdiff_t i = 0; i < whole; ++i) {
    const auto command = reader.next();
    ASSERT_TRUE(command && *command) << i;
    const std::vector<std::string_view> words((*command)->words.begin(), (*command)->words.end());
    EXPECT_THAT(words, ElementsAreArray(commands[static_cast<size_t>(i)]));
  }
  const auto end = reader.next();
  ASSERT_TRUE(end);
  EXPECT_FALSE(*end);
  const size_t rest_bytes = bytes.size() - (whole == 0 ? 0 : ends[static_cast<size_t>(whole) - 1]);
  const bool annotated = bytes[bytes.size() - std::max<size_t>(rest_bytes, 1)] == '#';
  const size_t before = annotated ? std::min(kAnnotation.size(), rest_bytes) : 0;
  EXPECT_EQ(reader.cut_off_bytes(), rest_bytes - before);
}

}  // namespace
}  // namespace quorate::redis
