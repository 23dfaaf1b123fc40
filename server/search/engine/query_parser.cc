// The query language. From dialect 2 on:
//
//   query        = union ["=>" "[" KNN count @field $vector options "]" [attributes]]
//   union        = intersection ("|" intersection)*
//   intersection = factor+
//   factor       = ("-" factor | "~" factor | @field condition | atom) [attributes]
//   condition    = ":" "{" tag ("|" tag)* "}" | ":" "[" values "]" | comparison number | ("|" field)* ":" factor
//   atom         = "(" union ")" | "*" | word | word* | *word | *word* | %word% | "phrase" | w'pattern' | $parameter
//                | ismissing(@field)
//   attributes   = "=>" "{" ($name ":" value ";")* "}"
//
// In dialect 1, adjacent words form one factor, "|" binds more tightly than an intersection of other factors, and there
// are no parameters, comparisons or vectors. Dialects 3 and 4 differ from 2 only in their replies.
#include <algorithm>
#include <cmath>

#include "protocol/args.h"
#include "protocol/number.h"
#include "server/search/engine/chinese.h"
#include "server/search/engine/geo.h"
#include "server/search/engine/query.h"
#include "server/search/engine/query_scanner.h"
#include "server/search/engine/text.h"

namespace tessera::search {
namespace {

using NodeKind = QueryNode::Kind;
// A stop word leaves no node.
using MaybeNode = std::optional<QueryNode>;

QueryNode Wrap(NodeKind kind, QueryNode child) {
  QueryNode node{.kind = kind};
  node.children.push_back(std::move(child));
  return node;
}

// Adds a child, or its children if it is the same operation without attributes.
void Adopt(QueryNode& parent, MaybeNode child) {
  if (!child) return;
  if (child->kind != parent.kind || child->weight != 1 || child->slop >= 0 || child->in_order ||
      child->text_fields != parent.text_fields)
    return parent.children.push_back(std::move(*child));
  std::move(child->children.begin(), child->children.end(), std::back_inserter(parent.children));
}

MaybeNode Collapse(QueryNode node) {
  if (node.children.empty()) return std::nullopt;
  if (node.children.size() == 1) return std::move(node.children.front());
  return node;
}

bool ReadBound(std::string_view text, double& bound, bool& excluded) {
  excluded = text.starts_with('(');
  const auto number = protocol::ParseDouble(text.substr(excluded ? 1 : 0));
  bound = number.value_or(0);
  return number.has_value();
}

// Makes `node` a numeric range or a circle, by the number of values.
std::string ReadRange(Arguments values, QueryNode& node) {
  if (values.size() == 4) {
    const auto longitude = protocol::ParseDouble(values[0]), latitude = protocol::ParseDouble(values[1]);
    const auto radius = protocol::ParseDouble(values[2]);
    if (!longitude || !latitude || !GeoPoint{*longitude, *latitude}.valid()) return "Invalid GeoFilter lat/lon";
    if (!radius || *radius <= 0) return "Invalid GeoFilter radius";
    if (MetersPerUnit(values[3]) == 0) return "Invalid GeoFilter unit";
    node.kind = NodeKind::kGeo;
    node.circle = {*longitude, *latitude, *radius, FoldCase(values[3]), *radius * MetersPerUnit(values[3])};
    return {};
  }
  node.kind = NodeKind::kNumeric;
  if (!ReadBound(values.front(), node.range.min, node.range.min_excluded))
    return "Syntax error: bad lower range: " + std::string(values.front());
  if (!ReadBound(values.back(), node.range.max, node.range.max_excluded))
    return "Syntax error: bad upper range: " + std::string(values.back());
  return {};
}

void SetPhonetic(QueryNode& node, bool phonetic) {
  if (node.phonetic) return;  // and so have its children
  node.phonetic = phonetic;
  for (QueryNode& child : node.children) SetPhonetic(child, phonetic);
}

class QueryParser {
 public:
  QueryParser(std::string_view text, const Schema& schema, Query& query)
      : in_(text, query.options),
        schema_(schema),
        query_(query),
        language_(query.options.language.empty() ? schema.language : query.options.language),
        modern_(query.options.dialect > 1) {}

