// FT.INFO, FT.TAGVALS and FT._LIST. Clients read FT.INFO by position, so it has all fields of
// RediSearch 2.10 in their order. Those about structures that Quorate does not have are 0.
#include <algorithm>
#include <cmath>
#include <utility>

#include "quorate/object/codec.h"
#include "quorate/search/shard_search.h"

#include "search/command_lists.h"
#include "search/index_request.h"
#include "search/shard/catalog.h"

namespace quorate::redis::search {
namespace {

struct IndexStats {
  static constexpr uint64_t kComplete = 1'000'000;

  // These count each key once.
  uint64_t documents = 0, records = 0, failures = 0;
  // These are sums over all shards, and so count all replicas.
  uint64_t terms = 0, bytes = 0, vector_bytes = 0, unlinked_vectors = 0;
  uint64_t progress = kComplete;  // This is the slowest shard's build progress.
  std::string last_failure, last_failed_key;

  auto sums() {
    return std::array{&documents, &records,      &failures,        &terms,
                      &bytes,     &vector_bytes, &unlinked_vectors};
  }
};

std::string compute_stats(const ShardScope& scope) {
  Index& index = scope.live.index();
  IndexStats stats;
  for (DocumentId id = 0; id < index.end(); ++id, scope.pace.step()) {
    const Document& document = index.document(id);
    if (!document.is_live || !scope.sees(document.slot, document.key)) continue;
    ++stats.documents;
    stats.records += document.terms.size() + document.numbers.size();
  }
  const auto sees_key = [&](std::string_view key) {
    scope.pace.step();
    return scope.sees(scope.live.key_of(key).slot, key);
  };
  stats.failures = static_cast<uint64_t>(std::ranges::count_if(scope.live.failed_keys(), sees_key));
  for (size_t i = 0; i < index.definition().fields.size(); ++i) {
    const auto field = static_cast<FieldId>(i);
    stats.terms += index.terms(field).terms().size();
    if (index.vectors(field) != nullptr) stats.unlinked_vectors += index.vectors(field)->backlog();
  }
  stats.bytes = scope.live.memory_bytes();
  stats.vector_bytes = index.vector_bytes();
  const bool shows_failure = sees_key(scope.live.last_failed_key());
  std::string part;
  object::ByteWriter out(part);
  for (const uint64_t* const sum : stats.sums()) out.varint(*sum);
  out.varint(static_cast<uint64_t>(scope.live.progress() * IndexStats::kComplete));
  out.sized(shows_failure ? scope.live.last_failure() : "");
  out.sized(shows_failure ? scope.live.last_failed_key() : "");
  return part;
}

IndexStats sum_of_stats(std::span<const std::string> parts) {
  IndexStats all;
  for (const std::string& part : parts) {
    object::ByteReader in(part);
    for (uint64_t* const sum : all.sums()) *sum += in.varint();
    all.progress = std::min(all.progress, in.varint());
    const std::string_view failure = in.sized(), key = in.sized();
    if (!in.finished()) throw Refusal("ERR another node's index statistics are malformed");
    if (!failure.empty()) std::tie(all.last_failure, all.last_failed_key) = std::pair(failure, key);
  }
  return all;
}

// Collects the entries of a map, whose size is not known in advance.
class MapWriter {
 public:
  explicit MapWriter(const ReplyWriter& like) : values_(buffer_, like.resp3() ? 3 : 2) {}

  // The caller writes one value to the result.
  ReplyWriter& add(std::string_view name) {
    ++entries_;
    values_.bulk(name);
    return values_;
  }
  void add_count(std::string_view name, uint64_t count) {
    add(name).integer(static_cast<int64_t>(count));
  }
  void add_zeros(std::initializer_list<std::string_view> names) {
    for (const std::string_view name : names) add(name).double_(0);
  }
  // In RESP2 the flags follow the entries without a name.
  void write(ReplyWriter& to, const std::vector<std::string_view>* flags = nullptr) {
    if (flags != nullptr && to.resp3()) add("flags").array(flags->size());
    if (to.resp3()) {
      to.map(entries_);
    } else {
      to.array(2 * entries_ + (flags == nullptr ? 0 : flags->size()));
    }
    to.raw(buffer_.view());
    if (flags == nullptr) return;
    for (const std::string_view flag : *flags) to.bulk(flag);
  }

