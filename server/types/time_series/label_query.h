// TS.MGET, TS.MRANGE, TS.MREVRANGE, TS.QUERYINDEX and TS.QUERYLABELS. Each is parsed, run on every shard, and then
// answered from the series that all shards found.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server/base/resumable.h"
#include "server/types/time_series/commands.h"

namespace tessera::time_series {

struct FoundSeries {
  Labels labels;
  Rows rows;
};
using Found = std::map<std::string, FoundSeries>;  // by key

struct LabelQuery {
  enum class Kind : uint8_t { kKeys, kLabelNames, kLabelValues, kLastSamples, kRanges };

  // `command` is the name in lower case. The error, if any, is in `args`.
  static LabelQuery Parse(std::string_view command, protocol::ArgReader& args);
  bool reads_samples() const { return kind >= Kind::kLastSamples; }
  bool reads_labels() const {
    return kind == Kind::kLabelNames || kind == Kind::kLabelValues || all_labels || !selected_labels.empty() || reducer;
  }
  // The memory of one series among the results, without its rows, and of its part of the reply.
  size_t BytesOf(std::string_view key, const Labels& labels) const;
  // As in Redis, samples need access to every key that matches. Lists of names leave the other keys out.
  void OnDeniedKey(ByteBudget& budget) const;
  Resumable Reply(protocol::ReplyWriter& reply, const Found& found, ByteBudget& budget) const;

  Kind kind = Kind::kKeys;
  std::vector<Matcher> matchers;
  RangeQuery range;
  bool all_labels = false, exclude_empty = false;
  std::vector<std::string> selected_labels;
  std::string label;  // of GROUPBY, or of TS.QUERYLABELS VALUES
  std::optional<Aggregator> reducer;
};

}  // namespace tessera::time_series
