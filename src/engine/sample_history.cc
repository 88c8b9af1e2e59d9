#include "quorate/engine/sample_history.h"

#include <algorithm>
#include <utility>

#include "quorate/object/codec.h"

namespace quorate::redis {
namespace {

void append_sample(std::string& bytes, uint64_t span_s, uint64_t time_s, std::string_view node,
                   std::string_view values) {
  object::ByteWriter out(bytes);
  out.varint(span_s);
  out.varint(time_s);
  out.sized(node);
  out.sized(values);
}

}  // namespace

std::string NodeSample::encode() const {
  std::string encoded_values, bytes;
  for (const uint64_t value : values) object::ByteWriter(encoded_values).varint(value);
  append_sample(bytes, span_s, time_s, node, encoded_values);
  return bytes;
}

void SampleHistory::merge(std::string_view encoded, uint64_t now_s) {
  for (object::ByteReader in(encoded); in.remaining() != 0;) {
    const uint64_t span_s = in.varint(), time_s = in.varint();
    const std::string_view node = in.sized(), values = in.sized();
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
    append_sample(bytes, span_s, time_s, node, values);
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