  std::string Run() {
    if (query_.options.in_fields) {
      scope_.reset();
      for (const std::string& name : *query_.options.in_fields)
        if (const Field* field = schema_.Find(name); field != nullptr && field->type == FieldType::kText)
          scope_.set(field->text_ordinal);
    }
    in_.SkipSeparators();
    if (in_.AtEnd()) return {};
    if (TrimSpaces(in_.rest()) == "*") {
      query_.root.kind = NodeKind::kAll;
      return {};
    }
    query_.root = Expression().value_or(QueryNode());
    if (modern_ && in_.Take("=>")) Knn();
    in_.SkipSeparators();
    if (!in_.AtEnd()) in_.FailHere();
    return in_.error();
  }

 private:
  // They bound the stack and the memory that a query takes.
  static constexpr int kDepthMax = 256;
  static constexpr size_t kNodesMax = 100'000, kDistancesMax = 256, kPatternBytesMax = 4096;

  bool AtFactor() {
    in_.SkipSeparators();
    return !in_.AtEnd() && in_.Peek() != ')' && in_.Peek() != '|' && !in_.rest().starts_with("=>");
  }

  bool TakeBar() {
    in_.SkipSeparators();
    return in_.Take("|");
  }

  // Matching takes the length of such a pattern times that of a word.
  QueryNode CheckedPattern(QueryNode node) {
    if ((node.kind == NodeKind::kWildcard || node.kind == NodeKind::kInfix) && node.text.size() > kPatternBytesMax)
      in_.Fail("A wildcard or infix pattern is limited to 4096 bytes");
    return node;
  }

  void CountNode() {
    if (++nodes_ > kNodesMax) in_.Fail("The query has too many terms");
    in_.Hold(sizeof(QueryNode));
  }

  MaybeNode Expression() { return modern_ ? Union() : Intersection(); }

  MaybeNode Union() {
    QueryNode node{.kind = NodeKind::kOr, .text_fields = scope_};
    do {
      Adopt(node, modern_ ? Intersection() : Factor());
    } while (TakeBar());
    return Collapse(std::move(node));
  }

  MaybeNode Intersection() {
    QueryNode node{.kind = NodeKind::kAnd, .text_fields = scope_};
    do {
      Adopt(node, modern_ ? Factor() : Union());
    } while (AtFactor());
    return Collapse(std::move(node));
  }

  MaybeNode Factor() {
    if (depth_ == kDepthMax) in_.Fail("The query is nested too deeply");
    if (!AtFactor()) {
      in_.FailHere();
      return std::nullopt;
    }
    ++depth_;
    MaybeNode node;
    if (const bool negated = in_.Take("-"); negated || in_.Take("~")) {
      node = Factor();
      if (node) node = Wrap(negated ? NodeKind::kNot : NodeKind::kOptional, std::move(*node));
    } else if (in_.Take("@")) {
      node = FieldCondition();
    } else {
      node = !modern_ && in_.AtWord() ? AdjacentWords() : Atom();
    }
    --depth_;
    CountNode();
    QueryNode ignored;
    while (TakeAttributesStart()) Attributes(node ? *node : ignored);
    return node;
  }

  MaybeNode AdjacentWords() {
    QueryNode node{.kind = NodeKind::kAnd, .text_fields = scope_};
    do {
      Adopt(node, Atom());
      CountNode();
      in_.SkipSeparators();
    } while (in_.AtWord());
    return Collapse(std::move(node));
  }

  QueryNode WordNode(NodeKind kind, std::string_view word, size_t offset) const {
    return {.kind = kind,
            .text = language_ == kChinese ? SimplifyChinese(FoldCase(word)) : FoldCase(word),
            .offset = offset,
            .text_fields = scope_};
  }

  bool IsStopWord(std::string_view word) const { return !query_.options.no_stop_words && schema_.IsStopWord(word); }

