// Arbitrary bytes as what replicas say to each other of their slots.
//
// Nothing may crash, and what decodes must say the same after it was encoded and decoded once more.
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/repair/range_messages.h"
#include "quorate/repair/slot_messages.h"

namespace slot_messages_fuzzer {
namespace {

using namespace quorate;
using namespace quorate::repair;

void require(bool holds) {
  if (!holds) std::abort();
}

std::vector<std::optional<object::ActorId>> interned(const std::vector<object::Actor>& actors,
                                                     object::ActorTable& table) {
  for (const object::Actor& actor : actors) table.intern(actor);
  return handles_of(actors, table);
}

void check_compare(std::string_view body) {
  const auto question = wire::decode<CompareRequest>(body);
  if (!question) return;
  object::ActorTable table;
  const auto handles = interned(question->actors, table);
  std::vector<SlotClock> slots;
  for (const SlotClock& of : question->slots) {
    slots.push_back({of.slot, translated(of.clock, handles)});
  }
  const auto again = wire::decode<CompareRequest>(encode_compare(slots, table, question->who));
  require(again && again->who == question->who && again->slots.size() == slots.size());
  const auto known = handles_of(again->actors, table);
  for (size_t i = 0; i < slots.size(); ++i) {
    require(again->slots[i].slot == slots[i].slot);
    require(translated(again->slots[i].clock, known) == slots[i].clock);
  }
}

void check_fetch(std::string_view body) {
  auto question = wire::decode<FetchRequest>(body);
  if (!question) return;
  object::ActorTable table;
  question->clock = translated(question->clock, interned(question->actors, table));
  const auto again = wire::decode<FetchRequest>(encode_fetch(*question, table));
  require(again && again->slot == question->slot && again->walk == question->walk);
  require(again->from == question->from && again->wanted == question->wanted);
  require(again->until == question->until && again->tags == question->tags);
  require(again->names == question->names);
  require(translated(again->clock, handles_of(again->actors, table)) == question->clock);
}

void check_page(std::string_view body) {
  auto page = wire::decode<FetchResponse>(body);
  if (!page) return;
  object::ActorTable table;
  page->covers = translated(page->covers, interned(page->actors, table));
  const std::string encoded = encode_page(*page, table);
  const auto again = wire::decode<FetchResponse>(encoded);
  require(again && again->walk == page->walk && again->changes == page->changes);
  require(again->last == page->last && again->damaged == page->damaged);
  require(again->next == page->next && again->has == page->has && again->digests == page->digests);
  require(translated(again->covers, handles_of(again->actors, table)) == page->covers);
}

void check_batch(std::string_view body) {
  const auto parts = decode_batch(body);
  if (!parts) return;
  require(wire::encode(std::vector<std::string>(parts->begin(), parts->end())) == body);
  for (const std::string_view part : *parts) {
    check_fetch(part);
    check_page(part);
  }
}

void check_ranges(std::string_view body) {
  if (const auto request = wire::decode<RangeRequest>(body)) {
    require(wire::decode<RangeRequest>(wire::encode(*request)) == request);
  }
  if (const auto response = wire::decode<RangeResponse>(body)) {
    require(wire::encode(*response) == body);
    announced_keys(response->changes);
  }
}

}  // namespace

int test_one_input(const uint8_t* data, size_t size) {
  const std::string_view body(reinterpret_cast<const char*>(data), size);
  check_compare(body);
  check_fetch(body);
  check_page(body);
  check_batch(body);
  check_ranges(body);
  return 0;
}

}  // namespace slot_messages_fuzzer
