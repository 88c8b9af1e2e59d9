#include "storage/compression/dictionary_trainer.h"

#include <gtest/gtest.h>
#include <memory>
#include <string>

#include "storage/sample_patterns.h"
#include "storage/sample_values.h"

namespace quorate::storage {
namespace {

class DictionaryTrainerTest : public testing::Test {
 protected:
  using Sample = std::string (*)(runtime::Random&);

  void learn(const Family& family, Sample sample, unsigned values) {
    std::string payload;
    for (unsigned i = 0; i < values; ++i) {
      const std::string plain = sample(*random_);
      trainer_.learn(family, family.prefix + std::to_string(i), plain);
      payload.clear();
      trainer_.compress(family, plain, payload);
    }
  }
  // Of a new value, which must expand to what it was: how many of its hundred bytes are left.
  size_t percent_left(const Family& family, Sample sample) {
    const std::string plain = sample(*random_);
    std::string payload, scratch;
    trainer_.compress(family, plain, payload);
    const EntryState state{.payload = payload, .compressed = true};
    EXPECT_EQ(dictionaries_.all()->plain(state, scratch).payload, plain);
    return payload.size() * 100 / plain.size();
  }
  size_t dictionaries() const { return dictionaries_.all()->by_id.size(); }

  const Family sessions_{0, Form::raw, "sess:"}, pages_{0, Form::raw, "page:"};
  std::unique_ptr<runtime::Random> random_ = runtime::make_seeded_random(1);
  Dictionaries dictionaries_;
  DictionaryTrainer trainer_{dictionaries_};
};

TEST_F(DictionaryTrainerTest, TakesPrefixesWithoutIds) {
  EXPECT_EQ(prefix_of("sess:Xy"), "sess:");
  EXPECT_EQ(prefix_of("user:17:cart:2"), "user:cart:");
  EXPECT_EQ(prefix_of("plain"), "");
  EXPECT_EQ(prefix_of(std::string(25, 'a') + ":b"), "");
  EXPECT_LE(prefix_of(std::string(100'000, ':')).size(), 64U);
}

TEST_F(DictionaryTrainerTest, GivesEachPrefixItsDictionary) {
  EXPECT_GT(percent_left(sessions_, &sample_session), 70U);
  learn(sessions_, &sample_session, 600);
  learn(pages_, &sample_page, 600);
  EXPECT_EQ(dictionaries(), 2U);
  EXPECT_LT(percent_left(sessions_, &sample_session), 30U);
  EXPECT_LT(percent_left(pages_, &sample_page), 30U);
}

TEST_F(DictionaryTrainerTest, GivesRarePrefixesOneTogether) {
  const auto rare = [&] { return Family{0, Form::raw, random_text(*random_, 9, "abcdef") + ":"}; };
  for (unsigned i = 0; i < 600; ++i) learn(rare(), &sample_session, 1);
  EXPECT_EQ(dictionaries(), 1U);
  EXPECT_LT(percent_left(rare(), &sample_session), 30U);
  learn(pages_, &sample_page, 600);
  EXPECT_LT(percent_left(pages_, &sample_page), 30U) << "a frequent one is still found";
}

TEST_F(DictionaryTrainerTest, MakesNoneThatDoesNotHelp) {
  learn(sessions_, &sample_noise, 1'000);
  EXPECT_EQ(dictionaries(), 0U);
}

TEST_F(DictionaryTrainerTest, RenewsOneWhenTheValuesChange) {
  learn(sessions_, &sample_session, 6'000);
  EXPECT_GT(percent_left(sessions_, &sample_page), 70U);
  learn(sessions_, &sample_page, 40'000);
  EXPECT_LT(percent_left(sessions_, &sample_page), 30U);
}

TEST_F(DictionaryTrainerTest, KeepsDatabasesApart) {
  const Family other{1, Form::raw, "sess:"};
  learn(sessions_, &sample_session, 600);
  EXPECT_GT(percent_left(other, &sample_session), 70U);
  learn(other, &sample_session, 600);
  trainer_.forget_database(0);
  EXPECT_GT(percent_left(sessions_, &sample_session), 70U);
  EXPECT_LT(percent_left(other, &sample_session), 30U);
  trainer_.set_patterns(std::make_shared<const KeyPatterns>(patterns_of({"other:*"})));
  EXPECT_GT(percent_left(sessions_, &sample_session), 70U) << "a flushed one does not return";
  EXPECT_LT(percent_left(other, &sample_session), 30U);
}

TEST_F(DictionaryTrainerTest, SharesNoneBetweenPatternsEvenIfTheFamiliesRunOut) {
  const auto tenant = [](unsigned number) {
    return Family{0, Form::raw, "", std::to_string(number) + ":* "};
  };
  learn({}, &sample_session, 300);
  for (unsigned number = 0; number < 40; ++number)
    learn(tenant(number), &sample_session, number == 0 ? 400 : 70);
  learn(tenant(40), &sample_session, 400);
  EXPECT_LT(percent_left({}, &sample_session), 40U);
  EXPECT_LT(percent_left(tenant(0), &sample_session), 40U);
  EXPECT_GT(percent_left(tenant(1), &sample_session), 70U);
  EXPECT_GT(percent_left(tenant(40), &sample_session), 70U);
}

}  // namespace
}  // namespace quorate::storage
