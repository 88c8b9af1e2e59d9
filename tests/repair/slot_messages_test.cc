#include "quorate/repair/slot_messages.h"

#include <gtest/gtest.h>
#include <random>
#include <string>
#include <vector>

namespace quorate::repair {
namespace {

using object::CausalContext;

object::Actor actor(uint8_t node, uint32_t epoch) {
  object::Actor actor;
  actor.node.fill(node);
  actor.epoch = epoch;
  return actor;
}

class SlotMessagesTest : public testing::Test {
 protected:
  SlotMessagesTest() {
    // The other one has them in another order, and some more.
    there_.intern(actor(9, 9));
    for (int i = 3; i > 0; --i) there_.intern(actor(static_cast<uint8_t>(i), 1));
    for (int i = 1; i <= 3; ++i) here_.intern(actor(static_cast<uint8_t>(i), 1));
  }
  static object::Dot dot(const object::ActorTable& table, uint8_t node, uint64_t n) {
    return {*table.find(actor(node, 1)), n};
  }
  static CausalContext context(const object::ActorTable& table) {
    CausalContext of = CausalContext::up_to(dot(table, 2, 100));
    of.add(dot(table, 3, 7));
    of.add(dot(table, 1, 5));
    return of;
  }
  std::vector<std::string> messages() const {
    FetchRequest first;
    first.slot = 5;
    first.clock = context(here_);
    FetchRequest next;
    next.slot = 16'383;
    next.walk = 77;
    next.from = {3, UINT64_MAX};
    FetchResponse page;
    page.walk = 77;
    page.next = {1, 12345};
    page.covers = context(here_);
    page.changes = "changes";
    FetchResponse last;
    last.walk = 77;
    last.last = last.damaged = true;
    return {encode_compare({{5, context(here_)}, {9, {}}}, here_),
            encode_fetch(first, here_),
            encode_fetch(next, here_),
            encode_page(page, here_),
            encode_page(last, here_),
            encode_page({}, here_)};
  }
  // The i-th of messages(), whole or not.
  static bool readable(size_t i, const std::string& body) {
    if (i == 0) return wire::decode<CompareRequest>(body).has_value();
    return i < 3 ? wire::decode<FetchRequest>(body).has_value()
                 : wire::decode<FetchResponse>(body).has_value();
  }

