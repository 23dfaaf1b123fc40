#include "server/search/aggregation/rows.h"

#include <algorithm>
#include <utility>

#include "server/search/engine/text.h"
#include "server/search/indexes/documents.h"
#include "server/search/queries/reply_parts.h"
#include "server/store/background_free.h"

namespace tessera::search {
namespace {

using aggregate::Value;

// Later dialects wrap JSON values in an array.
constexpr int kScalarDialect = 2;

// From dialect 3 on. See Value::json.
Value LoadMatches(const Document& document, const std::string& path, bool computes, bool plain_if_single) {
  using Kind = FieldValue::Kind;
  Value value = Value::Null();
  if (const std::vector<FieldValue> matches = computes ? document.Values(path) : std::vector<FieldValue>();
      !matches.empty()) {
    const FieldValue& first = matches[0].elements.empty() ? matches[0] : matches[0].elements[0];
    if (first.kind == Kind::kNumber)
      value = Value::Number(first.number);
    else if (first.kind == Kind::kString || first.kind == Kind::kBool)
      value = Value::String(std::string(first.text));
    else
      value = Value::String(document.Load(path, kScalarDialect).value_or(""));
    if (plain_if_single && matches.size() == 1 && matches[0].kind != Kind::kArray) return value;
  }
  std::optional<std::string> json = document.Load(path, kScalarDialect + 1);
  if (!json) return {};
  if (!computes) return Value::String(std::move(*json));
  value.json = std::make_shared<std::string>(std::move(*json));
  return value;
}

Value LoadValue(const Document& document, const Schema& schema, const aggregate::Pipeline::Input& input, int dialect,
                bool expands) {
  const Field* field = schema.Find(input.source);
  const std::string& path = field == nullptr ? input.source : field->path;
  // Without LOAD, Redis takes a sortable field from its sorting table.
  const bool from_table = !input.in_load && field != nullptr && field->sortable;
  if (schema.on == DocumentType::kJson && dialect > kScalarDialect)
    return LoadMatches(document, path, input.in_step || expands, from_table && !expands);
  std::optional<std::string> text = document.Load(path, kScalarDialect);
  if (!text) return {};
  bool numeric = field != nullptr && field->type == FieldType::kNumeric;
  if (field == nullptr && schema.on == DocumentType::kJson && input.in_step) {
    const std::vector<FieldValue> values = document.Values(path);
    numeric = !values.empty() && values[0].kind == FieldValue::Kind::kNumber;
  }
  if (const std::optional<double> number = numeric ? protocol::ParseDouble(*text) : std::nullopt)
    return Value::Number(*number);
  return Value::String(from_table && schema.SortsFolded(*field) ? FoldCaseFully(*text) : std::move(*text));
}

// RESP3 names each part. RESP2 has the same parts without their names.
void ReplyPartsOfRow(protocol::ReplyWriter& reply, const aggregate::Pipeline& pipeline, const aggregate::Row& row) {
  const auto part = [&reply](bool wanted, std::string_view name) {
    if (wanted && reply.version() == 3) reply.SimpleString(name);
    return wanted;
  };
  if (part(pipeline.parts().score, "score")) reply.Double(pipeline.ScoreOf(row));
  if (part(pipeline.parts().sort_key, "sortkey")) {
    const Value key = pipeline.SortKeyOf(row);
    if (key.is(Value::Kind::kNumber))
      reply.Bulk("#" + protocol::DoubleText(key.number));
    else
      key.is(Value::Kind::kString) ? reply.Bulk("$" + key.text) : reply.Null();
  }
  if (part(pipeline.parts().fields, "extra_attributes")) ReplyRow(reply, pipeline, row);
  if (part(reply.version() == 3, "values")) reply.Array(0);
}

}  // namespace

aggregate::Pipeline::Source PipelineSource(const Schema& schema, const QueryOptions& options, uint64_t seed) {
  aggregate::Pipeline::Source source;
  source.in_schema = [&schema](std::string_view name) { return schema.Find(name) != nullptr; };
  source.is_sortable = [&schema](std::string_view name) {
    const Field* field = schema.Find(name);
    return field != nullptr && field->sortable;
  };
  source.parameter = [&options](std::string_view name) {
    const auto found = options.parameters.find(name);
    return found == options.parameters.end() ? std::nullopt : std::optional<std::string_view>(found->second);
  };
  source.json = schema.on == DocumentType::kJson;
  source.seed = seed;
  source.budget = options.budget;
  return source;
}

std::shared_ptr<aggregate::Pipeline> NewPipeline(store::Keyspace& keyspace, const aggregate::Steps& steps,
                                                 const aggregate::Pipeline::Source& source) {
  const auto discard = [&keyspace](aggregate::Pipeline* ended) {
    constexpr size_t kBytesPerRow = 256;
    const std::unique_ptr<aggregate::Pipeline> pipeline(ended);
    std::pair contents(pipeline->TakeStages(), pipeline->TakeOutput());
    const size_t bytes = std::max(pipeline->budget().held(), pipeline->output_bytes());
    store::FreeInBackground(keyspace, contents, bytes / kBytesPerRow, bytes);
  };
  return {new aggregate::Pipeline(steps, source), discard};
}

bool LoadRow(store::Keyspace& keyspace, const Schema& schema, const aggregate::Pipeline& pipeline, std::string_view key,
             int dialect, aggregate::Row& row) {
  std::unique_ptr<Document> document;
  const auto open = [&] {
    if (document == nullptr) document = OpenDocument(keyspace, key, schema.on, pipeline.budget());
    return document != nullptr;
  };
  for (const aggregate::Pipeline::Input& input : pipeline.inputs()) {
    if (input.source == aggregate::kKeyProperty)
      row[input.column] = pipeline.budget().Take(key.size()) ? Value::String(std::string(key)) : Value();
    else if (open())
      row[input.column] = LoadValue(*document, schema, input, dialect, pipeline.expands());
    else
      return false;
  }
  const std::optional<size_t> column = pipeline.all_fields_column();
  if (!column) return true;
  if (!open()) return false;
  NamedValues fields;
  document->LoadAll(dialect, fields);
  std::vector<Value> all;
  all.reserve(2 * fields.size());
  for (auto& [name, text] : fields) {
    if (schema.Hides(name)) continue;
    all.push_back(Value::String(std::move(name)));
    all.push_back(Value::String(std::move(text)));
  }
  row[*column] = Value::List(std::move(all));
  return true;
}

bool NeedsDocuments(const aggregate::Pipeline& pipeline) {
  return pipeline.all_fields_column() || std::ranges::any_of(pipeline.inputs(), [](const auto& input) {
           return input.source != aggregate::kKeyProperty;
         });
}

void ReplyRow(protocol::ReplyWriter& reply, const aggregate::Pipeline& pipeline, const aggregate::Row& row) {
  const auto fields = pipeline.FieldsOf(row);
  reply.Map(static_cast<int64_t>(fields.size()));
  for (const auto& [name, value] : fields) {
    reply.Bulk(name);
    ReplyValue(reply, *value, pipeline.expands());
  }
}

Resumable ReplyRows(protocol::ReplyWriter& reply, aggregate::Pipeline& pipeline, size_t count, uint64_t total,
                    std::string_view warning) {
  const bool resp3 = reply.version() == 3;
  const auto [with_score, with_sort_key, with_fields] = pipeline.parts();
  const int64_t parts = with_score + with_sort_key + with_fields;
  if (resp3) {
    reply.Map(5);
    reply.SimpleString("attributes");
    reply.Array(0);
    reply.SimpleString("format");
    reply.SimpleString(pipeline.expands() ? "EXPAND" : "STRING");
    reply.SimpleString("results");
    reply.Array(static_cast<int64_t>(count));
  } else {
    reply.Array(static_cast<int64_t>(count) * parts + 1);
    reply.Integer(static_cast<int64_t>(total));
  }
  for (Every every(16); count > 0; --count) {
    if (every.IsDue()) co_yield {};
    if (resp3) reply.Map(parts + 1);
    ReplyPartsOfRow(reply, pipeline, pipeline.output().front());
    pipeline.PopOutput();
  }
  if (!resp3) co_return;
  reply.SimpleString("total_results");
  reply.Integer(static_cast<int64_t>(total));
  reply.SimpleString("warning");
  reply.Array(warning.empty() ? 0 : 1);
  if (!warning.empty()) reply.Bulk(warning);
}

std::string CompileIndexFilter(const Schema& schema, IndexFilter& filter) {
  filter = nullptr;
  if (schema.filter.empty()) return {};
  struct Column {
    std::string path;
    bool numeric = false;
  };
  std::vector<Column> columns;
  aggregate::Expression::Names names;
  names.may_be_missing = true;
  names.column = [&](std::string_view name) {
    const Field* field = schema.Find(name);
    columns.push_back(field == nullptr ? Column{std::string(name)}
                                       : Column{field->path, field->type == FieldType::kNumeric});
    return std::optional(columns.size() - 1);
  };
  names.parameter = [](std::string_view) { return std::optional<std::string_view>(); };
  std::string error;
  ByteBudget unlimited;
  aggregate::Expression condition = aggregate::Expression::Parse(schema.filter, names, unlimited, error);
  if (!error.empty()) return "Invalid FILTER expression: " + error;
  filter = [columns = std::move(columns), condition = std::move(condition)](
               std::string_view key, const Document& document, ByteBudget& budget) {
    const ByteBudget::Scope scope(budget);
    aggregate::Row row;
    for (const Column& column : columns) {
      std::optional<std::string> text = column.path == aggregate::kKeyProperty && budget.Take(key.size())
                                            ? std::string(key)
                                            : document.Load(column.path, kScalarDialect);
      const std::optional<double> number = text && column.numeric ? protocol::ParseDouble(*text) : std::nullopt;
      row.push_back(number ? Value::Number(*number) : text ? Value::String(std::move(*text)) : Value());
    }
    std::string failure;
    return condition.Evaluate(row, budget, failure).IsTrue() && failure.empty() && !budget.exceeded();
  };
  return {};
}

}  // namespace tessera::search
