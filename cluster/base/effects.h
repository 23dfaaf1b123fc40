// The output of the cluster core: what a shell must carry out, in the order given. Values only.
#pragma once

#include <string>
#include <variant>
#include <vector>

#include "cluster/base/types.h"

namespace tessera::cluster {

struct Send {
  LinkId link;
  std::string bytes;
};
struct OpenLink {
  LinkId link;
  NodeId node;
  std::string ip;
  uint16_t bus_port;
  std::string hostname;
  bool by_name = false;  // resolve `hostname` and dial what it says now; `ip` is where the node used to be
};
// Nodes are missing: resolve the configured seeds (without blocking) and give SeedsResolved.
struct AskSeeds {};
// Write SecretText() beside nodes.conf, for the owner's eyes only.
struct SaveSecret {
  bool soon = true;  // else within seconds: only who else has the secret has changed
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
// Ownership lost: the data is no longer ours.
struct DropKeysInSlots {
  SlotSet slots;
};
// Become (or re-point as) a replica of it.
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
// Manual failover, or a doubt: clients' writes wait. The latest `until_ms` counts.
struct PauseWrites {
  Millis until_ms;
};
struct ResumeWrites {};
// A replica of another make knows no request for it on the bus: send it CLUSTER FAILOVER as a client would. Only a
// refusal is reported back; a replica that does it is heard on the bus.
struct AskToTakeOver {
  NodeId id;
  Endpoint endpoint;
};
// Heard from the bus: deliver to local clients.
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
                            AskSeeds, SaveSecret, Publish, SlotMapChanged, Note>;
using Effects = std::vector<Effect>;

}  // namespace tessera::cluster
