// The output of a feed: one sequence of batches for all shards of a source. `copy` applies it to a target, `backup
// --follow` stores it, and `restore --until` applies what was stored. See docs/internals/copy.md.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "protocol/error.h"
#include "server/replication/copy/changes.h"
#include "server/replication/copy/positions.h"

namespace tessera::tools {

using cluster::SlotSet;
using copy::Change;
using copy::Positions;

// A server applies a batch of this size in about a millisecond.
inline constexpr size_t kFullBatchBytes = 128 << 10;
inline constexpr int kAllDatabases = -1;

// Positions from which no feed can resume.
inline constexpr const char *kLoadingPosition = "loading", *kBusyPosition = "busy";

// In a batch of definitions. A flush has dropped all search indexes.
inline constexpr std::string_view kDropAllIndexes = "DROP-ALL-INDEXES";

struct Batch {
  // Files have these numbers.
  enum class Kind : uint8_t {
    kChanges,       // they bring `slots` to `position`
    kBeginReplace,  // `slots` get new contents, ...
    kEndReplace,    // ... and lose the keys that no change has named since
    kFlush,         // `slots` lose their keys in the database `number`
    kDefinitions,   // changes of functions and indexes, which may be repeated
    kTick,          // the batches so far add up to the whole source at the Unix time `number`, in milliseconds
    kHashPrefixes,  // only at the start of a file: `changes` has the text of the source's hash prefixes
  };

  Kind kind = Kind::kChanges;
  SlotSet slots = {};
  std::string position = kBusyPosition;
  std::string changes = {};
  bool of_valkey = false;
  int64_t number = 0;
};

class Sink {
 public:
  virtual ~Sink() = default;
  // Does nothing after an error.
  virtual void Write(const Batch& batch) = 0;
  virtual const Error& error() const = 0;

  // The sink calls it during long work, so that the source keeps the connections. It must not call it while it makes no
  // progress, because the source buffers its changes meanwhile.
  std::function<void()> keep_alive;
};

// A place in the replication stream of one shard.
struct SourcePosition {
  static std::optional<SourcePosition> Decode(std::string_view text);
  std::string Encode() const;

  std::string history;  // the replication ID
  int64_t offset = 0;
  int db = 0;
  SlotSet used = {};  // the shard has no keys in other slots
};

}  // namespace tessera::tools
