// RegionLink is one shard's link to one other region. It keeps the connection up, requests that
// region's description every second, and decides from it whether data may flow.
//
// Requests of the other region arrive on other connections. They are accepted only from the
// processes that this link has found at the configured address, which keeps out a clone of the
// region that runs somewhere else. Thread: the shard's.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "quorate/regions/region_stats.h"

#include "regions/link_audits.h"
#include "regions/link_connection.h"

namespace quorate::redis {

class RegionLink {
 public:
  // REQUIRES: `context` outlives this object.
  RegionLink(RegionContext& context, std::string region);

  const std::string& region() const { return region_; }
  bool is_configured() const { return !urls_.empty(); }
  LinkOutbox& outbox() { return outbox_; }
  LinkSlots& slots() { return slots_; }
  LinkConnection& connection() { return connection_; }

  // Applies the shard's current view and settings.
  void update();
  // Call it ten times a second.
  void tick();

  // Returns the other region's current description if the two may be linked, and otherwise null.
  const RegionDescription* other() const { return is_connected_ && verdict_ ? &*other_ : nullptr; }
  // Whether the other region was no cache when it was last reached.
  bool keeps_all_keys() const { return other_ && !other_->evicts; }
  // Whether the other region, when it was last reached, had given this one up.
  bool is_own_region_obsolete() const;
  // Reports that a key was used, if the other region is a cache. See coordinator::UseReports.
  void report_use(uint16_t slot, std::string_view report);
  void send_uses();
  // Whether requests can be sent.
  bool is_up() const { return is_connected_ && is_established_; }
  // Fails at once unless is_up().
  void call(const LinkEndpoint& target, LinkService service, std::string_view body, LinkDone done);

  // Whether a request of the other region may be served.
  bool accepts(const LinkRequest& request);
  // What that region is told about this link in response to its hello.
  ReverseLink state_for(const LinkRequest& hello);
  void receive_heartbeat(const LinkRequest& request);
  // See storage::RemovalPolicy::set_horizon().
  uint64_t expiry_horizon_ms(uint16_t slot, storage::Form form) const;

  RegionLinkStats stats() const;

 private:
  struct Heartbeat {
    uint64_t time_ms = 0;
    object::SlotSet behind;  // The time does not hold for these slots.
  };

  void connect();
  void on_lost(const runtime::Error& error);
  void send_hello();
  void on_hello(const LinkResponse& response, uint64_t sent_us);
  void measure_clock(uint64_t sent_us);
  void judge();
  void follow_own_routes();
  void send_heartbeats();
  bool is_member(const object::Actor& actor) const;
  LinkFault fault() const;
  void log_change();

  RegionContext& context_;
  const std::string region_;
  LinkSlots slots_;
  LinkOutbox outbox_;
  LinkAudits audits_;
  LinkConnection connection_;

  std::vector<std::string> urls_;
  size_t attempts_ = 0;  // selects the URL
  std::string address_;  // the host and port of the last connection attempt
  runtime::Error connection_error_{.message = "not connected yet"};
  std::string refusal_;  // why the last request has failed, until no slot is behind
  std::string logged_;

  std::optional<RegionDescription> other_;  // The last one stays while the link is down.
  bool is_connected_ = false;               // The current connection has delivered a description.
  runtime::Status verdict_;                 // whether the regions may be linked
  bool is_established_ = false;             // They may, and each has recorded the other.
  bool owners_differ_ = false;
  std::optional<bool> is_obsolete_;  // Empty until the other region has been reached.
  LinkFault difference_ = LinkFault::none;
  std::vector<std::string> uses_;  // by endpoint
  uint64_t recognized_us_ = 0;  // when the other region last did not take this node for a stranger

  bool awaits_hello_ = false;
  uint64_t next_connect_us_ = 0, next_hello_us_ = 0, next_heartbeat_us_ = 0;
  uint64_t round_trip_us_ = 0, fastest_round_trip_us_ = 0;
  int64_t clock_skew_ms_ = 0;
  // The other region's wall clock minus the own monotonic clock, modulo 2^64.
  std::optional<uint64_t> clock_offset_ms_;
  uint64_t own_routes_ = 0;                       // the digest that slots_ reflects
  std::map<LinkEndpoint, Heartbeat> heartbeats_;  // the last one of each sender
};

}  // namespace quorate::redis
