#include "quorate/engine/sample_history.h"

#include <algorithm>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/object/wire.h"

namespace quorate::redis {
namespace {

struct EncodedSample {
  uint64_t span_s = 0, time_s = 0;
  std::string_view node, values;
  void fields(this auto& self, auto& io) { io(self.span_s, self.time_s, self.node, self.values); }
};

}  // namespace

std::string NodeSample::encode() const {
  return wire::encode(EncodedSample{span_s, time_s, node, wire::encode(wire::rest(values))});
}

void SampleHistory::merge(std::string_view encoded, uint64_t now_s) {
  for (object::ByteReader in(encoded); in.remaining() != 0;) {
    const auto [span_s, time_s, node, values] = wire::read<EncodedSample>(in);
    const bool is_known = std::ranges::count(kResolutions, span_s, &Resolution::span_s) != 0;
    // The samples of a node whose clock is far ahead would never become old.
    if (in.ok() && is_known && time_s <= now_s + span_s)
      samples_.try_emplace({span_s, time_s, std::string(node)}, values);
  }
  for (const auto& [span_s, kept_s] : kResolutions) {
    samples_.erase(samples_.lower_bound({span_s, 0, {}}),
                   samples_.lower_bound({span_s, now_s - std::min(now_s, kept_s), {}}));
  }
}

std::string SampleHistory::encode() const {
  std::string bytes;
  for (const auto& [place, values] : samples_) {
    const auto& [span_s, time_s, node] = place;
    wire::append(bytes, EncodedSample{span_s, time_s, node, values});
  }
  return bytes;
}

std::vector<NodeSample> SampleHistory::since(uint64_t span_s, uint64_t time_s) const {
  std::vector<NodeSample> found;
  for (auto at = samples_.lower_bound({span_s, time_s, {}}); at != samples_.end(); ++at) {
    const auto& [its_span_s, its_time_s, node] = at->first;
    if (its_span_s != span_s) break;
    NodeSample sample{span_s, its_time_s, node};
    object::ByteReader in(at->second);
    for (uint64_t& value : sample.values) value = in.varint();
    found.push_back(std::move(sample));
  }
  return found;
}

}  // namespace quorate::redis
