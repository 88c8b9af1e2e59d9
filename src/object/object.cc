#include "quorate/object/object.h"

#include <algorithm>

namespace quorate::object {

namespace {

using Versions = Element::Versions;

bool id_before(const Element& element, std::string_view id) { return element.id < id; }
bool dot_before(const Version& version, Dot dot) { return version.dot < dot; }

void keep_unseen(const Version& version, const CausalContext& seen_by_other, Versions& kept) {
  if (!seen_by_other.covers(version.dot)) kept.push_back(version);
}

bool has_version(const Versions& versions, Dot dot) {
  const auto version = std::lower_bound(versions.begin(), versions.end(), dot, dot_before);
  return version != versions.end() && version->dot == dot;
}

// An original that neither side has seen is still on its way, so its amendment stays.
void drop_orphans(Versions& versions, const CausalContext& x_seen, const CausalContext& y_seen) {
  for (auto version = versions.begin(); version != versions.end();) {
    const Dot original = version->original;
    const bool is_orphan = version->is_amendment() && !has_version(versions, original) &&
                           (x_seen.covers(original) || y_seen.covers(original));
    version = is_orphan ? versions.erase(version) : version + 1;
  }
}

Versions merge_versions(const Versions& x, const CausalContext& x_seen, const Versions& y,
                        const CausalContext& y_seen) {
  Versions kept;
  auto a = x.begin();
  auto b = y.begin();
  while (a != x.end() && b != y.end()) {
    if (a->dot < b->dot) {
      keep_unseen(*a++, y_seen, kept);
    } else if (b->dot < a->dot) {
      keep_unseen(*b++, x_seen, kept);
    } else {
      kept.push_back(*a++);
      ++b;
    }
  }
  for (; a != x.end(); ++a) keep_unseen(*a, y_seen, kept);
  for (; b != y.end(); ++b) keep_unseen(*b, x_seen, kept);
  drop_orphans(kept, x_seen, y_seen);
  return kept;
}

Hlc highest_of(const Versions& versions) {
  Hlc highest = 0;
  for (const Version& version : versions) highest = std::max(highest, version.hlc);
  return highest;
}

void keep_element(const std::string& id, Versions&& versions, Object& merged) {
  if (versions.empty()) return;
  Element& element = merged.elements.emplace_back();
  element.id = id;
  element.versions = std::move(versions);
}

Object part(const Object& object, const CausalContext& seen, bool covered) {
  Object kept;
  for (const Element& element : object.elements) {
    Versions versions;
    for (const Version& version : element.versions) {
      if (seen.covers(version.dot) == covered) versions.push_back(version);
    }
    keep_element(element.id, std::move(versions), kept);
  }
  return kept;
}

}  // namespace

bool Element::has(Dot dot) const { return has_version(versions, dot); }

const Element* Object::find(std::string_view id) const {
  const auto element = std::lower_bound(elements.begin(), elements.end(), id, id_before);
  return element != elements.end() && element->id == id ? &*element : nullptr;
}

bool Object::is_tombstone() const {
  return std::all_of(elements.begin(), elements.end(), [](const Element& element) {
    return std::all_of(element.versions.begin(), element.versions.end(),
                       [](const Version& version) { return version.kind == Kind::reset; });
  });
}

Hlc Object::highest_hlc() const {
  Hlc highest = 0;
  for (const Element& element : elements) {
    highest = std::max(highest, highest_of(element.versions));
  }
  return highest;
}

namespace {

// `join` combines the versions that an element has in x and in y.
template <class Join>
Object join_elements(const Object& x, const Object& y, Join&& join) {
  static const Versions kNone;
  Object merged;
  merged.seen = x.seen;
  merged.seen.join(y.seen);
  auto a = x.elements.begin();
  auto b = y.elements.begin();
  while (a != x.elements.end() || b != y.elements.end()) {
    const bool only_x = b == y.elements.end() || (a != x.elements.end() && a->id < b->id);
    const bool only_y = !only_x && (a == x.elements.end() || b->id < a->id);
    const std::string& id = only_y ? b->id : a->id;
    keep_element(id, join(only_y ? kNone : a->versions, only_x ? kNone : b->versions), merged);
    if (!only_y) ++a;
    if (!only_x) ++b;
  }
  return merged;
}

}  // namespace

Object merge(const Object& x, const Object& y) {
  return join_elements(x, y, [&](const Versions& a, const Versions& b) {
    return merge_versions(a, x.seen, b, y.seen);
  });
}

Object unite(const Object& x, const Object& y) {
  return join_elements(x, y, [](const Versions& a, const Versions& b) -> Versions {
    return highest_of(a) < highest_of(b) ? b : a;
  });
}

void Delta::write(std::string_view element, Version version) {
  remove(version.dot);
  auto& elements = change.elements;
  auto place = std::lower_bound(elements.begin(), elements.end(), element, id_before);
  if (place == elements.end() || place->id != element) {
    place = elements.emplace(place);
    place->id = element;
  }
  auto& versions = place->versions;
  const auto after = std::lower_bound(versions.begin(), versions.end(), version.dot, dot_before);
  versions.insert(after, std::move(version));
}

void Delta::remove(Dot own) {
  dots.add(own);
  change.seen.add(own);
}

void Delta::supersede_all(const Object& object) {
  for (const Element& element : object.elements) {
    for (const Version& version : element.versions) supersede(version.dot);
  }
}

Object covered_part(const Object& object, const CausalContext& seen) {
  return part(object, seen, true);
}

Object uncovered_part(const Object& object, const CausalContext& seen) {
  return part(object, seen, false);
}

// While a slot is being fetched, its clock has many gaps. Subtracting it would then be slow, and
// leave more runs than `seen` has.
Object at_rest(Object object, const SlotClock& clock) {
  constexpr size_t kGapsMax = 16;
  const CausalContext& have = clock.have();
  if (have.covers(object.seen)) {
    object.seen = {};
  } else if (have.runs().size() <= 4 * object.seen.runs().size() + kGapsMax) {
    object.seen = object.seen.without(have);
  }
  return object;
}

Object filled_in(Object object, const SlotClock& clock) {
  object.seen.join(clock.have());
  return object;
}

Object apply(const Object* record, const Delta& delta, SlotClock& clock) {
  if (clock.covers(delta.dots)) return record == nullptr ? Object{} : *record;
  Object merged = record == nullptr ? delta.change : merge(filled_in(*record, clock), delta.change);
  clock.join(delta.dots);
  return at_rest(std::move(merged), clock);
}

Object apply_state(const Object* record, const Object& full, const SlotClock& clock) {
  if (record == nullptr) return at_rest(full, clock);
  return at_rest(merge(filled_in(*record, clock), full), clock);
}

}  // namespace quorate::object
