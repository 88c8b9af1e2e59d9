// A Change is one change of one key, or one flush, in the form in which it is replicated.
// ChangeWriter and ChangeReader encode and decode batches of changes.
//
// A change is a Delta (object.h) in its most compact form. The common changes (a string write, an
// increment, a removal) need no Object to be built on either side. Anything more complex is sent as
// an encoded Delta. delta_of() defines the meaning of a change: code that applies a change directly
// must reach the same result as object::apply().
//
// Kinds:
//   raw      A string version, with payload and expiry_ms.
//   counter  An actor's contribution: the `total` of its increments from `since` on (counter.h).
//            From data format 12 on it may have expiry_ms; see version_of_total().
//   remove   A deletion that leaves no version.
//   delta    The payload is Delta::encode(), and `dot` is one of its dots.
//   state    A whole object, for a replica that may have missed any of its changes. The payload is
//            Delta::encode() of the full object. Its dots are those that the sender has applied and
//            knows to belong to this key. Unlike a delta, it is merged even if the receiver's clock
//            covers those dots (see storage::Merger::state_of).
//   whole    A state whose causal context is exactly the sender's slot clock.
//   flush    Removes from (slot, db) all that the payload, a CausalContext::encode(), covers.
//   flushes  The combined effect of any number of flushes, for a replica that may have missed any
//            of them. It uses no new dot; `dot` is one that the payload covers.
//   range    The payload is RangeState::encode(). It uses no new dot; `dot` and `hlc` are those of
//            the key's last change. Releases before 0.12.1 reject it.
//   trim     A removal of several ordered elements, whose ids lie between `element` and the
//            payload, both included. `superseded` has their dots in the order of the ids. It needs
//            data format 12.
//   expiry   A raw change of a whole key without its payload, which is that of its *base*: the one
//            version that it supersedes. It needs data format 13.
// The dots in `superseded` belong to the same key and differ from the change's own dot. A raw,
// counter, remove, trim or expiry change supersedes exactly those dots.
//
// A batch begins with the list of its actors, and its dots refer to them by index, because actor
// handles are local to a node (dot.h). The receiver interns the actors, and persists the new ones,
// before it decodes the changes. Only the kinds from `delta` to `range` need their payload
// re-encoded to translate handles. A key's slot is sent only if the key is colocated (key.h).
//
// Thread: values. Errors: the reader rejects anything that the writer cannot produce, and checks
// every length. See docs/internals/merging.md.
#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/object/codec.h"
#include "quorate/object/dot.h"
#include "quorate/object/hlc.h"
#include "quorate/object/key.h"
#include "quorate/object/object.h"
#include "quorate/object/range_state.h"
#include "quorate/object/spliced_bytes.h"
#include "quorate/runtime/error.h"

namespace quorate::object {

enum class ChangeKind : uint8_t {
  raw,
  counter,
  remove,
  delta,
  state,
  flush,
  flushes,
  whole,
  range,
  trim,
  expiry
};

constexpr bool is_flush(ChangeKind kind) {
  return kind == ChangeKind::flush || kind == ChangeKind::flushes;
}
// Whether the change is fully described by its dot, the dots that it supersedes, and a plain value.
constexpr bool is_simple(ChangeKind kind) {
  return kind <= ChangeKind::remove || kind >= ChangeKind::trim;
}
constexpr bool is_state(ChangeKind kind) {
  return kind == ChangeKind::state || kind == ChangeKind::whole;
}

// A Change does not own the bytes and dots that it points to.
struct Change {
  ChangeKind kind = ChangeKind::raw;
  uint16_t slot = 0;
  uint16_t db = 0;
  Dot dot{};
  Hlc hlc = 0;
  uint64_t expiry_ms = 0;  // for raw, counter and expiry; 0 means never
  Int128 total = 0;        // for counter
  uint64_t since = 0;      // for counter (baseline.h)
  std::string_view key{};  // empty for flushes
  // If this is not empty, the change affects only this element of the key, and its delta describes
  // an object whose only element has the empty id. It is always empty for states and flushes. A
  // trim affects further elements.
  std::string_view element{};
  std::string_view payload{};
  std::span<const Dot> superseded{};
};

// A copy of a change that owns its data, so it can outlive the buffer that it was read from.
struct OwnedChange {
  std::string key, element, payload;
  std::vector<Dot> superseded;
  Change change;

