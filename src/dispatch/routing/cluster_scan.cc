#include "quorate/dispatch/routing/cluster_scan.h"

#include <charconv>
#include <optional>
#include <utility>

#include "quorate/dispatch/engine/arguments.h"
#include "quorate/dispatch/engine/shard_engine.h"
#include "quorate/dispatch/routing/gathered_request.h"
#include "quorate/dispatch/routing/peer_requests.h"
#include "quorate/dispatch/routing/slot_requests.h"
#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {
namespace {

using cluster::ClusterView;

constexpr uint64_t kPageUs = 5'000'000;
constexpr uint64_t kPatienceUs = 2 * kPageUs;
constexpr size_t kCursorArg = 1;

// COUNT, if the options are such as SCAN takes; whoever walks finds fault with others.
uint64_t count_of(Args args) {
  uint64_t count = kScanCountUnlessGiven;
  for (size_t i = kScanOptionsBegin; i + 1 < args.size(); i += 2) {
    if (!same_name(args[i], "COUNT")) continue;
    std::from_chars(args[i + 1].data(), args[i + 1].data() + args[i + 1].size(), count);
  }
  return count;
}

}  // namespace

void ClusterScan::start(ShardEngine& engine, const Request& request, Finish finish) {
  std::make_shared<ClusterScan>(engine, request, std::move(finish))->begin();
}

ClusterScan::ClusterScan(ShardEngine& engine, const Request& request, Finish finish)
    : engine_(engine),
      finish_(std::move(finish)),
      patient_until_us_(now_us() + kPatienceUs),
      settled_by_us_(now_us() + kUnsettledTimeoutUs) {
  request_.add(request);
  request_.seal();
}

void ClusterScan::begin() {
  const Args args = request_.request(0).args;
  const auto cursor = parse_cursor(args[kCursorArg]);
  if (!cursor || place_in(*cursor) >= kWalkEnd) return run_here_alone();
  cursor_ = *cursor;
  wanted_ = count_of(args);
  ask();
}

// A cursor that no walk gave: of no slots, for the error or the end that Redis answers.
void ClusterScan::run_here_alone() {
  run_for_slots(engine_, request_.request(0), {},
                [self = shared_from_this()](std::string_view all) {
                  self->finish_([&](ReplyWriter& reply) { reply.raw(all); });
                });
}

void ClusterScan::ask() {
  if (!engine_.clustered()) return fail("TRYAGAIN this node is no member of the cluster any more");
  const ClusterView& view = *engine_.shard_cluster()->view();
  run_begin_ = run_end_ = slot_of(place_in(cursor_));
  if (is_about_own_keys(engine_, request_.request(0))) {
    while (run_end_ < object::kSlots && !view.self_coordinates(static_cast<uint16_t>(run_end_)))
      ++run_end_;
    if (run_end_ != run_begin_) cursor_ = cursor_at_beginning(slot_begin(run_end_));
    if (run_end_ == object::kSlots) return reply();
    run_begin_ = run_end_;
  }
  const auto place = view.coordinator(static_cast<uint16_t>(run_end_));
  const bool own = place == view.self();
  const bool down =
      place == ClusterView::kNobody || (!own && is_down(view.member(place), asked_before_));
  if (down) return fail("CLUSTERDOWN Hash slot not served");
  asked_before_ = true;
  object::SlotSet run;
  for (; run_end_ < object::kSlots && run_end_ - run_begin_ < run_max_; ++run_end_) {
    const auto slot = static_cast<uint16_t>(run_end_);
    if (view.coordinator(slot) != place) break;
    run.add(slot);
  }
  const std::string cursor = std::to_string(cursor_);
  Request request = request_.request(0);
  std::vector<std::string_view> args(request.args.begin(), request.args.end());
  args[kCursorArg] = cursor;
  request.args = args;
  const std::optional<object::NodeId> node =
      own ? std::nullopt : std::optional(view.member(place).id);
  ask_for_slots(
      engine_, node, request, run, kPageUs,
      [self = shared_from_this()](cluster::PeerCalls::Response answer) { self->answered(answer); });
}

void ClusterScan::answered(cluster::PeerCalls::Response answer) {
  if (!answer) return try_again("CLUSTERDOWN the coordinator of the slot cannot be reached");
  if (answer->starts_with(kTryAgain)) return try_again(answer->substr(1, answer->find("\r\n") - 1));
  if (answer->starts_with(kSplit) && run_max_ > 1) {
    run_max_ = (run_end_ - run_begin_ + 1) / 2;
    return ask();
  }
  if (answer->starts_with('-')) return fail(answer->substr(1, answer->find("\r\n") - 1));
  const auto page = ScanPage::parse(*answer);
  const auto is_in_run = [this](Position position) {
    return position >= slot_begin(run_begin_) && position <= slot_begin(run_end_);
  };
  const bool possible =
      page && (page->cursor == 0 || (page->cursor != cursor_ && is_in_run(place_in(page->cursor))));
  if (!possible) return fail("ERR another node's answer makes no sense");
  take(*page);
}

void ClusterScan::take(const ScanPage& page) {
  const bool run_ended = page.cursor == 0;
  cursor_ = run_ended ? cursor_at_beginning(slot_begin(run_end_)) : page.cursor;
  count_ += page.count;
  pages_.emplace_back(page.keys);
  if (!run_ended || run_end_ == object::kSlots || count_ >= wanted_ || ++runs_ == kRunsMax) {
    return reply();
  }
  asked_before_ = false;
  run_max_ = object::kSlots;
  patient_until_us_ = now_us() + kPatienceUs;
  ask();
}

void ClusterScan::try_again(std::string_view why) {
  if (is_unsettled(why) && now_us() < settled_by_us_) patient_until_us_ = now_us() + kPatienceUs;
  if (now_us() + kAskAgainUs > patient_until_us_) {
    // What has come is worth a page.
    return runs_ > 0 ? reply() : fail(why);
  }
  engine_.run_after(kAskAgainUs, [self = shared_from_this()] { self->ask(); });
}

void ClusterScan::fail(std::string_view text) {
  finish_([&](ReplyWriter& reply) { reply.error(text); });
}

void ClusterScan::reply() {
  finish_([&](ReplyWriter& reply) {
    reply.array(2);
    reply.bulk(std::to_string(place_in(cursor_) == kWalkEnd ? 0 : cursor_));
    reply.array(count_);
    for (const std::string& keys : pages_) reply.raw(keys);
  });
}

}  // namespace quorate::redis
