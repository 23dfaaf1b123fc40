#include "server/search/engine/explain.h"

#include <algorithm>

#include "protocol/number.h"
#include "server/search/engine/expansion.h"

namespace tessera::search {
namespace {

class Explainer {
 public:
  Explainer(const Query& query, const Index& index) : query_(query), index_(index) {}

  std::string Run() {
    if (!query_.knn) {
      Write(query_.root, 0);
      return out_;
    }
    out_ = "VECTOR {";
    if (query_.root.kind != Kind::kAll) {
      out_ += '\n';
      Write(query_.root, 1);
      out_ += "} => {";
    }
    return out_ + "K=" + std::to_string(query_.knn->count) + " nearest vectors to" + VectorTail(*query_.knn) + "\n";
  }

 private:
  using Kind = QueryNode::Kind;

  // As Redis numbers the predicates.
  static int NumberOf(ShapeRelation relation) {
    constexpr ShapeRelation kOrder[] = {ShapeRelation::kContains, ShapeRelation::kWithin, ShapeRelation::kDisjoint,
                                        ShapeRelation::kIntersects};
    return static_cast<int>(std::ranges::find(kOrder, relation) - kOrder) + 1;
  }

  std::string NameOfField(uint16_t field) const { return "@" + index_.schema().fields[field].name; }

  std::string VectorTail(const VectorClause& clause) const {
    std::string text = " `$" + clause.parameter + "` in vector index associated with field " +
                       NameOfField(clause.field) + clause.given_options;
    if (clause.distance >= 0)
      text += ", yields distance as `" + query_.distance_names[static_cast<size_t>(clause.distance)] + "`";
    return text + "}";
  }

  std::string Scope(const QueryNode& node) const {
    if (node.text_fields.all()) return {};
    std::string names;
    for (const Field& field : index_.schema().fields)
      if (field.type == FieldType::kText && node.text_fields[field.text_ordinal])
        names += (names.empty() ? "" : "|") + field.name;
    return "@" + (names.empty() ? "NULL" : names) + ":";
  }

  std::string Word(const QueryNode& node, const std::string& indent) const {
    const std::vector<Expansion> terms = ExpandWord(node, query_.options, index_);
    if (terms.size() == 1) return node.text.empty() ? "\"\"" : node.text;
    std::string text = "UNION {\n";
    const std::string scope = Scope(node);
    for (const Expansion& term : terms) {
      if (!query_.options.budget->Fits(out_.size() + text.size())) break;
      text.append(indent)
          .append("  ")
          .append(scope)
          .append(term.term, term.term.starts_with('w') ? 1 : 0)
          .append(&term == terms.data() ? "\n" : "(expanded)\n");
    }
    return text + indent + "}";
  }

  // The whole text of a node without children, or the first line of one with children.
  std::string Head(const QueryNode& node, const std::string& indent, bool in_tag) const {
    const NumberRange& range = node.range;
    const Circle& circle = node.circle;
    switch (node.kind) {
      case Kind::kNothing:
        return "<empty>";
      case Kind::kAll:
        return "<WILDCARD>";
      case Kind::kTerm:
        return in_tag ? node.text : Word(node, indent);
      case Kind::kPrefix:
        return "PREFIX{" + node.text + "*}";
      case Kind::kSuffix:
        return "SUFFIX{*" + node.text + "}";
      case Kind::kInfix:
        return "INFIX{*" + node.text + "*}";
      case Kind::kWildcard:
        return "WILDCARD{" + node.text + "}";
      case Kind::kFuzzy:
        return "FUZZY{" + node.text + "}";
      case Kind::kPhrase:
        return "EXACT {";
      case Kind::kAnd:
        return "INTERSECT {";
      case Kind::kOr:
        return "UNION {";
      case Kind::kNot:
        return "NOT{";
      case Kind::kOptional:
        return "OPTIONAL{";
      case Kind::kTag:
        return "TAG:" + NameOfField(node.field) + " {";
      case Kind::kNumeric:
        return "NUMERIC {" + std::to_string(range.min) + (range.min_excluded ? " < " : " <= ") +
               NameOfField(node.field) + (range.max_excluded ? " < " : " <= ") + std::to_string(range.max) + "}";
      case Kind::kGeo:
        return "GEO " + NameOfField(node.field).substr(1) + ":{" + std::to_string(circle.longitude) + "," +
               std::to_string(circle.latitude) + " --> " + std::to_string(circle.radius) + " " + circle.unit + "}";
      case Kind::kMissing:
        return "ISMISSING{" + NameOfField(node.field).substr(1) + "}";
      case Kind::kShape:
        return "GEOSHAPE{" + std::to_string(NumberOf(node.relation)) + " " + node.text + "}";
      case Kind::kVectorRange:
        return "VECTOR {Vectors that are within " + protocol::DoubleText(node.vector.radius) + " distance radius from" +
               VectorTail(node.vector);
    }
    return {};
  }

  void Write(const QueryNode& node, size_t depth, bool in_tag = false) {
    if (!query_.options.budget->Fits(out_.size())) return;
    const std::string indent(2 * depth, ' ');
    out_ += indent + Scope(node) + Head(node, indent, in_tag);
    if (!node.children.empty()) {
      out_ += '\n';
      for (const QueryNode& child : node.children) Write(child, depth + 1, node.kind == Kind::kTag);
      out_ += indent + "}";
    }
    std::string attributes;
    if (node.weight != 1) attributes += " $weight: " + protocol::DoubleText(node.weight) + ";";
    if (node.slop >= 0) attributes += " $slop: " + std::to_string(node.slop) + ";";
    if (node.in_order || node.slop >= 0) attributes += node.in_order ? " $inorder: true;" : " $inorder: false;";
    out_ += attributes.empty() ? "\n" : " => {" + attributes + " }\n";
  }

  const Query& query_;
  const Index& index_;
  std::string out_;
};

}  // namespace

std::string ExplainQuery(const Query& query, const Index& index) {
  std::string text = Explainer(query, index).Run();
  query.options.budget->Take(text.size());
  return text;
}

}  // namespace tessera::search
