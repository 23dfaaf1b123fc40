// Messages and saved state of the nodes of a cluster with a declared shape. Values only.
//
// The text form has one "name value" line for each field. Unknown names are skipped, so later versions can add fields.
#pragma once

#include <compare>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/base/types.h"
#include "cluster/colocation/kept_groups.h"

namespace tessera::cluster::shape {

inline constexpr int kShardsMax = 1000, kReplicasMax = 100;

struct Shape {
  int shards = 0;    // 0: no shape is declared
  int replicas = 1;  // of each primary

  int copies() const { return 1 + replicas; }
  int nodes() const { return shards * copies(); }
  auto operator<=>(const Shape&) const = default;
};

// A change of shape has its Unix time in milliseconds as its version, or more if the version before it was higher.
inline constexpr int64_t kUnsharedVersion = 0;   // from the configuration of a new node; it does not spread
inline constexpr int64_t kAdoptedVersion = 1;    // from the configuration of a member that had no shape
inline constexpr int64_t kConfirmedVersion = 2;  // one of these, once a coordinator has acted on it

// Spreads from node to node. For the shape and for the pause, the higher version wins.
struct Declaration {
  Shape shape;
  int64_t version = kUnsharedVersion;
  bool paused = false;
  int64_t pause_version = 0;

  void Merge(const Declaration& other);
  bool operator==(const Declaration&) const = default;
};

// A client port.
struct Address {
  std::string ip;
  uint16_t port = 0;

  std::string Text() const;
  auto operator<=>(const Address&) const = default;
};

// The numbers are sent to other nodes. A higher one loses less in a crash.
enum class Persistence : uint8_t { kNone = 0, kSnapshots = 1, kAof = 2, kAofAlways = 3 };

// The options that decide when a node accepts a write as a primary, and what the write then survives.
struct Durability {
  int target_sync_replicas = 0;
  int min_sync_replicas = 0;  // 0 if synchronous replication is off
  int min_replicas_to_write = 0;
  Persistence persistence = Persistence::kNone;

  bool synchronous() const { return target_sync_replicas != 0; }
  bool operator==(const Durability&) const = default;
};

inline constexpr std::string_view kComparesWithReplicas = "has restarted, and compares its data with its replicas";

struct Place {
  NodeId id;
  std::string zone, host;

  bool operator==(const Place&) const = default;
};

// A node's report about itself.
struct Report {
  int revision = 2;  // constant; 0.5.0 reads it
  NodeId id;
  Address address;
  uint16_t bus_port = 0;
  std::string name, zone, host;  // each may be empty
  Declaration declaration;
  Millis time_ms = 0;  // on its own clock

  // Its view of the cluster.
  NodeId coordinator;
  uint64_t members = 0;  // a digest of the IDs that it knows and does not suspect
  uint64_t owners = 0;   // a digest of the IDs that own slots; 0 if there are none
  std::vector<NodeId> unreachable;
  bool serves = false;  // cluster_state is ok
  bool knows_requester = false;
  std::string hash_prefixes;
  bool awaits_verdict = false;  // the verdict in the request was based on an outdated report of this node, or on none
  std::vector<Place> places;    // of all nodes, if it is the coordinator and the request wants them

  // Its duties.
  bool replica = false;
  NodeId primary;
  int slots = 0;
  bool synced = false;          // it has its shard's data; always true for a primary
  bool electable = false;       // CLUSTER FAILOVER would work
  bool settled = false;         // it has been electable for a node timeout
  bool volunteers = false;      // cluster-replica-no-failover is off
  bool accepts_writes = false;  // as a primary, it has enough replicas in sync
  bool draining = false;
  std::string busy;      // an operation that no step may disturb; empty if there is none
  std::string activity;  // the detail of its last plan, if the state was kWorking

  uint64_t data_bytes = 0;
  uint64_t capacity_bytes = 0;  // 0: no limit
  int min_replicas = 0;         // with fewer, it would refuse writes as a primary

