// ClusterHistory gives this node the events and the samples of all nodes, so that it can show what
// has happened without asking any of them (docs/internals/membership.md, "History").
//
// A node sends its own events and samples to all members. Every few seconds it compares the digest
// of its events with that of one member, and they exchange their logs if those differ. It fetches
// the earlier samples once after its start.
//
//   message = a Message u8, and its body
//
// Thread: the control thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/events/event_file.h"
#include "quorate/events/event_log.h"
#include "quorate/events/node_sampler.h"
#include "quorate/membership/cluster_control.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/random.h"

namespace quorate::server {

class ClusterHistory {
 public:
  using Sampled = std::function<void(redis::NodeSample totals)>;
  struct Parts {  // all must outlive the ClusterHistory
    runtime::Loop& loop;
    runtime::Executor& disk;
    runtime::FileSystem& files;
    runtime::Random& random;
    ClusterControl& cluster;
    // Calls its argument on this thread with NodeSampler::totals_of().
    std::function<void(Sampled)> sample;
    std::function<void()> on_new_events;
  };

  ClusterHistory(Parts parts, std::string path);

  const EventLog& events() const { return events_; }
  const redis::SampleHistory& samples() const { return samples_; }

  void view_changed();
  void receive(const object::NodeId& from, std::string_view message);
  // Records and sends at once that this node shuts down.
  void announce_stop();
  // Saves the last events. REQUIRES: the loop has stopped.
  void close();

 private:
  enum class Message : uint8_t {
    new_events,
    all_events,
    digest,           // the digest of the sender's events, as a fixed64
    digest_in_reply,  // the same, which gets no digest in turn
    new_samples,
    all_samples,
    samples_wanted,
  };

  std::string own_address() const;
  void send(const object::NodeId& to, Message type, std::string_view body);
  void send_digest(const object::NodeId& to, Message type);
  void broadcast(Message type, std::string_view body);
  std::vector<runtime::Event> keep(std::vector<runtime::Event> events);
  void publish(std::vector<runtime::Event> events);
  std::vector<runtime::Event> take_reports();
  void publish_observations();
  void compare_with_a_member();
  void schedule_sample();

  const Parts parts_;
  EventLog events_;
  EventFile file_;
  redis::SampleHistory samples_;
  NodeSampler sampler_;
  std::shared_ptr<const cluster::ClusterView> view_;
  std::vector<runtime::Event> observed_;  // member_events() that wait for observation_timer_
  bool has_earlier_samples_ = false;
  std::unique_ptr<runtime::Timer> report_timer_, observation_timer_, comparison_timer_,
      sample_timer_;
  runtime::EventCollector collector_;
};

}  // namespace quorate::server
