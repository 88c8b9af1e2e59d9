#include "quorate/engine/remote_keys.h"

#include <algorithm>
#include <utility>

#include "quorate/engine/command_context.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/storage/value/entry_codec.h"

namespace quorate::redis {
namespace {

// The dots in the copy of a remote key are never used.
constexpr object::Dot kAnyDot{object::ActorId{0}, 1};

// Calls visit(id, expiry_ms, value) for each element that list_elements() wrote.
template <class Visit>
void visit_elements(std::string_view listed, Visit&& visit) {
  object::ByteReader in(listed);
  while (in.ok() && in.remaining() > 0) {
    const std::string_view id = in.sized();
    const uint64_t expiry_ms = in.varint();
    const std::string_view value = in.sized();
    if (in.ok() && !id.empty()) visit(id, expiry_ms, value);
  }
}

}  // namespace

size_t part_bytes(storage::ShardStore& store) {
  constexpr size_t kPartsOfLarge = 64;
  return store.settings().large_collection_bytes / kPartsOfLarge;
}

RemoteKeys::RemoteKeys(const Request& request,
                       const std::function<size_t(const object::Key&)>& place_of, std::string from)
    : keys_(request.keys.size()), from_(std::move(from)) {
  KeyReferences references;
  (void)find_keys(*request.spec, request.args, references);
  const auto first_with = [&](Bits flags) {
    const auto has = [flags](const KeyReference& of) { return (of.flags & flags) != 0; };
    return std::ranges::find_if(references, has);
  };
  const auto overwritten = first_with(key_flag::kOw);
  const bool overwrites = overwritten != references.end();
  const auto written = overwrites ? overwritten : first_with(key_flag::kRw | key_flag::kRm);
  const auto host =
      written == references.end() ? 0 : static_cast<size_t>(written - references.begin());
  host_ = place_of(request.keys[host]);
  for (size_t i = 0; i < keys_.size(); ++i) {
    RemoteKey& remote = keys_[i];
    if (request.spec->transfers_value && i == 0) {
      remote.away = from_.empty() ? Away::first_part : Away::later_part;
      remote.what = Content::What::part;
      continue;
    }
    if (place_of(request.keys[i]) != host_) remote.away = Away::yes;
    const bool is_read = (references[i].flags & (key_flag::kRo | key_flag::kAccess)) != 0;
    if (!overwrites && !is_read) remote.what = Content::What::type;
  }
}

std::vector<std::string_view> RemoteKeys::fetch_args(size_t i, std::string_view name) const {
  constexpr std::string_view kWhat[] = {"value", "type", "part"};
  return {"dyn.guest", name, kWhat[static_cast<size_t>(keys_[i].what)], from_};
}

// The copy is a row in the format of the disk. Hashes and actor handles are valid on one node only,
// so in a cluster the elements follow the row one by one. The elements of a part always do.
std::string RemoteKeys::copy_of(coordinator::KeySpace& space, const object::Key& key,
                                const Content& content) {
  using What = Content::What;
  const coordinator::KeyRef ref = space.open(key, coordinator::KeySpace::Touch::yes);
  if (!ref.exists) return {};
  storage::EntryState state = space.state(ref);
  state.expiry_ms = ref.expiry_ms();
  const bool of_elements = ref.type() != storage::ElementType::string;
  const storage::Collection* const elements = of_elements ? &space.elements(ref) : nullptr;
  const bool one_by_one = elements != nullptr && content.what != What::type &&
                          (content.what == What::part || space.store().replicated());
  std::string scratch, next, listed;
  const size_t bytes_max = content.what == What::part ? part_bytes(space.store()) : SIZE_MAX;
  if (one_by_one) next = list_elements(space, *elements, content.from, bytes_max, listed);
  if (elements == nullptr) {
    state.form = storage::Form::raw;
    state.payload = content.what == What::type ? std::string_view() : space.text(ref, scratch);
    state.collection = nullptr;
  } else if (content.what == What::type || one_by_one) {
    scratch = storage::Collection::encoded_type(elements->type());
    state.payload = scratch;
    state.collection = nullptr;
  }
  if (space.store().replicated()) state.dot = kAnyDot;
  storage::RowBytes row;
  storage::append_row_entry(row, key.name, state);
  std::string copy;
  object::ByteWriter out(copy);
  out.sized(next);
  out.raw({row.data(), row.size()});
  out.raw(listed);
  return copy;
}

std::string list_elements(coordinator::KeySpace& space, const storage::Collection& elements,
                          std::string_view from, size_t bytes_max, std::string& listed) {
  const storage::ElementTree& tree = elements.tree();
  const std::string first = from.empty() ? elements.first_id() : std::string(from);
  std::string scratch, next;
  object::ByteWriter out(listed);
  tree.visit_blocks_from(first, [&](const storage::ElementBlock& block) {
    if (!listed.empty() && listed.size() >= bytes_max) {
      next = tree.first_of(block).id;
      return false;
    }
    for (size_t i = 0; i < block.size(); ++i) {
      const storage::ElementView element = block.at(i);
      if (!elements.is_shown(element)) continue;
      const auto list = [&](std::string_view value) {
        out.sized(element.id);
        out.varint(element.state.expiry_ms);
        out.sized(value);
      };
      std::ranges::for_each(space.siblings_to_copy(element), list);
      list(space.text_of(element, scratch));
    }
    return true;
  });
  return next;
}

void add_listed_elements(coordinator::KeySpace& space, std::string_view listed, uint64_t expiry_ms,
                         coordinator::KeyRef& to) {
  std::string_view previous;  // Siblings repeat the id.
  visit_elements(listed, [&](std::string_view id, uint64_t own_expiry_ms, std::string_view value) {
    space.copy_element(to, id, value, own_expiry_ms, std::exchange(previous, id) == id);
  });
  if (to.exists && to.expiry_ms() != expiry_ms) space.set_expiry(to, expiry_ms);
}

void RemoteKeys::accept(size_t i, std::string_view reply) {
  if (reply.starts_with('-')) {
    error_reply_ = reply;
    return;
  }
  reply.remove_prefix(reply.find('\n') + 1);
  reply.remove_suffix(std::min<size_t>(reply.size(), 2));
  if (reply.empty()) return;  // there is no such key
  object::ByteReader in(reply);
  keys_[i].next = in.sized();
  keys_[i].copy = in.raw(in.remaining());
}

coordinator::KeyRef RemoteKeys::open(size_t i, const object::Key& key,
                                     const storage::ShardStore& store) {
  RemoteKey& remote = keys_[i];
  std::string_view bytes = remote.copy;
  const auto row =
      remote.entry == nullptr && !bytes.empty() ? storage::decode_row_entry(bytes) : std::nullopt;
  if (row && !row->state.compressed) {
    remote.entry.reset(store.core().make_entry(key.name, row->state));
    storage::Collection* const elements = remote.entry->collection();
    if (remote.away != Away::yes) {
      remote.elements = bytes;
    } else if (elements != nullptr) {
      visit_elements(bytes,
                     [elements](std::string_view id, uint64_t expiry_ms, std::string_view value) {
                       elements->set(id, {storage::Form::raw, kAnyDot, 0, expiry_ms, value});
                     });
    }
  }
  return {key, remote.entry.get(), remote.entry != nullptr};
}

void RemoteKeys::give_part(const coordinator::KeyRef& from, coordinator::KeyRef& to,
                           coordinator::KeySpace& space) {
  const bool has_expired = from.expiry_ms() != 0 && from.expiry_ms() <= space.due_ms();
  wants_more_ = !next_part().empty() && !has_expired;
  // The participant takes such a part itself, so that it need not pass through the key.
  if (has_expired || (is_last_use_ && wants_more_)) return;
  if (from.entry->collection() == nullptr) return space.copy(from, to);
  add_listed_elements(space, keys_[0].elements, from.expiry_ms(), to);
  if (!is_continuation()) space.notify(to.key);
}

// ---- encoding for other nodes

void RemoteKeys::encode_requests(std::string& bytes) const {
  wire::Writer{bytes}(wants_more_, wire::rest(requests_));
}

void RemoteKeys::decode_requests(object::ByteReader& in) {
  wants_more_ = in.byte() != 0;
  while (in.ok() && in.remaining() > 0) {
    auto words = wire::read<Words>(in);
    if (in.ok() && words.size() > 1) requests_.push_back(std::move(words));
  }
}

bool CommandContext::is_away(size_t i) const {
  return remote_keys != nullptr && remote_keys->away(i);
}

bool CommandContext::is_continuation() const {
  return remote_keys != nullptr && remote_keys->is_continuation();
}

CommandContext::Part CommandContext::give_part(const coordinator::KeyRef& from,
                                               coordinator::KeyRef& to) {
  remote_keys->give_part(from, to, space);
  return remote_keys->wants_more() ? Part::one_of_many : Part::last;
}

void CommandContext::then(std::vector<std::string> request) {
  remote_keys->then(std::move(request));
}

Request CommandContext::request() const {
  Request request{&spec,    args,    keys,   db,           reply.resp3() ? 3 : 2,
                  no_touch, quorums, origin, restricted_as};
  request.transaction = transaction;
  request.by_internal_client = client != nullptr && client->is_internal;
  request.may_exceed_memory = may_exceed_memory || request.by_internal_client;
  return request;
}

coordinator::KeyRef CommandContext::open_remote(size_t i) {
  return remote_keys->open(i, keys[i], space.store());
}

}  // namespace quorate::redis
