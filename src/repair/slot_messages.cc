#include "quorate/repair/slot_messages.h"

#include <algorithm>
#include <utility>

#include "quorate/runtime/assert.h"

namespace quorate::repair {
namespace {

using object::Actor;
using object::ActorId;
using object::CausalContext;

// Replaces the context's handles by indices into `actors`, to which it adds the missing ones.
CausalContext indexed(const CausalContext& context, const object::ActorTable& table,
                      std::vector<Actor>& actors) {
  std::vector<CausalContext::Run> runs(context.runs().begin(), context.runs().end());
  for (auto& run : runs) {
    const Actor* const actor = table.actor(run.actor);
    QUORATE_ASSERT(actor != nullptr);
    const auto at = std::ranges::find(actors, *actor);
    run.actor = static_cast<ActorId>(at - actors.begin());
    if (at == actors.end()) actors.push_back(*actor);
  }
  return CausalContext::of(std::move(runs));
}

}  // namespace

bool is_indexed_by(const CausalContext& context, std::span<const Actor> actors) {
  return std::ranges::all_of(context.runs(), [&](const auto& run) {
    return static_cast<size_t>(run.actor) < actors.size();
  });
}

uint64_t dots_in(const CausalContext& clock) {
  uint64_t dots = 0;
  for (const auto& run : clock.runs()) dots += run.last - run.first + 1;
  return dots;
}

// ---- compare

std::string encode_compare(const std::vector<SlotClock>& slots, const object::ActorTable& table,
                           Lacking who) {
  CompareRequest request{who, {}, {}};
  request.slots.reserve(slots.size());
  for (const auto& [slot, clock] : slots)
    request.slots.push_back({slot, indexed(clock, table, request.actors)});
  return wire::encode(request);
}

bool CompareRequest::has_valid_slots() const {
  return std::ranges::adjacent_find(slots, std::greater_equal(), &SlotClock::slot) == slots.end() &&
         std::ranges::all_of(slots,
                             [this](const auto& of) { return is_indexed_by(of.clock, actors); });
}

std::optional<std::vector<Compared>> decode_compared(std::string_view body, size_t slots) {
  auto compared = wire::decode<wire::List<Compared>>(body);
  const auto is_known = [](Compared result) { return result <= Compared::nothing; };
  if (!compared || body.size() != slots || !std::ranges::all_of(compared->elements, is_known))
    return std::nullopt;
  return std::move(compared->elements);
}

std::optional<CoverageResponse> decode_coverage(std::string_view body, size_t slots) {
  auto compared = decode_compared(body.substr(0, slots), slots);
  if (!compared) return std::nullopt;
  auto ahead = wire::decode<CompareRequest>(body.substr(slots));
  if (!ahead) return std::nullopt;
  return CoverageResponse{*std::move(compared), *std::move(ahead)};
}

// ---- fetch

std::string encode_fetch(FetchRequest request, const object::ActorTable& table) {
  request.actors.clear();
  request.clock = indexed(request.clock, table, request.actors);
  return wire::encode(request);
}

std::string encode_page(FetchResponse response, const object::ActorTable& table) {
  response.actors.clear();
  response.covers = indexed(response.covers, table, response.actors);
  return wire::encode(response);
}

std::optional<std::vector<std::string_view>> decode_batch(std::string_view body) {
  auto parts = wire::decode<std::vector<std::string_view>>(body);
  if (!parts || parts->empty() || parts->size() > kBatchedFetchesMax || parts->front().empty())
    return std::nullopt;
  return parts;
}

// ---- actors

CausalContext translated(const CausalContext& context,
                         std::span<const std::optional<ActorId>> handles) {
  std::vector<CausalContext::Run> runs;
  for (auto run : context.runs()) {
    const auto& handle = handles[static_cast<size_t>(run.actor)];
    if (!handle) continue;
    run.actor = *handle;
    runs.push_back(run);
  }
  return CausalContext::of(std::move(runs));
}

std::vector<std::optional<ActorId>> handles_of(std::span<const Actor> actors,
                                               const object::ActorTable& table) {
  std::vector<std::optional<ActorId>> handles;
  for (const Actor& actor : actors) handles.push_back(table.find(actor));
  return handles;
}

}  // namespace quorate::repair
