#include "http/reply_json.h"

#include <algorithm>
#include <fmt/format.h>
#include <iterator>
#include <span>

#include "quorate/protocol/resp/reply_reader.h"

namespace quorate::redis {
namespace {

constexpr unsigned kJsonDepthMax = 8;

void append_json_string(std::string& json, std::string_view text) {
  json += '"';
  for (const char byte : text) {
    if (byte == '"' || byte == '\\' || static_cast<unsigned char>(byte) < ' ') {
      fmt::format_to(std::back_inserter(json), "\\u{:04x}", static_cast<unsigned>(byte));
    } else {
      json += byte;
    }
  }
  json += '"';
}

// Converts the first reply in `rest` and removes it from there. Returns false if it is malformed.
bool append_json(std::string& json, std::string_view& rest, unsigned depth) {
  const std::optional<ReplyToken> token = take_token(rest);
  if (!token || depth > kJsonDepthMax) return false;
  const auto [type, text, number] = *token;
  if (type == ':') {
    json += std::to_string(number);
  } else if (type == '_' || (type == '$' && number < 0)) {
    json += "null";
  } else if (type == '=') {
    append_json_string(json, text.substr(std::min<size_t>(text.size(), 4)));  // without "txt:"
  } else if (type == '*' || type == '~' || type == '%') {
    json += type == '%' ? '{' : '[';
    for (int64_t i = 0; i < number; ++i) {
      if (i != 0) json += ',';
      if (type == '%') {
        if (!rest.starts_with('$') || !append_json(json, rest, depth + 1)) return false;
        json += ':';
      }
      if (!append_json(json, rest, depth + 1)) return false;
    }
    json += type == '%' ? '}' : ']';
  } else {
    append_json_string(json, text);
  }
  return true;
}

}  // namespace

std::string json_of_samples(const std::vector<NodeSample>& samples) {
  std::string json = "[";
  const auto out = std::back_inserter(json);
  for (const NodeSample& sample : samples) {
    fmt::format_to(out, "{}{{\"time\":{},\"node\":", json.size() == 1 ? "" : ",",
                   sample.time_s * 1000);
    append_json_string(json, sample.node);
    std::span<const uint64_t> values = sample.values;
    for (const std::string_view name : NodeSample::kFields) {
      fmt::format_to(out, ",\"{}\":{}", name, values.front());
      values = values.subspan(1);
    }
    for (const std::string_view name : NodeSample::kHistograms) {
      fmt::format_to(out, ",\"{}\":[{}]", name, fmt::join(values.first(NodeSample::kBuckets), ","));
      values = values.subspan(NodeSample::kBuckets);
    }
    json += '}';
  }
  return json + "]";
}

std::string json_of_reply(std::string_view reply) {
  std::string json;
  return append_json(json, reply, 0) ? json : "null";
}

}  // namespace quorate::redis
