// Serialised values: what Redis wrote, what older and newer releases write, what nobody should
// write, and what Quorate writes.
#include <gtest/gtest.h>
#include <limits>
#include <string>
#include <vector>

#include "quorate/protocol/resp/byte_order.h"
#include "quorate/rdb/crc64.h"
#include "quorate/rdb/dump_payload.h"
#include "quorate/rdb/rdb_packed.h"
#include "quorate/rdb/rdb_reader.h"
#include "quorate/rdb/rdb_stream.h"

#include "redis/rdb_text.h"
#include "redis/redis_dumps.h"

namespace quorate::redis {
namespace {

constexpr std::string_view kMalformed = "malformed";

// Of a value that has its encoding before it.
std::string text_of(std::string_view value) {
  RdbInput input(value);
  const auto encoding = static_cast<RdbEncoding>(input.byte());
  RdbText text;
  if (input.ok()) read_value(input, encoding, text);
  return input.ok() ? text.text() : std::string(kMalformed);
}

std::string value_with(RdbEncoding encoding, std::string_view rest) {
  return std::string(1, static_cast<char>(encoding)) + std::string(rest);
}
std::string value_of_string(RdbEncoding encoding, std::string_view text) {
  RdbOutput output;
  output.encoding(encoding);
  output.length(text.size());
  output.raw(text);
  return output.take();
}

TEST(Crc64, IsThatOfJones) {
  EXPECT_EQ(crc64(0, "123456789"), 0xe9c6d914c4b8d9caULL);
  EXPECT_EQ(crc64(crc64(0, "1234567890123"), "4567890"), crc64(0, "12345678901234567890"));
}

TEST(RdbValue, ReadsWhatRedisDumps) {
  for (const RedisDump& dump : kRedisDumps) {
    const std::string payload = from_hex(dump.payload);
    const auto value = open_payload(payload);
    ASSERT_TRUE(value) << dump.made_by;
    EXPECT_EQ(text_of(value->value), dump.value) << dump.made_by;
  }
}

// Cut at any length, or with any byte changed, a value may still mean something, but reading it
// ends well; AddressSanitizer sees what goes beyond the end.
TEST(RdbValue, EndsWellWhateverIsDamaged) {
  for (const RedisDump& dump : kRedisDumps) {
    const std::string payload = from_hex(dump.payload);
    const std::string value = payload.substr(0, payload.size() - 10);
    for (size_t size = 0; size < value.size(); ++size) {
      const std::string cut(value, 0, size);
      EXPECT_EQ(text_of(cut), kMalformed) << dump.made_by << " cut at " << size;
    }
    for (size_t at = 0; at < value.size(); ++at) {
      std::string damaged = value;
      for (const int change : {1, 0x80, 0xff}) {
        damaged[at] = static_cast<char>(value[at] ^ change);
        (void)text_of(damaged);
      }
    }
  }
}

// ---- encodings of other releases, by hand

TEST(RdbValue, ReadsZiplists) {
  // Elements: "a", 0 in four bits, 12, -2 in 8 bits, 300 in 16, 70000 in 24, 5000000000 in 64, and
  // -70000000 in 32; before each, the size of the one before.
  const std::string elements = from_hex(
      "000161"
      "03f1"
      "02fd"
      "02fefe"
      "03c02c01"
      "04f0701101"
      "05e000f2052a01000000"
      "0ad080e2d3fb");
  std::string ziplist;
  append_little_endian(ziplist, 10 + elements.size() + 1, 4);
  append_little_endian(ziplist, 10 + elements.size() - 6, 4);
  append_little_endian(ziplist, 8, 2);
  ziplist += elements + "\xff";
  EXPECT_EQ(text_of(value_of_string(RdbEncoding::list_ziplist, ziplist)),
            "list a, 0, 12, -2, 300, 70000, 5000000000, -70000000,");
  EXPECT_EQ(text_of(value_of_string(RdbEncoding::hash_ziplist, ziplist)),
            "hash 12=-2, 300=70000, 5000000000=-70000000, a=0,");
  EXPECT_EQ(text_of(value_of_string(RdbEncoding::sorted_set_ziplist, ziplist)),
            "sorted set 12=-2, 300=70000, 5000000000=-70000000, a=0,");

  std::string ziplists = value_with(RdbEncoding::list_ziplists, "\x02");
  for (int i = 0; i < 2; ++i) ziplists += value_of_string({}, ziplist).substr(1);
  EXPECT_EQ(text_of(ziplists),
            "list a, 0, 12, -2, 300, 70000, 5000000000, -70000000, a, 0, 12, -2, 300, 70000, "
            "5000000000, -70000000,");

  ziplist[10] = 1;  // the size of an element before the first
  EXPECT_EQ(text_of(value_of_string(RdbEncoding::list_ziplist, ziplist)), kMalformed);
}

TEST(RdbValue, ReadsLongTextsInZiplists) {
  const std::string middle(300, 'm'), large(20000, 'l');
  std::string ziplist;
  append_little_endian(ziplist, 10 + 303 + 10 + large.size() + 7 + 1, 4);
  append_little_endian(ziplist, 0, 4);
  append_little_endian(ziplist, 3, 2);
  ziplist += from_hex("00412c") + middle;  // 14 bits
  ziplist += from_hex(
                 "fe2f01000080"
                 "00004e20") +
             large;  // 32 bits, and a long size before it
  ziplist += from_hex("fe2a4e00000161") + "\xff";
  EXPECT_EQ(text_of(value_of_string(RdbEncoding::list_ziplist, ziplist)),
            "list m*300, l*20000, a,");
}

TEST(RdbValue, ReadsZipmaps) {
  // foo=bar with a byte unused behind it, long=300 times x.
  std::string zipmap = from_hex("0203666f6f0301626172ff") + "\x04long" + from_hex("fe2c01000000");
  zipmap += std::string(300, 'x') + "\xff";
  EXPECT_EQ(text_of(value_of_string(RdbEncoding::hash_zipmap, zipmap)),
            "hash foo=bar, long=x*300,");
  zipmap[0] = 3;
  EXPECT_EQ(text_of(value_of_string(RdbEncoding::hash_zipmap, zipmap)), kMalformed);
}

TEST(RdbValue, ReadsScoresInDecimal) {
  const std::string members = from_hex(
                                  "04"
                                  "0161"
                                  "03"
                                  "312e35"
                                  "0162"
                                  "fe"
                                  "0163"
                                  "ff"
                                  "0164"
                                  "05") +
                              "1e+30";
  EXPECT_EQ(text_of(value_with(RdbEncoding::sorted_set_ascii, members)),
            "sorted set a=1.5, b=inf, c=-inf, d=1e+30,");
  EXPECT_EQ(text_of(value_with(RdbEncoding::sorted_set_ascii, from_hex("010161fd"))), kMalformed);
}

TEST(RdbValue, ReadsFieldsThatExpire) {
  const std::string fields = from_hex(
      "02"
      "00"
      "0161"
      "0162"
      "0b"
      "0163"
      "0164");
  EXPECT_EQ(text_of(value_with(RdbEncoding::hash_expiring_early, fields)), "hash a=b, c=d@11,");
  const std::string earliest = from_hex("e803000000000000");
  EXPECT_EQ(text_of(value_with(RdbEncoding::hash_expiring, earliest + fields)),
            "hash a=b, c=d@1010,");

  ListpackWriter listpack;
  for (const std::string_view text : {"a", "b", "0", "c", "d", "1010"}) listpack.text(text);
  const std::string packed = listpack.take();
  const std::string early = value_of_string(RdbEncoding::hash_expiring_listpack_early, packed);
  EXPECT_EQ(text_of(early), "hash a=b, c=d@1010,");
  EXPECT_EQ(text_of(value_with(RdbEncoding::hash_expiring_listpack, earliest + early.substr(1))),
            "hash a=b, c=d@1010,");
}

TEST(RdbValue, ReadsSetsAsRedis72WritesThem) {
  ListpackWriter listpack;
  for (const std::string_view text : {"a", "7", ""}) listpack.text(text);
  EXPECT_EQ(text_of(value_of_string(RdbEncoding::set_listpack, listpack.take())), "set , 7, a,");
}

TEST(RdbValue, RefusesLengthsThatTheInputCannotHold) {
  const std::string huge = from_hex(
      "81"
      "7fffffffffffffff");
  for (int encoding = 0; encoding < 256; ++encoding) {
    EXPECT_EQ(text_of(value_with(static_cast<RdbEncoding>(encoding), huge)), kMalformed)
        << encoding;
  }
  // Compressed: more than so few bytes can say.
  EXPECT_EQ(text_of(value_with(RdbEncoding::string, from_hex("c3"
                                                             "02"
                                                             "803fffffff"
                                                             "0061"))),
            kMalformed);
}

// ---- what Quorate writes

TEST(RdbValue, ReadsWhatItWrites) {
  const std::string large(70000, 'x');
  RdbOutput set;
  set.encoding(RdbEncoding::set);
  set.length(8);
  const std::vector<std::string_view> texts{"",    "0",           "-1",         "007",
                                            "127", "-2147483648", "2147483648", large};
  for (const std::string_view text : texts) set.text(text);
  EXPECT_EQ(text_of(set.take()), "set , -1, -2147483648, 0, 007, 127, 2147483648, x*70000,");

  RdbOutput sorted_set;
  sorted_set.encoding(RdbEncoding::sorted_set);
  sorted_set.length(2);
  sorted_set.text("a");
  sorted_set.binary_double(0.1);
  sorted_set.text("b");
  sorted_set.binary_double(-std::numeric_limits<double>::infinity());
  EXPECT_EQ(text_of(sorted_set.take()), "sorted set a=0.10000000000000001, b=-inf,");
}

TEST(RdbValue, WritesStreamsAsItReadThem) {
  for (const RedisDump& dump : kRedisDumps) {
    if (!dump.value.starts_with("stream")) continue;
    const std::string payload = from_hex(dump.payload);
    RdbInput input(std::string_view(payload).substr(1));
    RdbOutput output;
    output.encoding(RdbEncoding::stream_2);
    write_stream(output, read_stream(input, RdbEncoding::stream_2));
    EXPECT_EQ(text_of(output.take()), dump.value) << dump.made_by;
  }
}

TEST(RdbValue, WritesLargeStreamsInParts) {
  StreamValue stream;
  const auto names = std::make_shared<const StreamEntry::Names>(StreamEntry::Names{"a", "b"});
  for (uint64_t i = 1; i <= 250; ++i) {
    stream.entries.push_back({{i, 0}, names, {std::to_string(i), std::string(i * 3, 'v')}});
  }
  stream.last_id = {250, 0};
  stream.entries_added = 250;
  RdbText expected;
  expected.type(ValueType::stream);
  RdbOutput output;
  output.encoding(RdbEncoding::stream_2);
  write_stream(output, stream);
  expected.stream(std::move(stream));
  EXPECT_EQ(text_of(output.take()), expected.text());
}

// Redis 7.0 had a way to save another number than there are.
TEST(RdbValue, CountsTheEntriesOfAStream) {
  for (const RedisDump& dump : kRedisDumps) {
    if (!dump.made_by.starts_with("XADD k 1-1 a 1 ; XADD k 2-1")) continue;
    std::string value = from_hex(dump.payload);
    value.resize(value.size() - 10);
    const size_t count_at = value.find("\x03\x03\x01", 1);
    ASSERT_NE(count_at, std::string::npos);
    value[count_at] = '\x05';
    EXPECT_EQ(text_of(value), dump.value);
  }
}

// Redis 8.6 and 8.8: an entry that a consumer has given back, and one of a producer.
TEST(RdbValue, ReadsStreamsOfNewerReleases) {
  const std::string id = from_hex("00000000000000010000000000000001");
  const std::string other = from_hex("00000000000000010000000000000002");
  const std::string delivered = from_hex("070000000000000001");
  const std::string head = from_hex(
      "0000010200000000"
      "02"
      "01"
      "0167"
      "0102"
      "02");
  const std::string producers = from_hex(
      "200a"
      "01"
      "0170"
      "01"
      "0169"
      "0101"
      "0100");
  const std::string consumer = from_hex(
      "0163"
      "07000000000000000800000000000000");
  EXPECT_EQ(text_of(value_with(RdbEncoding::stream_4, head + from_hex("01") + id + delivered +
                                                          from_hex("01") + consumer +
                                                          from_hex("01") + id + producers)),
            "stream last 1-2 deleted 0-0 added 2 | g at 1-2 read 2: 1-1=c*1, c;");
  EXPECT_EQ(text_of(value_with(RdbEncoding::stream_5, head + from_hex("02") + id + delivered +
                                                          other + delivered + from_hex("01") +
                                                          consumer + from_hex("01") + id +
                                                          from_hex("01") + other + producers)),
            "stream last 1-2 deleted 0-0 added 2 | g at 1-2 read 2: 1-1=c*1, 1-2=*1, c; ;");
}

TEST(DumpPayload, HasTheOldestVersionThatKnowsTheValue) {
  RdbOutput output;
  output.encoding(RdbEncoding::string);
  output.text("text");
  std::string payload = seal_payload(output.take());
  EXPECT_EQ(payload.substr(0, 8), std::string("\0\4text\6\0", 8));
  ASSERT_TRUE(open_payload(payload));
  EXPECT_EQ(text_of(open_payload(payload)->value), "string text");
  for (char& byte : payload) {
    byte ^= 1;
    EXPECT_FALSE(open_payload(payload));
    byte ^= 1;
  }
  EXPECT_FALSE(open_payload(payload.substr(0, payload.size() - 1)));
  EXPECT_FALSE(open_payload("short"));
}

TEST(DumpPayload, RefusesVersionsOfTheFuture) {
  for (const int version : {1, 12, 17, 18, 79, 80, 81, 82}) {
    std::string payload = from_hex("000161");
    append_little_endian(payload, static_cast<uint64_t>(version), 2);
    append_little_endian(payload, crc64(0, payload), 8);
    EXPECT_EQ(open_payload(payload).has_value(), version <= 17 || version / 2 == 40) << version;
  }
}

}  // namespace
}  // namespace quorate::redis
