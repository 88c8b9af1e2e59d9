#include "types/json/json_stored.h"

#include <algorithm>
#include <span>
#include <utility>
#include <vector>

#include "quorate/protocol/resp/byte_order.h"

namespace quorate::redis::json {
namespace {

constexpr size_t kWordBytes = sizeof(uint32_t);

size_t word_at(std::string_view words, size_t number) {
  return little_endian(words.substr(std::min(words.size(), number * kWordBytes), kWordBytes));
}

class IndexBuilder {
 public:
  explicit IndexBuilder(std::string_view text) : text_(text) {}

  std::string build() && {
    scan(0);
    std::ranges::sort(directory_);
    for (const auto& [offset, table] : directory_) {
      add_word(offset);
      add_word(table);
    }
    add_word(directory_.size());
    return std::move(index_);
  }

 private:
  void add_word(size_t word) { append_little_endian(index_, word, kWordBytes); }

  // Indexes the value that begins there, and returns its end.
  size_t scan(size_t begin) {
    const std::string_view rest = text_.substr(begin);
    if (!is_container(rest) || rest[1] == ']' || rest[1] == '}') {
      return begin + first_value(rest).size();
    }
    const size_t outer = starts_.size();
    size_t at = begin;
    do {
      starts_.push_back(static_cast<uint32_t>(++at - begin));
      if (rest.front() == '{') at += first_value(text_.substr(at)).size() + 1;
      at = scan(at);
    } while (text_[at] == ',');
    if (at + 1 - begin >= kIndexedBytesMin) add_table(begin, std::span(starts_).subspan(outer));
    starts_.resize(outer);
    return at + 1;
  }

  void add_table(size_t begin, std::span<const uint32_t> starts) {
    directory_.emplace_back(begin, index_.size() / kWordBytes);
    add_word(starts.size());
    for (const uint32_t start : starts) add_word(start);
    if (text_[begin] != '{') return;
    std::vector<std::pair<std::string_view, size_t>> names;
    for (const uint32_t start : starts) {
      names.emplace_back(inside(first_value(text_.substr(begin + start))), names.size());
    }
    std::ranges::sort(names);
    for (const auto& [name, number] : names) add_word(number);
  }

  const std::string_view text_;
  std::string index_;
  std::vector<uint32_t> starts_;  // of the children of all open containers
  std::vector<std::pair<size_t, size_t>> directory_;
};

}  // namespace

StoredValue StoredValue::decode(std::string_view payload) {
  object::ByteReader in(payload);
  StoredValue value{in.fixed64(), in.varint()};
  const uint64_t index_bytes = in.varint();
  value.text = in.raw(in.remaining() - index_bytes);
  value.index = in.raw(index_bytes);
  return in.ok() && !value.text.empty() ? value : StoredValue{.text = "null"};
}

std::string StoredValue::encode() const {
  const bool is_indexed = text.size() >= kIndexedBytesMin && is_container(text);
  const std::string built = is_indexed ? IndexBuilder(text).build() : std::string();
  std::string payload;
  payload.reserve(sizeof stamp + 2 * object::PlaceWriter::kVarintBytesMax + text.size() +
                  built.size());
  object::ByteWriter out(payload);
  out.fixed64(stamp);
  out.varint(order);
  out.varint(built.size());
  out.raw(text);
  out.raw(built);
  return payload;
}

StoredChildren::StoredChildren(const StoredValue* stored, std::string_view container)
    : container_(container) {
  if (stored != nullptr && container.size() >= kIndexedBytesMin) {
    const std::string_view index = stored->index;
    const size_t last = index.size() / kWordBytes - 1;
    const size_t tables = word_at(index, last), directory = last - 2 * tables;
    const size_t found = first_where(0, tables, [&](size_t i) {
      return word_at(index, directory + 2 * i) >= stored->offset_of(container);
    });
    const size_t table = word_at(index, directory + 2 * found + 1);
    size_ = word_at(index, table);
    table_ = index.substr((table + 1) * kWordBytes);
    return;
  }
  for (size_t at = 1; at + 1 < container.size();) {
    scanned_.push_back(static_cast<uint32_t>(at));
    if (container.front() == '{') at += first_value(container.substr(at)).size() + 1;
    at += first_value(container.substr(at)).size() + 1;
  }
  size_ = scanned_.size();
}

size_t StoredChildren::start_of(size_t number) const {
  if (number == size_) return container_.size();
  return table_.empty() ? scanned_[number] : word_at(table_, number);
}

StoredChildren::Child StoredChildren::operator[](size_t number) const {
  const size_t start = start_of(number);
  const std::string_view text = container_.substr(start, start_of(number + 1) - 1 - start);
  if (container_.front() == '[') return {{}, text};
  const std::string_view quoted = first_value(text);
  return {inside(quoted), text.substr(quoted.size() + 1)};
}

std::optional<size_t> StoredChildren::find(std::string_view name) const {
  if (table_.empty()) {
    for (size_t number = 0; number < size_; ++number) {
      const bool may_match = container_.substr(scanned_[number] + 1).starts_with(name);
      if (may_match && (*this)[number].name == name) return number;
    }
    return std::nullopt;
  }
  const auto sorted = [this](size_t i) { return word_at(table_, size_ + i); };
  const size_t at =
      first_where(0, size_, [&](size_t i) { return (*this)[sorted(i)].name >= name; });
  if (at == size_ || (*this)[sorted(at)].name != name) return std::nullopt;
  return sorted(at);
}

size_t StoredChildren::number_at(size_t offset) const {
  return first_where(0, size_, [&](size_t i) { return start_of(i) > offset; }) - 1;
}

}  // namespace quorate::redis::json
