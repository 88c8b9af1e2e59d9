// Compressor: compresses values for all shards of a node, on a thread of its own, and keeps the
// node's dictionaries as long as a value needs them.
//
// A sweep finds the dictionaries that may go, at the start, after a flush and once an hour:
//
//     every dictionary is unneeded, until a value is compressed with it
//     every shard takes a checkpoint    // now each compressed value in memory has its row
//     read rows, until each dictionary was met
//     remove those that are still unneeded
//
// Thread: any. Call stop(), end its thread, then the checkpoint thread, then the compressor. See
// docs/internals/compression.md.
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
#include "quorate/storage/lmdb/row_store.h"

namespace quorate::storage {

class DictionaryTrainer;

// Values on their way to the compressor and back.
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
  std::shared_ptr<const DictionarySet> dictionaries;  // with those that `output` needs
};

class Compressor {
 public:
  // Reads the dictionaries. All three outlive it.
  static runtime::Result<std::unique_ptr<Compressor>> open(RowStore& rows,
                                                           runtime::Executor& thread,
                                                           runtime::Executor& checkpoint_thread);
  Compressor(RowStore& rows, runtime::Executor& thread, runtime::Executor& checkpoint_thread);
  ~Compressor();

  // The functions are called on its loop.
  struct Shard {
    runtime::Executor* loop = nullptr;
    std::function<void(std::function<void()> done)> checkpoint;
    std::function<void(std::shared_ptr<const DictionarySet>)> use_dictionaries;
  };
  // One of so many shards has recovered.
  void join(Shard shard, unsigned shards);
  // REQUIRES: `done` puts the values into the shard's table before it returns, or never.
  void compress(CompressionBatch batch, runtime::Executor& reply_to,
                std::move_only_function<void(const CompressionBatch&)> done);
  // Keys of the database were flushed. Its dictionaries hold pieces of them: they are used no more.
  void flushed(uint16_t db);
  // Gives up a sweep, which the end of the thread would wait for.
  void stop() { stopped_ = true; }
  Dictionaries& dictionaries() { return dictionaries_; }

 private:
  void compress(CompressionBatch& batch);
  void begin_sweep();
  void sweep_rows(RowKey from);
  void end_sweep();

  RowStore& rows_;
  runtime::Executor& thread_;
  runtime::Executor& checkpoint_thread_;
  Dictionaries dictionaries_;
  std::atomic<bool> stopped_ = false;
  // What follows belongs to its thread.
  std::unique_ptr<DictionaryTrainer> trainer_;
  std::vector<Shard> shards_;
  bool all_joined_ = false, sweeping_ = false, sweep_again_ = false;
  size_t checkpoints_missing_ = 0;
  std::set<Dictionary::Id> unneeded_;  // as far as the sweep knows
  uint64_t next_sweep_us_ = 0;         // 0: an hour after the next batch
};

}  // namespace quorate::storage
