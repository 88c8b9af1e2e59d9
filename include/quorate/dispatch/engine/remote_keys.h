// RemoteKeys: the keys of a command that live elsewhere than where it runs: on another shard, or on
// one of another node.
//
// A command that overwrites a key runs where that key lives, any other where the first key lives
// that it writes. While the operation holds the slots of all keys, it brings copies of the others.
// Of those that are written, but for a command that overwrites another, only the type comes. What
// is to be done to them is a request that the command's function leaves, and that runs where the
// key lives.
//
// A command that gives a value to another key (CommandSpec::gives_value) gets a large one in parts:
// it runs once for each. Thread: that of whoever works with it; the operation hands it on.
//
//   guests   = keys varint, for each 0 if it lives where the command runs, else how it is away,
//   where
//              the next part begins, sized, and its copy, sized
//   requests = whether the next part is wanted u8, then words varint, word sized …
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/coordinator/values/key_space.h"
#include "quorate/dispatch/engine/request.h"
#include "quorate/object/codec.h"
#include "quorate/object/key.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::redis {

class RemoteKeys {
 public:
  using Words = std::vector<std::string>;

  // What comes of a key.
  struct Content {
    enum class What : uint8_t { value, type, part };
    What what = What::value;
    std::string_view from = {};  // of a part: the element that it begins with; empty: the first
  };

  // `place_of` numbers the places where keys live. `from`: where the part begins that comes now.
  RemoteKeys(const Request& request, const std::function<size_t(const object::Key&)>& place_of,
             std::string from = {});

  // For another node: those that have come, and there what the command left to do.
  void encode(object::ByteWriter& out) const;
  static std::unique_ptr<RemoteKeys> decode(object::ByteReader& in);
  void encode_requests(object::ByteWriter& out) const;
  void decode_requests(object::ByteReader& in);

  // Where the command runs.
  size_t host() const { return host_; }
  size_t size() const { return guests_.size(); }
  // Whether the i-th key lives elsewhere, or comes in parts.
  bool away(size_t i) const { return guests_[i].away != Away::no; }
  // Whether a later part of the first key has come, and the command has run before.
  bool goes_on() const { return guests_[0].away == Away::later_part; }
  // Where the part behind it begins; empty if it was the last.
  const std::string& next_part() const { return guests_[0].next; }
  // Adds the part that has come to a key that lives here.
  void give_part(const coordinator::KeyRef& from, coordinator::KeyRef& to,
                 coordinator::KeySpace& space);
  // Whether it did, and there are more.
  bool wants_more() const { return wants_more_; }
  // The words of DYN.GUEST that bring it.
  std::vector<std::string_view> question(size_t i, std::string_view name) const;

  // As DYN.GUEST answers it.
  static std::string copy_of(coordinator::KeySpace& space, const object::Key& key,
                             const Content& content);
  // `reply` is that of DYN.GUEST.
  void accept(size_t i, std::string_view reply);
  // Of one that could not be read.
  const std::string& error_reply() const { return error_reply_; }
  coordinator::KeyRef open(size_t i, const object::Key& key, const storage::ShardStore& store);

  // To run at the home of its first argument, a key, before anybody else sees it.
  void then(Words request) { requests_.push_back(std::move(request)); }
  const std::vector<Words>& requests() const { return requests_; }

 private:
  enum class Away : uint8_t { no = 0, yes = 1, first_part = 2, later_part = 3 };
  struct Guest {
    Away away = Away::no;
    Content::What what = Content::What::value;
    std::string next, copy;  // empty: there is no such key
    storage::OwnedEntry entry;
    std::string_view elements;  // in `copy`, of a part
  };

  RemoteKeys() = default;
  static std::string list_elements(coordinator::KeySpace& space,
                                   const storage::Collection& elements, const Content& content,
                                   std::string& listed);

  size_t host_ = 0;
  std::vector<Guest> guests_;  // by key
  std::string from_;           // Content::from
  std::string error_reply_;
  std::vector<Words> requests_;
  bool wants_more_ = false;
};

}  // namespace quorate::redis
