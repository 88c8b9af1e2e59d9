// The versions of the RDB values of time series and count-min sketches.
#include <gtest/gtest.h>
#include <string>
#include <utility>
#include <vector>

#include "quorate/protocol/resp/byte_order.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/rdb/dump_payload.h"
#include "quorate/rdb/rdb_module.h"

#include "redis/command_harness.h"

namespace quorate::redis {
namespace {

using ModuleFieldList = std::vector<ModuleValue::Field>;

class ModuleVersions : public testing::Test {
 protected:
  std::string run(const Words& words) { return harness_.run(words); }
  std::string restore(const std::string& key, const ModuleValue& value) {
    RdbOutput output;
    output.encoding(RdbEncoding::module);
    write_module_value(output, value);
    return run({"RESTORE", key, "0", seal_payload(output.take()), "REPLACE"});
  }
  ModuleValue dump(const std::string& key) {
    const std::string reply = run({"DUMP", key});
    RdbInput input(ReplyReader(reply).bulk().substr(1));
    return read_module_value(input);
  }

  CommandHarness harness_;
};

// The state of a rule whose open bucket has the values 4 and 2, with its result once 6 is added.
struct SavedRuleState {
  std::string aggregator;
  uint64_t number;
  ModuleFieldList fields;
  std::string result;
};

std::vector<SavedRuleState> rule_states_of(unsigned version) {
  const auto with = [](ModuleFieldList fields, bool has_more, ModuleValue::Field more) {
    if (has_more) fields.push_back(std::move(more));
    return fields;
  };
  const bool has_flag = version >= 3 && version < 7;
  return {{"min", 1, with({4.0, 2.0}, version < 6, std::string(1, '\0')), "2"},
          {"sum", 3, with({6.0}, has_flag, 0ul), "12"},
          {"avg", 4, with({6.0, 2.0}, version >= 4, 0ul), "4"},
          {"count", 5, with({2.0}, has_flag, 0ul), "3"},
          {"first", 6, with({4.0}, version >= 3, 0ul), "4"},
          {"last", 7, with({2.0}, has_flag, 0ul), "6"},
          {"var.s", 12, {6.0, 20.0, 2ul}, "4"}};
}

// The uncompressed series "source" with a label, the samples (10, 4) and (20, 2), and one rule.
ModuleValue series_of_version(unsigned version, const SavedRuleState& state) {
  ModuleValue value{ValueType::time_series, version};
  const auto add = [&](bool is_present, const ModuleFieldList& fields) {
    if (is_present) value.fields.insert(value.fields.end(), fields.begin(), fields.end());
  };
  add(true, {"source", 0ul, version < 2 ? 256ul : 4096ul});
  add(version >= 1, {1ul});
  add(version >= 2, {20ul, 2.0, 2ul});
  add(version >= 3, {0ul});
  add(version >= 2, {0ul});
  add(version >= 8, {0ul, 0.0});
  add(true, {1ul, "room", "hall", 1ul, "compacted", 100ul});
  add(version >= 6, {0ul});
  add(true, {state.number, 0ul});
  add(version >= 9, {1ul});
  add(true, state.fields);
  add(version < 2, {2ul, 10ul, 4.0, 20ul, 2.0});
  std::string chunk;
  for (const uint64_t word : {10ul, 0x4010ul << 48, 20ul, 0x4000ul << 48}) {
    append_little_endian(chunk, word, sizeof word);
  }
  chunk.resize(4096);
  add(version >= 2, {1ul, 10ul, 2ul, 4096ul, chunk});
  return value;
}

TEST_F(ModuleVersions, ASeriesKeepsTheNewestVersionWhileAMemberReadsNoOther) {
  run({"TS.ADD", "series", "10", "4"});
  EXPECT_EQ(dump("series").version, 5U);
  harness_.engine().store().log().restrict_formats([](uint64_t format) { return format <= 12; });
  EXPECT_EQ(dump("series").version, 9U);
}

TEST_F(ModuleVersions, ASeriesOfEveryVersionContinuesItsRule) {
  for (unsigned version = 0; version <= 9; ++version) {
    for (size_t i = 0; i < rule_states_of(version).size(); ++i) {
      const SavedRuleState state = rule_states_of(version)[i];
      SCOPED_TRACE(state.aggregator + " in version " + std::to_string(version));
      run({"FLUSHALL"});
      run({"TS.CREATE", "source"});
      run({"TS.CREATE", "compacted"});
      run({"TS.CREATERULE", "source", "compacted", "AGGREGATION", state.aggregator, "100"});
      ASSERT_EQ(restore("source", series_of_version(version, state)), "+OK\r\n");
      const ModuleValue saved = dump("source");
      EXPECT_EQ(saved.version, 5u);
      EXPECT_EQ(saved.fields, series_of_version(5, rule_states_of(5)[i]).fields);
      run({"TS.MADD", "source", "30", "6", "source", "100", "0"});
      EXPECT_EQ(run({"TS.GET", "compacted"}), "*2\r\n:0\r\n+" + state.result + "\r\n");
    }
  }
}

TEST_F(ModuleVersions, ASeriesIsWrittenInTheOldestVersionThatHoldsIt) {
  const std::pair<Words, unsigned> cases[] = {
      {{"TS.ALTER", "source", "DUPLICATE_POLICY", "SUM"}, 5},
      {{"TS.CREATERULE", "source", "other", "AGGREGATION", "max", "10"}, 5},
      {{"TS.CREATERULE", "source", "other", "AGGREGATION", "max", "10", "3"}, 6},
      {{"TS.CREATERULE", "source", "other", "AGGREGATION", "twa", "10"}, 6},
      {{"TS.ALTER", "source", "IGNORE", "1", "0"}, 8},
      {{"TS.CREATERULE", "source", "other", "AGGREGATION", "countall", "10"}, 9},
      {{"TS.ADD", "source", "1", "nan"}, 9}};
  for (const auto& [command, version] : cases) {
    SCOPED_TRACE(testing::PrintToString(command));
    run({"FLUSHALL"});
    run({"TS.CREATE", "other"});
    run({"TS.ADD", "source", "15", "7"});
    ASSERT_FALSE(run(command).starts_with('-'));
    const ModuleValue saved = dump("source");
    EXPECT_EQ(saved.version, version);
    ASSERT_EQ(restore("source", saved), "+OK\r\n");
    EXPECT_EQ(dump("source").fields, saved.fields);
  }
}

TEST_F(ModuleVersions, ASketchKeepsItsCellSizeWhileItsCountersFit) {
  const auto sketch = [](uint64_t cell_bytes, uint64_t counter) {
    std::string cell;
    append_little_endian(cell, counter, cell_bytes);
    return ModuleValue{ValueType::count_min, 1, {1ul, 2ul, counter, cell_bytes, cell + cell}};
  };
  for (const uint64_t cell_bytes : {8ul, 4ul, 2ul, 1ul}) {
    ASSERT_EQ(restore("sketch", sketch(cell_bytes, 200)), "+OK\r\n");
    EXPECT_EQ(run({"CMS.QUERY", "sketch", "item"}), "*1\r\n:200\r\n");
    ASSERT_EQ(run({"CMS.MERGE", "sketch", "1", "sketch"}), "+OK\r\n");
    EXPECT_EQ(dump("sketch").version, cell_bytes == 4 ? 0u : 1u);
    if (cell_bytes == 4) continue;
    EXPECT_EQ(dump("sketch").fields, sketch(cell_bytes, 200).fields);
  }
  run({"CMS.INCRBY", "sketch", "item", "100"});
  EXPECT_EQ(dump("sketch").fields, sketch(2, 300).fields);
  EXPECT_EQ(restore("sketch", sketch(3, 1)), "-ERR Bad data format\r\n");
  EXPECT_EQ(restore("sketch", sketch(8, 1ul << 32)), "-ERR Bad data format\r\n");
}

}  // namespace
}  // namespace quorate::redis
