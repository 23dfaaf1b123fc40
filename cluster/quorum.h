// Which nodes vote, and what a majority of them is. Failure reports, elections and leases all count through this file,
// so that any two of their majorities share a voter.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "cluster/core.h"

namespace tessera::cluster {

inline bool ServesSlots(const NodeView& node) { return node.is(kPrimary) && node.slot_count > 0; }
inline bool Votes(const NodeView& node) { return ServesSlots(node); }

struct Tally {
  int agreeing = 0;
  int voters = 0;

  int needed() const { return voters / 2 + 1; }
  bool reached() const { return agreeing >= needed(); }
};

// A view of the node table. It must not be kept while nodes are added or removed.
class Quorum {
 public:
  explicit Quorum(std::span<NodeView* const> nodes) : nodes_(nodes) {}

  // Counts the voters for which `agrees(node)` is true.
  template <typename Predicate>
  Tally Count(Predicate agrees) const {
    Tally tally;
    for (const NodeView* node : nodes_) {
      if (!Votes(*node)) continue;
      ++tally.voters;
      if (agrees(*node)) ++tally.agreeing;
    }
    return tally;
  }

  // The greatest value that `value_of(node)` reaches on a majority of the voters. 0 if there are no voters.
  template <typename Function>
  int64_t MajorityValue(Function value_of) const {
    std::vector<int64_t> values;
    for (const NodeView* node : nodes_)
      if (Votes(*node)) values.push_back(value_of(*node));
    if (values.empty()) return 0;
    const auto last_needed = values.begin() + static_cast<ptrdiff_t>(values.size() / 2);
    std::nth_element(values.begin(), last_needed, values.end(), std::greater<>());
    return *last_needed;
  }

  bool empty() const {
    return std::ranges::none_of(nodes_, [](const NodeView* node) { return Votes(*node); });
  }
  int majority() const {
    return Count([](const NodeView&) { return false; }).needed();
  }

 private:
  std::span<NodeView* const> nodes_;
};

// Whether every voter that is still reachable can vote twice for one shard, in different epochs.
bool VotersVoteAgain(std::span<NodeView* const> nodes);

}  // namespace tessera::cluster
