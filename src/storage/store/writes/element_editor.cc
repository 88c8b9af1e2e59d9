#include "quorate/storage/store/writes/element_editor.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::storage {
namespace {

// Returns a part of `after` outside which it equals `before`. It compares eight bytes at a time.
std::string_view changed_part(std::string_view before, std::string_view after) {
  constexpr size_t kWord = sizeof(uint64_t);
  if (before.size() != after.size()) return after;
  const auto is_same = [&](size_t at) { return std::memcmp(&before[at], &after[at], kWord) == 0; };
  size_t begin = 0, end = after.size();
  while (begin + kWord <= end && is_same(begin)) begin += kWord;
  while (begin + kWord <= end && is_same(end - kWord)) end -= kWord;
  return after.substr(begin, end - begin);
}

}  // namespace

ElementEditor::ElementEditor(ShardStore& store, const object::Key& key, Entry* entry)
    : store_(store),
      core_(store.core()),
      key_(key),
      entry_(entry),
      patches_(!core_.replicated() && !core_.has_undo_log() && entry->collection() != nullptr) {}

const std::optional<EntryState>& ElementEditor::read(std::string_view id) {
  return at_.emplace(core_.target(key_, entry_, id)).before;
}

void ElementEditor::write(std::string_view payload) {
  ++written_;
  if (!patches_) {
    entry_ = store_.write(*std::move(at_), {Form::raw, 0, payload});
    return;
  }
  store_.log().announce(key_, at_->element);
  if (written_ == 1) {
    first_ = core_.next_state(key_, entry_, {});
    memory_bytes_ = entry_->memory_bytes();
    if (entry_->dirty()) core_.counters().unmark_dirty(core_.counts(key_), entry_);
  }
  append_patch(payload);
  const object::Dot dot = written_ == 1 ? first_.dot : core_.clocks().issue(key_.slot);
  entry_->collection()->set(at_->place, at_->element, {Form::raw, dot, first_.hlc, 0, payload});
}

void ElementEditor::append_patch(std::string_view payload) {
  const std::string_view id = at_->element;
  const auto shared = static_cast<size_t>(std::ranges::mismatch(id, previous_id_).in1 - id.begin());
  const bool has_base = at_->before && at_->before->form == Form::raw;
  const std::string_view part = has_base ? changed_part(at_->before->payload, payload) : payload;
  const size_t begin = patch_.size();
  patch_.resize(begin + 5 * object::PlaceWriter::kVarintBytesMax + id.size() + part.size(),
                boost::container::default_init);
  object::PlaceWriter out(&patch_[begin]);
  out.varint(shared);
  out.varint(id.size() - shared);
  out.raw(id.substr(shared));
  out.varint(payload.size());
  out.varint(static_cast<size_t>(part.data() - payload.data()));
  out.varint(part.size());
  out.raw(part);
  patch_.resize(static_cast<size_t>(out.end() - patch_.data()));
  previous_id_ = id;
}

Entry* ElementEditor::finish() {
  if (written_ == 0) return nullptr;
  if (!patches_) return entry_;
  store_.log().append_announced({RecordType::patch,
                                 core_.before_of(key_, entry_),
                                 key_.slot,
                                 key_.db,
                                 key_.name,
                                 first_,
                                 {patch_.data(), patch_.size()}});
  core_.table().resized(key_, entry_->memory_bytes() - memory_bytes_);
  entry_->set_expiry(entry_->expiry_ms(), {first_.dot.actor, first_.dot.n + written_ - 1},
                     first_.hlc);
  entry_->set_referenced(true);
  core_.counters().mark_dirty(core_.counts(key_), entry_);
  return entry_;
}

// The saved key may be newer than the record. Then it has the patch already, or a later record
// replaces or removes what this one leaves.
runtime::Status ElementEditor::replay(StoreCore& core, const object::Key& key,
                                      const Record& record) {
  EntryState state{Form::raw, record.state.dot, record.state.hlc};
  std::string id, payload;
  for (object::ByteReader in(record.context); !in.finished(); ++state.dot.n) {
    id.resize(std::min<uint64_t>(in.varint(), id.size()));
    id += in.sized();
    const uint64_t size = in.varint(), offset = in.varint();
    const std::string_view part = in.sized();
    if (!in.ok() || id.empty() || size > object::Blob::kMaxBytes || offset > size ||
        part.size() > size - offset) {
      return runtime::fail("a patch record is malformed");
    }
    core.clocks().add(key.slot, state.dot);
    Entry* const entry = core.find(key);
    if (!is_visible(entry)) continue;
    WriteTarget at = core.target(key, entry, id);
    if (at.before && at.before->hlc > state.hlc) continue;
    payload = at.before && at.before->form == Form::raw ? at.before->payload : "";
    payload.resize(size);
    state.payload = payload.replace(offset, part.size(), part);
    core.store(at, state);
  }
  return {};
}

}  // namespace quorate::storage
