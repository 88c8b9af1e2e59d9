// A serialised value as one line of text, for tests to expect, and bytes from hexadecimal digits.
//
// Texts of more than 40 bytes are their first character and their size; others than printable ASCII
// are <0d>. Members and fields are sorted.
#pragma once

#include <algorithm>
#include <charconv>
#include <fmt/format.h>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/rdb/rdb_value.h"

namespace quorate::redis {

inline std::string from_hex(std::string_view digits) {
  std::string bytes;
  for (size_t i = 0; i + 1 < digits.size(); i += 2) {
    unsigned value = 0;
    std::from_chars(digits.data() + i, digits.data() + i + 2, value, 16);
    bytes.push_back(static_cast<char>(value));
  }
  return bytes;
}

class RdbText final : public RdbVisitor {
 public:
  std::string text() const {
    std::vector<std::string> parts = parts_;
    if (sorted_) std::ranges::sort(parts);
    std::string text = type_;
    for (const std::string& part : parts) text += " " + part;
    return text;
  }
  size_t parts() const { return parts_.size(); }

  void type(ValueType type) override {
    static constexpr std::string_view kNames[] = {"string",     "list",         "set",
                                                  "sorted set", "hash",         "stream",
                                                  "JSON",       "Bloom filter", "count-min sketch"};
    const auto number = static_cast<size_t>(type);
    type_ = number < std::size(kNames) ? kNames[number] : "other";
    sorted_ = type != ValueType::list && type != ValueType::stream;
  }
  void string(std::string_view text) override { parts_.push_back(shown(text)); }
  void element(std::string_view text) override { parts_.push_back(shown(text) + ","); }
  void member(std::string_view text, double score) override {
    parts_.push_back(fmt::format("{}={:.17g},", shown(text), score));
  }
  void field(std::string_view name, std::string_view value, uint64_t expiry_ms) override {
    const std::string expiry = expiry_ms == 0 ? "" : fmt::format("@{}", expiry_ms);
    parts_.push_back(shown(name) + "=" + shown(value) + expiry + ",");
  }
  void stream(StreamValue&& stream) override {
    for (const StreamEntry& entry : stream.entries) {
      std::string part = shown(entry.id);
      for (size_t i = 0; i < entry.values.size(); ++i) {
        part += " " + shown((*entry.names)[i]) + "=" + shown(entry.values[i]);
      }
      parts_.push_back(part + ",");
    }
    parts_.push_back(fmt::format("last {} deleted {} added {}", shown(stream.last_id),
                                 shown(stream.max_deleted_id), stream.entries_added));
    for (const StreamGroup& group : stream.groups) add(group);
  }

 private:
  static std::string shown(std::string_view text) {
    if (text.size() > 40) return fmt::format("{}*{}", text.front(), text.size());
    std::string shown;
    for (const char c : text) {
      shown +=
          c > ' ' && c < 127 ? std::string(1, c) : fmt::format("<{:02x}>", static_cast<uint8_t>(c));
    }
    return shown;
  }
  static std::string shown(StreamId id) { return fmt::format("{}-{}", id.ms, id.sequence); }

  void add(const StreamGroup& group) {
    const bool known = group.entries_read != StreamGroup::kUnknown;
    parts_.push_back(fmt::format("| {} at {} read {}:", group.name, shown(group.last_delivered),
                                 known ? std::to_string(group.entries_read) : "?"));
    for (const StreamPending& pending : group.pending) {
      parts_.push_back(fmt::format("{}={}*{},", shown(pending.id),
                                   group.consumers[pending.consumer].name, pending.deliveries));
    }
    for (const StreamConsumer& consumer : group.consumers) parts_.push_back(consumer.name + ";");
  }

  std::string type_;
  bool sorted_ = false;
  std::vector<std::string> parts_;
};

}  // namespace quorate::redis
