#include "server/proxy/statistics.h"

#include <algorithm>
#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "protocol/number.h"
#include "protocol/raw_reply.h"
#include "server/status/memory_profile.h"

namespace tessera::proxy {
namespace {

using protocol::RawElements;
using protocol::RawInteger;
using protocol::RawText;

using Ranking = std::vector<std::pair<int64_t, std::string_view>>;

void KeepHighest(Ranking& ranking, size_t count) {
  std::ranges::stable_sort(ranking, std::greater(), &Ranking::value_type::first);
  ranking.resize(std::min(count, ranking.size()));
}

// Each ranking has keys and their amounts in turn. A key that has migrated may be in two.
void WriteHottest(const Replies& replies, std::span<const std::string_view> rankings, size_t count) {
  std::map<std::string_view, std::vector<std::string_view>> amounts;
  for (const std::string_view ranking : rankings) {
    const std::vector<std::string_view> pairs = RawElements(ranking);
    for (size_t i = 0; i + 1 < pairs.size(); i += 2) amounts[pairs[i]].push_back(pairs[i + 1]);
  }
  Ranking hottest;
  for (const auto& [key, parts] : amounts) hottest.emplace_back(SumOf(parts), key);
  KeepHighest(hottest, count);
  replies.writer.Array(2 * std::ssize(hottest));
  for (const auto& [amount, key] : hottest) {
    replies.out.Append(key);
    replies.writer.Integer(amount);
  }
}

// The count of SLOWLOG GET, COMMANDLOG GET or ACL LOG.
int64_t WantedCount(const Replies& replies) {
  constexpr int64_t kDefaultCount = 10;
  return replies.argv.size() > 2 ? protocol::ParseInt64(replies.argv[2]).value_or(0) : kDefaultCount;
}

}  // namespace

// A forwarded session appends the time in microseconds to each entry.
void NewestLogEntries(const Replies& replies, int64_t most) {
  constexpr size_t kFields = 6;
  Ranking entries;
  for (const std::string_view reply : replies.all)
    for (const std::string_view entry : RawElements(reply))
      entries.emplace_back(RawInteger(ElementAt(entry, kFields)), entry);
  const int64_t count = WantedCount(replies);
  KeepHighest(entries, static_cast<size_t>(count < 0 ? most : std::min(count, most)));
  replies.writer.Array(std::ssize(entries));
  for (const auto& [time, entry] : entries) {
    std::vector<std::string_view> fields = RawElements(entry);
    fields.resize(std::min(fields.size(), kFields));
    replies.writer.Array(std::ssize(fields));
    for (const std::string_view field : fields) replies.out.Append(field);
  }
}

void CountLogEntries(const Replies& replies, int64_t most) {
  replies.writer.Integer(std::min(SumOf(replies.all), most));
}

void NewestDenials(const Replies& replies) {
  if (ReplyIfError(replies)) return;
  if (!replies.all[0].starts_with('*')) return replies.out.Append(replies.all[0]);  // ACL LOG RESET
  Ranking entries;
  for (const std::string_view reply : replies.all) {
    for (const std::string_view entry : RawElements(reply)) {
      const std::vector<std::string_view> fields = RawElements(entry);
      for (size_t i = 0; i + 1 < fields.size(); i += 2)
        if (RawText(fields[i]) == "timestamp-last-updated") entries.emplace_back(RawInteger(fields[i + 1]), entry);
    }
  }
  KeepHighest(entries, static_cast<size_t>(std::max<int64_t>(WantedCount(replies), 0)));
  replies.writer.Array(std::ssize(entries));
  for (const auto& [time, entry] : entries) replies.out.Append(entry);
}

void HottestKeys(const Replies& replies) {
  if (ReplyIfError(replies)) return;
  std::vector<std::string_view> names;
  std::map<std::string_view, std::vector<std::string_view>> values;
  size_t count = 0;  // only forwarded sessions report it
  for (const std::string_view reply : replies.all) {
    const std::vector<std::string_view> fields = RawElements(ElementAt(reply, 0));
    for (size_t i = 0; i + 1 < fields.size(); i += 2) {
      const std::string_view name = RawText(fields[i]);
      if (name == "count")
        count = static_cast<size_t>(RawInteger(fields[i + 1]));
      else if (!values.contains(name))
        names.push_back(name);
      values[name].push_back(fields[i + 1]);
    }
  }
  if (names.empty()) return replies.writer.Null();
  replies.writer.Array(1);
  replies.writer.Map(std::ssize(names));
  for (const std::string_view name : names) {
    replies.writer.Bulk(name);
    if (name.starts_with("by-"))
      WriteHottest(replies, values[name], count);
    else if (name.starts_with("total-") || name.find("commands") != std::string_view::npos)
      replies.writer.Integer(SumOf(values[name]));
    else
      replies.out.Append(values[name][0]);
  }
}

void LatestSpikes(const Replies& replies) {
  if (ReplyIfError(replies)) return;
  struct Event {
    std::pair<int64_t, int64_t> latest;  // its time and duration
    int64_t worst;
  };
  std::map<std::string_view, Event> events;
  for (const std::string_view reply : replies.all) {
    for (const std::string_view entry : RawElements(reply)) {
      Event& event = events[RawText(ElementAt(entry, 0))];
      event.latest = std::max(event.latest, {RawInteger(ElementAt(entry, 1)), RawInteger(ElementAt(entry, 2))});
      event.worst = std::max(event.worst, RawInteger(ElementAt(entry, 3)));
    }
  }
  replies.writer.Array(std::ssize(events));
  for (const auto& [name, event] : events) {
    replies.writer.Array(4);
    replies.writer.Bulk(name);
    for (const int64_t number : {event.latest.first, event.latest.second, event.worst}) replies.writer.Integer(number);
  }
}

// One server keeps the worst spike of each second.
void AllSpikes(const Replies& replies) {
  if (ReplyIfError(replies)) return;
  std::map<int64_t, int64_t> spikes;
  for (const std::string_view reply : replies.all) {
    for (const std::string_view spike : RawElements(reply)) {
      int64_t& worst = spikes[RawInteger(ElementAt(spike, 0))];
      worst = std::max(worst, RawInteger(ElementAt(spike, 1)));
    }
  }
  replies.writer.Array(std::ssize(spikes));
  for (const auto& [time, duration] : spikes) {
    replies.writer.Array(2);
    replies.writer.Integer(time);
    replies.writer.Integer(duration);
  }
}

void SumMemoryProfiles(const Replies& replies) {
  if (ReplyIfError(replies)) return;
  status::MemoryProfile sum;
  for (const std::string_view text : replies.all) {
    protocol::Reply reply;
    size_t consumed = 0;
    protocol::ReplyParser().Parse(text, consumed, reply);
    sum.Add(status::MemoryProfile::FromReply(reply));
  }
  sum.Reply(replies.writer);
}

// Each bucket includes the calls of the buckets below it, and those that add nothing are left out.
void SumHistograms(const Replies& replies) {
  if (ReplyIfError(replies)) return;
  struct Histogram {
    uint64_t calls = 0;
    std::map<int64_t, uint64_t> own_calls;  // by the bucket's upper bound
  };
  const auto count = [](std::string_view integer) { return static_cast<uint64_t>(RawInteger(integer)); };
  std::map<std::string_view, Histogram> histograms;
  for (const std::string_view reply : replies.all) {
    const std::vector<std::string_view> commands = RawElements(reply);
    for (size_t i = 0; i + 1 < commands.size(); i += 2) {
      Histogram& histogram = histograms[RawText(commands[i])];
      histogram.calls += count(ElementAt(commands[i + 1], 1));
      const std::vector<std::string_view> buckets = RawElements(ElementAt(commands[i + 1], 3));
      for (size_t at = 0; at + 1 < buckets.size(); at += 2)
        histogram.own_calls[RawInteger(buckets[at])] += count(buckets[at + 1]) - (at == 0 ? 0 : count(buckets[at - 1]));
    }
  }
  replies.writer.Map(std::ssize(histograms));
  for (const auto& [command, histogram] : histograms) {
    replies.writer.Bulk(command);
    replies.writer.Map(2);
    replies.writer.Bulk("calls");
    replies.writer.Integer(static_cast<int64_t>(histogram.calls));
    replies.writer.Bulk("histogram_usec");
    replies.writer.Map(std::ssize(histogram.own_calls));
    uint64_t so_far = 0;
    for (const auto& [bound, calls] : histogram.own_calls) {
      replies.writer.Integer(bound);
      replies.writer.Integer(static_cast<int64_t>(so_far += calls));
    }
  }
}

}  // namespace tessera::proxy
