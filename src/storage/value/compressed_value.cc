#include "quorate/storage/value/compressed_value.h"

#include <algorithm>
#include <new>
#include <utility>
#include <zstd.h>

#include "quorate/object/codec.h"
#include "quorate/runtime/assert.h"
#include "quorate/storage/value/collection.h"

namespace quorate::storage {
namespace {

constexpr int kLevel = 3;
constexpr std::string_view kMagic = "\x28\xb5\x2f\xfd";
// A zstd frame has at least a two-byte frame header and a three-byte block header.
constexpr size_t kFrameBytesMin = 5;

size_t head_bytes(Form form) { return form == Form::collection ? PackedCollection::kHeadBytes : 0; }

template <class Object>
Object* allocated(Object* object) {
  if (object == nullptr) throw std::bad_alloc();
  return object;
}

ZSTD_DCtx* expanding_context() {
  thread_local const std::unique_ptr<ZSTD_DCtx, decltype(&ZSTD_freeDCtx)> context(
      allocated(ZSTD_createDCtx()), &ZSTD_freeDCtx);
  return context.get();
}

ZSTD_CCtx* compressing_context() {
  thread_local const auto context = [] {
    std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> made(allocated(ZSTD_createCCtx()),
                                                              &ZSTD_freeCCtx);
    ZSTD_CCtx_setParameter(made.get(), ZSTD_c_compressionLevel, kLevel);
    // The payload already stores the size and the dictionary id, in fewer bytes.
    ZSTD_CCtx_setParameter(made.get(), ZSTD_c_contentSizeFlag, 0);
    ZSTD_CCtx_setParameter(made.get(), ZSTD_c_dictIDFlag, 0);
    return made;
  }();
  return context.get();
}

}  // namespace

std::shared_ptr<const Dictionary> Dictionary::make(Id id, Family family, std::string bytes,
                                                   SampledKeys keys) {
  ZSTD_DDict* const tables = ZSTD_createDDict(bytes.data(), bytes.size());
  if (tables == nullptr) return nullptr;
  return std::make_shared<const Dictionary>(Dictionary{
      id, std::move(family), std::move(bytes), std::move(keys), {tables, &ZSTD_freeDDict}});
}

std::optional<CompressedValue> CompressedValue::parse(Form form, std::string_view payload) {
  if (form != Form::raw && form != Form::collection) return std::nullopt;
  if (form == Form::collection && !Collection::is_encoded(payload)) return std::nullopt;
  object::ByteReader in(payload);
  const std::string_view head = in.raw(head_bytes(form));
  const uint64_t dictionary = in.varint();
  const uint64_t rest_bytes = in.varint();
  const size_t bytes_max = form == Form::raw
                               ? kPlainBytesMax
                               : PackedCollection::bytes_max(Collection::type_in(payload), 1);
  if (!in.ok() || in.remaining() < kFrameBytesMin || dictionary > UINT32_MAX ||
      rest_bytes > bytes_max - head.size()) {
    return std::nullopt;
  }
  return CompressedValue{head, static_cast<Dictionary::Id>(dictionary), rest_bytes,
                         in.raw(in.remaining())};
}

bool CompressedValue::expand(const Dictionary* with, char* out) const {
  thread_local std::string whole;
  whole.assign(kMagic).append(frame);
  char* const rest = std::ranges::copy(head, out).out;
  const ZSTD_DDict* const tables = with != nullptr ? with->for_expanding.get() : nullptr;
  return ZSTD_decompress_usingDDict(expanding_context(), rest, rest_bytes, whole.data(),
                                    whole.size(), tables) == rest_bytes;
}

ValueEncoder::ValueEncoder(const Dictionary& dictionary)
    : id_(dictionary.id),
      tables_(allocated(ZSTD_createCDict(dictionary.bytes.data(), dictionary.bytes.size(), kLevel)),
              &ZSTD_freeCDict) {}

void ValueEncoder::encode(Form form, std::string_view plain, std::string& out) const {
  QUORATE_ASSERT(plain.size() <= CompressedValue::kPlainBytesMax);
  const std::string_view rest = plain.substr(head_bytes(form));
  thread_local std::string frame;
  frame.resize(std::max(frame.size(), ZSTD_compressBound(rest.size())));
  ZSTD_CCtx* const context = compressing_context();
  ZSTD_CCtx_refCDict(context, tables_.get());
  const size_t bytes =
      ZSTD_compress2(context, frame.data(), frame.size(), rest.data(), rest.size());
  if (ZSTD_isError(bytes) != 0) throw std::bad_alloc();  // the buffer fits any frame
  object::ByteWriter writer(out);
  writer.raw(plain.substr(0, head_bytes(form)));
  writer.varint(id_);
  writer.varint(rest.size());
  writer.raw(std::string_view(frame).substr(kMagic.size(), bytes - kMagic.size()));
}

}  // namespace quorate::storage
