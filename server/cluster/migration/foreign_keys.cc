// The part of SlotImports that handles keys in slots that this node does not own: it hides them, reports them to the
// replicas and the AOF, and drops them.
#include <algorithm>
#include <utility>

#include "cluster/saving/held_effects.h"
#include "cluster/start.h"
#include "server/base/random.h"
#include "server/clients/clients.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/migration/slot_imports.h"
#include "server/execution/execution_unit.h"
#include "server/records/log.h"
#include "server/replication/replicas.h"
#include "server/replication/replication.h"
#include "server/replication/stream_filter.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

using State = SlotMigration::State;

// Slots with no more keys than this are emptied at once.
constexpr uint64_t kKeysDroppedAtOnce = 1000;
// As many take a tenth of a millisecond; a table that goes as a whole need not be kept dense on the way.
constexpr uint64_t kKeysPerSlotAtOnce = 400;
constexpr size_t kKeysPerSlice = 50;
// Keys are dropped slowly while a replica lags at all, and not while it lags far.
constexpr size_t kUnreadByReplicaUsual = 32 << 10, kUnreadByReplicaMax = 4 << 20;
constexpr int64_t kSlowDropMs = 5;

}  // namespace

void SlotImports::Hide(const cluster::SlotSet& slots, bool hidden) {
  if (hidden)
    foreign_ |= slots;
  else
    foreign_ &= ~slots;
  cluster::ForEachSlot(slots, [&](uint16_t slot) { services_.keyspace.HideSlot(slot, hidden); });
}

// ---- propagation to replicas and the AOF

void SlotImports::PropagateStart(const SlotMigration& job, Keys keys) {
  std::vector<std::string> words = EstablishCommand(job);
  if (keys == Keys::kPresent) words[1] = kSyncSlotsWithKeys;
  const std::vector<std::string_view> command(words.begin(), words.end());
  services_.unit.Propagate(0, command);
}

void SlotImports::PropagateEnd(const SlotMigration& job, Keys keys) {
  const std::string_view subcommand = keys == Keys::kPresent ? kSyncSlotsWithKeys : "SYNCSLOTS";
  const std::string_view command[] = {
      "CLUSTER", subcommand, "FINISH",  "STATE",    job.state == State::kSucceeded ? "SUCCESS" : "FAILED",
      "NAME",    job.id,     "MESSAGE", job.message};
  services_.unit.Propagate(0, command);
}

void SlotImports::OnReplicated(SlotMigration job) {
  const auto same = [&](const auto& known) { return known->id == job.id; };
  if (std::ranges::any_of(replicated_, same)) return;
  Hide(job.slots, true);
  job.state = State::kOnPrimary;
  job.created_ms = job.updated_ms = job.heard_ms = loop_.now().unix_ms;
  replicated_.push_back(log_.Add(std::move(job)));
  Observe();
}

void SlotImports::OnReplicatedEnd(std::string_view id, bool succeeded) {
  const auto known = std::ranges::find_if(replicated_, [id](const auto& job) { return job->id == id; });
  if (known == replicated_.end()) return;
  (*known)->state = succeeded ? State::kSucceeded : State::kFailed;
  (*known)->updated_ms = loop_.now().unix_ms;
  Hide((*known)->slots, false);
  replicated_.erase(known);
  Forget();
}

// ---- keys that are not ours

uint64_t SlotImports::CountKeys(const cluster::SlotSet& slots) const {
  uint64_t keys = 0;
  cluster::ForEachSlot(slots, [&](uint16_t slot) { keys += services_.keyspace.CountInSlot(slot); });
  return keys;
}

SlotImports::DropStatistics SlotImports::drop_statistics() const {
  DropStatistics statistics = ended_drops_;
  if (dropping_.empty()) return statistics;
  const Dropping& current = dropping_.front();
  statistics.running = dropping_.size();
  statistics.keys = current.keys;
  statistics.dropped_keys = current.keys - std::min(current.keys, CountKeys(current.job->slots));
  return statistics;
}

void SlotImports::Drop(const cluster::SlotSet& slots, const cluster::NodeId& owner) {
  const uint64_t keys = CountKeys(slots);
  if (keys <= kKeysDroppedAtOnce) {
    cluster::ForEachSlot(slots, [&](uint16_t slot) { services_.cluster->DropSlot(slot); });
    if (keys != 0) log::Notice("Dropped {} keys of slots that now belong to another node", keys);
    return;
  }
  log::Notice("Dropping {} keys of slots that now belong to another node, in the background", keys);
  Hide(slots, true);
  dropping_.push_back(
      {std::make_shared<SlotMigration>(SlotMigration{.id = RandomId(), .slots = slots, .source = owner})});
  dropping_.back().keys = keys;
  PropagateStart(*dropping_.back().job);
}

