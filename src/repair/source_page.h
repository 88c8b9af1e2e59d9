// SourcePage builds the page for one fetch request (slot_source.h), and loads the cold keys that it
// needs. An unreadable row marks the page as damaged. Thread: the shard's.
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
#include "quorate/storage/store/portion_load.h"

namespace quorate::repair {

class SourcePage : public std::enable_shared_from_this<SourcePage> {
 public:
  struct Parts {
    const RepairParts& repair;
    const RecentDots& recent;
    const SlotSource::Settings& settings;
    SlotSource::Statistics& statistics;
    uint64_t walk;  // identifies the walks of this incarnation
  };
  // `weight` estimates the work of building and applying the page. It is the page's size, or more
  // if the page has many small keys.
  using Done = std::move_only_function<void(std::string page, size_t weight)>;

  SourcePage(const Parts& parts, FetchRequest request, Done done);
  // `done` may be called before this returns. REQUIRES: a shared_ptr owns this.
  void start();

 private:
  using Place = RecentDots::Place;

  storage::ShardStore& store() { return parts_.repair.store; }
  bool full() const;
  bool has_scanned_enough() const;
  size_t weight() const;
  void start_with_clock();
  void begin_walk();

  void next_portion();
  void add_portion(const storage::Portion& portion);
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
  FetchResponse response_;
  Cursor at_;
  object::ChangeWriter states_;
  std::string scratch_;
  size_t keys_ = 0, scanned_ = 0;

  // Individual keys to send: those of recent changes, those requested by name, or those of the
  // current portion that were requested by tag.
  std::vector<Place> places_;
  size_t place_ = 0;
  // How many keys are loaded at once. It starts small to bound the memory, and doubles while the
  // page is not full.
  size_t load_window_ = 8;
  std::optional<uint64_t> portion_end_;
  bool recent_ = false;
};

}  // namespace quorate::repair
