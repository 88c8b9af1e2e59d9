#include "scenarios/segment_history.h"

#include <algorithm>
#include <cstddef>
#include <deque>
#include <fmt/format.h>
#include <iterator>
#include <map>
#include <memory>
#include <ranges>
#include <utility>
#include <vector>

#include "simulator/driven_node.h"

namespace quorate::sim {
namespace {

using redis::Words;

class SegmentHistory {
 public:
  SegmentHistory(uint64_t seed, SegmentEvents& events)
      : node_(seed), random_(runtime::make_seeded_random(seed)), events_(events) {
    storage::StoreSettings& store = node_.options().store;
    store.large_collection_bytes = 8192 << seed % 3;
    store.checkpoint_batch_bytes = 8192;
    node_.options().compress_in_some(seed);
  }

  std::string run() {
    constexpr unsigned kSteps = 150;
    node_.start();
    for (unsigned step = 0; step < kSteps && violation_.empty(); ++step) {
      change();
      const uint64_t event = below(30);
      if (event < 6) node_.begin_checkpoint([] {});
      if (event < 2) cut_power();
      if (event == 6) node_.checkpoint();
      if (event >= 4 && event < 10) squeeze_memory();
    }
    compare();
    check_nothing_is_left();
    return violation_;
  }

 private:
  uint64_t below(uint64_t bound) { return random_->below(bound); }
  std::string next_value() { return std::to_string(++values_) + std::string(below(700), 'v'); }
  static std::string integer(size_t number) { return redis::integer(static_cast<int64_t>(number)); }
  template <class Texts>
  static std::string array_of(const Texts& texts) {
    std::string reply = fmt::format("*{}\r\n", std::ranges::distance(texts));
    for (const std::string& text : texts) reply += redis::bulk(text);
    return reply;
  }
  void expect(const Words& request, const std::string& expected) {
    const std::string reply = node_.run(0, request);
    if (reply == expected || !violation_.empty()) return;
    violation_ = fmt::format("{} {} returns {:.80} instead of {:.80}", request[0], request[1],
                             reply, expected);
  }

  void change() {
    const uint64_t what = below(100);
    if (what < 50) return change_list();
    if (what < 70) return change_stream();
    if (what < 99) return change_fields(what < 85 ? "hash" : "zset");
    node_.run(0, {"DEL", "list", "hash"});
    list_.clear();
    fields_["hash"].clear();
  }

  void change_list() {
    const uint64_t what = list_.size() < 30 ? 0 : below(14);
    const size_t index = list_.empty() ? 0 : below(list_.size());
    const auto at = list_.begin() + static_cast<ptrdiff_t>(index);
    if (what < 6) {
      Words push{what < 5 ? "RPUSH" : "LPUSH", "list"};
      for (uint64_t left = 1 + below(60); left > 0; --left) {
        push.push_back(next_value());
        what < 5 ? list_.push_back(push.back()) : list_.push_front(push.back());
      }
      expect(push, integer(list_.size()));
    } else if (what < 10) {
      std::vector<std::string> popped(1 + below(29));
      for (std::string& value : popped) {
        value = what < 9 ? list_.front() : list_.back();
        what < 9 ? list_.pop_front() : list_.pop_back();
      }
      expect({what < 9 ? "LPOP" : "RPOP", "list", std::to_string(popped.size())}, array_of(popped));
    } else if (what == 10) {
      *at = next_value();
      expect({"LSET", "list", std::to_string(index), *at}, std::string(redis::kOk));
    } else if (what == 11) {
      const Words request{"LINSERT", "list", "BEFORE", *at, next_value()};
      list_.insert(at, request.back());
      expect(request, integer(list_.size()));
    } else if (what == 12) {
      expect({"LREM", "list", "-1", *at}, integer(1));
      list_.erase(at);
    } else {
      expect({"LINDEX", "list", std::to_string(index)}, redis::bulk(*at));
    }
  }

  static std::string entry_id(uint64_t number) { return fmt::format("{}-0", number * 9000); }
  static std::string entry_reply(const std::pair<const uint64_t, std::string>& entry) {
    return "*2\r\n" + redis::bulk(entry_id(entry.first)) + array_of(Words{"f", entry.second});
  }
  void change_stream() {
    const uint64_t what = stream_.size() < 20 ? 0 : below(6);
    const auto at = stream_.lower_bound(below(values_ + 1));
    if (what < 3) {
      for (uint64_t left = 1 + below(25); left > 0; --left) {
        const std::string value = next_value();
        stream_[values_] = value;
        expect({"XADD", "stream", entry_id(values_), "f", value}, redis::bulk(entry_id(values_)));
      }
    } else if (what == 3) {
      const uint64_t trimmed = below(15);
      stream_.erase(stream_.begin(), std::next(stream_.begin(), static_cast<ptrdiff_t>(trimmed)));
      expect({"XTRIM", "stream", "MAXLEN", std::to_string(stream_.size())}, integer(trimmed));
    } else if (at != stream_.end() && what == 4) {
      expect({"XDEL", "stream", entry_id(at->first)}, integer(1));
      stream_.erase(at);
    } else if (at != stream_.end()) {
      expect({"XREVRANGE", "stream", entry_id(at->first), "-", "COUNT", "1"},
             "*1\r\n" + entry_reply(*at));
    }
  }

