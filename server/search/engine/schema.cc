#include "server/search/engine/schema.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <utility>

#include "protocol/args.h"
#include "protocol/ascii.h"
#include "protocol/number.h"
#include "server/search/engine/counted.h"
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
  bool Schema::* member;
};
constexpr SchemaFlag kSchemaFlags[] = {{"NOOFFSETS", &Schema::no_offsets},
                                       {"NOHL", &Schema::no_highlight},
                                       {"NOFIELDS", &Schema::no_fields},
                                       {"NOFREQS", &Schema::no_frequencies},
                                       {"MAXTEXTFIELDS", &Schema::max_text_fields},
                                       {"SKIPINITIALSCAN", &Schema::skip_initial_scan}};

struct SchemaText {
  std::string_view name;
  std::string Schema::* member;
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
  bool Field::* member;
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
    if (!args.HasNext()) args.Fail("PHONETIC requires an argument");
    field.phonetic = args.Next();
    if (field.phonetic != "dm:en" && field.phonetic != "dm:fr" && field.phonetic != "dm:pt" &&
        field.phonetic != "dm:es")
      args.Fail("Matcher Format: <2 chars algorithm>:<2 chars language>. Supported: dm:en, dm:fr, dm:pt, dm:es");
  } else if (field.type == FieldType::kTag && args.Check("SEPARATOR")) {
    if (!args.HasNext()) args.Fail("SEPARATOR requires an argument");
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
  while (field.type != FieldType::kGeoShape && NameOf(field.type) != type)
    field.type = static_cast<FieldType>(static_cast<int>(field.type) + 1);
  if (NameOf(field.type) != type) return args.Fail("Invalid field type for field `" + field.name + "`");

  if (field.type == FieldType::kVector) ReadVectorOptions(args, field.vector);
  if (field.type == FieldType::kGeoShape) field.spherical = args.Check("SPHERICAL") || !args.Check("FLAT");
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
    schema.idle_seconds_max = ReadCount(args, "TEMPORARY");
  } else if (!args.Check("NOSCOREIDX") && !args.Check("ASYNC")) {  // Redis accepts these from its first version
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
  if (field.type == FieldType::kVector) AppendVectorArguments(field.vector, out);
  if (field.type == FieldType::kGeoShape) add({field.spherical ? "SPHERICAL" : "FLAT"});
  for (const FieldFlag& flag : kFieldFlags)
    if (field.*flag.member && (flag.types & BitOf(field.type)) != 0) add({flag.name});
}

// With `base`, it leaves out the fields of attributes that FT.ADD may have added to that definition.
std::vector<std::string> OptionArguments(const Schema& schema, const Schema* base = nullptr) {
  const auto is_added = [&](std::string Schema::* field) {
    return base != nullptr && (base->*field).empty() &&
           std::ranges::any_of(
               std::array{kScoreAttribute, kLanguageAttribute, kPayloadAttribute},
               [&](const DocumentAttribute& one) { return one.field == field && one.default_field == schema.*field; });
  };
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
    if (!(schema.*text.member).empty() && !is_added(text.member))
      out.insert(out.end(), {std::string(text.name), schema.*text.member});
  if (schema.idle_seconds_max) out.insert(out.end(), {"TEMPORARY", std::to_string(*schema.idle_seconds_max)});
  if (schema.stop_words) {
    out.insert(out.end(), {"STOPWORDS", std::to_string(schema.stop_words->size())});
    out.insert(out.end(), schema.stop_words->begin(), schema.stop_words->end());
  }
  return out;
}

// An encoded definition is a sequence of lists, each written as "LENGTH:BYTES" of such strings. The first string of a
// list is its kind. Each field has a list of its own, so that a field's name cannot be read as an option.
size_t SizedBytes(std::string_view text) {
  size_t digits = 1;
  for (size_t rest = text.size(); rest >= 10; rest /= 10) ++digits;
  return digits + 1 + text.size();
}

template <typename Words = std::initializer_list<std::string_view>>
void AppendList(std::string_view kind, const Words& words, std::string& out) {
  size_t bytes = SizedBytes(kind);
  for (const std::string_view word : words) bytes += SizedBytes(word);
  const std::string head = std::to_string(bytes) + ':';
  out.resize(out.size() + head.size() + bytes);
  char* const end = out.data() + out.size();
  char* at = std::ranges::copy(head, end - bytes - head.size()).out;
  const auto put = [&](std::string_view text) {
    at = std::to_chars(at, end, text.size()).ptr;
    *at++ = ':';
    at += text.copy(at, text.size());
  };
  put(kind);
  std::ranges::for_each(words, put);
}

std::optional<std::string_view> TakeSized(std::string_view& text) {
  const size_t colon = text.find(':');
  const auto size = protocol::ParseUint64(text.substr(0, colon));
  if (colon == std::string_view::npos || !size || *size > text.size() - colon - 1) return std::nullopt;
  return std::exchange(text, text.substr(colon + 1 + *size)).substr(colon + 1, *size);
}

bool SplitSized(std::string_view text, std::vector<std::string_view>& parts) {
  while (const auto part = TakeSized(text)) parts.push_back(*part);
  return text.empty() && !parts.empty();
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
  constexpr std::string_view kNames[] = {"TEXT", "TAG", "NUMERIC", "GEO", "VECTOR", "GEOSHAPE"};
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

std::string EncodeRemark(std::string_view name, std::string_view remark) {
  std::string out;
  AppendList("index", {name, "SCHEMA", remark}, out);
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

std::vector<Synonym> AddedSynonyms(std::string_view before, std::string_view after) {
  if (before.empty()) return {};
  std::vector<Synonym> added;
  while (!after.empty()) {
    const char* const start = after.data();
    const std::optional<std::string_view> list = TakeSized(after);
    if (!list) return {};
    if (const std::string_view sized(start, after.data()); before.starts_with(sized)) {
      before.remove_prefix(sized.size());
      continue;
    }
    std::vector<std::string_view> words;
    if (!SplitSized(*list, words) || words.size() != 3 || words[0] != "synonym") return {};
    added.push_back({words[1], words[2]});
  }
  if (!before.empty()) return {};
  return added;
}

bool Extends(const Schema& schema, const Schema& base) {
  if (schema.fields.size() < base.fields.size() || OptionArguments(schema, &base) != OptionArguments(base))
    return false;
  std::vector<std::string> ours, theirs;
  for (size_t i = 0; i < base.fields.size(); ++i) {
    AppendFieldArguments(schema.fields[i], ours);
    AppendFieldArguments(base.fields[i], theirs);
  }
  return ours == theirs;
}

}  // namespace tessera::search
