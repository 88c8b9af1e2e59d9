#include "search/shard/catalog.h"

#include <utility>

#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/protocol/table/index_texts.h"
#include "quorate/runtime/log.h"

#include "search/base/refusal.h"

namespace quorate::redis::search {

Catalog::~Catalog() { env_.store().unsubscribe(storage::StoreEvent::write, *this); }

// Returns the existing index if the text has not changed, and null if the text is malformed.
std::shared_ptr<LiveIndex> Catalog::index_for(const std::string& text_name, const std::string& text,
                                              uint16_t db) {
  const std::string_view name = std::string_view(text_name).substr(kIndexTextPrefix.size());
  const auto known = indexes_.find(name);
  if (known != indexes_.end() && db == db_ && texts_->at(text_name) == text) return known->second;
  const std::vector<std::string> words = words_of_index_text(text);
  const std::vector<std::string_view> args(words.begin() + (words.empty() ? 0 : 1), words.end());
  try {
    if (args.empty() || args[0] != name) throw Refusal("the definition is malformed");
    return std::make_shared<LiveIndex>(worker_,
                                       std::make_shared<Definition>(Definition::parse(args)), db);
  } catch (const Refusal& refusal) {
    spdlog::warn("The search {} is left out: {}", redis::redacted(redis::quoted(text_name)),
                 redis::redacted(redis::quoted(refusal.what())));
    return nullptr;
  }
}

void Catalog::take(std::shared_ptr<const cluster::SharedTexts> texts) {
  const uint16_t db = env_.databases().stored(0);
  if (texts == texts_ && db == db_) return;
  Indexes indexes;
  aliases_.clear();
  synonyms_.clear();
  for (const auto& [name, text] : *texts) {
    if (name.starts_with(kIndexTextPrefix)) {
      auto index = index_for(name, text, db);
      if (index != nullptr) indexes.emplace(name.substr(kIndexTextPrefix.size()), std::move(index));
    } else if (!name.starts_with(kDictionaryTextPrefix)) {
      const std::vector<std::string> words = words_of_index_text(text);
      if (words.empty()) continue;
      if (words[0] == kSetAlias) aliases_.emplace(words[1], words[2]);
      if (words[0] == kAddSynonyms)
        synonyms_[words[1]].add_group(words[2], std::span(words).subspan(3));
    }
  }
  for (const auto& [name, index] : std::exchange(indexes_, std::move(indexes))) {
    if (const auto kept = indexes_.find(name); kept != indexes_.end() && kept->second == index)
      continue;
    index->drop();
    dropped_.push_back(index);
  }
  texts_ = std::move(texts);
  db_ = db;
  update_is_building();
  if (indexes_.empty()) {
    env_.store().unsubscribe(storage::StoreEvent::write, *this);
  } else {
    env_.store().subscribe(storage::StoreEvent::write, *this);
  }
  if (!indexes_.empty() || !dropped_.empty()) worker_.wake();
}

void Catalog::update_is_building() {
  is_building_ =
      std::ranges::any_of(indexes_, [](const auto& named) { return named.second->is_building(); });
}

std::shared_ptr<LiveIndex> Catalog::find(std::string_view name_or_alias) const {
  auto found = indexes_.find(name_or_alias);
  const auto alias = aliases_.find(name_or_alias);
  if (found == indexes_.end() && alias != aliases_.end()) found = indexes_.find(alias->second);
  return found == indexes_.end() ? nullptr : found->second;
}

std::shared_ptr<LiveIndex> Catalog::find_by_id(std::string_view id) const {
  for (const auto& [name, index] : indexes_) {
    if (index->definition()->id == id) return index;
  }
  return nullptr;
}

void Catalog::will_write(storage::RecordType type, const object::Key& key,
                         std::string_view /*element*/) {
  using storage::RecordType;
  if (key.db != db_ && type != RecordType::dropped) return;
  const bool of_slot =
      type == RecordType::flush || type == RecordType::flushed || type == RecordType::dropped;
  for (const auto& [name, index] : indexes_) {
    if (of_slot) index->mark_dirty(key.slot);
    if (!storage::writes_key(type) || !index->definition()->covers(key.name)) continue;
    index->mark_dirty(key.name);
    transactions_.will_write(key);
  }
}

bool Catalog::work() {
  Pace pace = worker_.pace();
  for (const auto& index : std::exchange(dropped_, {})) index->index().dispose(pace);
  std::vector<std::shared_ptr<LiveIndex>> all;  // take() may run while the fiber is suspended.
  for (const auto& [name, index] : indexes_) all.push_back(index);
  bool has_more = false;
  for (const auto& index : all) has_more |= !index->is_dropped() && index->work();
  update_is_building();
  return has_more;
}

uint64_t Catalog::memory_bytes() const {
  uint64_t bytes = 0;
  for (const auto& [name, index] : indexes_) bytes += index->memory_bytes();
  return bytes;
}

}  // namespace quorate::redis::search
