#include "server/proxy/cross_slot/loop_keys.h"

#include <algorithm>
#include <bit>
#include <cctype>

#include "protocol/number.h"
#include "protocol/raw_reply.h"

namespace tessera::proxy::cross_slot {
namespace {

constexpr size_t kLoopLengthMin = 4, kLoopKeyBytesMax = 512;

// The places where a name may begin or end. A long key keeps its first and last ones.
std::vector<size_t> BoundariesOf(std::string_view key) {
  constexpr ptrdiff_t kAtEachEnd = 12;
  std::vector<size_t> places = {0};
  for (size_t i = 1; i < key.size(); ++i) {
    const auto before = static_cast<unsigned char>(key[i - 1]), after = static_cast<unsigned char>(key[i]);
    const bool is_in_word = std::isalpha(before) != 0 && std::isalpha(after) != 0;
    if (!is_in_word && (std::isdigit(before) == 0 || std::isdigit(after) == 0)) places.push_back(i);
  }
  places.push_back(key.size());
  if (std::ssize(places) > 2 * kAtEachEnd) places.erase(places.begin() + kAtEachEnd, places.end() - kAtEachEnd);
  return places;
}

}  // namespace

void LoopKeys::AddList(std::span<const std::string_view> names) {
  constexpr size_t kBytesMax = 32 << 20, kBytesPerName = 64;
  if (names.size() < kLoopLengthMin) return;
  List list;
  size_t bytes = 0;
  for (const std::string_view name : names) {
    if (name.size() > kLoopKeyBytesMax) continue;
    if (bytes + list.names.size() * kBytesPerName > kBytesMax) break;
    bytes += list.names.emplace_back(name).size();
  }
  list.bytes.resize(bytes);
  char* next = list.bytes.data();
  for (std::string_view& name : list.names) {
    name = {next, name.copy(next, name.size())};
    next += name.size();
  }
  const size_t magnitude = std::bit_floor(list.names.size());
  lists_[magnitude] = std::move(list);
}

void LoopKeys::AddReply(std::string_view reply) {
  std::vector<std::string_view> names;
  for (std::string_view element : protocol::RawElements(reply)) {
    // A member with its score.
    if (const auto inner = protocol::RawElements(element); !inner.empty()) element = inner[0];
    if (element.starts_with('$')) names.push_back(protocol::RawText(element));
  }
  AddList(names);
}

std::span<const std::string_view> LoopKeys::List::BatchOf(std::string_view name) {
  if (positions.empty())
    for (size_t i = 0; i < names.size(); ++i) positions.try_emplace(names[i], i);
  const auto found = positions.find(name);
  if (found == positions.end()) return {};
  const size_t first = found->second / kBatch * kBatch;
  return std::span(names).subspan(first, std::min(kBatch, names.size() - first));
}

std::span<const std::string_view> LoopKeys::BatchOf(std::string_view name) {
  for (auto& [magnitude, list] : lists_)
    if (const auto batch = list.BatchOf(name); !batch.empty()) return batch;
  return {};
}

// The end of a counter is unknown, so its batches grow with it.
void LoopKeys::FollowCounter(Pattern& pattern, uint64_t number) {
  if (number != pattern.next_number) pattern.numbers = 0;
  const uint64_t count = pattern.numbers < kLoopLengthMin ? 1 : std::min<uint64_t>(4 * pattern.numbers, kBatch);
  pattern.numbers += count;
  pattern.next_number = number + count;
  std::vector<std::string> names(count);
  for (std::string& name : names) name = std::to_string(number++);
  AddList(std::vector<std::string_view>(names.begin(), names.end()));
}

void LoopKeys::PredictBy(std::string_view prefix, std::string_view name, std::string_view suffix,
                         std::vector<std::string>& keys) {
  constexpr size_t kPatternsMax = 1024;
  const bool is_listed = !BatchOf(name).empty();
  const std::optional<uint64_t> number = protocol::ParseUint64(name);
  if (!is_listed && !number) return;
  if (patterns_.size() == kPatternsMax) patterns_.clear();
  Pattern& pattern = patterns_[{std::string(prefix), std::string(suffix)}];
  if (pattern.first_name.empty()) pattern.first_name = name;
  if (!is_listed && number) FollowCounter(pattern, *number);
  // One key may contain a name by chance, and each wrong guess locks a slot.
  if (pattern.first_name == name) return;
  for (const std::string_view other : BatchOf(name))
    if (keys.size() < kKeysMax) keys.emplace_back(prefix).append(other).append(suffix);
}

void LoopKeys::Predict(std::string_view key, std::vector<std::string>& keys) {
  if (key.size() > kLoopKeyBytesMax) return;
  const std::vector<size_t> places = BoundariesOf(key);
  for (auto begin = places.begin(); begin != places.end(); ++begin)
    for (auto end = begin + 1; end != places.end(); ++end)
      PredictBy(key.substr(0, *begin), key.substr(*begin, *end - *begin), key.substr(*end), keys);
}

}  // namespace tessera::proxy::cross_slot
