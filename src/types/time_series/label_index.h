// LabelIndex finds the time series of one shard that have a label with a given value.
//
// It is derived from the keys, and never stored. The first query of a database walks its keys, and
// the index then follows the store's change feed. It may list a series that is gone, so a query
// checks the labels of each. Thread: the shard's.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/engine/shard_env.h"
#include "quorate/runtime/async.h"
#include "quorate/storage/store/store_feed.h"

#include "types/time_series/series_ref.h"

namespace quorate::redis {

class LabelIndex final : private storage::StoreSubscriber,
                         public std::enable_shared_from_this<LabelIndex> {
 public:
  // The slot and the name of a key.
  using Id = std::pair<uint16_t, std::string>;

  struct Found {
    std::vector<Id> ids;
    // It changes whenever a series gets one of the labels, or gets other labels beside it. On a
    // lone node it also changes when one loses them, because no intent announces the rest of that
    // transaction. No two shards or databases have the same version.
    uint64_t version = 0;
  };

  explicit LabelIndex(ShardEnv& env);
  ~LabelIndex() override;
  LabelIndex(const LabelIndex&) = delete;
  LabelIndex& operator=(const LabelIndex&) = delete;

  // Returns the series that have one of the labels. It fails if the disk cannot be read.
  runtime::Async<runtime::Result<Found>> find(uint16_t db, series::Labels any);
  // Loads a key if necessary, and yields from time to time. After it, open() may be called.
  runtime::Async<runtime::Status> load(uint16_t db, Id id);
  // Returns nothing unless the key is a time series. The result views `id`.
  std::optional<series::SeriesRef> open(uint16_t db, const Id& id);
  // Counts the flushes of all databases. A flush also removes keys that are locked.
  uint64_t flushes() const { return flushes_; }

 private:
  struct Database {
    std::map<Id, series::Labels> labels;
    std::map<series::Labels::value_type, std::set<const Id*>> keys;  // point into `labels`
    std::set<Id> unread;  // Their labels may have changed, and are on disk.
    bool is_walked = false;
    // On a lone node, the changes of a transaction appear one by one. This is set if it may have
    // made only some of them, and each search then gets a new version.
    bool may_be_partial = true;
    uint64_t first_version = 0;  // random
    // Counts the changes by the hash of a label, because a label that is gone has no entry above.
    std::array<uint32_t, 4096> changes{};

    uint32_t& changes_of(const series::Labels::value_type& label);
    void note_change(const series::Labels::value_type& label);
  };

  void will_write(storage::RecordType type, const object::Key& key,
                  std::string_view element) override;
  void undone(const object::Key& key) override;
  void read_written();
  void refresh(uint16_t db, Database& database, const Id& id);
  object::Key key_of(uint16_t db, const Id& id) const;

  ShardEnv& env_;
  storage::ShardStore& store_;
  std::map<uint16_t, std::shared_ptr<Database>> databases_;
  std::vector<std::pair<uint16_t, Id>> written_;  // in this turn, with their databases
  uint64_t flushes_ = 0;
};

}  // namespace quorate::redis
