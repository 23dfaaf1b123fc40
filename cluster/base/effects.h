// The output of the cluster core: what a shell must carry out, in the order that saving/held_effects.h gives it.
// Values only.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "cluster/base/types.h"

namespace tessera::cluster {

// The receivers of a broadcast share one copy, because a published message may have hundreds of megabytes.
using SharedBytes = std::shared_ptr<const std::string>;
inline SharedBytes Share(std::string bytes) { return std::make_shared<const std::string>(std::move(bytes)); }

struct Send {
  LinkId link;
  SharedBytes bytes;
};
struct OpenLink {
  LinkId link;
  NodeId node;
  std::string ip;
  uint16_t bus_port;
  std::string hostname;
  bool by_name = false;  // connect to the present address of `hostname`; `ip` is the node's old address
};
// Nodes are missing: resolve the configured seeds (without blocking) and give SeedsResolved.
struct AskSeeds {};
// Write SecretText() beside nodes.conf, readable only by its owner.
struct SaveSecret {
  bool soon = true;  // otherwise within seconds, because only the list of holders has changed
};
struct CloseLink {
  LinkId link;
};
// Write StateText() to nodes.conf.
struct SaveState {
  bool must_sync;
  // The sync is needed only because a slot moved by hand. Thousands of these may follow each other.
  bool slot_moved = false;
};
// The slots have another owner now.
struct DropKeysInSlots {
  SlotSet slots;
  bool expects_no_keys = false;  // the slots were migrated key by key, so a remaining key is lost
  bool keeps_files = false;      // the keys were loaded at the start, and their owners may not have them
};
// Replicate from this node, instead of any other.
struct FollowPrimary {
  NodeId id;
  Endpoint endpoint;
};
// A promotion is decided and BecomePrimary follows when it is durable, which a failing disk may delay: the data must
// stay as it was until then.
struct StopFollowing {};
struct BecomePrimary {};  // stop replicating, keep the data, accept writes
// A replica leaves its shard: stop replicating, and drop all keys, from the files too. It comes before the save. A
// primary that started with those keys would claim their slots.
struct EmptyDataset {};
// Start a new replication history, so far ahead of the present offset (restart.h).
struct SkipOffsets {
  ReplicationOffset distance;
};
// Clients' writes wait, for a manual failover or for the lease. The latest `until_ms` counts.
struct PauseWrites {
  Millis until_ms;
};
struct ResumeWrites {};
// Send CLUSTER FAILOVER to a Redis or Valkey replica, which takes no such request on the bus. Report only a refusal.
struct AskToTakeOver {
  NodeId id;
  Endpoint endpoint;
};
// Get from the loading primary what its files hold beyond this replica's offset. Report only MissingEndApplied.
struct RequestMissingEnd {
  Endpoint primary;
};
// Deliver a message from the bus to this node's subscribers.
struct Publish {
  bool sharded;
  std::string channel;
  std::string message;
};
struct SlotMapChanged {};  // routing or state() changed
enum class Severity { kDebug, kVerbose, kNotice, kWarning };
struct Note {
  Severity severity;
  std::string text;
};

using Effect = std::variant<Send, OpenLink, CloseLink, SaveState, DropKeysInSlots, FollowPrimary, StopFollowing,
                            BecomePrimary, EmptyDataset, SkipOffsets, PauseWrites, ResumeWrites, AskToTakeOver,
                            AskSeeds, SaveSecret, Publish, SlotMapChanged, Note, RequestMissingEnd>;
using Effects = std::vector<Effect>;

template <typename... Kinds>
bool IsEffect(const Effect& effect) {
  return (std::holds_alternative<Kinds>(effect) || ...);
}

}  // namespace tessera::cluster
