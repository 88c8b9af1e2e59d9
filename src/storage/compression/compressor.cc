#include "quorate/storage/compression/compressor.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "quorate/runtime/log.h"
#include "quorate/runtime/process.h"
#include "quorate/storage/value/entry_codec.h"

#include "storage/compression/dictionary_trainer.h"

namespace quorate::storage {
namespace {

constexpr uint64_t kSweepEveryUs = 3'600'000'000;
// The sweep reads this many rows per transaction. In between, values are compressed and LMDB can
// reuse old pages.
constexpr size_t kRowsPerTransaction = 1024;

}  // namespace

runtime::Result<std::unique_ptr<Compressor>> Compressor::open(
    RowStore& rows, runtime::Executor& thread, runtime::Executor& checkpoint_thread) {
  auto compressor = std::make_unique<Compressor>(rows, thread, checkpoint_thread);
  if (auto loaded = compressor->dictionaries_.load(rows); !loaded) {
    return std::unexpected(loaded.error());
  }
  compressor->trainer_ = std::make_unique<DictionaryTrainer>(compressor->dictionaries_);
  return compressor;
}

Compressor::Compressor(RowStore& rows, runtime::Executor& thread,
                       runtime::Executor& checkpoint_thread)
    : rows_(rows), thread_(thread), checkpoint_thread_(checkpoint_thread) {}

Compressor::~Compressor() = default;

void Compressor::join(Shard shard, unsigned shards) {
  thread_.post([this, shard = std::move(shard), shards]() mutable {
    shards_.push_back(std::move(shard));
    all_joined_ = shards_.size() == shards;
    begin_sweep();
  });
}

void Compressor::compress(CompressionBatch batch, runtime::Executor& reply_to,
                          std::move_only_function<void(const CompressionBatch&)> done) {
  thread_.post([this, batch = std::move(batch), &reply_to, done = std::move(done)]() mutable {
    compress(batch);
    const uint64_t now_us = batch.now_us;
    reply_to.post([batch = std::move(batch), done = std::move(done)]() mutable { done(batch); });
    if (next_sweep_us_ == 0) next_sweep_us_ = now_us + kSweepEveryUs;
    if (now_us >= next_sweep_us_) begin_sweep();
  });
}

// Trains on all values first, so that even a family's first values are compressed with its
// dictionary.
void Compressor::compress(CompressionBatch& batch) {
  trainer_->set_patterns(batch.patterns);
  std::vector<std::optional<Family>> families;  // none if the key may use no dictionary
  families.reserve(batch.values.size());
  for (const CompressionBatch::Value& value : batch.values) {
    const std::string_view key = batch.key(value);
    std::optional<Family>& family = families.emplace_back();
    auto patterns = batch.patterns->covering(key);
    if (!patterns) continue;
    family = Family{value.row.db, value.form, prefix_of(key), *std::move(patterns)};
    trainer_->learn(*family, key, batch.plain(value));
  }
  runtime::PeriodicYield gives_way;
  for (size_t i = 0; i < batch.values.size(); ++i) {
    CompressionBatch::Value& value = batch.values[i];
    value.payload_offset = batch.output.size();
    if (const std::optional<Family>& family = families[i]) {
      unneeded_.erase(trainer_->compress(*family, batch.plain(value), batch.output));
    } else {
      ValueEncoder().encode(value.form, batch.plain(value), batch.output);
    }
    value.payload_bytes = batch.output.size() - value.payload_offset;
    gives_way.piece_done();
  }
  batch.dictionaries = dictionaries_.all();
}

void Compressor::flushed(uint16_t db) {
  thread_.post([this, db] {
    trainer_->forget_database(db);
    const auto all = dictionaries_.all();
    const auto is_of_database = [db](const auto& item) { return item.second->family.db == db; };
    if (std::ranges::any_of(all->by_id, is_of_database)) begin_sweep();
  });
}

void Compressor::sweep() {
  thread_.post([this] { begin_sweep(); });
}

// Values that were compressed earlier are in the shard's table before it lists its dictionaries,
// because this thread posts both tasks in that order.
void Compressor::begin_sweep() {
  next_sweep_us_ = 0;
  sweep_again_ = sweeping_;
  if (sweeping_ || !all_joined_) return;
  const auto all = dictionaries_.all();
  if (all->by_id.empty()) return;
  sweeping_ = true;
  for (const auto& [id, dictionary] : all->by_id) unneeded_.insert(id);
  shards_missing_ = shards_.size();
  for (const Shard& shard : shards_) {
    shard.loop->post([this, list_used = shard.list_used] {
      list_used([this](std::vector<Dictionary::Id> used) {
        thread_.post([this, used = std::move(used)] {
          for (const Dictionary::Id id : used) unneeded_.erase(id);
          if (--shards_missing_ == 0) checkpoint_shards();
        });
      });
    });
  }
}

// From now on an entry can get a marked dictionary only from a row, which the scan will find.
void Compressor::checkpoint_shards() {
  if (unneeded_.empty()) return end_sweep();
  shards_missing_ = shards_.size();
  for (const Shard& shard : shards_) {
    shard.loop->post([this, checkpoint = shard.checkpoint] {
      checkpoint([this] {
        thread_.post([this] {
          if (--shards_missing_ == 0) sweep_rows({});
        });
      });
    });
  }
}

void Compressor::sweep_rows(RowKey from) {
  if (stopped_) return;
  size_t rows = 0;
  bool readable = true;
  const auto note_needed = [this](const RowEntry& of) {
    if (!of.state.compressed) return;
    unneeded_.erase(CompressedValue::parse(of.state.form, of.state.payload)->dictionary);
  };
  const auto visit = [&](const RowStore::Row& row) {
    if (row.key.slot >= object::kSlots) return false;  // segments are not compressed
    from = row.key;
    if (++rows > kRowsPerTransaction) return false;
    readable = !row.damaged && visit_row(row.value, note_needed);
    return readable && !unneeded_.empty();
  };
  if (auto reading = rows_.begin_read(); !reading || !(*reading)->scan(from, visit)) {
    readable = false;
  }
  // An unreadable row's value may be in memory and need any dictionary.
  if (!readable) unneeded_.clear();
  if (unneeded_.empty() || rows <= kRowsPerTransaction) return end_sweep();
  thread_.post([this, from] { sweep_rows(from); });
}

void Compressor::end_sweep() {
  for (const Dictionary::Id id : unneeded_) {
    trainer_->forget_dictionary(id);
    dictionaries_.remove(id);
  }
  if (!std::exchange(unneeded_, {}).empty()) {
    for (const Shard& shard : shards_) {
      shard.loop->post([use = shard.use_dictionaries, all = dictionaries_.all()] { use(all); });
    }
    checkpoint_thread_.post([this] {
      if (auto saved = dictionaries_.save(rows_); !saved) {
        spdlog::warn("Cannot remove unused dictionaries before the next checkpoint: {}",
                     saved.error().message);
      }
    });
  }
  sweeping_ = false;
  if (sweep_again_) begin_sweep();
}

}  // namespace quorate::storage
