// The inside of cluster::Core. Only the files of this folder include it.
//
// The core is the only writer of the ClusterView, and owns the links. It passes each event to the parts, which see the
// view as const, and applies their decisions (apply.cc).
//
// Each call from outside is a Turn. A turn fixes `now`, collects effects, and at its end runs the checks that were
// requested. Its SaveState precedes all its other effects except StopFollowing and EmptyDataset, so everything that a
// message relies on is durable before the message is sent.
#pragma once

#include <array>
#include <random>
#include <set>
#include <utility>

#include <fmt/format.h>

#include "cluster/base/invariant.h"
#include "cluster/bus/keyring.h"
#include "cluster/bus/message.h"
#include "cluster/copies/own_copy.h"
#include "cluster/copies/primary_wait.h"
#include "cluster/core.h"
#include "cluster/failover/disk_failover.h"
#include "cluster/failover/election.h"
#include "cluster/failover/hand_over.h"
#include "cluster/failover/manual_failover.h"
#include "cluster/failover/replica_migration.h"
#include "cluster/failover/restart_hand_over.h"
#include "cluster/failover/role_return.h"
#include "cluster/failover/voter.h"
#include "cluster/group/group.h"
#include "cluster/membership/decisions.h"
#include "cluster/membership/joining.h"
#include "cluster/membership/view.h"
#include "cluster/slots/epoch_collision.h"
#include "cluster/slots/late_slots.h"
#include "cluster/slots/recent_imports.h"
#include "cluster/slots/slot_migrations.h"
#include "cluster/sync/in_sync.h"
#include "cluster/voting/cluster_state.h"
#include "cluster/voting/electorate.h"
#include "cluster/voting/grantor.h"
#include "cluster/voting/lease.h"

namespace tessera::cluster {

// The role in the flags that another node has sent: at most one.
inline uint16_t RoleIn(uint16_t flags) { return flags & kReplica ? kReplica : flags & kPrimary; }

inline bool SamePlace(const Endpoint& a, const Endpoint& b) { return a.ip == b.ip && a.bus_port == b.bus_port; }

std::string FlagsText(uint16_t flags);  // "myself,master", as in CLUSTER NODES

struct Core::Impl : ClusterView {
  Impl(Options options, uint64_t seed, Millis now);

  // ---- the parts
  std::mt19937_64 rng;
  Keyring keyring;
  Joining joining{*this};
  Grantor grantor{*this};
  Lease lease;
  ClusterState cluster_state{*this, lease};
  Electorate electorate{*this, lease, grantor, rng};
  OwnCopy copy{*this};
  PrimaryWait primary_wait{*this};
  SlotMigrations migrations{*this, lease};
  RecentImports recent_imports{*this, lease};
  EpochCollision collision{*this, lease};
  LateSlots late_slots{*this, lease, migrations};
  InSync in_sync{*this, lease, migrations, rng};
  ManualFailover manual{*this, in_sync};
  Election election{*this, copy, primary_wait, in_sync, manual, rng};
  Voter voter{*this, lease, copy, primary_wait, in_sync, election, rng};
  cluster::HandOver hand_over{*this, in_sync, voter, manual};
  RestartHandOver restart_hand_over{*this, lease, in_sync};
  RoleReturn role_return{*this, manual};
  DiskFailover disk_failover;
  ReplicaMigration replica_migration{*this, in_sync};
  Group group{*this, electorate, in_sync};

