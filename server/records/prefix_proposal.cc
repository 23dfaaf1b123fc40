#include "server/records/prefix_proposal.h"

#include <algorithm>

#include "cluster/base/hash_prefixes.h"

namespace tessera {

void PrefixProposal::Add(std::string_view shared, int64_t now_ms) {
  constexpr size_t kSharedBytesMax = 128;
  shared = shared.substr(0, kSharedBytesMax);
  const size_t first_end = shared.find_first_of(": *");
  if (first_end == shared.npos || shared[first_end] != ':') return;
  // The later segments usually name one queue or user of many.
  std::string rule(shared.substr(0, first_end + 1));
  for (auto segments = std::ranges::count(shared, ':'); segments > 1; --segments) rule += "*:";
  lead_ = Scripts(now_ms);
  if (lead_ == 0 && cluster::HashPrefixes::Refusal(rule).empty()) rule_ = rule;
  if (rule == rule_) {
    ++lead_;
    last_ms_ = now_ms;
  } else if (lead_ > 0) {
    --lead_;
  }
}

}  // namespace tessera
