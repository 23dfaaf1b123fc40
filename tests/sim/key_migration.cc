#include "tests/sim/key_migration.h"

#include <utility>

namespace tessera::sim {
namespace {

cluster::SlotMark MarkOf(const cluster::MarksBySlot& marks, Slot slot) {
  const auto found = marks.find(slot);
  return found != marks.end() ? found->second : cluster::SlotMark();
}

}  // namespace

KeyMigration::KeyMigration(World& world, Random& random, std::function<size_t(int)> committed)
    : world_(world), random_(random), committed_(std::move(committed)) {}

// ---- marks

void KeyMigration::SendMarks(int node) {
  const Server& s = world_.server(node);
  if (s.starting || s.following || !s.core->in_sync().may_commit || world_.WritesPaused(node)) return;
  Marks now = {s.life, s.core->in_sync().reign, s.log.size() + 1, s.core->Marks(), /*of_primary=*/true};
  Marks& sent = marks_[node];
  const bool goes_on = sent.of_primary && sent.life == now.life && sent.era == now.era;
  if (goes_on ? sent.marks == now.marks : marks_of_entry_.empty() && now.marks.empty()) return;
  marks_of_entry_[world_.next_uid_] = now.marks;
  sent = std::move(now);
  world_.Append(node, LogEntry::Op::kSkip, 0, 0);
}

void KeyMigration::ApplyMarks(int node) {
  const Server& s = world_.server(node);
  if (marks_of_entry_.empty() || !s.following || s.dataset != cluster::Dataset::kWhole) return;
  size_t entries = s.log.size();
  while (entries > 0 && !marks_of_entry_.contains(s.log[entries - 1].uid)) --entries;
  if (entries == 0) return;
  const Marks now = {s.life, s.log[entries - 1].uid, entries, marks_of_entry_[s.log[entries - 1].uid]};
  const Marks before = std::exchange(marks_[node], now);
  const bool goes_on = !before.of_primary && before.life == now.life;
  if (goes_on && before.era == now.era) return;
  world_.Admin(node, [&](Core& c, Millis at, Effects& e) {
    for (const auto& [slot, mark] : c.Marks())
      if (!now.marks.contains(slot)) c.CopyPrimaryMark(at, slot, {}, e);
    for (const auto& [slot, mark] : now.marks)
      if (!goes_on || MarkOf(before.marks, slot) != mark) c.CopyPrimaryMark(at, slot, mark, e);
    return std::string();
  });
}

bool KeyMigration::MayAsk(Slot slot) const {
  for (const auto& [node, sent] : marks_)
    if (sent.of_primary && sent.life == world_.server(node).life && committed_(node) >= sent.entries &&
        MarkOf(sent.marks, slot).kind == cluster::SlotMark::Kind::kMigrating)
      return true;
  return false;
}

bool KeyMigration::HasReplicatedMark(int node, Slot slot) const {
  bool migrating = false;
  for (const LogEntry& entry : world_.server(node).log)
    if (const auto marks = marks_of_entry_.find(entry.uid); marks != marks_of_entry_.end())
      migrating = MarkOf(marks->second, slot).kind == cluster::SlotMark::Kind::kMigrating;
  return migrating;
}

// ---- the operator

void KeyMigration::Start(Slot slot, int source, int target) {
  const NodeId from = world_.core(source).me().shard_id, to = world_.core(target).me().shard_id;
  if (from == to || world_.core(source).InTransit().test(slot)) return;
  move_ = Move{.slot = slot, .source_shard = from, .target_shard = to};
  world_.Count("sync: key-by-key migrations");
}

// It may be a primary that does not know that it was replaced.
KeyMigration::Party KeyMigration::PrimaryOf(const NodeId& shard) {
  const int first = static_cast<int>(random_.Below(world_.size()));
  for (int i = 0; i < world_.size(); ++i) {
    const int n = (first + i) % world_.size();
    if (!world_.Serves(n) || world_.core(n).me().shard_id != shard) continue;
    const Party party = {n, world_.server(n).life, world_.core(n).in_sync().reign};
    if (IsPresent(party)) return party;
  }
  return {};
}

bool KeyMigration::IsPresent(const Party& party) const {
  if (party.node < 0 || world_.server(party.node).life != party.life || world_.server(party.node).following)
    return false;
  const cluster::InSyncState& state = world_.core(party.node).in_sync();
  return state.reign == party.reign && state.may_commit;
}

bool KeyMigration::IsClaimed(Slot slot) const {
  for (int n = 0; n < world_.size(); ++n)
    if (world_.IsAlive(n) && world_.core(n).me().slots.test(slot)) return true;
  return false;
}

void KeyMigration::Step() {
  if (!move_ || random_.Chance(0.3)) return;
  Move& move = *move_;
  if (!IsPresent(move.source) || !IsPresent(move.target) || world_.now() > move.deadline_ms) {
    move = {.slot = move.slot,
            .source_shard = move.source_shard,
            .target_shard = move.target_shard,
            .source = PrimaryOf(move.source_shard),
            .target = PrimaryOf(move.target_shard),
            .deadline_ms = world_.now() + 6 * world_.config().options.node_timeout_ms};
    return;
  }
  const int source = move.source.node, target = move.target.node;
  if (committed_(source) < move.source_awaits || committed_(target) < move.target_awaits) return;
  for (const int n : {source, target})
    if (!world_.Serves(n) || world_.WritesPaused(n) || !world_.core(n).ok()) return;
  const bool was_last = move.stage == Stage::kSource && world_.core(target).me().slots.test(move.slot);
  if (!Execute(move)) {
    move.deadline_ms = 0;
  } else if (was_last) {
    world_.Count("sync: key-by-key migrations finished");
    move_.reset();
  } else {
    move.source_awaits = world_.server(source).log.size();
    move.target_awaits = world_.server(target).log.size();
  }
}

bool KeyMigration::Execute(Move& move) {
  const int source = move.source.node, target = move.target.node;
  const Slot slot = move.slot;
  const NodeId from = world_.core(source).self(), to = world_.core(target).self();
  const auto found = world_.server(source).data.find(slot);
  const std::vector<uint64_t> values =
      found != world_.server(source).data.end() ? found->second.all() : std::vector<uint64_t>();
  const auto go_to = [&](Stage next) {
    move.stage = next;
    return true;
  };
  const auto order = [&](int node, Stage next, auto command) {
    return world_.Admin(node, command).empty() && go_to(next);
  };
  const auto assign = [&](Core& c, Millis at, Effects& e) {
    return c.SetSlotNode(at, slot, to.view(), c.self() == from ? values.size() : 0, e);
  };
  const bool taken = world_.core(target).me().slots.test(slot);
  switch (move.stage) {
    case Stage::kImporting:
      if (taken) return go_to(Stage::kSource);
      return order(target, Stage::kMigrating,
                   [&](Core& c, Millis at, Effects& e) { return c.SetSlotImporting(at, slot, from.view(), e); });
    case Stage::kMigrating:
      if (assigns_unowned_ && !IsClaimed(slot)) {
        world_.Count("sync: slots without an owner after a forced failover");
        return go_to(Stage::kTarget);
      }
      return order(source, Stage::kCopy,
                   [&](Core& c, Millis at, Effects& e) { return c.SetSlotMigrating(at, slot, to.view(), e); });
    case Stage::kCopy:
      if (!values.empty() && (!world_.core(source).in_sync().may_write || !world_.core(target).in_sync().may_write ||
                              world_.network().Blocked(source, target) || !world_.core(target).ImportingFrom(slot)))
        return false;
      for (const uint64_t value : values) world_.Append(target, LogEntry::Op::kWrite, slot, value);
      return go_to(Stage::kDelete);
    case Stage::kDelete:
      if (!values.empty()) world_.Append(source, LogEntry::Op::kDropSlot, slot, 0);
      on_moved(slot, values);
      return go_to(Stage::kTarget);
    case Stage::kTarget:
      return world_.core(target).ImportingFrom(slot) != nullptr && order(target, Stage::kSource, assign);
    case Stage::kSource:
      return !taken || order(source, Stage::kSource, assign);  // the target replies when it has claimed the slot
  }
  return false;
}

}  // namespace tessera::sim
