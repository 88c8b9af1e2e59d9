// RequestBatch is a list of parsed requests whose keys are already hashed. It views their
// arguments, and keeps its memory when it is cleared.
//
// Thread: the shard's.
#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "quorate/object/key.h"
#include "quorate/protocol/table/command.h"

namespace quorate::redis {

class RequestBatch {
 public:
  struct Item {
    const CommandSpec* spec;
    size_t first_arg, args, first_key, keys;
    size_t input_end;  // the offset of the request's end in its session's input
    bool bad_keys;     // The keys cannot be determined from the arguments.
    bool prefetched;   // It may run on this shard now, and its keys are being prefetched.
  };

  void clear() {
    items_.clear();
    args_.clear();
    keys_.clear();
  }
  size_t size() const { return items_.size(); }
  bool full() const { return items_.size() >= kRequestsMax; }
  const Item& item(size_t i) const { return items_[i]; }

  // `name` replaces the first argument.
  Item& add(const CommandSpec* spec, std::string_view name, Args args, size_t input_end) {
    items_.push_back({spec, args_.size(), args.size(), keys_.size(), 0, input_end, false, false});
    args_.insert(args_.end(), args.begin(), args.end());
    args_[items_.back().first_arg] = name;
    return items_.back();
  }
  void add_key(Item& item, const object::Key& key) {
    keys_.push_back(key);
    ++item.keys;
  }
  const std::vector<object::Key>& keys() const { return keys_; }
  Args args(const Item& item) const { return {args_.data() + item.first_arg, item.args}; }
  std::span<const object::Key> keys(const Item& item) const {
    return {keys_.data() + item.first_key, item.keys};
  }
  // Returns the index behind the last of the items [first, end) that may write, or `first`. A
  // request without keys counts, because it may be a MULTI.
  size_t end_of_writes(size_t first, size_t end) const {
    while (end > first && items_[end - 1].keys != 0 && !items_[end - 1].spec->may_write()) --end;
    return end;
  }

 private:
  // What a batch prefetches must fit into the core's own caches.
  static constexpr size_t kRequestsMax = 128;

  std::vector<Item> items_;
  std::vector<std::string_view> args_;
  std::vector<object::Key> keys_;
};

}  // namespace quorate::redis
