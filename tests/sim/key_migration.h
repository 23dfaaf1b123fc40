// Key-by-key slot migration under synchronous replication: the marks of open slots in the replication stream, and an
// operator who repeats each step after a failure, as `redis-cli --cluster fix` would.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "tests/sim/world.h"

namespace tessera::sim {

class KeyMigration {
 public:
  // `committed` returns how many entries of a primary's log are committed.
  KeyMigration(World& world, Random& random, std::function<size_t(int node)> committed);

  // The source has deleted the keys of a slot, which the target has committed.
  std::function<void(Slot slot, const std::vector<uint64_t>& values)> on_moved;

  void Start(Slot slot, int source, int target);
  void Abandon() { move_.reset(); }
  // If no node claims the slot of the running migration, the operator assigns it to the target from now on.
  void AssignUnownedSlot() { assigns_unowned_ = true; }
  bool running() const { return move_.has_value(); }
  void Step();

  // As a primary, and as a replica that has applied more of the stream.
  void SendMarks(int node);
  void ApplyMarks(int node);
  // A source holds its ASK replies until its mark is committed.
  bool MayAsk(Slot slot) const;
  bool HasReplicatedMark(int node, Slot slot) const;

 private:
  enum class Stage { kImporting, kMigrating, kCopy, kDelete, kTarget, kSource };
  struct Party {
    int node = -1;
    uint32_t life = 0;
    uint64_t reign = 0;
  };
  struct Move {
    Slot slot;
    NodeId source_shard, target_shard;
    Stage stage = Stage::kImporting;
    Party source = {}, target = {};
    size_t source_awaits = 0, target_awaits = 0;  // log entries that the last reply waits for
    Millis deadline_ms = 0;
  };
  struct Marks {
    uint32_t life = 0;
    uint64_t era = 0;    // the reign of a primary, or the uid of the entry that a replica has applied
    size_t entries = 0;  // of the log, up to the latest marks
    cluster::MarksBySlot marks;
    bool of_primary = false;
  };

  Party PrimaryOf(const NodeId& shard);
  bool IsPresent(const Party& party) const;
  bool IsClaimed(Slot slot) const;
  bool Execute(Move& move);  // false: the step has failed

  World& world_;
  Random& random_;
  std::function<size_t(int)> committed_;
  std::optional<Move> move_;
  bool assigns_unowned_ = false;
  std::map<int, Marks> marks_;
  std::map<uint64_t, cluster::MarksBySlot> marks_of_entry_;  // by uid
};

}  // namespace tessera::sim
