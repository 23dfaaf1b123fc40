// The parts of cluster/ around a ClusterView that the test writes itself. There is no core, so no decision is applied.
#pragma once

#include <gtest/gtest.h>

#include "cluster/bus/keyring.h"
#include "cluster/failover/hand_over.h"
#include "cluster/failover/replica_migration.h"
#include "cluster/group/group.h"
#include "cluster/membership/joining.h"
#include "cluster/slots/epoch_collision.h"
#include "cluster/slots/late_slots.h"
#include "cluster/slots/recent_imports.h"
#include "cluster/voting/cluster_state.h"

namespace tessera::cluster {

inline NodeId IdOf(char name) { return NodeId(std::string(NodeId::kLength, name)); }

template <typename Kind>
std::vector<Kind> AllOf(const Decisions& decisions) {
  std::vector<Kind> found;
  for (const decide::Decision& decision : decisions.all())
    if (const Kind* one = std::get_if<Kind>(&decision)) found.push_back(*one);
  return found;
}

template <typename Kind>
bool Decides(const Decisions& decisions) {
  return !AllOf<Kind>(decisions).empty();
}

inline bool Logs(const Decisions& decisions, std::string_view words) {
  return std::ranges::any_of(AllOf<Note>(decisions),
                             [words](const Note& note) { return note.text.find(words) != std::string::npos; });
}

class PartsTest : public testing::Test {
 protected:
  static constexpr Millis kTimeout = 1000;

  PartsTest() {
    view.now = 1'000'000;
    view.options.node_timeout_ms = kTimeout;
    view.loading = false;
    view.state_ok = true;
    view.current_epoch = 10;
  }

  // A connected node that has just answered. The first one is this node.
  NodeView& Add(char name, uint16_t flags) {
    NodeView& node = view.nodes.Add(IdOf(name));
    node.shard_id = node.id;
    node.flags = flags;
    node.abilities = kOwnAbilities;
    node.votes_again = true;
    node.copy.state = CopyState::kCurrent;
    node.answered_ms = node.data_received_ms = view.now;
    node.outbound_connected = view.nodes.has_me();
    if (view.nodes.has_me()) return node;
    node.flags |= kMyself;
    view.nodes.SetMe(node);
    return node;
  }
  NodeView& AddPrimary(char name, Slot slot, Epoch epoch = 1) {
    NodeView& node = Add(name, kPrimary);
    node.config_epoch = epoch;
    Assign(slot, node);
    return node;
  }
  NodeView& AddReplica(char name, char primary) {
    NodeView& node = Add(name, kReplica);
    node.primary = node.shard_id = IdOf(primary);
    return node;
  }
  void Assign(Slot slot, NodeView& node) {
    view.owner[slot] = &node;
    view.assigned.set(slot);
    node.slots.set(slot);
    ++node.slot_count;
  }
  void ListVoters(std::string_view names) {
    Voters voters = {.version = 2};
    for (const char name : names) voters.list.push_back(IdOf(name));
    view.nodes.SetVoters(voters);
    for (NodeView* node : view.nodes.all()) node->voters_version = voters.version;
  }
  // All other nodes answer a ping at the end of that time.
  void Pass(Millis duration) {
    view.now += duration;
    for (NodeView* node : view.nodes.all())
      if (!Failed(*node)) node->answered_ms = node->data_received_ms = view.now;
  }
  NodeView& Node(char name) { return *view.nodes.Find(IdOf(name)); }

  ClusterView view;
  std::mt19937_64 random{1};
  Grantor grantor{view};
  Lease lease{view, grantor, 1};
  Electorate electorate{view, lease, grantor, random};
  OwnCopy copy{view};
  PrimaryWait primary_wait{view};
  SlotMigrations migrations{view, lease};
  InSync in_sync{view, lease, migrations, random};
  ManualFailover manual{view, in_sync};
  Election election{view, copy, primary_wait, in_sync, manual, random};
  Voter voter{view, lease, copy, primary_wait, in_sync, election, random};
};

}  // namespace tessera::cluster
