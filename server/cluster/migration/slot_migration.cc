#include "server/cluster/migration/slot_migration.h"

#include <fmt/format.h>

#include <algorithm>

namespace tessera {

std::string RangesText(const cluster::SlotSet& slots, std::string_view separator) {
  std::string text;
  cluster::ForEachRange(slots, [&](cluster::Slot first, cluster::Slot last) {
    text += fmt::format("{}{}-{}", text.empty() ? "" : separator, first, last);
  });
  return text;
}

void AppendRanges(const cluster::SlotSet& slots, std::vector<std::string>& words) {
  cluster::ForEachRange(slots, [&](cluster::Slot first, cluster::Slot last) {
    words.insert(words.end(), {std::to_string(first), std::to_string(last)});
  });
}

void SlotMigrationLog::Trim(size_t most) {
  const auto ended = [](const auto& job) { return job->ended(); };
  for (auto count = static_cast<size_t>(std::ranges::count_if(entries_, ended)); count > most; --count)
    entries_.erase(std::prev(std::find_if(entries_.rbegin(), entries_.rend(), ended).base()));
}

const SlotMigration* SlotMigrationLog::Overlapping(const cluster::SlotSet& slots) const {
  for (const auto& job : entries_)
    if (!job->ended() && (job->slots & slots).any()) return job.get();
  return nullptr;
}

}  // namespace tessera