// Keep the slots that this node has come to own by any means.
void SlotImports::DropForeign(const std::shared_ptr<SlotMigration>& job) {
  const cluster::SlotSet mine = cluster::KeptSlots(services_.cluster->core());
  Hide(job->slots & mine, false);
  Hide(job->slots & ~mine, true);  // they were visible if this node had begun to save its claim
  dropping_.push_back({std::make_shared<SlotMigration>(*job)});
  dropping_.back().job->slots &= ~mine;
  dropping_.back().keys = CountKeys(dropping_.back().job->slots);
}

bool SlotImports::IsDropping(const cluster::SlotSet& slots) const {
  if ((slots & services_.cluster->unsaved().slots).any()) return true;  // it begins after the save
  return std::ranges::any_of(dropping_, [&](const Dropping& one) { return (one.job->slots & slots).any(); });
}

void SlotImports::DropLeftovers() {
  const cluster::SlotSet mine = cluster::KeptSlots(services_.cluster->core());
  // Without its nodes.conf, this node may have other hash prefixes than before. The slots then mean other keys.
  const bool has_left_cluster = services_.cluster->core().nodes().size() == 1 && mine.none();
  for (const auto& job : std::exchange(replicated_, {})) {
    if ((job->slots & ~mine).none() || has_left_cluster) {
      // The migration succeeded, and only the report of that was lost.
      job->state = State::kSucceeded;
      Hide(job->slots, false);
      PropagateEnd(*job);
      continue;
    }
    job->state = State::kFailed;
    job->message = "the target stopped before the migration finished";
    DropForeign(job);
  }
}

void SlotImports::FinishDropping(const cluster::SlotSet& slots) {
  dropping_.remove_if([&](const Dropping& one) {
    if ((one.job->slots & slots).none()) return false;
    cluster::ForEachSlot(one.job->slots, [&](uint16_t slot) { services_.cluster->DropSlot(slot); });
    EndDropping(one);
    return true;
  });
}

void SlotImports::EndDropping(const Dropping& dropping) {
  ++ended_drops_.completed;
  ended_drops_.keys = ended_drops_.dropped_keys = dropping.keys;
  SlotMigration& job = *dropping.job;
  Hide(job.slots, false);
  const bool was_import = job.ended();
  if (!was_import) job.state = State::kFailed;
  PropagateEnd(job, was_import ? Keys::kNone : Keys::kPresent);
}

// True while there is more to do.
bool SlotImports::DropSome() {
  // A deletion is a write, which a replica that takes over would not wait for.
  if (services_.clients.writes_paused(loop_.now().mono_ms()) || ReplicasAreBehind()) return false;
  services_.keyspace.SetNow(loop_.now().unix_ms);
  dropped_ms_ = loop_.now().mono_ms();
  Dropping& now = dropping_.front();
  for (uint64_t dropped = 0; dropped < kKeysPerSlice; ++now.slot) {
    while (now.slot < now.job->slots.size() && !now.job->slots.test(now.slot)) ++now.slot;
    if (now.slot == now.job->slots.size()) {
      EndDropping(now);
      dropping_.pop_front();
      WakeSources();
      return !dropping_.empty();
    }
    const auto slot = static_cast<uint16_t>(now.slot);
    if (services_.keyspace.CountInSlot(slot) > kKeysPerSlotAtOnce) {
      DropSomeOf(slot, now.cursor);
      return true;
    }
    dropped += services_.cluster->DropSlot(slot);
    now.cursor = 0;
  }
  return true;
}

// Delete each key right when its deletion is propagated. A snapshot that began in between would bring it back.
void SlotImports::DropSomeOf(uint16_t slot, uint64_t& cursor) {
  for (int i = 0; i < services_.keyspace.database_count(); ++i) {
    store::Database& db = services_.keyspace.db(i);
    if (db.CountInSlot(slot) == 0) continue;
    std::vector<std::string> keys;
    cursor = db.ScanSlot(slot, cursor, kKeysPerSlice, [&](store::EntryRef entry) { keys.emplace_back(entry.key()); });
    for (const std::string& key : keys) {
      const std::string_view command[] = {"DEL", key};
      services_.unit.Propagate(i, command);
      db.Erase(key);
    }
    return;
  }
}

// They take longer for a deletion than this node, and are cut off when too much waits for them.
bool SlotImports::ReplicasAreBehind() const {
  const Replicas& replicas = services_.replication.replicas();
  const size_t most = loop_.now().mono_ms() - dropped_ms_ < kSlowDropMs ? kUnreadByReplicaUsual : kUnreadByReplicaMax;
  return std::ranges::any_of(replicas.all(),
                             [&](const Session* session) { return replicas.StreamLag(*session) > most; });
}

}  // namespace tessera
