// A script in a cluster runs in many trials: one for each time slice, and one for each call to
// another node. Their work must be linear in the number of commands, and their result that of the
// same commands without any trial.
#include <gtest/gtest.h>
#include <string>
#include <vector>

#include "quorate/coordinator/values/prepared_changes.h"
#include "quorate/object/change.h"

#include "redis/command_harness.h"

namespace quorate::redis {
namespace {

// In the commands, # stands for the number of the round.
struct TrialWorkload {
  std::string name;
  std::vector<Words> round;
  Words read;
};

const std::vector<TrialWorkload> kTrialWorkloads = {
    {"Counter", {{"INCR", "k"}}, {"GET", "k"}},
    {"String", {{"SET", "k", "#"}, {"EXPIRE", "k", "1000"}, {"APPEND", "k", "x"}}, {"GET", "k"}},
    {"Session",
     {{"SETNX", "k", std::string(100, 'v')}, {"PEXPIREAT", "k", "400000000000#"}},
     {"PEXPIRETIME", "k"}},
    {"Hash", {{"HSET", "k", "f#", "#"}, {"HINCRBY", "k", "n", "1"}}, {"HMGET", "k", "n", "f7"}},
    {"Set", {{"SADD", "k", "m#", "x"}, {"SREM", "k", "x"}}, {"SCARD", "k"}},
    {"SortedSet", {{"ZADD", "k", "#", "m#"}}, {"ZRANGE", "k", "0", "-1"}},
    {"List", {{"RPUSH", "k", "#", "#"}, {"LPOP", "k"}}, {"LRANGE", "k", "0", "-1"}},
    {"Stream", {{"XADD", "k", "#-1", "f", "v"}}, {"XRANGE", "k", "-", "+"}},
    {"HyperLogLog", {{"PFADD", "k", "#"}}, {"PFCOUNT", "k"}},
    {"Deleted", {{"DEL", "k"}, {"SADD", "k", "a#", "b#"}, {"INCR", "{k}n"}}, {"SCARD", "k"}},
    {"OneSlot",
     {{"ZADD", "k", "#", "m#"}, {"SET", "{k}#", "#"}, {"INCR", "{k}n"}},
     {"MGET", "{k}n", "{k}7"}},
};

class ScriptTrials : public testing::TestWithParam<TrialWorkload> {
 protected:
  static constexpr int kRounds = 200;

  static Words in_round(Words words, int round) {
    for (std::string& word : words) {
      const size_t at = word.find('#');
      if (at != std::string::npos) word.replace(at, 1, std::to_string(round));
    }
    return words;
  }

  // Applies the changes as the commit of the script does.
  void commit(const std::vector<coordinator::SlotChanges>& changes) {
    for (const coordinator::SlotChanges& of : changes) {
      auto reader = object::ChangeReader::open(of.batch);
      ASSERT_TRUE(reader);
      std::vector<object::ActorId> actors;
      for (const auto& actor : reader->actors())
        actors.push_back(tried_.rig().actors.intern(actor));
      for (object::Change change; reader->next(actors, change).value();) {
        ASSERT_TRUE(tried_.engine().store().preparer().commit(change));
      }
    }
  }

  // The first rounds make the key; each command of the others has a trial of its own.
  void check(int rounds_before) {
    const TrialWorkload& workload = GetParam();
    for (int round = 1; round <= rounds_before; ++round) {
      for (const Words& words : workload.round) {
        ASSERT_EQ(tried_.run(in_round(words, round)), plain_.run(in_round(words, round)));
      }
    }
    const std::string before = tried_.run(workload.read);
    coordinator::PreparedChanges trials(tried_.engine().store(), tried_.rig().actors);
    for (int round = rounds_before + 1; round <= rounds_before + kRounds; ++round) {
      for (const Words& words : workload.round) {
        trials.begin();
        const std::string reply = tried_.run(in_round(words, round));
        trials.end();
        ASSERT_EQ(reply, plain_.run(in_round(words, round))) << words[0] << " in round " << round;
      }
    }
    EXPECT_LE(trials.resume_work(), 4 * workload.round.size() * kRounds);
    EXPECT_EQ(tried_.run(workload.read), before);
    commit(trials.take_new());
    EXPECT_EQ(tried_.run(workload.read), plain_.run(workload.read));
    EXPECT_EQ(tried_.run({"DBSIZE"}), plain_.run({"DBSIZE"}));
  }

  CommandHarness tried_{{.replicated = true}}, plain_{{.replicated = true}};
};
INSTANTIATE_TEST_SUITE_P(Types, ScriptTrials, testing::ValuesIn(kTrialWorkloads),
                         [](const auto& workload) { return workload.param.name; });

TEST_P(ScriptTrials, AreLinearForANewKey) { check(0); }

TEST_P(ScriptTrials, AreLinearForAnExistingKey) { check(100); }

}  // namespace
}  // namespace quorate::redis
