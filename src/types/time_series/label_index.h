// LabelIndex finds the time series of one shard that have a label with a given value.
//
// It is derived from the keys, and never stored. The first query of a database walks its keys, and
// the index then follows the store's change feed. It may list a series that is gone, so a query
// checks the labels of each. Thread: the shard's.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/engine/shard_engine.h"
#include "quorate/runtime/async.h"
#include "quorate/storage/store/store_feed.h"

#include "types/time_series/series_ref.h"

namespace quorate::redis {

class LabelIndex final : private storage::StoreSubscriber,
                         public std::enable_shared_from_this<LabelIndex> {
 public:
  // The slot and the name of a key.
  using Id = std::pair<uint16_t, std::string>;

  // Returns the shard's index.
  static LabelIndex& of(ShardEngine& engine);
  explicit LabelIndex(ShardEngine& engine);
  ~LabelIndex() override;
  LabelIndex(const LabelIndex&) = delete;
  LabelIndex& operator=(const LabelIndex&) = delete;

  // Returns the series that have one of the labels. It fails if the disk cannot be read.
  runtime::Async<runtime::Result<std::vector<Id>>> find(uint16_t db, series::Labels any);
  // Loads a key if necessary, and yields from time to time. After it, open() may be called.
  runtime::Async<runtime::Status> load(uint16_t db, Id id);
  // Returns nothing unless the key is a time series. The result views `id`.
  std::optional<series::SeriesRef> open(uint16_t db, const Id& id);

 private:
  struct Database {
    std::map<Id, series::Labels> labels;
    std::map<series::Labels::value_type, std::set<const Id*>> keys;  // point into `labels`
    std::set<Id> unread;  // Their labels may have changed, and are on disk.
    bool is_walked = false;
  };

  void will_write(storage::RecordType type, const object::Key& key,
                  std::string_view element) override;
  void undone(const object::Key& key) override;
  void read_written();
  void refresh(uint16_t db, Database& database, const Id& id);
  object::Key key_of(uint16_t db, const Id& id) const;

  ShardEngine& engine_;
  storage::ShardStore& store_;
  std::map<uint16_t, std::shared_ptr<Database>> databases_;
  std::vector<std::pair<uint16_t, Id>> written_;  // in this turn, with their databases
};

}  // namespace quorate::redis
