#include "storage/store/writes/expiry_change.h"

#include <array>
#include <string_view>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/runtime/assert.h"

namespace quorate::storage {
namespace {

// A shorter value costs little to repeat, and spares recovery the read of the key's row.
constexpr size_t kOmittedBytesMin = 64;

}  // namespace

std::optional<object::BlobRef> ExpiryChange::value_of(object::Dot version) const {
  if (entry_ == nullptr) return std::nullopt;
  const Collection* const elements = entry_->collection();
  const object::Object object = elements != nullptr ? core_.values().object_of(elements->find({}))
                                                    : core_.values().object_of(entry_);
  const object::Element* const string = object.find("");
  if (string == nullptr) return std::nullopt;
  for (const object::Version& of : string->versions) {
    if (of.dot == version && of.kind == object::Kind::raw) return of.payload;
  }
  return std::nullopt;
}

Entry* ExpiryChange::write(uint64_t expiry_ms, object::MayConflict may_conflict) {
  QUORATE_ASSERT(entry_->form() == Form::raw);
  EntryState state = core_.next_state(key_, entry_, {Form::raw, expiry_ms, {}});
  if (may_conflict == object::MayConflict::yes) state.hlc = object::hlc_just_after(entry_->hlc());
  append_record(state);
  if (store_.log().feed().wants_changes()) publish(state);
  return core_.store_expiry(key_, entry_, state);
}

void ExpiryChange::merge(const object::Change& change) {
  const EntryState state{Form::raw, change.dot, change.hlc, change.expiry_ms};
  (void)core_.hlc().observe(change.hlc, core_.now_ms());
  core_.clocks().add(key_.slot, change.dot);
  append_record(state);
  core_.store_expiry(key_, entry_, state);
}

// A key without the base is left alone. Its row is damaged, or is newer than the record.
runtime::Status ExpiryChange::replay(const Record& record) {
  object::ByteReader in(record.context);
  EntryState state{Form::raw, record.state.dot, record.state.hlc, in.varint()};
  const object::Dot base{static_cast<object::ActorId>(in.varint()), in.varint()};
  if (!in.finished()) return runtime::fail("an expiry record is malformed");
  (void)core_.hlc().next_after(state.hlc, core_.now_ms());
  core_.clocks().add(key_.slot, state.dot);
  if (is_plain(base)) {
    core_.store_expiry(key_, entry_, state);
  } else if (const auto value = value_of(base)) {
    // The saved version still has a context, which was dropped later without a record.
    state.payload = value->view();
    core_.store(key_, entry_, state);
  }
  return {};
}

bool ExpiryChange::may_omit_value() const {
  return (entry_->compressed() || entry_->payload().size() >= kOmittedBytesMin) &&
         store_.log().has_expiry_records();
}

void ExpiryChange::append_record(EntryState state) {
  ChangeLog& log = store_.log();
  const Before before = core_.before_of(key_, entry_);
  if (!may_omit_value()) {
    state.payload = store_.read(key_, *entry_).payload;
    return log.append(RecordType::put, before, key_, state);
  }
  std::array<char, 3 * object::PlaceWriter::kVarintBytesMax> context{};
  object::PlaceWriter out(context.data());
  out.varint(state.expiry_ms);
  out.varint(std::to_underlying(entry_->dot().actor));
  out.varint(entry_->dot().n);
  log.announce(key_, {});
  log.append_announced({RecordType::expiry, before, key_.slot, key_.db, key_.name, state,
                        std::string_view(context.data(), out.end())});
}

void ExpiryChange::publish(const EntryState& state) {
  const StoreFeed& feed = store_.log().feed();
  const object::Dot base = entry_->dot();
  object::Change change{.kind = object::ChangeKind::expiry,
                        .slot = key_.slot,
                        .db = key_.db,
                        .dot = state.dot,
                        .hlc = state.hlc,
                        .expiry_ms = state.expiry_ms,
                        .key = key_.name,
                        .superseded = {&base, 1}};
  if (!may_omit_value() || !feed.all_have_base(change)) {
    change.kind = object::ChangeKind::raw;
    change.payload = store_.read(key_, *entry_).payload;
  }
  feed.changed(change);
}

}  // namespace quorate::storage
