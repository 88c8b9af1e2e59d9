// The bitmap commands: what is typed, and what Redis 7.2 answers.
#include <gtest/gtest.h>

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

const std::string kBadOffset = error("ERR bit offset is not an integer or out of range");

class BitmapCommands : public testing::Test {
 protected:
  std::string run(const Words& words) { return harness_.run(words); }
  std::string get(const std::string& key) { return run({"GET", key}); }
  void set(const std::string& key, std::string_view bytes) {
    run({"SET", key, std::string(bytes)});
  }

  CommandHarness harness_;
};

TEST_F(BitmapCommands, SetbitAndGetbit) {
  EXPECT_EQ(run({"GETBIT", "k", "7"}), integer(0));
  EXPECT_EQ(run({"SETBIT", "k", "7", "1"}), integer(0));
  EXPECT_EQ(run({"SETBIT", "k", "7", "1"}), integer(1));
  EXPECT_EQ(run({"GETBIT", "k", "7"}), integer(1));
  EXPECT_EQ(run({"SETBIT", "k", "16", "0"}), integer(0));
  EXPECT_EQ(get("k"), bulk(std::string_view("\1\0\0", 3)));
  EXPECT_EQ(run({"GETBIT", "k", "400000"}), integer(0));
  EXPECT_EQ(run({"SETBIT", "fresh", "0", "0"}), integer(0));
  EXPECT_EQ(get("fresh"), bulk(std::string_view("\0", 1)));
  run({"INCRBY", "n", "1"});  // "1" is 0x31
  EXPECT_EQ(run({"GETBIT", "n", "2"}), integer(1));
  run({"EXPIRE", "n", "100"});
  EXPECT_EQ(run({"SETBIT", "n", "6", "1"}), integer(0));
  EXPECT_EQ(get("n"), bulk("3"));
  EXPECT_EQ(run({"TTL", "n"}), integer(100));
}

TEST_F(BitmapCommands, SetbitAndGetbitRefuseWhatIsNoBit) {
  for (const char* offset : {"-1", "x", "", "4294967296", "#1", "9223372036854775808"}) {
    EXPECT_EQ(run({"SETBIT", "k", offset, "1"}), kBadOffset) << offset;
    EXPECT_EQ(run({"GETBIT", "k", offset}), kBadOffset) << offset;
  }
  for (const char* bit : {"2", "-1", "x"}) {
    EXPECT_EQ(run({"SETBIT", "k", "0", bit}), error("ERR bit is not an integer or out of range"));
  }
  run({"HSET", "h", "f", "v"});
  for (const Words& request : std::vector<Words>{{"SETBIT", "h", "0", "1"},
                                                 {"GETBIT", "h", "0"},
                                                 {"BITCOUNT", "h"},
                                                 {"BITPOS", "h", "1"},
                                                 {"BITOP", "NOT", "to", "h"},
                                                 {"BITFIELD", "h"},
                                                 {"BITFIELD", "h", "SET", "u8", "0", "1"}}) {
    EXPECT_EQ(run(request), kWrongType) << request[0];
  }
}

TEST_F(BitmapCommands, Bitcount) {
  set("k", "foobar");
  EXPECT_EQ(run({"BITCOUNT", "k"}), integer(26));
  EXPECT_EQ(run({"BITCOUNT", "k", "0", "0"}), integer(4));
  EXPECT_EQ(run({"BITCOUNT", "k", "1", "1", "BYTE"}), integer(6));
  EXPECT_EQ(run({"BITCOUNT", "k", "-2", "-1"}), integer(7));
  EXPECT_EQ(run({"BITCOUNT", "k", "5", "30", "bit"}), integer(17));
  EXPECT_EQ(run({"BITCOUNT", "k", "-8", "-7", "BIT"}), integer(1));
  EXPECT_EQ(run({"BITCOUNT", "k", "3", "2"}), integer(0));
  EXPECT_EQ(run({"BITCOUNT", "k", "-8", "-9"}), integer(0));
  EXPECT_EQ(run({"BITCOUNT", "none"}), integer(0));
  EXPECT_EQ(run({"BITCOUNT", "none", "0"}), kSyntaxError);
  EXPECT_EQ(run({"BITCOUNT", "k", "0"}), kSyntaxError);
  EXPECT_EQ(run({"BITCOUNT", "none", "0", "x"}), kNotAnInteger);
  EXPECT_EQ(run({"BITCOUNT", "none", "0", "1", "BITS"}), kSyntaxError);
  EXPECT_EQ(run({"BITCOUNT", "k", "0", "1", "BIT", "BIT"}), kSyntaxError);
}

