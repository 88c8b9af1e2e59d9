// SetIndexes has the indexes of a shard's large vector sets, and builds them in the background.
//
// A set gets its index when it is first written or searched on this node, and loses it when the key
// is gone or has left the memory. This class subscribes to the store's change feed only while there
// is an index. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "search/shard/worker.h"
#include "search/vector_set/set_index.h"

namespace quorate::redis::search {

class SetIndexes final : public coordinator::VectorGraphs, private storage::StoreSubscriber {
 public:
  SetIndexes(ShardEnv& env, Worker& worker);
  ~SetIndexes() override;
  SetIndexes(const SetIndexes&) = delete;
  SetIndexes& operator=(const SetIndexes&) = delete;

  void prepare(const coordinator::KeyRef& key) override;
  bool is_building(const coordinator::KeyRef& key) override;
  std::vector<Links> links(const coordinator::KeyRef& key) override;
  // Returns an index that has the set as the running command sees it, or null if a scan must do.
  SetIndex* current(VectorSetRef& set);

  // The Worker's background work. Returns whether there is more.
  bool work();
  const std::vector<uint64_t>& bytes_by_database() const { return bytes_by_database_; }

 private:
  // The slot, the database and the name of a key.
  using Place = std::tuple<uint16_t, uint16_t, std::string>;
  using PlaceView = std::tuple<uint16_t, uint16_t, std::string_view>;
  struct Indexed {
    std::unique_ptr<SetIndex> index;
    size_t counted_bytes = 0;
  };
  using Indexes = std::map<Place, Indexed, std::less<>>;

  void will_write(storage::RecordType type, const object::Key& key,
                  std::string_view element) override;
  Indexes::iterator find(const object::Key& key);
  object::Key key_at(const Place& place) const;
  SetIndex* verified(VectorSetRef& set);
  SetIndex* nearly_linked(VectorSetRef& set);
  void mark(Indexes::iterator at, std::string_view id);
  void schedule(const Place& place);
  bool advance(Indexes::iterator at);
  void drop(Indexes::iterator at);

  ShardEnv& env_;
  coordinator::KeySpace& space_;
  Worker& worker_;
  Indexes indexes_;
  std::set<Place> busy_;                            // the indexes that may have work
  Place last_advanced_;                             // They take turns.
  std::vector<std::unique_ptr<SetIndex>> dropped_;  // They are freed in slices.
  std::vector<uint64_t> bytes_by_database_;
};

}  // namespace quorate::redis::search
