#include "server/search/json_document.h"

#include <forward_list>

#include "server/types/handlers.h"
#include "server/types/json/path.h"
#include "server/types/json/value.h"

namespace tessera::search {
namespace {

class JsonDocument final : public Document {
 public:
  explicit JsonDocument(const json::Value& value) : document_(value.Open()) {}

  std::vector<FieldValue> Values(std::string_view path) const override {
    std::vector<FieldValue> values;
    for (const json::View& match : Select(path)) values.push_back(Convert(match, 2));
    return values;
  }

  std::optional<std::string> Load(std::string_view path, int dialect) const override {
    const std::vector<json::View> matches = Select(path);
    if (matches.empty()) return std::nullopt;
    if (dialect < 3) return matches[0].kind() == json::Kind::kString ? matches[0].AsString() : matches[0].Text();
    std::string text;
    for (const json::View& match : matches) {
      text += text.empty() ? '[' : ',';
      match.AppendText(text);
    }
    return text + ']';
  }

  void LoadAll(int dialect, NamedValues& out) const override {
    const std::string text = document_.view().Text();
    out.emplace_back("$", dialect < 3 ? text : "[" + text + "]");
  }

 private:
  std::vector<json::View> Select(std::string_view text) const {
    std::string error;
    std::vector<json::View> matches;
    const std::optional<json::Path> path = json::Path::Compile(text, error);
    if (path && !path->Select(document_.view(), matches)) matches.clear();
    return matches;
  }

  // No field holds more than an array of arrays, so deeper levels are left out.
  FieldValue Convert(json::View view, int levels) const {
    using Kind = FieldValue::Kind;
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
    array.elements.reserve(view.size());
    for (const auto& member : view.members()) array.elements.push_back(Convert(member.value, levels - 1));
    return array;
  }

  const json::Document document_;
  mutable std::forward_list<std::string> strings_;
};

}  // namespace

std::unique_ptr<Document> JsonDocumentOf(store::EntryRef entry) {
  const json::Value* value = ValueIf<json::Value>(entry);
  return value == nullptr ? nullptr : std::make_unique<JsonDocument>(*value);
}

bool IsValidJsonPath(std::string_view path) {
  std::string error;
  return json::Path::Compile(path, error).has_value();
}

}  // namespace tessera::search
