// RemoteKeys has the keys of a command that belong to another shard, of this node or another, than
// the one on which the command runs.
//
// A command that overwrites a key runs on the owner of that key. Any other command runs on the
// owner of the first key that it writes. The distributed transaction locks the slots of all keys
// and fetches copies of the remote ones. For a remote key that is only written, it fetches only the
// type, unless the command overwrites another key. The handler expresses a write to a remote key as
// a request, which then runs on that key's owner.
//
// A command that copies a value to another key (CommandSpec::transfers_value) gets a large value in
// parts, and runs once for each part.
//
// Thread: one at a time; the transaction hands the object from shard to shard. Between nodes:
//
//   keys     = count varint, key …
//   key      = Away u8, plus 128 for is_last_use(); unless Away is 0: where the next part begins,
//              sized; the copy, sized
//   requests = whether the next part is wanted u8, request …
//   request  = count varint, argument sized …
#pragma once

#include <algorithm>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/coordinator/values/key_space.h"
#include "quorate/engine/request.h"
#include "quorate/object/codec.h"
#include "quorate/object/key.h"
#include "quorate/object/wire.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/storage/store/shard_store.h"

namespace quorate::redis {

// The size of the parts in which a large value is copied. Adding one takes milliseconds.
size_t part_bytes(storage::ShardStore& store);
// Appends about `bytes_max` of the elements to `listed`, beginning at the id `from`, or at the
// first one. Returns where the next part begins. A block that has grown meanwhile may be listed
// twice.
std::string list_elements(coordinator::KeySpace& space, const storage::Collection& elements,
                          std::string_view from, size_t bytes_max, std::string& listed);
// Adds such a list to a key, and gives it that expiry. No listener is notified of the elements.
void add_listed_elements(coordinator::KeySpace& space, std::string_view listed, uint64_t expiry_ms,
                         coordinator::KeyRef& to);

class RemoteKeys {
 public:
  using Words = std::vector<std::string>;

  // Says what is fetched of a key.
  struct Content {
    enum class What : uint8_t { value, type, part };
    What what = What::value;
    std::string_view from = {};  // the first element of a part; empty for the first part
  };

  RemoteKeys() = default;  // for decoding
  // `place_of` returns a number that identifies a key's owner. `from` is the first element of the
  // part to fetch.
  RemoteKeys(const Request& request, const std::function<size_t(const object::Key&)>& place_of,
             std::string from = {});

  // The fetched keys are encoded for another node, and the handler's requests for the way back.
  void fields(this auto& self, auto& io) {
    io(wire::size_of(self.keys_));
    for (auto& remote : self.keys_) {
      io(wire::with_flags(remote.away, wire::Flag{self.is_last_use_, 128}));
      io.assign(remote.away, std::min(remote.away, Away::later_part));
      if (remote.away != Away::no) io(remote.next, remote.copy);
    }
  }
  void encode_requests(std::string& bytes) const;
  void decode_requests(object::ByteReader& in);

  // Returns the owner on which the command runs, as a number of `place_of`.
  size_t host() const { return host_; }
  size_t size() const { return keys_.size(); }
  // Whether the i-th key is remote, or is fetched in parts.
  bool away(size_t i) const { return keys_[i].away != Away::no; }
  // Whether this is a later part of the first key, so that the command has run before.
  bool is_continuation() const { return keys_[0].away == Away::later_part; }
  // Whether the first key has expired or was flushed since its previous part.
  bool has_lost_source() const { return is_continuation() && keys_[0].copy.empty(); }
  // Whether no later command of the transaction uses the key that gets the parts. Only nodes with
  // cluster::kTransactionFormat can decode this.
  bool is_last_use() const { return is_last_use_; }
  void set_last_use() { is_last_use_ = true; }
  // Returns where the next part begins, or an empty string after the last part.
  const std::string& next_part() const { return keys_[0].next; }
  // The fetched part as list_elements() has written it. REQUIRES: open(0) has been called.
  std::string_view part() const { return keys_[0].elements; }
  // Adds the fetched part to a local key.
  void give_part(const coordinator::KeyRef& from, coordinator::KeyRef& to,
                 coordinator::KeySpace& space);
  // Whether give_part() was called and more parts are needed.
  bool wants_more() const { return wants_more_; }
  // Returns the DYN.GUEST request that fetches the i-th key.
  std::vector<std::string_view> fetch_args(size_t i, std::string_view name) const;

  // Returns the copy of a key with which DYN.GUEST replies.
  static std::string copy_of(coordinator::KeySpace& space, const object::Key& key,
                             const Content& content);
  // Stores the reply of DYN.GUEST for the i-th key.
  void accept(size_t i, std::string_view reply);
  // Returns the error reply if a key could not be read, and otherwise an empty string.
  const std::string& error_reply() const { return error_reply_; }
  coordinator::KeyRef open(size_t i, const object::Key& key, const storage::ShardStore& store);

  // Queues a request whose first argument is a key. It runs on that key's owner before the locks
  // are released.
  void then(Words request) { requests_.push_back(std::move(request)); }
  const std::vector<Words>& requests() const { return requests_; }

 private:
  enum class Away : uint8_t { no = 0, yes = 1, first_part = 2, later_part = 3 };
  struct RemoteKey {
    Away away = Away::no;
    Content::What what = Content::What::value;
    std::string next, copy;  // `copy` is empty if the key does not exist.
    storage::OwnedEntry entry;
    std::string_view elements;  // the elements of a part; views `copy`
  };

  size_t host_ = 0;
  std::vector<RemoteKey> keys_;  // by key
  std::string from_;             // Content::from
  std::string error_reply_;
  std::vector<Words> requests_;
  bool wants_more_ = false;
  bool is_last_use_ = false;
};

}  // namespace quorate::redis
