#include "quorate/events/cluster_history.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "quorate/object/codec.h"

#include "events/member_events.h"

namespace quorate::server {
namespace {

using runtime::Event;

constexpr uint64_t kReportDelayUs = 300'000;  // Reports combine meanwhile.
constexpr uint64_t kObserverDelayUs = 300'000;
constexpr uint64_t kComparisonUs = 5'000'000;
// A failing disk reports the same again and again.
constexpr uint64_t kRepeatedDamageMs = 60'000;

std::vector<object::NodeId> healthy_others(const cluster::ClusterView& view) {
  std::vector<object::NodeId> others;
  for (const cluster::ClusterView::Node& member : view.members()) {
    if (member.healthy() && member.id != view.self_id()) others.push_back(member.id);
  }
  return others;
}

}  // namespace

ClusterHistory::ClusterHistory(Parts parts, std::string path)
    : parts_(std::move(parts)),
      file_(parts_.loop, parts_.disk, parts_.files, std::move(path), events_),
      view_(parts_.cluster.view()),
      collector_([this] {
        parts_.loop.post([this] {
          parts_.loop.start_once(report_timer_, kReportDelayUs,
                                 [this] { publish(take_reports()); });
        });
      }) {
  schedule_sample();
}

std::string ClusterHistory::own_address() const {
  const bool is_member = view_->self() != cluster::ClusterView::kNobody;
  return is_member ? cluster::client_address_text(view_->member(view_->self()).address) : "";
}

// ---- messages

void ClusterHistory::send(const object::NodeId& to, Message type, std::string_view body) {
  parts_.cluster.send_history(to, std::string(1, static_cast<char>(type)).append(body));
}

void ClusterHistory::send_digest(const object::NodeId& to, Message type) {
  std::string body;
  object::ByteWriter(body).fixed64(events_.digest());
  send(to, type, body);
}

void ClusterHistory::broadcast(Message type, std::string_view body) {
  for (const cluster::ClusterView::Node& member : view_->members()) {
    if (member.responds() && member.id != view_->self_id()) send(member.id, type, body);
  }
}

void ClusterHistory::receive(const object::NodeId& from, std::string_view message) {
  if (message.empty()) return;
  const auto type = static_cast<Message>(message[0]);
  std::string_view body = message.substr(1);
  if (type == Message::new_events) {
    keep(decode_events(body));
  } else if (type == Message::all_events) {
    publish(decode_events(body));  // The other members probably lack the same.
  } else if (type == Message::digest || type == Message::digest_in_reply) {
    if (object::ByteReader(body).fixed64() == events_.digest()) return;
    send(from, Message::all_events, encode_events(events_.newest()));
    if (type == Message::digest) send_digest(from, Message::digest_in_reply);
  } else if (type == Message::samples_wanted) {
    send(from, Message::all_samples, samples_.encode());
  } else if (type == Message::new_samples || type == Message::all_samples) {
    samples_.merge(body, parts_.loop.clock().wall_ms() / 1000);
    has_earlier_samples_ = has_earlier_samples_ || type == Message::all_samples;
  }
}

void ClusterHistory::compare_with_a_member() {
  const std::vector<object::NodeId> others = healthy_others(*view_);
  if (others.empty()) return;
  const object::NodeId& other = others[parts_.random.next() % others.size()];
  send_digest(other, Message::digest);
  if (!has_earlier_samples_) send(other, Message::samples_wanted, {});
}

// ---- events

std::vector<Event> ClusterHistory::keep(std::vector<Event> events) {
  std::vector<Event> added = events_.merge(std::move(events));
  file_.add(added);
  if (!added.empty()) parts_.on_new_events();
  return added;
}

void ClusterHistory::publish(std::vector<Event> events) {
  const std::vector<Event> added = keep(std::move(events));
  if (!added.empty()) broadcast(Message::new_events, encode_events(added));
}

std::vector<Event> ClusterHistory::take_reports() {
  std::vector<Event> events = collector_.take();
  for (Event& event : events) event.node = own_address();
  std::erase_if(events,
                [&damage = events_.of_kind(runtime::EventKind::damage)](const Event& event) {
                  return std::ranges::any_of(damage, [&event](const Event& earlier) {
                    return earlier.time_ms + kRepeatedDamageMs > event.time_ms &&
                           earlier.node == event.node && earlier.text == event.text;
                  });
                });
  return events;
}

void ClusterHistory::view_changed() {
  const auto before = std::exchange(view_, parts_.cluster.view());
  if (view_->members().size() == 1) {
    comparison_timer_.reset();
  } else if (comparison_timer_ == nullptr) {
    comparison_timer_ =
        parts_.loop.start_timer(kReportDelayUs, kComparisonUs, [this] { compare_with_a_member(); });
  }
  // Samples are not compared, so a node that may have missed some fetches them all again.
  if (2 * view_->healthy_members() <= view_->members().size()) has_earlier_samples_ = false;
  std::ranges::move(member_events(*before, *view_, parts_.loop.clock().wall_ms()),
                    std::back_inserter(observed_));
  if (observed_.empty()) return;
  const auto rank = std::ranges::count_if(
      healthy_others(*view_), [this](const auto& other) { return other < view_->self_id(); });
  parts_.loop.start_once(observation_timer_, static_cast<uint64_t>(rank) * kObserverDelayUs,
                         [this] { publish_observations(); });
}

void ClusterHistory::publish_observations() {
  for (Event& observed : std::exchange(observed_, {})) {
    if (auto event = unless_reported(std::move(observed), events_)) publish({*std::move(event)});
  }
}

void ClusterHistory::announce_stop() {
  runtime::report_event({.kind = runtime::EventKind::restart, .text = "This node shuts down"});
  publish(take_reports());
}

void ClusterHistory::close() { file_.close(events_.merge(take_reports())); }

// ---- samples

// All nodes take their samples at the same times, so that those can be added.
void ClusterHistory::schedule_sample() {
  constexpr uint64_t kSpanMs = redis::SampleHistory::kResolutions[0].span_s * 1000;
  const uint64_t delay_ms = kSpanMs - parts_.loop.clock().wall_ms() % kSpanMs;
  parts_.loop.start_once(sample_timer_, delay_ms * 1000, [this] {
    parts_.sample([this](redis::NodeSample totals) {
      totals.node = own_address();
      const std::string encoded = sampler_.add(totals);
      samples_.merge(encoded, totals.time_s);
      broadcast(Message::new_samples, encoded);
      schedule_sample();
    });
  });
}

}  // namespace quorate::server
