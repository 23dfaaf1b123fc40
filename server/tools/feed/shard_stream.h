// Turns what one shard sends after PSYNC into batches: a snapshot, if there is one, and then its changes. It uses no
// sockets, and outlives the connections to the shard's primaries.
#pragma once

#include <map>
#include <memory>
#include <optional>

#include "protocol/resp_parser.h"
#include "server/tools/feed/expiries.h"
#include "server/tools/feed/metrics.h"
#include "server/tools/feed/slot_tracker.h"
#include "server/tools/progress.h"

namespace tessera::tools {

class SnapshotReader;

class ShardStream {
 public:
  struct Shared {
    Sink& sink;
    FeedMetrics& metrics;
    Progress& progress;
    SlotTracker tracker{sink};
    CommandKeys command = {};
    std::function<void(ShardId, Expiries&)> read_expiries = {};  // from the shard's primary
    // Of a command that the primary has renamed. Empty if it is unknown.
    std::function<std::string(ShardId, std::string_view)> read_original_name = {};
    KeyFilter counted = {};  // in the metrics
    bool allows_sparse_batches = false;
    cluster::HashPrefixes prefixes = {};
  };
  struct Node {
    bool is_valkey = false;
    bool shares_indexes = false;  // a flush of one shard does not drop them
    bool is_before_redis_7 = false;
  };

  ShardStream(ShardId id, Shared& shared);
  ~ShardStream();
  ShardStream(const ShardStream&) = delete;

  // Call it for each position that the sink has in this history, in any order.
  void ResumeFrom(const SourcePosition& position, const SlotSet& slots);
  // `last_offset` is the end of the history on a node with these slots.
  bool CanContinue(int64_t last_offset, const SlotSet& owned) const;

  // The two replies to PSYNC. Without a history, the position comes from the snapshot.
  void Continue(std::string_view history, Node node);
  void BeginSnapshot(std::string_view history, int64_t offset, const SlotSet& owned, Node node);

  // Reads a snapshot at once, and keeps the changes for ReadUpTo.
  Error Receive(std::string_view bytes);
  // The source has run the commands of the next ReadUpTo between these Unix times.
  void SetPeriod(int64_t begin_ms, int64_t end_ms);
  // Stops early if it needs more bytes. After an error with the code kTryAgain, the shard needs a new snapshot.
  Error ReadUpTo(int64_t offset);
  // Writes the changes that have been read, with their position.
  void Checkpoint();

  bool is_loading() const { return snapshot_ != nullptr; }
  uint64_t snapshot_keys() const { return snapshot_keys_; }
  const SourcePosition& position() const { return position_; }

 private:
  Error ReadSnapshot(std::string_view bytes);
  void AddOfSnapshot(uint16_t slot, int db, const Words& command);
  Error FindEndOfUnit(size_t& size);
  Error ReadCommand();
  bool ParseRenamedCommand();
  Error RefuseCommand() const;
  void CountChange();
  bool ReadSlotCommand();
  void ConvertExpiry();
  void CorrectExpiries();
  void AddOldClaim(uint16_t slot);
  Error AddAcrossSlots();
  void Add(uint16_t slot, const Words& command);
  void Define(const Words& command);
  void Flush(int db);
  void WriteBatch(std::string position);
  bool WriteSparseBatch();
  void AdmitSlots();
  SlotSet ActiveSlots() const { return shared_.tracker.Direct(id_) & ~ahead_; }

  const ShardId id_;
  Shared& shared_;
  Node node_;
  SourcePosition position_;             // before the current unit, which is a command or a transaction
  std::map<int64_t, SlotSet> waiting_;  // the sink has their changes up to these offsets
  SlotSet ahead_;                       // all of those
  SlotSet unknown_;                     // used at the resumed position, but without a position in this history

  std::string input_;
  size_t read_ = 0, scanned_ = 0;  // the start of the current unit, and the bytes of it that are whole commands
  protocol::RequestParser parser_{{.max_bulk = INT64_MAX}};
  Words words_;
  int db_ = 0;
  std::string unit_;
  Batch batch_;
  std::optional<SourcePosition> of_all_slots_;         // the last checkpoint, if only sparse batches have followed
  std::map<std::string, std::string> original_names_;  // of renamed commands

  int64_t period_end_ms_ = 0;
  bool is_period_short_ = true;
  std::string expiry_argument_;
  Expiries doubtful_in_unit_, doubtful_in_batch_;  // their expiry times may be too late

  std::unique_ptr<SnapshotReader> snapshot_;
  uint64_t snapshot_keys_ = 0;
};

}  // namespace tessera::tools
