// The input of the cluster core: what a shell passes to Core::Handle. Values only.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "cluster/base/history.h"
#include "cluster/base/types.h"

namespace tessera::cluster {

// At least every 100 ms, also while the files are loaded.
struct Tick {
  Millis wall_ahead_ms = 0;  // by how much the wall clock is ahead of `now`
};
// Outbound connect finished.
struct LinkOpened {
  LinkId link;
};
// Either kind: refused, reset or closed by the peer.
struct LinkClosed {
  LinkId link;
  bool over_buffer_limit = false;  // the shell closed it because its send buffer outgrew cluster-link-sendbuf-limit
};
struct LinkAccepted {
  LinkId link;
};
// An outbound link no longer fits the options, and must be replaced.
struct LinkOutdated {
  LinkId link;
};
struct MessageReceived {
  LinkId link;
  std::string_view bytes;  // one whole framed message, valid during the call
  std::string peer_ip;     // numeric address of the other end
  std::string local_ip;    // numeric address of this end (how a node learns its own)
};
enum class Dataset : uint8_t {
  kWhole,
  kLoading,  // from disk, or by a full synchronisation
  kLost,     // a full synchronisation failed halfway, and left nothing
};
// The state of replication. It precedes each Tick and each message, so that no vote elects a replica whose data is just
// being replaced. The first one after PauseWrites also confirms that the offset is final.
struct ReplicationStatus {
  ReplicationOffset offset = 0;   // this node's own: as primary produced, as replica processed
  bool primary_link_up = false;   // as replica: synchronised and connected
  Millis primary_last_io_ms = 0;  // when data last came from a primary while the link was up; 0: never
  NodeId primary;                 // of the last FollowPrimary that was carried out, if any
  Dataset dataset = Dataset::kWhole;
  ReplicationOffset data_offset = 0;  // see Copy::offset
  bool resumed = false;               // as replica: this primary has sent no full synchronisation, only its backlog
  bool disk_fails = false;            // see Copy
  bool leftover = false;              // see Copy
  Keys keys = Keys::kNone;
  Millis disk_wait_ms = 0;  // for how long the disk has kept this node from acknowledging writes
  // The last instant at which this node's messages left out its new claim or its request for votes, because they were
  // not saved yet (saving/held_effects.h).
  Millis withheld_ms = 0;
  bool cannot_follow = false;  // as replica: it cannot apply what its primary sends
  HistoryFork history = {};    // the replication ID and the second one, without an epoch
};
// The replica named by AskToTakeOver did not do as it was asked.
struct TakeOverRefused {
  NodeId id;
  std::string reason;
};
// The slots that hold keys, once the files are loaded. The core claims those without an owner, and drops the keys of
// other nodes' slots that it is not importing. The event is repeated after BecomePrimary, with `promoted` set. The core
// then claims no slot, drops only the slots that its shard has lost, and marks the rest as importing.
struct SlotsWithKeys {
  SlotSet slots;
  bool promoted = false;
  std::optional<ReplicationOffset> offset;  // where the files end in the replication stream; none if they do not say
};
// While a primary loads its files: the offset at which they end in the replication stream.
struct FilesEndFound {
  ReplicationOffset offset;
};
// The answer to RequestMissingEnd: this replica has everything that its primary's files hold.
struct MissingEndApplied {};
// At the start: this process has locked the very files that the previous one had locked, and not a copy of them.
struct PreviousProcessEnded {};
// This machine's present address. It is used unless one is announced.
struct OwnAddress {
  std::string ip;
  bool guessed = false;  // one of several; the first connection from a known node corrects it
  // The machine's network may not be up yet. nodes.conf keeps the earlier address, until another machine uses this one.
  bool provisional = false;
};
// The answer to AskSeeds: where nodes of this cluster might be found (ip and bus_port count).
struct SeedsResolved {
  std::vector<Endpoint> addresses;
  std::string member = {};  // in a group: the name that has these addresses
};
// At each tick of a primary that replicates synchronously.
struct Confirmations {
  struct Replica {
    NodeId id;
    uint64_t incarnation = 0;
    ReplicationOffset offset = 0;
  };
  ReplicationOffset offset = 0;   // the primary's own
  std::vector<Replica> replicas;  // connected and eligible
};

using Event = std::variant<Tick, LinkOpened, LinkClosed, LinkAccepted, LinkOutdated, MessageReceived, ReplicationStatus,
                           SlotsWithKeys, TakeOverRefused, OwnAddress, SeedsResolved, Confirmations, FilesEndFound,
                           MissingEndApplied, PreviousProcessEnded>;

}  // namespace tessera::cluster
