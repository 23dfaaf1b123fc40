// Joins the cluster core with the server. It feeds the core with ticks, bus events and the state of replication, and
// passes the core's effects to the components that it owns. Loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/core.h"
#include "protocol/error.h"
#include "server/cluster/files/save_ticket.h"
#include "server/cluster/write_lease.h"
#include "server/execution/route.h"
#include "server/execution/services.h"
#include "server/net/event_loop.h"

namespace tessera {

// Most users need only one of the parts, and include its header themselves.
class ClusterBus;
class ClusterDatabases;
class ClusterFiles;
class Discovery;
class EffectQueue;
class FailoverGroup;
class PeerCall;
class ReplicationStream;
class Router;
class SaveWaits;
class Session;
class SetSlotWaits;
class SettingsShell;
class ShapeShell;
class SlotExports;
class SlotImports;
class SlotMarks;
class SlotMigrationLog;
class SyncReplication;
struct CommandContext;
struct CommandRow;
struct DiskState;
namespace cluster {
class HeldEffects;
struct Unsaved;
}  // namespace cluster
namespace persistence {
class FileSystem;
}
namespace transactions {
class TransactionShell;
}

class ClusterShell {
 public:
  ClusterShell(EventLoop& loop, persistence::FileSystem& files, Services& services, ReplicationStream& stream);
  ~ClusterShell();

  // Locks and reads nodes.conf (or makes it) and listens on the bus port. Empty = done, otherwise why the start stops.
  Error Start();
  Error ReadNodesFile();  // the first step of Start, which opens no socket
  // After loading: claims slots that hold keys though nobody owns them, as Redis does; then takes part in the cluster.
  void DatasetLoaded();
  // See write_lease.h.
  bool MustPollBusBeforeReplies() const { return lease_.MustPollBusBeforeReplies(*core_); }
  void OnBusPolled() { lease_.OnBusPolled(*core_, IsInsideCommand()); }
  // End of a turn: while a manual failover waits for an offset, the core hears of it at once.
  void EndOfTurn();
  // A primary that has no slots and imports none. It holds no keys, so it needs no replicas to accept a write.
  bool IsSpare() const;
  // With synchronous replication: empty, or why a write is refused.
  std::string_view SyncWriteRefusal() const;

  // A primary that leaves: asks its replicas to take over, for at most `limit_ms`; `ended` is called once, with whether
  // one did. Empty = under way, otherwise why not.
  Error HandOver(int64_t limit_ms, std::function<void(bool handed_over)> ended);
  void CancelHandOver();
  void BeginStop(bool keeps_writes);  // see Core::BeginStop

  // Deletes the keys of a slot in all databases; returns how many. Replicas and logs hear of each, as they know no
  // slots.
  uint64_t DropSlot(uint16_t slot);

  // CONFIG SET of a cluster-* option or of what is announced.
  void OptionsChanged();

  Route RouteOf(Session& session, const CommandRow& row, std::span<const std::string_view> argv);
  const Router& router() const { return *router_; }
  // Grows whenever the owner of a slot may have changed.
  uint64_t routing_version() const { return routing_version_; }
  // By which a node of Redis 8 shows that it is one.
  bool IsInternalSecret(std::string_view text) const;

  // Call before serving a client.
  void CheckLeaseIfDue() {
    if (lease_.IsDue(loop_.now().mono_ms())) CheckLease();
  }

  FailoverGroup& group() { return *group_; }  // only meaningful if Config::in_group()
  ClusterDatabases& databases() { return *databases_; }
  ShapeShell& shape() { return *shape_; }
  SettingsShell& settings() { return *settings_; }
  transactions::TransactionShell& transactions() { return *transactions_; }
  // Whether this replica has never had its primary's data, or has lost it. It must not report keys as missing.
  bool LacksPrimaryData() const;
  // While it is set, the node refuses the commands for data: its users may be outdated.
  bool catching_up() const { return catching_up_; }
  void set_catching_up(bool catching_up) { catching_up_ = catching_up; }
  const cluster::Core& core() const { return *core_; }
  // Atomic slot migrations, from here and to here.
  SlotExports& exports() { return *exports_; }
  SlotImports& imports() { return *imports_; }
  const SlotMigrationLog& migrations() const { return *migrations_; }
  void EndMigrations(std::string_view why);
  SlotMarks& marks() { return *marks_; }
  SetSlotWaits& setslot_waits() { return *setslot_waits_; }
  SyncReplication& sync() { return *sync_; }
  // Without the slots whose keys are hidden (slot_imports.h).
  cluster::SlotSet SlotsWithKeys() const;
  // The core gets this with every tick and message. Call it before a command that must not act on an older state.
  void TellReplicationStatus();
  // Runs one of the core's commands, command(core, now_ms, effects), and carries out the effects that need not wait for
  // a save. Nothing else may rely on the change before last_change() is saved.
  template <typename Command>
  auto Run(Command command) {
    cluster::Effects effects;
    auto result = command(*core_, loop_.now().mono_ms(), effects);
    CarryOutCommand(std::move(effects));
    return result;
  }
  // Like Run, but the effects are carried out after the caller has returned. The link to our primary needs this,
  // because a queued effect may destroy it.
  template <typename Command>
  void RunDeferred(Command command) {
    cluster::Effects effects;
    command(*core_, loop_.now().mono_ms(), effects);
    CarryOutLater(std::move(effects));
  }
  // Of the last Run or RequestSave.
  const SaveTicket& last_change() const { return last_change_; }
  // Saves the present state durably.
  const SaveTicket& RequestSave();
  SaveWaits& save_waits() { return *save_waits_; }
  bool holds_requests_for_save() const;
  const cluster::Unsaved& unsaved() const;
  bool awaits_demotion() const;
  bool cannot_save() const;
  DiskState disk_state() const;  // with nodes.conf
  // To all nodes, or to those of this shard.
  void BroadcastPublish(bool sharded, std::string_view channel, std::string_view message);
  // CLUSTER MEET: answers once the nodes know each other, a second later at most.
  void AnswerWhenAcquainted(CommandContext& ctx);
  // The files of the cluster are gone with their directory.
  void DirectoryReplaced();
  // Before the process ends: what was still to be written is.
  void Finish();
  // For the DEBUG command.
  ClusterBus& links() { return *bus_; }
  size_t send_buffer_bytes(cluster::LinkId link) const;
  size_t bus_links() const;         // open or being opened, either way
  size_t bus_buffer_bytes() const;  // received in part, or not yet sent

