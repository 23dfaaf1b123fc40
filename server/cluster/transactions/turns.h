// Lets ordinary requests wait for the locks of transactions across slots. Requests for the same slots share a turn,
// which is a place in the queue of the locks. When it is granted, they all run before the next transaction.
//
// A transaction is stuck if it is overdue, or another of its shards is down. No request may wait for it, because it may
// never end. Owned by TransactionShell; loop thread.
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <vector>

#include "cluster/transactions/participant.h"
#include "server/clients/held_requests.h"
#include "server/execution/footprint.h"
#include "server/execution/server_state.h"
#include "server/net/event_loop.h"

namespace tessera::transactions {

using cluster::transactions::Databases;
using cluster::transactions::Id;
using cluster::transactions::kAllDatabases;
using cluster::transactions::Mode;
using cluster::transactions::OnlyDatabase;
using cluster::transactions::Participant;

std::vector<cluster::Slot> ListOf(const cluster::SlotSet& slots);

class Turns {
 public:
  // The owner of the turns among the locks.
  static constexpr uint64_t kOwner = UINT64_MAX;

  Turns(EventLoop& loop, const ServerState& server_state, HeldRequests& held, Participant& participant)
      : loop_(loop), server_state_(server_state), held_(held), participant_(participant) {}

  bool has_locks() const { return participant_.size() != 0; }
  bool IsLocked(const Footprint& footprint) const { return TurnFor(footprint).has_value(); }
  // It also asks for the turn, unless that is stuck.
  std::optional<Obstacle> ObstacleTo(const Footprint& footprint);
  // The participant has granted or dropped a lock of kOwner.
  void OnGranted();

  // `is_down` gets the anchor of another shard. The requests that wait for a stuck transaction are resumed.
  void FindStuckSlots(const std::function<bool(cluster::Slot anchor)>& is_down, int64_t wait_limit_ms);
  bool IsStuck(const Footprint& footprint) const;
  bool IsStuck(std::span<const cluster::Slot> slots, Mode mode) const;
  bool has_stuck_slots() const { return stuck_slots_.any(); }
  // proxy-port repeats the refused request, until slots have been stuck for the limit of a wait.
  std::string StuckError() const;

 private:
  struct Turn {
    std::vector<cluster::Slot> slots;  // empty: all
    Mode mode = Mode::kPause;
    Databases databases = kAllDatabases;
  };

  std::optional<Turn> TurnFor(const Footprint& footprint) const;
  bool IsLocked(const Footprint::Key& key) const;
  bool IsStuck(const Turn& turn) const;
  void GiveTurns();

  EventLoop& loop_;
  const ServerState& server_state_;
  HeldRequests& held_;
  Participant& participant_;
  std::vector<Id> waiting_;
  cluster::SlotSet stuck_slots_, stuck_anchors_;
  int64_t stuck_since_ms_ = 0;  // 0: nothing is stuck
  bool stays_stuck_ = false;
};

}  // namespace tessera::transactions