  explicit OwnedChange(const Change& of)
      : key(of.key),
        element(of.element),
        payload(of.payload),
        superseded(of.superseded.begin(), of.superseded.end()),
        change(of) {
    change.key = key;
    change.element = element;
    change.payload = payload;
    change.superseded = superseded;
  }
  OwnedChange(const OwnedChange&) = delete;
  OwnedChange& operator=(const OwnedChange&) = delete;
};

// Returns the delta that the change represents. Fails if the payload of a delta or state is
// malformed, and for the kind `expiry`, which lacks its value. REQUIRES: the change is neither a
// flush nor a range.
[[nodiscard]] runtime::Result<Delta> delta_of(const Change& change);

// Returns a change of kind `range`, which points into the key's name and `payload`.
Change range_change(const Key& key, Dot dot, Hlc hlc, const RangeState& state,
                    std::string& payload);

class ChangeWriter {
 public:
  // Writers share a string of at least this size.
  static constexpr std::size_t kSharedBytesMin = std::size_t{8} << 10;

  // `actors` resolves the handles in the changes. It must outlive the writer, and may grow.
  explicit ChangeWriter(const ActorTable& actors) : actors_(actors) {}

  // REQUIRES: the payload of a delta, state or flush is well-formed.
  void add(const Change& change);
  // The same, but usually by copying. REQUIRES: the change was the last that `other` has added.
  void add_like(const ChangeWriter& other, const Change& change);

  [[nodiscard]] bool empty() const { return body_.empty(); }
  // The number of bytes that finish() will append, not counting the short list of actors.
  [[nodiscard]] std::size_t bytes() const { return body_.size() + shared_bytes_; }

  // Appends the batch to `out` and starts an empty one, which reuses the buffers.
  void finish(std::string& out);
  // The same, but the large strings are returned as splices of `out`.
  [[nodiscard]] std::vector<Splice> finish_spliced(std::string& out);

 private:
  uint64_t index_of(ActorId actor);
  void add_translated(const Change& change);
  void share(BlobRef value);

  const ActorTable& actors_;
  std::vector<ActorId> named_;      // by index
  std::vector<uint32_t> index_of_;  // by handle: its index + 1, or 0 if not in the batch
  std::string body_, scratch_;
  std::vector<Splice> splices_;  // of body_
  std::size_t shared_bytes_ = 0;
  std::size_t last_begin_ = 0;  // the offset of the last change in body_
  bool omits_values_ = false;   // see ChangeReader::omits_values()
};

class ChangeReader {
 public:
  // Reads the actors. `batch` outlives the reader.
  static runtime::Result<ChangeReader> open(std::string_view batch);
  // Whether the batch may have changes of the kind `expiry`.
  static bool omits_values(std::string_view batch);

  // The batch's actors, by index. Before calling next(), the caller must intern any that are new,
  // and persist them if it will persist the changes.
  [[nodiscard]] const std::vector<Actor>& actors() const { return actors_; }

  // Reads the next change and translates it to local handles: `handles[i]` is the handle of
  // actors()[i]. Returns false at the end. The views in `change` are valid until the next call.
  // REQUIRES: the handles are distinct.
  [[nodiscard]] runtime::Result<bool> next(std::span<const ActorId> handles, Change& change);
  // The same at less cost, for a caller that needs only kind, database and key: the payload is
  // neither checked nor translated.
  [[nodiscard]] runtime::Result<bool> next_untranslated(std::span<const ActorId> handles,
                                                        Change& change);

 private:
  explicit ChangeReader(std::string_view rest) : rest_(rest) {}

  [[nodiscard]] bool translate(std::span<const ActorId> handles, Change& change);

  std::vector<Actor> actors_;
  std::string_view rest_;
  bool omits_values_ = false;
  boost::container::small_vector<Dot, 4> superseded_;
  std::string scratch_;
};

}  // namespace quorate::object
