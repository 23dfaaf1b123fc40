#include "server/search/queries/reply_parts.h"

#include <cmath>

#include "server/search/queries/local_query.h"
#include "server/types/json/parser.h"

namespace tessera::search {
namespace {

void ReplyJsonView(protocol::ReplyWriter& reply, json::View view) {
  switch (view.kind()) {
    case json::Kind::kNull:
      return reply.Null();
    case json::Kind::kBool:
      return reply.Bool(view.AsBool());
    case json::Kind::kInteger:
      if (view.AsInteger() <= INT64_MAX) return reply.Integer(static_cast<int64_t>(view.AsInteger()));
      [[fallthrough]];
    case json::Kind::kDouble:
      return reply.Double(view.AsDouble());
    case json::Kind::kString:
      return reply.Bulk(view.AsString());
    default:
      break;
  }
  const auto size = static_cast<int64_t>(view.size());
  view.is_object() ? reply.Map(size) : reply.Array(size);
  for (const json::Member& member : view.members()) {
    if (view.is_object()) reply.Bulk(member.name());
    ReplyJsonView(reply, member.value);
  }
}

}  // namespace

bool CheckFormat(protocol::ReplyWriter& reply, const QueryRequest& request, const Schema& schema) {
  if (!request.expands) return true;
  if (reply.version() != 3)
    reply.Error("EXPAND format is only supported with RESP3");
  else if (schema.on != DocumentType::kJson)
    reply.Error("EXPAND format is only supported with JSON");
  else if (request.query.options.dialect < 3)
    reply.Error("EXPAND format requires dialect 3 or greater");
  else
    return true;
  return false;
}

std::string_view WarningOf(const Query& query, std::string_view given) {
  return given.empty() && *query.options.expansions_cut ? "Max prefix expansions limit was reached" : given;
}

void ReplyValue(protocol::ReplyWriter& reply, const aggregate::Value& value, bool expands) {
  using Kind = aggregate::Value::Kind;
  if (value.json != nullptr) return expands ? ReplyExpanded(reply, *value.json) : reply.Bulk(*value.json);
  if (value.absent()) return reply.Null();
  if (value.is(Kind::kString)) return reply.Bulk(value.text);
  if (value.is(Kind::kNumber)) {
    if (!expands) return reply.Bulk(value.ToText());
    const bool whole = std::abs(value.number) < 0x1p63 && value.number == std::trunc(value.number);
    return whole ? reply.Integer(static_cast<int64_t>(value.number)) : reply.Double(value.number);
  }
  value.is(Kind::kMap) ? reply.Map(std::ssize(*value.items) / 2) : reply.Array(std::ssize(*value.items));
  for (const aggregate::Value& item : *value.items) ReplyValue(reply, item, expands);
}

void ReplyExpanded(protocol::ReplyWriter& reply, std::string_view json) {
  const std::optional<json::Document> document = json::Parser().Parse(json, json::kForeignDepthMax);
  document ? ReplyJsonView(reply, document->view()) : reply.Bulk(json);
}

}  // namespace tessera::search
