// Users and what they may do, as clients see it.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

using testing::HasSubstr;
using testing::MatchesRegex;
using testing::Not;
using testing::StartsWith;

constexpr const char* kNoKey = "NOPERM No permissions to access a key";
constexpr const char* kNoChannel = "NOPERM No permissions to access a channel";

std::string no_command(const std::string& name, const std::string& user = "alice") {
  return error("NOPERM User " + user + " has no permissions to run the '" + name + "' command");
}

class AclCommands : public testing::TestWithParam<unsigned> {
 protected:
  std::string run(const Words& words) { return harness_.run(words); }
  std::string set_user(Words rules) {
    rules.insert(rules.begin(), {"ACL", "SETUSER", "alice"});
    return run(rules);
  }
  // On the last shard, whose keys most others are not.
  std::unique_ptr<TestClient> connect(const std::string& user = "") {
    auto client = harness_.connect(GetParam() - 1);
    if (!user.empty()) {
      EXPECT_EQ(client->run({"AUTH", user, "any"}), kOk);
    }
    return client;
  }

  CommandHarness harness_{coordinator::ShardRigOptions{.shards = GetParam()}};
};

INSTANTIATE_TEST_SUITE_P(Shards, AclCommands, testing::Values(1u, 3u));

TEST_P(AclCommands, TheDefaultUserHasThePasswordOfRequirepass) {
  EXPECT_EQ(run({"ACL", "WHOAMI"}), bulk("default"));
  EXPECT_EQ(run({"ACL", "USERS"}), "*1\r\n" + bulk("default"));
  EXPECT_EQ(run({"ACL", "LIST"}), "*1\r\n" + bulk("user default on nopass ~* &* +@all"));
  EXPECT_EQ(run({"ACL", "GETUSER", "nobody"}), kNull);
  EngineSettings settings;
  settings.password = "foo";
  harness_.assembly(0).apply(settings);
  const std::string digest = "2c26b46b68ffc68ff99b453c1d30413413422d706483bfa0f98a5e886266e7ae";
  EXPECT_EQ(run({"ACL", "LIST"}), "*1\r\n" + bulk("user default on #" + digest + " ~* &* +@all"));
  EXPECT_THAT(run({"ACL", "GETUSER", "default"}), HasSubstr("*1\r\n" + bulk(digest)));
}

TEST_P(AclCommands, CategoriesAndPasswords) {
  EXPECT_THAT(run({"ACL", "CAT"}), HasSubstr(bulk("sortedset")));
  EXPECT_THAT(run({"ACL", "CAT", "Scripting"}), HasSubstr(bulk("script|load")));
  EXPECT_EQ(run({"ACL", "CAT", "nosuch"}), error("ERR Unknown category 'nosuch'"));
  EXPECT_THAT(run({"ACL", "GENPASS"}), MatchesRegex("\\$64\r\n[0-9a-f]+\r\n"));
  EXPECT_THAT(run({"ACL", "GENPASS", "5"}), MatchesRegex("\\$2\r\n[0-9a-f]+\r\n"));
  EXPECT_NE(run({"ACL", "GENPASS"}), run({"ACL", "GENPASS"}));
  EXPECT_THAT(run({"ACL", "GENPASS", "0"}), HasSubstr("positive number up to 4096"));
}

TEST_P(AclCommands, AUserLogsInAndDoesWhatTheRulesAllow) {
  EXPECT_EQ(set_user({">secret", "+get", "+@hash", "-hdel", "~a*", "&news"}), kOk);
  const auto alice = connect();
  EXPECT_THAT(alice->run({"AUTH", "alice", "secret"}), StartsWith("-WRONGPASS")) << "she is off";
  set_user({"on"});
  EXPECT_THAT(alice->run({"AUTH", "alice", "wrong"}), StartsWith("-WRONGPASS"));
  EXPECT_EQ(alice->run({"AUTH", "alice", "secret"}), kOk);
  EXPECT_EQ(alice->run({"GET", "a"}), kNull);
  EXPECT_EQ(alice->run({"GET", "b"}), error(kNoKey));
  EXPECT_EQ(alice->run({"SET", "a", "1"}), no_command("set"));
  EXPECT_EQ(alice->run({"HSET", "ab", "f", "1"}), integer(1));
  EXPECT_EQ(alice->run({"HDEL", "ab", "f"}), no_command("hdel"));
  EXPECT_EQ(alice->run({"CONFIG", "GET", "port"}), no_command("config|get"));
  set_user({"+publish", "+subscribe", "+acl|whoami"});
  EXPECT_EQ(alice->run({"PUBLISH", "news", "1"}), integer(0));
  EXPECT_EQ(alice->run({"PUBLISH", "others", "1"}), error(kNoChannel));
  EXPECT_EQ(alice->run({"ACL", "WHOAMI"}), bulk("alice"));
  EXPECT_EQ(alice->run({"RESET"}), "+RESET\r\n");
  EXPECT_EQ(alice->run({"ACL", "WHOAMI"}), bulk("default"));
}

