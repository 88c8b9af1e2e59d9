#include "quorate/dispatch/routing/gathered_request.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <memory>
#include <utility>
#include <vector>

#include "quorate/coordinator/replication/enough_replicas.h"
#include "quorate/dispatch/listeners/tracking_feed.h"
#include "quorate/dispatch/routing/client_events.h"
#include "quorate/dispatch/routing/cluster_scan.h"
#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/dispatch/routing/peer_requests.h"
#include "quorate/dispatch/routing/slot_requests.h"
#include "quorate/engine/dispatch_env.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/runtime/assert.h"
#include "quorate/runtime/join.h"

namespace quorate::redis {
namespace {

using cluster::ClusterView;
using MemberPlace = ClusterView::Place;

constexpr uint64_t kPartTimeoutUs = 2'000'000;
constexpr uint64_t kKeysTimeoutUs = 30'000'000;         // for commands that visit all keys
constexpr uint64_t kWriteTimeoutUs = 5'000'000;         // longer than the timeout of a commit
constexpr uint64_t kOptionalPartTimeoutUs = 1'000'000;  // for Missing::leave_out

void run_handler(DispatchEnv& env, const Request& request, Finish finish) {
  OutputBuffer reply;
  env.runner().run(request, reply, nullptr, [&finish] { return std::exchange(finish, nullptr); });
  if (finish) finish([&](ReplyWriter& to) { to.raw(reply.view()); });
}

}  // namespace

void GatheredRequest::start(DispatchEnv& env, const Request& request, Missing missing, Done done,
                            const object::SlotSet& slots) {
  QUORATE_ASSERT(env.shard_cluster() != nullptr);
  env.coroutines().start(
      std::make_unique<GatheredRequest>(env, request, missing, std::move(done), slots));
}

GatheredRequest::GatheredRequest(DispatchEnv& env, const Request& request, Missing missing,
                                 Done done, const object::SlotSet& slots)
    : env_(env),
      request_(request),
      missing_(missing),
      done_(std::move(done)),
      reply_(request.spec->gather, env.random()),
      remaining_(slots) {
  deadline_us_ = now_us() + timeout_us();
  unsettled_deadline_us_ = now_us() + kUnsettledTimeoutUs;
}

runtime::Async<void> GatheredRequest::run() {
  if (writes()) ++env_.flushes_in_flight();
  runtime::Status status = co_await gather();
  if (writes()) --env_.flushes_in_flight();
  const bool is_partial =
      !status && writes() && some_done_ && status.error().code != ErrorCode::uncertain;
  if (is_partial) {
    status = runtime::fail(ErrorCode::uncertain, "the command was applied to only some slots: " +
                                                     error_text(status.error()));
  }
  done_(status, reply_);
}

runtime::Async<runtime::Status> GatheredRequest::gather() {
  using Response = std::pair<const Part*, cluster::PeerCalls::Response>;
  const runtime::Channel<Response> responses;
  for (bool is_retry = false;; is_retry = true) {
    const runtime::Result<std::vector<Part>> parts = assign_slots(is_retry);
    if (!parts) co_return std::unexpected(parts.error());
    for (const Part& part : *parts) {
      remaining_.remove(part.slots);
      request_for_slots(env_, part.node, request_.request(0), part.slots, part_timeout_us(),
                        std::bind_front(responses.sender(), &part));
    }
    for (size_t pending = parts->size(); pending > 0; --pending) {
      const Response response = co_await responses;
      on_response(*response.first, response.second);
    }
    if (!status_ || remaining_.empty()) co_return status_;
    if (!refusal_) continue;  // Request the remaining slots after a -SPLIT.

    if (now_us() + kSlotRetryUs > deadline_us_) {
      if (missing_ == Missing::leave_out) co_return runtime::Status();
      co_return std::unexpected(*refusal_);
    }
    refusal_.reset();
    co_await runtime::delay(env_.loop(), kSlotRetryUs);
    if (!env_.clustered()) {
      co_return runtime::fail(ErrorCode::cluster_down,
                              "this node is no longer a member of the cluster");
    }
  }
}

uint64_t GatheredRequest::part_timeout_us() const {
  if (missing_ == Missing::leave_out) return kOptionalPartTimeoutUs;
  const Gather gather = request_.request(0).spec->gather;
  if (gather == Gather::elements || gather == Gather::by_handler) return kKeysTimeoutUs;
  return writes() ? kWriteTimeoutUs : kPartTimeoutUs;
}

// Groups the remaining slots by their current leader. Fails if some slot cannot be served.
runtime::Result<std::vector<GatheredRequest::Part>> GatheredRequest::assign_slots(bool is_retry) {
  const ClusterView& view = *env_.shard_cluster()->view();
  if (writes()) {
    if (auto enough = coordinator::enough_replicas(view, remaining_); !enough)
      return std::unexpected(enough.error());
  }
  std::vector<Part> parts;
  object::SlotSet unserved = remaining_;
  for (size_t number = 0; number < view.led_slots().size(); ++number) {
    const auto place = static_cast<MemberPlace>(number);
    const bool own = place == view.self();
    if (!own && is_down(view.member(place), is_retry)) continue;
    object::SlotSet slots = view.led_slots()[place];
    slots.keep(remaining_);
    unserved.remove(slots);
    Part part{own ? std::nullopt : std::optional(view.member(place).id), slots, slots.size()};
    if (!own && part.size > slots_per_part_) {
      part.size = 0;
      slots.for_each([&](uint16_t slot) {
        if (part.size < slots_per_part_) {
          ++part.size;
        } else {
          part.slots.remove(slot);
        }
      });
    }
    if (part.size != 0) parts.push_back(part);
  }
  if (!unserved.empty() && missing_ == Missing::fail) {
    return runtime::fail(ErrorCode::cluster_down, "Hash slot not served");
  }
  remaining_.remove(unserved);
  return parts;
}

void GatheredRequest::on_response(const Part& part, cluster::PeerCalls::Response response) {
  if (response) {
    part_done(*response, part);
  } else if (response.error() == cluster::CallFailure::no_response && writes()) {
    status_ =
        runtime::fail(ErrorCode::uncertain,
                      "the coordinator of some slots does not answer; the write may take effect");
  } else {
    refused(part, runtime::Error::with_code(ErrorCode::cluster_down,
                                            "the coordinator of some slots cannot be reached"));
  }
}

void GatheredRequest::part_done(std::string_view reply, const Part& part) {
  if (asks_for_retry(code_in_reply(reply))) return refused(part, error_of_part(reply));
  if (reply.starts_with(kSplit) && part.size > 1) {
    size_t pieces = 0;
    std::from_chars(reply.data() + kSplit.size(), reply.data() + reply.size(), pieces);
    slots_per_part_ = std::max<size_t>(1, part.size / std::max<size_t>(2, pieces));
    return remaining_.add(part.slots);
  }
  if (reply.starts_with('-')) {
    // An UNCERTAIN error takes precedence over errors that mean that nothing was done.
    if (status_ || status_.error().code != ErrorCode::uncertain) {
      status_ = std::unexpected(error_of_part(reply));
    }
    return;
  }
  if (!reply_.add(reply)) {
    status_ = writes() ? runtime::fail(ErrorCode::uncertain, "invalid response from another node")
                       : runtime::fail("ERR invalid response from another node");
    return;
  }
  some_done_ = true;
  deadline_us_ = now_us() + timeout_us();
}

void GatheredRequest::refused(const Part& part, const runtime::Error& why) {
  remaining_.add(part.slots);
  refusal_ = why;
  if (why.code == ErrorCode::unsettled && now_us() < unsettled_deadline_us_)
    deadline_us_ = now_us() + timeout_us();
}

// Sends each member a FLUSHDB of no slots, which makes it drop its search indexes. A member that
// misses the request learns of the drop by gossip.
runtime::Async<void> drop_search_indexes(DispatchEnv& env, IndexDrop where) {
  constexpr uint64_t kEmptyPartTimeoutUs = 2'000'000;
  const auto view = env.shard_cluster()->view();
  const std::array<std::string_view, 1> args{"flushdb"};
  const Request flush{.spec = env.commands().find(args),
                      .args = args,
                      .keys = {},
                      .db = env.databases().stored(uint16_t{0}),
                      .by_internal_client = true};
  const runtime::Join<cluster::PeerCalls::Response> responses;
  for (size_t place = 0; place < view->led_slots().size(); ++place) {
    const ClusterView::Node& member = view->members()[place];
    const bool has_slots = !view->led_slots()[place].empty();
    if (!member.healthy() || (has_slots && where == IndexDrop::members_without_slots)) continue;
    const auto node = place == view->self() ? std::nullopt : std::optional(member.id);
    request_for_slots(env, node, flush, {}, kEmptyPartTimeoutUs, responses.expect());
  }
  co_await responses.all();
}

namespace {

runtime::Async<void> finish_flush(DispatchEnv& env, Finish finish) {
  co_await drop_search_indexes(env, IndexDrop::members_without_slots);
  finish([](ReplyWriter& to) { to.ok(); });
}

}  // namespace

void reply_from_cluster(DispatchEnv& env, const Request& request, const ClientState* client,
                        Finish finish) {
  if (request.spec->gather == Gather::by_handler)
    return run_handler(env, request, std::move(finish));
  if (request.spec->has(command_flag::kWrite)) log_flush(env, *request.spec, request.db, client);
  if (request.spec->gather == Gather::pages) {
    return env.coroutines().start(std::make_unique<ClusterScan>(env, request, std::move(finish)));
  }
  object::SlotSet slots = object::SlotSet::all();
  const ClusterView& view = *env.shard_cluster()->view();
  for (unsigned slot = 0; slot < object::kSlots && is_about_own_keys(env, request); ++slot) {
    const auto number = static_cast<uint16_t>(slot);
    if (!view.self_leads(number)) slots.remove(number);
  }
  const bool flushes = request.spec->has(command_flag::kWrite);
  const bool drops_indexes = flushes && !view.search_indexes()->empty() &&
                             (request.spec->has(command_flag::kUsesAllDatabases) ||
                              request.db == env.databases().stored(0));
  GatheredRequest::start(
      env, request, GatheredRequest::Missing::fail,
      [&env, flushes, drops_indexes, finish = std::move(finish)](
          const runtime::Status& status, const GatheredReply& reply) mutable {
        if (flushes) env.tracking_feed().flushed();
        if (status && drops_indexes) {
          return env.coroutines().start(finish_flush(env, std::move(finish)));
        }
        finish([&](ReplyWriter& to) {
          if (status) return reply.write(to);
          to.error(error_text(status.error()));
        });
      },
      slots);
}

}  // namespace quorate::redis
