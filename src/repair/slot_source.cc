#include "quorate/repair/slot_source.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "repair/source_page.h"

namespace quorate::repair {
namespace {

// No further page is begun for a response once its pages are expected to weigh this much.
constexpr size_t kResponseWeight = 1u << 20;
// The maximum number of pages of one response that wait for the disk at the same time.
constexpr size_t kPagesAtOnce = 64;
// Pages beyond this total weight are left out, so that the response always fits into a message.
constexpr size_t kResponseBytesMax = 64u << 20;
// The expected weight rises to that of a heavy page at once, and decays by 1/kWeightDecay per page.
constexpr size_t kWeightDecay = 16;

}  // namespace

using object::CausalContext;

SlotSource::SlotSource(const RepairParts& parts, const RecentDots& recent, Settings settings)
    : parts_(parts),
      recent_(recent),
      settings_(settings),
      walk_(parts.random.next() | 1),
      page_weight_(settings.page_bytes) {
  // A malformed request gets no response, so the requester times out.
  parts.calls.serve(cluster::PeerService::pull_slot,
                    [this](const object::NodeId&, std::string_view body,
                           cluster::PeerCalls::Reply reply) { compare(body, reply); });
  parts.bulk.serve(cluster::PeerService::pull_slot_batch,
                   std::bind_front(&SlotSource::fetch, this));
}

bool has_all(const storage::ShardStore& store, const SlotClock& of,
             std::span<const std::optional<object::ActorId>> handles) {
  const CausalContext known = translated(of.clock, handles);
  return known.runs().size() == of.clock.runs().size() && store.clocks().covers(of.slot, known);
}

void SlotSource::compare(std::string_view body, cluster::PeerCalls::Reply reply) {
  const auto request = wire::decode<CompareRequest>(body);
  if (!request) return;
  const auto handles = handles_of(request->actors, parts_.actors);
  const auto missing = [&](const SlotClock& of) {
    return parts_.store.clocks().clock(of.slot).without(translated(of.clock, handles));
  };
  std::vector<Compared> compared;
  std::vector<SlotClock> ahead;
  for (const SlotClock& of : request->slots) {
    if (!parts_.store.shape().owns(of.slot)) return;
    const bool covered =
        request->who == Lacking::requester
            ? missing(of).empty()
            : !parts_.store.damage().is_damaged(of.slot) && has_all(parts_.store, of, handles);
    const bool nothing =
        request->who == Lacking::responder && !parts_.store.core().has_keys(of.slot);
    compared.push_back(covered ? Compared::covered : nothing ? Compared::nothing : Compared::more);
    if (!covered || request->who == Lacking::requester) continue;
    auto more = missing(of);
    if (!more.empty()) ahead.push_back({of.slot, std::move(more)});
  }
  std::string response = wire::encode(wire::List<Compared>{compared});
  ++statistics_.requests;
  if (request->who == Lacking::requester) return reply(response);
  response += encode_compare(ahead, parts_.actors);
  // After a failed sync the changes are not on disk. No response is sent; the requester times out.
  const uint64_t end = parts_.store.journal().end_position();
  parts_.store.syncs().when_synced(end, [this, end, reply, response] {
    if (parts_.store.journal().synced_position() >= end) reply(response);
  });
}

// Batch serves the fetch requests of one message, and lives until the response is sent. It builds
// the pages concurrently, so that their disk reads overlap.
class SlotSource::Batch : public std::enable_shared_from_this<Batch> {
 public:
  Batch(SlotSource& source, const object::NodeId& from, std::vector<FetchRequest> requests,
        cluster::PeerCalls::Reply reply)
      : source_(source),
        from_(from),
        requests_(std::move(requests)),
        reply_(reply),
        pages_(requests_.size()) {}

