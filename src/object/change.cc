// The bytes of a batch. Format 2:
//
//   batch  = format, count, { node id, epoch } …, change …
//   change = kind and flags, location, actor, n, hlc (fixed 64), [expiry],
//            key, [element], [count, { actor, n } …], by kind: payload | total, since | nothing |
//            slot, context
//
// A batch with a change of the kind `expiry` has format 3 instead.
#include "quorate/object/change.h"

#include <optional>
#include <utility>

#include "quorate/object/counter.h"
#include "quorate/runtime/assert.h"

#include "actor_translation.h"

namespace quorate::object {

namespace {

constexpr uint8_t kBatchFormat = 2, kBatchFormatWithExpiries = 3;
constexpr uint8_t kChangeKindMask = 0x07;
constexpr uint8_t kChangeHasExpiry = 0x08;
constexpr uint8_t kChangeHasSuperseded = 0x10;
constexpr uint8_t kChangeIsRange = 0x20;  // in place of a kind
constexpr uint8_t kChangeHasElement = 0x40;
constexpr uint8_t kChangeIsTrim = kChangeIsRange | kChangeHasSuperseded | kChangeHasElement;
constexpr uint8_t kChangeIsExpiry = kChangeIsRange | kChangeHasSuperseded;
constexpr uint8_t kChangeBits =
    kChangeKindMask | kChangeHasExpiry | kChangeHasSuperseded | kChangeHasElement;
constexpr std::size_t kMinDotBytes = 2;
// Kind, hlc, and db, actor, n, expiry, three sizes and a count, each at its longest.
constexpr std::size_t kHeadBytesMax = 1 + 8 + 8 * PlaceWriter::kVarintBytesMax;

bool is_translated(ChangeKind kind) { return !is_simple(kind); }

bool has_shared_value(const Change& change) {
  return change.kind == ChangeKind::raw && change.payload.size() >= ChangeWriter::kSharedBytesMin;
}

uint32_t location_of(const Change& change) {
  return is_flush(change.kind) ? change.db : key_location(change.key, change.db, change.slot);
}

Version version_of(const Change& change) {
  if (change.kind == ChangeKind::counter) {
    return version_of_total({change.dot, change.total, change.since}, change.hlc, change.expiry_ms);
  }
  return {.dot = change.dot,
          .hlc = change.hlc,
          .expiry_ms = change.expiry_ms,
          .payload = Blob::make(change.payload),
          .baseline = {},
          .kind = Kind::raw};
}

Dot read_dot(ByteReader& in, std::span<const ActorId> handles) {
  const uint64_t index = in.varint();
  const uint64_t n = in.varint();
  if (index >= handles.size() || n == 0 || n > Dot::kMaxN) {
    in.reject();
    return {};
  }
  return {handles[index], n};
}

// Reads the fields that all changes share. Returns whether a list of superseded dots follows.
bool read_head(ByteReader& in, std::span<const ActorId> handles, Change& change) {
  const uint8_t first = in.byte();
  change.kind = static_cast<ChangeKind>(first & kChangeKindMask);
  if (first == kChangeIsRange) {
    change.kind = ChangeKind::range;
  } else if (first == kChangeIsTrim) {
    change.kind = ChangeKind::trim;
  } else if ((first & ~kChangeBits) != 0) {
    change.kind = ChangeKind::expiry;
    if ((first & ~kChangeHasExpiry) != kChangeIsExpiry) in.reject();
  }
  const uint64_t location = in.varint();
  change.db = database_at(location);
  change.dot = read_dot(in, handles);
  change.hlc = in.fixed64();
  if ((first & kChangeHasExpiry) != 0) {
    change.expiry_ms = in.varint();
    const bool may_expire = change.kind <= ChangeKind::counter || change.kind == ChangeKind::expiry;
    if (change.expiry_ms == 0 || !may_expire) in.reject();
  }
  change.key = in.sized();
  if ((first & kChangeHasElement) != 0) {
    change.element = in.sized();
    const bool may_have_element = is_simple(change.kind) || change.kind == ChangeKind::delta;
    if (change.element.empty() || !may_have_element) in.reject();
  }
  change.slot = slot_at(location, change.key);
  if ((location != change.db && location != location_of(change)) || change.hlc > kMaxHlc)
    in.reject();
  const bool supersedes = (first & kChangeHasSuperseded) != 0;
  if (supersedes && is_translated(change.kind)) in.reject();
  return supersedes;
}

void read_body(ByteReader& in, Change& change) {
  if (is_flush(change.kind)) {
    const uint64_t slot = in.varint();
    if (slot >= kSlots || !change.key.empty()) in.reject();
    change.slot = static_cast<uint16_t>(slot);
  }
  if (change.kind == ChangeKind::counter) {
    change.total = in.signed128();
    change.since = in.varint();
    if (change.total > kMaxTotal || change.total < -kMaxTotal) in.reject();
    if (change.since > change.dot.n) in.reject();
  } else if (change.kind != ChangeKind::remove && change.kind != ChangeKind::expiry) {
    change.payload = in.sized();
    if (change.payload.size() > Blob::kMaxBytes) in.reject();
  }
}

// Appends the change's payload to `out`, with translated handles. Returns false if the payload is
// malformed, or if it should cover `own`, the change's translated dot, and does not.
bool translate_payload(const Change& change, auto& handle_of, std::optional<Dot> own,
                       std::string& out) {
  if (is_flush(change.kind)) {
    const auto encoded = CausalContext::decode(change.payload);
    const auto context = encoded ? translated(*encoded, handle_of) : std::nullopt;
    if (!context) return false;
    if (own && change.kind == ChangeKind::flushes && !context->covers(*own)) return false;
    context->encode(out);
  } else if (change.kind == ChangeKind::range) {
    auto state = RangeState::decode(change.payload);
    if (!state || !translate(state->object, handle_of)) return false;
    state->encode(out);
  } else {
    auto delta = Delta::decode(change.payload);
    if (!delta || !translate(*delta, handle_of)) return false;
    if (own && !delta->dots.covers(*own)) return false;
    delta->encode(out);
  }
  return true;
}

}  // namespace

runtime::Result<Delta> delta_of(const Change& change) {
  QUORATE_ASSERT(!is_flush(change.kind) && change.kind != ChangeKind::range);
  if (is_translated(change.kind)) return Delta::decode(change.payload);
  if (change.kind == ChangeKind::expiry) return runtime::fail("changes: the value is omitted");
  Delta delta;
  if (change.kind == ChangeKind::remove || change.kind == ChangeKind::trim) {
    delta.remove(change.dot);
  } else {
    delta.write("", version_of(change));
  }
  for (const Dot dot : change.superseded) delta.supersede(dot);
  return delta;
}

Change range_change(const Key& key, Dot dot, Hlc hlc, const RangeState& state,
                    std::string& payload) {
  payload.clear();
  state.encode(payload);
  return {.kind = ChangeKind::range,
          .slot = key.slot,
          .db = key.db,
          .dot = dot,
          .hlc = hlc,
          .key = key.name,
          .payload = payload};
}

uint64_t ChangeWriter::index_of(ActorId actor) {
  const auto handle = static_cast<std::size_t>(actor);
  if (handle >= index_of_.size()) index_of_.resize(std::max(handle + 1, actors_.size()));
  if (index_of_[handle] == 0) {
    named_.push_back(actor);
    index_of_[handle] = static_cast<uint32_t>(named_.size());
  }
  return index_of_[handle] - 1;
}

void ChangeWriter::add(const Change& change) {
  unsigned kind =
      change.kind >= ChangeKind::range ? kChangeIsRange : static_cast<uint8_t>(change.kind);
  if (change.expiry_ms != 0) kind |= kChangeHasExpiry;
  if (!change.superseded.empty()) kind |= kChangeHasSuperseded;
  if (!change.element.empty()) kind |= kChangeHasElement;
  if (change.kind == ChangeKind::expiry) omits_values_ = true;
  const bool shares = has_shared_value(change);
  const bool copies =
      (change.kind == ChangeKind::raw && !shares) || change.kind == ChangeKind::trim;
  last_begin_ = body_.size();
  const std::size_t bytes_max = kHeadBytesMax + change.key.size() + change.element.size() +
                                change.superseded.size() * 2 * PlaceWriter::kVarintBytesMax +
                                (copies ? change.payload.size() : 0);
  body_.resize_and_overwrite(last_begin_ + bytes_max, [&](char* body, std::size_t /*size*/) {
    PlaceWriter out(body + last_begin_);
    const auto sized = [&out](std::string_view bytes) {
      out.varint(bytes.size());
      out.raw(bytes);
    };
    const auto dot = [&](Dot of) {
      out.varint(index_of(of.actor));
      out.varint(of.n);
    };
    out.byte(static_cast<uint8_t>(kind));
    out.varint(location_of(change));
    dot(change.dot);
    out.fixed64(change.hlc);
    if (change.expiry_ms != 0) out.varint(change.expiry_ms);
    sized(change.key);
    if (!change.element.empty()) sized(change.element);
    if (!change.superseded.empty()) out.varint(change.superseded.size());
    for (const Dot superseded : change.superseded) dot(superseded);
    if (copies) sized(change.payload);
    if (shares) out.varint(change.payload.size());
    return static_cast<std::size_t>(out.end() - body);
  });
  if (shares) return share(Blob::make(change.payload));
  if (is_translated(change.kind)) return add_translated(change);
  if (change.kind == ChangeKind::counter) {
    ByteWriter out(body_);
    out.signed128(change.total);
    out.varint(change.since);
  }
}

void ChangeWriter::add_like(const ChangeWriter& other, const Change& change) {
  if (empty() && other.last_begin_ == 0) {
    for (const ActorId actor : other.named_) index_of(actor);
  }
  if (named_ != other.named_) return add(change);
  last_begin_ = body_.size();
  body_.append(other.body_, other.last_begin_);
  if (change.kind == ChangeKind::expiry) omits_values_ = true;
  if (has_shared_value(change)) share(other.splices_.back().value);
}

void ChangeWriter::share(BlobRef value) {
  shared_bytes_ += value.size();
  splices_.push_back({body_.size(), std::move(value)});
}

void ChangeWriter::add_translated(const Change& change) {
  auto index = [this](ActorId actor) {
    return std::optional(static_cast<ActorId>(index_of(actor)));
  };
  ByteWriter out(body_);
  scratch_.clear();
  if (is_flush(change.kind)) out.varint(change.slot);
  const bool is_well_formed = translate_payload(change, index, std::nullopt, scratch_);
  QUORATE_ASSERT(is_well_formed);
  out.sized(scratch_);
}

void ChangeWriter::finish(std::string& out) {
  ByteWriter writer(out);
  writer.byte(std::exchange(omits_values_, false) ? kBatchFormatWithExpiries : kBatchFormat);
  writer.varint(named_.size());
  for (const ActorId handle : named_) {
    const Actor* actor = actors_.actor(handle);
    QUORATE_ASSERT(actor != nullptr);
    write_actor(writer, *actor);
    index_of_[static_cast<std::size_t>(handle)] = 0;
  }
  named_.clear();
  SplicedBytes(body_, splices_).append_to(out);
  body_.clear();
  splices_.clear();
  shared_bytes_ = 0;
}

std::vector<Splice> ChangeWriter::finish_spliced(std::string& out) {
  std::vector<Splice> splices = std::exchange(splices_, {});
  const std::size_t body_bytes = body_.size();
  finish(out);
  for (Splice& splice : splices) splice.offset += out.size() - body_bytes;
  return splices;
}

runtime::Result<ChangeReader> ChangeReader::open(std::string_view batch) {
  ByteReader in(batch);
  if (in.byte() != kBatchFormat && !omits_values(batch))
    return runtime::fail("changes: unknown format");
  std::vector<Actor> actors = read_actors(in);
  if (!in.ok()) return runtime::fail("changes: malformed actors");
  ChangeReader reader(batch.substr(batch.size() - in.remaining()));
  reader.actors_ = std::move(actors);
  reader.omits_values_ = omits_values(batch);
  return reader;
}

bool ChangeReader::omits_values(std::string_view batch) {
  return batch.starts_with(static_cast<char>(kBatchFormatWithExpiries));
}

runtime::Result<bool> ChangeReader::next(std::span<const ActorId> handles, Change& change) {
  auto more = next_untranslated(handles, change);
  if (!more || !*more || !is_translated(change.kind) || translate(handles, change)) return more;
  rest_ = {};
  return runtime::fail("changes: malformed change");
}

runtime::Result<bool> ChangeReader::next_untranslated(std::span<const ActorId> handles,
                                                      Change& change) {
  QUORATE_ASSERT(handles.size() == actors_.size());
  change = {};
  if (rest_.empty()) return false;
  ByteReader in(rest_);
  superseded_.clear();
  if (read_head(in, handles, change)) {
    const uint64_t count = in.count(kMinDotBytes);
    if (count == 0) in.reject();
    if (change.kind == ChangeKind::expiry && (count != 1 || !omits_values_)) in.reject();
    for (uint64_t i = 0; i < count && in.ok(); ++i) {
      superseded_.push_back(read_dot(in, handles));
      if (superseded_.back() == change.dot) in.reject();
    }
    change.superseded = superseded_;
  }
  read_body(in, change);
  if (!in.ok()) {
    rest_ = {};
    return runtime::fail("changes: malformed change");
  }
  rest_.remove_prefix(rest_.size() - in.remaining());
  return true;
}

bool ChangeReader::translate(std::span<const ActorId> handles, Change& change) {
  auto handle_of = [handles](ActorId actor) -> std::optional<ActorId> {
    const auto index = static_cast<std::size_t>(actor);
    return index < handles.size() ? std::optional(handles[index]) : std::nullopt;
  };
  scratch_.clear();
  if (!translate_payload(change, handle_of, change.dot, scratch_)) return false;
  change.payload = scratch_;
  return true;
}

}  // namespace quorate::object
