// Client-side caching: which invalidations a client gets, and behind which replies. Expected from
// Redis's documentation of CLIENT TRACKING. Errors of the options: redis-compat/replies.
#include <gtest/gtest.h>

#include "redis/command_harness.h"
#include "redis/reply_text.h"

namespace quorate::redis {
namespace {

std::string invalidation(const std::vector<std::string>& keys) {
  std::string text = ">2\r\n" + bulk("invalidate") + "*" + std::to_string(keys.size()) + "\r\n";
  for (const std::string& key : keys) text += bulk(key);
  return text;
}
const std::string kAllInvalid = ">2\r\n" + bulk("invalidate") + "_\r\n";

// Parameter: shards. The keys k0, k1 … live on several of them.
class TrackingCommands : public testing::TestWithParam<unsigned> {
 protected:
  std::string run(const Words& words) { return harness_.run(words); }
  // Connects a client that speaks RESP3 and tracks keys as the options say.
  std::unique_ptr<TestClient> track(const Words& options, unsigned shard = 0) {
    auto client = harness_.connect(shard);
    client->run({"HELLO", "3"});
    Words command{"CLIENT", "TRACKING", "ON"};
    command.insert(command.end(), options.begin(), options.end());
    EXPECT_EQ(client->run(command), kOk);
    return client;
  }
  // What has come when nothing more comes.
  std::string received(TestClient& client) {
    harness_.settle();
    std::string text;
    while (!client.received().empty()) text += client.reply();
    return text;
  }
  std::string redirected(const std::string& key) {
    return array({bulk("message"), bulk("__redis__:invalidate"), array({bulk(key)})});
  }
  std::string info(const std::string& field) {
    const std::string text = run({"INFO", "everything"});
    const size_t at = text.find("\n" + field + ":");
    return at == std::string::npos ? "" : text.substr(at + 1, text.find('\r', at) - at - 1);
  }