// Every range of a string longer than a word, counted bit by bit.
TEST_F(BitmapCommands, BitcountAndBitposInEveryRange) {
  std::string bytes(20, '\0');
  for (size_t i = 0; i < bytes.size(); ++i) bytes[i] = static_cast<char>(i * i * 37);
  bytes.replace(3, 11, std::string(11, '\0'));
  const auto is_set = [&](int at) {
    return (static_cast<uint8_t>(bytes[static_cast<size_t>(at / 8)]) >> (7 - at % 8) & 1) != 0;
  };
  set("k", bytes);
  for (int first = 0; first < 160; first += 3) {
    int ones = 0;
    int found = -1;
    for (int last = first; last < 160; ++last) {
      ones += is_set(last) ? 1 : 0;
      if (found < 0 && is_set(last)) found = last;
      const std::string from = std::to_string(first);
      const std::string to = std::to_string(last);
      ASSERT_EQ(run({"BITCOUNT", "k", from, to, "BIT"}), integer(ones)) << from << " " << to;
      ASSERT_EQ(run({"BITPOS", "k", "1", from, to, "BIT"}), integer(found)) << from << " " << to;
    }
  }
}

TEST_F(BitmapCommands, Bitpos) {
  set("k", "\xff\xf0");
  EXPECT_EQ(run({"BITPOS", "k", "0"}), integer(12));
  EXPECT_EQ(run({"BITPOS", "k", "1", "1"}), integer(8));
  EXPECT_EQ(run({"BITPOS", "k", "1", "-1", "-1"}), integer(8));
  EXPECT_EQ(run({"BITPOS", "k", "0", "9", "15", "BIT"}), integer(12));
  EXPECT_EQ(run({"BITPOS", "k", "0", "0", "0"}), integer(-1));
  EXPECT_EQ(run({"BITPOS", "k", "1", "12", "15", "BIT"}), integer(-1));
  EXPECT_EQ(run({"BITPOS", "k", "1", "2"}), integer(-1));
  set("ones", std::string(30, '\xff'));
  EXPECT_EQ(run({"BITPOS", "ones", "0"}), integer(240));
  EXPECT_EQ(run({"BITPOS", "ones", "0", "29"}), integer(240));
  EXPECT_EQ(run({"BITPOS", "ones", "0", "30"}), integer(-1));
  EXPECT_EQ(run({"BITPOS", "ones", "0", "0", "-1"}), integer(-1));
  set("empty", "");
  EXPECT_EQ(run({"BITPOS", "empty", "0"}), integer(-1));
  EXPECT_EQ(run({"BITPOS", "none", "0"}), integer(0));
  EXPECT_EQ(run({"BITPOS", "none", "1"}), integer(-1));
  EXPECT_EQ(run({"BITPOS", "none", "2"}), error("ERR The bit argument must be 1 or 0."));
  EXPECT_EQ(run({"BITPOS", "none", "x"}), kNotAnInteger);
  EXPECT_EQ(run({"BITPOS", "none", "0", "0", "x", "BITS"}), kSyntaxError);
  EXPECT_EQ(run({"BITPOS", "none", "0", "0", "1", "BIT", "BIT"}), kSyntaxError);
}

TEST_F(BitmapCommands, Bitop) {
  set("a{t}", "abcdef");
  set("b{t}", "AB");
  EXPECT_EQ(run({"BITOP", "AND", "to{t}", "a{t}", "b{t}"}), integer(6));
  EXPECT_EQ(get("to{t}"), bulk(std::string_view("AB\0\0\0\0", 6)));
  EXPECT_EQ(run({"BITOP", "or", "to{t}", "b{t}", "a{t}"}), integer(6));
  EXPECT_EQ(get("to{t}"), bulk("abcdef"));
  run({"EXPIRE", "b{t}", "100"});
  EXPECT_EQ(run({"BITOP", "XOR", "b{t}", "a{t}", "b{t}", "none{t}"}), integer(6));
  EXPECT_EQ(get("b{t}"), bulk("  cdef"));
  EXPECT_EQ(run({"TTL", "b{t}"}), integer(-1));
  EXPECT_EQ(run({"BITOP", "NOT", "b{t}", "b{t}"}), integer(6));
  EXPECT_EQ(get("b{t}"), bulk("\xdf\xdf\x9c\x9b\x9a\x99"));
  EXPECT_EQ(run({"BITOP", "AND", "b{t}", "none{t}", "none{t}"}), integer(0));
  EXPECT_EQ(run({"EXISTS", "b{t}"}), integer(0));
  EXPECT_EQ(run({"BITOP", "NOT", "to{t}", "a{t}", "a{t}"}),
            error("ERR BITOP NOT must be called with a single source key."));
  EXPECT_EQ(run({"BITOP", "NAND", "to{t}", "a{t}"}), kSyntaxError);
}

