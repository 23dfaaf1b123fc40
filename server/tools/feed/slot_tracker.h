// Joins the streams of a source's shards while slots move between them. It uses no sockets.
//
// The output mirrors each slot of one shard, the slot's holder. What another shard does in that slot goes into a log,
// which starts from an empty slot. At the end of a round, the shards' own views decide:
//
// - A slot with a new owner is replaced by the owner's log. So an atomic import counts only if it succeeds, and the
//   deletions of the former owner never count.
// - While a slot moves key by key, the holder's changes come first, and then the importer's. A key belongs to the
//   importer from its first change there.
// - If a needed log is incomplete, its shard starts again with a snapshot.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <unordered_set>
#include <vector>

#include "server/tools/backup/coverage.h"
#include "server/tools/feed/command_keys.h"
#include "server/tools/feed/temporary_file.h"

namespace tessera::tools {

using ShardId = int;                             // 0: none
using ShardViews = std::map<ShardId, SlotView>;  // of the shards that take part in a round

class SlotTracker {
 public:
  explicit SlotTracker(Sink& sink) : sink_(sink) {}

  // The shard becomes the holder of those `slots` that have none. Its logs of the slots `unknown` are incomplete.
  void Add(ShardId shard, const SlotSet& slots, const SlotSet& unknown);
  void Remove(ShardId shard);
  void SetValkey(ShardId shard, bool is_valkey) { shards_[shard].is_valkey = is_valkey; }

  // The shard writes its changes of these slots to the sink itself. It passes the others to Keep.
  bool IsDirect(ShardId shard, uint16_t slot) const { return holders_[slot] == shard && !deferred_[slot]; }
  SlotSet Direct(ShardId shard) { return shards_[shard].held & ~deferred_; }
  SlotSet Used(ShardId shard);

  void Keep(ShardId shard, uint16_t slot, int db, const Words& command);
  void OnKeyArrival(ShardId shard, uint16_t slot);
  void OnEmptied(ShardId shard, const SlotSet& slots);
  // The shard has changed these slots in a way that a log cannot hold.
  void OnUnknownChange(ShardId shard, const SlotSet& slots);

  // The views must be older than the offsets at which the round ends.
  void BeginRound(const ShardViews& views);
  struct Outcome {
    SlotSet behind = {};
    std::set<ShardId> to_restart = {};
  };
  Outcome EndRound(const ShardViews& views);

  const Error& error() const { return file_.error(); }

 private:
  struct Shard {
    SlotSet held, unknown;
    SlotSet to_replace;  // within EndRound
    bool is_valkey = false;
  };
  struct Log {
    std::vector<std::pair<uint64_t, size_t>> in_file;
    std::string rest;
    bool has_arrivals = false;
    int idle_rounds = 0;  // in which the holder has not moved any key
  };
  struct Move {
    Log of_holder;
    std::map<ShardId, Log> logs;
    ShardId importer = 0;
    std::unordered_set<std::string> imported;
    bool has_returned = false;  // a key has come back to the holder
  };

  // These return false if the slot is behind afterwards.
  bool Settle(uint16_t slot, Move& move, const ShardViews& views, Outcome& outcome);
  bool StayWithHolder(uint16_t slot, Move& move, const ShardViews& views);
  bool WriteLogOfHolder(uint16_t slot, Move& move);

  static ShardId ImporterOf(uint16_t slot, const Move& move, const ShardViews& views);
  void WriteLog(ShardId shard, Move& move);
  void Replace(ShardId owner, const SlotSet& slots);
  void HandOver(uint16_t slot, ShardId owner);
  void DropHolder(uint16_t slot);
  void Consume(Log& log, ShardId shard, const std::function<bool(const Change&)>& admit);
  void Spill();
  void Flush();

  Sink& sink_;
  std::map<ShardId, Shard> shards_;
  std::vector<ShardId> holders_ = std::vector<ShardId>(cluster::kSlotCount);
  SlotSet deferred_;  // the holder's changes go into a log too
  std::map<uint16_t, Move> moves_;
  TemporaryFile file_;
  size_t unspilled_bytes_ = 0;
  CommandKeys command_;
  Batch batch_;
};

}  // namespace tessera::tools
