// The definition of an index: the keys that it covers and the fields that it indexes.
// Functions of the search library that return a std::string return an error reply, which is empty on success.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/error.h"
#include "server/search/engine/vector_options.h"

namespace tessera::search {

using Arguments = std::span<const std::string_view>;
using WordSet = std::set<std::string, std::less<>>;

inline constexpr size_t kFieldsMax = 1024;
inline constexpr size_t kTextFieldsMax = 128;
inline constexpr size_t kFilterBytesMax = 64 << 10;

enum class DocumentType : uint8_t { kHash, kJson };
enum class FieldType : uint8_t { kText, kTag, kNumeric, kGeo, kVector, kGeoShape };

struct Field {
  std::string path;  // a hash field or a JSONPath
  std::string name;  // as queries write it
  FieldType type = FieldType::kText;
  bool sortable = false, unnormalized = false, no_index = false, no_stem = false, case_sensitive = false;
  bool suffix_trie = false, index_empty = false, index_missing = false;
  std::string phonetic;  // the matcher's name, or empty
  double weight = 1;
  char separator = 0;        // of tags; 0 if values are not split
  uint8_t text_ordinal = 0;  // position among the TEXT fields
  bool spherical = true;     // the coordinates of a GEOSHAPE field
  VectorOptions vector;
};

// From the node's options. They are not part of the encoded definition.
struct WordRules {
  size_t stemmed_bytes_min = 4, phonetic_bytes_min = 3;
  uint32_t gap_between_values = 100;  // keeps a phrase from spanning two elements of an array
};

struct Schema {
  std::string name;
  DocumentType on = DocumentType::kHash;
  std::vector<std::string> prefixes;  // never empty; "" covers all keys
  std::string filter;
  std::string language = "english", language_field, score_field, payload_field;
  double score = 1;
  bool no_offsets = false, no_highlight = false, no_fields = false, no_frequencies = false, max_text_fields = false;
  bool skip_initial_scan = false;
  std::optional<int64_t> idle_seconds_max;  // TEMPORARY
  WordRules word_rules;
  std::optional<WordSet> stop_words;  // without a value, the default list applies
  std::vector<Field> fields;
  std::set<std::string> aliases;
  std::map<std::string, std::vector<std::string>, std::less<>> synonyms;  // the groups of each term

  // By the name that queries use. Null if there is none.
  const Field* Find(std::string_view field_name) const;
  uint16_t IndexOf(const Field& field) const { return static_cast<uint16_t>(&field - fields.data()); }
  bool Covers(std::string_view key) const;
  bool IsStopWord(std::string_view word) const;
  // The language, the score and the payload are left out where a reply has all fields of a hash.
  bool Hides(std::string_view path) const {
    return !path.empty() && (path == language_field || path == score_field || path == payload_field);
  }
  // Whether the field is sorted without regard to case.
  bool SortsFolded(const Field& field) const {
    return on == DocumentType::kHash && field.sortable && !field.unnormalized && !field.case_sensitive;
  }
};

// A property of a document that one of its fields may hold. FT.ADD uses `default_field` if the definition names none.
struct DocumentAttribute {
  std::string Schema::* field;
  std::string_view default_field;
};
inline constexpr DocumentAttribute kScoreAttribute = {&Schema::score_field, "__score"},
                                   kLanguageAttribute = {&Schema::language_field, "__language"},
                                   kPayloadAttribute = {&Schema::payload_field, "__payload"};

std::string_view NameOf(FieldType type);

// `arguments` are those of FT.CREATE, starting with the index's name.
std::string ParseSchema(Arguments arguments, Schema& schema);
// The arguments from which ParseSchema makes this schema. They do not include aliases and synonyms.
std::vector<std::string> CreateArguments(const Schema& schema);
// `arguments` are those after SCHEMA. After an error, `schema` may have some of the fields.
// A name that the schema already has gives ErrorCode::kExists.
Error AddFields(Arguments arguments, Schema& schema);

// The whole definition, with aliases and synonyms, as files and other nodes receive it.
std::string EncodeSchema(const Schema& schema);
std::string DecodeSchema(std::string_view encoded, Schema& schema);
// A suffix for the encoded definition of the index `name`. DecodeSchema ignores it.
std::string EncodeRemark(std::string_view name, std::string_view remark);

struct Synonym {
  std::string_view term, group;
};
// Compares two encoded definitions, which is much quicker than decoding one. Empty if they differ in anything else.
std::vector<Synonym> AddedSynonyms(std::string_view before, std::string_view after);

// Whether `schema` differs from `base` only in aliases, synonyms, further fields and FT.ADD's default fields.
bool Extends(const Schema& schema, const Schema& base);

}  // namespace tessera::search
