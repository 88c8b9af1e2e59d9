// Arbitrary bytes as the arguments of search commands, separated by line ends.
//
// Every command gets one whole reply, and a query and its negation divide the documents between
// them.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "fuzz/empty_shard.h"

namespace quorate::redis {
namespace {

Words with_lines(Words words, std::string_view input) {
  for (size_t begin = 0; begin <= input.size();) {
    const size_t end = std::min(input.size(), input.find('\n', begin));
    words.emplace_back(input.substr(begin, end - begin));
    begin = end + 1;
  }
  return words;
}

void run_search_input(std::string_view input) {
  CommandHarness& shard = empty_shard();
  const std::string first(input.substr(0, input.find('\n')));
  const Words commands[] = {
      {"FT.CREATE",    "i", "SCHEMA",  "t",       "TEXT", "g", "TAG",
       "INDEXMISSING", "n", "NUMERIC", "p",       "GEO",  "v", "VECTOR",
       "FLAT",         "6", "TYPE",    "FLOAT16", "DIM",  "2", "DISTANCE_METRIC",
       "L2",           "s", "GEOSHAPE"},
      with_lines({"FT.CREATE", "own"}, input),
      {"HSET", "a", "t", "red foxes run", "g", "x,y", "n", "1", "p", "1,2", "v", "abcd"},
      {"HSET", "b", "t", "the fox is red", "n", "2.5", "s", "POINT(1 1)"},
      {"HSET", "c", "t", first, "g", first},
      {"JSON.SET", "d", "$", R"({"t":["a b","c"],"n":[1,2],"v":[1,2]})"},
      with_lines({"FT.SEARCH", "i"}, input),
      with_lines({"FT.AGGREGATE", "i"}, input),
      with_lines({"FT.HYBRID", "i", "SEARCH"}, input),
      with_lines({"FT.PROFILE", "i", "SEARCH", "QUERY"}, input),
      with_lines({"FT.SPELLCHECK", "i"}, input),
      {"FT.AGGREGATE", "i", "*", "APPLY", first, "AS", "x", "GROUPBY", "1", "@x"},
      {"FT.SEARCH", "own", "*"},
      {"FT.INFO", "own"},
  };
  for (const Words& command : commands) {
    require(!shard.run(command).empty() && shard.connection().received().empty());
  }
  const auto count = [&](const std::string& query) {
    const std::string reply = shard.run({"FT.SEARCH", "i", query, "LIMIT", "0", "0"});
    return reply.starts_with("*1\r\n:") ? reply[5] - '0' : -1;
  };
  const int matches = count(first), others = count("-(" + first + ")");
  require(matches <= 0 || others < 0 || matches + others == 3);
}

}  // namespace
}  // namespace quorate::redis

namespace search_fuzzer {

int test_one_input(const uint8_t* data, size_t size) {
  quorate::redis::run_search_input({reinterpret_cast<const char*>(data), size});
  return 0;
}

}  // namespace search_fuzzer
