#include "server/types/time_series/label_query.h"

#include <algorithm>
#include <set>

#include "server/commands/data.h"

namespace tessera::time_series {
namespace {

using protocol::ArgReader;
using Writer = protocol::ReplyWriter;

constexpr size_t kItemsPerStep = 128;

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
  ReplyStrings(reply, texts);
}

void ReplyWithChosenLabels(Writer& reply, const LabelQuery& query, const Labels& labels) {
  BeginLabels(reply, query.all_labels ? labels.size() : query.selected_labels.size());
  if (query.all_labels)
    for (const auto& [name, value] : labels) ReplyWithLabel(reply, name, &value);
  for (const std::string& name : query.selected_labels) ReplyWithLabel(reply, name, FindLabel(labels, name));
}

Resumable ReplyWithKeys(Writer& reply, const Found& found) {
  reply.Set(std::ssize(found));
  for (Every every(kItemsPerStep); const auto& entry : found) {
    reply.Bulk(entry.first);
    if (every.IsDue()) co_yield {};
  }
}

Resumable ReplyWithNames(Writer& reply, const LabelQuery& query, const Found& found) {
  Every every(kItemsPerStep);
  std::set<std::string_view> names;
  for (const auto& entry : found) {
    for (const auto& [name, value] : entry.second.labels) {
      if (query.kind == LabelQuery::Kind::kLabelNames) names.insert(name);
      if (query.kind == LabelQuery::Kind::kLabelValues && name == query.label) names.insert(value);
    }
    if (every.IsDue()) co_yield {};
  }
  reply.Set(std::ssize(names));
  for (; !names.empty(); names.erase(names.begin())) {
    reply.Bulk(*names.begin());
    if (every.IsDue()) co_yield {};
  }
}

Resumable ReplyWithLastSamples(Writer& reply, const LabelQuery& query, const Found& found) {
  BeginEntries(reply, found.size());
  for (Every every(kItemsPerStep); const auto& [key, series] : found) {
    if (every.IsDue()) co_yield {};
    BeginEntry(reply, key, 2);
    ReplyWithChosenLabels(reply, query, series.labels);
    series.rows.size() > 0 ? ReplyWithRow(reply, series.rows.times[0], series.rows.at(0)) : reply.Array(0);
  }
}

Resumable ReplyWithRanges(Writer& reply, const LabelQuery& query, const Found& found) {
  std::vector<std::string_view> aggregators;
  for (const Aggregator aggregator : query.range.aggregators) aggregators.push_back(NameOf(aggregator));
  BeginEntries(reply, found.size());
  for (Every every(kItemsPerStep); const auto& [key, series] : found) {
    if (every.IsDue()) co_yield {};
    BeginEntry(reply, key, 3);
    ReplyWithChosenLabels(reply, query, series.labels);
    if (reply.version() == 3) ReplyWithNamedList(reply, "aggregators", aggregators);
    reply.Array(std::ssize(series.rows));
    for (size_t row = 0; row < series.rows.size(); ++row) {
      ReplyWithRow(reply, series.rows.times[row], series.rows.at(row));
      if (every.IsDue()) co_yield {};
    }
  }
}

struct SeriesGroup {
  std::vector<std::string_view> keys;
  std::map<int64_t, Accumulator> by_time;
};

void BeginGroup(Writer& reply, const LabelQuery& query, Aggregator reducer, const std::string& value,
                const SeriesGroup& group) {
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
}

// It empties `by_time` as it goes, because freeing it at once would take long.
Resumable ReplyWithReduced(Writer& reply, std::map<int64_t, Accumulator>& by_time, Aggregator reducer,
                           const RangeQuery& range) {
  reply.Array(static_cast<int64_t>(std::min<uint64_t>(by_time.size(), range.count)));
  for (uint64_t row = 0; !by_time.empty(); ++row) {
    if (row % kItemsPerStep == 0) co_yield {};
    const auto next = range.direction == Direction::kReverse ? std::prev(by_time.end()) : by_time.begin();
    const double value = reducer == Aggregator::kSum && next->second.count == 0 ? kNan : next->second.Result(reducer);
    if (row < range.count) ReplyWithRow(reply, next->first, {&value, 1});
    by_time.erase(next);
  }
}

Resumable ReplyWithGroups(Writer& reply, const LabelQuery& query, Aggregator reducer, const Found& found,
                          ByteBudget& budget) {
  constexpr size_t kTimeBytes = sizeof(Accumulator) + 40;  // with its node of the map
  Every every(kItemsPerStep);
  std::map<std::string, SeriesGroup> groups;
  for (const auto& [key, series] : found) {
    if (every.IsDue()) co_yield {};
    const std::string* value = FindLabel(series.labels, query.label);
    if (value == nullptr) continue;
    SeriesGroup& group = groups[*value];
    group.keys.push_back(key);
    for (size_t row = 0; row < series.rows.size(); ++row) {
      if (every.IsDue()) co_yield {};
      const auto [time, added] = group.by_time.try_emplace(series.rows.times[row]);
      if (added && !budget.Take(kTimeBytes)) break;
      time->second.Add({0, series.rows.values[row]});
    }
    // RESP2 has the names of a group's keys as a label, which may be selected many times.
    if (!budget.Take(static_cast<size_t>(std::ranges::count(query.selected_labels, "__source__")), key.size()))
      co_return reply.Error(budget.error());
  }
  BeginEntries(reply, groups.size());
  for (auto group = groups.begin(); group != groups.end(); group = groups.erase(group)) {
    BeginGroup(reply, query, reducer, group->first, group->second);
    for (Resumable rows = ReplyWithReduced(reply, group->second.by_time, reducer, query.range); rows.Next();)
      co_yield {};
    if (every.IsDue()) co_yield {};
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

void LabelQuery::OnDeniedKey(ByteBudget& budget) const {
  if (reads_samples())
    budget.Fail(
        "NOPERM TSDB: current user doesn't have read permission to one or more keys that match the specified filter");
}

Resumable LabelQuery::Reply(Writer& reply, const Found& found, ByteBudget& budget) const {
  if (kind == Kind::kKeys) return ReplyWithKeys(reply, found);
  if (!reads_samples()) return ReplyWithNames(reply, *this, found);
  if (kind == Kind::kLastSamples) return ReplyWithLastSamples(reply, *this, found);
  return reducer ? ReplyWithGroups(reply, *this, *reducer, found, budget) : ReplyWithRanges(reply, *this, found);
}

}  // namespace tessera::time_series
