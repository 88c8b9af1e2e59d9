#include "quorate/dispatch/routing/cluster_scan.h"

#include <charconv>
#include <memory>
#include <optional>
#include <utility>

#include "quorate/dispatch/routing/gathered_request.h"
#include "quorate/dispatch/routing/peer_requests.h"
#include "quorate/dispatch/routing/slot_requests.h"
#include "quorate/engine/arguments.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/table/command_table.h"

namespace quorate::redis {
namespace {

using cluster::ClusterView;

constexpr uint64_t kPageTimeoutUs = 5'000'000;
constexpr uint64_t kScanTimeoutUs = 2 * kPageTimeoutUs;
constexpr size_t kCursorArg = 1;

// Returns the number that follows the option `name`, or `value` if it is missing or invalid.
uint64_t scan_option(Args args, std::string_view name, uint64_t value) {
  for (size_t i = kScanOptionsBegin; i + 1 < args.size(); i += 2) {
    if (!same_name(args[i], name)) continue;
    std::from_chars(args[i + 1].data(), args[i + 1].data() + args[i + 1].size(), value);
  }
  return value;
}

}  // namespace

ClusterScan::ClusterScan(DispatchEnv& env, const Request& request, Finish finish)
    : env_(env),
      request_(request),
      finish_(std::move(finish)),
      deadline_us_(now_us() + kScanTimeoutUs),
      unsettled_deadline_us_(now_us() + kUnsettledTimeoutUs) {}

runtime::Async<void> ClusterScan::run() {
  const auto cursor = parse_cursor(request_.request(0).args[kCursorArg]);
  if (!cursor || position_in(*cursor) >= kWalkEnd) {
    // No scan can have returned this cursor. Running SCAN over no slots gives the error, or the
    // empty last page, that Redis would return.
    const runtime::Channel<std::string_view> ran;
    run_for_slots(env_, request_.request(0), {}, ran.sender());
    const std::string_view page = co_await ran;
    finish_([&](ReplyWriter& reply) { reply.raw(page); });
    co_return;
  }
  read_options(*cursor);
  const runtime::Status status = co_await scan();
  finish_([&](ReplyWriter& reply) {
    if (status) return write_page(reply);
    reply.error(error_text(status.error()));
  });
}

void ClusterScan::read_options(uint64_t cursor) {
  const Args args = request_.request(0).args;
  cursor_ = cursor;
  pass_ = ScanPass(env_.placement(), request_.request(0), cursor);
  wanted_ = scan_option(args, "COUNT", kScanCountUnlessGiven);
  const uint64_t slot = scan_option(args, "SLOT", object::kSlots);
  is_of_one_slot_ =
      slot < object::kSlots && request_.request(0).db == 0 && !env_.placement().has_rules();
  if (is_of_one_slot_) {
    run_max_ = 1;
    const Position first = slot_begin(static_cast<unsigned>(slot));
    if (position_in(cursor_) < first) cursor_ = cursor_at_slot(static_cast<unsigned>(slot));
  }
}

// Collects the pages of one call. If it fails, the error is the text of the client's reply.
runtime::Async<runtime::Status> ClusterScan::scan() {
  const runtime::Channel<cluster::PeerCalls::Response> responses;
  while (env_.clustered()) {
    if (!skip_slots_of_other_nodes()) co_return runtime::Status();
    if (runtime::Status sent = request_page(responses.sender()); !sent) co_return sent;
    const cluster::PeerCalls::Response response = co_await responses;
    const runtime::Result<Next> next = on_response(response);
    if (!next) co_return std::unexpected(next.error());
    if (*next == Next::reply) co_return runtime::Status();
    if (*next == Next::pause) {
      co_await runtime::delay(env_.loop(), kSlotRetryUs);
    }
  }
  co_return runtime::fail(ErrorCode::try_again, "this node is no longer a member of the cluster");
}

// If the scan covers only this node's keys, moves the cursor to the next slot that this node leads.
// Returns whether a slot is left.
bool ClusterScan::skip_slots_of_other_nodes() {
  if (!is_about_own_keys(env_, request_.request(0))) return true;
  const ClusterView& view = *env_.shard_cluster()->view();
  const unsigned first = slot_of(position_in(cursor_));
  unsigned slot = first;
  while (slot < object::kSlots && !view.self_leads(static_cast<uint16_t>(slot))) ++slot;
  if (slot != first) cursor_ = cursor_at_slot(slot);
  return slot < object::kSlots;
}

runtime::Status ClusterScan::request_page(cluster::PeerCalls::Done done) {
  const ClusterView& view = *env_.shard_cluster()->view();
  run_begin_ = run_end_ = slot_of(position_in(cursor_));
  const auto place = view.leader(static_cast<uint16_t>(run_end_));
  const bool own = place == view.self();
  const bool down =
      place == ClusterView::kNobody || (!own && is_down(view.member(place), is_retry_));
  if (down) return runtime::fail(ErrorCode::cluster_down, "Hash slot not served");
  is_retry_ = true;
  object::SlotSet run;
  for (; run_end_ < object::kSlots && run_end_ - run_begin_ < run_max_; ++run_end_) {
    const auto slot = static_cast<uint16_t>(run_end_);
    if (view.leader(slot) != place) break;
    run.add(slot);
  }
  const std::string cursor = std::to_string(cursor_);
  Request request = request_.request(0);
  std::vector<std::string_view> args(request.args.begin(), request.args.end());
  args[kCursorArg] = cursor;
  request.args = args;
  const std::optional<object::NodeId> node =
      own ? std::nullopt : std::optional(view.member(place).id);
  request_for_slots(env_, node, request, run, kPageTimeoutUs, std::move(done));
  return {};
}

runtime::Result<ClusterScan::Next> ClusterScan::on_response(cluster::PeerCalls::Response response) {
  if (!response) {
    return on_refusal(runtime::Error::with_code(ErrorCode::cluster_down,
                                                "the coordinator of the slot cannot be reached"));
  }
  if (response->starts_with(kSplit) && run_max_ > 1) {
    run_max_ = (run_end_ - run_begin_ + 1) / 2;
    return Next::request;
  }
  if (response->starts_with('-')) {
    const runtime::Error error = error_of_part(*response);
    if (asks_for_retry(error.code)) return on_refusal(error);
    return std::unexpected(error);
  }
  const auto page = ScanPage::parse(*response);
  const auto is_in_run = [this](Position position) {
    return position >= slot_begin(run_begin_) && position <= slot_begin(run_end_);
  };
  const bool is_valid = page && (page->cursor == 0 ||
                                 (page->cursor != cursor_ && is_in_run(position_in(page->cursor))));
  if (!is_valid) return runtime::fail("ERR invalid response from another node");
  return add_page(*page);
}

runtime::Result<ClusterScan::Next> ClusterScan::on_refusal(const runtime::Error& why) {
  if (why.code == ErrorCode::unsettled && now_us() < unsettled_deadline_us_)
    deadline_us_ = now_us() + kScanTimeoutUs;
  if (now_us() + kSlotRetryUs <= deadline_us_) return Next::pause;
  // After the deadline, reply with the slot ranges scanned so far, if any, instead of failing.
  if (runs_ > 0) return Next::reply;
  return std::unexpected(why);
}

ClusterScan::Next ClusterScan::add_page(const ScanPage& page) {
  const bool run_ended = page.cursor == 0;
  if (is_of_one_slot_) run_end_ = object::kSlots;
  cursor_ = run_ended ? cursor_at_slot(run_end_) : page.cursor;
  count_ += page.count;
  pages_.emplace_back(page.keys);
  if (!run_ended || run_end_ == object::kSlots || count_ >= wanted_ || ++runs_ == kRunsMax) {
    return Next::reply;
  }
  is_retry_ = false;
  run_max_ = object::kSlots;
  deadline_us_ = now_us() + kScanTimeoutUs;
  return Next::request;
}

void ClusterScan::write_page(ReplyWriter& reply) const {
  reply.array(2);
  reply.bulk(std::to_string(pass_.reply_cursor(position_in(cursor_) == kWalkEnd ? 0 : cursor_)));
  reply.array(count_);
  for (const std::string& keys : pages_) reply.raw(keys);
}

}  // namespace quorate::redis