  CommandHarness harness_{{.shards = GetParam()}};
};
INSTANTIATE_TEST_SUITE_P(Shards, TrackingCommands, testing::Values(1U, 3U));

TEST_P(TrackingCommands, InvalidateWhatAClientHasReadOnce) {
  const auto client = track({}, GetParam() - 1);
  run({"MSET", "k0", "0", "k1", "1", "k2", "2", "unread", "3"});
  client->run({"MGET", "k0", "k1"});
  client->run({"GET", "k2"});
  EXPECT_EQ(received(*client), "");
  run({"SET", "unread", "x"});
  EXPECT_EQ(received(*client), "");
  for (const std::string key : {"k0", "k1", "k2"}) {
    run({"APPEND", key, "x"});
    EXPECT_EQ(received(*client), invalidation({key}));
    run({"APPEND", key, "x"});
    EXPECT_EQ(received(*client), "") << "it has not read the key again";
  }
  client->run({"GET", "k0"});
  run({"SET", "k0", "x", "XX", "GET"});
  EXPECT_EQ(received(*client), invalidation({"k0"}));
}

TEST_P(TrackingCommands, InvalidateAfterTheReplyToWhoeverChangesTheKey) {
  const auto client = track({});
  client->run({"GET", "k0"});
  EXPECT_EQ(client->run({"SET", "k0", "v"}), kOk);
  EXPECT_EQ(received(*client), invalidation({"k0"}));
  // All in one read: what is answered last may be the old value, so the invalidation is behind it.
  client->send(encode_request({"GET", "k0"}) + encode_request({"SET", "k0", "w"}) +
               encode_request({"GET", "k1"}));
  const std::string all = received(*client);
  EXPECT_TRUE(all.starts_with(bulk("v") + kOk)) << all;
  EXPECT_NE(all.find(invalidation({"k0"})), std::string::npos) << all;
}

TEST_P(TrackingCommands, InvalidateWhatTransactionsAndScriptsRead) {
  const auto client = track({});
  for (const Words& command : {Words{"MULTI"}, {"GET", "k0"}, {"SET", "k1", "x"}, {"EXEC"}}) {
    client->run(command);
  }
  EXPECT_EQ(received(*client), "");
  run({"MSET", "k1", "1", "k0", "0"});
  EXPECT_EQ(received(*client), invalidation({"k0"}));
  EXPECT_EQ(client->run({"EVAL", "return redis.call('GET', KEYS[1])", "1", "k2"}), "_\r\n");
  run({"SET", "k2", "v"});
  EXPECT_EQ(received(*client), invalidation({"k2"}));
}

TEST_P(TrackingCommands, InvalidateKeysThatExpire) {
  const auto client = track({});
  run({"SET", "k0", "v", "PX", "50"});
  client->run({"GET", "k0"});
  harness_.advance_ms(100);
  run({"GET", "k0"});
  EXPECT_EQ(received(*client), invalidation({"k0"}));
}

TEST_P(TrackingCommands, InvalidateEverythingAfterAFlush) {
  const auto client = track({}, GetParam() - 1);
  const auto other = track({"BCAST"});
  client->run({"GET", "k0"});
  EXPECT_EQ(run({"FLUSHALL"}), kOk);
  EXPECT_EQ(received(*client), kAllInvalid);
  EXPECT_EQ(received(*other), kAllInvalid);
  EXPECT_EQ(client->run({"FLUSHDB"}), kOk);
  EXPECT_EQ(received(*client), kAllInvalid);
}

TEST_P(TrackingCommands, TellAnotherClientInstead) {
  const auto listener = harness_.connect(GetParam() - 1);
  listener->run({"SUBSCRIBE", "__redis__:invalidate"});
  const auto client = harness_.connect(0);
  const std::string id = std::to_string(listener->id());
  EXPECT_EQ(client->run({"CLIENT", "TRACKING", "ON", "REDIRECT", "12345"}),
            error("ERR The client ID you want redirect to does not exist"));
  EXPECT_EQ(client->run({"CLIENT", "GETREDIR"}), integer(-1));
  EXPECT_EQ(client->run({"CLIENT", "TRACKING", "ON", "REDIRECT", id}), kOk);
  EXPECT_EQ(client->run({"CLIENT", "GETREDIR"}), integer(static_cast<int64_t>(listener->id())));
  client->run({"GET", "k0"});
  run({"SET", "k0", "v"});
  EXPECT_EQ(received(*client), "");
  EXPECT_EQ(received(*listener), redirected("k0"));
  run({"FLUSHALL"});
  EXPECT_EQ(received(*listener), array({bulk("message"), bulk("__redis__:invalidate"), kNull}));

  client->run({"HELLO", "3"});
  client->run({"GET", "k0"});
  listener->close();
  harness_.settle();
  run({"SET", "k0", "w"});
  EXPECT_EQ(received(*client), ">2\r\n" + bulk("tracking-redir-broken") + ":" + id + "\r\n");
  EXPECT_NE(client->run({"CLIENT", "INFO"}).find("flags=tR "), std::string::npos);
}

TEST_P(TrackingCommands, BroadcastChangesOfKeysWithAPrefix) {
  const auto client = track({"BCAST", "PREFIX", "a", "PREFIX", "b"});
  const auto all = track({"BCAST"}, GetParam() - 1);
  run({"MULTI"});
  for (const std::string key : {"a{1}", "c{1}", "b{1}", "a2{1}"}) run({"SET", key, "v"});
  run({"EXEC"});
  EXPECT_EQ(received(*client), invalidation({"a{1}", "a2{1}"}) + invalidation({"b{1}"}));
  EXPECT_EQ(received(*all), invalidation({"a{1}", "c{1}", "b{1}", "a2{1}"}));
  EXPECT_EQ(client->run({"CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "c"}), kOk);
  run({"SET", "c", "v"});
  EXPECT_EQ(received(*client), invalidation({"c"}));
  EXPECT_EQ(client->run({"CLIENT", "TRACKING", "OFF"}), kOk);
  run({"SET", "c", "v"});
  EXPECT_EQ(received(*client), "");
}

TEST_P(TrackingCommands, TrackWhatTheClientChooses) {
  const auto chosen = track({"OPTIN"});
  const auto but = track({"OPTOUT"});
  chosen->run({"GET", "k0"});
  EXPECT_EQ(chosen->run({"CLIENT", "CACHING", "YES"}), kOk);
  chosen->run({"GET", "k1"});
  chosen->run({"GET", "k2"});
  but->run({"GET", "k0"});
  EXPECT_EQ(but->run({"CLIENT", "CACHING", "NO"}), kOk);
  but->run({"GET", "k1"});
  but->run({"GET", "k2"});
  for (const std::string key : {"k0", "k1", "k2"}) run({"SET", key, "v"});
  EXPECT_EQ(received(*chosen), invalidation({"k1"}));
  EXPECT_EQ(received(*but), invalidation({"k0"}) + invalidation({"k2"}));

  // A transaction is one request.
  for (const Words& command : {Words{"CLIENT", "CACHING", "YES"},
                               {"MULTI"},
                               {"GET", "k0"},
                               {"GET", "k1"},
                               {"EXEC"},
                               {"GET", "k2"}}) {
    chosen->run(command);
  }
  for (const std::string key : {"k0", "k1", "k2"}) run({"SET", key, "v"});
  EXPECT_EQ(received(*chosen), invalidation({"k0"}) + invalidation({"k1"}));
}

TEST_P(TrackingCommands, SpareWhoeverMadeTheChangeWithNoLoop) {
  const auto client = track({"NOLOOP"});
  const auto all = track({"BCAST", "NOLOOP"});
  for (const std::string key : {"k0", "k1", "k2"}) {
    client->run({"GET", key});
    client->run({"SET", key, "v"});
    EXPECT_EQ(received(*client), "") << key;
    EXPECT_EQ(received(*all), invalidation({key}));
    client->run({"EVAL", "redis.call('SET', KEYS[1], 'x')", "1", key});
    EXPECT_EQ(received(*client), "") << key;
    EXPECT_EQ(received(*all), invalidation({key}));
    all->run({"SET", key, "w"});
    EXPECT_EQ(received(*client), invalidation({key}));
    EXPECT_EQ(received(*all), "") << key;
  }
}

TEST_P(TrackingCommands, ForgetKeysBeyondTheLimitAndSaySo) {
  const auto client = track({});
  for (const std::string key : {"k0", "k1", "k2"}) client->run({"GET", key});
  EXPECT_EQ(info("tracking_clients"), "tracking_clients:1");
  EXPECT_EQ(info("tracking_total_keys"), "tracking_total_keys:3");
  EngineSettings settings;
  settings.tracked_keys_max = 1;
  harness_.apply(settings);
  EXPECT_EQ(info("tracking_total_keys"), "tracking_total_keys:1");
  EXPECT_EQ(received(*client).size(), 2 * invalidation({"k0"}).size());
  client->close();
  harness_.settle();
  EXPECT_EQ(info("tracking_clients"), "tracking_clients:0");
  EXPECT_EQ(info("tracking_total_keys"), "tracking_total_keys:0");
}

TEST_P(TrackingCommands, ForgetWhatATransactionReadsOnlyAfterItsReply) {
  EngineSettings settings;
  settings.tracked_keys_max = 1;
  harness_.apply(settings);
  const auto client = track({});
  for (const Words& command : {Words{"MULTI"}, {"GET", "k0"}, {"GET", "k1"}}) client->run(command);
  EXPECT_EQ(client->run({"EXEC"}), "*2\r\n_\r\n_\r\n");
  EXPECT_EQ(received(*client).size(), invalidation({"k0"}).size());
}

// The client caches the reply, so an invalidation that came before it does not count.
TEST_P(TrackingCommands, InvalidateABlockedReadAgainAfterItsReply) {
  const auto client = track({"OPTIN"});
  run({"XADD", "k0", "1-0", "f", "v"});
  client->run({"CLIENT", "CACHING", "YES"});
  client->send(Words{"XREAD", "BLOCK", "0", "STREAMS", "k0", "1-0"});
  harness_.settle();
  run({"XDEL", "k0", "1-0"});
  EXPECT_EQ(received(*client), invalidation({"k0"}));
  run({"XADD", "k0", "2-0", "f", "v"});
  EXPECT_TRUE(client->reply().contains("2-0"));
  run({"XADD", "k0", "3-0", "f", "v"});
  EXPECT_EQ(received(*client), invalidation({"k0"}));
}

TEST_P(TrackingCommands, EndWithResetAndOff) {
  const auto client = track({});
  client->run({"GET", "k0"});
  EXPECT_EQ(client->run({"CLIENT", "TRACKING", "OFF"}), kOk);
  run({"SET", "k0", "v"});
  EXPECT_EQ(received(*client), "");
  EXPECT_EQ(client->run({"CLIENT", "TRACKING", "ON"}), kOk);
  client->run({"GET", "k0"});
  run({"SET", "k0", "w"});
  EXPECT_EQ(received(*client), invalidation({"k0"}));
  EXPECT_EQ(client->run({"RESET"}), "+RESET\r\n");
  EXPECT_EQ(client->run({"CLIENT", "GETREDIR"}), integer(-1));
}

}  // namespace
}  // namespace quorate::redis
