// Catalog has the indexes and aliases of one shard, as the cluster's shared texts define them
// (protocol/table/index_texts.h), and tells each index which of its keys are written.
//
// It subscribes to the store's change feed only while there is an index. Thread: the shard's.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/shared_texts.h"

#include "search/shard/live_index.h"
#include "search/shard/transaction_trace.h"
#include "search/text/synonyms.h"

namespace quorate::redis::search {

class Catalog final : private storage::StoreSubscriber {
 public:
  Catalog(ShardEnv& env, Worker& worker) : env_(env), worker_(worker), transactions_(env) {}
  ~Catalog() override;
  Catalog(const Catalog&) = delete;
  Catalog& operator=(const Catalog&) = delete;

  // Creates and drops indexes. One whose definition has changed is built again.
  void take(std::shared_ptr<const cluster::SharedTexts> texts);

  using Indexes = std::map<std::string, std::shared_ptr<LiveIndex>, std::less<>>;
  using Aliases = std::map<std::string, std::string, std::less<>>;
  const Indexes& indexes() const { return indexes_; }
  const Aliases& aliases() const { return aliases_; }
  // Both return null if there is no such index.
  std::shared_ptr<LiveIndex> find(std::string_view name_or_alias) const;
  std::shared_ptr<LiveIndex> find_by_id(std::string_view id) const;
  // Returns null if the index has none. They are valid until the next take().
  const Synonyms* synonyms_of(std::string_view index) const {
    const auto found = synonyms_.find(index);
    return found == synonyms_.end() ? nullptr : &found->second;
  }

  // Whether some index has yet to read keys that it had at its creation or at the start.
  bool is_building() const { return is_building_; }

  const TransactionTrace& transactions() const { return transactions_; }

  // The Worker's background work.
  bool work();
  // The stored number of the database whose keys are indexed, and the memory of the indexes.
  uint16_t database() const { return db_; }
  uint64_t memory_bytes() const;

 private:
  void will_write(storage::RecordType type, const object::Key& key,
                  std::string_view element) override;
  std::shared_ptr<LiveIndex> index_for(const std::string& text_name, const std::string& text,
                                       uint16_t db);
  void update_is_building();

  ShardEnv& env_;
  Worker& worker_;
  TransactionTrace transactions_;
  std::shared_ptr<const cluster::SharedTexts> texts_;
  uint16_t db_ = 0;
  bool is_building_ = false;
  Indexes indexes_;
  Aliases aliases_;
  std::map<std::string, Synonyms, std::less<>> synonyms_;  // by index
  std::vector<std::shared_ptr<LiveIndex>> dropped_;        // They are freed in slices.
};

}  // namespace quorate::redis::search