 private:
  static constexpr int kTickMs = 100;

  bool has_slots() const { return services_.cluster != nullptr; }
  void Tick();
  void RedirectBlockedClients();
  void Tell(const cluster::Event& event);
  bool AcceptsLinkFrom(const std::string& ip) const;
  void AdmitGuestsThatReplicate();
  void OnBusEvent(const cluster::Event& event);
  void NoticeEndOfHandOver();
  [[gnu::noinline]] void CheckLease();
  // effects.cc
  cluster::Effects WithoutHeld(cluster::Effects effects);
  void CarryOut(cluster::Effects effects);
  void CarryOutLater(cluster::Effects effects);
  void CarryOutReleased(cluster::Effects effects);
  void OnSaved();
  void StartSave(const cluster::SaveState& save);
  void CarryOutCommand(cluster::Effects effects);
  void CarryOutOne(const cluster::Effect& effect);
  bool IsInsideCommand() const;
  void Follow(const cluster::NodeId& id, const cluster::Endpoint& endpoint);
  // slot_contents.cc
  void DropKeys(const cluster::SlotSet& slots);
  void DropShardChannels();
  void FollowHashPrefixes();
  void RefreshRouting();
  // restart.cc
  void TickWhileLoading();
  void CloseClientsThatAwaitLoad();
  void RequestMissingEnd(const cluster::Endpoint& primary);
  // startup.cc
  cluster::Options CoreOptions() const;

  EventLoop& loop_;
  Services& services_;
  int64_t bus_port_ = 0;
  cluster::NodeId followed_;  // whom replication was last told to follow
  int64_t told_offset_ = -1;
  uint64_t routing_version_ = 0;
  bool catching_up_ = false;
  bool routing_changed_ = false;   // since clients that wait for keys were last looked at
  std::vector<uint64_t> meeting_;  // clients that AnswerWhenAcquainted is for; some may have left
  std::function<void(bool)> hand_over_ended_;
  std::unique_ptr<PeerCall> take_over_request_;
  std::unique_ptr<EventLoop::Timer> early_tick_;
  bool has_read_files_end_ = false;
  uint64_t first_client_after_hand_over_ = 0;  // its ID; 0 unless this node has handed over during its load
  std::unique_ptr<PeerCall> missing_end_request_;
  std::string missing_end_failure_;  // as last logged

  std::unique_ptr<cluster::Core> core_;
  std::unique_ptr<ClusterFiles> files_;
  std::unique_ptr<cluster::HeldEffects> held_;  // these two exist once there is a core
  std::unique_ptr<SaveWaits> save_waits_;
  SaveTicket last_change_;
  std::unique_ptr<ClusterBus> bus_;
  std::unique_ptr<Discovery> discovery_;
  std::unique_ptr<EffectQueue> effects_;
  WriteLease lease_;
  std::unique_ptr<SlotMigrationLog> migrations_;
  std::unique_ptr<SlotExports> exports_;
  std::unique_ptr<SlotImports> imports_;
  std::unique_ptr<SlotMarks> marks_;
  std::unique_ptr<SetSlotWaits> setslot_waits_;
  std::unique_ptr<FailoverGroup> group_;
  std::unique_ptr<SyncReplication> sync_;
  std::unique_ptr<Router> router_;
  std::unique_ptr<ClusterDatabases> databases_;
  std::unique_ptr<ShapeShell> shape_;
  std::unique_ptr<SettingsShell> settings_;
  std::unique_ptr<transactions::TransactionShell> transactions_;
};

}  // namespace tessera
