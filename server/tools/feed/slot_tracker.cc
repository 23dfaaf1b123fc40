#include "server/tools/feed/slot_tracker.h"

#include <algorithm>
#include <utility>

namespace tessera::tools {
namespace {

constexpr size_t kLogMemoryBytes = 8 << 20;
// A view can be one round older than a log. An older log is not from a migration of single keys, or not only.
constexpr int kStaleRounds = 2;

ShardId SoleOwnerOf(uint16_t slot, const ShardViews& views) {
  ShardId owner = 0;
  for (const auto& [shard, view] : views)
    if (view.owned[slot] && std::exchange(owner, shard) != 0) return 0;
  return owner;
}

}  // namespace

void SlotTracker::Add(ShardId shard, const SlotSet& slots, const SlotSet& unknown) {
  Shard& added = shards_[shard];
  added.unknown = unknown;
  cluster::ForEachSlot(slots, [&](uint16_t slot) {
    if (holders_[slot] != 0) return;
    holders_[slot] = shard;
    added.held.set(slot);
  });
}

void SlotTracker::Remove(ShardId shard) {
  OnEmptied(shard, ~SlotSet());
  shards_.erase(shard);
}

SlotSet SlotTracker::Used(ShardId shard) {
  SlotSet used = shards_[shard].held | shards_[shard].unknown;
  for (const auto& [slot, move] : moves_)
    if (move.logs.contains(shard)) used.set(slot);
  return used;
}

void SlotTracker::Keep(ShardId shard, uint16_t slot, int db, const Words& command) {
  if (shards_[shard].unknown[slot]) return;
  Move& move = moves_[slot];
  const bool deletes =
      protocol::EqualsIgnoreCase(command[0], "DEL") || protocol::EqualsIgnoreCase(command[0], "UNLINK");
  if (deletes && holders_[slot] != shard && !move.logs.contains(shard)) return;  // a former owner cleans up
  std::string& changes = (holders_[slot] == shard ? move.of_holder : move.logs[shard]).rest;
  const size_t before = changes.size();
  copy::AppendChange(changes, slot, db, command);
  if ((unspilled_bytes_ += changes.size() - before) > kLogMemoryBytes) Spill();
}

void SlotTracker::Spill() {
  const auto spill = [this](Log& log) {
    if (log.rest.empty()) return;
    log.in_file.emplace_back(file_.size(), log.rest.size());
    file_.Append(std::exchange(log.rest, {}));
  };
  for (auto& [slot, move] : moves_) {
    spill(move.of_holder);
    for (auto& [shard, log] : move.logs) spill(log);
  }
  unspilled_bytes_ = 0;
}

void SlotTracker::OnKeyArrival(ShardId shard, uint16_t slot) {
  if (holders_[slot] == shard)
    moves_[slot].has_returned = true;
  else if (!shards_[shard].unknown[slot])
    moves_[slot].logs[shard].has_arrivals = true;
}

void SlotTracker::OnEmptied(ShardId shard, const SlotSet& slots) {
  cluster::ForEachSlot(slots & shards_[shard].held, [this](uint16_t slot) { DropHolder(slot); });
  for (auto& [slot, move] : moves_) {
    if (!slots[slot]) continue;
    if (move.importer == shard) DropHolder(slot);
    move.logs.erase(shard);
  }
  shards_[shard].unknown &= ~slots;
}

void SlotTracker::OnUnknownChange(ShardId shard, const SlotSet& slots) {
  const SlotSet used = slots & Used(shard);
  OnEmptied(shard, used);
  shards_[shard].unknown |= used;
}

// The changes of the holder and of an importer have gone to the sink, so no log has them.
void SlotTracker::DropHolder(uint16_t slot) {
  Shard& holder = shards_[std::exchange(holders_[slot], 0)];
  holder.held.reset(slot);
  holder.unknown.set(slot);
  deferred_.reset(slot);
  const auto found = moves_.find(slot);
  if (found == moves_.end()) return;
  Move& move = found->second;
  if (move.logs.erase(move.importer) != 0) shards_[move.importer].unknown.set(slot);
  move = {.logs = std::move(move.logs)};
}

void SlotTracker::HandOver(uint16_t slot, ShardId owner) {
  Move& move = moves_[slot];
  move.logs.erase(owner);
  if (const ShardId former = holders_[slot]) {
    const bool has_keys = move.has_returned;
    DropHolder(slot);
    shards_[former].unknown[slot] = has_keys;
  }
  move.imported = {};
  for (auto& [shard, log] : move.logs) log.idle_rounds = kStaleRounds;
  holders_[slot] = owner;
  shards_[owner].held.set(slot);
}

void SlotTracker::BeginRound(const ShardViews& views) {
  for (const auto& [shard, view] : views) {
    SlotSet leaving = ~view.owned;
    for (const auto& [slot, target] : view.migrating) leaving.set(static_cast<size_t>(slot));
    deferred_ |= shards_[shard].held & leaving;
  }
}

SlotTracker::Outcome SlotTracker::EndRound(const ShardViews& views) {
  Outcome outcome;
  SlotSet moving = deferred_, known;
  for (const auto& [slot, move] : moves_) moving.set(slot);
  for (const auto& [id, shard] : shards_) {
    const auto view = views.find(id);
    if (view == views.end()) {
      outcome.behind |= shard.held;
      continue;
    }
    known |= shard.held | view->second.owned;
    moving |= view->second.owned & ~shard.held;
    for (const auto& [slot, source] : view->second.importing) moving.set(static_cast<size_t>(slot));
  }
  outcome.behind |= ~known;
  cluster::ForEachSlot(moving & ~outcome.behind,
                       [&](uint16_t slot) { outcome.behind[slot] = !Settle(slot, moves_[slot], views, outcome); });
  Flush();
  for (auto& [id, shard] : shards_)
    if (shard.to_replace.any()) Replace(id, std::exchange(shard.to_replace, {}));
  std::erase_if(moves_, [this](const auto& entry) { return entry.second.logs.empty() && !deferred_[entry.first]; });
  if (moves_.empty()) file_.Clear();
  return outcome;
}

ShardId SlotTracker::ImporterOf(uint16_t slot, const Move& move, const ShardViews& views) {
  if (move.has_returned || move.logs.size() != 1) return 0;
  const auto& [shard, log] = *move.logs.begin();
  const auto view = views.find(shard);
  if (view == views.end() || log.idle_rounds >= kStaleRounds) return 0;
  return view->second.importing.contains(slot) || (view->second.owned[slot] && log.has_arrivals) ? shard : 0;
}

bool SlotTracker::Settle(uint16_t slot, Move& move, const ShardViews& views, Outcome& outcome) {
  const ShardId holder = holders_[slot], owner = SoleOwnerOf(slot, views);
  for (const auto& [shard, view] : views) {
    if (!shards_[shard].unknown[slot] || (shard != owner && !view.importing.contains(slot))) continue;
    outcome.to_restart.insert(shard);
    return false;
  }
  const bool holder_owns = holder != 0 && views.at(holder).owned[slot];
  const bool leaves = holder != 0 && (!holder_owns || views.at(holder).migrating.contains(slot));
  if (move.importer == 0 && leaves) move.importer = ImporterOf(slot, move, views);

  if (move.importer != 0) {
    if (!views.contains(move.importer)) return false;
    const bool is_regular = leaves && !move.has_returned && (owner == 0 || owner == holder || owner == move.importer);
    if (!is_regular || !WriteLogOfHolder(slot, move)) {
      DropHolder(slot);
      return false;
    }
    WriteLog(move.importer, move);
    if (owner != move.importer) return true;
    HandOver(slot, owner);
  } else if (holder_owns) {
    return owner == holder && StayWithHolder(slot, move, views);
  } else if (owner != 0) {
    shards_[owner].to_replace.set(slot);
  }
  return owner != 0 && !views.at(owner).migrating.contains(slot);
}

bool SlotTracker::StayWithHolder(uint16_t slot, Move& move, const ShardViews& views) {
  const std::map<int, std::string>& marks = views.at(holders_[slot]).migrating;
  const auto mark = marks.find(slot);
  if (mark != marks.end()) {
    // Keys must not vanish from the output before they can appear on the importer.
    const auto has_no_keys = [&](const auto& shard) {
      return shard.second.id == mark->second && !move.logs.contains(shard.first);
    };
    return std::ranges::any_of(views, has_no_keys) && WriteLogOfHolder(slot, move);
  }
  deferred_.reset(slot);
  for (auto& [shard, log] : move.logs)
    log.idle_rounds = move.has_returned ? kStaleRounds : std::min(log.idle_rounds + 1, kStaleRounds);
  move.has_returned = false;
  return WriteLogOfHolder(slot, move);
}

// The importer has received the holder's changes of a key together with the key.
bool SlotTracker::WriteLogOfHolder(uint16_t slot, Move& move) {
  bool is_whole = true;
  Consume(move.of_holder, holders_[slot], [&](const Change& /*change*/) {
    const auto imported =
        std::ranges::count_if(command_.keys, [&](const KeyUse& key) { return move.imported.contains(key.Name()); });
    is_whole &= imported == 0 || imported == std::ssize(command_.keys);
    return is_whole && imported == 0;
  });
  return is_whole;
}

void SlotTracker::WriteLog(ShardId shard, Move& move) {
  Consume(move.logs[shard], shard, [&](const Change& change) {
    for (const KeyUse& key : command_.keys)
      if (move.imported.insert(key.Name()).second)
        copy::AppendChange(batch_.changes, change.slot, key.db, {"UNLINK", key.key});
    return true;
  });
}

void SlotTracker::Replace(ShardId owner, const SlotSet& slots) {
  sink_.Write({Batch::Kind::kBeginReplace, slots});
  cluster::ForEachSlot(slots, [&](uint16_t slot) {
    WriteLog(owner, moves_[slot]);
    HandOver(slot, owner);
  });
  Flush();
  if (!error()) sink_.Write({Batch::Kind::kEndReplace, slots});
}

// Empties the log, and writes the changes that `admit` accepts. `command_` describes each.
void SlotTracker::Consume(Log& log, ShardId shard, const std::function<bool(const Change&)>& admit) {
  if (batch_.of_valkey != shards_[shard].is_valkey) Flush();
  batch_.of_valkey = shards_[shard].is_valkey;
  const auto write = [&](std::string_view changes) {
    for (Change change; copy::TakeChange(changes, change);) {
      if (!command_.Parse(change) || !admit(change)) continue;
      batch_.slots.set(change.slot);
      batch_.changes += change.encoded;
      if (batch_.changes.size() >= kFullBatchBytes) Flush();
    }
  };
  for (const auto& [offset, size] : std::exchange(log.in_file, {})) write(file_.Take(offset, size));
  write(std::exchange(log.rest, {}));
}

void SlotTracker::Flush() {
  if (batch_.changes.empty()) return;
  sink_.Write(batch_);
  batch_.changes.clear();
  batch_.slots.reset();
}

}  // namespace tessera::tools
