// Turns the batches of a snapshot into its bytes: it expands, encodes, compresses and sums. Only the constructor uses
// the keyspace. Owned by a SnapshotJob; one thread at a time.
#pragma once

#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "persistence/aof/aof_sum.h"
#include "persistence/aof/aof_writer.h"
#include "persistence/rdb/rdb_writer.h"
#include "server/base/slice.h"
#include "server/durability/snapshot_batch.h"
#include "server/durability/snapshot_options.h"
#include "server/values/value_walk.h"

namespace tessera {

class SnapshotEncoder {
 public:
  // The result of one call of Encode.
  struct Output {
    std::string bytes;
    size_t finished_batches = 0;
    bool is_last = false, ends_between_commands = true;
    // These are about the whole snapshot so far.
    bool has_failed = false;
    size_t memory_bytes = 0;  // of the encoder and of `bytes`
  };

  SnapshotEncoder(const store::Keyspace& keyspace, const SnapshotOptions& options);

  // Stops after about `bytes_max` of output, or when `pause` asks for it. Call TakeOutput next. The following call must
  // begin with the first batch that is not finished.
  void Encode(std::span<const SnapshotBatch* const> batches, size_t bytes_max, const Pause& pause);
  // Reuses the memory that `output` had.
  void TakeOutput(Output& output);

 private:
  struct DatabaseSize {
    uint64_t keys = 0, volatile_keys = 0;
  };

  void SelectDatabase(int db);
  void Expand();
  // These return true while the item has more steps.
  bool StepItem();
  bool StepFrozenString();
  bool StepObject();
  void UpdateChecksum();

  const bool is_rdb_, has_sum_lines_;
  std::string buffer_;
  persistence::RdbWriter rdb_;
  persistence::AofCommandWriter commands_;
  persistence::SnapshotVisitor& writer_;
  persistence::AofSum sum_;  // of the commands
  int database_ = -1;
  std::vector<DatabaseSize> database_sizes_;
  // A dictionary is for one thread, so this has a copy of each.
  std::map<std::shared_ptr<const store::Dictionary>, store::Dictionary> dictionaries_;

  SnapshotBatch::Position position_;
  size_t finished_batches_ = 0;
  bool is_in_item_ = false, has_ended_ = false;
  SnapshotBatch::Item item_;
  std::string expanded_text_, piece_;
  std::unique_ptr<store::Object> expanded_object_;
  std::unique_ptr<ValueWalk> walk_;
};

}  // namespace tessera