  // ---- links and messages
  struct Link {
    NodeView* node = nullptr;  // inbound: once the sender is known
    LinkId successor_of = 0;   // until it is open
    bool inbound = false;
    bool open = false;
    Millis created_ms = 0;
    // A probe looks who answers at an address (`node`, if set, is expected there) and is adopted or closed.
    bool probe = false;
    bool by_name = false;
    Endpoint target = {};
    std::string member = {};  // the group member whose name leads there
    // The peer's abilities as reported on this link, the challenge sent to it, and the one to be answered.
    uint16_t abilities = 0;
    std::string nonce = {}, owed = {};
    NodeId owed_to = {};
    bool proven = false;
    bool is_guests = false;   // a guest has spoken on it
    bool has_met = false;     // an unknown node has sent MEET, and may still prove a password
    Endpoint proven_at = {};  // ip and bus_port in the proof
    int failed_proofs = 0;
    unsigned proofs_sent = 0;
    std::string local_ip = {}, peer_ip = {};
    int extra_pings = 0;  // since the secret changed last
    Millis last_ping_ms = 0, received_ms = 0;
    // Extensions::ping_ms: the last one sent on an inbound link, and the one to be repeated on an outbound link.
    Millis own_ping_ms = 0;
    std::optional<Millis> owed_ping_ms = {};
    // The process at the other end (clones.cc).
    uint64_t process = 0;
    bool introduced = false;  // it has sent its number by now, if it has one
    uint64_t answer_owed = 0;
    // An inbound link that claims this ID at `target`, and the question that the known address got about it.
    NodeId claimed_id = {};
    uint64_t question = 0;
    uint64_t original = 0;  // the process that answered; the link comes from a clone
  };
  uint64_t process = 0;  // the number of this one
  bool is_clone = false;
  std::map<LinkId, Link> links;
  std::vector<LinkId> strangers;  // inbound links whose node may be unknown, the oldest first
  LinkId next_link = 1;
  HashPrefixes hash_prefixes;
  Millis next_prefixes_note_ms = 0;
  std::map<LinkId, const Link*> probes;  // those of `links`
  bool unproven_links = true;            // `links` has to be searched at the next tick
  std::map<NodeId, Millis> met;          // when this process completed a handshake with the node
  Passwords passwords;
  std::map<NodeId, Guest> guests;        // none of them is in `nodes`
  std::optional<Millis> first_slots_ms;  // when a client gave slots to this node, which was alone and had none
  bool own_address_guessed = false;      // see OwnAddress
  std::string saved_ip;                  // in place of a provisional address; empty if there is none
  std::string given_up_ip;               // the last provisional address
  std::set<std::string> former_ips;      // of this machine, see SetOwnIp
  bool has_new_bus_port = false;         // it differs from the one in nodes.conf
  Millis wall_ahead_ms = 0;              // see Tick
  Millis last_tick_ms = 0, next_random_ping_ms = 0, next_seeds_ms = 0, next_late_report_ms = 0;
  Millis next_survey_ms = 0;  // see AdvanceParts
  int majority_at_tick = 0;
  std::vector<const NodeView*> unresponsive;  // at the last tick
  size_t gossip_cursor = 0;                   // the next message goes on from this one of them
  struct Traffic {
    std::array<uint64_t, kMessageTypeCount> messages{};
    BusBytes bytes;
    void Count(MessageType type, size_t size);
  };
  Traffic sent, received;
  uint64_t links_over_buffer_limit = 0;

  // ---- what the shell has been told, or will be
  // Slots that have left this node or its primary. Their keys are dropped at a start and at a promotion.
  SlotSet emptied;
  bool gave_last_slot = false;             // to another shard, and so became a replica
  SlotSet lost_while_loading;              // their keys are dropped once all keys are loaded
  std::optional<FollowPrimary> following;  // none on a primary
  Epoch saved_epoch = 0;                   // the current epoch when a save was last requested

  // ---- after a restart
  Millis restarted_ms = 0, next_restart_request_ms = 0;
  std::optional<Epoch> epoch_at_restart;  // until this node first serves
  bool released_before_restart = false;  // until then too: the target of a migration may still claim slots
  bool previous_process_ended = false;    // see that event

  Millis UnixTime(Millis instant) const { return instant == 0 ? 0 : instant + wall_ahead_ms; }

  // ---- core.cc: the turn
  Effects* out = nullptr;
  size_t turn_begin = 0;
  bool save_wanted = false, sync_wanted = false, slot_sync_wanted = false;
  bool sync_owed = false;  // outlasts the turn
  bool state_check_wanted = false, doubt_check_wanted = false;
  bool failover_check_wanted = false, manual_check_wanted = false;
  bool map_changed = false, promoted = false, voted = false, left_primary = false;

