#include "quorate/repair/slot_messages.h"

#include <algorithm>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/object/key.h"
#include "quorate/runtime/assert.h"

namespace quorate::repair {
namespace {

using object::Actor;
using object::ActorId;
using object::ByteReader;
using object::ByteWriter;
using object::CausalContext;

constexpr uint8_t kLast = 1, kDamaged = 2;
constexpr unsigned kWantedShift = 2, kPageFlags = 15;
constexpr size_t kSlotBytesMin = 2;

// NamedWriter buffers a message body and collects the actors that its contexts refer to, because
// the list of actors must be written before the body.
class NamedWriter {
 public:
  explicit NamedWriter(const object::ActorTable& table) : table_(table) {}

  void context(const CausalContext& dots) {
    std::vector<CausalContext::Run> runs(dots.runs().begin(), dots.runs().end());
    for (auto& run : runs) run.actor = index_of(run.actor);
    CausalContext::of(std::move(runs)).write_to(out_);
  }
  ByteWriter& body() { return out_; }
  void finish(ByteWriter& out) const {
    out.varint(actors_.size());
    for (const ActorId handle : actors_) {
      const Actor* const actor = table_.actor(handle);
      QUORATE_ASSERT(actor != nullptr);
      write_actor(out, *actor);
    }
    out.raw(bytes_);
  }

 private:
  ActorId index_of(ActorId handle) {
    const auto at = std::ranges::find(actors_, handle);
    const auto index = static_cast<uint32_t>(at - actors_.begin());
    if (at == actors_.end()) actors_.push_back(handle);
    return static_cast<ActorId>(index);
  }

