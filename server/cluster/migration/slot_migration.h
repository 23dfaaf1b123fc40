// The records of this node's running and recent atomic slot migrations, for CLUSTER GETSLOTMIGRATIONS and CLUSTER
// MIGRATION STATUS. SlotExports and SlotImports do the work.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/base/types.h"

namespace tessera {

struct SlotMigration {
  enum class Operation : uint8_t { kImport, kExport };
  enum class State : uint8_t {
    kConnecting,
    kSnapshot,   // what the slots held at the beginning is on its way
    kStream,     // what has changed since
    kPaused,     // writes wait at the source
    kGranted,    // the target may take the slots
    kOnPrimary,  // this replica's primary imports them
    kSucceeded,
    kFailed,
    kCancelled,
  };
  bool ended() const { return state >= State::kSucceeded; }

  std::string id;
  Operation operation = Operation::kImport;
  cluster::SlotSet slots;
  cluster::NodeId source, target;
  State state = State::kConnecting;
  std::string message = {};  // why it failed
  // Unix time.
  int64_t created_ms = 0, updated_ms = 0, heard_ms = 0;
  int64_t pause_began_ms = 0, pause_ms = 0;
  uint64_t unsent_bytes = 0;
};

// "0-5 7-7", "0-5,7-7"
std::string RangesText(const cluster::SlotSet& slots, std::string_view separator);
// First and last of each range, as words of a command.
void AppendRanges(const cluster::SlotSet& slots, std::vector<std::string>& words);

class SlotMigrationLog {
 public:
  using Entries = std::deque<std::shared_ptr<SlotMigration>>;  // the newest first

  std::shared_ptr<SlotMigration> Add(SlotMigration job) {
    entries_.push_front(std::make_shared<SlotMigration>(std::move(job)));
    return entries_.front();
  }
  // Forgets the oldest that have ended.
  void Trim(size_t most);
  const Entries& entries() const { return entries_; }
  uint64_t CountActive() const {
    return static_cast<uint64_t>(std::ranges::count_if(entries_, [](const auto& job) { return !job->ended(); }));
  }
  // One that is under way with any of these slots; null: none.
  const SlotMigration* Overlapping(const cluster::SlotSet& slots) const;

 private:
  Entries entries_;
};

}  // namespace tessera