  MaybeNode Atom() {
    const size_t start = in_.offset();
    if (in_.Take("(")) {
      MaybeNode node = Expression();
      in_.Expect(")");
      return node;
    }
    if (in_.Peek() == '%') return Fuzzy();
    if (const auto pattern = WildcardPattern()) return CheckedPattern(WordNode(NodeKind::kWildcard, *pattern, start));
    if (modern_ && in_.TakeKeyword("ismissing")) {
      in_.SkipSpaces();
      if (in_.Take("(")) return Missing();
      in_.Rewind(start);
    }
    const bool open_start = in_.Take("*");
    if (in_.AtQuote()) {
      const std::string_view text = in_.Quoted();
      const NodeKind kind = AffixKind(open_start, in_.Take("*"));
      return kind == NodeKind::kTerm ? Phrase(text, start) : CheckedPattern(WordNode(kind, Unescape(text), start));
    }
    if (!in_.AtWord() && in_.Peek() != '$') {
      if (!open_start || !modern_ || in_field_) in_.FailHere();
      return QueryNode{.kind = NodeKind::kAll};
    }
    const std::string word = in_.WordOrParameter();
    QueryNode node = WordNode(AffixKind(open_start, in_.Take("*")), word, start);
    if (node.kind != NodeKind::kTerm) return CheckedPattern(std::move(node));
    if (word.empty()) RequireEmptyText();
    if (language_ == kChinese && std::ranges::any_of(word, [](char c) { return (c & 0x80) != 0; }))
      return ChineseWords(word, start);
    return IsStopWord(node.text) ? std::nullopt : MaybeNode(std::move(node));
  }

  static NodeKind AffixKind(bool open_start, bool open_end) {
    if (open_start) return open_end ? NodeKind::kInfix : NodeKind::kSuffix;
    return open_end ? NodeKind::kPrefix : NodeKind::kTerm;
  }

  std::optional<std::string> WildcardPattern() {
    const size_t start = in_.offset();
    if (!in_.Take("w") || !modern_ || !in_.AtQuote()) {
      in_.Rewind(start);
      return std::nullopt;
    }
    const std::string_view pattern = in_.Quoted();
    if (!pattern.starts_with('$')) return std::string(pattern);
    QueryScanner name(pattern.substr(1), query_.options);
    std::string value = name.Parameter();
    if (!name.ok()) in_.Fail(name.error());
    return value;
  }

  void RequireEmpty(bool indexed) {
    if (!indexed) in_.Fail("Use `INDEXEMPTY` in field creation in order to index and query for empty strings");
  }

  void RequireEmptyText() {
    RequireEmpty(!in_field_ || std::any_of(schema_.fields.begin(), schema_.fields.end(), [this](const Field& field) {
      return field.type == FieldType::kText && field.index_empty && scope_[field.text_ordinal];
    }));
  }

  MaybeNode Phrase(std::string_view text, size_t start) {
    if (text.empty()) {
      RequireEmptyText();
      return WordNode(NodeKind::kTerm, "", start);
    }
    QueryNode phrase = PhraseOf(text, start + 1);
    return modern_ && !phrase.children.empty() ? std::move(phrase) : Collapse(std::move(phrase));
  }

  // An ideograph that is left over between words must stand alone in the document too. Inside words it is too common.
  MaybeNode ChineseWords(std::string_view text, size_t start) {
    const auto ideographs = [](std::string_view word) { return std::ranges::count_if(DecodeUtf8(word), IsIdeograph); };
    const bool several = ideographs(text) > 1;
    QueryNode words = PhraseOf(text, start);
    words.kind = NodeKind::kAnd;
    for (QueryNode& word : words.children) word.verbatim = several && ideographs(word.text) == 1;
    return Collapse(std::move(words));
  }

  QueryNode PhraseOf(std::string_view text, size_t start) {
    QueryNode phrase{.kind = NodeKind::kPhrase, .text_fields = scope_};
    for (Tokenizer words(text, language_); in_.ok() && words.Next(); CountNode()) {
      if (IsStopWord(words.word())) continue;
      phrase.children.push_back(WordNode(NodeKind::kTerm, words.word(), start + words.begin()));
      phrase.children.back().verbatim = true;
    }
    return phrase;
  }

