// The commands that describe indexes.
#include <algorithm>

#include "server/commands/data.h"
#include "server/config/options.h"
#include "server/search/cluster/fan_out.h"
#include "server/search/commands/commands.h"
#include "server/search/indexes/catalog.h"
#include "server/search/options.h"
#include "server/search/queries/local_query.h"
#include "server/search/state.h"

namespace tessera::search {
namespace {

// A map whose size is known at its end.
class OpenMap {
 public:
  explicit OpenMap(protocol::ReplyWriter& reply) : reply_(reply), start_(reply.Defer()) {}
  OpenMap(const OpenMap&) = delete;
  ~OpenMap() { reply_.version() == 3 ? reply_.EndMap(start_, pairs_) : reply_.EndArray(start_, 2 * pairs_ + flags_); }

  // The caller writes the value.
  protocol::ReplyWriter& Key(std::string_view name) {
    ++pairs_;
    reply_.SimpleString(name);
    return reply_;
  }
  void Count(std::string_view name, uint64_t count) { Key(name).Integer(static_cast<int64_t>(count)); }
  void Ratio(std::string_view name, size_t a, size_t b) {
    Key(name).Double(b == 0 ? 0 : static_cast<double>(a) / static_cast<double>(b));
  }
  void Megabytes(std::string_view name, size_t bytes) { Ratio(name, bytes, 1 << 20); }
  // RESP2 has them as single words after the pairs.
  void Flags(const std::vector<std::string_view>& flags) {
    if (reply_.version() == 3) Key("flags").Array(std::ssize(flags));
    for (const std::string_view flag : flags) reply_.SimpleString(flag);
    flags_ = std::ssize(flags);
  }

