// ShardRegions is one shard's part of the links to other regions (docs/internals/regions.md). It
// owns and connects the classes of this module:
//
//   sending region                             receiving region
//   LinkOutbox, LinkAudits                     RegionRouter    on the node that has the connection
//   RegionLink ── LinkConnection ── DYN.LINK ─> RegionInbox     on the slots' leader
//   SlotSource <─────────────────────────────── RegionCatchUp   over that region's own link
//
// A store that is no region pays one branch per turn. Thread: the shard's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/coordinator/rebalancing/linked_regions.h"
#include "quorate/engine/client_state.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/engine/sharded.h"
#include "quorate/regions/link_connector.h"
#include "quorate/regions/region_stats.h"

namespace quorate::redis {

class RegionCatchUp;
class RegionContext;
class RegionInbox;
class RegionLink;
class RegionRegistrar;
class RegionRouter;
class SessionTable;
struct LinkRequest;

class ShardRegions final : private coordinator::LinkedRegions, private storage::StoreSubscriber {
 public:
  struct Parts {
    KeyEvents& key_events;
    SessionTable& sessions;
    Sharded<ShardRegions> all;
  };

  // REQUIRES: the shard has a shard_cluster() without a view, and outlives this object.
  ShardRegions(DispatchEnv& env, const Parts& parts, LinkConnector connector);
  ~ShardRegions() override;
  ShardRegions(const ShardRegions&) = delete;
  ShardRegions& operator=(const ShardRegions&) = delete;

  // ---- for the owner

  void settings_changed();
  // Call it after ShardEnv::commit_turn().
  void end_turn() {
    if (!links_.empty()) [[unlikely]]
      end_turn_of_links();
  }
  // Sends the last changes and accepts no more, because the node is shutting down.
  void stop();

  // ---- for commands

  // Serves the argument of DYN.LINK. The response is pushed to the client later, unless this fails.
  runtime::Status receive(uint64_t client_id, std::string_view bytes);
  // Sends a message to the subscribers in other regions, at most once.
  void publish(bool is_shard_channel, std::string_view channel, std::string_view message);
  // wait() runs DYN.WAIT. The result has no value after CLIENT UNBLOCK with an error.
  using Waited = std::move_only_function<void(std::optional<unsigned> regions)>;
  void wait(ClientState& client, int64_t wanted, uint64_t timeout_ms, Waited done);
  RegionStats stats() const;
  // Sums the statistics of all shards of the region that respond.
  void gather_stats(std::move_only_function<void(const RegionStats&)> done);

  // For the routers of the other shards.
  RegionRouter& router() { return *router_; }

 private:
  using Done = std::move_only_function<void(runtime::Result<std::string_view>)>;

  // coordinator::LinkedRegions
  void view_changed() override;
  void merged(uint16_t slot) override;
  void report_use(uint16_t slot, std::string_view report) override;
  void send_uses() override;
  bool any_predates(uint64_t format) const override;
  void confirm(const std::vector<repair::SlotClock>& slots, Confirmed done) override;
  // storage::StoreSubscriber
  void changed(const object::Change& change) override;

  RegionLink* find_link(std::string_view region) const;
  void add_link(const std::string& region);
  void update_links();
  bool awaits_copy() const;
  uint64_t expiry_horizon_ms(uint16_t slot, storage::Form form) const;
  void tick();
  void end_turn_of_links();
  void serve(std::string_view bytes, Done done);
  void serve_hello(const LinkRequest& request, Done done);
  void serve_region(const LinkRequest& request, Done done);

  DispatchEnv& env_;
  const bool started_with_links_;
  const std::unique_ptr<RegionContext> context_;
  const std::unique_ptr<RegionRouter> router_;
  const std::unique_ptr<RegionInbox> inbox_;
  const std::unique_ptr<RegionCatchUp> catch_up_;
  // No link is ever removed, so callbacks may refer to them.
  std::vector<std::unique_ptr<RegionLink>> links_;
  std::vector<RegionLink*> linked_;  // those whose regions have a copy of the data
  const std::unique_ptr<RegionRegistrar> registrar_;
  std::unique_ptr<runtime::Timer> timer_;
};

}  // namespace quorate::redis