  MaybeNode Fuzzy() {
    int edits = 0;
    while (edits < kEditsMax && in_.Take("%")) ++edits;
    const size_t start = in_.offset();
    QueryNode node = WordNode(NodeKind::kFuzzy, in_.WordOrParameter(), start);
    if (node.text.empty()) in_.FailHere();
    node.edits = edits;
    while (edits-- > 0) in_.Expect("%");
    return node;
  }

  // Dialect 1 accepts an unknown field or one of another type; nothing matches it.
  const Field* Resolve(const std::string& name, size_t offset, std::optional<FieldType> type) {
    const Field* field = schema_.Find(name);
    if (field != nullptr && (!type || field->type == *type)) return field->no_index ? nullptr : field;
    if (modern_)
      in_.Fail((field == nullptr ? "Unknown field" : "Expected a " + std::string(NameOf(*type)) + " field") +
               " at offset " + std::to_string(offset) + " near " + name);
    return nullptr;
  }

  const Field* NamedField(std::optional<FieldType> type) {
    in_.Expect("@");
    const size_t start = in_.offset() - 1;
    return Resolve(in_.Word(), start, type);
  }

  QueryNode OfField(QueryNode node, const Field* field) const {
    if (field == nullptr) return {};
    node.field = node.vector.field = schema_.IndexOf(*field);
    return node;
  }

  MaybeNode Missing() {
    const Field* field = NamedField(std::nullopt);
    in_.Expect(")");
    if (field != nullptr && !field->index_missing)
      in_.Fail("'ismissing' requires field '" + field->name + "' to be defined with 'INDEXMISSING'");
    return OfField({.kind = NodeKind::kMissing}, field);
  }

  // LangChain writes @metadata.kind:{a} without escaping the dot, so a field's exact name needs no escapes.
  std::string ConditionField() {
    constexpr size_t kNameBytesMax = 256;
    const std::string_view ahead = in_.rest().substr(0, kNameBytesMax), name = ahead.substr(0, ahead.find(':'));
    const bool exact = name.size() < ahead.size() && schema_.Find(name) != nullptr;
    return exact && in_.Take(name) ? std::string(name) : in_.Word();
  }

  MaybeNode FieldCondition() {
    const size_t start = in_.offset() - 1;
    if (modern_ && in_field_) in_.FailHere();
    std::vector<std::string> names;
    do {
      in_.SkipSpaces();
      if (!in_.AtWord()) in_.FailHere();
      names.push_back(ConditionField());
      in_.SkipSpaces();
    } while (in_.Take("|"));
    const bool single = names.size() == 1;
    if (single && modern_ && in_.Peek() != ':') return Comparison(names[0], start);
    in_.Expect(":");
    in_.SkipSpaces();
    if (single && in_.Take("{")) return Tags(Resolve(names[0], start, FieldType::kTag));
    if (single && in_.Take("[")) return Brackets(names[0], start);

    const TextFields outer = scope_;
    const bool was_in_field = std::exchange(in_field_, true);
    TextFields named;
    for (const std::string& name : names)
      if (const Field* field = schema_.Find(name); field != nullptr && field->type == FieldType::kText)
        named.set(field->text_ordinal);
    scope_ &= named;
    QueryNode node{.kind = NodeKind::kOr, .text_fields = scope_};
    do {
      Adopt(node, Factor());
    } while (!modern_ && TakeBarBeforeText());
    for (const std::string& name : names) Resolve(name, start, FieldType::kText);
    scope_ = outer;
    in_field_ = was_in_field;
    return Collapse(std::move(node));
  }

  bool TakeBarBeforeText() {
    const size_t start = in_.offset();
    if (TakeBar() && AtFactor() && in_.Peek() != '@' && in_.Peek() != '(') return true;
    in_.Rewind(start);
    return false;
  }

  MaybeNode Comparison(const std::string& name, size_t start) {
    const bool unequal = in_.Take("!=");
    const bool equal = unequal || in_.Take("==");
    const bool above = !equal && in_.Take(">"), below = !equal && !above && in_.Take("<");
    if (!equal && !above && !below) in_.FailHere();
    const std::string excluded = equal || in_.Take("=") ? "" : "(";
    const std::string value = excluded + in_.Number();
    const std::string_view bounds[] = {below ? std::string_view("-inf") : value,
                                       above ? std::string_view("inf") : value};
    QueryNode node;
    in_.Fail(ReadRange(bounds, node));
    node = OfField(std::move(node), Resolve(name, start, FieldType::kNumeric));
    return unequal ? Wrap(NodeKind::kNot, std::move(node)) : std::move(node);
  }

