// This file defines objects and the merge rule that all data types share. An object is a
// delta-state CRDT: each element is a multi-value register, and all elements share one causal
// context (docs/internals/merging.md).
//
// An Object consists of a causal context, `seen`, and elements with their versions. A string is one
// element with an empty id. An object in which no version has a value is a tombstone. Invariants:
// elements are sorted by id; each has at least one version; its versions are sorted by dot; a dot
// identifies one change, which is either one version of one element or a deletion.
//
// An object is *full* when `seen` covers the dots of all its versions and every dot that it has
// ever seen. Only full objects can be merged. A stored object is *at rest*: it keeps only the part
// of `seen` that the slot clock does not cover. Filling it in from the clock may add dots of other
// keys in the slot. That is safe: they identify no version of this key, and a clock covers a dot
// only after its delta was applied, so the object has really seen each of its own dots there.
//
// An absent record is Object{} and must never be filled in. It carries no information, whereas a
// tombstone states what it has seen. If a record that was lost to disk damage were filled in, it
// would delete the other replicas' copies.
//
// Thread: values; payloads are shared (blob.h). Errors: decoding rejects anything that encoding
// cannot produce.
#pragma once

#include <boost/container/small_vector.hpp>
#include <string>
#include <string_view>

#include "quorate/object/causal_context.h"
#include "quorate/object/version.h"
#include "quorate/runtime/error.h"

namespace quorate::object {

struct Element {
  using Versions = boost::container::small_vector<Version, 1>;

  std::string id;
  Versions versions;

  [[nodiscard]] bool has(Dot dot) const;

  friend bool operator==(const Element&, const Element&) = default;
};

struct Object {
  using Elements = boost::container::small_vector<Element, 1>;

  CausalContext seen;
  Elements elements;

  // Null if there is none with this id.
  [[nodiscard]] const Element* find(std::string_view id) const;

  // Whether the object has no elements, or only counter resets.
  [[nodiscard]] bool is_tombstone() const;

  // The highest HLC among the versions, or 0 if there are none. Pass it to HlcClock::next_after().
  [[nodiscard]] Hlc highest_hlc() const;

  friend bool operator==(const Object&, const Object&) = default;

  // Canonical: equal objects of one ActorTable encode to equal bytes.
  void encode(std::string& out) const;
  static runtime::Result<Object> decode(std::string_view bytes);
};

// The CRDT join. For each element, a version survives if both objects have it, or if the other
// object's `seen` does not cover it. An amendment is dropped once its original has been removed.
// The result's `seen` is the union. The operation is commutative, associative and idempotent.
// REQUIRES: x and y are full.
[[nodiscard]] Object merge(const Object& x, const Object& y);
// Returns the union of the elements, with the newer versions where both objects have an element.
// This repairs replicas that have the same causal context but differ because one has lost data.
[[nodiscard]] Object unite(const Object& x, const Object& y);

// A Delta is one change, as it is applied to the local object, journaled and replicated.
//
// `dots` are the delta's own dots, which are added to the slot clock when it is applied. `change`
// is a full object whose `seen` contains exactly those dots and the dots that they supersede. Every
// version in `change` has one of `dots`; a dot without a version is a deletion. Merging tolerates
// reordered, lost and duplicated deltas.
struct Delta {
  CausalContext dots;
  Object change;

  // Adds a new version, whose dot becomes one of the delta's own.
  void write(std::string_view element, Version version);

  // Adds a deletion: an own dot without a version.
  void remove(Dot own);

  void supersede(Dot dot) { change.seen.add(dot); }

  // Supersedes every version of every element of `object`.
  void supersede_all(const Object& object);

  friend bool operator==(const Delta&, const Delta&) = default;

  void encode(std::string& out) const;
  static runtime::Result<Delta> decode(std::string_view bytes);
};

// Returns the versions that `seen` covers. A write with that causal context supersedes them.
[[nodiscard]] Object covered_part(const Object& object, const CausalContext& seen);
// Returns the versions that `seen` does not cover.
[[nodiscard]] Object uncovered_part(const Object& object, const CausalContext& seen);

// Removes from `seen` the dots that the clock covers, unless gaps in the clock would make the
// remainder larger. REQUIRES: `object` is full.
[[nodiscard]] Object at_rest(Object object, const SlotClock& clock);

// Makes an object at rest full again. REQUIRES: the clock covers no dot of this key that has not
// been applied to `object`. So fill in before adding a new delta's dots to the clock, as apply()
// does.
[[nodiscard]] Object filled_in(Object object, const SlotClock& clock);

// Applies `delta` to the record of its key, which is at rest or null for absent; the clock then
// covers its dots. Returns the new record, at rest. A delta whose dots the clock already covers was
// applied before and changes nothing.
[[nodiscard]] Object apply(const Object* record, const Delta& delta, SlotClock& clock);

// Merges a peer's full object into the record, which is at rest or null. The clock does not
// advance, because it is unknown which dots in the object's `seen` belong to this key. After
// merging all objects of a slot, the caller joins the clock that the peer had before the transfer.
[[nodiscard]] Object apply_state(const Object* record, const Object& full, const SlotClock& clock);

}  // namespace quorate::object
