// How the commands of a transaction across slots are executed. It does not depend on the owners of the slots.
//
// Most commands have keys of one slot, or split into such pieces. Their owners execute them, and no value travels. The
// others run on copies of their keys, and so do earlier writes to those keys. In a script or a transaction, a large
// value stays at its owner (copies.h).
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "server/proxy/cross_slot/needs.h"
#include "server/proxy/rules.h"

namespace tessera::proxy::cross_slot {

using transactions::ForEachKey;
using transactions::Key;
using Words = std::vector<std::string_view>;

// In place of a slot.
inline constexpr int kAnyShard = -1, kEveryShard = -2;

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
  bool has_patterns = false, uses_any_slot = false;
  std::vector<Piece> pieces = {};  // that the owners execute
  Merge merge = AllSucceed;        // null: by `piece_of_key`
  std::vector<uint32_t> piece_of_key = {};

  // ---- from the copies
  std::string reply = {};
  std::vector<std::pair<int, std::string>> effects = {};  // a slot, and items for its owner

  bool is_script() const { return row->group == Group::kScripting && !row->keys.empty(); }
  bool runs_pieces() const { return !pieces.empty() && !protocol::IsRawError(reply); }
};

struct Copy {
  Excerpt excerpt = {};
  std::string reply = {};  // of its owner; empty until it has been fetched
  uint64_t previews = 0;   // of this value, if it stays

  bool stays() const { return reply.starts_with(':'); }
};

class Plan {
 public:
  // An EXEC with conditions is the first of the commands.
  Plan(const Rules& rules, int db, int databases, uint64_t small_bytes_max, std::vector<QueuedCommand> queued);
  Plan(const Plan&) = delete;

  void ClearReplies();
  static void WriteReply(const Command& command, protocol::OutputBuffer& out, protocol::ReplyWriter& writer);

  std::vector<Command> commands;
  std::map<Key, Copy> copies;
  // By the slot and the items of Item::kPreview. A reply is empty until the owner has sent it.
  std::map<std::pair<int, std::string>, std::string> previews;
  uint64_t small_bytes;              // larger values stay
  std::vector<cluster::Slot> slots;  // ascending
  size_t undeclared_keys = 0;        // among the copies
  size_t other_key_bytes = 0;        // for the copies of keys that no command names
  size_t bytes = 0;                  // about the memory of the commands
  bool writes = false, uses_copies = false, has_script = false, may_need_other_keys = false, uses_all_slots = false;
  bool may_start_again = false;  // the commands on copies

 private:
  void Divide(const Rule& rule, Command& command);
  void ChooseCopies();
  void AddCopies(Command& command, const Need& need);

  const int databases_;
  const std::vector<QueuedCommand> queued_;
};

// The arguments whose keys the command replaces without reading them.
std::set<size_t> DestinationsOf(const CommandRow& row, Argv argv);
void SortUnique(std::vector<cluster::Slot>& slots);

}  // namespace tessera::proxy::cross_slot
