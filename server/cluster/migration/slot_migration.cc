#include "server/cluster/migration/slot_migration.h"

#include <fmt/format.h>

#include <algorithm>

namespace tessera {

std::string RangesText(const cluster::SlotSet& slots, std::string_view separator) {
  std::string text;
  for (size_t first = slots._Find_first(); first < slots.size();) {
    size_t last = first;
    while (last + 1 < slots.size() && slots.test(last + 1)) ++last;
    text += fmt::format("{}{}-{}", text.empty() ? "" : separator, first, last);
    first = slots._Find_next(last);
  }
  return text;
}

void AppendRanges(const cluster::SlotSet& slots, std::vector<std::string>& words) {
  for (size_t first = slots._Find_first(); first < slots.size();) {
    size_t last = first;
    while (last + 1 < slots.size() && slots.test(last + 1)) ++last;
    words.push_back(std::to_string(first));
    words.push_back(std::to_string(last));
    first = slots._Find_next(last);
  }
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
