// Places beyond what redis-compat/replies/geo.txt compares with Redis: many of them, both sides of
// the date line, restarts.
#include <gtest/gtest.h>
#include <string>

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

class GeoCommands : public testing::Test {
 protected:
  std::string run(const Words& words) { return harness_.run(words); }

  CommandHarness harness_;
};

TEST_F(GeoCommands, AddAndAsk) {
  EXPECT_EQ(run({"GEOADD", "g", "13.361389", "38.115556", "Palermo", "15.087269", "37.502669",
                 "Catania"}),
            integer(2));
  harness_.restart();
  EXPECT_EQ(run({"ZSCORE", "g", "Palermo"}), bulk("3479099956230698"));
  EXPECT_EQ(run({"GEODIST", "g", "Palermo", "Catania", "km"}), bulk("166.2742"));
  EXPECT_EQ(run({"GEOHASH", "g", "Palermo", "Rome"}), array({bulk("sqc8b49rny0"), kNull}));
  EXPECT_EQ(run({"GEOPOS", "g", "Catania"}),
            array({array({bulk("15.087267458438873"), bulk("37.50266842333162")})}));
  EXPECT_EQ(
      run({"GEOSEARCH", "g", "FROMLONLAT", "15", "37", "BYRADIUS", "200", "km", "ASC", "WITHDIST"}),
      array(
          {array({bulk("Catania"), bulk("56.4413")}), array({bulk("Palermo"), bulk("190.4424")})}));
  EXPECT_EQ(run({"GEOADD", "g", "NX", "XX", "1", "1", "a"}), kSyntaxError);
  EXPECT_EQ(run({"GEOADD", "g", "181", "1", "a"}),
            error("ERR invalid longitude,latitude pair 181.000000,1.000000"));
}

TEST_F(GeoCommands, SearchBeyondTheDateLine) {
  run({"GEOADD", "g", "179.9", "0", "west", "-179.8", "0", "east", "180", "0", "line", "0", "0",
       "far"});
  EXPECT_EQ(run({"GEOSEARCH", "g", "FROMMEMBER", "west", "BYRADIUS", "50", "km", "ASC"}),
            array({bulk("west"), bulk("line"), bulk("east")}));
  EXPECT_EQ(run({"GEOSEARCH", "g", "FROMMEMBER", "east", "BYBOX", "50", "1", "km", "DESC"}),
            array({bulk("line"), bulk("east")}));
}

TEST_F(GeoCommands, SearchAmongMany) {
  // A grid of 100 by 100, a tenth of a degree apart: about 11 km at the equator.
  for (int x = 0; x < 100; ++x) {
    Words add{"GEOADD", "g"};
    for (int y = 0; y < 100; ++y) {
      const std::string longitude = std::to_string(x / 10.0), latitude = std::to_string(y / 10.0);
      add.insert(add.end(), {longitude, latitude, std::to_string(x) + '/' + std::to_string(y)});
    }
    ASSERT_EQ(run(add), integer(100));
  }
  EXPECT_EQ(run({"GEOSEARCH", "g", "FROMMEMBER", "50/50", "BYBOX", "23", "1", "km", "COUNT", "1"}),
            array({bulk("50/50")}));
  EXPECT_EQ(run({"GEOSEARCHSTORE", "to", "g", "FROMMEMBER", "50/50", "BYBOX", "45", "23", "km"}),
            integer(15));
  EXPECT_EQ(run({"GEOSEARCHSTORE", "to", "g", "FROMMEMBER", "50/50", "BYRADIUS", "12", "km"}),
            integer(5));
  EXPECT_EQ(run({"GEOSEARCHSTORE", "to", "g", "FROMMEMBER", "50/50", "BYRADIUS", "9999", "km",
                 "COUNT", "70", "ANY"}),
            integer(70));
  EXPECT_EQ(run({"GEORADIUS", "g", "5", "5", "9999", "km", "STORE", "to"}), integer(10'000));
  EXPECT_EQ(run({"ZCARD", "to"}), integer(10'000));
}

// Its row stays until the next checkpoint, and must not hide what is stored.
TEST_F(GeoCommands, StoreOverAKeyThatIsSaved) {
  run({"GEOADD", "g", "15", "37", "a", "16", "37", "b"});
  harness_.restart();
  EXPECT_EQ(run({"GEORADIUS", "g", "15", "37", "1", "km", "STORE", "g"}), integer(1));
  EXPECT_EQ(run({"ZRANGE", "g", "0", "-1"}), array({bulk("a")}));
  harness_.restart();
  EXPECT_EQ(run({"ZRANGE", "g", "0", "-1"}), array({bulk("a")}));
}

TEST_F(GeoCommands, StoreInTheLastKeyThatIsNamed) {
  run({"GEOADD", "g", "1", "1", "a"});
  EXPECT_EQ(run({"GEORADIUS", "g", "1", "1", "9", "km", "STORE", "x", "STOREDIST", "y"}),
            integer(1));
  EXPECT_EQ(run({"EXISTS", "x", "y"}), integer(1));
  EXPECT_EQ(run({"GEORADIUS", "g", "1", "1", "9", "km", "STORE", "x", "STORE", "z"}), integer(1));
  EXPECT_EQ(run({"EXISTS", "x"}), integer(0));
  EXPECT_EQ(run({"EXISTS", "z"}), integer(1));
}

}  // namespace
}  // namespace quorate::redis
