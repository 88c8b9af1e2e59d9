// FT.SPELLCHECK. Each shard reports the terms that are near the words of the query, and counts only
// the documents that the request sees. Source: RediSearch 2.10.
//
//   part = documents, word …
//   word = count, (term, documents) …
#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <utility>

#include "quorate/object/wire.h"

#include "search/command_lists.h"
#include "search/index_request.h"

namespace quorate::redis::search {
namespace {

struct SpellCheck {
  // The distinct words of the query in their order, each with the fields in which it is sought.
  std::vector<std::pair<std::string, std::set<FieldId>>> words;
  size_t occurrences = 0;  // how often the query has these words
  unsigned edits = 1;
  std::vector<std::string> included;
  WordSet excluded;  // in lower case
};

using Corrections = std::map<std::string, uint64_t, std::less<>>;  // with their documents

void collect_checked_words(const Query& query, const Clause& clause, SpellCheck& check) {
  constexpr size_t kCheckedWordsMax = 1024;
  for (const Clause& child : clause.children) collect_checked_words(query, child, check);
  if (!clause.is_text() || clause.is_pattern() || clause.text.empty()) return;
  if (++check.occurrences > kCheckedWordsMax || clause.text.size() > kPatternBytesMax)
    throw Refusal("ERR the spelling of at most 1024 words of 1 KiB can be checked");
  auto known = std::ranges::find(check.words, clause.text,
                                 [](auto& each) -> const std::string& { return each.first; });
  if (known == check.words.end()) known = check.words.insert(known, {clause.text, {}});
  const std::vector<FieldId>& fields = query.text_fields[clause.field_set];
  known->second.insert(fields.begin(), fields.end());
}

SpellCheck parse_spell_check(ShardSearch& search, const Definition& definition,
                             const Request& request, Selection& selection) {
  SpellCheck check;
  SharedOptions shared(search_defaults(search, definition), selection);
  std::set<std::pair<std::string_view, bool>> dictionaries;
  for (ArgumentReader in(request.args.subspan(3)); !in.at_end();) {
    if (in.skip("DISTANCE")) {
      check.edits = static_cast<unsigned>(in.count("DISTANCE", 1, 4));
    } else if (in.skip("TERMS")) {
      const bool includes = in.skip("INCLUDE");
      if (!includes && !in.skip("EXCLUDE"))
        ArgumentReader::fail("TERMS", "Expected INCLUDE or EXCLUDE");
      dictionaries.emplace(in.text("TERMS"), includes);
    } else if (!shared.parse(in)) {
      in.fail_unknown();
    }
  }
  const Query query = parse_query(request.args[2], definition, shared.query);
  collect_checked_words(query, query.filter, check);
  // Only the node that was asked uses the dictionaries.
  if (request.slots != nullptr) return check;
  for (const auto& [name, includes] : dictionaries) {
    const std::vector<std::string> words = dictionary_words(search.env(), name);
    if (words.empty()) throw Refusal("Dict does not exist: " + excerpt(name));
    for (const std::string& word : words) {
      if (includes) {
        check.included.push_back(word);
      } else {
        check.excluded.insert(lower_case(word));
      }
    }
  }
  return check;
}

bool is_correction(const SpellCheck& check, std::string_view word, std::string_view term,
                   Pace& pace) {
  pace.step_bytes(word.size() << (2 * check.edits));
  return is_within_edits(word, term, check.edits);
}

// Returns only the word itself if a document has it.
Corrections corrections_on_shard(const SpellCheck& check, const std::string& word,
                                 const std::set<FieldId>& fields, const ShardScope& scope) {
  Index& index = scope.live.index();
  const auto is_seen = [&](DocumentId id) {
    scope.pace.step();
    return scope.sees(index.document(id).slot, index.document(id).key);
  };
  for (const FieldId field : fields) {
    const TermDictionary::Terms& terms = index.terms(field).terms();
    const auto found = terms.find(word);
    if (found != terms.end() && std::ranges::any_of(found->second.documents, is_seen))
      return {{word, 1}};
  }
  std::map<std::string_view, std::vector<const Term*>> near;
  for (const FieldId field : fields) {
    for (const auto& [text, term] : index.terms(field).terms()) {
      if (!text.empty() && is_correction(check, word, text, scope.pace))
        near[text].push_back(&term);
    }
  }
  Corrections corrections;
  for (const auto& [text, terms] : near) {
    uint64_t documents = 0;
    index.visited().reset(index.end());
    for (const Term* const term : terms) {
      for (const DocumentId id : term->documents) {
        if (is_seen(id) && index.visited().insert(id)) ++documents;
      }
    }
    if (documents != 0) corrections.emplace(text, documents);
  }
  return corrections;
}

std::string compute_corrections(const SpellCheck& check, const ShardScope& scope) {
  const Index& index = scope.live.index();
  uint64_t documents = 0;
  for (DocumentId id = 0; id < index.end(); ++id, scope.pace.step()) {
    const Document& document = index.document(id);
    if (document.is_live && scope.sees(document.slot, document.key)) ++documents;
  }
  std::string part = wire::encode(documents);
  for (const auto& [word, fields] : check.words) {
    wire::append(part, corrections_on_shard(check, word, fields, scope));
    if (part.size() > kPartResultBytesMax) throw Refusal(kResultTooLarge);
  }
  return part;
}

// The score of a correction is the fraction of the documents that have it.
void write_corrections(ReplyWriter& reply, const Corrections& corrections, uint64_t documents,
                       Pace& pace) {
  std::vector<std::pair<std::string_view, uint64_t>> ranked(corrections.begin(), corrections.end());
  std::ranges::stable_sort(ranked, [&pace](const auto& one, const auto& other) {
    pace.step();
    return one.second > other.second;
  });
  reply.array(ranked.size());
  for (const auto& [term, count] : ranked) {
    const double score =
        static_cast<double>(count) / static_cast<double>(std::max<uint64_t>(documents, 1));
    if (reply.resp3()) {
      reply.map(1);
      reply.bulk(term);
      reply.double_(score);
    } else {
      reply.array(2);
      reply.double_(score);
      reply.bulk(term);
    }
    pace.step_bytes(term.size());
  }
}

void reply_corrections(const SpellCheck& check, std::span<const std::string> parts,
                       ReplyWriter& reply, Pace& pace) {
  uint64_t documents = 0;
  std::vector<Corrections> all(check.words.size());
  for (const std::string& part : parts) {
    object::ByteReader in(part);
    documents += in.varint();
    for (Corrections& corrections : all) {
      for (uint64_t left = in.count(2); left > 0 && in.ok(); --left, pace.step(8)) {
        const std::string term(in.sized());
        corrections[term] += in.varint();
      }
    }
    if (!in.finished()) throw Refusal("ERR another node's corrections are malformed");
  }
  std::vector<size_t> misspelled;
  for (size_t i = 0; i < all.size(); ++i) {
    const std::string& word = check.words[i].first;
    if (!all[i].contains(word) && !check.excluded.contains(word)) misspelled.push_back(i);
  }
  if (reply.resp3()) {
    reply.map(1);
    reply.simple("results");
    reply.map(misspelled.size());
  } else {
    reply.array(misspelled.size());
  }
  for (const size_t i : misspelled) {
    const std::string& word = check.words[i].first;
    for (const std::string& term : check.included) {
      pace.step_bytes(term.size());
      if (is_correction(check, word, lower_case(term), pace)) all[i].try_emplace(term, 0);
    }
    if (!reply.resp3()) {
      reply.array(3);
      reply.bulk("TERM");
    }
    reply.bulk(word);
    write_corrections(reply, all[i], documents, pace);
  }
}

IndexPlan plan_spell_check(ShardSearch& search, const std::shared_ptr<const Definition>& definition,
                           const Request& request) {
  Selection selection;
  const auto check = std::make_shared<const SpellCheck>(
      parse_spell_check(search, *definition, request, selection));
  return {.timeout_ms = selection.timeout_ms,
          .compute_part =
              [check](const ShardScope& scope) { return compute_corrections(*check, scope); },
          .combine = [check](std::span<const std::string> parts, ReplyWriter& reply,
                             Pace& pace) { reply_corrections(*check, parts, reply, pace); }};
}

constexpr CommandSpec kSpellCheckCommands[] = {
    CommandSpec("ft.spellcheck", -3, kReads, {}, handler<index_command<plan_spell_check>>,
                "index query DISTANCE=distance:integer? "
                "TERMS=terms(use<INCLUDE|EXCLUDE> dictionary)? DIALECT=dialect:integer?",
                "1.4.0", "O(D+W*T) for D documents, W words of the query and T terms of the index.",
                "Proposes corrections for the words of a query that no document has.",
                kOverAllSlots),
};

}  // namespace

ConstList<CommandSpec> spellcheck_commands() { return kSpellCheckCommands; }

}  // namespace quorate::redis::search
