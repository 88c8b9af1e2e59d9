// quorate-server --compare: see quorate/tools/import/import_tool.h.
//
// While the source is written to, its replica is always a little behind. So a key is equal as soon
// as the target has a value that the source was seen to have during the comparison. Any other key
// is a suspect, and is read again once the target has had time to catch up. A suspect that changes
// is sampled for some seconds. No key passes without having been seen equal.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <fmt/format.h>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "quorate/psync/remote/reply_parts.h"
#include "quorate/tools/import/import_tool.h"

#include "tools/import/findings.h"
#include "tools/import/key_pages.h"
#include "tools/import/libraries.h"
#include "tools/import/remote_values.h"
#include "tools/import/search_indexes.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kRecheckDelayUs = 2'000'000;
constexpr uint64_t kSamplingUs = 5'000'000, kSamplingPauseUs = 1000;
constexpr size_t kSuspectsMax = 1'000'000;

// What a server had under a key at one moment.
struct KeySample {
  uint64_t digest = 0;  // 0: there is no such key
  uint64_t expiry_ms = 0;
  std::string error = {};  // Why it could not be read. Such a sample equals no other.

  bool equals(const KeySample& other) const {
    return error.empty() && other.error.empty() && digest == other.digest &&
           is_same_expiry(expiry_ms, other.expiry_ms);
  }
};

// A key that has not been seen equal yet.
class Suspect {
 public:
  explicit Suspect(KeySample target) : first_target_(std::move(target)) {}

  // The source was read before and after the target. Returns whether the key is now seen equal.
  bool observe(const KeySample& before, const KeySample& target, const KeySample& after) {
    for (const KeySample* const source : {&before, &after}) {
      const bool is_new = sources_.empty() || !sources_.back().equals(*source);
      if (is_new && source->error.empty()) sources_.push_back(*source);
    }
    target_changed_ = target_changed_ || !target.equals(first_target_);
    error_ = after.error.empty() ? target.error : after.error;
    return std::ranges::any_of(sources_, [&](const KeySample& of) { return of.equals(target); });
  }

  const std::string& error() const { return error_; }
  bool is_changing() const { return error_.empty() && (sources_.size() > 1 || target_changed_); }
  bool changes_on_both() const { return sources_.size() > 1 && target_changed_; }

 private:
  std::vector<KeySample> sources_;
  KeySample first_target_;
  bool target_changed_ = false;
  std::string error_;
};

runtime::Result<std::vector<KeySample>> read_samples(const TypeTable& types, Worker& worker,
                                                     RemoteServer& server, const KeyPage& page) {
  auto values = read_values(types, worker, server, page.db, page.keys);
  if (!values) return std::unexpected(values.error());
  std::vector<KeySample> samples;
  samples.reserve(values->size());
  for (CopiedValue& value : *values) {
    KeySample sample{.expiry_ms = value.expiry_ms, .error = std::move(value.error)};
    if (!value.payload.empty()) {
      sample.digest = digest_of_payload(types, value.payload).value_or(0);
      if (sample.digest == 0) sample.error = "its value is malformed";
    }
    if (!sample.error.empty()) sample.error = server.url().address() + ": " + sample.error;
    samples.push_back(std::move(sample));
  }
  return samples;
}

class Comparison {
 public:
  explicit Comparison(const ImportJob& copying) : copying_(copying) {}

  runtime::Status run(Worker& worker) {
    const auto both = read_topologies(worker, copying_);
    if (!both) return std::unexpected(both.error());
    for (const Side side : {Side::source, Side::target}) {
      auto status = for_each_page(worker, copying_, *both, side,
                                  std::bind_front(&Comparison::compare, this, side));
      if (!status) return status;
    }
    copying_.say(
        fmt::format("{} keys compared, {} to be looked at again", compared_, suspects_.size()));
    if (auto status = examine_suspects(worker, *both); !status) return status;
    for (const auto& [key, suspect] : suspects_) judge(name_of_key(key.first, key.second), suspect);
    if (copying_.pattern.empty()) compare_libraries(worker, *both);
    if (copying_.pattern.empty() && copying_.source.url.db.value_or(0) == 0)
      compare_indexes(worker, *both);
    return conclude(copying_, {&different_, &not_compared_, &libraries_, &indexes_});
  }

 private:
  // Of the target's keys, only those that the source lacks remain to be compared.
  runtime::Status compare(Side side, Worker& worker, Servers& servers, const KeyPage& page) {
    if (side == Side::source) {
      compared_ += page.keys.size();
      return compare_page(worker, servers, page);
    }
    CommandPipeline pipeline;
    for (const std::string& key : page.keys) pipeline.add({"PTTL", key});
    const auto replies = servers.source.execute(worker, page.db, pipeline);
    if (!replies) return std::unexpected(replies.error());
    KeyPage alone{.db = page.db};
    for (size_t i = 0; i < page.keys.size(); ++i) {
      if (integer_in_reply((*replies)->each[i]).value_or(-2) == -2)
        alone.keys.push_back(page.keys[i]);
    }
    return alone.keys.empty() ? runtime::Status() : compare_page(worker, servers, alone);
  }

