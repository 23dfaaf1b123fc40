// The checker of the simulated transactions. The value of a slot is the list of the attempts that have written to it,
// so the final values give the order of all writes, and each read has a place in that order.
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "cluster/base/types.h"
#include "cluster/transactions/coordinator.h"

namespace tessera::cluster::transactions {

using Value = std::u16string;
using Values = std::map<Slot, Value>;

struct Attempt {
  Millis began = 0, ended = 0;
  Coordinator::Outcome outcome = Coordinator::Outcome::kUnknown;
  Values reads = {};
  std::vector<Slot> writes = {};
};

inline bool HasCycle(const std::vector<std::vector<size_t>>& successors) {
  enum class Mark : uint8_t { kNew, kOpen, kDone };
  std::vector<Mark> marks(successors.size());
  const std::function<bool(size_t)> reaches_cycle = [&](size_t node) {
    if (marks[node] != Mark::kNew) return marks[node] == Mark::kOpen;
    marks[node] = Mark::kOpen;
    for (const size_t next : successors[node])
      if (next != node && reaches_cycle(next)) return true;
    marks[node] = Mark::kDone;
    return false;
  };
  for (size_t node = 0; node < successors.size(); ++node)
    if (reaches_cycle(node)) return true;
  return false;
}

inline bool HasPartOfAnAttempt(const std::deque<Attempt>& attempts, const Values& values) {
  for (const auto& [slot, value] : values)
    for (const char16_t number : value)
      for (const Slot other : attempts[number].writes)
        if (values.at(other).find(number) == Value::npos) return true;
  return false;
}

// Returns an empty string if one server could have run the attempts, each at one instant before its reply.
inline std::string ViolationIn(const std::deque<Attempt>& attempts, Values last) {
  using Outcome = Coordinator::Outcome;
  std::vector<std::vector<size_t>> successors(attempts.size());
  for (const auto& [slot, value] : last)
    for (size_t i = 1; i < value.size(); ++i) successors[value[i - 1]].push_back(value[i]);
  for (size_t number = 0; number < attempts.size(); ++number) {
    const Attempt& attempt = attempts[number];
    const std::string name = "attempt " + std::to_string(number);
    const auto times_in = [&](Slot slot) { return std::ranges::count(last[slot], static_cast<char16_t>(number)); };
    const bool committed = attempt.outcome == Outcome::kCommitted;
    if (!committed && std::ranges::none_of(attempt.writes, times_in)) continue;
    if (!committed && attempt.outcome != Outcome::kUnknown) return name + " is applied, but was reported as failed";
    for (const Slot slot : attempt.writes)
      if (times_in(slot) != 1) return name + " is not applied exactly once in each slot";
    for (const auto& [slot, seen] : attempt.reads) {
      if (!last[slot].starts_with(seen)) return name + " has read a write that was lost";
      if (!seen.empty()) successors[seen.back()].push_back(number);
      if (seen.size() < last[slot].size()) successors[number].push_back(last[slot][seen.size()]);
    }
    for (size_t later = number; committed && later < attempts.size(); ++later)
      if (attempts[later].began > attempt.ended) successors[number].push_back(later);
  }
  return HasCycle(successors) ? "no serial order explains the reads" : "";
}

}  // namespace tessera::cluster::transactions
