#include "server/search/indexes/json_document.h"

#include <forward_list>

#include "server/search/engine/text.h"
#include "server/types/handlers.h"
#include "server/types/json/limits.h"
#include "server/types/json/path.h"
#include "server/types/json/value.h"

namespace tessera::search {
namespace {

// In a schema, Redis reads $rank as $.rank.
std::optional<json::Path> CompileFieldPath(std::string_view text) {
  std::string error;
  if (text.size() < 2 || text[0] != '$' || !IsWordByte(text[1])) return json::Path::Compile(text, error);
  return json::Path::Compile(std::string("$.").append(text.substr(1)), error);
}

class JsonDocument final : public Document {
 public:
  JsonDocument(const json::Value& value, ByteBudget& budget)
      : document_(value.Open()),
        budget_(budget),
        path_work_(json::PathBudget(document_.view().text_bytes())),
        work_left_(kFullPathsMax * path_work_) {}

  std::vector<FieldValue> Values(std::string_view path) const override {
    std::vector<FieldValue> values;
    for (const json::View& match : Select(path)) {
      values.push_back(Convert(match, 2));
      if (budget_.exceeded()) return {};
    }
    return values;
  }

  std::optional<std::string> Load(std::string_view path, int dialect) const override {
    const std::vector<json::View> matches = Select(path);
    if (matches.empty()) return std::nullopt;
    for (const json::View& match : std::span(matches).first(dialect < 3 ? 1 : matches.size()))
      if (!budget_.Take(match.text_bytes() + 1)) return std::nullopt;
    if (dialect < 3) return matches[0].kind() == json::Kind::kString ? matches[0].AsString() : matches[0].Text();
    std::string text;
    for (const json::View& match : matches) {
      text += text.empty() ? '[' : ',';
      match.AppendText(text);
    }
    return text + ']';
  }

  void LoadAll(int dialect, NamedValues& out) const override {
    if (!budget_.Take(sizeof(NamedValues::value_type) + document_.view().text_bytes())) return;
    const std::string text = document_.view().Text();
    out.emplace_back("$", dialect < 3 ? text : "[" + text + "]");
  }

 private:
  // All paths together may cause as much work as so many paths at their limit.
  static constexpr uint64_t kFullPathsMax = 32;

  std::vector<json::View> Select(std::string_view text) const {
    if (budget_.exceeded()) return {};
    std::vector<json::View> matches;
    const std::optional<json::Path> path = CompileFieldPath(text);
    if (!path) return {};
    const ByteBudget::Scope scope(budget_);
    work_left_ -= std::min<uint64_t>(work_left_, text.size());
    const uint64_t granted = std::min(work_left_, path_work_);
    uint64_t work = granted;
    if (!path->Select(document_.view(), matches, nullptr, work, budget_)) {
      budget_.Fail(json::kPathTooExpensive);
      return {};
    }
    work_left_ -= granted - work;
    return matches;
  }

  // No field holds more than an array of arrays, so deeper levels are left out.
  FieldValue Convert(json::View view, int levels) const {
    using Kind = FieldValue::Kind;
    if (!budget_.Take(sizeof(FieldValue) + (view.has_members() ? 0 : view.text_bytes()))) return {};
    switch (view.kind()) {
      case json::Kind::kNull:
        return {.kind = Kind::kNull};
      case json::Kind::kBool:
        return {.kind = Kind::kBool, .text = view.AsBool() ? "true" : "false"};
      case json::Kind::kInteger:
      case json::Kind::kDouble:
        return {.kind = Kind::kNumber, .number = view.AsDouble()};
      case json::Kind::kString:
        return {.text = strings_.emplace_front(view.AsString())};
      case json::Kind::kObject:
        return {.kind = Kind::kObject};
      case json::Kind::kArray:
        break;
    }
    FieldValue array{.kind = Kind::kArray};
    if (levels == 0) return array;
    if (!budget_.Fits(view.size() * sizeof(FieldValue))) return array;
    array.elements.reserve(view.size());
    for (const auto& member : view.members()) array.elements.push_back(Convert(member.value, levels - 1));
    return array;
  }

  const json::Document document_;
  ByteBudget& budget_;
  const uint64_t path_work_;
  mutable uint64_t work_left_;
  mutable std::forward_list<std::string> strings_;
};

}  // namespace

std::unique_ptr<Document> JsonDocumentOf(store::EntryRef entry, ByteBudget& budget) {
  const json::Value* value = ValueIf<json::Value>(entry);
  return value == nullptr ? nullptr : std::make_unique<JsonDocument>(*value, budget);
}

bool IsValidJsonPath(std::string_view path) { return CompileFieldPath(path).has_value(); }

}  // namespace tessera::search
