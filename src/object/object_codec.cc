// The bytes of objects and deltas. Format 1:
//
//   object   = format, seen, elements
//   delta    = format, dots, superseded, elements
//   elements = count, { id, count, version … } …
//   version  = actor, n, hlc (fixed 64), kind and flags, [expiry], payload, [baseline], [original]
//   original = actor, n (since journal format 11)
#include "quorate/object/baseline.h"
#include "quorate/object/object.h"

namespace quorate::object {

namespace {

constexpr uint8_t kObjectFormat = 1;
constexpr uint8_t kKindMask = 0x0f;
constexpr uint8_t kHasExpiry = 0x10;
constexpr uint8_t kHasBaseline = 0x20;
constexpr uint8_t kHasOriginal = 0x40;
constexpr std::size_t kMinVersionBytes = 12;
constexpr std::size_t kMinElementBytes = 2 + kMinVersionBytes;

void write_version(const Version& version, ByteWriter& out) {
  unsigned kind = static_cast<uint8_t>(version.kind);
  if (version.expiry_ms != 0) kind |= kHasExpiry;
  if (!version.baseline.empty()) kind |= kHasBaseline;
  if (version.is_amendment()) kind |= kHasOriginal;
  out.varint(static_cast<uint64_t>(version.dot.actor));
  out.varint(version.dot.n);
  out.fixed64(version.hlc);
  out.byte(static_cast<uint8_t>(kind));
  if (version.expiry_ms != 0) out.varint(version.expiry_ms);
  out.sized(version.payload.view());
  if (!version.baseline.empty()) out.sized(version.baseline.view());
  if (version.is_amendment()) {
    out.varint(static_cast<uint64_t>(version.original.actor));
    out.varint(version.original.n);
  }
}

Dot read_dot(ByteReader& in) {
  const uint64_t actor = in.varint();
  const Dot dot{static_cast<ActorId>(actor), in.varint()};
  if (actor > UINT32_MAX || dot.n == 0 || dot.n > Dot::kMaxN) in.reject();
  return dot;
}

bool is_valid(const Version& version) {
  if (version.hlc > kMaxHlc || (version.is_amendment() && version.kind != Kind::raw)) return false;
  if (!version.baseline.empty() && !Baseline::decode(version.baseline.view())) return false;
  switch (version.kind) {
    case Kind::raw:
    case Kind::hyperloglog:
      return true;
    case Kind::counter:
      return version.baseline.empty() && total_of(version).has_value();
    case Kind::reset:
      return version.payload.empty() && version.expiry_ms == 0 && !version.baseline.empty();
  }
  return false;
}

void read_version(ByteReader& in, Version& version) {
  version.dot = read_dot(in);
  version.hlc = in.fixed64();
  const uint8_t kind = in.byte();
  version.kind = static_cast<Kind>(kind & kKindMask);
  if ((kind & kHasExpiry) != 0) version.expiry_ms = in.varint();
  version.payload = Blob::make(in.sized());
  if ((kind & kHasBaseline) != 0) version.baseline = Blob::make(in.sized());
  if ((kind & kHasOriginal) != 0) version.original = read_dot(in);
  const bool flags_true = ((kind & kHasExpiry) != 0) == (version.expiry_ms != 0) &&
                          ((kind & kHasBaseline) != 0) == !version.baseline.empty() &&
                          (kind & ~(kKindMask | kHasExpiry | kHasBaseline | kHasOriginal)) == 0;
  if (!in.ok() || !flags_true || !is_valid(version)) in.reject();
}

void write_elements(const Object::Elements& elements, ByteWriter& out) {
  out.varint(elements.size());
  for (const Element& element : elements) {
    out.sized(element.id);
    out.varint(element.versions.size());
    for (const Version& version : element.versions) write_version(version, out);
  }
}

void read_element(ByteReader& in, Element& element) {
  element.id = in.sized();
  const uint64_t count = in.count(kMinVersionBytes);
  if (count == 0) in.reject();
  Element::Versions& versions = element.versions;
  for (uint64_t i = 0; i < count && in.ok(); ++i) {
    read_version(in, versions.emplace_back());
    if (i > 0 && versions[i].dot <= versions[i - 1].dot) in.reject();
  }
}

// Everything is decoded in place, because moving a small vector moves each of its items.
void read_elements(ByteReader& in, Object::Elements& elements) {
  const uint64_t count = in.count(kMinElementBytes);
  for (uint64_t i = 0; i < count && in.ok(); ++i) {
    read_element(in, elements.emplace_back());
    if (i > 0 && elements[i].id <= elements[i - 1].id) in.reject();
  }
}

bool versions_have_own_dots(const Delta& delta) {
  for (const Element& element : delta.change.elements) {
    for (const Version& version : element.versions) {
      if (!delta.dots.covers(version.dot)) return false;
    }
  }
  return true;
}

// Returns what is wrong with the input, or null.
const char* read_delta(ByteReader& in, Delta& delta) {
  if (in.byte() != kObjectFormat) return "delta: unknown format";
  delta.dots = CausalContext::read_from(in);
  CausalContext& seen = delta.change.seen;
  seen = CausalContext::read_from(in);
  read_elements(in, delta.change.elements);
  if (!in.finished()) return "delta: malformed";
  if (delta.dots.empty() || seen.without(delta.dots) != seen || !versions_have_own_dots(delta)) {
    return "delta: its dots do not fit its versions";
  }
  seen.join(delta.dots);
  return nullptr;
}

}  // namespace

void Object::encode(std::string& out) const {
  ByteWriter writer(out);
  writer.byte(kObjectFormat);
  seen.write_to(writer);
  write_elements(elements, writer);
}

runtime::Result<Object> Object::decode(std::string_view bytes) {
  ByteReader in(bytes);
  runtime::Result<Object> object;
  const bool is_known = in.byte() == kObjectFormat;
  if (!is_known) in.reject();
  object->seen = CausalContext::read_from(in);
  read_elements(in, object->elements);
  if (!in.finished())
    object = runtime::fail(is_known ? "object: malformed" : "object: unknown format");
  return object;
}

void Delta::encode(std::string& out) const {
  ByteWriter writer(out);
  writer.byte(kObjectFormat);
  dots.write_to(writer);
  change.seen.without(dots).write_to(writer);
  write_elements(change.elements, writer);
}

runtime::Result<Delta> Delta::decode(std::string_view bytes) {
  ByteReader in(bytes);
  runtime::Result<Delta> delta;
  if (const char* const problem = read_delta(in, *delta)) delta = runtime::fail(problem);
  return delta;
}

}  // namespace quorate::object
