#include "coordinator/reads/read_lease_messages.h"

#include <gtest/gtest.h>

namespace quorate::coordinator {
namespace {

using wire::encode;

TEST(ReadLeaseMessages, RequestsSurviveEncodingAndRejectTruncation) {
  LeaseRequest request{7, 9, {}, {}};
  request.wanted.add(16383);
  request.differing.add(5);
  const std::string bytes = encode(request);
  EXPECT_EQ(encode(wire::decode<LeaseRequest>(bytes).value_or(LeaseRequest{})), bytes);
  for (size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_FALSE(wire::decode<LeaseRequest>(bytes.substr(0, size))) << size;
  }
}

TEST(ReadLeaseMessages, ResponsesRejectSlotsOutOfRange) {
  LeaseResponse response{1, 2, 3, {{4}, 5}, {{16383, 6, 7}}};
  const std::string bytes = encode(response);
  EXPECT_EQ(encode(wire::decode<LeaseResponse>(bytes).value_or(LeaseResponse{})), bytes);
  response.slots.push_back({16384, 0, 0});
  EXPECT_FALSE(wire::decode<LeaseResponse>(encode(response)));
}

TEST(ReadLeaseMessages, NoticesRejectUnknownKinds) {
  std::string bytes = encode(LeaseNotice{LeaseNotice::Kind::commit, 1, 2});
  EXPECT_EQ(encode(wire::decode<LeaseNotice>(bytes).value_or(LeaseNotice{})), bytes);
  bytes[0] = 3;
  EXPECT_FALSE(wire::decode<LeaseNotice>(bytes));
}

TEST(ReadLeaseMessages, ClockDigestsIgnoreHandlesAndLaterDotsOfTheLeader) {
  const object::Actor leader{{1}, 1}, other{{2}, 1};
  object::ActorTable here, there;
  const object::ActorId own = here.intern(leader), other_here = here.intern(other);
  const object::ActorId other_there = there.intern(other), foreign = there.intern(leader);
  const uint64_t digest = clock_digest({{own, 1}, {own, 2}, {other_here, 1}}, {own, 2}, here);

  object::CausalContext replica = {{foreign, 1}, {other_there, 1}};
  EXPECT_NE(clock_digest(replica, {foreign, 2}, there), digest) << "it lacks a change";
  for (const uint64_t number : {2, 3, 5}) replica.add({foreign, number});
  EXPECT_EQ(clock_digest(replica, {foreign, 2}, there), digest);
  replica.add({other_there, 2});
  EXPECT_NE(clock_digest(replica, {foreign, 2}, there), digest) << "it has a change more";
}

}  // namespace
}  // namespace quorate::coordinator
