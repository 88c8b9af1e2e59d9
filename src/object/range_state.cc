// The bytes of a range state: mode, from, until, object (object_codec.cc).
#include "quorate/object/range_state.h"

#include <utility>

#include "quorate/object/codec.h"

namespace quorate::object {

void RangeState::encode(std::string& out) const {
  ByteWriter writer(out);
  writer.byte(std::to_underlying(mode));
  writer.sized(range.from);
  writer.sized(range.until);
  object.encode(out);
}

runtime::Result<RangeState> RangeState::decode(std::string_view bytes) {
  ByteReader in(bytes);
  RangeState state;
  state.mode = static_cast<Mode>(in.byte());
  state.range.from = in.sized();
  state.range.until = in.sized();
  if (!in.ok() || state.mode > Mode::replace) return runtime::fail("range state: malformed");
  auto object = Object::decode(in.raw(in.remaining()));
  if (!object) return std::unexpected(object.error());
  state.object = *std::move(object);
  return state;
}

}  // namespace quorate::object