  class Turn {
   public:
    Turn(Impl& impl, Millis now, Effects& effects) : impl_(impl) { impl.BeginTurn(now, effects); }
    ~Turn() { impl_.EndTurn(); }
    Turn(const Turn&) = delete;

   private:
    Impl& impl_;
  };
  void BeginTurn(Millis now, Effects& effects);
  void AdvanceParts();
  void EndTurn();
  void WantSave() { save_wanted = true; }
  void WantDurableSave() { save_wanted = sync_wanted = true; }
  void WantDurableSaveOfMovedSlot() { save_wanted = slot_sync_wanted = true; }
  // For news about other nodes. Until this node acts again, losing them is the same as never having received them. A
  // node that only watches a reshard therefore need not write to its disk for each slot.
  void WantSaveBeforeActing() { sync_owed = true; }
  void Emit(Effect effect) { out->push_back(std::move(effect)); }
  template <typename... Args>
  void Say(Severity severity, fmt::format_string<Args...> format, Args&&... args) {
    Emit(Note{severity, fmt::format(format, std::forward<Args>(args)...)});
  }

  // ---- apply.cc: the decisions of the parts, and the steps that involve several parts
  struct Applier;
  void Apply(const Decisions& decisions);
  void AdoptVoters(const Voters& voters);
  void UpdateState();
  void UpdateInSync();
  void CheckLease();

  // ---- failover.cc: this node becomes a primary, or stops being one
  Error StartManualFailover(FailoverMode mode, bool primary_restarted = false);
  void OnManualFailoverRequest(const NodeView& sender, const Header& header);
  Error StartGroupFailover(const NodeId& to);
  void TakeOverPrimary();
  void FoundGroup();
  void TellSuccessor(const NodeView& successor);
  void CheckDisk();
  bool MayBeClone() const;
  bool MovesSlots() const;
  void HandOverWhileLoading();
  bool HasAskedReplicaAfterRestart() const;  // so lately that it may win
  bool IsUndisputedAfterRestart() const;
  void OnFilesLoaded(const SlotsWithKeys& event);
  bool CheckRestart(bool about_to_serve);  // false: this primary must not serve yet

  // ---- nodes.cc: nodes, roles, slots, links
  NodeView* RandomNode();
  NodeView* AddNode(const NodeId& id, uint16_t flags);
  void RemoveNode(NodeView* node);
  void RenameNode(NodeView* node, const NodeId& id);
  void Forget(NodeView* node, Millis until);
  Millis InvitationMs(const NodeId& id) const;
  void NoteInvitation(const NodeId& id);
  void SetPrimary(NodeView* node, NodeView* primary);  // only the reference, and kMigrateTo
  void BecomeKnownPrimary(NodeView* node);             // another node, or this one
  void BecomeKnownReplica(NodeView* node, NodeView* primary);
  void BecomeReplicaOf(NodeView* primary);  // this node
  void ReconcileReplication();              // emits FollowPrimary or BecomePrimary if needed
  void SetShard(NodeView* node, const NodeId& shard);
  void AssignSlot(Slot slot, NodeView* node);
  void UnassignSlot(Slot slot);
  int UnassignSlotsOf(NodeView* node);
  void CloseOpenSlots();
  Epoch MaxEpoch() const;
  bool BumpConfigEpoch();  // without consensus; false = already the greatest
  void ApplyOptions();     // what this node announces
  // Which of a node's two ports in a message is for TLS. Redis and Valkey nodes are assumed to be set up like this one.
  static bool TlsComesFirst(const Header& header, const Options& options) {
    return header.abilities != 0 ? (header.abilities & kBusIsTls) != 0 : options.tls_cluster;
  }
  uint16_t MainPort(const Endpoint& e) const { return options.tls_cluster ? e.tls_port : e.port; }
  void OpenLinkTo(NodeView* node);
  void CloseLinkById(LinkId id);
  void RenewLink(LinkId old);
  void DetachLink(LinkId id);
  void OnLinkAccepted(LinkId id);
  void OnLinkOpened(LinkId id);
  void OnLinkClosed(const LinkClosed& event);
  void AttachInbound(LinkId id, Link& link, NodeView* node);