  Durability durability;
  NodeId shard;
  bool sync_eligible = true;
  bool in_sync = false;                 // as a replica, it is in its primary's in-sync set
  bool out_of_memory = false;           // its last import did not fit into its maxmemory
  uint64_t functions = 0, indexes = 0;  // digests; 0 if there are none
  int assigned_slots = 0;               // the slots whose owners it knows
  std::vector<NodeId> returned;         // idle members whose names it has seen on nodes with duties

  // Slots that are used together.
  bool colocates = false;
  int max_imbalance_percent = 0;
  bool defers_gathering = false;  // its last migration for a group has not succeeded, and it is too early for another
  colocation::Groups used_together;
  colocation::KeptGroups kept;

  bool wants_all_voters = false;  // cluster-voters all
  bool can_be_borrowed = false;   // it would take a step of the kind kBorrow

  bool idle() const { return !replica && slots == 0; }
  bool operator==(const Report&) const = default;
};

struct Step {
  // The numbers are sent to other nodes.
  enum class Kind : uint8_t {
    kNone = 0,
    kReplicate = 1,      // become a replica of `other`
    kRelease = 2,        // stop being a replica, and drop the data
    kFailOver = 3,       // take over from the primary
    kClaim = 4,          // take the `chosen` slots, which have no owner
    kMigrate = 5,        // move `slots` slots to `other`
    kForget = 6,         // forget `other` and `further`
    kCopyFunctions = 7,  // replace the function libraries by those of `other`
    kBorrow = 8,         // as a spare, become a replica of `other`, which sends this step itself (borrowing.h)
  };
  Kind kind = Kind::kNone;
  NodeId node = {};  // the node that acts
  NodeId other = {};
  int slots = 0;
  Millis report_ms = 0;           // Report::time_ms of that node, when the step was planned
  std::vector<Slot> chosen = {};  // for kClaim, and for a kMigrate whose slots the node must not choose
  std::vector<NodeId> further = {};

  bool operator==(const Step&) const = default;
};

// The numbers are sent to other nodes.
enum class State : uint8_t { kOff = 0, kForming = 1, kWorking = 2, kWaiting = 3, kPaused = 4, kDone = 5 };

// The result of the coordinator's last round.
struct Verdict {
  bool relays = true;         // constant; without it, a node of 0.5.0 queries all others
  State state = State::kOff;  // kOff if there is no result
  std::string detail = {};
  uint64_t view = 0;    // a digest of the nodes and their duties, as the cluster bus showed them
  uint64_t places = 0;  // a digest of Report::places
  std::vector<NodeId> joining = {}, draining = {};  // the cluster bus shows the other roles
  bool all_colocate = false;
  colocation::KeptGroups kept = {};

  bool operator==(const Verdict&) const = default;
};

// Asks a node for its report, or to take a step.
struct Request {
  NodeId sender;
  Address address;  // the IP address is empty if the sender does not know it
  Declaration declaration;
  Step step;
  bool routine = false;  // the sender has no news, so its last report still holds
  bool wants_places = false;
  Verdict verdict = {};

  bool operator==(const Request&) const = default;
};

struct SavedState {
  Declaration declaration;
  Shape configured;             // what the node's configuration said at the last start
  Shape rewritten;              // what CONFIG REWRITE has put into the file since; the command line may override that
  std::vector<uint64_t> names;  // digests of the names of all nodes that have had duties, the newest last
  colocation::KeptGroups kept = {};

  bool operator==(const SavedState&) const = default;
};

std::string ToText(const Report& report);
std::string ToText(const Request& request);
std::string ToText(const SavedState& state);
// False if the text is malformed or incomplete.
bool FromText(std::string_view text, Report& report);
bool FromText(std::string_view text, Request& request);
bool FromText(std::string_view text, SavedState& state);

}  // namespace tessera::cluster::shape
