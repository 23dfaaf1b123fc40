// One node's whole knowledge of the cluster and every decision it takes: a value. Here is now, here is an event; it
// answers with effects. No clock, socket, file, keyspace or randomness of its own; the shell (server/cluster/) and the
// simulator (tests/sim/) drive the same code. Not thread-safe; one owner.
//
// Every `now` is of a clock that only runs forward, to which 0 is long ago: timeouts and leases must not notice when
// somebody sets the wall clock. Only dates that leave the node are the wall clock's (UnixTime).
//
// A SaveState with `must_sync` must be durable before any later effect that relies on it is carried out: a vote or an
// epoch is on disk before a message reports it. A shell passes all effects through saving/held_effects.h for that.
//
// What a shell does, in short:
//   start    See start.h. The first Ticks open the links and, for a replica, emit FollowPrimary. A new node has no
//            address until a MEET tells it.
//   running  ReplicationStatus then Tick at least every 100 ms and whenever NextTick() is reached. Never call the core
//            from within the carrying out of an effect.
//   links    OpenLink is answered later by LinkOpened or LinkClosed. The core sends only on open links. CloseLink is
//            final: no LinkClosed follows it, and events of a link the core no longer knows are ignored.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/base/effects.h"
#include "cluster/base/events.h"
#include "cluster/base/options.h"
#include "cluster/base/types.h"
#include "cluster/base/voters.h"
#include "cluster/failover/modes.h"
#include "cluster/membership/guests.h"
#include "cluster/membership/node.h"
#include "cluster/sync/in_sync_set.h"
#include "protocol/error.h"

namespace tessera::cluster {

// So many inbound links may be open of which no known node has spoken; of more the oldest is closed, so that whoever
// connects and says nothing costs no more than this.
inline constexpr size_t kStrangersMax = 64;

struct BusBytes {
  uint64_t all = 0, pubsub = 0, modules = 0;
};

// What CLUSTER INFO tells.
struct InfoFigures {
  bool ok = false;
  size_t slots_assigned = 0, slots_ok = 0, slots_pfail = 0, slots_fail = 0;
  size_t known_nodes = 0;
  size_t nodes_pfail = 0, nodes_fail = 0, voters_pfail = 0, voters_fail = 0;
  size_t size = 0;  // primaries with slots
  Epoch current_epoch = 0, my_epoch = 0;
  int voters = 0, reachable_voters = 0;
  uint64_t messages_sent = 0, messages_received = 0;
  BusBytes bytes_sent, bytes_received;
  uint64_t links_over_buffer_limit = 0;
};

bool IsNumericAddress(std::string_view text);  // IPv4 or IPv6

// Whether a slot moves key by key, and to or from which node.
struct SlotMark {
  enum class Kind : uint8_t { kStable, kMigrating, kImporting };
  Kind kind = Kind::kStable;
  NodeId node = {};
  bool operator==(const SlotMark&) const = default;
};
using MarksBySlot = std::map<Slot, SlotMark>;

// The parts of nodes.conf on which other nodes and clients rely.
struct Promises {
  NodeId id, shard;
  NodeId primary;  // empty on a primary
  Epoch current_epoch = 0;
  // As in a message: a replica has those of its primary.
  Epoch config_epoch = 0;
  SlotSet slots;
  MarksBySlot marks;
  uint64_t voters_version = 0;
  AgreementState agreement;
  std::map<NodeId, Millis> grants_ms;  // the duration of each lease that this node has granted, by its holder
  // These two are sorted.
  std::vector<std::pair<NodeId, Epoch>> config_epochs;  // of the other nodes, unless it is 0
  std::vector<NodeId> primaries;                        // those that own slots
  uint64_t records_digest = 0, own_record_version = 0;
};

enum class ResetMode { kSoft, kHard };

class Core {
 public:
  // A fresh node with a random id drawn from `seed`, or the one a nodes.conf text describes.
  Core(Options options, uint64_t seed, Millis now);
  // Parses nodes.conf. On failure returns null and sets `error` (line and reason).
  static std::unique_ptr<Core> Load(Options options, uint64_t seed, Millis now, std::string_view text,
                                    std::string* error);
  ~Core();
  Core(const Core&) = delete;

  // The secret's file. What cannot be read is refused (false) and the secret the core drew for itself stays.
  bool LoadSecret(std::string_view text);
  std::string SecretText() const;
  // A digest of `text` that only the holders of the secret can compute.
  uint64_t SecretDigest(std::string_view text) const;