  // ---- gossip.cc: what is sent, and what is learned of third nodes
  Message MakeMessage(MessageType type);
  void SendMessage(LinkId link, const Message& message);
  void SendEvenIfSilent(LinkId link, const Message& message);
  void SendEncoded(LinkId link, MessageType type, SharedBytes bytes);
  void Broadcast(const Message& message);
  // The nodes in `about`, some random ones, and those that do not respond.
  std::vector<const NodeView*> ChooseGossip(const NodeView* peer, const std::vector<const NodeView*>& about);
  void SendPing(LinkId link, MessageType type, const std::vector<const NodeView*>& about = {});
  enum class PongTo { kEverybody, kSiblings };
  void BroadcastPong(PongTo whom, const std::vector<const NodeView*>& about = {});
  void SendUpdate(const NodeView* to, const NodeView* about);
  void LearnGossip(const Header& header, const GossipBody& body, NodeView* sender);
  void LearnExtensions(const Extensions& extensions, NodeView* sender);
  void StartHandshake(std::string_view ip, uint16_t port, uint16_t bus_port);  // an operator's
  bool HandshakeInProgress(std::string_view ip, uint16_t port, uint16_t bus_port);
  void StartJoining();
  bool KnownToAll() const;

  // ---- receive.cc: one message
  struct Received {
    LinkId link_id;
    Link* link;
    const Message& message;
    const Header& header;
    const MessageReceived& event;
    NodeView* sender;  // null if the ID is unknown, in handshake, or not trusted on this link
    NodeView* known;   // the node with that ID, trusted or not
  };
  void Receive(const MessageReceived& event);
  void ReceiveGossipMessage(Received& r);
  bool CompleteHandshake(Received& r);  // false: ignore the rest of the message
  void LearnHeader(Received& r);
  void LearnAnswer(const Received& r, NodeView* peer, Millis ping_ms);
  void ClearSuspicion(NodeView* peer);
  void LearnOwnAddress(const Received& r, bool meets);
  bool TakeHashPrefixes(const Received& r);
  void RefuseOtherHashPrefixes(const Received& r);
  void MoveTo(NodeView* node, Endpoint to);
  Endpoint EndpointFrom(const Received& r) const;
  void FailIfPromotionIsForgotten(const Received& r);
  void LearnRole(Received& r);

  // ---- addresses.cc
  void AddProof(Link& link, const NodeView* peer, Extensions& x);
  void LearnProof(Received& r, const Extensions& x);
  void AdoptSecret(const Secret& other, const NodeView& from);
  bool HasCredentials(const Received& r) const;
  bool Trusts(const Received& r) const;
  bool SharesSecret(const NodeView& node) const { return keyring.IsHolder(node.id); }
  bool ProofsExchanged(const Link& link) const;
  bool HasToProve(const Link& link) const;
  bool TimeToAsk(const Link& link) const;
  void AskForProofs();
  void OnClaim(const Received& r);
  void Claim(NodeView* node, const Endpoint& to);
  bool HasLeftItsAddress(const NodeView& node) const;
  void SettleClaims();
  void RefuseClaim(NodeView* node, const Endpoint& to, std::string_view why,
                   std::string_view advice = "If the claim is true, use CLUSTER MEET");
  void NoticeNewcomerInPlaceOf(NodeView* node, const Received& r);
  bool Probe(NodeView* node, const Endpoint& target, bool by_name);
  void ReceiveOnProbe(Received& r);
  void TickAddresses();
  void EndOldProbes();
  void OnSeeds(const SeedsResolved& seeds);
  void OnOwnAddress(const OwnAddress& event);
  void SetOwnIp(const std::string& ip);

