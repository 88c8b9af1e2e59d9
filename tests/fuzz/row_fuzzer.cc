// Arbitrary bytes as a row, whose values may be compressed; as a segment; and as a value to be
// compressed.
//
// Nothing may crash, and a value must expand to what it was.
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>

#include "quorate/storage/value/compressed_value.h"
#include "quorate/storage/value/entry_codec.h"

#include "storage/store/checkpoints/segment_rows.h"

namespace quorate::storage {
namespace {

void expand_all(std::string_view row, const Dictionary& dictionary) {
  visit_row(row, [&](const RowEntry& of) {
    if (!of.state.compressed) return;
    const auto value = CompressedValue::parse(of.state.form, of.state.payload);
    if (!value) std::abort();
    std::string plain(value->plain_bytes(), '\0');
    value->expand(value->dictionary == Dictionary::kNone ? nullptr : &dictionary, plain.data());
  });
}

void read_as_segment(std::string_view row) {
  static_cast<void>(is_head_row(row));
  object::ByteReader in(row);
  in.byte();
  const ElementSum claimed{in.varint(), in.fixed64()};
  size_t count = 0;
  for (const OwnedBlock& block : decode_segment_data(row, claimed)) count += block->size();
  if (count != 0 && count != claimed.count) std::abort();
}

void compress_and_expand(std::string_view plain, const Dictionary& dictionary) {
  std::string payload;
  ValueEncoder(dictionary).encode(Form::raw, plain, payload);
  const auto value = CompressedValue::parse(Form::raw, payload);
  std::string again(plain.size(), '\0');
  if (!value || value->plain_bytes() != plain.size()) std::abort();
  if (!value->expand(&dictionary, again.data()) || again != plain) std::abort();
}

}  // namespace
}  // namespace quorate::storage

namespace row_fuzzer {

int test_one_input(const uint8_t* data, size_t size) {
  namespace storage = quorate::storage;
  static const auto dictionary =
      storage::Dictionary::make(1, {}, R"({"name":"value","other":true})");
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  storage::expand_all(bytes, *dictionary);
  storage::read_as_segment(bytes);
  storage::compress_and_expand(bytes.substr(0, storage::CompressedValue::kPlainBytesMax),
                               *dictionary);
  return 0;
}

}  // namespace row_fuzzer