  MaybeNode Brackets(const std::string& name, size_t start) {
    if (modern_ && in_.TakeKeyword("VECTOR_RANGE")) return VectorRange(Resolve(name, start, FieldType::kVector));
    for (size_t i = 0; modern_ && i < std::size(kShapeRelationNames); ++i)
      if (in_.TakeKeyword(kShapeRelationNames[i]))
        return ShapeCondition(static_cast<ShapeRelation>(i), Resolve(name, start, FieldType::kGeoShape));
    std::vector<std::string> values;
    for (in_.SkipSpaces(); in_.ok() && in_.Peek() != ']' && values.size() < 4; in_.SkipSpaces())
      values.push_back(values.size() < 3 ? in_.Number() : in_.Value());
    const bool single = modern_ && values.size() == 1 && !values[0].starts_with('(');
    if (!single && values.size() != 2 && values.size() != 4) in_.FailHere();
    in_.Expect("]");
    if (!in_.ok()) return std::nullopt;
    QueryNode node;
    in_.Fail(ReadRange(std::vector<std::string_view>(values.begin(), values.end()), node));
    const FieldType type = values.size() == 4 ? FieldType::kGeo : FieldType::kNumeric;
    return OfField(std::move(node), Resolve(name, start, type));
  }

  MaybeNode ShapeCondition(ShapeRelation relation, const Field* field) {
    in_.Expect("$");
    const std::string text = in_.Parameter();
    in_.Expect("]");
    if (!in_.ok() || field == nullptr) return QueryNode();
    const auto shape = std::make_shared<Shape>();
    if (const std::string error = ParseShape(text, field->spherical, *shape); !error.empty())
      in_.Fail("Error querying geoshape index: " + error);
    shape_points_ += shape->points();
    if (shape_points_ > kShapePointsMax) in_.Fail("The shapes of a query are limited to 10000 points");
    return OfField({.kind = NodeKind::kShape, .text = text, .relation = relation, .shape = shape}, field);
  }

  MaybeNode Tags(const Field* field) {
    QueryNode node{.kind = NodeKind::kTag};
    do {
      QueryNode tag = CheckedPattern(Tag());
      if (field != nullptr && tag.text.empty()) RequireEmpty(field->index_empty);
      if (field != nullptr && !field->case_sensitive) tag.text = FoldCase(tag.text);
      node.children.push_back(std::move(tag));
      CountNode();
      in_.SkipSpaces();
    } while (in_.Take("|"));
    in_.Expect("}");
    return OfField(std::move(node), field);
  }

  QueryNode Tag() {
    in_.SkipSpaces();
    if (auto pattern = WildcardPattern()) return {.kind = NodeKind::kWildcard, .text = std::move(*pattern)};
    const bool open_start = in_.Take("*");
    const bool apostrophes = !modern_ && in_.Peek() == '\'';  // dialect 1 skips them
    std::string text = in_.AtQuote() ? Unescape(in_.Quoted()) : TagWords();
    if (apostrophes && text.size() > 2 && text.ends_with('\'')) text = text.substr(1, text.size() - 2);
    return {.kind = AffixKind(open_start, in_.Take("*")), .text = std::move(text)};
  }

  // Words and parameters are joined by one space. Unlike in Redis, most punctuation needs no escape.
  std::string TagWords() {
    constexpr std::string_view kEnds = "*|{}";
    const auto goes_on = [&] { return !in_.AtEnd() && kEnds.find(in_.Peek()) == std::string_view::npos; };
    if (!goes_on()) in_.FailHere();
    std::string text;
    for (; goes_on(); in_.SkipSpaces()) {
      if (!text.empty()) text += ' ';
      if ((modern_ || text.empty()) && in_.Take("$")) {
        text += Unescape(in_.Parameter());
        continue;
      }
      while (goes_on() && !IsSpace(in_.Peek()) && (in_.AtWord() || !in_.Take("\\")))
        text += in_.AtWord() ? in_.Word() : std::string(in_.Until(" \t\r\n\v\f*|{}\\"));
    }
    return text;
  }

