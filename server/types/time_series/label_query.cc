#include "server/types/time_series/label_query.h"

#include <algorithm>
#include <set>

namespace tessera::time_series {
namespace {

using protocol::ArgReader;
using Writer = protocol::ReplyWriter;

bool IsQueryKeyword(std::string_view argument) {
  constexpr std::string_view kKeywords[] = {"AGGREGATION", "ALIGN",           "COUNT",           "EXCLUDEEMPTY",
                                            "FILTER",      "FILTER_BY_TS",    "FILTER_BY_VALUE", "GROUPBY",
                                            "LATEST",      "SELECTED_LABELS", "WITHLABELS"};
  return std::ranges::any_of(kKeywords,
                             [&](std::string_view word) { return protocol::EqualsIgnoreCase(word, argument); });
}

void ReadMatchers(ArgReader& args, LabelQuery& query) {
  while (args.HasNext() && !IsQueryKeyword(args.Peek())) {
    std::optional<Matcher> matcher = Matcher::Parse(args.Next());
    if (!matcher) return args.Fail("ERR TSDB: failed parsing labels");
    if (query.matchers.size() == kMatchersMax) return args.Fail("ERR TSDB: a query can have at most 1024 filters");
    query.matchers.push_back(std::move(*matcher));
  }
  if (std::ranges::none_of(query.matchers, &Matcher::selects))
    args.Fail("ERR TSDB: please provide at least one matcher");
}

void ReadGrouping(ArgReader& args, LabelQuery& query) {
  query.label = args.Next();
  if (!args.Check("REDUCE")) args.SyntaxError();
  query.reducer = ParseAggregator(args.Next());
  if (!query.reducer || query.reducer == Aggregator::kFirst || query.reducer == Aggregator::kLast ||
      query.reducer == Aggregator::kTimeWeighted)
    args.Fail("ERR TSDB: Invalid reducer type");
}

// `range` is null for TS.MGET.
void ReadOptions(ArgReader& args, LabelQuery& query, RangeArguments* range) {
  while (args.HasNext()) {
    if (args.Check("FILTER")) {
      ReadMatchers(args, query);
    } else if (args.Check("WITHLABELS")) {
      query.all_labels = true;
    } else if (args.Check("SELECTED_LABELS")) {
      while (args.HasNext() && !IsQueryKeyword(args.Peek())) query.selected_labels.emplace_back(args.Next());
      if (query.selected_labels.empty()) args.Fail("ERR TSDB: SELECTED_LABELS should have at least 1 parameter");
      if (query.selected_labels.size() > kLabelsMax)
        args.Fail("ERR TSDB: SELECTED_LABELS can name at most 4096 labels");
    } else if (range == nullptr) {
      args.Check("LATEST") ? void(query.range.latest = true) : args.Skip();
    } else if (args.Check("GROUPBY")) {
      ReadGrouping(args, query);
    } else if (args.Check("EXCLUDEEMPTY")) {
      query.exclude_empty = true;
    } else if (!range->ReadNext()) {
      args.Skip();  // as Redis does
    }
  }
  if (range != nullptr) query.range = range->Finish();
  if (query.matchers.empty()) args.Fail("ERR TSDB: missing FILTER argument");
  if (query.all_labels && !query.selected_labels.empty())
    args.Fail("ERR TSDB: cannot accept WITHLABELS and SELECT_LABELS together");
  if (query.reducer && query.range.aggregators.size() > 1)
    args.Fail("ERR TSDB: GROUPBY is not allowed when multiple aggregators are specified");
}

// RESP2 has an array of entries that begin with their name, and RESP3 a map.
void BeginEntries(Writer& reply, size_t count) { BeginLabels(reply, count); }

void BeginEntry(Writer& reply, std::string_view name, int64_t resp3_parts) {
  if (reply.version() == 2) reply.Array(3);
  reply.Bulk(name);
  if (reply.version() == 3) reply.Array(resp3_parts);
}

template <typename Texts>
void ReplyWithNamedList(Writer& reply, std::string_view name, const Texts& texts) {
  reply.Map(1);
  reply.Bulk(name);
  reply.Array(static_cast<int64_t>(texts.size()));
  for (const auto& text : texts) reply.Bulk(text);
}

void ReplyWithChosenLabels(Writer& reply, const LabelQuery& query, const Labels& labels) {
  BeginLabels(reply, query.all_labels ? labels.size() : query.selected_labels.size());
  if (query.all_labels)
    for (const auto& [name, value] : labels) ReplyWithLabel(reply, name, &value);
  for (const std::string& name : query.selected_labels) ReplyWithLabel(reply, name, FindLabel(labels, name));
}

void ReplyWithNames(Writer& reply, const LabelQuery& query, const Found& found) {
  std::set<std::string_view> names;
  for (const auto& [key, series] : found) {
    if (query.kind == LabelQuery::Kind::kKeys) names.insert(key);
    for (const auto& [name, value] : series.labels) {
      if (query.kind == LabelQuery::Kind::kLabelNames) names.insert(name);
      if (query.kind == LabelQuery::Kind::kLabelValues && name == query.label) names.insert(value);
    }
  }
  reply.Set(static_cast<int64_t>(names.size()));
  for (const std::string_view name : names) reply.Bulk(name);
}

void ReplyWithLastSamples(Writer& reply, const LabelQuery& query, const Found& found) {
  BeginEntries(reply, found.size());
  for (const auto& [key, series] : found) {
    BeginEntry(reply, key, 2);
    ReplyWithChosenLabels(reply, query, series.labels);
    reply.Array(series.rows.size() > 0 ? 2 : 0);
    if (series.rows.size() == 0) continue;
    reply.Integer(series.rows.times[0]);
    ReplyWithValue(reply, series.rows.values[0]);
  }
}

void ReplyWithRanges(Writer& reply, const LabelQuery& query, const Found& found) {
  std::vector<std::string_view> aggregators;
  for (const Aggregator aggregator : query.range.aggregators) aggregators.push_back(NameOf(aggregator));
  BeginEntries(reply, found.size());
  for (const auto& [key, series] : found) {
    BeginEntry(reply, key, 3);
    ReplyWithChosenLabels(reply, query, series.labels);
    if (reply.version() == 3) ReplyWithNamedList(reply, "aggregators", aggregators);
    ReplyWithRows(reply, series.rows);
  }
}

struct SeriesGroup {
  std::vector<std::string_view> keys;
  std::map<int64_t, Accumulator> by_time;
};

Rows Reduce(const SeriesGroup& group, Aggregator reducer, const RangeQuery& range) {
  Rows rows;
  for (const auto& [time, values] : group.by_time) {
    rows.times.push_back(time);
    rows.values.push_back(reducer == Aggregator::kSum && values.count == 0 ? kNan : values.Result(reducer));
  }
  if (range.direction == Direction::kReverse) {
    std::ranges::reverse(rows.times);
    std::ranges::reverse(rows.values);
  }
  rows.times.resize(std::min<uint64_t>(rows.size(), range.count));
  return rows;
}

void ReplyWithGroups(Writer& reply, const LabelQuery& query, Aggregator reducer, const Found& found,
                     ByteBudget& budget) {
  constexpr size_t kTimeBytes = sizeof(Accumulator) + 40;  // with its node of the map
  std::map<std::string, SeriesGroup> groups;
  for (const auto& [key, series] : found) {
    const std::string* value = FindLabel(series.labels, query.label);
    if (value == nullptr) continue;
    SeriesGroup& group = groups[*value];
    group.keys.push_back(key);
    for (size_t row = 0; row < series.rows.size(); ++row) {
      const auto [time, added] = group.by_time.try_emplace(series.rows.times[row]);
      if (added && !budget.Take(kTimeBytes)) return reply.Error(budget.error());
      time->second.Add({0, series.rows.values[row]});
    }
    // RESP2 has the names of a group's keys as a label, which may be selected many times.
    if (!budget.Take(static_cast<size_t>(std::ranges::count(query.selected_labels, "__source__")), key.size()))
      return reply.Error(budget.error());
  }
  BeginEntries(reply, groups.size());
  for (const auto& [value, group] : groups) {
    BeginEntry(reply, query.label + "=" + value, 4);
    Labels labels = {{query.label, value}};
    if (reply.version() == 2) {
      std::string sources;
      for (const std::string_view key : group.keys) sources.append(sources.empty() ? "" : ",").append(key);
      labels.insert(labels.end(), {{"__reducer__", std::string(NameOf(reducer))}, {"__source__", sources}});
    }
    ReplyWithChosenLabels(reply, query, labels);
    if (reply.version() == 3) {
      ReplyWithNamedList(reply, "reducers", std::vector{NameOf(reducer)});
      ReplyWithNamedList(reply, "sources", group.keys);
    }
    ReplyWithRows(reply, Reduce(group, reducer, query.range));
  }
}

}  // namespace

LabelQuery LabelQuery::Parse(std::string_view command, ArgReader& args) {
  LabelQuery query;
  if (command == "ts.queryindex") {
    ReadMatchers(args, query);
  } else if (command == "ts.querylabels") {
    query.kind = args.Check("VALUES", 1) ? Kind::kLabelValues : Kind::kLabelNames;
    if (query.kind == Kind::kLabelValues)
      query.label = args.Next();
    else if (!args.Check("LABELS"))
      args.Fail("ERR TSDB: unknown subtype, must be one of LABELS|VALUES");
    if (args.Check("FILTER")) ReadMatchers(args, query);
  } else if (command == "ts.mget") {
    query.kind = Kind::kLastSamples;
    query.range = {.direction = Direction::kReverse, .count = 1};
    ReadOptions(args, query, nullptr);
  } else if (command == "ts.mrange" || command == "ts.mrevrange") {
    query.kind = Kind::kRanges;
    RangeArguments range(args, command == "ts.mrange" ? Direction::kForward : Direction::kReverse);
    ReadOptions(args, query, &range);
  } else {
    args.SyntaxError();
  }
  args.ExpectEnd();
  return query;
}

size_t LabelQuery::BytesOf(std::string_view key, const Labels& labels) const {
  constexpr size_t kSeriesBytes = 192, kReplyLabelBytes = 24;
  size_t bytes = kSeriesBytes + key.size();
  for (const auto& entry : labels) bytes += sizeof entry + entry.first.size() + entry.second.size();
  for (const std::string& name : selected_labels) {
    const std::string* value = FindLabel(labels, name);
    bytes += kReplyLabelBytes + name.size() + (value != nullptr ? value->size() : 0);
  }
  return bytes;
}

void LabelQuery::Reply(Writer& reply, const Found& found, ByteBudget& budget) const {
  if (!reads_samples()) return ReplyWithNames(reply, *this, found);
  if (kind == Kind::kLastSamples) return ReplyWithLastSamples(reply, *this, found);
  reducer ? ReplyWithGroups(reply, *this, *reducer, found, budget) : ReplyWithRanges(reply, *this, found);
}

}  // namespace tessera::time_series
