#include "server/tools/history/database_swaps.h"

#include "cluster/base/text.h"

namespace tessera::tools {

std::optional<std::pair<int, int>> DatabaseSwaps::SwapIn(const Change& change) {
  std::pair<int, int> databases;
  if (change.slot == copy::kSeveralSlots && command_.Parse(change) && command_.row->swaps_databases() &&
      cluster::ParseNumber(command_.argv[1], databases.first) &&
      cluster::ParseNumber(command_.argv[2], databases.second))
    return databases;
  return std::nullopt;
}

void DatabaseSwaps::Collect(const Batch& batch) {
  std::string_view changes = batch.changes;
  for (Change change; copy::TakeChange(changes, change);)
    if (const auto databases = SwapIn(change)) swaps_.push_back(*databases);
}

int DatabaseSwaps::FinalOf(int db) const {
  const auto found = final_.find(db);
  return found != final_.end() ? found->second : db;
}

void DatabaseSwaps::Swap(std::pair<int, int> databases) {
  const int of_first = FinalOf(databases.first);
  final_[databases.first] = FinalOf(databases.second);
  final_[databases.second] = of_first;
}

void DatabaseSwaps::Rewind() {
  final_.clear();
  for (auto swap = swaps_.rbegin(); swap != swaps_.rend(); ++swap) Swap(*swap);
}

void DatabaseSwaps::Apply(Batch& batch) {
  if (batch.kind == Batch::Kind::kFlush) batch.number = FinalOf(static_cast<int>(batch.number));
  if (swaps_.empty() || batch.kind != Batch::Kind::kChanges) return;
  std::string out;
  std::string_view changes = batch.changes;
  for (Change change; copy::TakeChange(changes, change);) {
    if (const auto databases = SwapIn(change)) {
      Swap(*databases);
      continue;
    }
    std::string other_db;
    if (command_.Parse(change) && command_.db_argument != 0)
      command_.argv[command_.db_argument] = other_db = std::to_string(FinalOf(command_.keys[1].db));
    copy::AppendChange(out, change.slot, FinalOf(change.db), command_.argv);
  }
  batch.changes = std::move(out);
}

}  // namespace tessera::tools
