#include "server/search/engine/analysis.h"

#include <algorithm>

#include <fmt/format.h>
#include "protocol/number.h"
#include "server/search/engine/chinese.h"
#include "server/search/engine/dictionary.h"
#include "server/search/engine/geo.h"
#include "server/search/engine/phonetic.h"
#include "server/search/engine/shape_terms.h"

namespace tessera::search {
namespace {

class Analyzer {
 public:
  Analyzer(const Document& document, const Schema& schema, ByteBudget& budget, Analysis& out)
      : document_(document), schema_(schema), budget_(budget), out_(out) {}

  std::string Run() {
    ReadAttributes();
    if (budget_.exceeded()) return "The language, score or payload is too expensive to read";
    for (const Field& field : schema_.fields) {
      if (field.no_index && !field.sortable) continue;
      const std::vector<FieldValue> values = document_.Values(field.path);
      if (values.empty() && field.index_missing) out_.terms.push_back(MissingTerm(schema_.IndexOf(field)));
      const bool valid = std::ranges::all_of(values, [&](const FieldValue& value) { return Add(field, value, true); });
      if (budget_.exceeded()) return TooExpensiveError(field);
      if (!valid) out_.invalid_field = schema_.IndexOf(field);
      if (!error_.empty()) return error_;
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
    out_.language = schema_.language;
    if (const auto language = Attribute(schema_.language_field); language && IsKnownLanguage(FoldCase(*language)))
      out_.language = FoldCase(*language);
    out_.score = protocol::ParseDouble(Attribute(schema_.score_field).value_or("")).value_or(schema_.score);
    out_.payload = Attribute(schema_.payload_field).value_or("");
  }

  bool Add(const Field& field, const FieldValue& value, bool outermost) {
    if (value.kind == Kind::kNull) return true;
    const bool is_vector = field.type == FieldType::kVector && value.kind == Kind::kArray &&
                           (value.elements.empty() || value.elements.front().kind == Kind::kNumber);
    if (value.kind == Kind::kArray && !is_vector)
      return outermost && std::all_of(value.elements.begin(), value.elements.end(),
                                      [&](const FieldValue& element) { return Add(field, element, false); });
    switch (field.type) {
      case FieldType::kText:
        if (value.kind == Kind::kString && !field.no_index) AddText(field, value.text);
        return value.kind == Kind::kString;
      case FieldType::kTag:
        if (value.kind != Kind::kString && value.kind != Kind::kBool) return false;
        if (!field.no_index) AddText(field, value.text);
        return true;
      case FieldType::kNumeric:
        return AddNumber(field, value);
      case FieldType::kGeo:
        return AddPoint(field, value);
      case FieldType::kVector:
        return AddVector(field, value);
      case FieldType::kGeoShape:
        return value.kind == Kind::kString && AddShape(field, value.text);
    }
    return false;
  }

  void AddTerm(std::string term) {
    if (budget_.Take(kBudgetBytesPerTerm + term.size())) out_.terms.push_back(std::move(term));
  }

  void AddText(const Field& field, std::string_view text) { out_.texts.push_back({schema_.IndexOf(field), text}); }

  bool AddNumber(const Field& field, const FieldValue& value) {
    std::optional<double> number;
    if (value.kind == Kind::kNumber) number = value.number;
    if (schema_.on == DocumentType::kHash) number = protocol::ParseDouble(value.text);
    if (number) out_.numbers.push_back({.value = *number, .field = schema_.IndexOf(field)});
    if (!number && schema_.on == DocumentType::kHash)
      error_ = fmt::format("Invalid numeric value: '{}'", value.text.substr(0, 100));
    return number.has_value();
  }

  bool AddPoint(const Field& field, const FieldValue& value) {
    const auto point = ParseGeoPoint(value.text);
    if (point) out_.numbers.push_back({point->latitude, point->longitude, schema_.IndexOf(field)});
    if (!point) error_ = "Invalid geo string";
    return point.has_value();
  }

  bool AddShape(const Field& field, std::string_view text) {
    Shape shape;
    if (const std::string error = ParseShape(text, field.spherical, shape); !error.empty())
      error_ = "Error indexing geoshape: " + error;
    else
      AddTerm(ShapeTerm(schema_.IndexOf(field), shape));
    return error_.empty();
  }

  bool AddVector(const Field& field, const FieldValue& value) {
    std::string bytes;
    if (schema_.on == DocumentType::kHash) {
      bytes = value.text;
      if (bytes.size() != field.vector.bytes())
        error_ = fmt::format("Could not add vector with blob size {} (expected size {})", bytes.size(),
                             field.vector.bytes());
    } else if (value.elements.size() != field.vector.dimensions) {
      error_ =
          fmt::format("Invalid vector length. Expected {}, got {}", field.vector.dimensions, value.elements.size());
    } else {
      std::vector<double> numbers;
      for (const FieldValue& element : value.elements) {
        if (element.kind != Kind::kNumber) return false;
        numbers.push_back(element.number);
      }
      bytes = InputSpaceOf(field.vector).FromNumbers(numbers);
    }
    if (bytes.size() != field.vector.bytes() || !budget_.Take(bytes.size())) return false;
    out_.vectors.push_back({schema_.IndexOf(field), Quantize(std::move(bytes), field.vector)});
    return true;
  }

  const Document& document_;
  const Schema& schema_;
  ByteBudget& budget_;
  Analysis& out_;
  std::string error_;  // a more exact reason for an invalid value
};

}  // namespace

std::string Analyze(const Document& document, const Schema& schema, ByteBudget& budget, Analysis& analysis) {
  return Analyzer(document, schema, budget, analysis).Run();
}

std::string TooExpensiveError(const Field& field) { return "The field `" + field.name + "` is too expensive to index"; }

void VisitTermsOfWord(std::string_view word, const Field& field, const Schema& schema, const std::string& language,
                      const TermVisitor& visit) {
  visit(WordTerm(word));
  if (!field.no_stem && word.size() >= schema.word_rules.stemmed_bytes_min)
    if (const std::string_view stem = Stem(word, language); stem != word) visit(StemTerm(stem));
  if (!field.no_stem && language == kChinese)
    for (const std::string& part : PartsOfChineseWord(word)) visit(StemTerm(part));
  if (!field.phonetic.empty() && word.size() >= schema.word_rules.phonetic_bytes_min)
    if (const std::string key = PhoneticKey(word); !key.empty()) visit(PhoneticTerm(key));
  if (const auto groups = schema.synonyms.find(word); groups != schema.synonyms.end())
    for (const std::string& group : groups->second) visit(SynonymTerm(group));
}

}  // namespace tessera::search
