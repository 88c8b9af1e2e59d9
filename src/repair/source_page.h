// SourcePage: makes the page for one fetch request (slot_source.h), and reads cold keys for it.
// A row that cannot be read marks the page as damaged. Thread: the shard's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "quorate/object/change.h"
#include "quorate/repair/slot_source.h"
#include "quorate/storage/store/digest_scan.h"

namespace quorate::repair {

class SourcePage : public std::enable_shared_from_this<SourcePage> {
 public:
  struct Parts {
    const RepairParts& repair;
    const RecentDots& recent;
    const SlotSource::Settings& settings;
    SlotSource::Statistics& statistics;
    uint64_t walk;  // names the walks of this incarnation
    storage::ShardStore::Ranges ranges;
  };
  // `weight` is the page's size, or more if it has many small keys: a measure of the work that it
  // takes to make it and to apply it.
  using Done = std::move_only_function<void(std::string page, size_t weight)>;

  SourcePage(const Parts& parts, FetchRequest request, Done done);
  // `done` may be called before this returns. REQUIRES: a shared_ptr owns this.
  void start();

 private:
  using Place = RecentDots::Place;

  storage::ShardStore& store() { return parts_.repair.store; }
  bool full() const;
  bool has_looked_enough() const;
  size_t weight() const;
  void start_with_clock();
  void begin_walk();

  void next_portion();
  void add_portion(const storage::ShardStore::Portion& portion);
  void add_digests(const storage::PortionDigests& portion);
  void select_tagged(const storage::PortionDigests& portion);
  void leave_portion(std::optional<uint64_t> end);
  void stop_at(Cursor next);
  void fail();

  void select_named();
  void load_places();
  void add_places(size_t end);
  void places_done();

  void add_state(const object::Key& key);
  void finish();

  const Parts parts_;
  const FetchRequest request_;
  const uint16_t slot_;
  Done done_;
  FetchResponse answer_;
  Cursor at_;
  object::ChangeWriter states_;
  std::string scratch_;
  size_t keys_ = 0, looked_at_ = 0;

  // Single keys to send: of recent changes, by name, or by tag from the current portion.
  std::vector<Place> places_;
  size_t place_ = 0;
  size_t load_window_ = 8;  // doubles while the page has room, which bounds the memory
  size_t loading_ = 0;
  std::optional<uint64_t> portion_end_;
  bool recent_ = false;
};

}  // namespace quorate::repair
