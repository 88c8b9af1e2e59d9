#include "scenarios/pull_history.h"

#include <array>
#include <cerrno>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <functional>
#include <memory>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/object/change.h"
#include "quorate/object/slot_set.h"
#include "quorate/storage/value/stored_object.h"

#include "simulator/sim_cluster.h"

namespace quorate::sim {
namespace {

class PullHistory {
 public:
  static constexpr unsigned kReplicas = 3, kReference = 3;
  static constexpr uint64_t kLargeFields = 16;

  enum class Hashes : uint8_t { small, large };

  explicit PullHistory(uint64_t seed, Hashes hashes = Hashes::small)
      : cluster_(seed, kReplicas + 1, {kReplicas + 1, 1, 1}, {.delay = {200, 3000}}),
        random_(runtime::make_seeded_random(seed)),
        large_(hashes == Hashes::large) {
    if (large_) {
      cluster_.options().store.large_collection_bytes = seed % 3 == 0 ? 1 : 6000;
      cluster_.options().store.checkpoint_batch_bytes = 1;
      cluster_.options().ranges.page_bytes = 1;
    }
    cluster_.options().settles = false;
    cluster_.options().source.page_keys = seed % 2 == 0 ? 1 : 1024;
    cluster_.options().compress_in_some(seed);
    cluster_.start();
    cluster_.world().run_for(5 * kSecond);
    for (unsigned node = 0; node < kReplicas; ++node) {
      recorders_[node] = std::make_unique<Recorder>(*this, node);
      store(node).unsubscribe(storage::StoreEvent::local_change, shard(node).cluster->replicator());
      store(node).subscribe(storage::StoreEvent::local_change, *recorders_[node]);
    }
    // The first slot has keys of two databases.
    while (object::key_slot(std::to_string(tag_)) != object::key_slot("", 1)) ++tag_;
    begin_slot();
  }

  std::string run_at_random() {
    constexpr int kHistories = 25;
    for (int i = 0; i < kHistories && violation_.empty(); ++i) {
      // With few writes more keys are equal.
      const uint64_t writes = i % 2 == 0 ? 35 : 15;
      if (i % 3 == 2) scatter_clocks();
      if (large_) fill_hash(static_cast<unsigned>(below(kReplicas)));
      for (uint64_t steps = 30 + below(90); steps > 0; --steps) step(writes);
      converge();
      ++tag_;
      begin_slot();
    }
    return violation_;
  }

  std::string add_field_during_pull() {
    deliver(set_field(0, "stays"), 1);
    const size_t late = set_field(0, "late");
    remove_field(0, "late");
    write(0, names_[0], [](auto& to, const auto& key) { put(to, key, "differs"); });
    const uint64_t pages = puller(1).pages();
    start_pull(1, 0);
    wait_until([&] { return puller(1).pages() != pages; });
    deliver(late, 1);
    return converge();
  }

  std::string remove_field_before_it_arrives() {
    const size_t stays = set_field(2, "stays"), late = set_field(2, "late");
    for (const unsigned node : {0U, 1U}) deliver(stays, node);
    deliver(remove_field(2, "late"), 0);
    // Replica 0 knows the key of each dot that it has received, and walks only for one of its own.
    write(0, names_[0], [](auto& to, const auto& key) { put(to, key, "differs"); });
    start_pull(1, 0);
    wait_for_pulls();
    deliver(late, 1);
    return converge();
  }

  std::string add_field_during_transfer() {
    const size_t late = set_field(0, "late");
    remove_field(0, "late");
    fill_hash(0);
    start_pull(1, 0);
    // The field's range has been merged once a field behind it is here.
    const storage::ElementTree order(store(1).core().collection_context());
    wait_until([&] {
      const storage::Collection* const fields = hash_at(1);
      return fields != nullptr && order.order_of(fields->tree().at(fields->size() - 1).id) >
                                      order.order_of(field_id("late"));
    });
    deliver(late, 1);
    return converge();
  }

  std::string remove_field_before_transfer() {
    const size_t late = set_field(2, "late");
    deliver(remove_field(2, "late"), 0);
    fill_hash(0);
    start_pull(1, 0);
    wait_for_pulls();
    deliver(late, 1);
    return converge();
  }