 private:
  protocol::ReplyWriter& reply_;
  protocol::ReplyWriter::Deferred start_;
  int64_t pairs_ = 0, flags_ = 0;
};

std::vector<std::string_view> NamesOfSet(std::initializer_list<std::pair<bool, std::string_view>> flags) {
  std::vector<std::string_view> names;
  for (const auto& [set, name] : flags)
    if (set) names.push_back(name);
  return names;
}

void ReplyDefinition(protocol::ReplyWriter& reply, const Schema& schema) {
  OpenMap map(reply);
  map.Key("key_type").SimpleString(schema.on == DocumentType::kJson ? "JSON" : "HASH");
  ReplyStrings(map.Key("prefixes"), schema.prefixes);
  if (!schema.filter.empty()) map.Key("filter").Bulk(schema.filter);
  if (schema.language != "english") map.Key("default_language").Bulk(schema.language);
  if (!schema.language_field.empty()) map.Key("language_field").Bulk(schema.language_field);
  map.Key("default_score").Double(schema.score);
  if (!schema.score_field.empty()) map.Key("score_field").Bulk(schema.score_field);
  if (!schema.payload_field.empty()) map.Key("payload_field").Bulk(schema.payload_field);
  map.Key("indexes_all").SimpleString("false");
}

void AddVectorOptions(OpenMap& map, const VectorOptions& vector) {
  constexpr uint32_t kTrainingThresholdByDefault = 10240;
  map.Key("algorithm").SimpleString(vector.algorithm());
  map.Key("data_type").SimpleString(vector.element_type);
  map.Count("dim", vector.dimensions);
  map.Key("distance_metric").SimpleString(vector.metric);
  if (!vector.hnsw) return;
  const bool vamana = vector.vamana_degree != 0, compressed = !vector.compression.empty();
  map.Count(vamana ? "graph_max_degree" : "M", vamana ? vector.vamana_degree : vector.m);
  map.Count(vamana ? "construction_window_size" : "ef_construction", vector.ef_construction);
  if (!vamana) map.Count("ef_runtime", vector.ef_runtime);
  if (vamana || compressed) map.Key("compression").SimpleString(compressed ? vector.compression : "NO_COMPRESSION");
  if (compressed) map.Count("training_threshold", vector.training_threshold.value_or(kTrainingThresholdByDefault));
  if (vector.compression.starts_with("LeanVec"))
    map.Count("reduced_dim", vector.reduced_dimensions.value_or(vector.dimensions / 2));
}

void ReplyAttribute(protocol::ReplyWriter& reply, const Schema& schema, const Field& field) {
  OpenMap map(reply);
  map.Key("identifier").Bulk(field.path);
  map.Key("attribute").Bulk(field.name);
  map.Key("type").SimpleString(NameOf(field.type));
  if (field.type == FieldType::kText) map.Key("WEIGHT").Double(field.weight);
  if (field.type == FieldType::kTag) map.Key("SEPARATOR").Bulk({&field.separator, field.separator == 0 ? 0U : 1U});
  if (field.type == FieldType::kVector) AddVectorOptions(map, field.vector);
  if (field.type == FieldType::kGeoShape) map.Key("coord_system").SimpleString(field.spherical ? "SPHERICAL" : "FLAT");
  const bool unfolded = field.sortable && (field.type == FieldType::kNumeric || !schema.SortsFolded(field));
  map.Flags(NamesOfSet({{field.case_sensitive, "CASESENSITIVE"},
                        {field.sortable, "SORTABLE"},
                        {field.unnormalized || unfolded, "UNF"},
                        {field.no_stem, "NOSTEM"},
                        {field.no_index, "NOINDEX"},
                        {field.suffix_trie, "WITHSUFFIXTRIE"},
                        {field.index_empty, "INDEXEMPTY"},
                        {field.index_missing, "INDEXMISSING"}}));
}

void AddSizes(OpenMap& map, const Index& index) {
  const Index::Statistics sizes = index.statistics();
  const size_t records = index.dictionary().records() + sizes.numbers;
  map.Count("max_doc_id", sizes.last_sequence);
  map.Count("num_terms", index.dictionary().size());
  map.Count("num_records", records);
  map.Megabytes("inverted_sz_mb", sizes.list_bytes);
  map.Megabytes("vector_index_sz_mb", sizes.vector_bytes);
  map.Count("total_inverted_index_blocks", index.dictionary().size());  // one list for each term
  map.Megabytes("offset_vectors_sz_mb", sizes.occurrence_bytes);
  map.Megabytes("doc_table_size_mb", sizes.record_bytes);
  map.Megabytes("sortable_values_size_mb", 0);  // they are read from the documents
  map.Megabytes("key_table_size_mb", sizes.key_bytes);
  for (const std::string_view name : {"tag_overhead_sz_mb", "text_overhead_sz_mb", "geoshapes_sz_mb"})
    map.Megabytes(name, 0);
  map.Megabytes("total_index_memory_sz_mb", sizes.total_bytes());
  map.Ratio("records_per_doc_avg", records, index.size());
  map.Ratio("bytes_per_record_avg", sizes.list_bytes, records);
  map.Ratio("offsets_per_term_avg", sizes.occurrences, records);
  map.Ratio("offset_bits_per_record_avg", 8 * sizes.occurrence_bytes, sizes.occurrences);
}

// Clients expect these. A removed document is freed without a garbage collector, so they are always 0.
void ReplyGarbageStatistics(protocol::ReplyWriter& reply) {
  OpenMap map(reply);
  for (const std::string_view name : {"bytes_collected", "total_ms_run", "total_cycles", "average_cycle_time_ms",
                                      "last_run_time_ms", "gc_numeric_trees_missed", "gc_blocks_denied"})
    map.Key(name).Double(0);
}

void ReplyCursorStatistics(protocol::ReplyWriter& reply, const Services& services, std::string_view index) {
  const Cursors& cursors = StateOf(services).cursors;
  OpenMap map(reply);
  map.Count("global_idle", cursors.size());
  map.Count("global_total", cursors.size());
  map.Count("index_capacity", CursorLimitsOf(services.options.config()).per_index);
  map.Count("index_total", cursors.CountFor(index));
}

void ReplyDialectStatistics(protocol::ReplyWriter& reply, const LiveIndex& live) {
  OpenMap map(reply);
  for (size_t i = 0; i < live.dialects_used.size(); ++i)
    map.Count("dialect_" + std::to_string(i + 1), live.dialects_used[i] ? 1 : 0);
}

using KeyTest = std::function<bool(std::string_view)>;

void AddFailures(OpenMap& map, const IndexingFailures& failures, const KeyTest& readable) {
  // The key and the error could show what the user may not read.
  const bool shown = !failures.last_error.empty() && (!readable || readable(failures.last_key));
  map.Count("indexing failures", failures.count);
  map.Key("last indexing error").Bulk(shown ? failures.last_error : "N/A");
  map.Key("last indexing error key").Bulk(shown ? failures.last_key : "N/A");
}

void ReplyIndexErrors(protocol::ReplyWriter& reply, const LiveIndex& live, const IndexCounts& counts,
                      const KeyTest& readable) {
  OpenMap map(reply);
  if (counts.scan_paused)
    AddFailures(map, {counts.failures, std::string(kScanPausedError), "N/A"}, nullptr);
  else
    AddFailures(map, {counts.failures, live.failures.last_error, live.failures.last_key}, readable);
  map.Key("background indexing status").Bulk(counts.scan_paused ? "OOM failure" : "OK");
}

void ReplyFieldStatistics(protocol::ReplyWriter& reply, const LiveIndex& live, const KeyTest& readable) {
  reply.Array(std::ssize(live.schema().fields));
  for (const Field& field : live.schema().fields) {
    OpenMap map(reply);
    map.Key("identifier").Bulk(field.path);
    map.Key("attribute").Bulk(field.name);
    OpenMap errors(map.Key("Index Errors"));
    const auto found = live.failures_by_field.find(live.schema().IndexOf(field));
    AddFailures(errors, found == live.failures_by_field.end() ? IndexingFailures() : found->second, readable);
  }
}

void ReplyInfo(protocol::ReplyWriter& reply, const Services& services, LiveIndex* live, const IndexCounts& counts,
               const KeyTest& readable) {
  const Schema& schema = live->schema();
  OpenMap map(reply);
  map.Key("index_name").Bulk(schema.name);
  ReplyStrings(map.Key("index_options"), NamesOfSet({{schema.no_frequencies, "NOFREQS"},
                                                     {schema.no_fields, "NOFIELDS"},
                                                     {schema.no_offsets, "NOOFFSETS"},
                                                     {schema.no_offsets || schema.no_highlight, "NOHL"},
                                                     {schema.max_text_fields, "MAXTEXTFIELDS"}}));
  ReplyDefinition(map.Key("index_definition"), schema);
  map.Key("attributes").Array(std::ssize(schema.fields));
  for (const Field& field : schema.fields) ReplyAttribute(reply, schema, field);
  map.Count("num_docs", counts.documents);
  AddSizes(map, live->index);
  map.Count("hash_indexing_failures", counts.failures);
  map.Ratio("total_indexing_time", static_cast<size_t>(live->indexing_us), 1000);
  map.Count("indexing", counts.backfilling ? 1 : 0);
  const uint64_t keys = std::max(services.keyspace.db(0).size(), live->scanned + 1);
  map.Ratio("percent_indexed", live->backfilling ? live->scanned : keys, keys);
  map.Count("number_of_uses", ++live->uses);
  map.Count("cleaning", 0);
  ReplyGarbageStatistics(map.Key("gc_stats"));
  ReplyCursorStatistics(map.Key("cursor_stats"), services, schema.name);
  if (schema.stop_words) ReplyStrings(map.Key("stopwords_list"), *schema.stop_words);
  ReplyDialectStatistics(map.Key("dialect_stats"), *live);
  ReplyIndexErrors(map.Key("Index Errors"), *live, counts, readable);
  ReplyFieldStatistics(map.Key("field statistics"), *live, readable);
}

void FtInfo(CommandContext& ctx) {
  const auto live = CatalogOf(ctx.services).Find(ctx.argv[1]);
  if (live == nullptr)
    return ctx.reply.Error(MissingIndexError(ctx.config, ctx.argv[1], "Unknown index name: no such index"));
  const auto reply = [live, &services = ctx.services, readable = PermittedKeys(ctx)](protocol::ReplyWriter& out,
                                                                                     const IndexCounts& counts) {
    ReplyInfo(out, services, live.get(), counts, readable);
  };
  if (!FanOutInfo(ctx, *live, reply))
    ReplyAfterEarlierWrites(ctx, live, [live, reply](protocol::ReplyWriter& out) { reply(out, CountsOf(*live)); });
}

void FtList(CommandContext& ctx) {
  const Indexes& indexes = CatalogOf(ctx.services).indexes();
  ctx.reply.Set(std::ssize(indexes));
  for (const auto& [name, live] : indexes) ctx.reply.Bulk(name);
}

void FtAliasList(CommandContext& ctx) {
  const Indexes& indexes = CatalogOf(ctx.services).indexes();
  const auto found = indexes.find(ctx.argv[1]);
  if (found == indexes.end()) return ctx.reply.Error(MissingIndexError(ctx.config, ctx.argv[1], kUnknownIndex));
  ctx.reply.Set(std::ssize(found->second->schema().aliases));
  for (const std::string& alias : found->second->schema().aliases) ctx.reply.Bulk(alias);
}

void FtSynDump(CommandContext& ctx) {
  const auto live = CatalogOf(ctx.services).Find(ctx.argv[1]);
  if (live == nullptr) return ctx.reply.Error(MissingIndexError(ctx.config, ctx.argv[1], kUnknownIndex));
  ctx.reply.Map(std::ssize(live->schema().synonyms));
  for (const auto& [term, groups] : live->schema().synonyms) {
    ctx.reply.Bulk(term);
    ReplyStrings(ctx.reply, groups);
  }
}

constexpr CommandRow kInfoCommands[] = {
    SearchCommand("ft.info", 2, kReadOnly, FtInfo, syntax::kIndex,
                  "Returns the definition and the statistics of an index."),
    InCategory(kAclAdmin, SearchCommand("ft._list", 1, kReadOnly, FtList, {}, "Returns the names of all indexes.")),
    SearchCommand("ft.aliaslist", 2, kReadOnly, FtAliasList, syntax::kIndex, "Returns the aliases of an index."),
    SearchCommand("ft.syndump", 2, kReadOnly, FtSynDump, syntax::kIndex, "Returns the synonym groups of each term."),
};

}  // namespace

std::span<const CommandRow> InfoCommands() { return kInfoCommands; }

}  // namespace tessera::search
