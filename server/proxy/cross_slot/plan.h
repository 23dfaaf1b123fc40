// How the commands of a transaction across slots are executed. It does not depend on the owners of the slots.
//
// Most commands have keys of one slot, or split into such pieces. Their owners execute them, and no value travels. The
// others run on copies of their keys, and so do earlier writes to those keys. In a script or a transaction, a large
// value stays at its owner (copies.h).
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "cluster/base/hash_prefixes.h"
#include "server/cluster/transactions/turns.h"
#include "server/proxy/cross_slot/key_guesses.h"
#include "server/proxy/cross_slot/needs.h"
#include "server/proxy/rules.h"

namespace tessera::proxy::cross_slot {

using transactions::Key;
using Words = std::vector<std::string_view>;

struct KeyHash {
  size_t operator()(const Key& key) const { return std::hash<std::string>()(key.name) + static_cast<size_t>(key.db); }
};

// In place of a slot.
inline constexpr int kAnyShard = -1, kEveryShard = -2;

// The memory of a copy, without its name and its value.
inline constexpr size_t kBytesPerCopy = 256;
// Among many keys, a larger value stays at its owner. Their previews share a round trip.
inline constexpr uint64_t kSmallBytesInLoop = 4 << 10;

struct Piece {
  int slot;
  Words argv;
  std::string reply = {};  // for kEveryShard, one after the other
};

struct Command {
  const CommandRow* row;
  int db;
  Words argv;
  std::vector<cluster::Slot> slots = {};  // ascending
  bool on_copies = false;
  bool has_patterns = false;
  std::vector<Piece> pieces = {};  // that the owners execute
  Merge merge = AllSucceed;        // null: by `piece_of_key`
  std::vector<uint32_t> piece_of_key = {};
  std::shared_ptr<KeyGuesses> guesses = {};  // for a script

  // ---- from the copies
  std::string reply = {};
  std::vector<std::pair<int, std::string>> effects = {};  // a slot, and items for its owner
  int64_t held_us = 0;                                    // for which it has held the loop, in all attempts
  bool is_error_counted = false;                          // a script has failed with the error of one of its commands

  RequestKeys keys(int databases) const { return {*row, argv, db, databases}; }
  bool is_script() const { return row->is_script(); }
  bool runs_pieces() const { return !pieces.empty() && !protocol::IsRawError(reply); }
};

struct Copy {
  enum class State : uint8_t { kUnknown, kExcerpt, kWhole, kStaysAtOwner };

  Excerpt excerpt = {};
  bool is_tracked = false;  // an undeclared key, for client-side caching
  bool has_failed_preview = false;
  // ---- of one attempt
  std::string reply = {};  // of its owner, until it is loaded
  State state = State::kUnknown;
  bool is_guess = false;      // no command has used it yet
  bool is_at_owner = false;   // the key existed before the commands
  int64_t previews_left = 0;  // until a copy of a value that stays would have been cheaper
  uint64_t digest = 0;        // of the items that have created it; 0 if its order may differ from theirs
  bool is_of_loop = false;    // it was fetched ahead for a loop
  bool is_used = false;       // its owner must reset its idle time
  uint64_t changes = 0;       // by the commands
  size_t bytes = 0;           // about the size of the value at its owner
  size_t position = 0;        // among the keys that exist at their owners
};

// A request to a shard while the commands run on the copies.
struct Question {
  int slot;                // or kEveryShard, whose replies come one after the other
  std::string items = {};  // exactly one has a reply
  std::string reply = {};
  bool is_guess = false;
  bool is_query = false;  // `items` is a whole request, and there is no other question
};

class Plan {
 public:
  // An EXEC with conditions is the first of the commands.
  Plan(const Rules& rules, const cluster::HashPrefixes& hash_prefixes, int db, int databases, uint64_t small_bytes_max,
       std::vector<QueuedCommand> queued);
  Plan(const Plan&) = delete;

  // The copies would come from the wrong database.
  bool UsesCopiesAfterSwap() const;
  bool MayUsePreviews() const { return has_script || small_bytes != UINT64_MAX; }
  void ClearReplies();
  // A key that no command needs must not make another attempt fail.
  void StopGuessing();
  // The next attempt fetches them again in batches. Returns their number.
  size_t ForgetKeysOfLoops();
  static void WriteReply(const Command& command, protocol::OutputBuffer& out, protocol::ReplyWriter& writer);

  const cluster::HashPrefixes& prefixes;
  std::vector<Command> commands;
  std::unordered_map<Key, Copy, KeyHash> copies;
  std::shared_ptr<Draws> draws;              // with a script
  uint64_t small_bytes;                      // larger values stay
  std::vector<cluster::Slot> slots;          // ascending; with those that earlier attempts have found
  transactions::Databases locked_databases;  // the same
  size_t other_key_bytes = 0;                // for the copies of keys that no command names
  size_t bytes = 0;                          // about the memory of the commands
  bool writes = false, uses_copies = false, has_script = false, may_need_other_keys = false, uses_all_slots = false;
  bool looks_ahead = true;  // in loops
  bool is_full = false;     // maxmemory has refused the effects of an earlier attempt

 private:
  void Divide(const Rule& rule, Command& command);
  void ChooseCopies();
  void AddCopies(Command& command, const Need& need);

  const int databases_;
  const std::vector<QueuedCommand> queued_;
};

// Whether the command replaces the key without reading it.
inline bool IsDestination(const CommandRow& row, const RequestKey& key) {
  return row.group != Group::kModule && (key.flags & kKeyOW) != 0;
}
// Without those that its keys name.
inline transactions::Databases DatabasesOf(const CommandRow& row, int db) {
  const bool uses_others = row.databases == NamedDatabases::kEvery || row.databases == NamedDatabases::kOnlyBoth;
  return uses_others ? transactions::kAllDatabases : transactions::OnlyDatabase(db);
}
void SortUnique(std::vector<cluster::Slot>& slots);
// Returns false if the ascending list has the slot already.
bool InsertSorted(std::vector<cluster::Slot>& slots, cluster::Slot slot);
// Splits replies that follow each other.
void AppendReplies(std::string_view bytes, Words& replies);

}  // namespace tessera::proxy::cross_slot