TEST_F(BitmapCommands, BitfieldReadsAndWritesNumbers) {
  EXPECT_EQ(run({"BITFIELD", "k"}), array({}));
  EXPECT_EQ(run({"BITFIELD", "k", "INCRBY", "i5", "100", "1", "GET", "u4", "0"}),
            array({integer(1), integer(0)}));
  EXPECT_EQ(run({"STRLEN", "k"}), integer(14));
  EXPECT_EQ(run({"BITFIELD", "f", "SET", "u8", "#1", "258", "SET", "i8", "#1", "-1", "GET", "u8",
                 "#1", "get", "i64", "0"}),
            array({integer(0), integer(2), integer(255), integer(0x00FF'0000'0000'0000)}));
  EXPECT_EQ(run({"BITFIELD_RO", "f", "GET", "u3", "7", "GET", "i2", "7", "GET", "u63", "90"}),
            array({integer(3), integer(1), integer(0)}));
  EXPECT_EQ(run({"BITFIELD_RO", "none", "GET", "u3", "7"}), array({integer(0)}));
  EXPECT_EQ(run({"EXISTS", "none"}), integer(0));
}

TEST_F(BitmapCommands, BitfieldOverflows) {
  const auto after = [&](const char* type, const char* start, const char* how, const char* more) {
    run({"BITFIELD", "k", "SET", type, "3", start});
    return run({"BITFIELD", "k", "OVERFLOW", how, "INCRBY", type, "3", more});
  };
  EXPECT_EQ(after("u2", "3", "WRAP", "1"), array({integer(0)}));
  EXPECT_EQ(after("u2", "3", "SAT", "1"), array({integer(3)}));
  EXPECT_EQ(after("u2", "1", "SAT", "-9"), array({integer(0)}));
  EXPECT_EQ(after("u2", "3", "FAIL", "1"), array({kNull}));
  EXPECT_EQ(after("i8", "127", "wrap", "1"), array({integer(-128)}));
  EXPECT_EQ(after("i8", "-128", "sat", "-1"), array({integer(-128)}));
  EXPECT_EQ(after("i8", "100", "sat", "9223372036854775807"), array({integer(127)}));
  EXPECT_EQ(after("i64", "9223372036854775807", "WRAP", "1"), array({integer(INT64_MIN)}));
  EXPECT_EQ(after("i64", "9223372036854775807", "SAT", "1"), array({integer(INT64_MAX)}));
  EXPECT_EQ(after("u63", "9223372036854775807", "WRAP", "2"), array({integer(1)}));
  EXPECT_EQ(run({"BITFIELD", "k", "OVERFLOW", "FAIL", "SET", "u4", "0", "16", "OVERFLOW", "SAT",
                 "SET", "u4", "0", "-1", "GET", "u4", "0"}),
            array({kNull, integer(0), integer(15)}));
}

TEST_F(BitmapCommands, BitfieldRefusesWhatItDoesNotKnow) {
  const std::string bad_type = error(
      "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but "
      "i64 is.");
  for (const char* type : {"u64", "i65", "u0", "U8", "8", "", "i"}) {
    EXPECT_EQ(run({"BITFIELD", "k", "GET", type, "0"}), bad_type) << type;
  }
  EXPECT_EQ(run({"BITFIELD", "k", "GET", "u8", "#x"}), kBadOffset);
  EXPECT_EQ(run({"BITFIELD", "k", "GET", "u8", "#2305843009213693952"}), kBadOffset);
  EXPECT_EQ(run({"BITFIELD", "k", "GET", "u8"}), kSyntaxError);
  EXPECT_EQ(run({"BITFIELD", "k", "SET", "u8", "0"}), kSyntaxError);
  EXPECT_EQ(run({"BITFIELD", "k", "SET", "u8", "0", "x"}), kNotAnInteger);
  EXPECT_EQ(run({"BITFIELD", "k", "OVERFLOW", "NEVER"}),
            error("ERR Invalid OVERFLOW type specified"));
  EXPECT_EQ(run({"BITFIELD_RO", "k", "SET", "u8", "0", "1"}),
            error("ERR BITFIELD_RO only supports the GET subcommand"));
  EXPECT_EQ(run({"EXISTS", "k"}), integer(0));
}

}  // namespace
}  // namespace quorate::redis
