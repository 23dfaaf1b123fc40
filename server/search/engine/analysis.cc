#include "server/search/engine/analysis.h"

#include <algorithm>

#include "protocol/number.h"
#include "server/search/engine/dictionary.h"
#include "server/search/engine/geo.h"
#include "server/search/engine/phonetic.h"

namespace tessera::search {
namespace {

class Analyzer {
 public:
  Analyzer(const Document& document, const Schema& schema, Stemmers& stemmers, ByteBudget& budget, Analysis& out)
      : document_(document),
        schema_(schema),
        stemmers_(stemmers),
        budget_(budget),
        out_(out),
        language_(schema.language) {}

  std::string Run() {
    ReadAttributes();
    if (budget_.exceeded()) return "The language, score or payload is too expensive to read";
    for (const Field& field : schema_.fields) {
      if (field.no_index && !field.sortable) continue;
      const std::vector<FieldValue> values = document_.Values(field.path);
      if (values.empty() && field.index_missing) out_.tokens.push_back({.term = MissingTerm(schema_.IndexOf(field))});
      values_in_field_ = 0;
      const bool valid = std::ranges::all_of(values, [&](const FieldValue& value) { return Add(field, value, true); });
      if (budget_.exceeded()) return "The field `" + field.name + "` is too expensive to index";
      if (!valid) return "Invalid value for the " + std::string(NameOf(field.type)) + " field `" + field.name + "`";
    }
    return {};
  }

 private:
  using Kind = FieldValue::Kind;

  std::optional<std::string> Attribute(const std::string& path) const {
    return path.empty() ? std::nullopt : document_.Load(path, 1);
  }

  void ReadAttributes() {
    if (const auto language = Attribute(schema_.language_field); language && IsKnownLanguage(FoldCase(*language)))
      language_ = FoldCase(*language);
    out_.score = protocol::ParseDouble(Attribute(schema_.score_field).value_or("")).value_or(schema_.score);
    out_.payload = Attribute(schema_.payload_field).value_or("");
  }

  bool Add(const Field& field, const FieldValue& value, bool outermost) {
    if (value.kind == Kind::kNull) return true;
    const bool is_vector = field.type == FieldType::kVector && value.kind == Kind::kArray && !value.elements.empty() &&
                           value.elements.front().kind == Kind::kNumber;
    if (value.kind == Kind::kArray && !is_vector)
      return outermost && std::all_of(value.elements.begin(), value.elements.end(),
                                      [&](const FieldValue& element) { return Add(field, element, false); });
    switch (field.type) {
      case FieldType::kText:
        if (value.kind == Kind::kString && !field.no_index) AddText(field, value.text);
        return value.kind == Kind::kString;
      case FieldType::kTag:
        if (value.kind != Kind::kString && value.kind != Kind::kBool) return false;
        if (!field.no_index) AddTags(field, value.text);
        return true;
      case FieldType::kNumeric:
        return AddNumber(field, value);
      case FieldType::kGeo:
        return AddPoint(field, value);
      case FieldType::kVector:
        return AddVector(field, value);
    }
    return false;
  }

  void AddToken(Analysis::Token token) {
    if (budget_.Take(sizeof token + token.term.size())) out_.tokens.push_back(std::move(token));
  }

  void AddText(const Field& field, std::string_view text) {
    // The gap keeps a phrase from spanning two elements of an array.
    constexpr uint32_t kGapBetweenValues = 99;
    if (values_in_field_++ > 0) position_ = std::min(position_ + kGapBetweenValues, kPositionMax);
    if (text.empty() && field.index_empty) AddToken({WordTerm(""), position_, field.text_ordinal});
    for (Tokenizer words(text, language_); !budget_.exceeded() && words.Next();) {
      if (schema_.IsStopWord(words.word())) continue;
      position_ = std::min(position_ + 1, kPositionMax);
      out_.length += field.weight;
      for (std::string& term : TermsOfWord(words.word(), field, schema_, stemmers_, language_))
        AddToken({std::move(term), position_, field.text_ordinal});
    }
  }

