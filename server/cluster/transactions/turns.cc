#include "server/cluster/transactions/turns.h"

#include <fmt/format.h>

#include <algorithm>

namespace tessera::transactions {

std::vector<cluster::Slot> ListOf(const cluster::SlotSet& slots) {
  std::vector<cluster::Slot> list;
  cluster::ForEachSlot(slots, [&](cluster::Slot slot) { list.push_back(slot); });
  return list;
}

bool Turns::IsLocked(const Footprint::Key& key) const {
  using Kind = Footprint::Key::Kind;
  const auto& locks = participant_.locks();
  const Databases db = OnlyDatabase(key.db);
  // A prepared change must break a watch, also on a replica.
  if (key.kind == Kind::kWatched) return locks.IsHeld(Mode::kWrite, key.slot, db);
  if (key.kind == Kind::kShardChannel || server_state_.is_replica()) return false;
  return locks.IsHeld(Mode::kWrite, key.slot, db) ||
         (key.access == KeyAccess::kWrite && locks.IsHeld(Mode::kRead, key.slot, db));
}

std::optional<Turns::Turn> Turns::TurnFor(const Footprint& footprint) const {
  if (footprint.is_only_queued || !has_locks()) return std::nullopt;
  const auto& locks = participant_.locks();
  const bool is_primary = !server_state_.is_replica();
  const KeyAccess any_key = std::max(footprint.all_keys, footprint.script_for_all_locks);
  const bool has_one_database = footprint.only_database && footprint.script == KeyAccess::kNone;
  Databases databases = 0;
  if (any_key != KeyAccess::kNone)
    databases = has_one_database ? OnlyDatabase(*footprint.only_database) : kAllDatabases;
  for (const Footprint::Key& key : footprint.keys) databases |= OnlyDatabase(key.db);
  if (is_primary && any_key != KeyAccess::kNone) {
    if (locks.IsAnyHeld(Mode::kWrite, databases) ||
        (any_key == KeyAccess::kWrite && locks.IsAnyHeld(Mode::kRead, databases)))
      return Turn{{}, Mode::kPause, databases};
  }
  if (is_primary && footprint.assigned_slot) {
    for (const Mode mode : {Mode::kRead, Mode::kWrite, Mode::kPin})
      if (locks.IsHeld(mode, *footprint.assigned_slot)) return Turn{{*footprint.assigned_slot}, Mode::kDrain};
  }
  if (std::ranges::none_of(footprint.keys, [this](const Footprint::Key& key) { return IsLocked(key); }))
    return std::nullopt;
  // It needs all its slots at once, or transactions could keep one of them locked at any moment.
  cluster::SlotSet slots;
  for (const Footprint::Key& key : footprint.keys) slots.set(key.slot);
  return Turn{ListOf(slots), Mode::kPause, databases};
}

std::optional<Obstacle> Turns::ObstacleTo(const Footprint& footprint) {
  const std::optional<Turn> turn = TurnFor(footprint);
  if (!turn) return std::nullopt;
  Id id = fmt::format("turn:{}:{}:{}", static_cast<int>(turn->mode), turn->databases,
                      cluster::transactions::EncodeSlots(turn->slots));
  if (!IsStuck(*turn) && !participant_.Knows(id)) {
    participant_.Lock(id, {.slots = turn->slots.empty() ? ListOf(~cluster::SlotSet()) : turn->slots,
                           .mode = turn->mode,
                           .owner = kOwner,
                           .databases = turn->databases,
                           .is_turn = true});
    waiting_.push_back(id);
  }
  return Obstacle{Obstacle::Reason::kLock, std::move(id)};
}

void Turns::OnGranted() {
  loop_.Post([this] { GiveTurns(); });
}

// The released requests run in the next loop iteration. The transactions go on in the one after it.
void Turns::GiveTurns() {
  const auto waits = [this](const Id& id) { return participant_.Knows(id) && participant_.HeldLock(id) == nullptr; };
  const auto first_given = std::partition(waiting_.begin(), waiting_.end(), waits);
  const std::vector<Id> given(first_given, waiting_.end());
  if (given.empty()) return;
  waiting_.erase(first_given, waiting_.end());
  for (const Id& id : given) held_.Release({Obstacle::Reason::kLock, id});
  const auto end_turns = [this, given] {
    for (const Id& id : given) {
      if (std::ranges::count(waiting_, id) != 0) continue;  // it was dropped, and has been asked for again
      participant_.Release(id);
      held_.Release({Obstacle::Reason::kLock, id});  // a replicated record can take its lock during a turn
    }
  };
  loop_.Post([this, end_turns] { loop_.Post(end_turns); });
}

void Turns::FindStuckSlots(const std::function<bool(cluster::Slot anchor)>& is_down, int64_t wait_limit_ms) {
  stuck_slots_.reset();
  stuck_anchors_.reset();
  for (const auto& [id, record] : participant_.records()) {
    const bool is_stuck = participant_.IsOverdue(id) || std::ranges::any_of(record->peers, is_down);
    if (!is_stuck || server_state_.is_replica()) continue;
    stuck_anchors_.set(record->anchor);
    for (const cluster::Slot slot : record->slots) stuck_slots_.set(slot);
  }
  const int64_t now_ms = loop_.now().mono_ms();
  if (!has_stuck_slots() || stuck_since_ms_ == 0) stuck_since_ms_ = has_stuck_slots() ? now_ms : 0;
  stays_stuck_ = has_stuck_slots() && now_ms - stuck_since_ms_ >= wait_limit_ms;
  if (stuck_anchors_.any())
    participant_.DropWaiting([this](const auto& request) { return IsStuck(request.slots, request.mode); });
}

std::string Turns::StuckError() const {
  constexpr std::string_view kCause = "slot is locked by a transaction across shards that waits for a failed shard";
  return stays_stuck_ ? fmt::format("CLUSTERDOWN {}a {}", kOverdue, kCause) : fmt::format("CLUSTERDOWN A {}", kCause);
}

bool Turns::IsStuck(const Footprint& footprint) const {
  const std::optional<Turn> turn = stuck_anchors_.any() ? TurnFor(footprint) : std::nullopt;
  return turn && IsStuck(*turn);
}

bool Turns::IsStuck(std::span<const cluster::Slot> slots, Mode mode) const {
  const auto is_stuck = [&](cluster::Slot slot) {
    return stuck_slots_[slot] || (mode == Mode::kDrain && stuck_anchors_[slot]);
  };
  return mode != Mode::kPin && std::ranges::any_of(slots, is_stuck);
}

bool Turns::IsStuck(const Turn& turn) const {
  return turn.slots.empty() ? has_stuck_slots() : IsStuck(turn.slots, turn.mode);
}

}  // namespace tessera::transactions