TEST_P(AclCommands, RulesReadAsTheyWereWritten) {
  const std::string rules =
      "on nopass %R~r* %W~w* ~rw resetchannels &a &b* +@all -@dangerous +config|get "
      "(~k resetchannels -@all +@read -get +select|0)";
  EXPECT_EQ(set_user({"on", "nopass", "%R~r*", "%W~w*", "%R~rw", "%W~rw", "&a", "&b*", "+@all",
                      "-@dangerous", "+CONFIG|GET", "(+@read", "-GET", "+select|0", "~k)"}),
            kOk);
  EXPECT_THAT(run({"ACL", "LIST"}), HasSubstr(bulk("user alice " + rules)));
  EXPECT_THAT(run({"ACL", "GETUSER", "alice"}), HasSubstr(bulk("keys") + bulk("%R~r* %W~w* ~rw") +
                                                          bulk("channels") + bulk("&a &b*")));
  set_user({"reset", "+@all", "-debug", "+@all", "allkeys", "allchannels"});
  EXPECT_THAT(run({"ACL", "LIST"}), HasSubstr("user alice off ~* &* +@all"));
}

TEST_P(AclCommands, RulesThatMakeNoSenseChangeNothing) {
  const auto before = run({"ACL", "LIST"});
  for (const auto& [rule, reason] :
       {std::pair("+nosuch", "Unknown command or category name in ACL"),
        {"-get|a", "Unknown command or category name in ACL"},
        {"+config|nosuch", "Unknown command or category name in ACL"},
        {"+get|", "Syntax error"},
        {"%X~a", "Syntax error"},
        {"%", "Syntax error"},
        {"~a b", "Syntax error"},
        {"(on)", "Syntax error"},
        {"nonsense", "Syntax error"}}) {
    EXPECT_EQ(set_user({"on", rule}),
              error("ERR Error in ACL SETUSER modifier '" + std::string(rule) + "': " + reason));
  }
  EXPECT_EQ(set_user({"(+get", "~a"}),
            error("ERR Unmatched parenthesis in acl selector starting at '(+get'."));
  EXPECT_EQ(run({"ACL", "SETUSER", "a b"}),
            error("ERR Usernames can't contain spaces or null characters"));
  EXPECT_EQ(run({"ACL", "LIST"}), before);
}

TEST_P(AclCommands, ScriptsMayDoWhatTheirCallerMay) {
  set_user({"on", "nopass", "+eval", "+get", "+fcall", "~a*"});
  const auto alice = connect("alice");
  for (const char* key : {"a1", "a2", "a3", "a4"}) {
    run({"SET", key, "1"});
    EXPECT_EQ(alice->run({"EVAL", "return redis.call('get', KEYS[1])", "1", key}), bulk("1"));
    EXPECT_THAT(alice->run({"EVAL", "return redis.call('set', KEYS[1], 2)", "1", key}),
                StartsWith("-ERR ACL failure in script: User alice has no permissions to run"));
    EXPECT_THAT(alice->run({"EVAL", "return redis.call('get', 'b')", "1", key}),
                StartsWith("-ERR ACL failure in script: No permissions to access a key"));
    EXPECT_EQ(alice->run({"EVAL", "return redis.acl_check_cmd('set', KEYS[1], 2)", "1", key}),
              kNull);
  }
  EXPECT_EQ(run({"EVAL", "return redis.acl_check_cmd('set', 'a', 2)", "0"}), integer(1));
}