  // A few changes leave most segments clean, and many split them.
  void change_fields(const std::string& key) {
    std::map<std::string, std::string>& fields = fields_[key];
    const bool is_hash = key == "hash", removes = below(4) == 0;
    Words request{removes ? (is_hash ? "HDEL" : "ZREM") : (is_hash ? "HSET" : "ZADD"), key};
    const size_t before = fields.size();
    for (uint64_t left = below(2) == 0 ? 1 : 1 + below(80); left > 0; --left) {
      const std::string field = std::to_string(below(300)) + std::string(is_hash ? 0 : 200, 'm');
      if (removes) {
        fields.erase(field);
        request.push_back(field);
        continue;
      }
      const std::string& value = fields[field] =
          is_hash ? next_value() : std::to_string(below(999));
      request.insert(request.end(), {is_hash ? field : value, is_hash ? value : field});
    }
    expect(request, integer(std::max(before, fields.size()) - std::min(before, fields.size())));
  }

  // Some turns with so little memory that what can leave it does, but not the keys that are in use.
  void squeeze_memory() {
    node_.options().store.memory_bytes_max = node_.store().memory_bytes() * (6 + below(4)) / 10;
    node_.apply_options();
    for (uint64_t left = 1 + below(3); left > 0; --left) node_.run(0, {"LLEN", "list"});
    node_.options().store.memory_bytes_max = 0;
    node_.apply_options();
  }

  void cut_power() {
    // Most checkpoints end within the longer delay, so half of the cuts come sooner.
    const uint64_t delay_us = below(10'000);
    node_.pass(delay_us % 2 == 0 ? delay_us : delay_us / 10);
    events_.cuts_amid_checkpoint += node_.store().checkpoint_state().is_running ? 1 : 0;
    events_.segments_loaded += node_.store().statistics().segments_loaded;
    node_.lose_power();
    // With a limit, backlogs are loaded without their middles.
    node_.options().store.memory_bytes_max = below(2) * (1U << 20);
    node_.start();
    if (below(3) == 0) compare();
  }

  void compare() {
    expect({"LRANGE", "list", "0", "-1"}, array_of(list_));
    std::string entries = fmt::format("*{}\r\n", stream_.size());
    for (const auto& entry : stream_) entries += entry_reply(entry);
    expect({"XRANGE", "stream", "-", "+"}, entries);
    for (const auto& [key, fields] : fields_) {
      expect({key == "hash" ? "HLEN" : "ZCARD", key}, integer(fields.size()));
      if (fields.empty()) continue;
      Words request{key == "hash" ? "HMGET" : "ZMSCORE", key};
      std::ranges::copy(fields | std::views::keys, std::back_inserter(request));
      expect(request, array_of(fields | std::views::values));
    }
  }

  // Also of collections that a crash has left without a head.
  void check_nothing_is_left() {
    node_.run(0, {"DEL", "list", "stream", "hash", "zset"});
    node_.checkpoint();
    const uint64_t rows = node_.rows().statistics().rows;
    if (rows != 0 && violation_.empty()) violation_ = fmt::format("{} rows are left", rows);
    const uint64_t dirty = node_.store().core().counters().dirty_bytes();
    if (dirty != 0 && violation_.empty()) violation_ = fmt::format("{} bytes are dirty", dirty);
  }

  DrivenNode node_;
  const std::unique_ptr<runtime::Random> random_;
  SegmentEvents& events_;
  uint64_t values_ = 0;
  std::deque<std::string> list_;
  std::map<uint64_t, std::string> stream_;
  std::map<std::string, std::map<std::string, std::string>> fields_;  // by key
  std::string violation_;
};

}  // namespace

std::string cut_power_between_segments(uint64_t seed, SegmentEvents& events) {
  return SegmentHistory(seed, events).run();
}

std::string cut_power_between_segments(uint64_t seed) {
  SegmentEvents events;
  return cut_power_between_segments(seed, events);
}

}  // namespace quorate::sim
