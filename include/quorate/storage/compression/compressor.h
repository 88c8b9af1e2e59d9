// The Compressor compresses values for all shards of a node on its own thread. It keeps each of the
// node's dictionaries for as long as a value needs it.
//
// A mark-and-sweep pass finds unused dictionaries at startup, after a flush, when a shard's last
// entry with some dictionary has gone, and once an hour:
//
//     mark every dictionary as unneeded; compressing a value with it clears the mark
//     ask every shard which dictionaries its entries use, and clear their marks
//     checkpoint every shard, so that the rows of removed and recompressed values are gone
//     scan the rows and clear the mark of each dictionary used, until no mark is left
//     remove the dictionaries that are still marked
//
// Thread: any. To shut down, call stop(), join the compressor's thread, join the checkpoint thread,
// and then destroy the compressor. See docs/internals/compression.md.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/runtime/error.h"
#include "quorate/runtime/executor.h"
#include "quorate/storage/compression/dictionaries.h"
#include "quorate/storage/compression/key_patterns.h"
#include "quorate/storage/lmdb/row_store.h"

namespace quorate::storage {

class DictionaryTrainer;

// A batch of values that a shard sends to the compressor, and receives back compressed.
struct CompressionBatch {
  struct Value {
    RowKey row;
    Form form = Form::raw;
    size_t offset = 0, key_bytes = 0, plain_bytes = 0;  // in `input`
    size_t payload_offset = 0, payload_bytes = 0;       // in `output`
  };
  std::string_view key(const Value& of) const { return {&input[of.offset], of.key_bytes}; }
  std::string_view plain(const Value& of) const {
    return {&input[of.offset + of.key_bytes], of.plain_bytes};
  }
  std::string_view payload(const Value& of) const {
    return {&output[of.payload_offset], of.payload_bytes};
  }

  std::vector<Value> values;
  std::string input, output;
  uint64_t now_us = 0;
  std::shared_ptr<const KeyPatterns> patterns;        // not null
  std::shared_ptr<const DictionarySet> dictionaries;  // includes all that `output` needs
};

class Compressor {
 public:
  // Loads the dictionaries. All three arguments must outlive the compressor.
  static runtime::Result<std::unique_ptr<Compressor>> open(RowStore& rows,
                                                           runtime::Executor& thread,
                                                           runtime::Executor& checkpoint_thread);
  Compressor(RowStore& rows, runtime::Executor& thread, runtime::Executor& checkpoint_thread);
  ~Compressor();

  // A shard's callbacks. They are called on its loop.
  struct Shard {
    runtime::Executor* loop = nullptr;
    // `done` receives the dictionaries that entries in memory use.
    std::function<void(std::function<void(std::vector<Dictionary::Id>)> done)> list_used;
    std::function<void(std::function<void()> done)> checkpoint;
    std::function<void(std::shared_ptr<const DictionarySet>)> use_dictionaries;
  };
  // Registers a shard that has finished recovery. `shards` is the total number of shards.
  void join(Shard shard, unsigned shards);
  // Calls `done` on `reply_to`. REQUIRES: `done` either puts the values into the shard's table
  // before it returns, or discards them.
  void compress(CompressionBatch batch, runtime::Executor& reply_to,
                std::move_only_function<void(const CompressionBatch&)> done);
  // Reports a flush of the database. Its dictionaries contain fragments of the flushed data, so
  // they are no longer used for new values.
  void flushed(uint16_t db);
  // Removes the dictionaries that neither entries nor rows need.
  void sweep();
  // Cancels a running sweep, which would delay joining the thread.
  void stop() { stopped_ = true; }
  Dictionaries& dictionaries() { return dictionaries_; }

 private:
  void compress(CompressionBatch& batch);
  void begin_sweep();
  void checkpoint_shards();
  void sweep_rows(RowKey from);
  void end_sweep();

  RowStore& rows_;
  runtime::Executor& thread_;
  runtime::Executor& checkpoint_thread_;
  Dictionaries dictionaries_;
  std::atomic<bool> stopped_ = false;
  // The remaining members belong to the compressor's thread.
  std::unique_ptr<DictionaryTrainer> trainer_;
  std::vector<Shard> shards_;
  bool all_joined_ = false, sweeping_ = false, sweep_again_ = false;
  size_t shards_missing_ = 0;          // in the present step of the sweep
  std::set<Dictionary::Id> unneeded_;  // dictionaries that the sweep has not yet seen in use
  uint64_t next_sweep_us_ = 0;         // 0 means an hour after the next batch
};

}  // namespace quorate::storage