TEST_P(AclCommands, ATransactionIsLookedAtWhenItIsQueuedAndWhenItRuns) {
  set_user({"on", "nopass", "+@transaction", "+set", "~a*"});
  const auto alice = connect("alice");
  alice->run({"MULTI"});
  EXPECT_EQ(alice->run({"SET", "b", "1"}), error(kNoKey));
  EXPECT_THAT(alice->run({"EXEC"}), StartsWith("-EXECABORT"));
  alice->run({"MULTI"});
  EXPECT_EQ(alice->run({"SET", "a", "1"}), "+QUEUED\r\n");
  set_user({"-set"});
  EXPECT_THAT(alice->run({"EXEC"}),
              StartsWith("-EXECABORT Transaction discarded because of: NOPERM"));
  EXPECT_EQ(run({"GET", "a"}), kNull);
  set_user({"+@all"});
  EXPECT_EQ(alice->run({"DYN.EXEC", "0", "0", "1", "2", "GET", "b"}), no_command("dyn.exec"));
  EXPECT_EQ(alice->run({"DYN.GUEST", "a", "value"}), no_command("dyn.guest"));
}

TEST_P(AclCommands, AGeoSearchIsStoredOnlyWhereItSays) {
  run({"GEOADD", "from", "1", "1", "m"});
  set_user({"on", "nopass", "+georadius", "%R~from", "~to"});
  const auto alice = connect("alice");
  EXPECT_TRUE(alice->run({"GEORADIUS", "from", "1", "1", "1", "km", "STORE", "to", "STORE", "from"})
                  .starts_with("-"));
  EXPECT_EQ(run({"ZCARD", "from"}), integer(1));
  EXPECT_EQ(alice->run({"GEORADIUS", "from", "1", "1", "1", "km", "STORE", "to"}), integer(1));
}

TEST_P(AclCommands, SortReadsOtherKeysOnlyForWhoMayReadAll) {
  run({"RPUSH", "a", "1"});
  set_user({"on", "nopass", "+sort", "~a"});
  const auto alice = connect("alice");
  EXPECT_EQ(alice->run({"SORT", "a", "ALPHA", "LIMIT", "0", "1"}), array({bulk("1")}));
  EXPECT_EQ(alice->run({"SORT", "a", "DESC", "BY", "w*"}),
            error("ERR BY option of SORT denied due to insufficient ACL permissions."));
  EXPECT_EQ(alice->run({"SORT", "a", "BY", "nosort", "GET", "w*"}),
            error("ERR GET option of SORT denied due to insufficient ACL permissions."));
  EXPECT_EQ(alice->run({"SORT", "a", "BY", "LIMIT", "GET", "w*"}),
            error("ERR GET option of SORT denied due to insufficient ACL permissions."));
  set_user({"%R~*"});
  EXPECT_EQ(alice->run({"SORT", "a", "BY", "w*"}), array({bulk("1")}));
}

TEST_P(AclCommands, WhoIsDeletedOrMayNoLongerListenIsDisconnected) {
  set_user({"on", "nopass", "+@all", "~*", "&a", "&b*"});
  const auto idle = connect("alice"), waiting = connect("alice"), listening = connect("alice"),
             other = connect();
  listening->run({"SUBSCRIBE", "b1"});
  set_user({"resetchannels", "&b*"});
  harness_.settle();
  EXPECT_FALSE(listening->ended());
  set_user({"resetchannels", "&a"});
  harness_.settle();
  EXPECT_TRUE(listening->ended());
  waiting->send({"BLPOP", "l", "0"});
  set_user({"resetkeys", "~m"});
  EXPECT_EQ(waiting->reply(), error(kNoKey));
  waiting->send({"BLPOP", "m", "0"});
  harness_.settle();
  EXPECT_EQ(run({"ACL", "DELUSER", "alice", "nobody"}), integer(1));
  harness_.settle();
  EXPECT_TRUE(idle->ended());
  EXPECT_TRUE(waiting->ended());
  EXPECT_FALSE(other->ended());
  EXPECT_EQ(run({"ACL", "DELUSER", "default"}), error("ERR The 'default' user cannot be removed"));
}

TEST_P(AclCommands, WithoutAnOpenDefaultUserClientsMustSayWhoTheyAre) {
  EXPECT_EQ(run({"ACL", "SETUSER", "default", "off"}), kOk);
  EXPECT_EQ(run({"PING"}), "+PONG\r\n") << "who is in stays";
  const auto client = connect();
  EXPECT_EQ(client->run({"PING"}), error("NOAUTH Authentication required."));
  run({"ACL", "SETUSER", "default", "on", "-ping"});
  EXPECT_EQ(client->run({"PING"}), no_command("ping", "default"));
  EXPECT_EQ(client->run({"ECHO", "a"}), bulk("a"));
}