  void VectorArgument(const Field* field, VectorClause& clause) {
    in_.Expect("$");
    clause.blob = in_.Parameter();
    clause.parameter = in_.last_parameter();
    if (field == nullptr) return;
    clause.field = schema_.IndexOf(*field);
    clause.ef_runtime = field->vector.ef_runtime;
    clause.epsilon = field->vector.epsilon;
    if (clause.blob.size() != field->vector.bytes())
      in_.Fail("Error parsing vector similarity query: query vector blob size (" + std::to_string(clause.blob.size()) +
               ") does not match index's expected size (" + std::to_string(field->vector.bytes()) + ").");
    else
      clause.blob = Quantize(std::move(clause.blob), field->vector);
  }

  MaybeNode VectorRange(const Field* field) {
    QueryNode node{.kind = NodeKind::kVectorRange};
    const std::string radius = in_.Number();
    node.vector.radius = protocol::ParseDouble(radius).value_or(-1);
    if (node.vector.radius < 0)
      in_.Fail("Error parsing vector similarity query: negative radius (" + radius + ") given in a range query");
    VectorArgument(field, node.vector);
    in_.Expect("]");
    return OfField(std::move(node), field);
  }

  void Knn() {
    in_.Expect("[");
    if (!in_.TakeKeyword("KNN")) in_.FailHere();
    QueryNode node{.kind = NodeKind::kVectorRange};
    const std::string k = in_.Number();
    const auto count = protocol::ParseUint64(k);
    if (!count || *count > INT64_MAX) in_.Fail("Syntax error: Invalid numeric value (" + k + ") for K");
    node.vector.count = count.value_or(0);
    const Field* field = NamedField(FieldType::kVector);
    VectorArgument(field, node.vector);
    for (in_.SkipSpaces(); in_.AtWord(); in_.SkipSpaces()) {
      const std::string name = in_.Word();
      VectorAttribute(FoldCase(name) == "as" ? "yield_distance_as" : name, in_.Value(), node.vector);
    }
    in_.Expect("]");
    while (TakeAttributesStart()) Attributes(node);
    if (!in_.ok() || field == nullptr) return;
    if (node.vector.distance < 0) YieldDistance("__" + field->name + "_score", node.vector);
    query_.knn = std::move(node.vector);
  }

  void YieldDistance(const std::string& name, VectorClause& clause) {
    if (clause.distance >= 0) return in_.Fail("The distance field was specified twice: " + name);
    if (query_.distance_names.size() == kDistancesMax) return in_.Fail("The query yields too many distances");
    if (schema_.Find(name) != nullptr) return in_.Fail("Property `" + name + "` already exists in schema");
    if (std::ranges::count(query_.distance_names, name) != 0)
      return in_.Fail("Property `" + name + "` specified more than once");
    clause.distance = static_cast<int>(query_.distance_names.size());
    query_.distance_names.push_back(name);
  }

  void VectorAttribute(const std::string& given_name, const std::string& value, VectorClause& clause) {
    const std::string name = FoldCase(given_name);
    const double number = protocol::ParseDouble(value).value_or(0);
    bool valid = number > 0;
    if (name == "yield_distance_as") return YieldDistance(value, clause);
    clause.given_options += ", " + given_name + " = " + value;
    if (name == "ef_runtime" || name == "search_window_size") {
      clause.ef_runtime = static_cast<uint32_t>(std::clamp(number, 1.0, 1e9));
    } else if (name == "epsilon") {
      clause.epsilon = number;
    } else if (name == "hybrid_policy") {
      const std::string policy = FoldCase(value);
      clause.policy = policy == "adhoc_bf" ? VectorClause::Policy::kExact : VectorClause::Policy::kGraph;
      if (policy == "adhoc_bf" || policy == "batches") return;
      return in_.Fail("Error parsing vector similarity parameters: invalid hybrid policy was given");
    } else if (name == "shard_k_ratio") {  // permits a shard to return fewer neighbours, which none does here
      valid = valid && number <= 1;
    } else if (name == "use_search_history") {  // the graph search always remembers where it has been
      valid = FoldCase(value) == "on" || FoldCase(value) == "off" || FoldCase(value) == "auto";
    } else if (name != "batch_size" && name != "search_buffer_capacity") {  // it has no batches, and one buffer
      return in_.Fail("Error parsing vector similarity parameters: Invalid option " + name);
    }
    if (!valid) in_.Fail("Error parsing vector similarity parameters: Invalid value was given for " + name);
  }