  object::ActorTable here_, there_;
};

TEST_F(SlotMessagesTest, ArriveInTheHandlesOfWhoReads) {
  const auto all = messages();
  const auto compare = wire::decode<CompareRequest>(all[0]);
  ASSERT_TRUE(compare);
  EXPECT_EQ(compare->who, Lacking::requester);
  EXPECT_EQ(wire::decode<CompareRequest>(encode_compare({}, here_, Lacking::responder))->who,
            Lacking::responder);
  ASSERT_EQ(compare->slots.size(), 2U);
  const auto handles = handles_of(compare->actors, there_);
  EXPECT_EQ(compare->slots[0].slot, 5);
  EXPECT_EQ(translated(compare->slots[0].clock, handles), context(there_));
  EXPECT_TRUE(compare->slots[1].clock.empty());

  const auto first = wire::decode<FetchRequest>(all[1]);
  ASSERT_TRUE(first);
  EXPECT_EQ(first->walk, 0U);
  EXPECT_EQ(translated(first->clock, handles_of(first->actors, there_)), context(there_));
  const auto next = wire::decode<FetchRequest>(all[2]);
  ASSERT_TRUE(next);
  EXPECT_EQ(next->slot, 16'383);
  EXPECT_EQ(next->walk, 77U);
  EXPECT_EQ(next->from, (Cursor{3, UINT64_MAX}));

  const auto page = wire::decode<FetchResponse>(all[3]);
  ASSERT_TRUE(page);
  EXPECT_FALSE(page->last);
  EXPECT_EQ(page->next, (Cursor{1, 12345}));
  EXPECT_EQ(page->changes, "changes");
  EXPECT_EQ(translated(page->covers, handles_of(page->actors, there_)), context(there_));
  EXPECT_TRUE(wire::decode<FetchResponse>(all[4])->last &&
              wire::decode<FetchResponse>(all[4])->damaged);
  EXPECT_EQ(wire::decode<FetchResponse>(all[5])->walk, 0U);
}

TEST_F(SlotMessagesTest, SelectionsAndDigestsArriveWholeOrAreRefused) {
  FetchRequest tagged;
  tagged.walk = 77;
  tagged.wanted = Wanted::tagged;
  tagged.until = Cursor{1, 9};
  tagged.tags = {0, 300, UINT16_MAX};
  FetchRequest named;
  named.wanted = Wanted::named;
  named.names = {{0, ""}, {15, "key"}};
  for (const FetchRequest& request : {tagged, named}) {
    const std::string body = encode_fetch(request, here_);
    const auto read = wire::decode<FetchRequest>(body);
    ASSERT_TRUE(read);
    EXPECT_EQ(read->wanted, request.wanted);
    EXPECT_EQ(read->until, request.until);
    EXPECT_EQ(read->tags, request.tags);
    EXPECT_EQ(read->names, request.names);
    for (size_t bytes = 0; bytes < body.size(); ++bytes) {
      EXPECT_FALSE(wire::decode<FetchRequest>(body.substr(0, bytes))) << bytes;
    }
  }
  tagged.tags = {5, 5};
  EXPECT_FALSE(wire::decode<FetchRequest>(encode_fetch(tagged, here_)));
  named.names.resize(kNamedKeysMax + 1);
  EXPECT_FALSE(wire::decode<FetchRequest>(encode_fetch(named, here_)));

  FetchResponse page;
  page.walk = 77;
  page.has = Wanted::digests;
  page.digests = {1, UINT64_MAX};
  const std::string body = encode_page(page, here_);
  const auto read = wire::decode<FetchResponse>(body);
  ASSERT_TRUE(read);
  EXPECT_EQ(read->digests, page.digests);
  EXPECT_FALSE(wire::decode<FetchResponse>(body.substr(0, body.size() - 3)));
}

TEST_F(SlotMessagesTest, ABatchHasAFirstPartAndALimit) {
  const std::string body = wire::encode(std::vector<std::string>{"a", "", "bc"});
  EXPECT_EQ(decode_batch(body), (std::vector<std::string_view>{"a", "", "bc"}));
  EXPECT_FALSE(decode_batch(body + "x"));
  EXPECT_FALSE(decode_batch(body.substr(0, body.size() - 1)));
  EXPECT_FALSE(decode_batch(wire::encode(std::vector<std::string>{})));
  EXPECT_FALSE(decode_batch(wire::encode(std::vector<std::string>{"", "a"})));
  EXPECT_FALSE(decode_batch(wire::encode(std::vector<std::string>(kBatchedFetchesMax + 1, "a"))));
}

TEST_F(SlotMessagesTest, WhatNobodyHereKnowsIsLeftOut) {
  object::ActorTable few;
  few.intern(actor(3, 1));
  const auto compare = wire::decode<CompareRequest>(messages()[0]);
  const auto got = translated(compare->slots[0].clock, handles_of(compare->actors, few));
  EXPECT_EQ(got, (CausalContext{dot(few, 3, 7)}));
}

TEST_F(SlotMessagesTest, AnswersMustFitTheQuestion) {
  const std::vector<Compared> compared{Compared::covered, Compared::more, Compared::nothing};
  EXPECT_EQ(decode_compared(wire::encode(wire::List<Compared>{compared}), 3), compared);
  EXPECT_FALSE(decode_compared(wire::encode(wire::List<Compared>{compared}), 2));
  EXPECT_FALSE(decode_compared(std::string("\0\3", 2), 2));
}

TEST_F(SlotMessagesTest, PartsAndRepeatsAreRefused) {
  const auto all = messages();
  for (size_t i = 0; i < all.size(); ++i) {
    EXPECT_TRUE(readable(i, all[i])) << i;
    // What is left of a page is its changes.
    const size_t cut = i == 3 ? std::string("changes").size() : 0;
    for (size_t bytes = 0; bytes + cut < all[i].size(); ++bytes) {
      EXPECT_FALSE(readable(i, all[i].substr(0, bytes))) << i << ", " << bytes;
    }
    EXPECT_EQ(readable(i, all[i] + "x"), i == 3 || i == 4) << i;
  }
  std::vector<SlotClock> slots;
  for (size_t i = 0; i <= kComparedSlotsMax; ++i) slots.push_back({static_cast<uint16_t>(i), {}});
  EXPECT_FALSE(wire::decode<CompareRequest>(encode_compare(slots, here_)));
  EXPECT_FALSE(wire::decode<CompareRequest>(encode_compare({{5, {}}, {5, {}}}, here_)));
}

TEST_F(SlotMessagesTest, GarbageIsReadOrRefusedAndNothingElse) {
  std::mt19937_64 random(1);
  const auto all = messages();
  for (int i = 0; i < 20'000; ++i) {
    std::string body = all[random() % all.size()];
    for (uint64_t changes = random() % 4 + 1; changes > 0; --changes) {
      body[random() % body.size()] = static_cast<char>(random());
    }
    if (const auto compare = wire::decode<CompareRequest>(body)) {
      for (const SlotClock& of : compare->slots) {
        (void)translated(of.clock, handles_of(compare->actors, there_));
      }
    }
    (void)wire::decode<FetchRequest>(body);
    (void)wire::decode<FetchResponse>(body);
  }
}

}  // namespace
}  // namespace quorate::repair
