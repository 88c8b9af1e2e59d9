#include "membership/clock_watch.h"

#include <algorithm>
#include <cstdlib>
#include <fmt/format.h>
#include <string>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/object/wire.h"
#include "quorate/runtime/events.h"
#include "quorate/runtime/readable_numbers.h"

#include "membership/gossip_lane.h"

namespace quorate::server {
namespace {

using runtime::ClockCheck;
using ClockStatus = ClockCheck::Status;

constexpr uint64_t kClockIntervalUs = 1'000'000, kUncheckedIntervalUs = 100'000;
// The error of a sample is at most half of its round trip.
constexpr uint64_t kSampleRoundTripUsMax = 2'000'000;
// The sample of a member that is down still counts, until the clocks may have drifted apart.
constexpr uint64_t kSampleLifeUs = 3'600'000'000;
// Without a majority that agrees, the missing samples are awaited for this long.
constexpr uint64_t kSampleTimeoutUs = 1'000'000;
// Smaller changes of the clock or of its offset are not published.
constexpr int64_t kPublishedChangeMsMin = 500;
// A lag is published in multiples of this. The margin of read leases covers a smaller one.
constexpr int64_t kLagStepMs = 250;
constexpr uint64_t kWallMsMax = uint64_t{1} << 60;

}  // namespace

void ClockWatch::on_connected(const object::NodeId& member) {
  if (!std::ranges::contains(peers_, member, &Peer::id)) return;
  links_.send(member, kClockRequest, wire::encode(now_us()));
}

bool ClockWatch::receive(const object::NodeId& from, uint8_t type, std::string_view body) {
  if (type == kClockRequest) on_request(from, body);
  if (type == kClockResponse) on_response(from, body);
  return type == kClockRequest || type == kClockResponse;
}

void ClockWatch::on_request(const object::NodeId& from, std::string_view body) {
  std::string response;
  object::ByteWriter out(response);
  out.varint(object::ByteReader(body).varint());
  out.varint(loop_.clock().latest_wall_us() / 1000);
  out.byte(is_confirmed_ && check_.holds_for(loop_.clock()) ? 1 : 0);
  links_.send(from, kClockResponse, response);
}

void ClockWatch::on_response(const object::NodeId& from, std::string_view body) {
  object::ByteReader in(body);
  const uint64_t sent_us = in.varint(), wall_ms = in.varint();
  const bool is_confirmed = in.byte() != 0;
  const uint64_t received_us = loop_.clock().latest_us();
  if (!in.ok() || wall_ms > kWallMsMax || received_us - sent_us > kSampleRoundTripUsMax) return;
  const uint64_t middle_ms = (received_us - (received_us - sent_us) / 2) / 1000;
  samples_[from] = {static_cast<int64_t>(wall_ms) - static_cast<int64_t>(middle_ms), now_us(),
                    is_confirmed};
  has_news_ = true;
}

bool ClockWatch::update(const cluster::Gossip& gossip, bool members_have_changed) {
  if (members_have_changed) list_peers(gossip);
  const int64_t step_ms =
      check_.epoch_ms ? std::abs(runtime::epoch_ms_of(loop_.clock()) - *check_.epoch_ms) : 0;
  if (step_ms > ClockCheck::kStepMsMax) forget_samples();
  const bool is_due = !peers_.empty() && now_us() >= next_request_us_;
  if (!std::exchange(has_news_, false) && !is_due && step_ms < kPublishedChangeMsMin) return false;
  const ClockCheck next = judge();
  log_verdict(next);
  const bool has_changed = next.status != check_.status || next.lag_ms > check_.lag_ms ||
                           next.lag_ms + kLagStepMs < check_.lag_ms ||
                           step_ms >= kPublishedChangeMsMin ||
                           next.epoch_ms.has_value() != check_.epoch_ms.has_value() ||
                           std::abs(next.offset_ms - check_.offset_ms) >= kPublishedChangeMsMin;
  if (has_changed) check_ = next;
  if (is_due || (has_changed && next.status == ClockStatus::unchecked)) request_samples();
  return has_changed;
}

void ClockWatch::list_peers(const cluster::Gossip& gossip) {
  peers_.clear();
  for (const auto& [id, member] : gossip.members().members()) {
    if (id == self_ || !member.belongs()) continue;
    peers_.push_back({id, gossip.liveness(id) <= cluster::Liveness::impaired});
  }
  has_news_ = true;
}

// All clocks may have been set, or all machines may have been suspended.
void ClockWatch::forget_samples() {
  for (const Peer& peer : peers_) {
    if (peer.responds) samples_.erase(peer.id);
  }
  undecided_since_us_.reset();
  is_confirmed_ = false;
}

// While the clock is right, one member is asked at a time.
void ClockWatch::request_samples() {
  ++next_peer_;
  for (size_t i = 0; i < peers_.size(); ++i) {
    const bool is_needed = check_.status != ClockStatus::ok || i == next_peer_ % peers_.size();
    if (is_needed && peers_[i].responds) on_connected(peers_[i].id);
  }
  const uint64_t interval_us =
      check_.status == ClockStatus::unchecked ? kUncheckedIntervalUs : kClockIntervalUs;
  next_request_us_ = now_us() + interval_us;
  wake_ = loop_.start_timer(interval_us, interval_us, [] {});
}

// A confirmed clock breaks a tie. Otherwise the earlier one wins, because a clock that is ahead
// deletes keys at once.
ClockCheck ClockWatch::judge() {
  if (peers_.empty()) return {};
  std::erase_if(samples_,
                [this](const auto& of) { return now_us() > of.second.taken_us + kSampleLifeUs; });
  const int64_t own_ms = runtime::epoch_ms_of(loop_.clock());
  std::vector<int64_t> epochs_ms{own_ms};
  std::optional<int64_t> confirmed_ms;
  if (is_confirmed_) confirmed_ms = own_ms;
  bool lacks_sample = false;
  for (const Peer& peer : peers_) {
    const auto found = samples_.find(peer.id);
    if (found == samples_.end()) {
      lacks_sample = lacks_sample || peer.responds;
      continue;
    }
    const Sample& sample = found->second;
    epochs_ms.push_back(sample.epoch_ms);
    if (sample.is_confirmed)
      confirmed_ms = std::min(sample.epoch_ms, confirmed_ms.value_or(INT64_MAX));
  }
  const auto agrees = [own_ms](int64_t epoch_ms) {
    return std::abs(own_ms - epoch_ms) <= ClockCheck::kOffsetMsMax;
  };
  const auto agreeing = static_cast<size_t>(std::ranges::count_if(epochs_ms, agrees));
  const bool has_majority = 2 * agreeing > peers_.size() + 1;
  if (lacks_sample && !has_majority) {
    undecided_since_us_ = undecided_since_us_.value_or(now_us());
    const bool awaits_samples = now_us() < *undecided_since_us_ + kSampleTimeoutUs;
    if (awaits_samples || epochs_ms.size() == 1) return {ClockStatus::unchecked, 0, own_ms};
  } else {
    undecided_since_us_.reset();
  }
  if (confirmed_ms && epochs_ms.size() % 2 == 0) epochs_ms.push_back(*confirmed_ms);
  std::ranges::sort(epochs_ms);
  const int64_t median_ms = epochs_ms[(epochs_ms.size() - 1) / 2];
  is_confirmed_ = has_majority || (is_confirmed_ && agrees(median_ms));
  const int64_t latest_ms = std::min(epochs_ms.back(), median_ms + ClockCheck::kOffsetMsMax);
  const int64_t steps = std::max<int64_t>(latest_ms - own_ms, 0) / kLagStepMs;
  const auto lag_ms = static_cast<uint64_t>(steps == 0 ? 0 : (steps + 1) * kLagStepMs);
  return {agrees(median_ms) ? ClockStatus::ok : ClockStatus::wrong, own_ms - median_ms, own_ms,
          lag_ms};
}

void ClockWatch::log_verdict(const ClockCheck& check) {
  const bool is_wrong = check.status == ClockStatus::wrong;
  if (check.status == ClockStatus::unchecked || std::exchange(is_wrong_, is_wrong) == is_wrong) {
    return;
  }
  if (!is_wrong)
    return runtime::log_event(runtime::EventKind::damage, runtime::Severity::notice,
                              "The clock of this node agrees with the cluster again");
  runtime::log_event(
      runtime::EventKind::damage, runtime::Severity::critical,
      fmt::format("The clock of this node is {} {} those of the other members. Until it is "
                  "corrected, the node "
                  "coordinates nothing, expires no keys and forwards all reads",
                  runtime::readable_duration(static_cast<double>(std::abs(check.offset_ms)) / 1000),
                  check.offset_ms > 0 ? "ahead of" : "behind"));
}

}  // namespace quorate::server
