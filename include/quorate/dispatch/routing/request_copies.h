// RequestCopies stores requests so that they outlive the input from which they were parsed. It
// needs only a few allocations for all of them.
//
// The requests are stored in their encoding for other nodes (request_codec.h), so sending or
// receiving them needs no second copy. Collect them with add(), or with store_encoded() and
// add_stored(); then call seal(), and read them with request(i). Thread: one at a time.
#pragma once

#include <algorithm>
#include <memory>
#include <ranges>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/dispatch/routing/request_codec.h"
#include "quorate/engine/database_move.h"
#include "quorate/engine/request.h"
#include "quorate/object/codec.h"
#include "quorate/object/key.h"

namespace quorate::redis {

class RequestCopies {
 public:
  RequestCopies() = default;
  // Makes a sealed copy of one request.
  explicit RequestCopies(const Request& request) {
    add(request);
    seal();
  }

  void add(const Request& request) {
    make_room(request_bytes_max(request));
    object::PlaceWriter writer(bytes_.get() + size_);
    encode_request_head(request, writer);
    const size_t first_arg = args_.size();
    for (const std::string_view arg : request.args) {
      writer.varint(arg.size());
      args_.emplace_back(writer.end(), arg.size());
      writer.raw(arg);
    }
    size_ = static_cast<size_t>(writer.end() - bytes_.get());
    add_item(request, first_arg);
  }

  // Allocates for `requests` requests with one key and few arguments each, and `bytes` in all.
  void reserve(size_t requests, size_t bytes) {
    items_.reserve(requests);
    keys_.reserve(requests);
    args_.reserve(requests * 3);
    make_room(bytes);
  }

  // Appends encoded requests. The result views the copy, and is valid until more is appended.
  std::string_view store_encoded(std::string_view encoded) {
    make_room(encoded.size());
    object::PlaceWriter(bytes_.get() + size_).raw(encoded);
    size_ += encoded.size();
    return this->encoded().substr(size_ - encoded.size());
  }
  // Adds a request without copying it. REQUIRES: its arguments view the result of store_encoded().
  void add_stored(const Request& request) {
    const size_t first_arg = args_.size();
    args_.insert(args_.end(), request.args.begin(), request.args.end());
    add_item(request, first_arg);
  }

  // Removes all but the first `size` requests. REQUIRES: encoded() is not sent afterwards.
  void truncate(size_t size) { items_.resize(size); }

  // Makes request() valid. Nothing may be added afterwards.
  void seal() {
    for (Item& item : items_) {
      item.request.args = {args_.data() + item.first_arg, item.request.args.size()};
      item.request.keys = {keys_.data() + item.first_key, item.request.keys.size()};
    }
  }

  // Moves the requests to their new databases after SWAPDB. REQUIRES: encoded() is not used
  // afterwards.
  void follow(const DatabaseMove& move) {
    for (Item& item : items_) item.request.db = move(item.request.db);
    for (object::Key& key : keys_) key = move(key);
  }
  // Computes the slots of the keys again, after a change of the colocation rules.
  void follow_rules(const KeyPlacement& placement) {
    for (object::Key& key : keys_) key = placement.key(key.name, key.db);
  }

  size_t size() const { return items_.size(); }
  size_t memory_bytes() const {
    return size_ + args_.size() * sizeof(std::string_view) + keys_.size() * sizeof(object::Key) +
           items_.size() * sizeof(Item);
  }
  std::string_view encoded() const { return {bytes_.get(), size_}; }
  const Request& request(size_t i) const { return items_[i].request; }
  auto requests() const { return items_ | std::views::transform(&Item::request); }

 private:
  struct Item {
    Request request;
    size_t first_arg = 0, first_key = 0;
  };
  // The initial capacity, which saves a short pipeline most of its allocations.
  static constexpr size_t kRequests = 8;
  static constexpr size_t kBytes = kRequests * 128;

  void add_item(const Request& request, size_t first_arg) {
    if (items_.empty()) {
      items_.reserve(kRequests);
      keys_.reserve(kRequests);
    }
    items_.push_back({request, first_arg, keys_.size()});
    size_t arg = 0;
    for (const object::Key& key : request.keys) {
      // Find the argument that has the key's name. Keys are mostly in the order of the arguments.
      while (request.args[arg].data() != key.name.data() && request.args[arg] != key.name) {
        arg = arg + 1 == request.args.size() ? 0 : arg + 1;
      }
      keys_.push_back(key);
      keys_.back().name = args_[first_arg + arg];
    }
  }

  void make_room(size_t bytes) {
    if (capacity_ - size_ >= bytes) return;
    if (args_.empty()) args_.reserve(kRequests * 3);
    const size_t capacity = std::max({kBytes, 2 * capacity_, size_ + bytes});
    auto grown = std::make_unique_for_overwrite<char[]>(capacity);
    object::PlaceWriter(grown.get()).raw(encoded());
    for (std::string_view& arg : args_) move(arg, grown.get());
    for (object::Key& key : keys_) move(key.name, grown.get());
    bytes_ = std::move(grown);
    capacity_ = capacity;
  }
  void move(std::string_view& view, const char* to) const {
    view = {to + (view.data() - bytes_.get()), view.size()};
  }

  std::unique_ptr<char[]> bytes_;
  size_t size_ = 0, capacity_ = 0;
  std::vector<std::string_view> args_;  // these view bytes_, as do the names of the keys
  std::vector<object::Key> keys_;
  std::vector<Item> items_;
};

}  // namespace quorate::redis
