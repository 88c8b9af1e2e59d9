#include "quorate/cluster/data_format.h"

#include <gtest/gtest.h>

namespace quorate::cluster {
namespace {

TEST(DataFormat, IsCommonOnlyOnceEveryMemberHasAnnouncedIt) {
  Member upgraded, older;
  upgraded.id.fill(1);
  older.id.fill(2);
  MemberList members;
  members.merge(upgraded);
  members.merge(data_format_setting(upgraded.id));
  EXPECT_EQ(common_data_format(members), kNewestDataFormat);
  members.merge(older);
  EXPECT_EQ(data_format_of(members, older.id), 0U);
  EXPECT_EQ(common_data_format(members), kLastReleaseFormat);
  members.merge(data_format_setting(older.id));
  EXPECT_EQ(common_data_format(members), kNewestDataFormat);
}

}  // namespace
}  // namespace quorate::cluster
