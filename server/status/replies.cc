#include "server/status/replies.h"

#include <fmt/format.h>

#include <algorithm>

#include "cluster/base/text.h"
#include "cluster/base/types.h"

namespace tessera::status {
namespace {

using cluster::ParseNumber;
using cluster::Split;

bool ParseSlot(std::string_view text, int& slot) {
  return ParseNumber(text, slot) && slot >= 0 && slot < cluster::kSlotCount;
}

// "[5->-id]" or "[5-<-id]".
void ParseOpenSlot(std::string_view word, ListedNode& node) {
  if (!word.starts_with('[') || !word.ends_with(']')) return;
  word = word.substr(1, word.size() - 2);
  const size_t arrow = word.find('-');
  int slot = 0;
  if (arrow == word.npos || word.size() < arrow + 3 || !ParseSlot(word.substr(0, arrow), slot)) return;
  (word[arrow + 1] == '>' ? node.migrating : node.importing)[slot] = word.substr(arrow + 3);
}

}  // namespace

std::optional<Address> Address::Parse(std::string_view text) {
  const size_t colon = text.rfind(':');
  Address address;
  if (colon == text.npos || !ParseNumber(text.substr(colon + 1), address.port)) return std::nullopt;
  std::string_view host = text.substr(0, colon);
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  address.host = host;
  return address;
}

std::string Address::Text() const {
  return host.find(':') == host.npos ? fmt::format("{}:{}", host, port) : fmt::format("[{}]:{}", host, port);
}

Fields Fields::Parse(std::string_view text, char separator, char assignment) {
  Fields fields;
  for (std::string_view item : Split(text, separator, true)) {
    if (item.ends_with('\r')) item.remove_suffix(1);
    if (item.starts_with("# ")) fields.sections_.emplace(item.substr(2));
    if (const size_t at = item.find(assignment); at != item.npos)
      fields.values_.emplace(item.substr(0, at), item.substr(at + 1));
  }
  return fields;
}

std::string Fields::Text(std::string_view name) const {
  const auto found = values_.find(name);
  return found == values_.end() ? std::string() : found->second;
}

int64_t Fields::Number(std::string_view name) const { return Find(name).value_or(0); }

std::optional<int64_t> Fields::Find(std::string_view name) const {
  int64_t number = 0;
  if (!ParseNumber(Text(name), number)) return std::nullopt;
  return std::max<int64_t>(number, 0);
}

std::vector<Fields> Fields::Numbered(std::string_view prefix) const {
  std::vector<Fields> found;
  for (auto at = values_.lower_bound(prefix); at != values_.end() && at->first.starts_with(prefix); ++at)
    if (unsigned number = 0; ParseNumber(std::string_view(at->first).substr(prefix.size()), number))
      found.push_back(OfValue(at->second));
  return found;
}

Address Fields::AddressIn(std::string_view host, std::string_view port) const {
  return {Text(host), static_cast<uint16_t>(Number(port))};
}

std::optional<int64_t> Fields::Keys() const {
  uint64_t keys = 0;
  for (const Fields& database : Numbered("db")) keys += static_cast<uint64_t>(database.Number("keys"));
  if (keys == 0 && !HasSection("Keyspace")) return std::nullopt;
  return static_cast<int64_t>(keys);
}

std::vector<SlotRange> ParseRanges(std::string_view text) {
  std::vector<SlotRange> ranges;
  for (const std::string_view word : Split(text, ' ', true)) {
    const size_t dash = word.find('-');
    SlotRange range;
    if (ParseSlot(word.substr(0, dash), range.first) &&
        ParseSlot(dash == word.npos ? word : word.substr(dash + 1), range.last) && range.first <= range.last)
      ranges.push_back(range);
  }
  return ranges;
}

std::string RangesText(const std::vector<SlotRange>& ranges) {
  constexpr size_t kRangesShown = 6;
  std::string text;
  for (size_t i = 0; i < std::min(ranges.size(), kRangesShown); ++i) {
    text += fmt::format("{}{}", i == 0 ? "" : ", ", ranges[i].first);
    if (ranges[i].size() > 1) text += fmt::format("-{}", ranges[i].last);
  }
  if (ranges.size() > kRangesShown) text += fmt::format(" and {} more", ranges.size() - kRangesShown);
  return text;
}

std::vector<ListedNode> ParseClusterNodes(std::string_view text) {
  constexpr size_t kFirstSlotWord = 8;
  std::vector<ListedNode> nodes;
  for (const std::string_view line : Split(text, '\n', true)) {
    const std::vector<std::string_view> words = Split(line, ' ', true);
    if (words.size() < kFirstSlotWord) continue;
    const std::vector<std::string_view> flags = Split(words[2], ',', true), names = Split(words[1], ',', false);
    const auto has = [&flags](std::string_view flag) { return std::ranges::find(flags, flag) != flags.end(); };
    if (has("handshake") || has("unproven")) continue;
    ListedNode& node = nodes.emplace_back();
    node.id = words[0];
    node.address = Address::Parse(names[0].substr(0, names[0].find('@'))).value_or(Address());
    if (names.size() > 1) node.hostname = names[1];
    node.myself = has("myself");
    node.suspected = has("fail?");
    node.failed = has("fail");
    node.is_primary = has("master");
    node.no_failover = has("nofailover");
    if (words[3] != "-") node.primary_id = words[3];
    ParseNumber(words[6], node.epoch);
    if (words.size() == kFirstSlotWord) continue;
    node.slots = ParseRanges(line.substr(static_cast<size_t>(words[kFirstSlotWord].data() - line.data())));
    for (size_t i = kFirstSlotWord; i < words.size(); ++i) ParseOpenSlot(words[i], node);
  }
  return nodes;
}

}  // namespace tessera::status