  const object::ActorTable& table_;
  std::vector<ActorId> actors_;  // by index
  std::string bytes_;
  ByteWriter out_{bytes_};
};

CausalContext read_context(ByteReader& in, const std::vector<Actor>& actors) {
  CausalContext context = CausalContext::read_from(in);
  for (const auto& run : context.runs()) {
    if (static_cast<size_t>(run.actor) >= actors.size()) in.reject();
  }
  return context;
}

uint16_t read_number(ByteReader& in, uint64_t below) {
  const uint64_t number = in.varint();
  if (number >= below) in.reject();
  return static_cast<uint16_t>(number);
}

Cursor read_cursor(ByteReader& in) {
  Cursor cursor;
  cursor.db = read_number(in, uint64_t{UINT16_MAX} + 1);
  cursor.hash = in.fixed64();
  return cursor;
}

void write_cursor(ByteWriter& out, const Cursor& cursor) {
  out.varint(cursor.db);
  out.fixed64(cursor.hash);
}

enum class RequestKind : uint8_t {
  compare = 1,
  fetch = 2,
  compare_with_responder = 3,
  fetch_some = 4
};

// Writes the additional fields of a request that does not want all states.
void write_selection(ByteWriter& out, const FetchRequest& request) {
  out.byte(static_cast<uint8_t>(request.wanted));
  if (request.wanted == Wanted::tagged) {
    out.byte(request.until ? 1 : 0);
    if (request.until) write_cursor(out, *request.until);
    out.varint(request.tags.size());
    uint16_t before = 0;
    for (const uint16_t tag : request.tags) out.varint(tag - std::exchange(before, tag));
  } else if (request.wanted == Wanted::named) {
    out.varint(request.names.size());
    for (const KeyName& key : request.names) {
      out.varint(key.db);
      out.sized(key.name);
    }
  }
}

void read_selection(ByteReader& in, FetchRequest& request) {
  constexpr uint64_t kNumbers = uint64_t{UINT16_MAX} + 1;
  request.wanted = static_cast<Wanted>(in.byte());
  if (request.wanted == Wanted::tagged) {
    if (read_number(in, 2) != 0) request.until = read_cursor(in);
    uint16_t tag = 0;
    for (uint64_t left = in.count(1); left > 0 && in.ok(); --left) {
      const uint16_t step = read_number(in, kNumbers - tag);
      if (step == 0 && !request.tags.empty()) in.reject();
      tag += step;
      request.tags.push_back(tag);
    }
  } else if (request.wanted == Wanted::named) {
    for (uint16_t left = read_number(in, kNamedKeysMax + 1); left > 0 && in.ok(); --left) {
      const uint16_t db = read_number(in, kNumbers);
      request.names.push_back({db, std::string(in.sized())});
    }
  } else if (request.wanted != Wanted::digests) {
    in.reject();
  }
}

}  // namespace

uint64_t dots_in(const CausalContext& clock) {
  uint64_t dots = 0;
  for (const auto& run : clock.runs()) dots += run.last - run.first + 1;
  return dots;
}

// ---- compare

std::string encode_compare(const std::vector<SlotClock>& slots, const object::ActorTable& table,
                           Lacking who) {
  NamedWriter named(table);
  named.body().varint(slots.size());
  for (const SlotClock& of : slots) {
    named.body().varint(of.slot);
    named.context(of.clock);
  }
  std::string body;
  ByteWriter out(body);
  out.byte(static_cast<uint8_t>(who == Lacking::requester ? RequestKind::compare
                                                          : RequestKind::compare_with_responder));
  named.finish(out);
  return body;
}

std::optional<CompareRequest> decode_compare(std::string_view body) {
  ByteReader in(body);
  CompareRequest request;
  const auto kind = static_cast<RequestKind>(in.byte());
  if (kind == RequestKind::compare_with_responder) {
    request.who = Lacking::responder;
  } else if (kind != RequestKind::compare) {
    return std::nullopt;
  }
  request.actors = read_actors(in);
  const uint64_t count = in.count(kSlotBytesMin);
  if (count > kComparedSlotsMax) return std::nullopt;
  for (uint64_t i = 0; i < count && in.ok(); ++i) {
    SlotClock of;
    of.slot = read_number(in, object::kSlots);
    if (i > 0 && of.slot <= request.slots.back().slot) in.reject();
    of.clock = read_context(in, request.actors);
    request.slots.push_back(std::move(of));
  }
  if (!in.finished()) return std::nullopt;
  return request;
}

std::string encode_compared(const std::vector<Compared>& slots) {
  std::string body;
  ByteWriter out(body);
  for (const Compared slot : slots) out.byte(static_cast<uint8_t>(slot));
  return body;
}

std::optional<std::vector<Compared>> decode_compared(std::string_view body, size_t slots) {
  if (body.size() != slots) return std::nullopt;
  std::vector<Compared> compared;
  for (const char byte : body) {
    compared.push_back(static_cast<Compared>(byte));
    if (compared.back() > Compared::nothing) return std::nullopt;
  }
  return compared;
}

std::optional<CoverageResponse> decode_coverage(std::string_view body, size_t slots) {
  auto compared = decode_compared(body.substr(0, slots), slots);
  if (!compared) return std::nullopt;
  auto ahead = decode_compare(body.substr(slots));
  if (!ahead) return std::nullopt;
  return CoverageResponse{*std::move(compared), *std::move(ahead)};
}

// ---- fetch

std::string encode_fetch(const FetchRequest& request, const object::ActorTable& table) {
  std::string body;
  ByteWriter out(body);
  const bool all = request.wanted == Wanted::states;
  out.byte(static_cast<uint8_t>(all ? RequestKind::fetch : RequestKind::fetch_some));
  if (!all) write_selection(out, request);
  out.varint(request.slot);
  out.fixed64(request.walk);
  if (request.walk != 0) {
    write_cursor(out, request.from);
    return body;
  }
  NamedWriter named(table);
  named.context(request.clock);
  named.finish(out);
  return body;
}

std::optional<FetchRequest> decode_fetch(std::string_view body) {
  ByteReader in(body);
  const auto kind = static_cast<RequestKind>(in.byte());
  if (kind != RequestKind::fetch && kind != RequestKind::fetch_some) return std::nullopt;
  FetchRequest request;
  if (kind == RequestKind::fetch_some) read_selection(in, request);
  request.slot = read_number(in, object::kSlots);
  request.walk = in.fixed64();
  if (request.walk != 0) {
    request.from = read_cursor(in);
  } else {
    request.actors = read_actors(in);
    request.clock = read_context(in, request.actors);
  }
  if (!in.finished()) return std::nullopt;
  return request;
}

std::string encode_page(const FetchResponse& response, const object::ActorTable& table) {
  std::string body;
  ByteWriter out(body);
  out.fixed64(response.walk);
  if (response.walk == 0) return body;
  out.byte(static_cast<uint8_t>((response.last ? kLast : 0) | (response.damaged ? kDamaged : 0) |
                                static_cast<uint8_t>(response.has) << kWantedShift));
  if (!response.last) write_cursor(out, response.next);
  if (response.has == Wanted::digests) {
    out.varint(response.digests.size());
    for (const uint64_t digest : response.digests) out.fixed64(digest);
  }
  NamedWriter named(table);
  named.context(response.covers);
  named.finish(out);
  out.raw(response.changes);
  return body;
}

std::optional<FetchResponse> decode_page(std::string_view body) {
  ByteReader in(body);
  FetchResponse response;
  response.walk = in.fixed64();
  if (response.walk == 0) return in.finished() ? std::optional(response) : std::nullopt;
  const uint8_t flags = in.byte();
  if (flags > kPageFlags) in.reject();
  response.has = static_cast<Wanted>(flags >> kWantedShift);
  response.last = (flags & kLast) != 0;
  response.damaged = (flags & kDamaged) != 0;
  if (!response.last) response.next = read_cursor(in);
  if (response.has == Wanted::digests) {
    response.digests.resize(in.count(sizeof(uint64_t)));
    for (uint64_t& digest : response.digests) digest = in.fixed64();
  }
  response.actors = read_actors(in);
  response.covers = read_context(in, response.actors);
  response.changes = in.raw(in.remaining());
  if (!in.ok()) return std::nullopt;
  return response;
}

// ---- batch

std::string encode_batch(std::span<const std::string> parts) {
  std::string body;
  ByteWriter out(body);
  out.varint(parts.size());
  for (const std::string& part : parts) out.sized(part);
  return body;
}

std::optional<std::vector<std::string_view>> decode_batch(std::string_view body) {
  ByteReader in(body);
  const uint64_t count = in.count(1);
  if (count == 0 || count > kBatchedFetchesMax) return std::nullopt;
  std::vector<std::string_view> parts(count);
  for (std::string_view& part : parts) part = in.sized();
  if (!in.finished() || parts.front().empty()) return std::nullopt;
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