 private:
  OutputBuffer buffer_;
  ReplyWriter values_;
  size_t entries_ = 0;
};

void write_texts(ReplyWriter& reply, const auto& texts) {
  reply.array(texts.size());
  for (const std::string& text : texts) reply.bulk(text);
}

void write_attribute(ReplyWriter& reply, const Field& field) {
  MapWriter map(reply);
  map.add("identifier").bulk(field.source.identifier);
  map.add("attribute").bulk(field.name);
  map.add("type").bulk(kFieldTypeNames[static_cast<size_t>(field.type)]);
  if (field.type == FieldType::text) map.add("WEIGHT").double_(field.weight);
  if (field.type == FieldType::tag) {
    map.add("SEPARATOR").bulk(field.separator ? std::string(1, *field.separator) : "");
  }
  if (field.type == FieldType::shape)
    map.add("coord_system").bulk(kSurfaceNames[static_cast<size_t>(field.surface)]);
  if (const VectorOptions& vector = field.vector; field.type == FieldType::vector) {
    map.add("algorithm").bulk(vector.is_vamana ? "SVS-VAMANA" : vector.has_graph ? "HNSW" : "FLAT");
    map.add("data_type").bulk(kComponentTypeNames[static_cast<size_t>(vector.type)]);
    map.add_count("dim", vector.dimensions);
    map.add("distance_metric").bulk(kMetricNames[static_cast<size_t>(vector.metric)]);
    if (vector.is_vamana) {
      map.add_count("graph_max_degree", 2 * vector.m);
      map.add_count("construction_window_size", vector.ef_construction);
    } else if (vector.has_graph) {
      map.add_count("M", vector.m);
      map.add_count("ef_construction", vector.ef_construction);
    }
  }
  std::vector<std::string_view> flags;
  for (const auto& [is_set, flag] : {std::pair(field.case_sensitive, "CASESENSITIVE"),
                                     {field.sortable, "SORTABLE"},
                                     {field.unnormalized, "UNF"},
                                     {field.no_stem, "NOSTEM"},
                                     {field.no_index, "NOINDEX"},
                                     {field.suffix_trie, "WITHSUFFIXTRIE"},
                                     {field.index_empty, "INDEXEMPTY"},
                                     {field.index_missing, "INDEXMISSING"}}) {
    if (is_set) flags.emplace_back(flag);
  }
  map.write(reply, &flags);
}

void add_definition(MapWriter& info, const Definition& definition) {
  info.add("index_name").bulk(definition.name);
  write_texts(info.add("index_options"), definition.ignored_options);
  ReplyWriter& reply = info.add("index_definition");
  MapWriter rule(reply);
  rule.add("key_type").bulk(definition.on_json ? "JSON" : "HASH");
  write_texts(rule.add("prefixes"), definition.prefixes);
  if (definition.filter) rule.add("filter").bulk(definition.filter->text);
  if (definition.language != "english") rule.add("default_language").bulk(definition.language);
  rule.add("default_score").double_(definition.score);
  if (definition.score_field) rule.add("score_field").bulk(definition.score_field->identifier);
  rule.write(reply);
  info.add("attributes").array(definition.fields.size());
  for (const Field& field : definition.fields) write_attribute(reply, field);
}

void reply_info(ReplyWriter& reply, const Definition& definition, const IndexStats& stats) {
  const auto megabytes = [](uint64_t bytes) { return static_cast<double>(bytes) / (1 << 20); };
  MapWriter info(reply);
  add_definition(info, definition);
  info.add_count("num_docs", stats.documents);
  info.add_count("max_doc_id", stats.documents);
  info.add_count("num_terms", stats.terms);
  info.add_count("num_records", stats.records);
  info.add("inverted_sz_mb").double_(megabytes(stats.bytes - stats.vector_bytes));
  info.add("vector_index_sz_mb").double_(megabytes(stats.vector_bytes));
  info.add_count("total_inverted_index_blocks", 0);
  info.add_zeros({"offset_vectors_sz_mb", "doc_table_size_mb", "sortable_values_size_mb",
                  "key_table_size_mb", "tag_overhead_sz_mb", "text_overhead_sz_mb"});
  info.add("total_index_memory_sz_mb").double_(megabytes(stats.bytes));
  info.add_zeros({"geoshapes_sz_mb", "records_per_doc_avg", "bytes_per_record_avg",
                  "offsets_per_term_avg", "offset_bits_per_record_avg"});
  info.add_count("hash_indexing_failures", stats.failures);
  info.add_zeros({"total_indexing_time"});
  info.add_count("indexing", stats.progress < IndexStats::kComplete ? 1 : 0);
  info.add("percent_indexed").double_(static_cast<double>(stats.progress) / IndexStats::kComplete);
  info.add_count("number_of_uses", 0);
  info.add_count("cleaning", 0);
  info.add("gc_stats").map(0);
  info.add("cursor_stats").map(0);
  if (definition.own_stop_words)
    write_texts(info.add("stopwords_list"), *definition.own_stop_words);
  info.add("dialect_stats").map(0);
  MapWriter errors(reply);
  errors.add_count("indexing failures", stats.failures);
  errors.add("last indexing error").bulk(stats.last_failure.empty() ? "N/A" : stats.last_failure);
  errors.add("last indexing error key")
      .bulk(stats.last_failure.empty() ? "N/A" : stats.last_failed_key);
  errors.write(info.add("Index Errors"));
  info.add("field statistics").array(0);
  info.add_count("unlinked_vectors", stats.unlinked_vectors);
  info.write(reply);
}

IndexPlan plan_info(ShardSearch& /*search*/, const std::shared_ptr<const Definition>& definition,
                    const Request& /*request*/) {
  return {.is_query = false,
          .compute_part = compute_stats,
          .combine = [definition](std::span<const std::string> parts, ReplyWriter& reply, Pace&) {
            reply_info(reply, *definition, sum_of_stats(parts));
          }};
}

std::string unknown_index_name(std::string_view /*name*/) { return "Unknown index name"; }

// A part is the tags of the documents that the request sees, each with its size before it.
std::string compute_tags(FieldId field, const ShardScope& scope) {
  Index& index = scope.live.index();
  const auto is_seen = [&](DocumentId id) {
    scope.pace.step();
    return scope.sees(index.document(id).slot, index.document(id).key);
  };
  std::string part;
  for (const auto& [tag, term] : index.terms(field).terms()) {
    if (std::ranges::any_of(term.documents, is_seen)) object::ByteWriter(part).sized(tag);
    if (part.size() > kPartResultBytesMax) throw Refusal(kResultTooLarge);
  }
  return part;
}

void reply_tags(std::span<const std::string> parts, ReplyWriter& reply, Pace& pace) {
  std::vector<std::string_view> tags;
  for (const std::string& part : parts) {
    for (object::ByteReader in(part); in.remaining() != 0; pace.step()) {
      tags.push_back(in.sized());
      if (!in.ok()) throw Refusal("ERR another node's tags are malformed");
    }
  }
  std::ranges::sort(tags, [&pace](std::string_view one, std::string_view other) {
    pace.step();
    return one < other;
  });
  tags.erase(std::unique(tags.begin(), tags.end()), tags.end());
  reply.set(tags.size());
  for (const std::string_view tag : tags) {
    reply.bulk(tag);
    pace.step_bytes(tag.size());
  }
}

IndexPlan plan_tags(ShardSearch& /*search*/, const std::shared_ptr<const Definition>& definition,
                    const Request& request) {
  const auto field = definition->find(request.args[2]);
  if (!field) throw Refusal("No such field");
  if (definition->fields[*field].type != FieldType::tag) throw Refusal("Not a tag field");
  return {.compute_part = std::bind_front(compute_tags, *field), .combine = reply_tags};
}

void ft_list_command(CommandContext& context) {
  const Catalog::Indexes& indexes = search_of(context).catalog().indexes();
  context.reply.set(indexes.size());
  for (const auto& [name, index] : indexes) context.reply.bulk(name);
}

constexpr CommandSpec kIndexInfoCommands[] = {
    CommandSpec("ft.info", 2, kReads, {}, handler<index_command<plan_info, unknown_index_name>>,
                "index", "1.0.0", "O(D) for D indexed documents.",
                "Reports an index's definition, size and indexing progress.", kOverAllSlots),
    CommandSpec("ft.tagvals", 3, kReads, {}, handler<index_command<plan_tags, unknown_index_name>>,
                "index field", "1.0.0", "O(T) for T distinct tags.",
                "Lists the distinct tags of one field of an index.", kOverAllSlots),
    CommandSpec("ft._list", 1, kReads, {}, ft_list_command, "", "2.0.0", "O(I) for I indexes.",
                "Names every search index.", kOverAllSlots),
};

}  // namespace

ConstList<CommandSpec> info_commands() { return kIndexInfoCommands; }

}  // namespace quorate::redis::search