  void AddTags(const Field& field, std::string_view text) {
    for (size_t begin = 0; begin <= text.size() && !budget_.exceeded();) {
      const size_t end = field.separator == 0 ? text.size() : std::min(text.find(field.separator, begin), text.size());
      const std::string_view tag = TrimSpaces(text.substr(begin, end - begin));
      if (!tag.empty() || field.index_empty)
        AddToken({.term = TagTerm(schema_.IndexOf(field), field.case_sensitive ? std::string(tag) : FoldCase(tag))});
      begin = end + 1;
    }
  }

  bool AddNumber(const Field& field, const FieldValue& value) {
    std::optional<double> number;
    if (value.kind == Kind::kNumber) number = value.number;
    if (schema_.on == DocumentType::kHash) number = protocol::ParseDouble(value.text);
    if (number) out_.numbers.push_back({.value = *number, .field = schema_.IndexOf(field)});
    return number.has_value();
  }

  bool AddPoint(const Field& field, const FieldValue& value) {
    const auto point = ParseGeoPoint(value.text);
    if (point) out_.numbers.push_back({point->latitude, point->longitude, schema_.IndexOf(field)});
    return point.has_value();
  }

  bool AddVector(const Field& field, const FieldValue& value) {
    std::string bytes;
    if (schema_.on == DocumentType::kHash) {
      bytes = value.text;
    } else if (value.elements.size() == field.vector.dimensions) {
      std::vector<double> numbers;
      for (const FieldValue& element : value.elements) {
        if (element.kind != Kind::kNumber) return false;
        numbers.push_back(element.number);
      }
      bytes = SpaceOf(field.vector).FromNumbers(numbers);
    }
    if (bytes.size() != field.vector.bytes() || !budget_.Take(bytes.size())) return false;
    out_.vectors.push_back({schema_.IndexOf(field), std::move(bytes)});
    return true;
  }

  const Document& document_;
  const Schema& schema_;
  Stemmers& stemmers_;
  ByteBudget& budget_;
  Analysis& out_;
  std::string language_;
  uint32_t position_ = 0;
  size_t values_in_field_ = 0;
};

}  // namespace

std::string Analyze(const Document& document, const Schema& schema, Stemmers& stemmers, ByteBudget& budget,
                    Analysis& analysis) {
  return Analyzer(document, schema, stemmers, budget, analysis).Run();
}

std::vector<std::string> TermsOfWord(std::string_view word, const Field& field, const Schema& schema,
                                     Stemmers& stemmers, const std::string& language) {
  constexpr size_t kStemmedBytesMin = 4, kPhoneticBytesMin = 3;
  std::vector<std::string> terms = {WordTerm(word)};
  if (!field.no_stem && word.size() >= kStemmedBytesMin)
    if (const std::string_view stem = stemmers.Stem(word, language); stem != word) terms.push_back(StemTerm(stem));
  if (!field.phonetic.empty() && word.size() >= kPhoneticBytesMin)
    if (const std::string key = PhoneticKey(word); !key.empty()) terms.push_back(PhoneticTerm(key));
  if (const auto groups = schema.synonyms.find(word); groups != schema.synonyms.end())
    for (const std::string& group : groups->second) terms.push_back(SynonymTerm(group));
  return terms;
}

vectors::Space SpaceOf(const VectorOptions& options) {
  using vectors::Element;
  using vectors::Metric;
  const std::string& type = options.element_type;
  const Element element = type == "FLOAT64"    ? Element::kFloat64
                          : type == "FLOAT16"  ? Element::kFloat16
                          : type == "BFLOAT16" ? Element::kBfloat16
                          : type == "INT8"     ? Element::kInt8
                          : type == "UINT8"    ? Element::kUint8
                                               : Element::kFloat32;
  const Metric metric = options.metric == "L2"   ? Metric::kL2
                        : options.metric == "IP" ? Metric::kInnerProduct
                                                 : Metric::kCosine;
  return {element, metric, options.dimensions};
}

}  // namespace tessera::search
