// TurnInput collects the requests that the connections of a shard read in one turn (pass of the
// event loop), and runs them together.
//
// Each read is parsed at once, and the hash table cells of its keys are prefetched. The requests
// run when the turn ends or the batch is full. So the cache misses of many connections with one
// request each overlap, just like those of one pipeline. The requests of one connection keep their
// order, and connections run in the order of their reads.
//
// Thread: the shard's. A session that closes must call run() first if it has read in this turn,
// because TurnInput points to it. See ARCHITECTURE.md.
#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "quorate/engine/request_batch.h"
#include "quorate/storage/store/element_prefetch.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::redis {

class TurnInput {
 public:
  // A connection that reads into read_space().
  class Reader {
   public:
    virtual ~Reader() = default;
    // Parses the complete requests into the batch and prefetches their keys. It stops behind a
    // request that may change how the next ones are parsed. Returns the number of bytes parsed.
    virtual size_t parse_requests(std::string_view input, RequestBatch& batch) = 0;
    // Runs the items [first, end) of the batch, which were parsed from the first `parsed` bytes of
    // an input. Returns how many of those bytes are consumed.
    virtual size_t run_requests(const RequestBatch& batch, size_t first, size_t end,
                                size_t parsed) = 0;
    // Runs as much as possible of the rest of a read, and keeps the remainder.
    virtual void finish_read(std::string_view input) = 0;
  };

  explicit TurnInput(const storage::ShardStore& store);

  // Returns the buffer for the next read.
  std::span<char> read_space();
  // Parses the bytes that were read to the start of read_space().
  void add(Reader& reader, size_t bytes);
  // Runs all collected requests, and returns the rest of each read to its reader.
  void run();

  // Runs the collected requests, and returns the emptied batch. A session uses that batch to parse
  // input from its own buffer.
  RequestBatch& batch();
  // Prefetches into the CPU cache the stored entries of the batch's keys, and then the elements
  // that the requests name, such as hash fields. Parsing has prefetched the hash table cells.
  void prefetch_entries();

 private:
  struct Part {
    Reader* reader;
    std::string_view input;
    size_t first_item, end_item;
    size_t parsed, done;  // bytes of the input
  };

  const storage::ShardStore& store_;
  std::vector<char> space_;
  size_t used_ = 0;
  RequestBatch batch_;
  storage::ElementPrefetch elements_;
  std::vector<Part> parts_;
  bool running_ = false;
};

}  // namespace quorate::redis
