#include "server/search/queries/profiling.h"

#include <algorithm>
#include <cmath>

#include "server/search/engine/explain.h"
#include "server/search/options.h"

namespace tessera::search {
namespace {

void ReplyProfileValue(protocol::ReplyWriter& reply, const aggregate::Value& value, std::string_view name = {}) {
  using Kind = aggregate::Value::Kind;
  if (value.absent()) return reply.Map(0);
  if (value.is(Kind::kString)) return name == "Type" ? reply.SimpleString(value.text) : reply.Bulk(value.text);
  if (value.is(Kind::kNumber)) {
    const bool is_count = !IsTimeInProfile(name) && std::abs(value.number) < 0x1p63;
    return is_count ? reply.Integer(static_cast<int64_t>(value.number)) : reply.Double(value.number);
  }
  const std::vector<aggregate::Value>& items = *value.items;
  if (value.is(Kind::kList)) {
    reply.Array(std::ssize(items));
    for (const aggregate::Value& item : items) ReplyProfileValue(reply, item);
    return;
  }
  reply.Map(std::ssize(items) / 2);
  for (size_t i = 0; i + 1 < items.size(); i += 2) {
    reply.SimpleString(items[i].text);
    ReplyProfileValue(reply, items[i + 1], items[i].text);
  }
}

}  // namespace

void StartProfile(const config::Config& config, Profiling profiling, int64_t start_us, const Index& index,
                  QueryRequest& request) {
  if (profiling == Profiling::kNone) return;
  request.partial = true;
  request.query.options.profile = std::make_shared<QueryProfile>(QueryProfile{
      .limited = profiling == Profiling::kLimited,
      .times = ProfilesHaveTimes(config),
      .long_names = ReportsVersion(config, 8, 4),
      .scores = request.scores,
      .start_us = start_us,
      .parsed_us = MonotonicUs(),
      .plan = ExplainQuery(request.query, index),
  });
}

void BeginProfile(protocol::ReplyWriter& reply) {
  if (reply.version() == 2) return reply.Array(2);
  reply.Map(2);
  reply.SimpleString("Results");
}

void EndProfile(protocol::ReplyWriter& reply, const std::vector<aggregate::Value>& shards,
                const aggregate::Value& merge) {
  if (reply.version() == 3) reply.SimpleString("Profile");
  reply.Map(2);
  reply.SimpleString("Shards");
  ReplyProfileValue(reply, aggregate::Value::List(shards));
  reply.SimpleString("Coordinator");
  ReplyProfileValue(reply, merge);
}

}  // namespace tessera::search
