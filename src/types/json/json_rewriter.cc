#include "types/json/json_rewriter.h"

#include <algorithm>
#include <set>
#include <utility>

namespace quorate::redis::json {

Rewriter::Span Rewriter::keep(std::string_view text) {
  const Span span{static_cast<uint32_t>(texts_.size()), static_cast<uint32_t>(text.size())};
  texts_ += text;
  return span;
}

void Rewriter::add(std::string_view place, Change change) {
  const std::string_view stored = place.substr(0, place.size() - kOffsetBytes);
  change.offset = object::get_big_endian<uint32_t>(place.data() + stored.size());
  auto known = changes_.find(stored);
  if (known == changes_.end()) known = changes_.emplace(stored, Changes()).first;
  known->second.all.push_back(change);
}

void Rewriter::replace(std::string_view place, std::string_view text) {
  add(place, {.text = keep(text), .key = {}});
}

void Rewriter::add_child(std::string_view parent, std::string_view key, std::string_view text) {
  add(parent, {.adds_child = true, .text = keep(text), .key = keep(key)});
}

std::string Rewriter::text() {
  const auto order = [](const Change& of) { return std::pair(of.offset, of.adds_child); };
  for (auto& [stored, changes] : changes_) {
    if (!std::ranges::is_sorted(changes.all, {}, order))
      std::ranges::stable_sort(changes.all, {}, order);
  }
  out_.reserve(document_.stored_bytes());
  append(document_.root().value(), false);
  return std::move(out_);
}

std::span<Rewriter::Change> Rewriter::changes_at(const Node& node) {
  if (node.fragment != fragment_) {
    fragment_ = node.fragment;
    const std::string place = fragment_->place_at(0);
    const auto known =
        changes_.find(std::string_view(place).substr(0, place.size() - kOffsetBytes));
    of_fragment_ = known == changes_.end() ? nullptr : &known->second;
  }
  if (of_fragment_ == nullptr) return {};
  auto& [all, next] = *of_fragment_;
  const uint32_t offset = fragment_->value.offset_of(node.text);
  while (next < all.size() && all[next].offset < offset) ++next;
  const size_t first = next;
  while (next < all.size() && all[next].offset == offset) ++next;
  return std::span(all).subspan(first, next - first);
}

// No value ends in a bracket that opens.
void Rewriter::begin_child(std::string_view key, bool is_member) {
  if (!out_.empty() && out_.back() != '[' && out_.back() != '{') out_ += ',';
  if (is_member) out_.append("\"").append(key).append("\":");
}

void Rewriter::append(const Node& node, bool is_member) {
  const std::span<Change> changes = changes_at(node);
  if (!changes.empty() && !changes[0].adds_child) {
    ++applied_;
    if (changes[0].text.size == 0) return;
    begin_child(node.key, is_member);
    out_ += text_of(changes[0].text);
    return;
  }
  begin_child(node.key, is_member);
  if (!is_container(node.text)) return document_.append_text(node, out_);
  append_children(node, changes);
}

// New elements stand at their positions, and new members at the end.
void Rewriter::append_children(const Node& node, std::span<Change> added) {
  const bool is_object = node.kind() == Kind::object;
  const auto key_of = [this](const Change& change) { return text_of(change.key); };
  if (!is_object && !std::ranges::is_sorted(added, {}, key_of))
    std::ranges::stable_sort(added, {}, key_of);
  std::set<std::string_view> names;
  auto next = added.begin();
  const auto append_next = [&] {
    const std::string_view key = key_of(*next);
    if (is_object ? names.insert(key).second : next == added.begin() || key_of(next[-1]) != key) {
      begin_child(key, is_object);
      out_ += text_of(next->text);
      ++applied_;
    }
    ++next;
  };
  out_ += node.text.front();
  Container(document_, node).visit([&](const Node& child) {
    while (!is_object && next != added.end() && key_of(*next) < Container::position_of(child))
      append_next();
    append(child, is_object);
  });
  while (next != added.end()) append_next();
  out_ += node.text.back();
}

}  // namespace quorate::redis::json