  std::string crash_after_transfer() {
    fill_hash(1);
    converge();
    bool saved = false;
    shard(1).loop->post([&] { store(1).checkpoint([&] { saved = true; }); });
    wait_until([&] { return hash_at(1)->segments() != nullptr; });
    FaultyRowStore::Faults& disk = cluster_.node(1).rows().faults();
    disk = {.commit_percent = 100, .commit_code = EIO};
    deliver(set_field(0, "0"), 1);
    fill_hash(0);
    start_pull(1, 0);
    wait_for_pulls();
    disk.commit_percent = 0;
    wait_until([&] { return saved; });
    return crash_and_compare(1);
  }

  std::string crash_after_saved_transfer() {
    fill_hash(0);
    converge();
    deliver(remove_field(0, "0"), 1);
    make_cold(1);
    return crash_and_compare(1);
  }

  std::string miss_reset_of_field() {
    deliver(set_field(0, "stays"), 1);
    write(0, hash(), [](auto& to, const auto& key) {
      (void)to.increment(key, to.find(key), 5, field_id("n"));
    });
    remove_field(0, "n");
    return converge();
  }

 private:
  struct Recorded {
    unsigned from = 0;
    std::string batch;
  };
  // Takes the place of the replicator.
  struct Recorder final : storage::StoreSubscriber {
    Recorder(PullHistory& of, unsigned at) : history(of), node(at) {}
    void changed(const object::Change& change) override {
      object::ChangeWriter writer(history.cluster_.node(node).identity().actors);
      writer.add(change);
      history.changes_.push_back({node, {}});
      writer.finish(history.changes_.back().batch);
    }
    PullHistory& history;
    const unsigned node;
  };
  using Use = std::function<void(storage::ShardStore&, const object::Key&)>;

  SimNode::Shard& shard(unsigned node) { return cluster_.node(node).shards()[0]; }
  storage::ShardStore& store(unsigned node) { return *shard(node).store; }
  repair::SlotPuller& puller(unsigned node) { return shard(node).cluster->puller(); }
  uint64_t below(uint64_t bound) { return random_->below(bound); }
  const repair::KeyName& hash() const { return names_[2]; }
  static std::string field_id(const std::string& field) {
    return static_cast<char>(storage::ElementType::hash) + field;
  }
  static void put(storage::ShardStore& to, const object::Key& key, std::string_view value) {
    to.put(key, to.find(key), {storage::Form::raw, 0, value});
  }
  void fail(const std::string& what) {
    if (violation_.empty()) violation_ = fmt::format("slot {}: {}", slot_, what);
  }
  void wait_until(const std::function<bool()>& done) {
    cluster_.world().run_until(done, cluster_.world().now_us() + kPatienceUs);
    if (!done()) fail("a step does not end");
  }
  void wait_for_pulls() {
    wait_until([&] { return pulls_ == 0; });
  }

  void begin_slot() {
    // The background comparison, which would repair differences, begins with the low slots.
    while (object::key_slot(std::to_string(tag_)) < object::kSlots / 2) ++tag_;
    slot_ = object::key_slot(std::to_string(tag_));
    names_.clear();
    for (const char* name : {"s", "c", "h", "h2", "s2"}) {
      names_.push_back({0, fmt::format("{}{{{}}}", name, tag_)});
    }
    if (slot_ == object::key_slot("", 1)) names_.push_back({1, "h"});
    changes_.clear();
    flying_.clear();
  }

  // Gives each replica's clock as many gaps as it has while a large slot is fetched.
  void scatter_clocks() {
    const object::Actor idle{cluster_.node(kReference).identity().node, 1000};
    for (unsigned node = 0; node < kReplicas; ++node) {
      shard(node).loop->post([&] {
        repair::ReplicaAccess& access = shard(node).cluster->replicator().access();
        access.intern({idle}, [&](const auto& handles) {
          object::CausalContext dots;
          for (uint64_t n = 1; n < 1200; n += 2) dots.add({handles.value().front(), n});
          if (!store(node).merger().adopt_clock(slot_, dots)) fail("a clock is not adopted");
        });
      });
      wait_until([&] { return store(node).clocks().is_scattered(slot_); });
    }
  }

  // Runs `use` in a turn of the node in which the key is in memory.
  void with_key(unsigned node, const repair::KeyName& name, const Use& use) {
    const auto key = object::Key::of(name.name, name.db, store(node).shape().hash_seed);
    bool done = false;
    shard(node).loop->post([&] {
      shard(node).scheduler->when_ready(key, [&](const runtime::Status& status) {
        status ? use(store(node), key) : fail(status.error().message);
        done = true;
      });
    });
    wait_until([&] { return done; });
  }