TEST_P(AclCommands, RequirepassChangesTheRulesOfTheDefaultUser) {
  harness_.control().directives.values["requirepass"] = "";
  run({"ACL", "SETUSER", "default", "-echo"});
  EXPECT_EQ(run({"CONFIG", "SET", "requirepass", "secret"}), kOk);
  const auto client = connect();
  EXPECT_EQ(client->run({"PING"}), error("NOAUTH Authentication required."));
  EXPECT_EQ(client->run({"AUTH", "secret"}), kOk);
  EXPECT_EQ(client->run({"ECHO", "a"}), no_command("echo", "default"));
  // As requirepass alone would have it here; other nodes may have another one.
  run({"ACL", "SETUSER", "default", "nopass", "+@all"});
  const auto users =
      shared_texts_of(harness_.control().cluster_admin.settings, cluster::TextKind::user);
  EXPECT_EQ(users.at("default"), "on nopass ~* &* +@all");
}

TEST_P(AclCommands, TheLogCountsWhatWasDenied) {
  set_user({"on", "nopass"});
  const auto alice = connect("alice");
  alice->run({"GET", "a"});
  alice->run({"GET", "b"});
  alice->run({"AUTH", "nobody", "x"});
  const std::string log = run({"ACL", "LOG"});
  EXPECT_THAT(log, StartsWith("*2\r\n*20\r\n" + bulk("count") + integer(1) + bulk("reason") +
                              bulk("auth") + bulk("context") + bulk("toplevel") + bulk("object") +
                              bulk("AUTH") + bulk("username") + bulk("nobody")));
  EXPECT_THAT(log, HasSubstr(bulk("count") + integer(2) + bulk("reason") + bulk("command")));
  EXPECT_THAT(run({"ACL", "LOG", "1"}), Not(HasSubstr("alice\r\n" + bulk("age-seconds"))));
  EXPECT_EQ(run({"ACL", "LOG", "RESET"}), kOk);
  EXPECT_EQ(run({"ACL", "LOG"}), "*0\r\n");
}

TEST_P(AclCommands, AnAclFileIsSavedAndLoaded) {
  set_user({"on", ">secret", "+get", "~a"});
  EXPECT_EQ(run({"ACL", "SAVE"}), kOk);
  std::string& file = harness_.control().directives.users;
  EXPECT_THAT(file, MatchesRegex("user alice on #[0-9a-f]+ ~a resetchannels -@all [+]get\n"
                                 "user default on nopass ~[*] &[*] [+]@all\n"));
  file = "# none but\nuser bob on nopass +ping\n";
  EXPECT_EQ(run({"ACL", "LOAD"}), kOk);
  EXPECT_EQ(run({"ACL", "USERS"}), array({bulk("bob"), bulk("default")}));
  for (const auto& [lines, reason] : {std::pair("user a\nuser a", "aclfile:2: Duplicate user 'a'"),
                                      {"user a +no", "aclfile:1: Error in ACL SETUSER modifier"},
                                      {"usr a", "aclfile:1 should start with user keyword"}}) {
    file = lines;
    EXPECT_THAT(run({"ACL", "LOAD"}), StartsWith("-ERR " + std::string(reason)));
  }
  EXPECT_EQ(run({"ACL", "USERS"}), array({bulk("bob"), bulk("default")}));
}

TEST_P(AclCommands, ADryRunSaysWhatWouldBeDenied) {
  set_user({"+@all", "%R~r*", "%W~w*"});
  const auto dry = [&](Words words) {
    words.insert(words.begin(), {"ACL", "DRYRUN", "alice"});
    return run(words);
  };
  EXPECT_EQ(dry({"COPY", "r", "w"}), kOk);
  EXPECT_EQ(dry({"COPY", "w", "r"}), bulk("User alice has no permissions to access the 'w' key"));
  EXPECT_EQ(dry({"SPUBLISH", "c", "x"}),
            bulk("User alice has no permissions to access the 'c' channel"));
  EXPECT_EQ(dry({"SET", "w"}), wrong_arity("set"));
  EXPECT_EQ(dry({"NOSUCH"}), error("ERR Command 'NOSUCH' not found"));
  EXPECT_EQ(run({"ACL", "DRYRUN", "nobody", "PING"}), error("ERR User 'nobody' not found"));
}

}  // namespace
}  // namespace quorate::redis
