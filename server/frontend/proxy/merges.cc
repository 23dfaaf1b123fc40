#include "server/frontend/proxy/merges.h"

#include <algorithm>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "protocol/raw_reply.h"

namespace tessera::proxy {
namespace {

using protocol::RawElements;
using protocol::RawInteger;
using protocol::RawText;

bool ReplyIfError(const Replies& replies) {
  const auto error = std::ranges::find_if(replies.all, protocol::IsRawError);
  if (error != replies.all.end()) replies.out.Append(*error);
  return error != replies.all.end();
}

std::string_view LongestOf(std::span<const std::string_view> all) {
  return std::ranges::max(all, {}, &std::string_view::size);
}

int64_t SumOf(std::span<const std::string_view> all) {
  uint64_t sum = 0;
  for (const std::string_view reply : all) sum += static_cast<uint64_t>(RawInteger(reply));
  return static_cast<int64_t>(sum);
}

// Empty if there is none.
std::string_view ElementAt(std::string_view aggregate, size_t index) {
  const std::vector<std::string_view> elements = RawElements(aggregate);
  return index < elements.size() ? elements[index] : std::string_view();
}

using Ranking = std::vector<std::pair<int64_t, std::string_view>>;

void KeepHighest(Ranking& ranking, size_t count) {
  std::ranges::stable_sort(ranking, std::greater(), &Ranking::value_type::first);
  ranking.resize(std::min(count, ranking.size()));
}

// Each ranking has keys and their amounts in turn. A key that has migrated may be in two.
void WriteHottest(const Replies& replies, std::span<const std::string_view> rankings, size_t count) {
  std::map<std::string_view, int64_t> amounts;
  for (const std::string_view ranking : rankings) {
    const std::vector<std::string_view> pairs = RawElements(ranking);
    for (size_t i = 0; i + 1 < pairs.size(); i += 2) amounts[pairs[i]] += RawInteger(pairs[i + 1]);
  }
  Ranking hottest;
  for (const auto& [key, amount] : amounts) hottest.emplace_back(amount, key);
  KeepHighest(hottest, count);
  replies.writer.Array(2 * std::ssize(hottest));
  for (const auto& [amount, key] : hottest) {
    replies.out.Append(key);
    replies.writer.Integer(amount);
  }
}

}  // namespace

void AllSucceed(const Replies& replies) {
  if (!ReplyIfError(replies)) replies.out.Append(replies.all[0]);
}

void Sum(const Replies& replies) {
  if (!ReplyIfError(replies)) replies.writer.Integer(SumOf(replies.all));
}

void Minimum(const Replies& replies) {
  if (ReplyIfError(replies)) return;
  const size_t elements = RawElements(replies.all[0]).size();
  if (elements == 0) return replies.out.Append(std::ranges::min(replies.all, {}, RawInteger));
  replies.writer.Array(static_cast<int64_t>(elements));
  for (size_t i = 0; i < elements; ++i) {
    const auto element = [i](std::string_view reply) { return RawInteger(ElementAt(reply, i)); };
    replies.writer.Integer(element(std::ranges::min(replies.all, {}, element)));
  }
}

void SumOrAnySuccess(const Replies& replies) {
  const auto success = std::ranges::find_if_not(replies.all, protocol::IsRawError);
  if (success == replies.all.end()) return replies.out.Append(LongestOf(replies.all));
  success->starts_with(':') ? Sum(replies) : replies.out.Append(*success);
}

void Longest(const Replies& replies) {
  if (!ReplyIfError(replies)) replies.out.Append(LongestOf(replies.all));
}

void JoinTexts(const Replies& replies) {
  if (ReplyIfError(replies)) return;
  std::string text;
  for (const std::string_view reply : replies.all) text += RawText(reply);
  replies.writer.Verbatim("txt", text);
}

void JoinAggregates(const Replies& replies) {
  if (ReplyIfError(replies)) return;
  const auto first = std::ranges::find_if_not(replies.all, protocol::IsRawNull);
  if (first == replies.all.end()) return replies.out.Append(replies.all[0]);
  std::vector<std::string_view> elements;
  for (const std::string_view reply : replies.all) std::ranges::copy(RawElements(reply), std::back_inserter(elements));
  const bool is_map = first->starts_with('%') && elements.size() % 2 == 0;
  is_map ? replies.writer.Map(std::ssize(elements) / 2) : replies.writer.Array(std::ssize(elements));
  for (const std::string_view element : elements) replies.out.Append(element);
}

void AnyValue(const Replies& replies) {
  if (ReplyIfError(replies)) return;
  // The replies are random, so the lowest hash favours no shard.
  replies.out.Append(std::ranges::min(replies.all, {}, [](std::string_view reply) {
    return protocol::IsRawNull(reply) ? SIZE_MAX : std::hash<std::string_view>()(reply);
  }));
}

void InOrderOfKeys(const Replies& replies, std::span<const uint32_t> reply_of_key) {
  if (ReplyIfError(replies)) return;
  std::vector<std::string_view> unread;
  unread.reserve(replies.all.size());
  for (const std::string_view reply : replies.all) unread.push_back(reply.substr(reply.find('\n') + 1));
  replies.writer.Array(std::ssize(reply_of_key));
  for (const uint32_t index : reply_of_key) {
    const std::string_view element = unread[index].substr(0, protocol::ReplyScanner().Scan(unread[index]));
    element.empty() ? replies.writer.Null() : replies.out.Append(element);
    unread[index].remove_prefix(element.size());
  }
}

void NewestEntries(const Replies& replies) {
  constexpr int64_t kDefaultCount = 10;
  if (ReplyIfError(replies)) return;
  Ranking entries;
  for (const std::string_view reply : replies.all)
    for (const std::string_view entry : RawElements(reply))
      entries.emplace_back(RawInteger(ElementAt(entry, 1)), entry);
  // A count of -1 converts to the largest value.
  const int64_t count = replies.argv.size() > 2 ? protocol::ParseInt64(replies.argv[2]).value_or(0) : kDefaultCount;
  KeepHighest(entries, static_cast<size_t>(count));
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

void CombineDigests(const Replies& replies) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  if (ReplyIfError(replies)) return;
  std::string digest(RawText(replies.all[0]).size(), '0');
  for (const std::string_view reply : replies.all)
    for (size_t i = 0; i < std::min(digest.size(), RawText(reply).size()); ++i)
      digest[i] = kDigits[(kDigits.find(digest[i]) ^ kDigits.find(RawText(reply)[i])) % kDigits.size()];
  replies.writer.SimpleString(digest);
}

}  // namespace tessera::proxy
