// Atomic slot migrations in the simulated cluster: what the servers do around the change of owner that the core
// decides. Any party may die, stop or be cut off between two steps.
#include <algorithm>
#include <utility>

#include "tests/sim/world.h"

namespace tessera::sim {

struct World::SlotMigration {
  SlotSet slots;
  int source, target;
  uint32_t source_incarnation, target_incarnation;
  uint32_t demotions;  // of both together; the server ends a migration when it becomes a replica
  NodeId source_id, target_id;
  Millis asked_ms = 0, granted_ms = 0;  // the target's clock
  int patience = 20;                    // questions whether the target's replicas have all of it
};

void World::MigrateAtomically(const SlotSet& slots, int source, int target) {
  if (!Serves(source) || !Serves(target) || source == target) return;
  // Keys that an operator moves one by one are at both.
  bool open = false;
  ForEachSlot(slots, [&](Slot slot) { open |= core(source).MigratingTo(slot) || core(target).ImportingFrom(slot); });
  if (open || (slots & servers_[target].held_effects->unsaved().slots).any()) return;
  auto job = std::make_shared<SlotMigration>(
      SlotMigration{.slots = slots,
                    .source = source,
                    .target = target,
                    .source_incarnation = servers_[source].life,
                    .target_incarnation = servers_[target].life,
                    .demotions = servers_[source].demotions + servers_[target].demotions,
                    .source_id = core(source).self(),
                    .target_id = core(target).self()});
  ++reshards_running_;
  resharding_ = {source, target};
  Count("atomic slot migrations");
  ForEachSlot(job->slots, [&](Slot slot) {
    if (servers_[target].data.contains(slot)) Append(target, LogEntry::Op::kDropSlot, slot, 0);
    Append(target, LogEntry::Op::kImport, slot, 0);
  });
  After(job, &World::HoldAndCopy);
}

void World::ForEachSlot(const SlotSet& slots, const std::function<void(Slot)>& visit) {
  for (size_t slot = slots._Find_first(); slot < slots.size(); slot = slots._Find_next(slot))
    visit(static_cast<Slot>(slot));
}

void World::After(const std::shared_ptr<SlotMigration>& job,
                  void (World::*step)(const std::shared_ptr<SlotMigration>&)) {
  const Millis wait = random_.Chance(0.1) ? random_.Below(config_.options.node_timeout_ms) : 1 + random_.Below(20);
  scheduler_.After(wait, [this, job, step] {
    if (violated()) return;
    if (servers_[job->source].demotions + servers_[job->target].demotions != job->demotions)
      return EndMigration(job, "atomic slot migrations given up");
    (this->*step)(job);
  });
}

bool World::IsParty(int node, uint32_t life, const NodeId& id) const {
  return Serves(node) && servers_[node].life == life && core(node).self() == id &&
         core(node).me().is(cluster::kPrimary) && servers_[node].dataset == cluster::Dataset::kWhole;
}

void World::EndMigration(const std::shared_ptr<SlotMigration>& job, const char* how) {
  --reshards_running_;
  resharding_.clear();
  Count(how);
  Server& target = servers_[job->target];
  // A node that died or was replaced drops its part of them when it starts, or becomes a primary.
  if (target.core == nullptr || target.life != job->target_incarnation || target.following) return;
  ForEachSlot(job->slots, [&](Slot slot) {
    if (core(job->target).me().slots.test(slot) || core(job->target).in_sync().arriving.test(slot))
      Append(job->target, LogEntry::Op::kImported, slot, 0);
    else
      Append(job->target, LogEntry::Op::kDropSlot, slot, 0);
  });
}

// All that the source has, also what was written while the rest was sent. From here on its writers wait, at most until
// it gives up.
void World::HoldAndCopy(const std::shared_ptr<SlotMigration>& job) {
  Server &source = servers_[job->source], &target = servers_[job->target];
  if (!IsParty(job->source, job->source_incarnation, job->source_id) ||
      !IsParty(job->target, job->target_incarnation, job->target_id) ||
      (job->slots & ~core(job->source).me().slots).any() || (job->slots & core(job->source).InTransit()).any() ||
      WritesPaused(job->source) || WritesPaused(job->target))
    return EndMigration(job, "atomic slot migrations given up");
  source.held |= job->slots;
  scheduler_.After(2 * config_.options.node_timeout_ms + 2000, [this, job] {
    if (servers_[job->source].life == job->source_incarnation) servers_[job->source].held &= ~job->slots;
  });
  ForEachSlot(job->slots, [&](Slot slot) {
    const auto values = source.data.find(slot);
    if (values == source.data.end() || target.following) return;
    for (const uint64_t value : values->second.all()) Append(job->target, LogEntry::Op::kWrite, slot, value);
  });
  After(job, &World::RequestSlots);
}

// What clients had confirmed by the source's replicas is to be with the target's as well.
void World::RequestSlots(const std::shared_ptr<SlotMigration>& job) {
  if (!IsParty(job->target, job->target_incarnation, job->target_id))
    return EndMigration(job, "atomic slot migrations given up");
  const NodeId& id = job->target_id;
  const ReplicationOffset end = servers_[job->target].offset();
  const bool all = std::ranges::all_of(servers_, [&](const Server& s) {
    return s.last_primary != id || (s.core != nullptr && s.link_up && s.offset() >= end);
  });
  if (!all || (is_committed && !is_committed(job->target))) {
    if (--job->patience > 0) return After(job, &World::RequestSlots);
    return EndMigration(job, "atomic slot migrations given up");
  }
  job->asked_ms = LocalTime(job->target);
  After(job, &World::GiveSlots);
}

void World::GiveSlots(const std::shared_ptr<SlotMigration>& job) {
  std::string error = "the source is gone";
  if (IsParty(job->source, job->source_incarnation, job->source_id) && !network_.Blocked(job->target, job->source) &&
      (job->slots & ~servers_[job->source].held).none())
    error = Admin(job->source, [&](Core& c, Millis at, Effects& e) {
      return c.GiveSlots(at, job->slots, job->target_id.view(), e);
    });
  if (error == kNotYet) return After(job, &World::GiveSlots);
  if (!error.empty()) {
    Trace(job->source, "gives nothing: " + error);
    return EndMigration(job, "atomic slot migrations given up");
  }
  Count("atomic slot migrations granted");
  After(job, &World::TakeSlots);
}

void World::TakeSlots(const std::shared_ptr<SlotMigration>& job) {
  if (!IsParty(job->target, job->target_incarnation, job->target_id) || network_.Blocked(job->source, job->target))
    return EndMigration(job, "atomic slot migrations broken off after the grant");
  if (job->granted_ms == 0) job->granted_ms = LocalTime(job->target);
  if (random_.Chance(config_.taker_killed)) dies_after_save_ = job->target;
  const std::string error = Admin(job->target, [&](Core& c, Millis at, Effects& e) {
    return c.TakeSlots(at, job->slots, job->source_id.view(), {job->asked_ms, job->granted_ms}, e);
  });
  dies_after_save_ = -1;
  if (error == kNotYet && IsAlive(job->target)) {
    scheduler_.After((job->slots & core(job->target).in_sync().arriving).any() ? 20 : 1, [this, job] {
      if (!violated()) TakeSlots(job);
    });
    return;
  }
  if (!error.empty()) Trace(job->target, "takes nothing: " + error);
  EndMigration(job,
               error.empty() ? "atomic slot migrations finished" : "atomic slot migrations broken off after the grant");
}

// Keys of slots whose migration to this node, or to its primary, never ended. The source has them.
void World::DropLeftovers(int node) {
  const SlotSet leftovers = servers_[node].importing & ~cluster::KeptSlots(core(node));
  if (leftovers.none()) return;
  Count("nodes that dropped what a broken off migration left");
  ForEachSlot(leftovers, [&](Slot slot) { Append(node, LogEntry::Op::kDropSlot, slot, 0); });
}

}  // namespace tessera::sim
