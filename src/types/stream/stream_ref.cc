#include "quorate/types/stream/stream_ref.h"

#include <vector>

#include "quorate/object/codec.h"

namespace quorate::redis {
namespace {

constexpr size_t kIdBytes = 16;
constexpr size_t kGroupSizeBytes = 2;

void write_id(object::ByteWriter& out, StreamId id) {
  out.varint(id.ms);
  out.varint(id.sequence);
}

StreamId read_id(object::ByteReader& in) {
  const uint64_t ms = in.varint();
  return {ms, in.varint()};
}

}  // namespace

// ---- names

std::string StreamRef::id_bytes(StreamId id) {
  std::string bytes(kIdBytes, '\0');
  object::put_big_endian(bytes.data(), id.ms);
  object::put_big_endian(bytes.data() + sizeof(id.ms), id.sequence);
  return bytes;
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
  if (name.front() == kHead) return {Kind::head};
  if (name.front() == kEntry) return {Kind::entry, id_in(name)};
  const std::string_view group = group_in(name);
  const std::string_view rest = name.substr(1 + kGroupSizeBytes + group.size());
  if (rest.front() == kState) return {Kind::group, {}, group};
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

// ---- entries

// Adding an entry changes the head, and removing one changes the length.
uint64_t StreamRef::version() {
  const auto head = find(std::string_view(&kHead, 1));
  return (head ? space_.actors().digest(head->dot) : 0) + length() + key_.expiry_ms();
}

StreamHead StreamRef::head() {
  std::string scratch;
  const auto value = get(std::string_view(&kHead, 1), scratch);
  if (!value) return {};
  object::ByteReader in(*value);
  StreamHead head;
  head.last_id = read_id(in);
  head.max_deleted_id = read_id(in);
  head.entries_added = in.varint();
  return head;
}

void StreamRef::set_head(const StreamHead& head) {
  std::string value;
  object::ByteWriter out(value);
  write_id(out, head.last_id);
  write_id(out, head.max_deleted_id);
  out.varint(head.entries_added);
  space_.note_element(key_, id_of(std::string_view(&kHead, 1)), value, 0);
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

std::optional<StreamId> StreamRef::first_id() const {
  std::optional<StreamId> first;
  visit_entries({}, StreamId::last(), Way::forward, [&](StreamId id, std::string_view) {
    first = id;
    return false;
  });
  return first;
}

// ---- groups

StreamGroupState StreamRef::state_in(std::string_view value) {
  object::ByteReader in(value);
  StreamGroupState state;
  state.last_delivered = read_id(in);
  state.entries_read = in.varint();
  return state;
}

std::optional<StreamGroupState> StreamRef::group(std::string_view name) {
  std::string scratch;
  const auto value = get(group_name(name, kState), scratch);
  return value ? std::optional(state_in(*value)) : std::nullopt;
}

void StreamRef::set_group(std::string_view name, const StreamGroupState& state) {
  std::string value;
  object::ByteWriter out(value);
  write_id(out, state.last_delivered);
  out.varint(state.entries_read);
  space_.note_element(key_, id_of(group_name(name, kState)), value, 0);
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

void StreamRef::set_consumer(std::string_view group, std::string_view name,
                             const StreamConsumerState& state) {
  std::string value;
  object::ByteWriter out(value);
  out.varint(state.seen_ms);
  out.varint(state.active_ms);
  space_.note_element(key_, id_of(group_name(group, kConsumer, name)), value, 0);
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
  space_.note_element(key_, id_of(group_name(group, kPending, id_bytes(id))), value, 0);
}

bool StreamRef::remove_delivery(std::string_view group, StreamId id) {
  const std::string name = group_name(group, kPending, id_bytes(id));
  if (!has(name)) return false;
  space_.forget_element(key_, id_of(name));
  return true;
}

size_t StreamRef::count_deliveries(std::string_view group) const {
  return rank_of(group_name(group, kBehind)) - rank_of(group_name(group, kPending));
}

}  // namespace quorate::redis
