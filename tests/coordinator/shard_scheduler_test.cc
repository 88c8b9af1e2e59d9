// ShardScheduler: commands over several keys and shards are atomic, in order, and end; one-key
// commands wait for cold keys and held slots without overtaking each other.
#include "quorate/coordinator/locks/shard_scheduler.h"

#include <algorithm>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <numeric>
#include <optional>
#include <set>

#include "quorate/coordinator/locks/slot_lock.h"

#include "coordinator/shard_rig.h"

namespace quorate::coordinator {
namespace {

using testing::ElementsAre;

class ShardSchedulerTest : public testing::Test {
 protected:
  void make(ShardRigOptions options) { rig_ = std::make_unique<ShardRig>(options); }
  ShardScheduler& scheduler(unsigned shard) { return *rig_->shards[shard].scheduler; }
  void in_turn(unsigned shard, runtime::Task task) {
    rig_->shards[shard].loop->post(std::move(task));
  }
  // Sets a key on its own shard.
  void put(std::string_view name, std::string_view value, uint64_t expiry_ms = 0) {
    KeySpace& keys = scheduler(rig_->shard_of(name)).keys();
    KeyRef ref = keys.open(rig_->key(name));
    keys.put(ref, value, expiry_ms);
  }
  // What the key's own shard has; "(none)" if it is absent. REQUIRES: it is resident.
  std::string get(std::string_view name) {
    KeySpace& keys = scheduler(rig_->shard_of(name)).keys();
    const KeyRef ref = keys.open(rig_->key(name));
    std::string scratch;
    return ref.exists ? std::string(keys.text(ref, scratch)) : "(none)";
  }
  std::vector<object::Key> keys_of(const std::vector<std::string>& names) {
    std::vector<object::Key> keys;
    for (const std::string& name : names) keys.push_back(rig_->key(*names_.insert(name).first));
    return keys;
  }
  using Work = std::function<void(const std::string& name, KeySpace&)>;
  // Holds the keys from a turn of `home`, lets `work` have each on its own shard, and releases
  // them.
  void start(unsigned home, const std::vector<std::string>& names, bool writes, Work work,
             std::function<void(const runtime::Status&)> finished) {
    const std::vector<object::Key> keys = keys_of(names);
    const auto holder = std::make_shared<SlotLock>(scheduler(home), keys);
    holder->take(writes,
                 [this, home, names, work = std::move(work), finished = std::move(finished)](
                     const runtime::Status& status, const std::shared_ptr<SlotLock>& hold) {
                   auto missing = std::make_shared<size_t>(rig_->shards.size());
                   for (unsigned shard = 0; shard < rig_->shards.size(); ++shard) {
                     in_turn(shard, [=, this] {
                       for (const std::string& name : names) {
                         if (status && rig_->shard_of(name) == shard)
                           work(name, scheduler(shard).keys());
                       }
                       scheduler(shard).after_turn(*rig_->shards[home].loop, [=] {
                         if (--*missing != 0) return;
                         hold->end();
                         finished(status);
                       });
                     });
                   }
                 });
  }
  // The same to its end.
  runtime::Status run(unsigned home, const std::vector<std::string>& names, bool writes,
                      const Work& work) {
    std::optional<runtime::Status> seen;
    in_turn(home, [&] {
      start(home, names, writes, work, [&](const runtime::Status& status) { seen = status; });
    });
    EXPECT_TRUE(rig_->run_until([&] { return seen.has_value(); })) << "it never ended";
    return seen.value_or(runtime::Status());
  }
  void expect_all_gates_idle() {
    EXPECT_TRUE(rig_->run_until([&] {
      return std::ranges::all_of(rig_->shards, [](const ShardRig::Shard& shard) {
        return shard.scheduler->lock_table().idle();
      });
    }));
  }

