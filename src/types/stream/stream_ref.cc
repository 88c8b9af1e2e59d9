#include "quorate/types/stream/stream_ref.h"

#include <cstring>
#include <utility>
#include <vector>

#include "quorate/object/codec.h"
#include "quorate/object/string_object.h"
#include "quorate/object/wire.h"

namespace quorate::redis {
namespace {

constexpr size_t kIdBytes = 16;
constexpr size_t kGroupSizeBytes = 2;
constexpr std::string_view kLastReleaseName("\0n", 2);

}  // namespace

// ---- names

std::string StreamRef::id_bytes(StreamId id) {
  std::string bytes(kIdBytes, '\0');
  object::put_big_endian(bytes.data(), id.ms);
  object::put_big_endian(bytes.data() + sizeof(id.ms), id.sequence);
  return bytes;
}

std::string StreamRef::entry_name(StreamId id) {
  std::string name(1 + kIdBytes, kEntry);
  object::put_big_endian(&name[1], id.ms);
  object::put_big_endian(&name[1 + sizeof(id.ms)], id.sequence);
  return name;
}

StreamId StreamRef::id_in(std::string_view name) {
  const char* const bytes = name.data() + name.size() - kIdBytes;
  return {object::get_big_endian<uint64_t>(bytes),
          object::get_big_endian<uint64_t>(bytes + sizeof(uint64_t))};
}

std::string StreamRef::group_name(std::string_view group, char part, std::string_view rest) {
  std::string name(1 + kGroupSizeBytes, kGroup);
  object::put_big_endian(name.data() + 1, static_cast<uint16_t>(group.size()));
  name += group;
  name += part;
  name += rest;
  return name;
}

std::string_view StreamRef::group_in(std::string_view name) {
  return name.substr(1 + kGroupSizeBytes, object::get_big_endian<uint16_t>(name.data() + 1));
}

StreamRef::Part StreamRef::part_of(std::string_view name) {
  using Kind = Part::Kind;
  if (name.front() == kHead) return {name.size() == 1 ? Kind::head : Kind::other};
  if (name.front() == kEntry) return {Kind::entry, id_in(name)};
  const std::string_view group = group_in(name);
  const std::string_view rest = name.substr(1 + kGroupSizeBytes + group.size());
  if (rest.front() == kState) return {rest.size() == 1 ? Kind::group : Kind::unread, {}, group};
  if (rest.front() == kConsumer) return {Kind::consumer, {}, group, rest.substr(1)};
  return {Kind::delivery, id_in(name), group};
}

storage::ElementPlace StreamRef::place_from(std::string_view name) const {
  std::string id(1, static_cast<char>(kType));
  id += name;
  return elements().tree().place_of(id);
}

size_t StreamRef::rank_of(std::string_view name) const {
  return exists() ? elements().tree().rank_of(place_from(name)) : 0;
}

template <class Metadata>
std::optional<Metadata> StreamRef::joined(std::string_view name) const {
  const auto state = space_.element(key_, std::string(1, static_cast<char>(kType)).append(name));
  if (!state) return std::nullopt;
  if (state->form == storage::Form::raw) [[likely]]
    return Metadata::decode(state->payload);
  std::optional<Metadata> result;
  const object::Object versions = storage::object_of(*state);
  for (const object::SiblingValue& sibling : object::read_siblings(versions, space_.actors())) {
    Metadata next = Metadata::decode(sibling.bytes.view());
    if (result) {
      result->join(next);
    } else {
      result = std::move(next);
    }
  }
  return result;
}

// ---- entries

// Adding an entry changes the head, and removing one changes the length.
uint64_t StreamRef::version() {
  const auto head = find(std::string_view(&kHead, 1));
  return (head ? space_.actors().digest(head->dot) : 0) + length() + key_.expiry_ms();
}

StreamHead StreamRef::head() { return joined<StreamHead>({&kHead, 1}).value_or(StreamHead()); }

void StreamRef::set_head(const StreamHead& head) {
  entries_added_ = head.entries_added;
  put_metadata(std::string_view(&kHead, 1), head.encode());
}

size_t StreamRef::length() const {
  return rank_of(std::string_view(&kGroup, 1)) - rank_of(std::string_view(&kEntry, 1));
}

size_t StreamRef::rank(StreamId id) const {
  return rank_of(entry_name(id)) - rank_of(std::string_view(&kEntry, 1));
}

void StreamRef::add(StreamId id, std::string_view fields) {
  space_.put_element(key_, id_of(entry_name(id)), fields, 0);
}

void StreamRef::append(StreamHead head, StreamId id, std::string_view fields) {
  head.last_id = id;
  ++head.entries_added;
  if (space_.may_conflict()) {
    uint64_t node = 0;
    std::memcpy(&node, space_.actors().actor(space_.store().shape().actor)->node.data(),
                sizeof node);
    ++head.added_by_node[node];
    mark_unread(id);
  }
  set_head(head);
  add(id, fields);
}

std::string_view StreamRef::first_fields(std::string& scratch) const {
  return space_.text(elements().tree().at(rank_of({&kEntry, 1})).state, scratch);
}

std::optional<StreamId> StreamRef::first_id(StreamId from) const {
  std::optional<StreamId> first;
  visit_entries(from, StreamId::last(), Way::forward, [&](StreamId id, std::string_view) {
    first = id;
    return false;
  });
  return first;
}

// ---- groups

std::optional<StreamGroupState> StreamRef::group(std::string_view name) const {
  return joined<StreamGroupState>(group_name(name, kState));
}

void StreamRef::set_group(std::string_view name, StreamGroupState state) {
  if (const auto before = group(name)) {
    const bool rewinds = space_.may_conflict() && state.last_delivered < before->last_delivered;
    state.rewinds = before->rewinds + (rewinds ? 1 : 0);
  }
  advance_group(name, state);
  take_unread(name, state.last_delivered);
}

void StreamRef::advance_group(std::string_view name, StreamGroupState state) {
  state.joins = space_.may_conflict();
  put_metadata(group_name(name, kState), state.encode());
}

// This also removes the marks of trimmed entries, which would pile up in a group that has no
// reader.
void StreamRef::mark_unread(StreamId id) {
  const auto trimmed = first_id().value_or(id).previous();
  visit_groups([&](const std::string& group, const StreamGroupState& state) {
    if (trimmed) take_unread(group, *trimmed);
    if (id > state.last_delivered) {
      put_metadata(unread_name(group, id), "");
    }
  });
}

std::vector<StreamId> StreamRef::take_unread(std::string_view group, StreamId last, size_t count) {
  std::vector<StreamId> entries;
  while (entries.size() < count) {
    std::optional<StreamId> id;
    walk(unread_name(group, {}), unread_name(group, last), Way::forward,
         [&](std::string_view name, std::string_view) {
           id = id_in(name);
           return false;
         });
    if (!id) break;
    remove_metadata(unread_name(group, *id));
    if (contains(*id)) entries.push_back(*id);
  }
  return entries;
}

size_t StreamRef::count_unread(std::string_view group, StreamId last) const {
  return rank_of(unread_name(group, last) + '\0') - rank_of(unread_name(group, {}));
}

void StreamRef::remove_group(std::string_view name) {
  std::vector<std::string> names;
  walk(group_name(name, kState), group_name(name, kBehind), Way::forward,
       [&](std::string_view element, std::string_view) {
         names.emplace_back(element);
         return true;
       });
  for (const std::string& element : names) remove(element);
  notify();
}

StreamConsumerState StreamRef::consumer_in(std::string_view value) {
  object::ByteReader in(value);
  const uint64_t seen_ms = in.varint();
  return {seen_ms, in.varint()};
}

std::optional<StreamConsumerState> StreamRef::consumer(std::string_view group,
                                                       std::string_view name) {
  std::string scratch;
  const auto value = get(group_name(group, kConsumer, name), scratch);
  return value ? std::optional(consumer_in(*value)) : std::nullopt;
}

std::vector<std::pair<std::string, StreamConsumerState>> StreamRef::consumers(
    std::string_view group) const {
  std::vector<std::pair<std::string, StreamConsumerState>> all;
  const std::string prefix = group_name(group, kConsumer);
  walk(prefix, group_name(group, kPending), Way::forward,
       [&](std::string_view name, std::string_view value) {
         all.emplace_back(name.substr(prefix.size()), consumer_in(value));
         return true;
       });
  return all;
}

void StreamRef::set_consumer(std::string_view group, std::string_view name,
                             const StreamConsumerState& state) {
  put_metadata(group_name(group, kConsumer, name),
               wire::encode(std::pair(state.seen_ms, state.active_ms)));
}

StreamDelivery StreamRef::delivery_in(std::string_view value) {
  object::ByteReader in(value);
  StreamDelivery delivery;
  delivery.delivered_ms = in.varint();
  delivery.deliveries = in.varint();
  delivery.consumer = in.raw(in.remaining());
  return delivery;
}

std::optional<StreamDelivery> StreamRef::delivery(std::string_view group, StreamId id) {
  std::string scratch;
  const auto value = get(group_name(group, kPending, id_bytes(id)), scratch);
  return value ? std::optional(delivery_in(*value)) : std::nullopt;
}

void StreamRef::set_delivery(std::string_view group, StreamId id, const StreamDelivery& delivery) {
  std::string value;
  object::ByteWriter out(value);
  out.varint(delivery.delivered_ms);
  out.varint(delivery.deliveries);
  out.raw(delivery.consumer);
  put_metadata(group_name(group, kPending, id_bytes(id)), value);
  if (!delivery.is_released() || delivery.delivered_ms <= last_release()) return;
  put_metadata(kLastReleaseName, wire::encode(delivery.delivered_ms));
}

uint64_t StreamRef::last_release() {
  std::string scratch;
  const auto value = get(kLastReleaseName, scratch);
  return value ? object::ByteReader(*value).varint() : 0;
}

bool StreamRef::remove_delivery(std::string_view group, StreamId id) {
  const std::string name = group_name(group, kPending, id_bytes(id));
  if (!has(name)) return false;
  remove_metadata(name);
  return true;
}

size_t StreamRef::count_deliveries(std::string_view group) const {
  return rank_of(group_name(group, kBehind)) - rank_of(group_name(group, kPending));
}

}  // namespace quorate::redis
