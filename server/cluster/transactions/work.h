// One shard's part of a transaction across slots: a series of items, each a RESP array of its kind with its database,
// and its arguments. Prepared work is stored in this form, so its meaning must not change.
#pragma once

#include <cstdint>
#include <functional>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/execution/context.h"
#include "server/execution/footprint.h"
#include "server/rows/request_keys.h"

namespace tessera::transactions {

enum class Item : char {
  kSettings = 's',       // the Unix time in milliseconds, and the RESP version, for the items that follow
  kRun = 'r',            // a command of the client, for keys of one slot; it has a reply
  kFetch = 'f',          // key excerpt...: the reply is a string of commands that create a copy of the key
  kEffect = 'e',         // a command that repeats what has happened to a copy; it has neither a reply nor events
  kEvent = 'n',          // class event key fields...: a keyspace event
  kEventOfChange = 'c',  // the same, if the effect before it has changed anything
  kPreview = 'v',        // items: the reply is a string with the result of Preview::Run
  kYields = 'y',         // the fetches that follow leave out the elements that other clients have claimed
  kOverlay = 'i',        // id: the first item of a preview, which continues the earlier ones of that transaction
  kSeed = 'z',           // number: in a preview, for the random choices of its command
  kNoTouch = 'u',        // the fetches that follow are no use of their keys; a node before version 6 ignores it
  kScan = 'S',           // steps command...: version 6: the reply is a string with the result of RunScanSteps
  // These only state conditions.
  kPermit = 'p',           // a command that the client's user must be permitted
  kKey = 'k',              // key: it must be on this node
  kAsking = 'a',           // slot: its source has replied ASK
  kWatched = 'w',          // the client's watched keys must be unchanged
  kMayExceedMemory = 'o',  // maxmemory does not refuse the items that follow
  kTrack = 'd',            // key: a script has used it, and the client may cache its reply
};

void AppendItem(std::string& work, Item item, int db, Argv arguments);
inline void AppendItem(std::string& work, Item item, int db, std::initializer_list<std::string_view> arguments) {
  AppendItem(work, item, db, Argv(arguments.begin(), arguments.size()));
}
// Every item has at least one argument. Stops and returns false at a malformed one, or when `visit` returns false.
bool ForEachItem(std::string_view work, int databases, const std::function<bool(Item, int db, Argv)>& visit);

// Adds the keys whose values the work may read.
void AddValuesOfWork(const Services& services, std::string_view work, FootprintBuilder& builder);

// The time at which an effect runs. A key or an element may be in its last millisecond, in which PEXPIREAT would delete
// it.
inline int64_t TimeOfEffect(const CommandRow& row, int64_t now_ms) {
  return now_ms - (row.has(kSetsExpiryTime) ? 1 : 0);
}

struct Key {
  int db;
  std::string name;
  auto operator<=>(const Key&) const = default;
};

// The part of a value that a command needs. Without `whole`, a value of another type than list, set, sorted set or
// stream is copied as an empty string. A copy becomes empty only if the value would.
struct Excerpt {
  static constexpr uint64_t kCountMax = UINT32_MAX;

  bool whole = false;
  uint64_t head = 0, tail = 0;               // elements at the ends of a list or a sorted set
  std::vector<std::string_view> names = {};  // members, or groups of a stream; a stream's entries are left out
  std::string_view min = {}, max = {};       // with these, `head` counts from this range of scores
  // With `whole`: a value with more bytes stays at its owner, which replies with its size.
  uint64_t small_bytes = UINT64_MAX;

  void AppendTo(std::string& work, int db, std::string_view key) const;
  static Excerpt Parse(Argv fetch);
};

// Appends effects that create the key of the selected database anew, or delete it. Returns false, possibly before the
// work, if `out` would exceed `limit`.
bool AppendCopy(CommandContext& ctx, std::string_view key, const Excerpt& excerpt, size_t limit, std::string& out);

bool IsCopyOfMissingKey(std::string_view copy);

// Takes the arguments of kScan in `ctx`. Runs SCAN, SSCAN, HSCAN or ZSCAN again and again, each time with the last
// cursor. Returns the replies in RESP 2, at least one. Of SCAN it leaves out those without a name, except the last.
std::string RunScanSteps(CommandContext& ctx);
uint64_t ScanCountOf(const CommandRow& row, Argv argv);
inline size_t CursorIndexOf(const CommandRow& row) { return row.keys.empty() ? 1 : 2; }

// Counts the key of each item as used now.
void TouchKeys(store::Keyspace& keyspace, std::string_view items);

// The cost of a copy, in bytes, if the value stays at its owner. Otherwise 0.
uint64_t BytesThatStay(CommandContext& ctx, std::string_view key, const Excerpt& excerpt);

// A shard drops a lock after this time, or asks the decider.
inline int64_t LockLeaseMs(int64_t node_timeout_ms) { return node_timeout_ms * 3 / 4; }

// Empty if it has none.
std::string ExpiryOfMember(store::EntryRef set, std::string_view member);
// Empty unless the value is a stream.
std::string LastIdOf(const store::Object* value);

inline constexpr std::string_view kTooLarge =
    "ERR The values that this command must copy between slots exceed proxy-max-transfer. Give its keys a common hash "
    "tag";
// A lock that must not wait was not granted.
inline constexpr std::string_view kLockedByOther = "TRYAGAIN Another transaction has locked the slot";
// The coordinator then releases its other locks. Its RELEASE for this shard waits for the end of the pause.
inline constexpr std::string_view kShardIsPaused = "TRYAGAIN The shard is paused";
inline constexpr std::string_view kKeepsOthersWaiting =
    "ERR The script has kept other clients waiting for too long, and has changed nothing. Let it work in smaller "
    "batches";
// A watched key has changed.
inline constexpr std::string_view kWatchBroken = "WATCHED";
// Indexed by cluster::transactions::Verb.
inline constexpr std::string_view kVerbNames[] = {"READ",   "READLAST", "PREPARE", "DECIDE",
                                                  "COMMIT", "RELEASE",  "RESOLVE"};

}  // namespace tessera::transactions
