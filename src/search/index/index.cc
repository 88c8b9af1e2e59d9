#include "search/index/index.h"

#include <algorithm>

namespace quorate::redis::search {
namespace {

constexpr uint32_t kNoPosition = UINT32_MAX;
// As in RediSearch, two values of one field are this many words apart, whereas the words of the
// next field follow without a gap.
constexpr uint32_t kPositionsBetweenValues = 100;
// For a Pace: what a change of a tree costs.
constexpr size_t kTreeSteps = 8;

uint64_t digest_of(const std::vector<FieldValues>& all) {
  uint64_t digest = 0;
  const auto add = [&digest](const void* bytes, size_t size) {
    digest = XXH3_64bits_withSeed(bytes, size, digest);
  };
  for (const FieldValues& values : all) {
    for (const std::string& text : values.strings) add(text.data(), text.size());
    for (const double number : values.numbers) add(&number, sizeof number);
    ++digest;
  }
  return digest;
}

size_t bytes_of_values(const Document& document) {
  constexpr size_t kPostingBytes = 6;  // with the spare capacity of its list
  size_t bytes = document.terms.size() * (sizeof(Document::Occurrence) + kPostingBytes) +
                 document.positions.size() * sizeof(uint32_t) +
                 document.numbers.size() * sizeof(document.numbers[0]);
  for (const auto& sort_text : document.sort_texts) {
    bytes += sizeof sort_text + sort_text.second.size();
  }
  return bytes;
}

}  // namespace

Index::Index(std::shared_ptr<const Definition> definition)
    : definition_(std::move(definition)), stemmer_(definition_->language) {
  for (const Field& field : definition_->fields) {
    const bool is_stemmed = field.type == FieldType::text && !field.no_stem;
    fields_.emplace_back(static_cast<FieldId>(fields_.size()), is_stemmed ? &stemmer_ : nullptr);
    if (field.type == FieldType::vector) {
      fields_.back().vectors = std::make_unique<FieldVectors>(field);
    }
    if (field.type == FieldType::shape) fields_.back().shapes = std::make_unique<ShapeIndex>();
  }
}

DocumentId Index::id_for(const object::Key& key) {
  if (const auto known = ids_.find(key.name); known != ids_.end()) return known->second;
  if (free_ids_.empty()) {
    free_ids_.push_back(end());
    documents_.emplace_back();
  }
  const DocumentId id = free_ids_.back();
  free_ids_.pop_back();
  documents_[id].key = key.name;
  ids_.emplace(documents_[id].key, id);
  document_bytes_ += key.name.size();
  return id;
}

void Index::set_expiry(DocumentId id, uint64_t expiry_ms) {
  const uint64_t before_ms = std::exchange(documents_[id].expiry_ms, expiry_ms);
  if (before_ms == expiry_ms) return;
  expiries_.erase({before_ms, id});
  if (expiry_ms != 0) expiries_.emplace(expiry_ms, id);
}

void Index::put(const object::Key& key, const std::vector<FieldValues>& values, uint64_t expiry_ms,
                double score, Pace& pace) {
  const DocumentId id = id_for(key);
  Document& document = documents_[id];
  set_expiry(id, expiry_ms);
  document.slot = key.slot;
  document.score = static_cast<float>(score);
  const uint64_t digest = digest_of(values);
  if (document.is_live && document.digest == digest) return;
  document.is_live = true;
  document.digest = digest;
  remove_values(id, pace);
  add_values(id, values, pace);
}

void Index::remove(std::string_view key, Pace& pace) {
  const auto known = ids_.find(key);
  if (known == ids_.end()) return;
  const DocumentId id = known->second;
  ids_.erase(known);
  document_bytes_ -= key.size();
  set_expiry(id, 0);
  remove_values(id, pace);
  for (FieldIndex& field : fields_) {
    if (field.vectors != nullptr) field.vectors->set(id, {}, pace);
    if (field.shapes != nullptr) field.shapes->set(id, std::nullopt, pace);
  }
  documents_[id] = {};
  free_ids_.push_back(id);
}

void Index::add_words(FieldId field, std::string_view text, uint32_t& position, Tokens& tokens,
                      Pace& pace) {
  if (text.empty() && definition_->fields[field].index_empty) {
    tokens.emplace_back(&terms(field).find_or_add({}), position);
  }
  for_each_word(text, [&](std::string word) {
    pace.step(kTreeSteps);
    if (definition_->is_stop_word(word)) return;
    tokens.emplace_back(&terms(field).find_or_add(std::move(word)), position++);
  });
}

void Index::add_tags(FieldId id, std::string_view text, Tokens& tokens, Pace& pace) {
  const Field& field = definition_->fields[id];
  for (size_t begin = 0; begin <= text.size(); pace.step(kTreeSteps)) {
    const size_t end =
        std::min(text.size(), field.separator ? text.find(*field.separator, begin) : text.size());
    const std::string_view tag = trimmed(text.substr(begin, end - begin));
    begin = end + 1;
    if (tag.empty() && !field.index_empty) continue;
    Term& term = terms(id).find_or_add(field.case_sensitive ? std::string(tag) : lower_case(tag));
    tokens.emplace_back(&term, kNoPosition);
  }
}

void Index::add_postings(DocumentId id, Tokens tokens, Pace& pace) {
  Document& document = documents_[id];
  std::ranges::sort(tokens, [&](const auto& one, const auto& other) {
    pace.step();
    return one.first != other.first ? std::less()(one.first, other.first)
                                    : one.second < other.second;
  });
  for (const auto& [term, position] : tokens) {
    if (document.terms.empty() || document.terms.back().term != term) {
      document.terms.push_back({term, static_cast<uint32_t>(term->documents.size())});
      term->documents.push_back(id);
    }
    if (position != kNoPosition) document.positions.push_back(position);
    document.terms.back().positions_end = static_cast<uint32_t>(document.positions.size());
  }
  document.terms.shrink_to_fit();
  document.positions.shrink_to_fit();
}

void Index::add_values(DocumentId id, const std::vector<FieldValues>& all, Pace& pace) {
  Document& document = documents_[id];
  Tokens tokens;
  uint32_t position = 0;
  for (FieldId number = 0; number < static_cast<FieldId>(all.size()); ++number) {
    const Field& field = definition_->fields[number];
    const FieldValues& values = all[number];
    if (values.empty() && field.index_missing) {
      tokens.emplace_back(&terms(number).missing(), kNoPosition);
    }
    if (FieldVectors* const index = vectors(number)) {
      index->set(id, values.strings, pace);
      continue;
    }
    for (const double value : values.numbers) {
      document.numbers.emplace_back(number, value);
      if (!field.no_index) fields_[number].numbers.add(value, id);
      pace.step(kTreeSteps);
    }
    if (field.sortable && !values.strings.empty()) {
      const bool keeps_case = field.unnormalized || field.case_sensitive;
      const std::string& first = values.strings[0];
      document.sort_texts.emplace_back(number, keeps_case ? first : lower_case(first));
    }
    if (field.no_index) continue;
    if (field.type == FieldType::shape) {
      fields_[number].shapes->set(id, values.shape, pace);
      continue;
    }
    for (const std::string& text : values.strings) {
      if (field.type == FieldType::tag) {
        add_tags(number, text, tokens, pace);
      } else {
        if (&text != values.strings.data()) position += kPositionsBetweenValues;
        add_words(number, text, position, tokens, pace);
      }
    }
  }
  add_postings(id, std::move(tokens), pace);
  words_ += document.positions.size();
  document_bytes_ += bytes_of_values(document);
}

// Vectors stay, so that one that has not changed keeps its place in the graph.
void Index::remove_values(DocumentId id, Pace& pace) {
  Document& document = documents_[id];
  words_ -= document.positions.size();
  document_bytes_ -= bytes_of_values(document);
  for (const Document::Occurrence& occurrence : document.terms) {
    auto& postings = occurrence.term->documents;
    Document& last = documents_[postings.back()];
    last.terms[last.find(occurrence.term)].posting = occurrence.posting;
    postings[occurrence.posting] = postings.back();
    postings.pop_back();
    if (postings.size() < postings.capacity() / 4) postings.shrink_to_fit();
    terms(occurrence.term->field).erase_if_unused(*occurrence.term);
    pace.step(kTreeSteps);
  }
  for (const auto& [field, number] : document.numbers) {
    fields_[field].numbers.remove(number, id);
    pace.step(kTreeSteps);
  }
  document.terms.clear();
  document.positions.clear();
  document.numbers.clear();
  document.sort_texts.clear();
}

void Index::dispose(Pace& pace) {
  ids_ = {};
  for (; !expiries_.empty(); pace.step()) expiries_.erase(expiries_.begin());
  for (; !documents_.empty(); pace.step(kTreeSteps)) documents_.pop_back();
  for (FieldIndex& field : fields_) {
    field.terms.dispose(pace);
    field.numbers.dispose(pace);
    if (field.vectors != nullptr) field.vectors->dispose(pace);
    if (field.shapes != nullptr) field.shapes->dispose(pace);
  }
}

FieldVectors* Index::vectors_with_backlog() {
  for (FieldIndex& field : fields_) {
    if (field.vectors != nullptr && field.vectors->backlog() != 0) return field.vectors.get();
  }
  return nullptr;
}

size_t Index::vector_bytes() const {
  size_t bytes = 0;
  for (const FieldIndex& field : fields_) {
    if (field.vectors != nullptr) bytes += field.vectors->memory_bytes();
  }
  return bytes;
}

size_t Index::memory_bytes() const {
  constexpr size_t kIdBytes = 40, kExpiryBytes = 48;
  size_t bytes = document_bytes_ + size() * (sizeof(Document) + kIdBytes) +
                 expiries_.size() * kExpiryBytes + vector_bytes();
  for (const FieldIndex& field : fields_) {
    bytes += field.terms.memory_bytes() + field.numbers.memory_bytes();
    if (field.shapes != nullptr) bytes += field.shapes->memory_bytes();
  }
  return bytes;
}

}  // namespace quorate::redis::search
