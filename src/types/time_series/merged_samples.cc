#include "quorate/types/time_series/merged_samples.h"

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/session/internal/local_client.h"
#include "quorate/session/session_table.h"

#include "types/time_series/links.h"

namespace quorate::redis {

struct MergedSamples::Work {
  using Source = std::pair<uint16_t, std::string>;  // the database that clients see, and the name

  void add(const Source& source, series::TimeRange range) {
    series::TimeRange& all = ranges.try_emplace(source, range).first->second;
    all = {std::min(all.from, range.from), std::max(all.to, range.to)};
  }

  std::map<Source, series::TimeRange> ranges;
  bool has_client = false;
};

// Sends one request for each source at a time. What fails waits for the next client.
class MergedSamples::Client final : public LocalClient {
 public:
  Client(runtime::Loop& loop, std::shared_ptr<Work> work)
      : LocalClient(loop, "compaction:0"),
        work_(std::move(work)),
        ranges_(std::exchange(work_->ranges, {})),
        replying_(ranges_.end()) {}

 private:
  void make_requests() override {
    if (unanswered() != 0) return;
    if (ranges_.empty()) return close();
    for (const auto& [source, range] : ranges_) {
      request({"SELECT", std::to_string(source.first)});
      request({"DYN.COMPACT", source.second, std::to_string(range.from), std::to_string(range.to)});
    }
    replying_ = ranges_.begin();
  }

  void replied(std::string_view reply) override {
    is_selecting_ = !is_selecting_;
    if (is_selecting_) return;
    if (reply.starts_with(':')) {
      (replying_++)->second.from = ReplyReader(reply).number(':');
      return;
    }
    if (is_error(reply)) work_->add(replying_->first, replying_->second);
    replying_ = ranges_.erase(replying_);
  }

  void closed() override {
    for (const auto& [source, range] : ranges_) work_->add(source, range);
    work_->has_client = false;
  }

  const std::shared_ptr<Work> work_;
  std::map<Work::Source, series::TimeRange> ranges_;
  std::map<Work::Source, series::TimeRange>::iterator replying_;
  bool is_selecting_ = false;  // The last reply was that of a SELECT.
};

MergedSamples::MergedSamples(ShardEnv& env, SessionTable& sessions)
    : env_(env), sessions_(sessions), work_(std::make_shared<Work>()) {
  env_.store().subscribe(storage::StoreEvent::merge, *this);
}

MergedSamples::~MergedSamples() { env_.store().unsubscribe(storage::StoreEvent::merge, *this); }

void MergedSamples::will_apply(const object::Change& change) {
  using series::SeriesRef;
  const bool is_part = change.element.starts_with(static_cast<char>(SeriesRef::kType));
  const bool may_have_parts = change.element.empty() && !object::is_simple(change.kind);
  if (!is_part && (!may_have_parts || object::is_flush(change.kind))) [[likely]]
    return;
  const coordinator::ShardCluster& cluster = *env_.shard_cluster();
  if (!cluster.view()->self_leads(change.slot)) return;
  const auto chunk = is_part ? series::Chunk::named(change.element.substr(1)) : std::nullopt;
  if (is_part && !chunk) return;
  const auto key = object::Key::in_slot(change.slot, change.key, change.db, env_.hash_seed());
  // The leader also merges its own transactions, and the strict changes that it fetches before a
  // slot is settled. Those are not concurrent with anything.
  if (change.dot.actor == env_.store().shape().actor) return;
  if (!cluster.settled().settled(change.slot) && !cluster.may_conflict({&key, 1}, {})) return;
  storage::Entry* const entry = env_.store().find(key);
  std::optional<SeriesRef> source =
      series::series_at(env_.scheduler().keys(), {key, entry, storage::is_visible(entry)});
  if (!source || source->root().rules.empty()) return;
  series::TimeRange range = chunk ? chunk->span : series::TimeRange();
  if (change.kind == object::ChangeKind::trim) range.to = series::kTimeMax;
  work_->add({env_.databases().shown(change.db), std::string(change.key)}, range);
}

void MergedSamples::recompute() {
  if (work_->ranges.empty() || std::exchange(work_->has_client, true)) return;
  sessions_.open_internal(std::make_unique<Client>(env_.loop(), work_));
}

}  // namespace quorate::redis