  // Returns the number of the first change that it has made.
  size_t write(unsigned node, const repair::KeyName& name, const Use& use) {
    const size_t first = changes_.size();
    with_key(node, name, use);
    for (size_t change = first; change < changes_.size(); ++change) {
      deliver(change, kReference);
      for (unsigned to = 0; to < kReplicas; ++to) {
        if (to != node && below(10) < 7) flying_.emplace_back(change, to);
      }
    }
    return first;
  }
  size_t set_field(unsigned node, const std::string& field) {
    return write(node, hash(), [&](auto& to, const auto& key) {
      to.put_element(key, to.find(key), field_id(field), {storage::Form::raw, 0, "v"});
    });
  }
  // Two fields fill a block.
  void fill_hash(unsigned node) {
    write(node, hash(), [&](auto& to, const auto& key) {
      for (uint64_t field = 0; field < kLargeFields; ++field) {
        to.put_element(key, to.find(key), field_id(std::to_string(field)),
                       {storage::Form::raw, 0, large_value_});
      }
    });
  }
  const storage::Collection* hash_at(unsigned node) {
    const storage::Entry* const entry = cluster_.node(node).find(hash().name);
    return entry == nullptr ? nullptr : entry->collection();
  }
  size_t remove_field(unsigned node, const std::string& field) {
    return write(node, hash(), [&](auto& to, const auto& key) {
      to.remove_element(key, to.find(key), field_id(field));
    });
  }

  void deliver(size_t change, unsigned to) {
    const Recorded& recorded = changes_[change];
    bool done = false;
    shard(to).loop->post([&] {
      repair::ReplicaAccess& access = shard(to).cluster->replicator().access();
      access.apply(cluster_.node(recorded.from).identity().node, recorded.batch, [&](auto result) {
        if (result != repair::ReplicaAccess::Applied::yes) fail("a change is not applied");
        done = true;
      });
    });
    wait_until([&] { return done; });
  }

  void start_pull(unsigned to, unsigned from) {
    ++pulls_;
    shard(to).loop->post([this, to, from] {
      puller(to).pull(slot_, cluster_.node(from).identity().node, [this](const auto& status) {
        if (!status) fail(status.error().message);
        --pulls_;
      });
    });
  }

  void make_cold(unsigned node) {
    bool saved = false;
    shard(node).loop->post([&] { store(node).checkpoint([&] { saved = true; }); });
    wait_until([&] { return saved; });
    store(node).settings().memory_bytes_max = 1;
    for (int turn = 0; turn < 3; ++turn) {
      shard(node).loop->post([] {});
      cluster_.world().run_for(200);
    }
    store(node).settings().memory_bytes_max = 0;
  }

  void change_at_random(storage::ShardStore& to, const object::Key& key) {
    storage::Entry* const entry = to.find(key);
    const bool is_hash = key.name.front() == 'h';
    const std::string id =
        is_hash ? field_id(std::to_string(below(large_ ? kLargeFields : 3))) : "";
    const uint64_t what = below(40);
    if (what == 0) {
      object::SlotSet slots;
      slots.add(slot_);
      to.flusher().flush(key.db, &slots);
    } else if (what < (is_hash ? 4U : 12U)) {
      if (storage::is_visible(entry)) to.remove(key, entry);
    } else if (is_hash && what < 20) {
      if (has_field(to, entry, id)) to.remove_element(key, entry, id);
    } else if (key.name.front() != 's' && what < (is_hash ? 26U : 36U)) {
      // It changes nothing if the value is no number.
      [[maybe_unused]] const auto sum = to.increment(key, entry, 1, id);
    } else if (is_hash) {
      const bool is_long = large_ && what % 2 == 0;
      to.put_element(key, entry, id, {storage::Form::raw, 0, is_long ? large_value_ : "7"});
    } else {
      put(to, key, "7");
    }
  }
  static bool has_field(storage::ShardStore& in, const storage::Entry* entry, std::string_view id) {
    if (!storage::is_visible(entry)) return false;
    const object::Object object = in.core().values().object_of(entry->state());
    const object::Element* const field = object.find(id);
    return field != nullptr && !object::Object{{}, {*field}}.is_tombstone();
  }