  // ---- guests.cc
  bool IsCreatingCluster() const;
  bool LetsAnyNodeJoin() const;
  void MeetAgain(NodeView* node);
  void AddPasswordCodes(const Link& link, const NodeView& peer, Extensions& x) const;
  bool ProvesPassword(const Received& r) const;
  bool LetsSenderJoin(const Received& r);
  void NoteGuest(const Received& r, bool meets);
  void AddGuest(const NodeId& id);
  bool IsListed(const Guest& guest) const;
  const Guest* FindListedGuest(const NodeId& id) const;
  Guest* ListGuest(const NodeId& id, const Endpoint& endpoint);
  std::vector<Extensions::Guest> GuestsToReport() const;
  void AddGuestsToGossip(GossipBody& body) const;
  void LearnGuests(const Extensions& extensions);
  void AdmitGuest(NodeId id, std::string_view why);
  NodeView* FindNamed(std::string_view id);

  // ---- clones.cc
  uint64_t ConnectedProcess(const NodeView& node) const;
  // Both are false while the answer is unknown.
  bool IsSameProcess(const Link& link, const NodeView& node) const;
  bool IsOtherProcess(const Link& link, const NodeView& node) const;
  bool ComesFromOriginal(const Received& r) const;
  void AddProcess(Link& link, const NodeView* peer, Extensions& x);
  void LearnProcess(const Received& r, const Extensions& x);
  void AskOriginal(const Received& r);
  void RejectClonesOf(NodeView* node);
  void WithdrawRejections(const NodeView& node);
  void LearnRejection(const Received& r, const Extensions& x);
  void LeaveAsClone(const NodeView& witness);

  // ---- failure_detector.cc
  void OnTick();
  void TickVoters();
  void TickLinks();
  void PingPrimaryOrOldestOfFew();
  void ReportLatePrimary();
  void CheckNode(NodeView* node);
  void PingOnInboundLink(const NodeView& node);
  void WatchCutOffPrimary(NodeView* node);
  void FailCutOffPrimary(NodeView* node, const NodeView& replica);
  bool IsUnresponsive(const NodeView& node) const;
  bool IsLate(const NodeView& node) const;  // with its pong
  void AskWhoIsLate(NodeView* node, const NodeView& reporter);
  void IntroduceSelf(NodeView* node);
  Millis HandshakeTimeout() const;
  void NoticeReturn(NodeView* node);
  bool HasNoDoubtOf(const NodeView& node) const;  // see Header
  bool HasGrace(const NodeView& node) const;
  void BecomeFailedIfMajorityAgrees(NodeView* node);
  void SendSuspicions();
  void DeclareFailed(const NodeView& node);
  void BecomeFailed(NodeView* node);
  void WatchLoadingPrimary(NodeView* primary, uint64_t its_process);
  void ClearFailureIfAllowed(NodeView* node);

  // ---- config_update.cc
  void LearnClaims(NodeView* claimant, Epoch epoch, const SlotSet& claimed);
  void LeaveSubReplication();
  void CorrectStaleClaims(const Received& r);
  void ResolveEpochCollision(const NodeView& other);
  void OnUpdate(const Received& r, const UpdateBody& body);
  void OnSlotsWithKeys(const SlotsWithKeys& event);

  // ---- slot_marks.cc
  void WantSaveOfMarks();
  void PassMarksOn(const NodeView* replaced, const NodeView* successor);
  void CloseOutdatedMarks();

  // ---- admin.cc, slot_admin.cc
  Error Replicate(std::string_view id, bool dataset_empty);
  void ReplicateNobody();
  void LeavePrimary();
  Error ForgetCommand(std::string_view id);
  Error Reset(ResetMode mode, bool dataset_empty);
  Error SetSlotNode(Slot slot, std::string_view id, size_t keys_in_slot);
  void ReportGivenSlots(const NodeView& target, const SlotSet& slots);
  void TakeGivenSlots(const Received& r, const SlotSet& slots);

  // ---- nodes_conf.cc
  void AppendNodeLine(std::string& text, const NodeView& node, std::optional<Audience> who) const;
  std::string StateText() const;
  std::string ParseState(std::string_view text);  // empty = fine, else line and reason
};

}  // namespace tessera::cluster
