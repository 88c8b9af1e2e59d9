// The bytes of a terse collection; numbers are varints:
//
//   collection = type | kOldestFirst, element …
//   element    = sizes, [stamp], [name's number], [value's size], name, value
//   sizes      = kStamped | name's number << 3 | value's size; all ones in a field: it follows
//   stamp      = zigzag(n - expected n) << 3 | oddities, zigzag(hlc - expected hlc), [actor]
//
// Elements are written starting from the end that has the newest one. The first is predicted to
// have the entry's dot and HLC, and each later one the values just below its predecessor's, as a
// single command assigns them. A name is an id without its type byte, and the name's number is its
// length. A list position has no name; its number is the zigzag difference from the previous
// position.
#include "storage/value/terse_collection.h"

#include <algorithm>
#include <array>
#include <boost/container/static_vector.hpp>
#include <utility>

#include "quorate/object/codec.h"

namespace quorate::storage {
namespace {

constexpr uint8_t kOldestFirst = 0x80, kStamped = 0x80;
constexpr uint64_t kNameEscape = 15, kValueEscape = 7;
constexpr unsigned kNameShift = 3, kOddityBits = 3;
// These flags mean: the element is a counter; its actor is not the predicted one; its name is the
// whole id.
constexpr uint64_t kOddForm = 1, kOddActor = 2, kOddId = 4;
// The size of most list positions (types/list/list_position.h).
constexpr size_t kPositionBytes = 6;
constexpr uint64_t kMiddlePosition = uint64_t{1} << (8 * kPositionBytes - 1);

// Each element takes at least one byte, which bounds their number.
using TerseElements = boost::container::static_vector<ElementView, kTerseBytesMax>;

// The prediction for the next element.
struct Expected {
  Expected(ElementType of_type, const EntryState& entry)
      : type(of_type), dot(entry.dot), hlc(entry.hlc) {}
  void advance_past(const EntryState& element) {
    dot = {element.dot.actor, element.dot.n - 1};
    hlc = element.hlc - 1;
  }

  ElementType type;
  object::Dot dot;
  object::Hlc hlc;
  uint64_t position = kMiddlePosition;
};

// Returns false if the element's dot is too far from the prediction to be encoded.
bool write_terse(const ElementView& element, Expected& expected, object::ByteWriter& out) {
  const EntryState& state = element.state;
  const bool listed = expected.type == ElementType::list;
  const bool odd_id = Collection::type_of(element.id) != expected.type ||
                      (listed && element.id.size() != 1 + kPositionBytes);
  std::string_view name = element.id.substr(odd_id ? 0 : 1);
  uint64_t number = name.size();
  if (listed && !odd_id) {
    uint64_t position = 0;
    for (const char byte : std::exchange(name, {})) position = position << 8 | uint8_t(byte);
    number = object::zigzag(position - std::exchange(expected.position, position));
  }
  const uint64_t oddities = (state.form == Form::counter ? kOddForm : 0) |
                            (state.dot.actor != expected.dot.actor ? kOddActor : 0) |
                            (odd_id ? kOddId : 0);
  const uint64_t n = object::zigzag(state.dot.n - expected.dot.n);
  if (n >> (64 - kOddityBits) != 0) return false;
  const bool stamped = oddities != 0 || n != 0 || state.hlc != expected.hlc;
  out.byte(static_cast<uint8_t>((stamped ? kStamped : 0U) |
                                std::min(number, kNameEscape) << kNameShift |
                                std::min<uint64_t>(state.payload.size(), kValueEscape)));
  if (stamped) {
    out.varint(n << kOddityBits | oddities);
    out.varint(object::zigzag(state.hlc - expected.hlc));
    if ((oddities & kOddActor) != 0) out.varint(std::to_underlying(state.dot.actor));
  }
  if (number >= kNameEscape) out.varint(number);
  if (state.payload.size() >= kValueEscape) out.varint(state.payload.size());
  out.raw(name);
  out.raw(state.payload);
  expected.advance_past(state);
  return true;
}

// The element's id is written to `ids`, and the result points there.
ElementView read_terse(object::ByteReader& in, Expected& expected, object::PlaceWriter& ids) {
  EntryState state{.dot = expected.dot, .hlc = expected.hlc};
  const uint8_t sizes = in.byte();
  uint64_t oddities = 0;
  if ((sizes & kStamped) != 0) {
    oddities = in.varint();
    state.dot.n += object::from_zigzag(oddities >> kOddityBits);
    state.hlc += object::from_zigzag(in.varint());
    if ((oddities & kOddActor) != 0) state.dot.actor = static_cast<object::ActorId>(in.varint());
    if ((oddities & kOddForm) != 0) state.form = Form::counter;
  }
  uint64_t number = sizes >> kNameShift & kNameEscape, value_bytes = sizes & kValueEscape;
  if (number == kNameEscape) number = in.varint();
  if (value_bytes == kValueEscape) value_bytes = in.varint();
  const char* const id = ids.end();
  const bool odd_id = (oddities & kOddId) != 0;
  if (!odd_id) ids.byte(static_cast<uint8_t>(expected.type));
  if (expected.type == ElementType::list && !odd_id) {
    expected.position += object::from_zigzag(number);
    for (size_t i = kPositionBytes; i-- > 0;) ids.byte(uint8_t(expected.position >> 8 * i));
  } else {
    ids.raw(in.raw(number));
  }
  state.payload = in.raw(value_bytes);
  expected.advance_past(state);
  return {{id, ids.end()}, state};
}

}  // namespace

bool make_terse(const EntryState& packed, std::string& out) {
  TerseElements elements;
  bool fits = true;
  PackedCollection(packed.payload).visit_all([&](const ElementView& element) {
    const uint64_t expiry_ms = Collection::is_expiry(element.id) ? packed.expiry_ms : 0;
    fits = fits && elements.size() < elements.capacity() && element.state.expiry_ms == expiry_ms;
    if (fits) elements.push_back(element);
  });
  if (!fits) return false;
  const bool oldest_first = elements.front().state.dot != packed.dot;
  if (oldest_first) std::ranges::reverse(elements);
  Expected expected(Collection::type_in(packed.payload), packed);
  out.clear();
  object::ByteWriter writer(out);
  writer.byte(static_cast<uint8_t>(expected.type) | (oldest_first ? kOldestFirst : 0));
  return std::ranges::all_of(elements, [&](const ElementView& element) {
    return write_terse(element, expected, writer) && out.size() <= kTerseBytesMax;
  });
}

void expand_terse(const EntryState& terse, std::string& out) {
  object::ByteReader in(terse.payload);
  const bool oldest_first = (in.byte() & kOldestFirst) != 0;
  Expected expected(Collection::type_in(terse.payload), terse);
  std::array<char, kTerseBytesMax * (1 + kPositionBytes)> id_buffer{};
  object::PlaceWriter ids(id_buffer.data());
  TerseElements elements;
  while (in.remaining() > 0) {
    ElementView& element = elements.emplace_back(read_terse(in, expected, ids));
    if (Collection::is_expiry(element.id)) element.state.expiry_ms = terse.expiry_ms;
  }
  if (oldest_first) std::ranges::reverse(elements);
  PackedCollection::encode(expected.type, {elements.data(), elements.size()}, out);
}

}  // namespace quorate::storage
