#include "server/types/json/load.h"

#include <cmath>

#include "server/types/json/cbor.h"
#include "server/types/json/parser.h"
#include "server/types/json/text.h"
#include "server/types/json/value.h"

namespace tessera::json {
namespace {

bool AppendTree(ModulePayload& payload, size_t depth, std::string& out) {
  enum : uint64_t { kNull = 1, kString = 2, kReal = 4, kWhole = 8, kBool = 16, kMap = 32, kList = 64, kName = 128 };
  const uint64_t kind = payload.TakeUnsigned();
  switch (kind) {
    case kNull:
      out += "null";
      return true;
    case kString:
      out += Quoted(payload.TakeString());
      return true;
    case kReal: {
      const double number = payload.TakeDouble();
      if (std::isfinite(number)) Document::OfDouble(number).view().AppendText(out);
      return std::isfinite(number);
    }
    case kWhole:
      out += std::to_string(static_cast<int64_t>(payload.TakeUnsigned()));
      return true;
    case kBool:
      out += payload.TakeString().starts_with('1') ? "true" : "false";
      return true;
    default:
      if ((kind != kMap && kind != kList) || depth == kForeignDepthMax) return false;
  }
  out += kind == kMap ? '{' : '[';
  for (uint64_t i = 0, count = payload.TakeUnsigned(); i < count; ++i) {
    if (i > 0) out += ',';
    if (kind == kMap) {
      if (payload.TakeUnsigned() != kName) return false;
      out += LabelOf(payload.TakeString());
    }
    if (!AppendTree(payload, depth + 1, out)) return false;
  }
  out += kind == kMap ? '}' : ']';
  return true;
}

std::optional<std::string> TakeText(ModulePayload& payload, int version) {
  if (version == 0) {
    std::string text;
    return AppendTree(payload, 0, text) ? std::optional(std::move(text)) : std::nullopt;
  }
  std::string text = payload.TakeString();
  if (version == 4) return CborToText(text);
  if (version < 3 && !payload.empty() && payload.TakeUnsigned() > 0) {
    payload.TakeString();
    payload.TakeString();
  }
  return text;
}

}  // namespace

std::unique_ptr<ModuleValue> Load(ModulePayload& payload, int version) {
  const std::optional<std::string> text = TakeText(payload, version);
  const std::optional<Document> document =
      text && payload.ok() ? Parser().Parse(*text, kForeignDepthMax) : std::nullopt;
  return document ? std::make_unique<Value>(*document) : nullptr;
}

}  // namespace tessera::json
