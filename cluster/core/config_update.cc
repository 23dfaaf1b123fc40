// Who owns which slot, as claims arrive: the greater config epoch wins, losers are told, equal epochs are parted.
#include <algorithm>

#include "cluster/core/core_impl.h"

namespace tessera::cluster {

void Core::Impl::LearnClaims(NodeView* claimant, Epoch epoch, const SlotSet& claimed) {
  if (claimant == &me()) return;
  NodeView* ours = IsPrimary(me()) ? &me() : nodes.PrimaryOf(me());  // whose slots this node holds the data of
  if (ours != nullptr && ours != claimant && (claimed & ours->slots).any()) {
    const std::optional<NodeId> shard = in_sync.ShardOf(*claimant);
    if (!shard) return;
    if (*shard != claimant->shard_id) SetShard(claimant, *shard);
  }
  size_t taken_from_ours = 0;
  SlotSet lost, moved_by_key, moved_atomically, insisted_on;
  const NodeView* replaced = nullptr;  // by the claimant, in a failover
  const NodeView* compared = nullptr;
  std::strong_ordering by_term = std::strong_ordering::equal;
  unclaimed &= ~(claimed & claimant->slots);
  const SlotSet news = claimed & ~claimant->slots;
  for (size_t s = FirstSlot(news); s < kSlotCount; s = NextSlot(news, s)) {
    const Slot slot = static_cast<Slot>(s);
    const NodeView* current = owner[slot];
    // Being moved here by an operator: only SETSLOT says whose it is in the end. If the source fails over, the
    // import continues from its successor. Otherwise this node would see the slot on a failed node, and be down. If the
    // source has released the slot to a third node, the import continues from that one (see late_slots.h).
    if (const NodeView* giver = importing_from[slot]; giver && ours == &me()) {
      const bool released = current == nullptr || unclaimed.test(slot);
      const bool succeeds = current != nullptr && claimant->shard_id == giver->shard_id &&
                            current->shard_id == giver->shard_id && epoch > current->config_epoch;
      if (!released && !succeeds) continue;
      AssignSlot(slot, claimant);
      importing_from.Open(slot, claimant);
      state_check_wanted = true;
      WantDurableSave();
      continue;
    }
    if (current && !unclaimed.test(slot)) {
      if (current != compared) by_term = in_sync.CompareClaims(*claimant, *(compared = current));
      if (std::is_lt(by_term) || (std::is_eq(by_term) && current->config_epoch >= epoch)) continue;
    }
    if (current == &me() && (recent_imports.Defends(slot, *claimant) || in_sync.transfers().Defends(slot, *claimant))) {
      insisted_on.set(slot);
      recent_imports.Remove(slot);
      continue;
    }
    if (current == &me()) {
      lost.set(slot);
      moved_by_key[slot] = migrating_to[slot] == claimant;
      moved_atomically[slot] = migrations.IsReleasedTo(slot, claimant->id) || in_sync.transfers().held().test(slot);
      migrating_to[slot] == claimant ? WantDurableSaveOfMovedSlot() : WantDurableSave();
      if (!in_sync.state().on || claimant->shard_id != me().shard_id) migrating_to.Close(slot);  // see BecomeReplicaOf
    }
    if (current && current == ours) ++taken_from_ours;
    if (current && current->shard_id == claimant->shard_id) {
      // Rule 5 of sync/in_sync.h.
      CLUSTER_INVARIANT(unclaimed.test(slot) || std::is_gteq(in_sync.CompareClaims(*claimant, *current)));
      replaced = current;
    } else if (current && current == ours && !importing_from[slot]) {
      // Our primary may die before its deletions reach this node.
      emptied.set(slot);
      migrating_to.Close(slot);
    }
    AssignSlot(slot, claimant);
    state_check_wanted = true;
    WantSaveBeforeActing();
  }
  if (replaced) PassMarksOn(replaced, claimant);
  // With synchronous replication, this node first has to learn from the voters whether it was replaced.
  const auto may_insist = [this] {
    return !in_sync.state().on || (in_sync.state().may_commit && !lease.MayBeReplaced());
  };
  if (insisted_on.any() && may_insist() && BumpConfigEpoch()) {
    Say(Severity::kNotice, "{} claims {} slots that were moved here; raising the config epoch to keep them",
        NodeName(*claimant), insisted_on.count());
    BroadcastPong(PongTo::kEverybody);
  }
  // Not claimed any more, by nobody else either: keep routing there (a redirection is better than an error), but let
  // the next claim win whatever its epoch, and do not defend the old owner in UPDATE messages.
  unclaimed |= claimant->slots & ~claimed;

  // A replaced primary must not drop keys: with synchronous replication its successor may still need this copy.
  const bool follows_claimant = taken_from_ours && in_sync.HasReplacedWholly(*claimant, *ours);
  if (follows_claimant) emptied |= ours->slots;
  if (follows_claimant || (taken_from_ours && ours->slot_count == 0)) {
    // After a failover the last slot may be one that had gone to another shard before. This node stays in its own.
    NodeView* heir = follows_claimant ? claimant : nodes.Edit(nodes.SuccessorOf(*ours));
    if (!heir && (options.allow_replica_migration || claimed.count() == taken_from_ours)) heir = claimant;
    if (heir) {
      Say(Severity::kNotice, "Configuration change detected: {} took the last slot of {}. Becoming {}",
          NodeName(*claimant), ours == &me() ? "this node" : "our primary",
          heir == claimant ? "its replica" : "a replica of its successor " + NodeName(*heir));
      BecomeReplicaOf(heir);
      if (ours == &me()) BroadcastPong(PongTo::kEverybody);  // the successor waits for it before it votes
      if (ours == &me()) TellSuccessor(*heir);
      return;
    }
  }
  LeaveSubReplication();
  emptied |= lost;
  if (lost.any() && IsPrimary(me())) {
    if (!loading && (lost == moved_by_key || lost == moved_atomically))
      Say(Severity::kNotice, "Moved {} slots to {}", lost.count(), NodeName(*claimant));
    else
      Say(Severity::kWarning, "Lost {} slots to {}; dropping their keys{}", lost.count(), NodeName(*claimant),
          loading ? " once all are loaded" : "");
    if (loading)
      lost_while_loading |= lost;
    else
      Emit(DropKeysInSlots{.slots = lost, .expects_no_keys = lost == moved_by_key});
  }
}

// The primary of this replica became a replica itself and nothing else says whom to follow.
void Core::Impl::LeaveSubReplication() {
  if (!IsReplica(me())) return;
  NodeView* primary = nodes.PrimaryOf(me());
  if (!primary || !IsReplica(*primary)) return;
  NodeView* above = nodes.PrimaryOf(*primary);
  // Replicas of each other, after a careless TAKEOVER: an operator has to say who is right.
  if (!above || above == &me() || above == primary) return;
  Say(Severity::kNotice, "Our primary {} is a replica now. Following its primary {}", NodeName(*primary),
      NodeName(*above));
  BecomeReplicaOf(above);
}

// A replica speaks for its primary: it may have to hear of that too, or nobody will vote for it.
void Core::Impl::CorrectStaleClaims(const Received& r) {
  std::set<const NodeView*> told;
  const SlotSet claimed = r.header.slots & ~r.sender->slots;
  for (size_t slot = FirstSlot(claimed); slot < kSlotCount; slot = NextSlot(claimed, slot)) {
    const NodeView* current = owner[slot];
    if (!current || current->config_epoch <= r.header.config_epoch) continue;
    if (!told.insert(current).second) continue;
    Say(Severity::kVerbose, "Node {} claims slots with an old configuration; sending it an update about {}",
        NodeName(*r.sender), NodeName(*current));
    SendUpdate(r.sender, current);
  }
}

void Core::Impl::ResolveEpochCollision(const NodeView& other) {
  // This node has promised to keep its epoch, or a replica may have replaced it by now.
  if (migrations.has_released() || manual.under_way() || voter.MayHaveElectedOwnReplica()) return;
  if (HasAskedReplicaAfterRestart()) return;
  if (!collision.ShouldRaiseEpoch(other, joining.IsRecent())) return;
  me().config_epoch = ++current_epoch;
  WantDurableSave();
  Say(Severity::kNotice, "configEpoch collision with node {}; this node's is now {}", NodeName(other),
      me().config_epoch);
}

void Core::Impl::OnUpdate(const Received& r, const UpdateBody& body) {
  NodeView* node = nodes.Find(body.node);
  if (node == &me()) return TakeGivenSlots(r, body.slots);
  // The header has raised the sender's own epoch already, so only its next ping brings its slots.
  if ((!node || node == r.sender) && body.config_epoch > me().config_epoch && (body.slots & me().slots).any())
    collision.OnUnknownSuccessor();
  if (node) Apply(late_slots.OnUpdate(*node, body));
  if (!node || InHandshake(*node) || node->config_epoch >= body.config_epoch) return;
  // Whoever took over from its primary did so with a greater epoch.
  const NodeView* primary = IsReplica(*node) ? nodes.PrimaryOf(*node) : nullptr;
  if (primary && primary->config_epoch >= body.config_epoch) return;
  Say(Severity::kVerbose, "UPDATE from {} about {}: config epoch {}, {} slots", NodeName(*r.sender), NodeName(*node),
      body.config_epoch, body.slots.count());
  BecomeKnownPrimary(node);
  node->config_epoch = body.config_epoch;
  current_epoch = std::max(current_epoch, body.config_epoch);
  WantDurableSave();
  LearnClaims(node, body.config_epoch, body.slots & ~recent_imports.AwaitingClaimOf(*node));
}

void Core::Impl::OnSlotsWithKeys(const SlotsWithKeys& event) {
  const SlotSet& slots = event.slots;
  const SlotSet lost = std::exchange(lost_while_loading, {});
  loading = false;
  if (IsReplica(me())) return;     // replication decides what a replica holds
  if (options.in_group()) return;  // its keys have no slots
  if (event.promoted) CloseOutdatedMarks();
  SlotSet claimed, foreign, imported, dropped;
  const SlotSet offered = in_sync.transfers().Offered();  // their source still has the keys
  for (size_t s = FirstSlot(slots); s < kSlotCount; s = NextSlot(slots, s)) {
    const Slot slot = static_cast<Slot>(s);
    if (owner[slot] == &me() || importing_from[slot] || in_sync.state().arriving.test(slot)) continue;
    if (!owner[slot] && !event.promoted) {
      AssignSlot(slot, &me());
      claimed.set(slot);
    } else if (lost.test(slot) || emptied.test(slot) || offered.test(slot)) {
      dropped.set(slot);
    } else if (!event.promoted) {
      // An import would have left its mark in nodes.conf. Merging these keys could undo the owner's writes.
      foreign.set(slot);
    } else if (owner[slot]) {
      // The old primary may have been importing the slot. Redis sends its replicas no marks.
      importing_from.Open(slot, owner[slot]);
      imported.set(slot);
    }
  }
  if (dropped.any()) {
    Say(Severity::kNotice, "Keys found in {} slots that went to other nodes; dropping them", dropped.count());
    Emit(DropKeysInSlots{dropped});
  }
  if (foreign.any()) {
    Say(Severity::kWarning, "Keys found in {} slots that other nodes own; dropping them", foreign.count());
    Emit(DropKeysInSlots{.slots = foreign, .keeps_files = true});
  }
  if (claimed.any())
    Say(Severity::kNotice, "Keys found in {} slots that no node owns; claiming these slots", claimed.count());
  if (imported.any())
    Say(Severity::kWarning,
        "Keys found in {} slots that other nodes own; marked as importing. Use redis-cli --cluster fix to settle them",
        imported.count());
  if (event.promoted) map_changed = true;
  if (claimed.any() || imported.any()) {
    state_check_wanted = map_changed = true;
    WantDurableSave();
  }
}

}  // namespace tessera::cluster
