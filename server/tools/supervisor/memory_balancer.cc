#include "server/tools/supervisor/memory_balancer.h"

#include <algorithm>
#include <functional>
#include <map>

#include "cluster/base/slot.h"
#include "server/config/special_options.h"
#include "server/status/replies.h"

namespace tessera::tools::supervisor {
namespace {

// From CLUSTER SLOTS, for primaries and replicas.
std::map<int64_t, int64_t> CountSlotsByPort(const Reply& ranges) {
  std::map<int64_t, int64_t> slots;
  for (const Reply& range : ranges.elements)
    for (size_t node = 2; node < range.elements.size(); ++node)
      slots[range.elements[node].elements.at(1).integer] += range.elements[1].integer - range.elements[0].integer + 1;
  return slots;
}

}  // namespace

Error MemoryBalancer::Send(int number, const NodeShares& shares) {
  return client_.Call(number, {"CONFIG", "SET", "maxmemory-share", config::ShareText(shares.maxmemory),
                               "container-share", config::ShareText(shares.container)});
}

Error MemoryBalancer::ShareMaxmemory(const std::vector<int>& numbers) {
  if (!shares_.pending_maxmemory()) return {};
  // A percentage stays one, so that it follows the container's limit.
  const std::string value = shares_.Maxmemory() == setup_.memory_bytes ? config::kMaxmemoryOption.get(setup_.config)
                                                                       : std::to_string(shares_.Maxmemory());
  if (Error error = client_.Call(1, {"CLUSTER", "APPLY", "CONFIG", "SET", "maxmemory", value})) return error;
  if (directory_.SharedOption("maxmemory") != value) return "the new maxmemory is not saved yet";
  for (const int number : numbers)
    if (Error error = Send(number, shares_.Of(number))) return error;
  return shares_.OnMaxmemoryShared();
}

Error MemoryBalancer::ReadLoads(const std::vector<int>& numbers, std::vector<NodeLoad>& loads) {
  Reply ranges;
  if (Error error = client_.Call(1, {"CLUSTER", "SLOTS"}, &ranges)) return error;
  std::map<int64_t, int64_t> slots_by_port = CountSlotsByPort(ranges);
  const auto total = static_cast<double>(shares_.DividedBytes());
  const int copies = setup_.shape.copies();
  double with_all_copies = 0;
  bool is_cache = true;
  for (const int number : numbers) {
    Reply reply;
    if (Error error = client_.Call(number, {"INFO", "memory", "persistence", "stats", "replication"}, &reply))
      return error;
    const status::Fields info = status::Fields::OfInfo(reply.text);
    const int64_t slots = slots_by_port[setup_.PortOf(number)];
    const double used =
        static_cast<double>(std::max<int64_t>(info.Number("used_memory") - info.Number("mem_buffers"), 0)) / total;
    const int64_t gaps = info.Number("container_memory_limit") != 0 ? info.Number("allocator_frag_bytes") : 0;
    const bool is_loading = info.Number("loading") != 0;
    // A loading node keeps its share and gets a part of the rest. So each step would take more from the other nodes.
    if (is_loading && info.Text("role") == "master") return NameOfNode(number) + " is loading its files";
    // A cache that was full when it stopped evicts a few keys after its start.
    constexpr int64_t kFewKeys = 100;
    const bool is_evicting = info.Number("evicted_keys") > kFewKeys;
    loads.push_back({.used = is_loading ? std::max(used, shares_.FractionOf(number)) : used,
                     .gaps = is_loading ? 0 : std::min(static_cast<double>(gaps) / total, used / 4),
                     .by_slots = std::max(static_cast<double>(slots) / cluster::kSlotCount / copies,
                                          2 * static_cast<double>(info.Number("used_memory_startup")) / total),
                     .lacks_slots = !setup_.IsSurplus(number) && slots < cluster::kSlotCount / setup_.shape.shards,
                     .fills_any_share = is_evicting || info.Number("tiering_values") != 0});
    if (slots != 0 && info.Text("role") == "master") with_all_copies += used * copies;
    is_cache &= info.Text("maxmemory_policy").starts_with("allkeys");
  }
  // A cache makes room for new replicas, and for a lower limit.
  if (is_cache && with_all_copies > shares_.SumOfFractions())
    for (NodeLoad& load : loads) load.fills_any_share = true;
  return {};
}

Error MemoryBalancer::Step(const std::vector<int>& numbers) {
  if (Error error = ShareMaxmemory(numbers)) return error;
  if (shares_.are_equal() || is_finishing_) return {};
  std::vector<NodeLoad> loads;
  if (Error error = ReadLoads(numbers, loads)) return error;
  const std::vector<double> fractions = DivideMemory(loads, shares_.SumOfFractions());
  // The shares that fall come first, so that the sum never rises.
  std::multimap<double, size_t> by_change;
  for (size_t i = 0; i < numbers.size(); ++i) by_change.emplace(fractions[i] - shares_.FractionOf(numbers[i]), i);
  constexpr double kWorthSaving = 0.002;
  if (std::max(-by_change.begin()->first, by_change.rbegin()->first) < kWorthSaving) return {};
  for (const auto& [change, i] : by_change) {
    if (Error error = shares_.SetFraction(numbers[i], fractions[i])) return error;
    if (Error error = Send(numbers[i], shares_.Of(numbers[i]))) return error;
  }
  return {};
}

// Otherwise each node would load the keys of its former slots at the next start, before it drops them again.
Error MemoryBalancer::RewriteLogs() {
  for (int number = 1; number <= setup_.shape.nodes(); ++number) {
    Reply reply;
    if (Error error = client_.Call(number, {"INFO", "persistence"}, &reply)) return error;
    const status::Fields info = status::Fields::OfInfo(reply.text);
    if (info.Number("aof_rewrite_in_progress") == 0) {
      if (info.Number("aof_enabled") == 0 || number <= last_rewritten_) continue;
      if (Error error = client_.Call(number, {"BGREWRITEAOF"})) return error;
      last_rewritten_ = number;
    }
    if (number >= last_rewritten_) return NameOfNode(number) + " is rewriting its AOF";
  }
  return {};
}

Error MemoryBalancer::Finish() {
  if (shares_.are_equal()) return {};
  is_finishing_ = true;
  const NodeShares equal = shares_.Equal();
  const bool sets_disk = equal.disk_bytes != 0 && !directory_.SharedOption("tiering-max-size");
  std::multimap<double, int, std::greater<>> largest_first;  // so that the sum never exceeds the limit
  for (int number = 1; number <= setup_.shape.nodes(); ++number)
    largest_first.emplace(shares_.FractionOf(number), number);
  for (const auto& [fraction, number] : largest_first) {
    if (Error error = Send(number, equal)) return error;
    if (!sets_disk) continue;
    if (Error error = client_.Call(number, {"CONFIG", "SET", "tiering-max-size", std::to_string(equal.disk_bytes)}))
      return error;
  }
  if (Error error = RewriteLogs()) return error;
  return shares_.Equalise();
}

}  // namespace tessera::tools::supervisor