  bool TakeAttributesStart() {
    in_.SkipSeparators();
    const size_t start = in_.offset();
    if (in_.Take("=>")) {
      in_.SkipSpaces();
      if (in_.Take("{")) return true;
    }
    in_.Rewind(start);
    return false;
  }

  void Attributes(QueryNode& node) {
    for (in_.SkipSpaces(); in_.Take("$"); in_.SkipSpaces()) {
      const std::string name = FoldCase(in_.Word());
      in_.Expect(":");
      Attribute(name, in_.Value(), node);
      in_.SkipSpaces();
      if (!in_.Take(";")) break;
    }
    in_.Expect("}");
  }

  void Attribute(const std::string& name, const std::string& value, QueryNode& node) {
    const std::string word = FoldCase(value);
    const bool yes = word == "true" || word == "1";
    bool valid = yes || word == "false" || word == "0";
    if (name == "weight") {
      node.weight = protocol::ParseDouble(value).value_or(-1);
      valid = node.weight >= 0 && std::isfinite(node.weight);
    } else if (name == "slop") {
      const int64_t slop = protocol::ParseInt64(value).value_or(-2);
      node.slop = static_cast<int>(std::clamp<int64_t>(slop, -1, INT32_MAX));
      valid = slop >= -1;
    } else if (name == "inorder") {
      node.in_order = yes;
    } else if (name == "phonetic") {
      SetPhonetic(node, yes);
      const auto is_phonetic = [&node](const Field& field) {
        return !field.phonetic.empty() && node.text_fields[field.text_ordinal];
      };
      if (yes && std::ranges::none_of(schema_.fields, is_phonetic)) in_.Fail("field does not support phonetics");
    } else {
      return node.kind == NodeKind::kVectorRange ? VectorAttribute(name, value, node.vector)
                                                 : in_.Fail("Invalid attribute " + name);
    }
    if (!valid) in_.Fail("Invalid value (" + value + ") for `" + name + "`");
  }

  QueryScanner in_;
  const Schema& schema_;
  Query& query_;
  const std::string_view language_;
  const bool modern_;  // dialect 2 or later
  TextFields scope_ = TextFields().set();
  bool in_field_ = false;
  int depth_ = 0;
  size_t nodes_ = 0, shape_points_ = 0;
};

}  // namespace

std::string ParseQuery(std::string_view text, const Schema& schema, Query& query) {
  query.root = {};
  query.knn.reset();
  query.distance_names.clear();
  if (query.options.budget->exceeded()) return std::string(query.options.budget->error());
  return QueryParser(text, schema, query).Run();
}

std::string AddRangeFilter(std::string_view field_name, Arguments values, const Schema& schema, Query& query) {
  if (!query.options.budget->Take(sizeof(QueryNode), kRequestCopies)) return std::string(query.options.budget->error());
  QueryNode filter;
  if (std::string error = ReadRange(values, filter); !error.empty()) return error;
  const FieldType type = filter.kind == NodeKind::kGeo ? FieldType::kGeo : FieldType::kNumeric;
  const Field* field = schema.Find(field_name);
  if (field == nullptr || field->type != type)
    return "Unknown " + std::string(NameOf(type)) + " field `" + std::string(field_name) + "`";
  filter.field = schema.IndexOf(*field);
  if (field->no_index) filter = {};
  if (query.root.kind != NodeKind::kAnd) query.root = Wrap(NodeKind::kAnd, std::move(query.root));
  query.root.children.push_back(std::move(filter));
  return {};
}

}  // namespace tessera::search
