#include <algorithm>

#include "server/types/time_series/commands.h"

namespace tessera::time_series {

Interval NextInterval(protocol::ArgReader& args) {
  const int64_t from = args.Check("-") ? 0 : args.NextIntBetween(0, kLastTime, "ERR TSDB: wrong fromTimestamp");
  return {from, args.Check("+") ? kLastTime : args.NextIntBetween(0, kLastTime, "ERR TSDB: wrong toTimestamp")};
}

RangeArguments::RangeArguments(protocol::ArgReader& args, Direction direction, size_t lists)
    : args_(args), open_start_(args.Peek() == "-"), aggregators_(lists) {
  protocol::ArgReader ahead = args;
  ahead.Skip();
  open_end_ = ahead.Peek() == "+";
  query_ = {.interval = NextInterval(args), .direction = direction};
}

void RangeArguments::ReadAggregation() {
  constexpr size_t kAggregatorsMax = 16;
  if (args_.Remaining() <= aggregators_.size()) return args_.Fail("ERR TSDB: Couldn't parse AGGREGATION");
  for (std::vector<Aggregator>& list : aggregators_) {
    const std::string_view names = args_.Next();
    list.clear();
    for (size_t begin = 0; begin <= names.size();) {
      const size_t end = std::min(names.find(',', begin), names.size());
      const std::optional<Aggregator> aggregator = ParseAggregator(names.substr(begin, end - begin));
      if (begin == end) return args_.Fail("ERR TSDB: Empty aggregation type in list");
      if (!aggregator) return args_.Fail("ERR TSDB: Unknown aggregation type");
      if (list.size() == kAggregatorsMax) return args_.Fail("ERR TSDB: Too many aggregation types");
      list.push_back(*aggregator);
      begin = end + 1;
    }
  }
  query_.buckets.duration = args_.NextInt("ERR TSDB: Couldn't parse AGGREGATION");
  if (query_.buckets.duration <= 0) args_.Fail("ERR TSDB: bucketDuration must be greater than zero");
}

bool RangeArguments::ReadNext() {
  using BucketTime = RangeQuery::BucketTime;
  if (args_.Check("LATEST")) {
    query_.latest = true;
  } else if (args_.Check("COUNT")) {
    if (!args_.HasNext()) args_.Fail("ERR TSDB: COUNT argument is missing");
    const int64_t count = args_.NextInt("ERR TSDB: Couldn't parse COUNT");
    if (count <= 0) args_.Fail("ERR TSDB: Invalid COUNT value");
    query_.count = static_cast<uint64_t>(count);
  } else if (args_.Check("FILTER_BY_TS")) {
    std::vector<int64_t>& times = query_.times.emplace();
    while (protocol::ParseInt64(args_.Peek())) times.push_back(args_.NextInt());
    if (times.empty()) args_.Fail("ERR TSDB: FILTER_BY_TS one or more arguments are missing");
    std::ranges::sort(times);
  } else if (args_.Check("FILTER_BY_VALUE")) {
    if (args_.Remaining() < 2) args_.Fail("ERR TSDB: FILTER_BY_VALUE one or more arguments are missing");
    query_.values = {args_.NextDouble("ERR TSDB: Couldn't parse MIN"),
                     args_.NextDouble("ERR TSDB: Couldn't parse MAX")};
  } else if (args_.Check("ALIGN")) {
    alignment_ = args_.Next();
  } else if (args_.Check("AGGREGATION")) {
    ReadAggregation();
  } else if (args_.Check("EMPTY")) {
    query_.with_empty = true;
  } else if (args_.Check("BUCKETTIMESTAMP")) {
    if (args_.Check("+") || args_.Check("end") || args_.Check("high"))
      query_.bucket_time = BucketTime::kEnd;
    else if (args_.Check("~") || args_.Check("mid"))
      query_.bucket_time = BucketTime::kMiddle;
    else if (!args_.Check("-") && !args_.Check("start") && !args_.Check("low"))
      args_.Fail("ERR TSDB: unknown BUCKETTIMESTAMP parameter");
  } else {
    return false;
  }
  return true;
}

RangeQuery RangeArguments::Finish(size_t list) {
  query_.aggregators = aggregators_[list];
  if (query_.aggregators.empty() && query_.with_empty) args_.Fail("ERR TSDB: EMPTY can only be used with AGGREGATION");
  if (!alignment_) return query_;
  if (query_.aggregators.empty()) args_.Fail("ERR TSDB: ALIGN parameter can only be used with AGGREGATION");
  if (*alignment_ == "-" || protocol::EqualsIgnoreCase(*alignment_, "start")) {
    if (open_start_) args_.Fail("ERR TSDB: start alignment can only be used with explicit start timestamp");
    query_.buckets.alignment = query_.interval.from;
  } else if (*alignment_ == "+" || protocol::EqualsIgnoreCase(*alignment_, "end")) {
    if (open_end_) args_.Fail("ERR TSDB: end alignment can only be used with explicit end timestamp");
    query_.buckets.alignment = query_.interval.to;
  } else {
    query_.buckets.alignment = protocol::ParseInt64(*alignment_).value_or(-1);
    if (query_.buckets.alignment < 0) args_.Fail("ERR TSDB: unknown ALIGN parameter");
  }
  return query_;
}

}  // namespace tessera::time_series
