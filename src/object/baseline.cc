#include "quorate/object/baseline.h"

#include <algorithm>

namespace quorate::object {

namespace {

// Format 1, written by releases with journal format 2, has no `since` in its totals. Format 3 is
// used only if a total has a fraction.
constexpr uint8_t kOldestTotals = 1, kIntegerTotals = 2, kFractionalTotals = 3;
constexpr Int128 kNoFraction = -1;
constexpr std::size_t kMinItemBytes = 4;

void write_total(const ActorTotal& item, ByteWriter& out, uint8_t format) {
  out.signed128(item.total);
  out.varint(item.since);
  if (format == kFractionalTotals) out.signed128(item.fraction.value_or(kNoFraction));
}

ActorTotal read_total(Dot dot, ByteReader& in, uint8_t format) {
  const Int128 total = in.signed128();
  ActorTotal item{dot, total, format == kOldestTotals ? 0 : in.varint()};
  const Int128 fraction = format == kFractionalTotals ? in.signed128() : kNoFraction;
  if (fraction != kNoFraction) item.fraction = fraction;
  if (fraction < kNoFraction || fraction >= Decimal::kOne) in.reject();
  if (total > kMaxTotal || total < -kMaxTotal || item.since > dot.n) in.reject();
  return item;
}

uint8_t format_for(const Baseline& baseline) {
  const bool fractional = baseline.erased.has_fractions() || baseline.absorbed.has_fractions();
  return fractional ? kFractionalTotals : kIntegerTotals;
}

bool actor_before(const ActorTotal& item, ActorId actor) { return item.dot.actor < actor; }

}  // namespace

void Totals::raise(const ActorTotal& item) {
  const auto at = std::lower_bound(items_.begin(), items_.end(), item.dot.actor, actor_before);
  if (at == items_.end()) {
    items_.push_back(item);
  } else if (at->dot.actor != item.dot.actor) {
    items_.insert(at, item);
  } else if (item.dot.n > at->dot.n) {
    *at = item;
  }
}

void Totals::join(const Totals& other) {
  for (const ActorTotal& item : other.items_) raise(item);
}

Totals Totals::later_than(const Totals& other) const {
  Totals later;
  for (const ActorTotal& item : items_) {
    const ActorTotal* before = other.find(item.dot.actor);
    if (before == nullptr || before->dot.n < item.dot.n) later.items_.push_back(item);
  }
  return later;
}

const ActorTotal* Totals::find(ActorId actor) const {
  const auto at = std::lower_bound(items_.begin(), items_.end(), actor, actor_before);
  return at != items_.end() && at->dot.actor == actor ? &*at : nullptr;
}

bool Totals::has_fractions() const {
  return std::ranges::any_of(items_, [](const auto& item) { return item.fraction.has_value(); });
}

void Totals::write_to(ByteWriter& out, uint8_t format) const {
  out.varint(items_.size());
  for (const ActorTotal& item : items_) {
    out.varint(static_cast<uint64_t>(item.dot.actor));
    out.varint(item.dot.n);
    write_total(item, out, format);
  }
}

void Totals::read_from(ByteReader& in, uint8_t format) {
  const uint64_t count = in.count(kMinItemBytes);
  for (uint64_t i = 0; i < count && in.ok(); ++i) {
    const uint64_t actor = in.varint();
    const uint64_t n = in.varint();
    const ActorTotal item = read_total(Dot{static_cast<ActorId>(actor), n}, in, format);
    if (actor > UINT32_MAX || n == 0 || n > Dot::kMaxN) in.reject();
    if (i > 0 && item.dot.actor <= items_.back().dot.actor) in.reject();
    items_.push_back(item);
  }
}

BlobRef Baseline::encode() const {
  if (erased.empty() && absorbed.empty()) return {};
  std::string bytes;
  ByteWriter out(bytes);
  const uint8_t format = format_for(*this);
  out.byte(format);
  erased.write_to(out, format);
  absorbed.write_to(out, format);
  return Blob::make(bytes);
}

std::optional<Baseline> Baseline::decode(std::string_view bytes) {
  std::optional<Baseline> baseline(std::in_place);
  if (bytes.empty()) return baseline;
  ByteReader in(bytes);
  const uint8_t format = in.byte();
  if (format == 0 || format > kFractionalTotals) in.reject();
  baseline->erased.read_from(in, format);
  baseline->absorbed.read_from(in, format);
  const bool is_empty = baseline->erased.empty() && baseline->absorbed.empty();
  if (!in.finished() || is_empty || format > format_for(*baseline)) baseline.reset();
  return baseline;
}

BlobRef encode_total(const ActorTotal& item) {
  std::string bytes;
  ByteWriter out(bytes);
  write_total(item, out, item.fraction ? kFractionalTotals : kIntegerTotals);
  return Blob::make(bytes);
}

std::optional<ActorTotal> total_of(const Version& version) {
  for (const uint8_t format : {kIntegerTotals, kFractionalTotals, kOldestTotals}) {
    ByteReader in(version.payload.view());
    const ActorTotal item = read_total(version.dot, in, format);
    if (in.finished() && item.fraction.has_value() == (format == kFractionalTotals)) return item;
  }
  return std::nullopt;
}

}  // namespace quorate::object
