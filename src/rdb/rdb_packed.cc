#include "quorate/rdb/rdb_packed.h"

#include <algorithm>
#include <charconv>

#include "quorate/object/counter.h"
#include "quorate/protocol/resp/byte_order.h"

namespace quorate::redis {
namespace {

constexpr uint8_t kPackedEnd = 0xff;
constexpr uint64_t kCountUnknown = 0xffff;  // The count does not fit in the header.
constexpr uint8_t kLongLength = 0xfe;       // four bytes follow
constexpr uint64_t kZipmapCountUnknown = 0xfe;
constexpr size_t kZiplistHead = 10, kListpackHead = 6, kIntsetHead = 8;

std::string_view text_of(int64_t value, PackedReader::Digits& digits) {
  const char* const end = std::to_chars(digits.data(), digits.data() + digits.size(), value).ptr;
  return {digits.data(), static_cast<size_t>(end - digits.data())};
}

// Encodes the size that follows each listpack element and serves for reading backwards. Each byte
// holds seven bits, the highest first, and all bytes but the first have their top bit set. For the
// largest size that fits in two or more bytes, Redis uses one byte more than necessary.
std::string_view backward_size(uint64_t size, std::array<char, 5>& bytes) {
  size_t count = size < 128 ? 1 : 2;
  for (uint64_t most = (1 << 14) - 1; count > 1 && count < bytes.size() && size >= most; ++count) {
    most = (most << 7) + 127;
  }
  size_t at = bytes.size();
  for (; count > 0; --count, size >>= 7) bytes[--at] = static_cast<char>((size & 0x7f) | 0x80);
  bytes[at] = static_cast<char>(bytes[at] & 0x7f);
  return {bytes.data() + at, bytes.size() - at};
}

}  // namespace

PackedReader::PackedReader(PackedForm form, std::string_view bytes) : form_(form) {
  const bool is_intset = form == PackedForm::intset;
  const size_t head = form == PackedForm::ziplist    ? kZiplistHead
                      : form == PackedForm::listpack ? kListpackHead
                      : is_intset                    ? kIntsetHead
                                                     : 1;
  const size_t around = head + (is_intset ? 0 : 1);
  if (bytes.size() < around || (!is_intset && static_cast<uint8_t>(bytes.back()) != kPackedEnd)) {
    reject();
    return;
  }
  in_ = object::ByteReader(bytes.substr(head, bytes.size() - around));
  const uint64_t first_word = little_endian(bytes.substr(0, head == 1 ? 1 : 4));
  if (is_intset) {
    integer_bytes_ = first_word;
    announced_ = little_endian(bytes.substr(4, 4));
    const bool fits = first_word == 2 || first_word == 4 || first_word == 8;
    if (!fits || in_.remaining() != *announced_ * first_word) reject();
  } else if (form == PackedForm::zipmap) {
    if (first_word < kZipmapCountUnknown) announced_ = 2 * first_word;
  } else {
    const uint64_t count = little_endian(bytes.substr(head - 2, 2));
    if (count != kCountUnknown) announced_ = count;
    if (first_word != bytes.size()) reject();
  }
}

bool PackedReader::more() {
  if (!ok()) return false;
  if (in_.remaining() > 0) return true;
  if (announced_ && *announced_ != taken_) reject();
  return false;
}

std::string_view PackedReader::next(Digits& digits) {
  ++taken_;
  switch (form_) {
    case PackedForm::ziplist:
      return ziplist_element(digits);
    case PackedForm::listpack:
      return listpack_element(digits);
    case PackedForm::zipmap:
      return zipmap_element();
    case PackedForm::intset:
      return number(integer_bytes_, digits);
  }
  return {};
}

int64_t PackedReader::next_integer() {
  Digits digits{};
  const std::string_view text = next(digits);
  const auto value = ok() ? object::parse_integer(text) : std::nullopt;
  if (!value) reject();
  return value.value_or(0);
}

std::string_view PackedReader::number(size_t bytes, Digits& digits) {
  const std::string_view value = in_.raw(bytes);
  return ok() ? text_of(signed_little_endian(value), digits) : std::string_view();
}

std::string_view PackedReader::ziplist_element(Digits& digits) {
  const size_t before = in_.remaining();
  uint64_t previous = in_.byte();
  if (previous == kLongLength) previous = little_endian(in_.raw(4));
  if (previous != previous_bytes_) reject();
  const uint8_t first = in_.byte();
  std::string_view element;
  if (first < 0x40) {
    element = in_.raw(first);
  } else if (first < 0x80) {
    element = in_.raw((first & 0x3fu) << 8 | in_.byte());
  } else if (first < 0xc0) {
    element = in_.raw(big_endian(in_.raw(4)));
  } else if ((first & 0xf) == 0) {
    constexpr size_t kIntegerBytes[] = {2, 4, 8, 3};  // for 0xc0, 0xd0, 0xe0 and 0xf0
    element = number(kIntegerBytes[(first >> 4) - 0xc], digits);
  } else if (first == 0xfe) {
    element = number(1, digits);
  } else {
    if (first < 0xf1 || first > 0xfd) reject();
    element = text_of((first & 0xf) - 1, digits);
  }
  previous_bytes_ = before - in_.remaining();
  return ok() ? element : std::string_view();
}

std::string_view PackedReader::listpack_element(Digits& digits) {
  const size_t before = in_.remaining();
  const uint8_t first = in_.byte();
  std::string_view element;
  if (first < 0x80) {
    element = text_of(first, digits);
  } else if (first < 0xc0) {
    element = in_.raw(first & 0x3f);
  } else if (first < 0xe0) {  // 13 bits with a sign
    const int value = (first & 0x1f) << 8 | in_.byte();
    element = text_of(value < 4096 ? value : value - 8192, digits);
  } else if (first < 0xf0) {
    element = in_.raw((first & 0xfu) << 8 | in_.byte());
  } else if (first == 0xf0) {
    element = in_.raw(little_endian(in_.raw(4)));
  } else if (first <= 0xf4) {
    constexpr size_t kIntegerBytes[] = {2, 3, 4, 8};
    element = number(kIntegerBytes[first - 0xf1], digits);
  } else {
    reject();
  }
  std::array<char, 5> bytes{};
  const std::string_view expected = backward_size(before - in_.remaining(), bytes);
  if (in_.raw(expected.size()) != expected) reject();
  return ok() ? element : std::string_view();
}

std::string_view PackedReader::zipmap_element() {
  uint64_t size = in_.byte();
  if (size == kPackedEnd) reject();
  if (size == kLongLength) size = little_endian(in_.raw(4));
  const bool is_value = taken_ % 2 == 0;
  const uint8_t unused = is_value ? in_.byte() : uint8_t{0};
  const std::string_view element = in_.raw(size);
  in_.raw(unused);
  return ok() ? element : std::string_view();
}

// ---- ListpackWriter

void ListpackWriter::put(std::string_view head, std::string_view body) {
  std::array<char, 5> bytes{};
  elements_.append(head).append(body);
  elements_.append(backward_size(head.size() + body.size(), bytes));
  ++count_;
}

void ListpackWriter::text(std::string_view text) {
  if (const auto value = object::parse_integer(text)) return integer(*value);
  std::string head;
  if (text.size() < 64) {
    head.push_back(static_cast<char>(0x80 | text.size()));
  } else if (text.size() < 4096) {
    head.push_back(static_cast<char>(0xe0 | text.size() >> 8));
    head.push_back(static_cast<char>(text.size()));
  } else {
    head.push_back(static_cast<char>(0xf0));
    append_little_endian(head, text.size(), 4);
  }
  put(head, text);
}

void ListpackWriter::integer(int64_t value) {
  std::string head;
  if (value >= 0 && value < 128) {
    head.push_back(static_cast<char>(value));
  } else if (value == static_cast<int16_t>(value)) {
    head.push_back(static_cast<char>(0xf1));
    append_little_endian(head, static_cast<uint64_t>(value), 2);
  } else {
    head.push_back(static_cast<char>(0xf4));
    append_little_endian(head, static_cast<uint64_t>(value), 8);
  }
  put(head, {});
}

size_t ListpackWriter::bytes_of(std::string_view text) {
  if (const auto value = object::parse_integer(text)) {
    ListpackWriter writer;
    writer.integer(*value);
    return writer.bytes();
  }
  const size_t size = 1 + text.size() + (text.size() < 64 ? 0 : 1) + (text.size() < 4096 ? 0 : 3);
  std::array<char, 5> bytes{};
  return size + backward_size(size, bytes).size();
}

std::string ListpackWriter::take() {
  std::string whole;
  append_little_endian(whole, kListpackHead + elements_.size() + 1, 4);
  append_little_endian(whole, std::min<uint64_t>(count_, kCountUnknown), 2);
  whole.append(elements_).push_back(static_cast<char>(kPackedEnd));
  elements_.clear();
  count_ = 0;
  return whole;
}

}  // namespace quorate::redis