  Effects Handle(Millis now, const Event& event);
  // Until when a primary in state ok may serve without asking again; the shell calls CheckLease before it serves a
  // client later than that. A process that slept through it must not answer one request before it looked at the clock.
  Millis lease_until_ms() const;
  void CheckLease(Millis now, Effects& effects);
  // This primary may have been replaced: its lease is over, or it stood still without its clock showing it. Until it
  // knows better no write is acknowledged.
  bool in_doubt() const;
  void SetOptions(Millis now, Options options, Effects& effects);
  const Options& options() const;
  // Latest instant by which the core wants a Tick.
  Millis NextTick() const;

  // ---- who may join (core/guests.cc)
  // They must be current before a message of a node that has not connected to this one as a member.
  void SetPasswords(Passwords passwords);
  size_t CountListedGuests() const;
  // A client names this node in a command. If it is a guest, it becomes a member.
  const NodeView* FindNamed(Millis now, std::string_view id, Effects& effects);
  // A replica that listens on `port` has logged in from `source_ip`. If it is a guest, it becomes a member.
  void OnReplicaLogin(Millis now, std::string_view source_ip, uint16_t port, Effects& effects);

  // ---- commands: an Error has the text of the error reply, without '-' ----
  Error Meet(Millis now, std::string_view ip, int port, int bus_port, Effects& effects);
  Error Forget(Millis now, std::string_view id, Effects& effects);
  Error AddSlots(Millis now, const SlotSet& slots, Effects& effects);
  Error DelSlots(Millis now, const SlotSet& slots, Effects& effects);
  Error FlushSlots(Millis now, bool dataset_empty, Effects& effects);
  Error SetSlotMigrating(Millis now, Slot slot, std::string_view to, Effects& effects);
  Error SetSlotImporting(Millis now, Slot slot, std::string_view from, Effects& effects);
  Error SetSlotStable(Millis now, Slot slot, Effects& effects);
  // `keys_in_slot`: this node's number of keys in `slot`, asked by the shell beforehand.
  Error SetSlotNode(Millis now, Slot slot, std::string_view owner, size_t keys_in_slot, Effects& effects);
  // Whether this replica answers SETSLOT NODE with OK, because it has given away its last slot. redis-cli sends each new
  // owner to all primaries of its plan, and stops at an error. The bus brings the same news.
  bool IgnoresNewOwner(std::string_view owner) const;
  // As a replica: the primary has changed a mark. False if the mark names a node that is not known yet.
  bool CopyPrimaryMark(Millis now, Slot slot, const SlotMark& mark, Effects& effects);
  // As a replica: whether the keys of these slots of other shards are to be dropped at a promotion.
  void SetKeysStale(Millis now, const SlotSet& slots, bool stale, Effects& effects);
  // The change of owner at the end of an atomic slot migration, at the source and at the target
  // (slots/slot_migrations.h). After ErrorCode::kTryAgain, repeat the call in some milliseconds.
  Error GiveSlots(Millis now, const SlotSet& slots, std::string_view to, Effects& effects);
  struct Grant {
    Millis asked_ms;    // when the taker asked for the slots
    Millis granted_ms;  // when it heard that it has them
  };
  Error TakeSlots(Millis now, const SlotSet& slots, std::string_view from, const Grant& grant, Effects& effects);
  Error Replicate(Millis now, std::string_view id, bool dataset_empty, Effects& effects);
  // Leaves its primary and becomes an empty one without slots; a primary stays what it is.
  Error ReplicateNobody(Millis now, Effects& effects);
  Error Failover(Millis now, FailoverMode mode, Effects& effects);
  // Asks one replica after another, the one with most data first, to take over by a manual failover, for at most
  // `limit_ms`. `online` are the replicas that are synchronised. hand_over() tells what became of it. Clients' writes
  // are paused only while a replica is at it, and stay so until the end once one was. After it nothing is said on the
  // bus; CancelHandOver, also then, is for who stays after all.
  Error HandOver(Millis now, Millis limit_ms, std::vector<ReplicaProgress> online, Effects& effects);
  void CancelHandOver(Millis now, Effects& effects);
  // The last step of a shutdown (voting/departure.h). The process should then run until MayExit(), for some seconds at
  // most, and must accept no writes while stopping(). CancelHandOver undoes it.
  // `keeps_writes`: the files will have every write.
  void BeginStop(Millis now, bool keeps_writes, Effects& effects);
  bool stopping() const;
  bool MayExit() const;
  // In a group, on any member: the primary hands over to `to`, or to its best replica if `to` is empty.
  Error StartGroupFailover(Millis now, const NodeId& to, Effects& effects);
  Error Reset(Millis now, ResetMode mode, bool dataset_empty, Effects& effects);
  Error SetConfigEpoch(Millis now, Epoch epoch, Effects& effects);
  // Returns "BUMPED n" or "STILL n" in `reply`.
  Error BumpEpoch(Millis now, std::string& reply, Effects& effects);
  // Sends this node's slots, role and forgotten nodes to all others now, ahead of the next pings.
  void Announce(Millis now, Effects& effects);
  // Pings and pongs carry it from now on.
  void SetSettingsReport(const SettingsReport& report);
  // To every node (plain), or to the nodes of this shard (sharded).
  void BroadcastPublish(Millis now, bool sharded, std::string_view channel, std::string_view message, Effects& effects);

