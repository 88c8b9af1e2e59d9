#include "regions/tombstone_check.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "quorate/runtime/mutants.h"

namespace quorate::redis {
namespace {

class TombstoneCheck : public std::enable_shared_from_this<TombstoneCheck> {
 public:
  TombstoneCheck(RegionContext& context, coordinator::LinkedRegions::Confirmed done)
      : context_(context), done_(std::move(done)) {}

  void start(std::span<RegionLink* const> links, const std::vector<repair::SlotClock>& slots) {
    for (const repair::SlotClock& of : slots) confirmed_.add(of.slot);
    if (runtime::mutant(runtime::Mutant::sweep_ignores_regions)) return done_(confirmed_);
    if (!std::ranges::all_of(links, &RegionLink::is_up)) return done_({});
    for (RegionLink* const link : links) {
      for (auto& part : divide_by_endpoint(slots, *link->other()->routes)) {
        ++missing_;
        const std::string body =
            encode_compare(part.slots, context_.actors(), repair::Lacking::responder);
        link->call(
            part.endpoint, LinkService::coverage, body,
            std::bind_front(&TombstoneCheck::responded, shared_from_this(), std::move(part.slots)));
      }
    }
    one_ended();
  }

 private:
  void responded(const std::vector<repair::SlotClock>& slots, const LinkResponse& response) {
    auto coverage = response ? repair::decode_coverage(*response, slots.size()) : std::nullopt;
    for (size_t i = 0; i < slots.size(); ++i) {
      if (!coverage || coverage->slots[i] != repair::Compared::covered) {
        confirmed_.remove(slots[i].slot);
      }
    }
    if (coverage) ahead_.push_back(std::move(coverage->ahead));
    one_ended();
  }

  // The newest changes of the other regions travel on other connections, and get a moment to
  // arrive.
  void one_ended() {
    constexpr uint64_t kLateChangesUs = 100'000;
    if (--missing_ != 0) return;
    if (with_all_changes() == confirmed_) return done_(confirmed_);
    context_.engine().run_after(
        kLateChangesUs, [self = shared_from_this()] { self->done_(self->with_all_changes()); });
  }

  object::SlotSet with_all_changes() const {
    object::SlotSet slots = confirmed_;
    for (const repair::CompareRequest& ahead : ahead_) {
      const auto handles = repair::handles_of(ahead.actors, context_.actors());
      for (const repair::SlotClock& of : ahead.slots) {
        if (slots.contains(of.slot) && !repair::has_all(context_.store(), of, handles)) {
          slots.remove(of.slot);
        }
      }
    }
    return slots;
  }

  RegionContext& context_;
  coordinator::LinkedRegions::Confirmed done_;
  object::SlotSet confirmed_;
  std::vector<repair::CompareRequest> ahead_;  // the other regions' dots beyond the clocks
  size_t missing_ = 1;
};

}  // namespace

void check_tombstones(RegionContext& context, std::span<RegionLink* const> links,
                      const std::vector<repair::SlotClock>& slots,
                      coordinator::LinkedRegions::Confirmed done) {
  std::make_shared<TombstoneCheck>(context, std::move(done))->start(links, slots);
}

}  // namespace quorate::redis
