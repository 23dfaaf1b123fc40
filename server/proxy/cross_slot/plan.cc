#include "server/proxy/cross_slot/plan.h"
#include "server/execution/footprint.h"

#include <algorithm>

#include "server/cluster/database_swap.h"
#include "server/proxy/cross_slot/cross_slot.h"
#include "server/proxy/cross_slot/patterns.h"
#include "server/proxy/forwarding.h"

namespace tessera::proxy::cross_slot {
namespace {

// One piece for each stream, so that the replies keep their order.
void SplitStreamRead(const cluster::HashPrefixes& prefixes, Command& command) {
  std::vector<KeyPosition> keys;
  FindRoutedKeys(*command.row, command.argv, keys);
  command.merge = JoinAggregates;
  for (const KeyPosition& key : keys) {
    const auto at = static_cast<size_t>(key.index);
    Words argv(command.argv.begin(), command.argv.begin() + keys[0].index);
    argv.insert(argv.end(), {command.argv[at], command.argv[std::min(at + keys.size(), command.argv.size() - 1)]});
    command.pieces.push_back({prefixes.SlotOf(command.argv[at]), std::move(argv)});
  }
}

// A script may use any key, and the rules of a time series those of its slot.
bool MayNeedOtherKeys(const Command& command) {
  if (command.on_copies && command.row->queries_all_shards()) return true;
  return command.is_script() || command.has_patterns || (command.on_copies && command.row->name.starts_with("ts."));
}

}  // namespace

// MIGRATE talks to another server. A compaction rule would make every later TS.ADD a transaction.
bool IsSupported(const CommandRow& row) {
  return !row.is_forwarded_as(Forwarding::kSlotBySlot) && !row.is_forwarded_as(Forwarding::kOneSlot);
}

void SortUnique(std::vector<cluster::Slot>& slots) {
  std::sort(slots.begin(), slots.end());
  slots.erase(std::unique(slots.begin(), slots.end()), slots.end());
}

bool InsertSorted(std::vector<cluster::Slot>& slots, cluster::Slot slot) {
  const auto place = !slots.empty() && slots.back() < slot ? slots.end() : std::ranges::lower_bound(slots, slot);
  if (place != slots.end() && *place == slot) return false;
  slots.insert(place, slot);
  return true;
}

void AppendReplies(std::string_view bytes, Words& replies) {
  for (; !bytes.empty(); bytes.remove_prefix(replies.back().size()))
    replies.push_back(bytes.substr(0, protocol::ReplyScanner().Scan(bytes)));
}

Plan::Plan(const Rules& rules, const cluster::HashPrefixes& hash_prefixes, int db, int databases,
           uint64_t small_bytes_max, std::vector<QueuedCommand> queued)
    : prefixes(hash_prefixes),
      small_bytes(small_bytes_max),
      locked_databases(transactions::OnlyDatabase(db)),
      databases_(databases),
      queued_(std::move(queued)) {
  commands.reserve(queued_.size());
  FollowSelect(queued_, db, databases, [&](const QueuedCommand& next, int selected) {
    const auto& [row, argv] = next;
    Command& command = commands.emplace_back(Command{row, selected, {argv.begin(), argv.end()}});
    locked_databases |= DatabasesOf(*row, selected);
    for (const RequestKey& key : command.keys(databases)) {
      command.slots.push_back(prefixes.SlotOf(key.name));
      locked_databases |= transactions::OnlyDatabase(key.db);
    }
    const bool only_sorts = row->across.needs == Needs::kSortPatterns && command.slots.size() == 1;
    if (const std::optional<Patterns> patterns = PatternsOf(*row, command.argv)) {
      command.has_patterns = true;
      uses_all_slots |= patterns->match_any_slot;
      command.slots.insert(command.slots.end(), patterns->slots.begin(), patterns->slots.end());
    }
    SortUnique(command.slots);
    slots.insert(slots.end(), command.slots.begin(), command.slots.end());
    Divide(rules.Of(*row), command);
    bytes += sizeof(Command) + sizeof(QueuedCommand) + command.pieces.capacity() * sizeof(Piece);
    for (const std::string& argument : argv)
      bytes += sizeof(std::string) + argument.size() + 2 * sizeof(std::string_view);
    writes |= row->can_write() && !only_sorts;
    uses_copies |= command.on_copies;
    has_script |= command.is_script();
    may_need_other_keys |= MayNeedOtherKeys(command);
  });
  SortUnique(slots);
  if (!uses_copies) return;
  ChooseCopies();
  const bool may_ask_owners = may_need_other_keys || (writes && commands.size() > 1);
  // A preview knows only the changes of its own slot.
  const auto flushes = [](const Command& command) { return command.row->is_forwarded_as(Forwarding::kFlush); };
  const bool only_sorts = commands.size() == 1 && commands[0].has_patterns;
  if (!may_ask_owners || only_sorts || std::ranges::any_of(commands, flushes)) small_bytes = UINT64_MAX;
  constexpr size_t kFewKeysMax = 64;
  const bool has_loop = has_script && commands.size() == 1 && copies.size() > kFewKeysMax;
  for (auto& [key, copy] : copies) {
    copy.excerpt.small_bytes = has_loop ? std::min(small_bytes, kSmallBytesInLoop) : small_bytes;
    // A script could read the key after another command has changed its excerpt.
    copy.excerpt.whole |= may_need_other_keys && commands.size() > 1;
  }
}

void Plan::Divide(const Rule& rule, Command& command) {
  const CommandRow& row = *command.row;
  // The primary that applies prepared work may have neither the script nor the client's fieldsets.
  if (command.is_script() || command.has_patterns || row.has(kEndsTransaction) ||
      (rule.parent != nullptr && rule.parent->across.needs == Needs::kFieldsets)) {
    command.on_copies = true;
  } else if (row.queries_all_shards() && !writes) {
    command.on_copies = uses_all_slots = true;
  } else if (rule.in_transaction == Rule::InTransaction::kAllShards) {
    uses_all_slots = true;
    // A shard that lacks one of the two databases then refuses the whole transaction.
    command.db = database_swap::HigherDatabase(row, command.argv, databases_).value_or(command.db);
    command.merge = MergeFor(row.across.merging);
    command.pieces.push_back({kEveryShard, command.argv});
  } else if (command.slots.empty()) {
    command.pieces.push_back({row.is_forwarded_as(Forwarding::kNextRequest) ? kEveryShard : kAnyShard, command.argv});
  } else if (command.slots.size() == 1) {
    command.pieces.push_back({command.slots[0], command.argv});
  } else if (CanSplit(command.argv, row.across.splitting)) {
    Split split = SplitBySlot(prefixes, command.argv, row.across.splitting);
    for (auto& [slot, argv] : split.pieces) command.pieces.push_back({slot, std::move(argv)});
    command.piece_of_key = std::move(split.piece_of_key);
    command.merge = MergeFor(row.across.merging);
    command.on_copies = row.across.is_all_or_nothing;
  } else {
    command.on_copies = true;
    if (row.group == Group::kStream && NeedOf(row, command.argv).runs_twice) SplitStreamRead(prefixes, command);
  }
}

// From the last command to the first, because a copy must have seen the earlier writes to its key.
void Plan::ChooseCopies() {
  cluster::SlotSet whole_slots;
  for (auto command = commands.rbegin(); command != commands.rend(); ++command) {
    const CommandRow& row = *command->row;
    if (row.can_write() && !row.has(kPubsub)) {
      command->on_copies |= row.is_forwarded_as(Forwarding::kFlush) && (!copies.empty() || whole_slots.any());
      for (const RequestKey& key : command->keys(databases_))
        command->on_copies |=
            copies.contains({key.db, std::string(key.name)}) || whole_slots[prefixes.SlotOf(key.name)];
    }
    if (!command->on_copies) continue;
    const Need need = NeedOf(row, command->argv);
    if (!need.runs_twice || OnlyNeedsExistence(row)) command->pieces.clear();
    AddCopies(*command, need);
    if (command->is_script() || command->has_patterns) whole_slots.set();
    if (MayNeedOtherKeys(*command))
      for (const cluster::Slot slot : command->slots) whole_slots.set(slot);
  }
}

void Plan::AddCopies(Command& command, const Need& need) {
  for (const RequestKey& key : command.keys(databases_)) {
    const auto [place, is_new] = copies.try_emplace({key.db, std::string(key.name)});
    Excerpt& excerpt = place->second.excerpt;
    if (need.extend != nullptr) need.extend(command.argv, key.index, excerpt);
    excerpt.whole |= need.extend == nullptr && !(command.slots.size() > 1 && IsDestination(*command.row, key));
    // A move changes the order of a sorted set, so the ends that a later command needs are not known.
    excerpt.whole |=
        !is_new && (!excerpt.min.empty() || (key.index == 2 && command.row->across.needs == Needs::kMovedMembers));
  }
}

bool Plan::UsesCopiesAfterSwap() const {
  const auto swap = std::ranges::find_if(commands, [this](const Command& command) {
    return database_swap::HigherDatabase(*command.row, command.argv, databases_).has_value();
  });
  return std::ranges::any_of(swap, commands.end(), &Command::on_copies);
}

void Plan::StopGuessing() {
  std::erase_if(copies, [](const auto& copy) { return copy.second.is_guess; });
  for (Command& command : commands) command.guesses.reset();
}

size_t Plan::ForgetKeysOfLoops() {
  return std::erase_if(copies, [this](const auto& entry) {
    const bool forgets = entry.second.is_of_loop && !entry.second.has_failed_preview;
    if (forgets) other_key_bytes -= kBytesPerCopy + entry.first.name.size();
    return forgets;
  });
}

void Plan::ClearReplies() {
  for (auto& [key, copy] : copies) copy = {std::move(copy.excerpt), copy.is_tracked, copy.has_failed_preview};
  for (Command& command : commands) {
    command.reply.clear();
    command.effects.clear();
    for (Piece& piece : command.pieces) piece.reply.clear();
  }
}

void Plan::WriteReply(const Command& command, protocol::OutputBuffer& out, protocol::ReplyWriter& writer) {
  if (!command.runs_pieces()) return out.Append(command.reply);
  Words replies;
  for (const Piece& piece : command.pieces) AppendReplies(piece.reply, replies);
  const Replies all = {command.argv, replies, out, writer};
  if (command.merge != nullptr) {
    command.merge(all);
  } else {
    InOrderOfKeys(all, command.piece_of_key);
  }
}

}  // namespace tessera::proxy::cross_slot