  // ---- questions ----
  const NodeId& self() const;
  const NodeView& me() const;
  const NodeView* Find(std::string_view id) const;  // full id
  const std::map<NodeId, NodeView>& nodes() const;
  // The same nodes in the same order, and faster to walk. It is valid until the next event or command.
  std::span<const NodeView* const> all_nodes() const;
  bool ok() const;  // cluster_state
  // Whether no acquaintance is being made any more, here or by a node that joins: what CLUSTER MEET waits for.
  bool Acquainted() const;
  const NodeView* OwnerOf(Slot slot) const;  // null = unassigned
  const NodeView* MigratingTo(Slot slot) const;
  SlotSet Migrating() const;  // all such slots
  const NodeView* ImportingFrom(Slot slot) const;
  MarksBySlot Marks() const;  // all migrating and importing slots
  SlotSet Unclaimed() const;  // their owner no longer claims them, and no other node has done so yet
  SlotSet InTransit() const;  // whole, from here or to here: nobody is served there for a moment
  bool ManualFailoverInProgress() const;
  // Synchronous replication (in_sync.h). Any call that takes `now` may change the state.
  const InSyncState& in_sync() const;
  const NodeView* NodeWithoutInSync() const;  // a voter or a node of this shard that cannot take part; null: none
  // This primary has restarted, and a replica may have more data (restart.h). No replica may synchronise meanwhile.
  bool ComparesWithReplicas() const;
  // The address in nodes.conf while this node uses a provisional one (OwnAddress); otherwise empty.
  const std::string& AwaitedAddress() const;
  // Whether this replica would stand for election if its primary failed now.
  bool WouldStandForElection() const;
  // Another process runs under this node's ID (core/clones.cc). This one must not act as a member.
  bool IsClone() const;
  // Whether this replica's primary has taken this process for the node. Only then may it confirm writes.
  bool IsAcceptedByPrimary() const;
  // The node at the other end, or null if that is not known to be one of the cluster's.
  const NodeView* NodeOfLink(LinkId link) const;
  Promises Promised() const;
  std::string StateText() const;                                   // nodes.conf, vars line included
  std::string NodesText(Millis now, Audience who) const;           // CLUSTER NODES
  std::string NodeLine(const NodeView& node, Audience who) const;  // one line of it (CLUSTER REPLICAS)
  InfoFigures Figures() const;                                     // of CLUSTER INFO
  std::string InfoText() const;                                    // CLUSTER INFO
  HandOverState hand_over() const;
  int FailureReports(Millis now, std::string_view id, Error* error) const;
  Epoch current_epoch() const;
  const Voters& voters() const;
  bool VotersAreChanging() const;  // or are about to, in a cluster
  // From nodes.conf or the options. They change only from none to those of a cluster that this node joins without keys.
  const HashPrefixes& hash_prefixes() const;
  std::string_view MemberName(const NodeId& id) const;  // in a group; empty if the node is no member
  const std::string& GroupWaitsFor() const;             // why this member has no role yet; empty if it has one
  Millis UnixTime(Millis instant) const;                // of an instant in a NodeView; 0 stays 0

  struct Impl;  // core/core_impl.h

 private:
  std::unique_ptr<Impl> impl_;
};

}  // namespace tessera::cluster
