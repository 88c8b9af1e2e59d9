#include "quorate/repair/range_source.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <utility>

#include "quorate/storage/value/element_ranges.h"
#include "quorate/storage/value/stored_object.h"

#include "repair/key_elements.h"

namespace quorate::repair {
namespace {

// The maximum number of ranges in one response for a key with cold segments. Each range bound
// inside a cold segment costs a disk read.
constexpr size_t kColdRangesMax = 16;

// RangeBatch builds the batch of changes for one response.
class RangeBatch {
 public:
  RangeBatch(const RepairParts& parts, const object::Key& key, object::RangeState::Mode mode)
      : key_(key),
        entry_(*parts.store.find(key)),
        writer_(parts.actors),
        state_{mode, {}, {parts.store.contexts().seen_by(key), {}}} {}

  // Adds the elements in `range` and returns their number.
  size_t add(const storage::ElementTree& tree, object::ElementRange range) {
    object::Object::Elements& elements = state_.object.elements;
    elements.clear();
    storage::visit_range(tree, range, [&elements](const storage::ElementView& element) {
      object::Object alone = storage::object_of(element.state);
      elements.push_back({std::string(element.id), std::move(alone.elements.front().versions)});
    });
    if (!std::ranges::is_sorted(elements, {}, &object::Element::id)) {
      std::ranges::sort(elements, {}, &object::Element::id);
    }
    announce(std::move(range));
    return elements.size();
  }
  void announce(object::ElementRange range) {
    state_.range = std::move(range);
    writer_.add(range_change(key_, entry_.dot(), entry_.hlc(), state_, payload_));
  }
  size_t bytes() const { return writer_.bytes(); }
  std::string finish() {
    std::string batch;
    if (!writer_.empty()) writer_.finish(batch);
    return batch;
  }

 private:
  const object::Key& key_;
  const storage::Entry& entry_;
  object::ChangeWriter writer_;
  object::RangeState state_;
  std::string payload_;
};

}  // namespace

RangeSource::RangeSource(const RepairParts& parts, Settings settings)
    : parts_(parts), settings_(settings), incarnation_(parts.random.next()) {
  parts.bulk.serve(cluster::PeerService::ranges, std::bind_front(&RangeSource::serve, this));
}

// A malformed request gets no response, so the requester times out.
void RangeSource::serve(const object::NodeId& from, std::string_view body,
                        cluster::PeerCalls::Reply reply) {
  auto decoded = wire::decode<RangeRequest>(body);
  const storage::StoreShape& shape = parts_.store.shape();
  if (!decoded || decoded->key.db >= shape.databases) return;
  const auto request = std::make_shared<const RangeRequest>(*std::move(decoded));
  const auto key = request->key.key(shape.hash_seed);
  if (!shape.owns(key.slot)) return;
  ++statistics_.requests;
  statistics_.bytes += body.size();
  parts_.access.when_ready(key, [this, from, key, request, reply](const runtime::Status& status) {
    // A damaged slot may lack any key or element, and a replacement would remove those.
    if (request->replaces && parts_.store.damage().is_damaged(key.slot)) {
      return reply(wire::encode(RangeResponse{}));
    }
    std::string response;
    try {
      const bool is_here = status && parts_.store.find(key) != nullptr;
      const bool is_absent = status && request->replaces;
      response = is_here ? respond(key, *request)
                         : wire::encode(RangeResponse{is_absent ? incarnation() : 0});
    } catch (const storage::UnreadableSegment&) {
      response = wire::encode(RangeResponse{});
    }
    statistics_.bytes += response.size();
    auto send = [this, reply, response = std::move(response)](bool is_shareable) mutable {
      if (!is_shareable) return reply(wire::encode(RangeResponse{}));
      parts_.access.after_journal([reply, response = std::move(response)]() mutable {
        reply.when_free([reply, response = std::move(response)] { reply(response); });
      });
    };
    parts_.access.when_shareable(from, key, std::move(send));
  });
}

uint64_t RangeSource::incarnation() const {
  return (incarnation_ + 2 * parts_.store.flusher().dropped_slots()) | 1;
}

std::string RangeSource::respond(const object::Key& key, const RangeRequest& request) {
  using Mode = object::RangeState::Mode;
  using Outcome = RangeResponse::Outcome;
  const KeyElements elements(parts_.store, key);
  const storage::ElementTree& tree = elements.tree();
  Mode mode = request.unites ? Mode::unite : Mode::merge;
  if (request.replaces) mode = Mode::replace;
  RangeBatch batch(parts_, key, request.ranges.empty() ? Mode::announce : mode);
  RangeResponse response{incarnation()};
  if (request.ranges.empty()) {
    const storage::Entry* const entry = parts_.store.find(key);
    response.versions_digest = tree.sum().digest;
    response.shown_digest = storage::is_visible(entry) ? parts_.store.digest_of(*entry) : 0;
    const auto backlog = elements.backlog();
    batch.announce(backlog ? storage::span_of_ids(tree, *backlog) : object::ElementRange());
  }
  for (const RangeRequest::Range& range : request.ranges) {
    const bool has_read_enough =
        elements.has_cold_segments() && response.outcomes.size() == kColdRangesMax;
    if (batch.bytes() >= settings_.page_bytes || has_read_enough) break;
    const bool equal = storage::sums_of(tree, range.ids).inside().digest == range.digest;
    if (equal || !range.wants_elements) {
      response.outcomes.push_back(equal ? Outcome::equal : Outcome::differs);
      continue;
    }
    response.outcomes.push_back(Outcome::sent);
    const auto cut = storage::measure(tree, range.ids, settings_.page_bytes - batch.bytes()).cut;
    statistics_.elements_sent += batch.add(tree, {range.ids.from, cut.value_or(range.ids.until)});
    response.sent_until = cut.value_or("");
    if (cut) break;
  }
  const std::string changes = batch.finish();
  response.changes = changes;
  return wire::encode(response);
}

}  // namespace quorate::repair