  void step(uint64_t writes) {
    const auto node = static_cast<unsigned>(below(kReplicas));
    const uint64_t event = below(100);
    if (event < writes) {
      write(node, large_ && below(2) == 0 ? hash() : names_[below(names_.size())],
            [this](auto& to, const auto& key) { change_at_random(to, key); });
    } else if (event < 65 && !flying_.empty()) {
      std::swap(flying_[below(flying_.size())], flying_.back());
      deliver(flying_.back().first, flying_.back().second);
      flying_.pop_back();
    } else if (event >= 65 && event < 73) {
      start_pull(node, static_cast<unsigned>((node + 1 + below(2)) % kReplicas));
    } else if (event == 73) {
      make_cold(node);
    } else {
      cluster_.world().run_for(below(4000));
    }
  }

  std::string versions(unsigned node, const repair::KeyName& name) {
    std::set<std::string> all;
    with_key(node, name, [&](storage::ShardStore& in, const object::Key& key) {
      if (in.find(key) == nullptr) return;
      const object::Object object = in.core().values().object_of(in.find(key)->state());
      for (const object::Element& element : object.elements) {
        for (const object::Version& version : element.versions) {
          const auto* const actor = cluster_.node(node).identity().actors.actor(version.dot.actor);
          all.insert(fmt::format("{}@{:.4}:{}", element.id, object::node_id_text(actor->node),
                                 version.dot.n));
        }
      }
    });
    return fmt::format("{}", fmt::join(all, " "));
  }

  std::string crash_and_compare(unsigned node) {
    cluster_.crash(node);
    cluster_.start(node);
    const std::string has = versions(node, hash()), expected = versions(kReference, hash());
    if (has != expected) fail(fmt::format("it has [{}] instead of [{}]", has, expected));
    return violation_;
  }

  // Replica 0 gets all changes by pulling, and the others get them from it.
  std::string converge() {
    const std::array<std::pair<unsigned, unsigned>, 4> pulls{{{0, 1}, {0, 2}, {1, 0}, {2, 0}}};
    for (const auto& [to, from] : pulls) {
      wait_for_pulls();
      start_pull(to, from);
    }
    wait_for_pulls();
    for (const repair::KeyName& name : names_) {
      const std::string expected = versions(kReference, name);
      for (unsigned node = 0; node < kReplicas; ++node) {
        const std::string has = versions(node, name);
        if (has == expected) continue;
        fail(fmt::format("{} at node {} has [{}] instead of [{}]", name.name, node, has, expected));
      }
    }
    return violation_;
  }

  std::array<std::unique_ptr<Recorder>, kReplicas> recorders_;  // outlive the stores
  SimCluster cluster_;
  const std::unique_ptr<runtime::Random> random_;
  const bool large_;
  const std::string large_value_ = std::string(1500, 'v');
  unsigned tag_ = 0;
  uint16_t slot_ = 0;
  std::vector<repair::KeyName> names_;
  std::vector<Recorded> changes_;
  std::vector<std::pair<size_t, unsigned>> flying_;  // a change, and the replica that it is for
  unsigned pulls_ = 0;
  std::string violation_;
};

}  // namespace

std::string pull_at_random(uint64_t seed) { return PullHistory(seed).run_at_random(); }
std::string pull_ranges_at_random(uint64_t seed) {
  return PullHistory(seed, PullHistory::Hashes::large).run_at_random();
}
std::string add_field_during_transfer(uint64_t seed) {
  return PullHistory(seed, PullHistory::Hashes::large).add_field_during_transfer();
}
std::string remove_field_before_transfer(uint64_t seed) {
  return PullHistory(seed, PullHistory::Hashes::large).remove_field_before_transfer();
}
std::string crash_after_transfer(uint64_t seed) {
  return PullHistory(seed, PullHistory::Hashes::large).crash_after_transfer();
}
std::string crash_after_saved_transfer(uint64_t seed) {
  return PullHistory(seed, PullHistory::Hashes::large).crash_after_saved_transfer();
}
std::string add_field_during_pull(uint64_t seed) {
  return PullHistory(seed).add_field_during_pull();
}
std::string remove_field_before_it_arrives(uint64_t seed) {
  return PullHistory(seed).remove_field_before_it_arrives();
}
std::string miss_reset_of_field(uint64_t seed) { return PullHistory(seed).miss_reset_of_field(); }

}  // namespace quorate::sim
