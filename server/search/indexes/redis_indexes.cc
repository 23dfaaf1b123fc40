// The items, for encoding versions 17 to 27. u is a number, d a double, and s a string that may end with NUL.
//
//   data   = u:when u:count index*
//   index  = s:name u:flags u:count field* rule [u:count s:stop-word*] [u:count synonym*] u:timeout u:count s:alias*
//   field  = s:name [u:has-path [s:path]] u:type u:options u:sort-index detail
//   detail = u:id d:weight | u:flags s:separator | vector | [u:spherical]
//   rule   = s:HASH|JSON u:count s:prefix* 4(u:present [s]) d:score u:language [u:index-all]
#include "server/search/indexes/redis_indexes.h"

#include "server/records/log.h"
#include "server/search/indexes/catalog.h"
#include "server/search/indexes/dictionaries.h"

namespace tessera::search {
namespace {

constexpr std::string_view kRedisLanguages[] = {
    "english",    "arabic",  "basque",    "catalan",    "chinese",   "danish",  "dutch",      "finnish",
    "french",     "german",  "greek",     "hindi",      "hungarian", "italian", "indonesian", "irish",
    "lithuanian", "nepali",  "norwegian", "portuguese", "romanian",  "russian", "spanish",    "swedish",
    "tamil",      "turkish", "armenian",  "serbian",    "yiddish",   "tagalog", "malay"};

std::string TakeText(ModulePayload& payload) {
  std::string text = payload.TakeString();
  if (text.ends_with('\0')) text.pop_back();
  return text;
}

class RedisIndexReader {
 public:
  RedisIndexReader(ModulePayload& payload, int version) : in_(payload), version_(version) {}

  // False if the rest of the payload cannot be read.
  bool ok() const { return in_.ok() && understood_; }

  Schema Read() {
    constexpr uint64_t kOffsets = 1, kFieldFlags = 2, kStopWords = 8, kFrequencies = 0x10, kByteOffsets = 0x40,
                       kWide = 0x80, kSynonyms = 0x100, kTemporary = 0x200;
    Schema schema{.name = Text()};
    const uint64_t flags = in_.TakeUnsigned();
    schema.no_offsets = (flags & kOffsets) == 0;
    schema.no_fields = (flags & kFieldFlags) == 0;
    schema.no_frequencies = (flags & kFrequencies) == 0;
    schema.no_highlight = (flags & kByteOffsets) == 0;
    schema.max_text_fields = (flags & kWide) != 0;
    for (uint64_t left = in_.TakeUnsigned(); left > 0 && ok(); --left) ReadField(schema);
    ReadRule(schema);
    if ((flags & kStopWords) != 0) {
      const std::vector<std::string> words = Texts();
      schema.stop_words.emplace(words.begin(), words.end());
    }
    for (uint64_t left = (flags & kSynonyms) != 0 ? in_.TakeUnsigned() : 0; left > 0 && ok(); --left) {
      std::vector<std::string>& groups = schema.synonyms[Text()];
      groups = Texts();
    }
    const uint64_t timeout_ms = in_.TakeUnsigned();
    if ((flags & kTemporary) != 0) schema.idle_seconds_max = timeout_ms / 1000;
    for (std::string& alias : Texts()) schema.aliases.insert(std::move(alias));
    return schema;
  }

 private:
  std::string Text() { return TakeText(in_); }
  std::string OptionalText() { return in_.TakeUnsigned() != 0 ? Text() : ""; }
  std::vector<std::string> Texts() {
    std::vector<std::string> texts;
    for (uint64_t left = in_.TakeUnsigned(); left > 0 && ok(); --left) texts.push_back(Text());
    return texts;
  }
  uint32_t Small() { return static_cast<uint32_t>(in_.TakeUnsigned()); }
  std::string_view Choice(std::initializer_list<std::string_view> names) {
    const uint64_t number = in_.TakeUnsigned();
    understood_ &= number < names.size();
    return understood_ ? names.begin()[number] : "";
  }

  void ReadField(Schema& schema) {
    constexpr uint64_t kText = 1, kNumeric = 2, kGeo = 4, kTag = 8, kVector = 16, kShape = 32;
    Field field;
    field.name = Text();
    if (version_ >= 18) field.path = OptionalText();
    if (field.path.empty()) field.path = field.name;
    const uint64_t type = in_.TakeUnsigned(), options = in_.TakeUnsigned();
    in_.TakeUnsigned();
    field.sortable = (options & 1) != 0;
    field.no_stem = (options & 2) != 0;
    field.no_index = (options & 4) != 0;
    if ((options & 8) != 0) field.phonetic = "dm:en";
    field.unnormalized = (options & 32) != 0;
    field.suffix_trie = (options & 64) != 0;
    field.index_empty = (options & 256) != 0;
    field.index_missing = (options & 512) != 0;
    if (type == kText) {
      in_.TakeUnsigned();
      field.weight = in_.TakeDouble();
    } else if (type == kNumeric || type == kGeo) {
      field.type = type == kGeo ? FieldType::kGeo : FieldType::kNumeric;
    } else if (type == kTag) {
      field.type = FieldType::kTag;
      field.case_sensitive = (in_.TakeUnsigned() & 1) != 0;
      field.separator = in_.TakeString()[0];
    } else if (type == kVector) {
      field.type = FieldType::kVector;
      ReadVector(field.vector);
    } else {
      understood_ &= type == kShape;
      field.type = FieldType::kGeoShape;
      field.spherical = version_ >= 23 && in_.TakeUnsigned() != 0;
    }
    schema.fields.push_back(std::move(field));
  }

