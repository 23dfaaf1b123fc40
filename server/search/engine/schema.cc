#include "server/search/engine/schema.h"

#include <algorithm>

#include "protocol/args.h"
#include "protocol/ascii.h"
#include "protocol/number.h"
#include "server/search/engine/analysis.h"
#include "server/search/engine/text.h"

namespace tessera::search {
namespace {

using protocol::ArgReader;

constexpr std::string_view kDefaultStopWords[] = {
    "a",   "an",    "and",  "are",   "as",    "at",   "be",   "but", "by",  "for",  "if",
    "in",  "into",  "is",   "it",    "no",    "not",  "of",   "on",  "or",  "such", "that",
    "the", "their", "then", "there", "these", "they", "this", "to",  "was", "will", "with"};

struct SchemaFlag {
  std::string_view name;
  bool Schema::*member;
};
constexpr SchemaFlag kSchemaFlags[] = {{"NOOFFSETS", &Schema::no_offsets},
                                       {"NOHL", &Schema::no_highlight},
                                       {"NOFIELDS", &Schema::no_fields},
                                       {"NOFREQS", &Schema::no_frequencies},
                                       {"MAXTEXTFIELDS", &Schema::max_text_fields},
                                       {"SKIPINITIALSCAN", &Schema::skip_initial_scan}};

struct SchemaText {
  std::string_view name;
  std::string Schema::*member;
};
constexpr SchemaText kSchemaTexts[] = {{"FILTER", &Schema::filter},
                                       {"LANGUAGE", &Schema::language},
                                       {"LANGUAGE_FIELD", &Schema::language_field},
                                       {"SCORE_FIELD", &Schema::score_field},
                                       {"PAYLOAD_FIELD", &Schema::payload_field}};

constexpr unsigned BitOf(FieldType type) { return 1u << static_cast<unsigned>(type); }
constexpr unsigned kWordTypes = BitOf(FieldType::kText) | BitOf(FieldType::kTag);
constexpr unsigned kScalarTypes = ~BitOf(FieldType::kVector);

struct FieldFlag {
  std::string_view name;
  bool Field::*member;
  unsigned types;
};
constexpr FieldFlag kFieldFlags[] = {{"NOSTEM", &Field::no_stem, BitOf(FieldType::kText)},
                                     {"CASESENSITIVE", &Field::case_sensitive, BitOf(FieldType::kTag)},
                                     {"WITHSUFFIXTRIE", &Field::suffix_trie, kWordTypes},
                                     {"INDEXEMPTY", &Field::index_empty, kWordTypes},
                                     {"INDEXMISSING", &Field::index_missing, ~0u},
                                     {"SORTABLE", &Field::sortable, kScalarTypes},
                                     {"UNF", &Field::unnormalized, kScalarTypes},
                                     {"NOINDEX", &Field::no_index, kScalarTypes}};

// The arguments after a count.
std::vector<std::string> ReadCounted(ArgReader& args, std::string_view name) {
  const std::string error = "Bad arguments for " + std::string(name) + ": expected a count and as many values";
  const auto count = args.NextInt<uint32_t>(error);
  if (count > args.Remaining()) args.Fail(error);
  std::vector<std::string> values;
  while (args.ok() && values.size() < count) values.emplace_back(args.Next());
  return values;
}

std::string SetVectorAttribute(const std::string& name, std::string_view value, VectorOptions& options) {
  const uint64_t number = protocol::ParseUint64(value).value_or(0);
  const auto set_number = [number](uint32_t& target, uint64_t max) {
    target = static_cast<uint32_t>(number);
    return number >= 1 && number <= max;
  };
  const auto set_word = [value](std::string& target, std::initializer_list<std::string_view> choices) {
    target = protocol::UpperAscii(value);
    return std::find(choices.begin(), choices.end(), target) != choices.end();
  };
  bool valid = false;
  if (name == "TYPE") {
    valid = set_word(options.element_type, {"FLOAT32", "FLOAT64", "FLOAT16", "BFLOAT16", "INT8", "UINT8"});
  } else if (name == "DISTANCE_METRIC") {
    valid = set_word(options.metric, {"L2", "IP", "COSINE"});
  } else if (name == "DIM") {
    valid = set_number(options.dimensions, vectors::Space::kMaxDimensions);
  } else if (name == "INITIAL_CAP" || name == "BLOCK_SIZE") {  // hints for an allocator that grows in other steps
    valid = protocol::ParseUint64(value).has_value();
  } else if (options.hnsw && name == "M") {
    valid = set_number(options.m, 4096);
  } else if (options.hnsw && name == "EF_CONSTRUCTION") {
    valid = set_number(options.ef_construction, 1 << 20);
  } else if (options.hnsw && name == "EF_RUNTIME") {
    valid = set_number(options.ef_runtime, 1 << 20);
  } else if (options.hnsw && name == "EPSILON") {
    options.epsilon = protocol::ParseDouble(value).value_or(0);
    valid = options.epsilon > 0;
  }
  if (valid) return {};
  return std::string("Bad arguments for vector similarity ") + (options.hnsw ? "HNSW" : "FLAT") + " index " + name;
}

void ReadVectorOptions(ArgReader& args, VectorOptions& options) {
  if (args.Check("SVS-VAMANA")) return args.Fail("The SVS-VAMANA algorithm is not supported: use HNSW or FLAT");
  options.hnsw = args.Check("HNSW");
  if (!options.hnsw && !args.Check("FLAT")) return args.Fail("Bad arguments for vector similarity algorithm");
  const std::vector<std::string> words = ReadCounted(args, "vector similarity number of parameters");
  if (words.size() % 2 != 0) return args.Fail("Bad number of arguments for vector similarity index");
  for (size_t i = 0; i < words.size(); i += 2)
    args.Fail(SetVectorAttribute(protocol::UpperAscii(words[i]), words[i + 1], options));
  if (options.element_type.empty() || options.metric.empty() || options.dimensions == 0)
    args.Fail("Missing mandatory parameter: a vector index needs TYPE, DIM and DISTANCE_METRIC");
}

bool ReadFieldOption(ArgReader& args, Field& field) {
  for (const FieldFlag& flag : kFieldFlags) {
    if ((flag.types & BitOf(field.type)) == 0 || !args.Check(flag.name)) continue;
    field.*flag.member = true;
    return true;
  }
  if (field.type == FieldType::kText && args.Check("WEIGHT")) {
    field.weight = args.NextDouble("Bad arguments for weight: Could not convert argument to expected type");
    if (field.weight < 0 || field.weight > 1e9)
      args.Fail("Bad arguments for weight: Value is outside acceptable bounds");
  } else if (field.type == FieldType::kText && args.Check("PHONETIC")) {
    field.phonetic = args.Next();
    if (field.phonetic != "dm:en" && field.phonetic != "dm:fr" && field.phonetic != "dm:pt" &&
        field.phonetic != "dm:es")
      args.Fail("Matcher Format: <2 chars algorithm>:<2 chars language>. Supported: dm:en, dm:fr, dm:pt, dm:es");
  } else if (field.type == FieldType::kTag && args.Check("SEPARATOR")) {
    const std::string_view separator = args.Next();
    if (separator.size() == 1)
      field.separator = separator[0];
    else
      args.Fail("Tag separator must be a single character. Got `" + std::string(separator) + "`");
  } else {
    return false;
  }
  return true;
}

void ReadTypeAndAdd(ArgReader& args, Field field, Schema& schema) {
  if (schema.fields.size() == kFieldsMax) return args.Fail("Schema is limited to 1024 fields");
  const std::string type = protocol::UpperAscii(args.Next());
  if (type == "GEOSHAPE") return args.Fail("GEOSHAPE fields are not supported");
  while (field.type != FieldType::kVector && NameOf(field.type) != type)
    field.type = static_cast<FieldType>(static_cast<int>(field.type) + 1);
  if (NameOf(field.type) != type) return args.Fail("Invalid field type for field `" + field.name + "`");

  if (field.type == FieldType::kVector) ReadVectorOptions(args, field.vector);
  if (field.type == FieldType::kTag && schema.on == DocumentType::kHash) field.separator = ',';
  if (field.type == FieldType::kText) {
    const auto count = static_cast<size_t>(std::ranges::count(schema.fields, FieldType::kText, &Field::type));
    if (count == kTextFieldsMax) return args.Fail("Schema is limited to 128 TEXT fields");
    field.text_ordinal = static_cast<uint8_t>(count);
  }
  while (ReadFieldOption(args, field)) {
  }
  if (field.no_index && field.index_missing)
    args.Fail("Field `" + field.name + "` cannot be defined with both `NOINDEX` and `INDEXMISSING`");
  if (args.ok()) schema.fields.push_back(std::move(field));
}

Error ReadField(ArgReader& args, Schema& schema) {
  Field field;
  field.name = field.path = args.Next();
  if (args.Check("AS", 1)) field.name = args.Next();
  if (!args.HasNext()) return "Field `" + field.name + "` does not have a type";
  if (schema.Find(field.name) != nullptr) return {ErrorCode::kExists, "Duplicate field in schema - " + field.name};
  ReadTypeAndAdd(args, std::move(field), schema);
  return args.error();
}

void ReadSchemaOption(ArgReader& args, Schema& schema) {
  for (const SchemaFlag& flag : kSchemaFlags) {
    if (!args.Check(flag.name)) continue;
    schema.*flag.member = true;
    return;
  }
  for (const SchemaText& text : kSchemaTexts) {
    if (!args.Check(text.name, 1)) continue;
    schema.*text.member = args.Next();
    return;
  }
  if (args.Check("ON", 1)) {
    schema.on = args.Check("JSON") ? DocumentType::kJson : DocumentType::kHash;
    if (schema.on == DocumentType::kHash && !args.Check("HASH")) args.Fail("Invalid index type: use HASH or JSON");
  } else if (args.Check("PREFIX")) {
    schema.prefixes = ReadCounted(args, "PREFIX");
  } else if (args.Check("SCORE")) {
    schema.score = args.NextDouble("Invalid score");
    if (schema.score < 0 || schema.score > 1) args.Fail("Invalid score");
  } else if (args.Check("STOPWORDS")) {
    schema.stop_words.emplace();
    for (const std::string& word : ReadCounted(args, "STOPWORDS")) schema.stop_words->insert(FoldCase(word));
  } else if (args.Check("INDEXALL")) {  // Redis's switch between two ways to find the same results
    if (!args.Check("ENABLE") && !args.Check("DISABLE"))
      args.Fail("Invalid argument for `INDEXALL`, use ENABLE/DISABLE");
  } else if (args.Check("TEMPORARY")) {
    args.Fail("TEMPORARY indexes are not supported");
  } else {
    args.Fail("Unknown argument `" + std::string(args.Peek()) + "`");
  }
}

void AppendFieldArguments(const Field& field, std::vector<std::string>& out) {
  const auto add = [&out](std::initializer_list<std::string_view> words) {
    for (const std::string_view word : words) out.emplace_back(word);
  };
  add({field.path, "AS", field.name, NameOf(field.type)});
  if (field.type == FieldType::kText) add({"WEIGHT", protocol::DoubleText(field.weight)});
  if (!field.phonetic.empty()) add({"PHONETIC", field.phonetic});
  if (field.type == FieldType::kTag) add({"SEPARATOR", {&field.separator, 1}});
  if (field.type == FieldType::kVector) {
    const VectorOptions& vector = field.vector;
    add({vector.hnsw ? "HNSW" : "FLAT", vector.hnsw ? "14" : "6", "TYPE", vector.element_type, "DIM",
         std::to_string(vector.dimensions), "DISTANCE_METRIC", vector.metric});
    if (vector.hnsw)
      add({"M", std::to_string(vector.m), "EF_CONSTRUCTION", std::to_string(vector.ef_construction), "EF_RUNTIME",
           std::to_string(vector.ef_runtime), "EPSILON", protocol::DoubleText(vector.epsilon)});
  }
  for (const FieldFlag& flag : kFieldFlags)
    if (field.*flag.member && (flag.types & BitOf(field.type)) != 0) add({flag.name});
}

std::vector<std::string> OptionArguments(const Schema& schema) {
  std::vector<std::string> out = {schema.name,
                                  "ON",
                                  schema.on == DocumentType::kJson ? "JSON" : "HASH",
                                  "SCORE",
                                  protocol::DoubleText(schema.score),
                                  "PREFIX",
                                  std::to_string(schema.prefixes.size())};
  out.insert(out.end(), schema.prefixes.begin(), schema.prefixes.end());
  for (const SchemaFlag& flag : kSchemaFlags)
    if (schema.*flag.member) out.emplace_back(flag.name);
  for (const SchemaText& text : kSchemaTexts)
    if (!(schema.*text.member).empty()) out.insert(out.end(), {std::string(text.name), schema.*text.member});
  if (schema.stop_words) {
    out.insert(out.end(), {"STOPWORDS", std::to_string(schema.stop_words->size())});
    out.insert(out.end(), schema.stop_words->begin(), schema.stop_words->end());
  }
  return out;
}

// An encoded definition is a sequence of lists, each written as "LENGTH:BYTES" of such strings. The first string of a
// list is its kind. Each field has a list of its own, so that a field's name cannot be read as an option.
void AppendSized(std::string_view text, std::string& out) {
  out.append(std::to_string(text.size())).append(":").append(text);
}

void AppendList(std::string_view kind, const std::vector<std::string>& words, std::string& out) {
  std::string list;
  AppendSized(kind, list);
  for (const std::string& word : words) AppendSized(word, list);
  AppendSized(list, out);
}

bool SplitSized(std::string_view text, std::vector<std::string_view>& parts) {
  while (!text.empty()) {
    const size_t colon = text.find(':');
    const auto size = protocol::ParseUint64(text.substr(0, colon));
    if (colon == std::string_view::npos || !size || *size > text.size() - colon - 1) return false;
    parts.push_back(text.substr(colon + 1, *size));
    text.remove_prefix(colon + 1 + *size);
  }
  return !parts.empty();
}

std::string ReadSchemaOptions(ArgReader& args, Schema& schema) {
  schema.name = args.Next();
  while (args.HasNext() && !protocol::EqualsIgnoreCase(args.Peek(), "SCHEMA")) ReadSchemaOption(args, schema);
  if (!args.ok()) return args.error();
  if (schema.prefixes.empty()) schema.prefixes.emplace_back();
  schema.language = FoldCase(schema.language);
  return IsKnownLanguage(schema.language) ? "" : "Invalid language";
}

}  // namespace

size_t VectorOptions::bytes() const { return SpaceOf(*this).vector_bytes(); }

const Field* Schema::Find(std::string_view field_name) const {
  for (const Field& field : fields)
    if (field.name == field_name) return &field;
  return nullptr;
}

bool Schema::Covers(std::string_view key) const {
  return std::any_of(prefixes.begin(), prefixes.end(), [key](const std::string& p) { return key.starts_with(p); });
}

bool Schema::IsStopWord(std::string_view word) const {
  if (stop_words) return stop_words->contains(word);
  return word.size() <= 5 && std::binary_search(std::begin(kDefaultStopWords), std::end(kDefaultStopWords), word);
}

std::string_view NameOf(FieldType type) {
  constexpr std::string_view kNames[] = {"TEXT", "TAG", "NUMERIC", "GEO", "VECTOR"};
  return kNames[static_cast<size_t>(type)];
}

std::string ParseSchema(Arguments arguments, Schema& schema) {
  ArgReader args(arguments, 0);
  if (std::string error = ReadSchemaOptions(args, schema); !error.empty()) return error;
  if (!args.Check("SCHEMA")) return "No schema found";
  return AddFields(arguments.subspan(args.index()), schema).text();
}

std::vector<std::string> CreateArguments(const Schema& schema) {
  std::vector<std::string> words = OptionArguments(schema);
  words.emplace_back("SCHEMA");
  for (const Field& field : schema.fields) AppendFieldArguments(field, words);
  return words;
}

Error AddFields(Arguments arguments, Schema& schema) {
  if (arguments.empty()) return "Fields arguments are missing";
  ArgReader args(arguments, 0);
  while (args.HasNext())
    if (Error error = ReadField(args, schema)) return error;
  return {};
}

std::string EncodeSchema(const Schema& schema) {
  std::string out;
  AppendList("index", OptionArguments(schema), out);
  for (const Field& field : schema.fields) {
    std::vector<std::string> words;
    AppendFieldArguments(field, words);
    AppendList("field", words, out);
  }
  for (const std::string& alias : schema.aliases) AppendList("alias", {alias}, out);
  for (const auto& [term, groups] : schema.synonyms)
    for (const std::string& group : groups) AppendList("synonym", {term, group}, out);
  return out;
}

std::string DecodeSchema(std::string_view encoded, Schema& schema) {
  constexpr const char* kDamaged = "The index definition is damaged";
  std::vector<std::string_view> lists;
  if (!SplitSized(encoded, lists)) return kDamaged;
  for (const std::string_view list : lists) {
    std::vector<std::string_view> words;
    if (!SplitSized(list, words) || words.size() < 2) return kDamaged;
    ArgReader args(words, 1);
    if (words[0] == "index")
      args.Fail(ReadSchemaOptions(args, schema));
    else if (words[0] == "field")
      args.Fail(ReadField(args, schema).text());
    else if (words[0] == "alias")
      schema.aliases.emplace(words[1]);
    else if (words[0] == "synonym" && words.size() == 3)
      schema.synonyms[std::string(words[1])].emplace_back(words[2]);
    else
      return kDamaged;
    if (!args.ok()) return args.error();
  }
  return schema.prefixes.empty() || schema.fields.empty() ? kDamaged : "";
}

bool Extends(const Schema& schema, const Schema& base) {
  if (schema.fields.size() < base.fields.size() || OptionArguments(schema) != OptionArguments(base)) return false;
  std::vector<std::string> ours, theirs;
  for (size_t i = 0; i < base.fields.size(); ++i) {
    AppendFieldArguments(schema.fields[i], ours);
    AppendFieldArguments(base.fields[i], theirs);
  }
  return ours == theirs;
}

}  // namespace tessera::search
