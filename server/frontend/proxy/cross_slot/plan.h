// How the commands of a transaction across slots are executed. It does not depend on the owners of the slots.
//
// Most commands have keys of one slot, or split into such pieces. Their owners execute them, and no value travels. The
// others run on copies of their keys, and so do earlier writes to those keys.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "server/frontend/proxy/cross_slot/needs.h"
#include "server/frontend/proxy/rules.h"

namespace tessera::proxy::cross_slot {

using Words = std::vector<std::string_view>;

// In place of a slot.
inline constexpr int kAnyShard = -1, kEveryShard = -2;

struct Key {
  int db;
  std::string name;
  auto operator<=>(const Key&) const = default;
};

// With the destination of MOVE or COPY in its own database.
void ForEachKey(const CommandRow& row, Argv argv, int db, int databases,
                const std::function<void(int db, size_t index)>& visit);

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
  std::string reply = {};  // of its owner
};

class Plan {
 public:
  // An EXEC with conditions is the first of the commands.
  Plan(const Rules& rules, int db, int databases, std::vector<QueuedCommand> queued);
  Plan(const Plan&) = delete;

  void ClearReplies();
  static void WriteReply(const Command& command, protocol::OutputBuffer& out, protocol::ReplyWriter& writer);

  std::vector<Command> commands;
  std::map<Key, Copy> copies;
  std::vector<cluster::Slot> slots;  // ascending
  size_t bytes = 0;                  // about the memory of the commands
  bool writes = false, uses_copies = false, has_script = false, may_need_other_keys = false, uses_all_slots = false;

 private:
  void Divide(const Rule& rule, Command& command);
  void ChooseCopies();
  void AddCopies(Command& command, const Need& need);

  const int databases_;
  const std::vector<QueuedCommand> queued_;
};

void SortUnique(std::vector<cluster::Slot>& slots);

}  // namespace tessera::proxy::cross_slot
