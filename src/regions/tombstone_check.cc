#include "regions/tombstone_check.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "quorate/runtime/join.h"
#include "quorate/runtime/mutants.h"

namespace quorate::redis {
namespace {

// The response of one endpoint of another region.
struct CoveredPart {
  std::vector<repair::SlotClock> slots;
  std::optional<repair::CoverageResponse> coverage;
};

// Returns those of `slots` in which this node has all dots that the other regions have reported.
object::SlotSet confirmed_slots(RegionContext& context, object::SlotSet slots,
                                const std::vector<CoveredPart>& parts) {
  for (const CoveredPart& part : parts) {
    if (!part.coverage) continue;
    const repair::CompareRequest& ahead = part.coverage->ahead;
    const auto handles = repair::handles_of(ahead.actors, context.actors());
    for (const repair::SlotClock& of : ahead.slots) {
      if (slots.contains(of.slot) && !repair::has_all(context.store(), of, handles)) {
        slots.remove(of.slot);
      }
    }
  }
  return slots;
}

// The newest changes of the other regions travel on other connections, and get a moment to arrive.
void confirm_parts(RegionContext& context, object::SlotSet covered,
                   coordinator::LinkedRegions::Confirmed done, std::vector<CoveredPart> parts) {
  constexpr uint64_t kLateChangesUs = 100'000;
  for (const auto& [slots, coverage] : parts) {
    for (size_t i = 0; i < slots.size(); ++i) {
      if (!coverage || coverage->slots[i] != repair::Compared::covered)
        covered.remove(slots[i].slot);
    }
  }
  if (confirmed_slots(context, covered, parts) == covered) return done(covered);
  context.env().run_after(kLateChangesUs, [&context, covered, done = std::move(done),
                                           parts = std::move(parts)]() mutable {
    done(confirmed_slots(context, covered, parts));
  });
}

}  // namespace

void check_tombstones(RegionContext& context, std::span<RegionLink* const> links,
                      const std::vector<repair::SlotClock>& slots,
                      coordinator::LinkedRegions::Confirmed done) {
  object::SlotSet all;
  for (const repair::SlotClock& of : slots) all.add(of.slot);
  if (runtime::mutant(runtime::Mutant::sweep_ignores_regions)) return done(all);
  if (!std::ranges::all_of(links, &RegionLink::is_up)) return done({});
  const runtime::Join<CoveredPart> calls;
  for (RegionLink* const link : links) {
    for (auto& part : divide_by_endpoint(slots, *link->other()->routes)) {
      const std::string body =
          encode_compare(part.slots, context.actors(), repair::Lacking::responder);
      auto add = [ended = calls.expect(),
                  asked = std::move(part.slots)](const LinkResponse& response) {
        ended(CoveredPart{
            asked, response ? repair::decode_coverage(*response, asked.size()) : std::nullopt});
      };
      link->call(part.endpoint, LinkService::coverage, body, std::move(add));
    }
  }
  calls.then([&context, all, done = std::move(done)](std::vector<CoveredPart> parts) mutable {
    confirm_parts(context, all, std::move(done), std::move(parts));
  });
}

}  // namespace quorate::redis
