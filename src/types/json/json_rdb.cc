// Converts between documents and RDB values. The first field is the document: JSON text in the
// versions 2 and 3 of the format, and CBOR in version 4.
#include <string>
#include <utility>

#include "types/json/json_cbor.h"
#include "types/json/json_editor.h"
#include "types/json/json_type.h"
#include "types/module_type.h"

namespace quorate::redis::json {
namespace {

constexpr unsigned kTextVersion = 3, kCborVersion = 4;
constexpr std::string_view kDocumentRule =
    "a document must be JSON in UTF-8, with at most 128 levels and 512 MiB";

ModuleValue save_document(coordinator::KeySpace& space, const coordinator::KeyRef& key) {
  std::string scratch;
  return to_module_value(Document(space, key).whole_text(scratch).value_or("null"));
}

void store_document(coordinator::KeySpace& space, const coordinator::KeyRef& key,
                    const Value& value) {
  Document document(space, key);
  put_document(document, value.text);
}

}  // namespace

ModuleValue to_module_value(std::string_view text) {
  ModuleValue value{ValueType::json, kTextVersion};
  value.fields.emplace_back(std::string(text));
  return value;
}

// A document may have grown beyond the limit of an argument, and must still load.
std::optional<Value> from_module_value(const ModuleValue& value) {
  ModuleFields fields(value);
  const auto& bytes = fields.next<std::string>();
  auto parsed = value.version == kCborVersion
                    ? parse(text_of_cbor(bytes).value_or(""), kTextBytesMax)
                    : parse(bytes, kTextBytesMax);
  return parsed ? std::optional(*std::move(parsed)) : std::nullopt;
}

constinit const RdbOps kRdb =
    ModuleRdb<save_document, from_module_value, store_document, kDocumentRule>::ops(
        ValueType::json);

}  // namespace quorate::redis::json