  runtime::Status compare_page(Worker& worker, Servers& servers, const KeyPage& page) {
    const auto before = read_samples(copying_.types, worker, servers.source, page);
    if (!before) return std::unexpected(before.error());
    const auto target = read_samples(copying_.types, worker, servers.target, page);
    if (!target) return std::unexpected(target.error());
    KeyPage unequal{.db = page.db};
    std::vector<size_t> places;
    for (size_t i = 0; i < page.keys.size(); ++i) {
      if (!(*before)[i].equals((*target)[i])) {
        unequal.keys.push_back(page.keys[i]);
        places.push_back(i);
      } else if (!suspects_.empty()) {
        suspects_.erase({page.db, page.keys[i]});
      }
    }
    if (places.empty()) return {};
    const auto after = read_samples(copying_.types, worker, servers.source, unequal);
    if (!after) return std::unexpected(after.error());
    for (size_t i = 0; i < places.size(); ++i) {
      const size_t at = places[i];
      const auto suspect = suspects_.try_emplace({page.db, page.keys[at]}, (*target)[at]).first;
      if (suspect->second.observe((*before)[at], (*target)[at], (*after)[i])) {
        suspects_.erase(suspect);
      }
    }
    if (suspects_.size() <= kSuspectsMax) return {};
    return runtime::fail(fmt::format("more than {} keys differ", kSuspectsMax));
  }

  runtime::Status examine_suspects(Worker& worker, const Topologies& both) {
    if (suspects_.empty()) return {};
    worker.sleep(kRecheckDelayUs);
    Servers servers(both);
    const VisitPage visit = std::bind_front(&Comparison::compare_page, this);
    uint64_t deadline_us = 0;  // It is set after the first round, which reads all suspects.
    for (;;) {
      const std::vector<KeyPage> pages = pages_of_suspects(deadline_us != 0);
      if (pages.empty()) return {};
      uint64_t keys = 0;
      for (const KeyPage& page : pages) {
        keys += page.keys.size();
        if (auto status = visit_parts(worker, servers, page, visit); !status) return status;
      }
      const uint64_t now_us = worker.loop().clock().monotonic_us();
      if (deadline_us == 0) {
        deadline_us = now_us + kSamplingUs;
        continue;
      }
      const uint64_t pause_us = keys * 1'000'000 / copying_.keys_per_second + kSamplingPauseUs;
      if (now_us + pause_us >= deadline_us) return {};
      worker.sleep(pause_us);
    }
  }

  std::vector<KeyPage> pages_of_suspects(bool only_changing) const {
    constexpr size_t kPageKeys = 512;
    std::vector<KeyPage> pages;
    for (const auto& [key, suspect] : suspects_) {
      if (only_changing && !suspect.is_changing()) continue;
      if (pages.empty() || pages.back().db != key.first || pages.back().keys.size() == kPageKeys) {
        pages.push_back({.db = key.first});
      }
      pages.back().keys.push_back(key.second);
    }
    return pages;
  }

  void judge(const std::string& name, const Suspect& suspect) {
    if (!suspect.error().empty()) {
      not_compared_.add(fmt::format("Not compared: {}: {}", name, suspect.error()));
    } else if (suspect.changes_on_both()) {
      not_compared_.add(
          fmt::format("Not compared: {}: it changes on both servers and was never equal", name));
    } else {
      different_.add("Differs: " + name);
    }
  }

  // Libraries belong to no database. If only one database is compared, the target may have more.
  void compare_libraries(Worker& worker, const Topologies& both) {
    const auto source = read_libraries(worker, both.source);
    const auto target = read_libraries(worker, both.target);
    if (!source || !target) {
      return libraries_.add("Not compared: the functions: " +
                            (source ? target : source).error().message);
    }
    const auto differs = [this](const std::string& name) {
      libraries_.add("Differs: the function library " + redis::quoted(name));
    };
    for (const auto& [name, code] : *source) {
      const auto there = target->find(name);
      if (there == target->end() || there->second != code) differs(name);
    }
    for (const auto& [name, code] : *target) {
      if (!copying_.source.url.db && !source->contains(name)) differs(name);
    }
  }

  // Any node of a cluster has all definitions.
  void compare_indexes(Worker& worker, const Topologies& both) {
    Servers servers(both, both.source.nodes[0], both.target.nodes[0]);
    const auto source = read_indexes(worker, servers.source);
    const auto target = read_indexes(worker, servers.target);
    if (!source || !target) {
      return indexes_.add("Not compared: the search indexes: " +
                          (source ? target : source).error().message);
    }
    const auto differs = [this](const RemoteIndex& index) {
      indexes_.add("Differs: the search index " + redis::quoted(index.name()));
    };
    for (const RemoteIndex& index : *source) {
      const auto there = std::ranges::find(*target, index.name(), &RemoteIndex::name);
      if (there == target->end() || there->outline != index.outline ||
          there->synonyms != index.synonyms)
        differs(index);
    }
    for (const RemoteIndex& index : *target) {
      if (!std::ranges::contains(*source, index.name(), &RemoteIndex::name)) differs(index);
    }
  }

  const ImportJob copying_;
  std::map<std::pair<unsigned, std::string>, Suspect> suspects_;  // by database and name
  uint64_t compared_ = 0;
  Findings different_{"keys differ"};
  Findings not_compared_{"keys could not be compared"};
  Findings libraries_{"function libraries differ or could not be compared"};
  Findings indexes_{"search indexes differ or could not be compared"};
};

}  // namespace

void compare_keys(const ImportJob& copying, ImportDone done) {
  run_job(std::make_shared<Comparison>(copying), copying.loop, std::move(done));
}

}  // namespace quorate::redis
