#include "snapshot/large_key_dump.h"

#include <utility>

#include "quorate/dispatch/transactions/key_lock.h"

namespace quorate::redis {

LargeKeyDump::LargeKeyDump(ShardEnv& env, const coordinator::KeyRef& key, RdbEncoding encoding)
    : env_(env),
      key_(key.key),
      type_(env.commands().types().of(key.type())),
      encoding_(encoding),
      expiry_ms_(key.expiry_ms()),
      elements_(env.store(), key.key, *key.entry->collection()),
      outline_(std::make_unique<storage::Collection>(env.store().core().collection_context())) {}

LargeKeyDump::~LargeKeyDump() {
  if (begun_) env_.store().pins().release(key_.slot);
}

SnapshotResponse LargeKeyDump::next() {
  using Kind = SnapshotResponse::Kind;
  RdbOutput output;
  if (!std::exchange(begun_, true)) {
    env_.store().pins().retain(key_.slot);
    write_piece_head(output, key_.name, encoding_, expiry_ms_);
    return {Kind::head, output.take(), key_.db};
  }
  coordinator::KeySpace& space = env_.scheduler().keys();
  RdbPiece piece(space, type_);
  elements_.read(piece_bytes(env_), [&](const storage::ElementView& element) {
    if (piece.is_metadata(element)) {
      piece.add_metadata(element);
      return outline_->set(element.id, element.state);
    }
    if (!piece.add(element)) return;
    if (items_ == 0) return outline_->set(element.id, element.state);
    ++omitted_;
  });
  items_ += piece.write(output, encoding_, !std::exchange(has_piece_, true));
  if (!elements_.at_end()) return {Kind::piece, output.take()};
  if (outline_->size() == 0) return {Kind::expired};
  const storage::OwnedEntry entry(storage::Entry::make(key_.name, {}, std::move(outline_)));
  type_.rdb.write_tail(output, space, {key_, entry.get(), true}, encoding_, omitted_);
  return {Kind::last_piece, output.take(), items_};
}

}  // namespace quorate::redis
