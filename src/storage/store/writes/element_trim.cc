#include "quorate/storage/store/writes/element_trim.h"

#include <algorithm>

#include "quorate/object/codec.h"
#include "quorate/storage/value/stored_object.h"

namespace quorate::storage {

bool ElementTrim::is_possible() const {
  const Collection* const elements = entry_ == nullptr ? nullptr : entry_->collection();
  return elements != nullptr && elements->shadows() == 0;
}

// Both ids are included. Ids that no trim can have give an empty run.
ElementTrim::Run ElementTrim::run_between(const ElementTree& tree, std::string_view first,
                                          std::string_view last) {
  if (!is_ordered(first) || !last.starts_with(first.front()) || last < first) return {};
  const size_t begin = tree.rank_of(tree.place_of(first));
  const ElementPlace end = tree.place_of(last);
  return {begin, tree.rank_of(end) + (end.found ? 1 : 0) - begin};
}

// Returns whether each element of the run is a single value.
bool ElementTrim::collect(Run run) {
  bool is_plain = true;
  dots_.reserve(run.count);
  entry_->collection()->tree().visit_run(run.first, run.count, [&](const ElementView& element) {
    is_plain = is_plain && element.state.form == Form::raw;
    dots_.push_back(element.state.dot);
    if (dots_.size() == 1) first_id_ = element.id;
    if (dots_.size() == run.count) last_id_ = element.id;
  });
  return is_plain;
}

bool ElementTrim::write(size_t first, size_t count) {
  if (!is_possible() || (core_.replicated() && !core_.sends_newest_changes())) return false;
  if (!collect({first, count})) return false;
  const EntryState tombstone = core_.next_state(key_, entry_, kNoValue);
  remove({first, count}, tombstone, dots_);
  if (!store_.log().feed().wants_changes()) return true;
  store_.log().feed().changed({.kind = object::ChangeKind::trim,
                               .slot = key_.slot,
                               .db = key_.db,
                               .dot = tombstone.dot,
                               .hlc = tombstone.hlc,
                               .key = key_.name,
                               .element = first_id_,
                               .payload = last_id_,
                               .superseded = dots_});
  return true;
}

ElementTrim::Merged ElementTrim::merge(const object::Change& change) {
  if (!is_possible()) return Merged::no;
  const Run run = run_between(entry_->collection()->tree(), change.element, change.payload);
  if (run.count == 0) return Merged::nothing_in_range;
  if (run.count > change.superseded.size() || !collect(run)) return Merged::no;
  // A replica that is behind may lack some of the elements.
  auto superseded = change.superseded.begin();
  for (const object::Dot dot : dots_) {
    superseded = std::find(superseded, change.superseded.end(), dot);
    if (superseded == change.superseded.end()) return Merged::no;
  }
  (void)core_.hlc().observe(change.hlc, core_.now_ms());
  core_.clocks().add(key_.slot, change.dot);
  remove(run, {Form::tombstone, change.dot, change.hlc}, change.superseded);
  return Merged::yes;
}

// The first element is removed last and in the usual way, which updates the key's entry.
void ElementTrim::remove(Run run, const EntryState& tombstone,
                         std::span<const object::Dot> superseded) {
  ChangeLog& log = store_.log();
  if (log.has_write_subscribers()) {
    entry_->collection()->tree().visit_run(
        run.first, run.count, [&](const ElementView& element) { log.announce(key_, element.id); });
  }
  std::string ids;
  object::ByteWriter(ids).sized(first_id_);
  ids += last_id_;
  log.append_announced({RecordType::trim, core_.before_of(key_, entry_), key_.slot, key_.db,
                        key_.name, tombstone, ids});
  core_.erase_run(key_, entry_, run.first + 1, run.count - 1);
  WriteTarget first = core_.target(key_, entry_, first_id_);
  Entry* const entry = core_.store(first, tombstone);
  if (!core_.replicated()) return;
  object::CausalContext uncovered;
  for (const object::Dot dot : superseded) {
    if (!core_.clocks().covers(key_.slot, dot)) uncovered.add(dot);
  }
  if (!uncovered.empty()) store_.merger().remember_superseded(first, entry, uncovered);
}

// The saved key may be newer than the record, and have any type or no element outside the range.
runtime::Status ElementTrim::replay(const Record& record) {
  object::ByteReader in(record.context);
  const std::string_view first = in.sized(), last = in.raw(in.remaining());
  if (!in.ok() || first.empty()) return runtime::fail("a trim record is malformed");
  core_.clocks().add(key_.slot, record.state.dot);
  if (!is_visible(entry_)) return {};
  std::vector<std::string> ids;
  const WriteTarget unpacked = core_.target(key_, entry_, first);
  const ElementTree& tree = unpacked.elements()->tree();
  if (const Run run = run_between(tree, first, last); run.count != 0) {
    tree.visit_run(run.first, run.count,
                   [&](const ElementView& element) { ids.emplace_back(element.id); });
  }
  // Without any element, the entry must still get the dot of the change.
  if (ids.empty() && entry_->form() == Form::collection) ids.emplace_back(first);
  for (const std::string& id : ids) {
    WriteTarget at = core_.target(key_, core_.find(key_), id);
    core_.store(at, {Form::tombstone, record.state.dot, record.state.hlc});
  }
  return {};
}

}  // namespace quorate::storage