  void start_pages() {
    // This is re-entered when a page completes immediately.
    if (std::exchange(starting_, true)) return;
    const uint64_t until_us = end_of_slice_us();
    while (started_ < requests_.size() && running_ < kPagesAtOnce &&
           weight_ + running_ * source_.page_weight_ < kResponseWeight) {
      start_page(started_++);
      if (is_for_region() && source_.parts_.loop.turn_us() > until_us) return resume_later();
    }
    starting_ = false;
    if (running_ == 0) respond();
  }

 private:
  bool is_for_region() const { return from_ == cluster::PeerCalls::kOtherRegion; }

  // Clients never wait for another region, so its pages get only a short slice of each turn. The
  // slice grows with the turn, so that a busy node still lets the region catch up.
  uint64_t end_of_slice_us() const {
    constexpr uint64_t kSliceUsMin = 40, kTurnDivisor = 8;
    const uint64_t turn_us = is_for_region() ? source_.parts_.loop.turn_us() : 0;
    return std::max(kSliceUsMin, turn_us + turn_us / kTurnDivisor);
  }

  void resume_later() {
    source_.parts_.loop.post([self = shared_from_this()] {
      self->starting_ = false;
      self->start_pages();
    });
  }

  // This node does not wait for other regions before it drops a slot. Their walks must then start
  // again, or they would take the missing keys as removed.
  uint64_t walk() const {
    const RepairParts& parts = source_.parts_;
    const uint64_t dropped = is_for_region() ? parts.store.flusher().dropped_slots() : 0;
    return source_.walk_ + 2 * (dropped + parts.access.discards());
  }

  void start_page(size_t index) {
    ++running_;
    const SourcePage::Parts parts{source_.parts_, source_.recent_, source_.settings_,
                                  source_.statistics_, walk()};
    const object::Key slot{{}, 0, requests_[index].slot, 0};
    auto built = [self = shared_from_this(), index, slot, walk = walk()](std::string page,
                                                                         size_t weight) {
      auto add = [self, index, walk, page = std::move(page), weight](bool is_shareable) mutable {
        const bool is_valid = is_shareable && walk == self->walk();
        self->add(index, is_valid ? std::move(page) : encode_page({}, self->source_.parts_.actors),
                  weight);
      };
      self->source_.parts_.access.when_shareable(self->from_, slot, std::move(add));
    };
    std::make_shared<SourcePage>(parts, std::move(requests_[index]), std::move(built))->start();
  }

  void add(size_t index, std::string page, size_t weight) {
    size_t& expected = source_.page_weight_;
    expected = std::max(weight, expected - expected / kWeightDecay);
    weight_ += weight;
    if (index == 0 || weight_ <= kResponseBytesMax) pages_[index] = std::move(page);
    --running_;
    start_pages();
  }

  void respond() {
    source_.parts_.access.after_journal([self = shared_from_this()] {
      self->reply_.when_free([self] {
        const std::string body = wire::encode(self->pages_);
        self->source_.statistics_.fetch_bytes += body.size();
        self->reply_(body);
      });
    });
  }

  SlotSource& source_;
  const object::NodeId from_;
  std::vector<FetchRequest> requests_;
  cluster::PeerCalls::Reply reply_;
  std::vector<std::string> pages_;
  size_t started_ = 0, running_ = 0, weight_ = 0;
  bool starting_ = false;
};

void SlotSource::fetch(const object::NodeId& from, std::string_view body,
                       cluster::PeerCalls::Reply reply) {
  const auto parts = decode_batch(body);
  if (!parts) return;
  std::vector<FetchRequest> requests;
  for (const std::string_view part : *parts) {
    auto request = wire::decode<FetchRequest>(part);
    if (!request || !parts_.store.shape().owns(request->slot)) return;
    requests.push_back(*std::move(request));
  }
  ++statistics_.requests;
  statistics_.fetch_bytes += body.size();
  std::make_shared<Batch>(*this, from, std::move(requests), reply)->start_pages();
}

}  // namespace quorate::repair
