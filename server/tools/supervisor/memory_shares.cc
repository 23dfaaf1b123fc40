#include "server/tools/supervisor/memory_shares.h"

#include <algorithm>
#include <vector>

#include "cluster/base/text.h"
#include "server/config/special_options.h"
#include "server/memory/compaction_policy.h"

namespace tessera::tools::supervisor {
namespace {

constexpr std::string_view kDivisorFile = "memory-divisor", kShareFile = "memory-share";
// These two belong to the first node: the maxmemory that `run` was last started with, and pending_maxmemory.
constexpr std::string_view kGivenFile = "maxmemory-given", kPendingFile = "maxmemory-pending";
// The used_memory of a node without keys, and the memory that its process needs beyond used_memory.
constexpr uint64_t kEmptyNodeBytes = 3 << 20, kProcessBytes = 4 << 20;

config::Share ShareOfFraction(double fraction) {
  constexpr uint32_t kParts = 100'000;
  return {static_cast<uint32_t>(std::clamp<double>(fraction * kParts, 1, INT32_MAX)), kParts};
}

double FractionOfShare(config::Share share) { return static_cast<double>(share.numerator) / share.denominator; }

double RatioOfBytes(uint64_t part, uint64_t whole) { return static_cast<double>(part) / static_cast<double>(whole); }

}  // namespace

Error MemoryShares::Prepare() {
  const int wanted = setup_.shape.nodes();
  std::vector<int> new_nodes;
  bool is_changing = false;
  double taken = 0;
  for (const int number : directory_.NodeNumbers()) {
    int& divisor = divisors_[number];
    if (!cluster::ParseNumber(directory_.ReadNodeFile(number, kDivisorFile), divisor) || divisor < 1) {
      divisor = wanted;
      new_nodes.push_back(number);
      continue;
    }
    const std::optional<config::Share> share = config::ParseShare(directory_.ReadNodeFile(number, kShareFile));
    is_changing |= divisor != wanted || share.has_value();
    fractions_[number] = share ? FractionOfShare(*share) : 1.0 / divisor;
    taken += fractions_[number];
  }
  if (Error error = FindPendingMaxmemory(divisors_.at(1))) return error;
  if (!is_changing) return Equalise();
  // The nodes with data get all that the new ones do not need to start. The gaps of their allocators are not known yet.
  const double to_start = std::min(RatioOfBytes(kEmptyNodeBytes, DividedBytes()), SumOfFractions() / 2 / wanted);
  const double rest = SumOfFractions() - to_start * static_cast<double>(new_nodes.size());
  for (auto& [number, fraction] : fractions_) fraction *= rest / taken;
  for (const int number : new_nodes) fractions_[number] = to_start;
  for (auto& [number, divisor] : divisors_) {
    if (!setup_.IsSurplus(number)) divisor = std::min(divisor, wanted);
    if (Error error = SetFraction(number, fractions_[number])) return error;
    if (Error error = directory_.WriteNodeFile(number, kDivisorFile, std::to_string(divisor))) return error;
  }
  return {};
}

NodeShares MemoryShares::Equal() const {
  const config::Share share = {1, static_cast<uint32_t>(setup_.shape.nodes())};
  return {share, share, share.Of(setup_.tiering_bytes)};
}

NodeShares MemoryShares::Of(int number) const {
  NodeShares shares = Equal();
  if (!are_equal()) {
    // A node keeps its data below kCeilingPercent of its part of the container. The nodes divide the rest equally.
    const double for_data = RatioOfBytes(DividedBytes(), setup_.config.memory_limit) * 100 / kCeilingPercent;
    const double for_the_rest = (1 - for_data * SumOfFractions()) / static_cast<double>(divisors_.size());
    const double fraction = FractionOf(number);
    shares = {.maxmemory = ShareOfFraction(fraction),
              .container = ShareOfFraction(for_data * fraction + for_the_rest),
              .disk_bytes = config::Share{5, 4 * static_cast<uint32_t>(divisors_.at(number))}.Of(setup_.tiering_bytes)};
  }
  // The nodes start with the shared value, and must not evict the keys that the pending one has room for.
  if (const uint64_t shared = SharedMaxmemory().value_or(0); shared != 0 && pending_maxmemory_ > shared)
    shares.maxmemory = ShareOfFraction(FractionOfShare(shares.maxmemory) * RatioOfBytes(Maxmemory(), shared));
  return shares;
}

std::optional<uint64_t> MemoryShares::SharedMaxmemory() const {
  const std::optional<std::string> text = directory_.SharedOption("maxmemory");
  if (!text) return std::nullopt;
  config::Config config = setup_.config;
  const std::string_view word = *text;
  std::string error;
  return config::kMaxmemoryOption.set(config, {&word, 1}, error) ? std::optional(config.maxmemory) : std::nullopt;
}

uint64_t MemoryShares::Maxmemory() const {
  return pending_maxmemory_.value_or(SharedMaxmemory().value_or(setup_.memory_bytes));
}

// The later choice wins: that of CONFIG SET, or that of the start.
Error MemoryShares::FindPendingMaxmemory(int nodes_before) {
  const std::string given = std::to_string(setup_.memory_bytes), given_before = directory_.ReadNodeFile(1, kGivenFile);
  if (uint64_t bytes = 0; cluster::ParseNumber(directory_.ReadNodeFile(1, kPendingFile), bytes))
    pending_maxmemory_ = bytes;
  if (given == given_before) return {};
  const bool is_of_older_release = given_before.empty();  // up to 0.3.0, a shared maxmemory was the limit of each node
  if (const auto shared = SharedMaxmemory(); shared && (is_of_older_release || setup_.given.contains("maxmemory"))) {
    const uint64_t bytes = is_of_older_release ? *shared * static_cast<uint64_t>(nodes_before) : setup_.memory_bytes;
    if (Error error = directory_.WriteNodeFile(1, kPendingFile, std::to_string(bytes))) return error;
    pending_maxmemory_ = bytes;
  }
  return directory_.WriteNodeFile(1, kGivenFile, given);
}

Error MemoryShares::OnMaxmemoryShared() {
  if (Error error = directory_.WriteNodeFile(1, kPendingFile, "")) return error;
  pending_maxmemory_.reset();
  return {};
}

uint64_t MemoryShares::DividedBytes() const {
  constexpr uint64_t kDataPercentMax = 80;
  const uint64_t most = setup_.config.memory_limit / 100 * kDataPercentMax, maxmemory = Maxmemory();
  return maxmemory != 0 ? std::min(maxmemory, most) : most;
}

double MemoryShares::SumOfFractions() const {
  constexpr double kSumMax = 1.25;
  const uint64_t limit = setup_.config.memory_limit;
  const uint64_t for_data = limit - std::min<uint64_t>(limit / 2, divisors_.size() * kProcessBytes);
  return std::min(RatioOfBytes(for_data / 100 * kCeilingPercent, DividedBytes()), kSumMax);
}

Error MemoryShares::SetFraction(int number, double fraction) {
  fractions_.at(number) = fraction;
  return directory_.WriteNodeFile(number, kShareFile, config::ShareText(ShareOfFraction(fraction)));
}

Error MemoryShares::Equalise() {
  for (int number = 1; number <= setup_.shape.nodes(); ++number) {
    if (Error error = directory_.WriteNodeFile(number, kDivisorFile, std::to_string(setup_.shape.nodes())))
      return error;
    if (Error error = directory_.WriteNodeFile(number, kShareFile, "")) return error;
  }
  fractions_.clear();
  return {};
}

}  // namespace tessera::tools::supervisor
