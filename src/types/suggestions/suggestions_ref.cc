#include "quorate/types/suggestions/suggestions_ref.h"

#include <bit>

#include "quorate/object/codec.h"

namespace quorate::redis {
namespace {

Suggestion decode_suggestion(std::string_view text, std::string_view stored) {
  if (stored.size() < sizeof(float)) return {text};
  return {text, std::bit_cast<float>(object::get_big_endian<uint32_t>(stored.data())),
          stored.substr(sizeof(float))};
}

}  // namespace

std::optional<Suggestion> SuggestionsRef::find(std::string_view text, std::string& scratch) {
  const auto stored = text.empty() ? std::nullopt : get(text, scratch);
  return stored ? std::optional(decode_suggestion(text, *stored)) : std::nullopt;
}

void SuggestionsRef::put(const Suggestion& suggestion) {
  std::string stored(sizeof(float), '\0');
  object::put_big_endian(stored.data(), std::bit_cast<uint32_t>(suggestion.score));
  stored += suggestion.payload;
  if (!exists()) space_.put_root(key_, id_of({}), {});
  space_.put_element(key_, id_of(suggestion.text), stored, 0);
}

bool SuggestionsRef::remove(std::string_view text) {
  if (text.empty() || !has(text)) return false;
  if (size() > 1) return CollectionRef::remove(text);
  clear();
  return true;
}

void SuggestionsRef::visit_from(std::string_view from,
                                const std::function<bool(const Suggestion&)>& visit) {
  if (!exists()) return;
  const storage::ElementTree& tree = elements().tree();
  const size_t rank = tree.rank_of(tree.place_of(id_of(from)));
  if (rank == tree.size()) return;
  std::string scratch;
  storage::ElementPlace place = tree.place_at(rank);
  do {
    const storage::ElementView element = place.element();
    if (!elements().is_shown(element)) return;
    const std::string_view text = name_of(element);
    if (!text.empty() && !visit(decode_suggestion(text, space_.text(element.state, scratch))))
      return;
  } while (tree.move(place, storage::ElementTree::Way::forward));
}

}  // namespace quorate::redis
