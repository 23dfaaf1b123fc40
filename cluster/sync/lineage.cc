#include "cluster/sync/lineage.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <set>

#include "cluster/base/text.h"

namespace tessera::cluster {

bool Lineage::Add(HistoryFork fork) {
  if (fork.id == 0 || fork.parent == 0 || fork.offset <= 0) return false;
  const auto known = std::ranges::find_if(
      forks_, [&](const HistoryFork& other) { return other.id == fork.id && other.parent == fork.parent; });
  if (known != forks_.end()) {
    // A replica sees a fork at its own offset, which may be less than its primary's.
    fork.offset = std::max(fork.offset, known->offset);
    fork.epoch = std::max(fork.epoch, known->epoch);
    if (fork == *known) return false;
    forks_.erase(known);
  } else if (forks_.size() == LineageReport::kForksMax) {
    if (fork < forks_.back()) return false;
    forks_.pop_back();
  }
  forks_.insert(std::ranges::upper_bound(forks_, fork, std::greater()), fork);
  return true;
}

bool Lineage::Extends(HistoryPoint longer, HistoryPoint shorter) const {
  if (longer.offset <= shorter.offset || shorter.id == 0) return false;
  std::set<HistoryId> with_all_writes = {shorter.id};
  for (size_t found = 0; found != with_all_writes.size();) {
    found = with_all_writes.size();
    for (const HistoryFork& fork : forks_) {
      const bool is_related = with_all_writes.contains(fork.id) || with_all_writes.contains(fork.parent);
      if (is_related && fork.offset >= shorter.offset) with_all_writes.insert({fork.id, fork.parent});
    }
  }
  return with_all_writes.contains(longer.id);
}

void Lineage::AppendVariables(std::string& text) const {
  for (const HistoryFork& fork : forks_)
    text += fmt::format(" historyFork {},{},{},{}", fork.epoch, fork.offset, fork.id, fork.parent);
}

bool Lineage::ParseVariable(std::string_view name, std::string_view value) {
  if (name != "historyFork") return true;
  const std::vector<std::string_view> fields = Split(value, ',', /*skip_empty=*/false);
  HistoryFork fork;
  const bool is_valid = fields.size() == 4 && ParseNumber(fields[0], fork.epoch) &&
                        ParseNumber(fields[1], fork.offset) && ParseNumber(fields[2], fork.id) &&
                        ParseNumber(fields[3], fork.parent);
  if (is_valid) Add(fork);
  return is_valid;
}

}  // namespace tessera::cluster