  void ReadVector(VectorOptions& vector) {
    constexpr uint64_t kFlat = 0, kHnsw = 1, kTiered = 2, kVamana = 3;
    if (version_ >= 20) in_.TakeUnsigned();  // bytes
    uint64_t algorithm = in_.TakeUnsigned();
    uint32_t threshold = 0;
    if (algorithm == kTiered) {
      algorithm = in_.TakeUnsigned();
      threshold = Small();
    }
    vector.hnsw = algorithm == kHnsw || algorithm == kVamana;
    understood_ &= vector.hnsw || algorithm == kFlat;
    vector.element_type = Choice({"FLOAT32", "FLOAT64", "BFLOAT16", "FLOAT16", "INT8", "UINT8"});
    vector.dimensions = Small();
    vector.metric = Choice({"L2", "IP", "COSINE"});
    if (version_ >= 21) in_.TakeUnsigned();  // several vectors per document
    if (algorithm == kVamana) return ReadVamana(threshold, vector);
    if (version_ <= 24) in_.TakeUnsigned();  // capacity
    if (!vector.hnsw) {
      if (version_ <= 24) in_.TakeUnsigned();  // block size
      return;
    }
    vector.m = Small();
    vector.ef_construction = Small();
    vector.ef_runtime = Small();
    if (const double epsilon = version_ >= 25 ? in_.TakeDouble() : 0; epsilon > 0) vector.epsilon = epsilon;
    if (version_ >= 27) in_.TakeUnsigned();  // reranking
  }

  // 0 stands for a default.
  void ReadVamana(uint32_t training_threshold, VectorOptions& vector) {
    const uint32_t method = Small(), bits = method & 0xff, residual_bits = method >> 8 & 0xff;
    const bool reduces = method >> 16 != 0;
    if (method != 0) vector.compression = std::string(reduces ? "LeanVec" : "LVQ") + (bits == 4 ? "4" : "8");
    if (residual_bits != 0) vector.compression += "x" + std::to_string(residual_bits);
    if (method != 0 && training_threshold != 0) vector.training_threshold = training_threshold;
    vector.vamana_degree = Small();
    vector.ef_construction = Small();
    if (const uint32_t dimensions = Small(); reduces && dimensions != 0) vector.reduced_dimensions = dimensions;
    if (const uint32_t window = Small(); window != 0) vector.ef_runtime = window;
    if (const double epsilon = in_.TakeDouble(); epsilon > 0) vector.epsilon = epsilon;
  }

  void ReadRule(Schema& schema) {
    schema.on = Text() == "JSON" ? DocumentType::kJson : DocumentType::kHash;
    schema.prefixes = Texts();
    schema.filter = OptionalText();
    schema.language_field = OptionalText();
    schema.score_field = OptionalText();
    schema.payload_field = OptionalText();
    schema.score = in_.TakeDouble();
    if (const uint64_t language = in_.TakeUnsigned(); language < std::size(kRedisLanguages))
      schema.language = kRedisLanguages[language];
    else
      log::Warning("The search index '{}' has an unknown LANGUAGE, and is loaded with English", schema.name);
    if (version_ >= 24) in_.TakeUnsigned();
  }

  ModulePayload& in_;
  const int version_;
  bool understood_ = true;
};

}  // namespace

std::string LoadRedisIndexes(ModulePayload& payload, int version, store::Keyspace& keyspace) {
  constexpr uint64_t kBeforeKeys = 1;
  if (version < 17 || version > 27) return "its version " + std::to_string(version) + " is unknown";
  if (payload.TakeUnsigned() != kBeforeKeys) return {};
  RedisIndexReader reader(payload, version);
  for (uint64_t left = payload.TakeUnsigned(); left > 0; --left) {
    const Schema schema = reader.Read();
    if (!reader.ok())
      return "the index '" + schema.name + "' and " + std::to_string(left - 1) + " after it cannot be read";
    keyspace.section(kIndexesSection).Add(EncodeSchema(schema));
  }
  return {};
}

// data = u:when [u:count (s:name u:count (s:word d:score)*)*]
std::string LoadRedisDictionaries(ModulePayload& payload, int version, store::Keyspace& keyspace) {
  constexpr uint64_t kAfterKeys = 2;
  if (version != 1) return "its version " + std::to_string(version) + " is unknown";
  if (payload.TakeUnsigned() != kAfterKeys) return {};
  for (uint64_t dictionaries = payload.TakeUnsigned(); dictionaries > 0 && payload.ok(); --dictionaries) {
    const std::string name = TakeText(payload);
    for (uint64_t words = payload.TakeUnsigned(); words > 0 && payload.ok(); --words) {
      const std::string word = TakeText(payload);
      payload.TakeDouble();
      if (payload.ok()) keyspace.section(kDictionariesSection).Add(Dictionaries::EntryFor(name, word));
    }
  }
  return payload.ok() ? "" : "the spelling dictionaries cannot be read";
}

}  // namespace tessera::search