  std::set<std::string> names_;  // what keys_of() has given out views of
  std::unique_ptr<ShardRig> rig_;
};

TEST_F(ShardSchedulerTest, ResidentKeysOfThisShardAreReady) {
  make({.shards = 2});
  const std::vector<std::string> names = {rig_->name_on(0, 0), rig_->name_on(0, 1)};
  EXPECT_TRUE(scheduler(0).ready(keys_of(names)));
  EXPECT_FALSE(scheduler(1).ready(keys_of(names)));
  EXPECT_FALSE(scheduler(0).ready(keys_of({names[0], rig_->name_on(1)})));
}

TEST_F(ShardSchedulerTest, ColdKeysAreNotReadyUntilLoaded) {
  make({});
  put("k", "v");
  rig_->checkpoint();
  rig_->stop();
  rig_->start();
  const object::Key key = rig_->key("k");
  EXPECT_FALSE(scheduler(0).ready(keys_of({"k"})));
  EXPECT_TRUE(scheduler(0).ready(keys_of({"elsewhere"}))) << "nothing is cold in that slot";
  std::string seen;
  in_turn(0, [&] {
    scheduler(0).when_ready(key, [&](runtime::Status status) {
      ASSERT_TRUE(status);
      seen = get("k");
    });
    EXPECT_EQ(seen, "");
  });
  ASSERT_TRUE(rig_->run_until([&] { return !seen.empty(); }));
  EXPECT_EQ(seen, "v");
  EXPECT_TRUE(scheduler(0).ready(keys_of({"k"})));
  EXPECT_TRUE(scheduler(0).lock_table().idle());
}

TEST_F(ShardSchedulerTest, CommandsOnAColdKeyRunInTheirOrder) {
  make({});
  put("k", "v");
  rig_->checkpoint();
  rig_->stop();
  rig_->start();
  std::vector<int> order;
  in_turn(0, [&] {
    for (int i = 0; i < 3; ++i) {
      scheduler(0).when_ready(rig_->key("k"), [&, i](runtime::Status) { order.push_back(i); });
    }
  });
  in_turn(0, [&] {
    scheduler(0).when_ready(rig_->key("k"), [&](runtime::Status) { order.push_back(3); });
  });
  ASSERT_TRUE(rig_->run_until([&] { return order.size() == 4; }));
  EXPECT_THAT(order, ElementsAre(0, 1, 2, 3));
}

TEST_F(ShardSchedulerTest, AnOperationHasTheKeysOfEveryShard) {
  make({.shards = 4});
  std::vector<std::string> names;
  for (unsigned shard = 0; shard < 4; ++shard) {
    names.push_back(rig_->name_on(shard, 0));
    put(names.back(), "old");
  }
  EXPECT_TRUE(run(2, names, true, [&](const std::string& name, KeySpace& keys) {
    KeyRef ref = keys.open(rig_->key(name));
    ASSERT_TRUE(ref.exists);
    if (name == names[0]) keys.put(ref, "new", 0);
    if (name == names[1]) keys.remove(ref);
  }));
  EXPECT_EQ(get(names[0]), "new");
  EXPECT_EQ(get(names[1]), "(none)");
  EXPECT_EQ(get(names[2]), "old");
  expect_all_gates_idle();
}

TEST_F(ShardSchedulerTest, KeysThatAreNamedTwiceAreHeldOnce) {
  make({.shards = 2});
  const std::string near = rig_->name_on(0);
  const std::string far = rig_->name_on(1);
  int visits = 0;
  EXPECT_TRUE(
      run(0, {far, near, far, near}, true, [&](const std::string&, KeySpace&) { ++visits; }));
  EXPECT_EQ(visits, 4);
  expect_all_gates_idle();
}

TEST_F(ShardSchedulerTest, ColdKeysOfEveryShardAreLoadedFirst) {
  make({.shards = 3});
  std::vector<std::string> names;
  for (unsigned i = 0; i < 9; ++i) {
    names.push_back(rig_->name_on(i % 3, i / 3));
    put(names.back(), "v" + names.back());
  }
  rig_->checkpoint();
  rig_->stop();
  rig_->start();
  int seen = 0;
  EXPECT_TRUE(run(1, names, false, [&](const std::string& name, KeySpace&) {
    EXPECT_EQ(get(name), "v" + name);
    ++seen;
  }));
  EXPECT_EQ(seen, 9);
  expect_all_gates_idle();
}

TEST_F(ShardSchedulerTest, WhatComesLaterWaitsForTheHolder) {
  make({.shards = 2});
  const std::string near = rig_->name_on(0);
  const std::string far = rig_->name_on(1);
  std::vector<std::string> order;
  bool finished = false;
  in_turn(0, [&] {
    start(
        0, {near, far}, true,
        [&](const std::string& name, KeySpace& keys) {
          KeyRef ref = keys.open(rig_->key(name));
          keys.put(ref, "from the holder", 0);
          order.emplace_back("holder");
        },
        [&](const runtime::Status&) { finished = true; });
    EXPECT_FALSE(scheduler(0).ready(keys_of({near})));
    scheduler(0).when_ready(rig_->key(near),
                            [&](runtime::Status) { order.push_back("after: " + get(near)); });
  });
  ASSERT_TRUE(rig_->run_until([&] { return finished && order.size() == 3; }));
  EXPECT_EQ(order.front(), "holder");
  EXPECT_EQ(std::ranges::count(order, "after: from the holder"), 1);
  expect_all_gates_idle();
}

TEST_F(ShardSchedulerTest, NobodySeesHalfOfAnOperation) {
  make({.shards = 2, .seed = 7});
  const std::vector<std::string> names = {rig_->name_on(0), rig_->name_on(1)};
  for (const std::string& name : names) put(name, "0");
  int written = 0;
  std::vector<std::shared_ptr<std::set<std::string>>> views;
  size_t viewed = 0;
  for (int i = 1; i <= 200; ++i) {
    const unsigned home = static_cast<unsigned>(i) % 2;
    in_turn(home, [&, home, i] {
      start(
          home, names, true,
          [&, i](const std::string& name, KeySpace& keys) {
            KeyRef ref = keys.open(rig_->key(name));
            keys.put(ref, std::to_string(i), 0);
          },
          [&](const runtime::Status&) { ++written; });
    });
    in_turn(1 - home, [&, home] {
      const auto view = views.emplace_back(std::make_shared<std::set<std::string>>());
      start(
          1 - home, names, false,
          [&, view](const std::string& name, KeySpace&) { view->insert(get(name)); },
          [&](const runtime::Status&) { ++viewed; });
    });
    rig_->world.run_for(20);
  }
  ASSERT_TRUE(rig_->run_until([&] { return written == 200 && viewed == views.size(); }));
  for (const auto& view : views) EXPECT_EQ(view->size(), 1) << "the keys were always equal";
  EXPECT_EQ(get(names[0]), get(names[1]));
}

// Money moves between random accounts from every shard at once: nothing is lost, everything ends.
TEST_F(ShardSchedulerTest, ManyRandomOperationsNeverDeadlock) {
  constexpr int kAccounts = 24;
  constexpr int kTransfers = 3000;
  for (const unsigned shards : {2u, 3u, 4u}) {
    make({.shards = shards, .seed = shards});
    const auto random = runtime::make_seeded_random(shards);
    std::vector<std::string> accounts;
    for (int i = 0; i < kAccounts; ++i) {
      accounts.push_back("account-" + std::to_string(i));
      put(accounts.back(), "1000");
    }
    int ended = 0;
    for (int i = 0; i < kTransfers; ++i) {
      std::set<std::string> chosen;
      const uint64_t count = 2 + random->below(4);
      while (chosen.size() < count) chosen.insert(accounts[random->below(kAccounts)]);
      const std::vector<std::string> names(chosen.begin(), chosen.end());
      const auto home = static_cast<unsigned>(random->below(shards));
      in_turn(home, [&, home, names] {
        start(
            home, names, true,
            [&, names](const std::string& name, KeySpace& keys) {
              const auto others = static_cast<int64_t>(names.size() - 1);
              KeyRef ref = keys.open(rig_->key(name));
              ASSERT_TRUE(keys.increment(ref, name == names[0] ? others : -1));
            },
            [&](const runtime::Status& status) {
              ASSERT_TRUE(status);
              ++ended;
            });
      });
      if (random->below(3) == 0) rig_->world.run_for(random->below(60));
    }
    ASSERT_TRUE(rig_->run_until([&] { return ended == kTransfers; }))
        << ended << " of " << kTransfers;
    const int64_t sum = std::accumulate(
        accounts.begin(), accounts.end(), int64_t{0},
        [&](int64_t so_far, const std::string& name) { return so_far + std::stoll(get(name)); });
    EXPECT_EQ(sum, int64_t{kAccounts} * 1000) << shards << " shards";
    expect_all_gates_idle();
  }
}

TEST_F(ShardSchedulerTest, OperationsOfOneShardOnTheSameKeysKeepTheirOrder) {
  make({.shards = 2});
  const std::string far = rig_->name_on(1);
  std::vector<int> order;
  in_turn(1, [&] {
    for (int i = 0; i < 10; ++i) {
      start(
          1, {rig_->name_on(0), far}, true,
          [&, i](const std::string& name, KeySpace&) {
            if (name == far) order.push_back(i);
          },
          [](const runtime::Status&) {});
    }
  });
  ASSERT_TRUE(rig_->run_until([&] { return order.size() == 10; }));
  EXPECT_THAT(order, ElementsAre(0, 1, 2, 3, 4, 5, 6, 7, 8, 9));
}

TEST_F(ShardSchedulerTest, AShardThatRefusesWritesRefusesTheWholeOperation) {
  make({.shards = 2});
  const std::string near = rig_->name_on(0);
  const std::string far = rig_->name_on(1);
  rig_->checkpoint();
  // The disk is full: no segment can be had for what shard 1 still has to write.
  rig_->files.fail_randomly(sim::FileOperation::allocate, ENOSPC, 1);
  ASSERT_TRUE(rig_->run_until([&] {
    put(far, std::string(100'000, 'x'));
    rig_->world.run_for(100'000);
    return !scheduler(1).store().write_refusal().empty();
  }));
  int visits = 0;
  const auto count = [&](const std::string&, KeySpace&) { ++visits; };
  EXPECT_FALSE(run(0, {near, far}, true, count));
  EXPECT_EQ(visits, 0);
  EXPECT_TRUE(run(0, {near, far}, false, count)) << "reads go on";
  EXPECT_EQ(visits, 2);
  rig_->files.heal();
  ASSERT_TRUE(rig_->run_until([&] { return scheduler(1).store().write_refusal().empty(); }));
  EXPECT_TRUE(run(0, {near, far}, true, count));
  EXPECT_EQ(visits, 4);
  expect_all_gates_idle();
}

TEST_F(ShardSchedulerTest, UnderAlwaysNothingLeavesBeforeItIsSynced) {
  make({.shards = 2, .policy = storage::SyncPolicy::always});
  bool released = false;
  in_turn(0, [&] {
    put(rig_->name_on(0), "v");
    const uint64_t position = scheduler(0).store().journal().end_position();
    scheduler(0).after_turn(*rig_->shards[1].loop, [&, position] {
      released = true;
      EXPECT_GE(scheduler(0).store().journal().synced_position(), position);
    });
  });
  ASSERT_TRUE(rig_->run_until([&] { return released; }));
}

TEST_F(ShardSchedulerTest, WhatLeavesAShardLeavesInOrder) {
  make({.shards = 2});
  std::vector<int> order;
  in_turn(0, [&] {
    for (int i = 0; i < 3; ++i) {
      put(rig_->name_on(0), std::to_string(i));
      scheduler(0).after_turn(*rig_->shards[1].loop, [&, i] { order.push_back(i); });
    }
    EXPECT_TRUE(order.empty());
  });
  ASSERT_TRUE(rig_->run_until([&] { return order.size() == 3; }));
  EXPECT_THAT(order, ElementsAre(0, 1, 2));
}

}  // namespace
}  // namespace quorate::coordinator
