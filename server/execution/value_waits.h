// Reads the values of a request from tiering-dir before it runs, so that handlers need not know about the disk.
//
// The request waits in HeldRequests, and then passes all gates again. The results of its reads stay in memory until it
// has run. A command that cannot wait, such as one of a script, blocks the loop instead. Loop thread.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <span>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "protocol/error.h"
#include "server/execution/footprint.h"
#include "server/execution/gatekeeper.h"
#include "server/store/disk_value.h"
#include "server/store/keyspace.h"

namespace tessera {

namespace config {
struct Config;
}
class BlockedKeys;
class Clients;
class CommandTable;
class EventLoop;
class QueryMemory;
class Tiering;

class ValueWaits {
 public:
  using Argv = std::span<const std::string_view>;
  using Verdict = Gatekeeper::Verdict;
  using Values = std::vector<store::DiskValue>;

  ValueWaits(EventLoop& loop, const config::Config& config, store::Keyspace& keyspace, const CommandTable& commands,
             Clients& clients, const BlockedKeys& blocked_keys, const QueryMemory& queries, Tiering& tiering,
             FootprintBuilder footprints);
  ValueWaits(const ValueWaits&) = delete;

  // Adds the values that the request of the next Judge reads, although their keys are not among its key arguments.
  void Need(const Footprint& footprint);
  // The last of the gates. With kHoldBack, the session's link is resumed later.
  Verdict Judge(Session& session, const CommandRow& row, Argv argv, Error& refusal);
  // The same for a command of a primary, or of the source of a migration.
  Verdict JudgeReplayed(Session& session, Argv argv, Error& refusal);
  bool IsWaiting(const Session& session) const;
  void Forget(Session& session);
  bool NeedsDisk(int db, const CommandRow& row, Argv argv);
  // Starts the reads of the session's next commands, which `input` has in RESP.
  void ReadAhead(const Session& session, std::string_view input) const;
  // For a session that cannot wait: the same, if the command before these would block the loop.
  void ReadAheadOnMiss(const Session& session, Argv argv, std::string_view input) const;
  // Blocks the loop. Keep `values` until the command has ended. Returns the error of a read, if any.
  std::string_view ReadNow(int db, const CommandRow& row, Argv argv, Values& values);
  // The running command, which is not nested, has finished with this key argument. A large one then frees its reads
  // while its reply grows. Call it in the order of the arguments.
  void FreeRead(store::EntryRef entry);

 private:
  struct Wait {
    enum class For : uint8_t { kNothing, kWriting, kAdmission, kReads };
    For reason = For::kNothing;
    Values values;
    size_t ended = 0;  // the number of leading values whose reads have ended
    size_t bytes = 0;  // that it needs; 0 for a small request
    int rounds = 0;
    int64_t waited_ms = 0;  // in all rounds
    int idle_ticks = 0;     // since it was released
  };

  void Need(int db, std::string_view key);
  void NeedKeysOf(int db, const CommandRow& row, Argv argv);
  // Returns whether the request may need more memory.
  bool FindNeeds(const Session& session, const CommandRow& row, Argv argv);
  bool LimitNeeds(const Session& session, const CommandRow& row);
  void NeedForWokenClients(const Session& session, const CommandRow& row, Argv argv);
  Values StartReads();
  std::string_view FirstError(std::span<const store::DiskValue> values);
  Verdict JudgeNeeds(Session& session, const CommandRow& row, Argv argv, Error& refusal);
  Verdict Hold(Session& session, Wait::For reason, size_t bytes, Values values);
  bool IsOverdue(uint64_t session_id, const Wait& wait) const;
  void Release(uint64_t session_id, Wait& wait);
  size_t NeededBytes() const;
  bool HasMemoryFor(size_t bytes) const;
  void AdmitNext();
  void ReleaseReady();
  void Tick();

  EventLoop& loop_;
  const config::Config& config_;
  store::Keyspace& keyspace_;
  const CommandTable& commands_;
  Clients& clients_;
  const BlockedKeys& blocked_keys_;
  const QueryMemory& queries_;
  Tiering& tiering_;
  FootprintBuilder footprints_;

  std::vector<store::EntryRef> needed_;  // of the request at hand; all are on disk
  std::vector<KeyPosition> positions_;
  std::unordered_map<uint64_t, Wait> waits_;  // by the ID of the session
  std::deque<uint64_t> unadmitted_;           // the sessions that wait until other large reads have ended
  Values passed_;                             // of the last request that has passed
  size_t next_freed_ = SIZE_MAX;              // in passed_
  bool has_merged_needs_ = false;             // a key that the request repeats is only once in needed_
  uint64_t progress_seen_ = 0;
  int64_t next_warning_ms_ = 0;
};

}  // namespace tessera
