// The cluster core's shell: bus sockets, nodes.conf, timers; carries out the core's effects and tells it events.
// The data plane asks it one question per command: serve here, or where instead. Loop thread.
//
// A nodes.conf that cannot be written never ends the process (nodes_saver.h). If what it should hold
// must be durable before a message leaves, the bus falls silent meanwhile, but not the data plane: the node would
// rather look dead to its peers than promise what it may forget.
//
// While a script runs the bus is served on (EventLoop::urgent). What would change the dataset, the role or the slots
// under the script waits until it has ended.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/core.h"
#include "persistence/files/file_system.h"
#include "protocol/error.h"
#include "server/clients/session.h"
#include "server/cluster/bus/bus.h"
#include "server/cluster/failover_group.h"
#include "server/cluster/files/nodes_saver.h"
#include "server/cluster/migration/slot_exports.h"
#include "server/cluster/migration/slot_imports.h"
#include "server/cluster/migration/slot_marks.h"
#include "server/cluster/migration/slot_migration.h"
#include "server/cluster/peer_request.h"
#include "server/cluster/sync_replication.h"
#include "server/execution/services.h"
#include "server/net/disk_thread.h"
#include "server/net/event_loop.h"
#include "server/net/resolver.h"
#include "server/rows/command_table.h"

namespace tessera {

class ShapeShell;

class ClusterShell {
 public:
  ClusterShell(EventLoop& loop, persistence::FileSystem& files, Services& services, ReplicationStream& stream);
  ~ClusterShell();

  // Locks and reads nodes.conf (or makes it) and listens on the bus port. Empty = done, otherwise why the start stops.
  Error Start();
  // After loading: claims slots that hold keys though nobody owns them, as Redis does; then takes part in the cluster.
  void DatasetLoaded();
  // Something was written since, so the bus is to be heard before clients are answered (lease.cc).
  bool MustPollBusBeforeReplies() const;
  void OnBusPolled();
  // End of a turn: while a manual failover waits for an offset, the core hears of it at once.
  void EndOfTurn();
  // A primary that has no slots and imports none. It holds no keys, so it needs no replicas to accept a write.
  bool IsSpare() const;
  // With synchronous replication: empty, or why a write is refused.
  std::string_view SyncWriteRefusal() const { return sync_.WriteRefusal(*core_); }

  // A primary that leaves: asks its replicas to take over, for at most `limit_ms`; `ended` is called once, with whether
  // one did. Empty = under way, otherwise why not.
  Error HandOver(int64_t limit_ms, std::function<void(bool handed_over)> ended);
  void CancelHandOver();

  // Deletes the keys of a slot in all databases; returns how many. Replicas and logs hear of each, as they know no
  // slots.
  uint64_t DropSlot(uint16_t slot);

  // CONFIG SET of a cluster-* option or of what is announced.
  void OptionsChanged();

  // Empty = serve here; otherwise the whole error reply: MOVED, ASK, TRYAGAIN, CROSSSLOT, CLUSTERDOWN. EXEC is judged
  // by the commands queued in the session.
  std::string Route(Session& session, const CommandRow& row, std::span<const std::string_view> argv);
  // The same for a client that waits for a key, which may have gone elsewhere meanwhile.
  std::string RouteWaiting(const Session& session, const CommandRow& row, std::string_view key) const;
  // "host" as clients are told it: address, host name or nothing, by cluster-preferred-endpoint-type.
  std::string PreferredHost(const cluster::NodeView& node, cluster::Audience who) const;
  // The node that clients are told to be there, if it has other addresses for its peers; null: none. redis-cli names
  // the target of a MIGRATE like that, which need not lead anywhere from here.
  const cluster::NodeView* FindByClientAddress(std::string_view host, uint16_t port) const;
  // By which a node of Redis 8 shows that it is one.
  bool IsInternalSecret(std::string_view text) const;
  // By the way the client is connected.
  static cluster::Audience AudienceOf(const Session& session);

  // Call before serving a client.
  void CheckLeaseIfDue() {
    if (loop_.now().mono_ms() > lease_until_ms_) CheckLease();
  }

  FailoverGroup& group() { return group_; }  // only meaningful if Config::in_group()
  ShapeShell& shape() { return *shape_; }
  const cluster::Core& core() const { return *core_; }
  // Atomic slot migrations, from here and to here.
  SlotExports& exports() { return exports_; }
  SlotImports& imports() { return imports_; }
  const SlotMigrationLog& migrations() const { return migrations_; }
  void EndMigrations(std::string_view why);
  SlotMarks& marks() { return marks_; }
  SyncReplication& sync() { return sync_; }
  // Without the slots whose keys are hidden (slot_imports.h).
  cluster::SlotSet SlotsWithKeys() const;
  // The core gets this with every tick and message. Call it before a command that must not act on an older state.
  void TellReplicationStatus();
  // Runs one of the core's commands, command(core, now_ms, effects), and carries out its effects.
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
    sync_.FollowCore(*core_);
    if (effects.empty()) return;
    if (queued_.empty()) loop_.Post([this] { CarryOutQueued(); });
    queued_.insert(queued_.end(), effects.begin(), effects.end());
  }
  // What was decided last could not be made durable: the node says nothing on the bus until it is.
  bool silenced() const { return silenced_; }
  // To all nodes, or to those of this shard.
  void BroadcastPublish(bool sharded, std::string_view channel, std::string_view message);
  // CLUSTER SAVECONFIG; empty = saved.
  Error SaveNow();
  // CLUSTER MEET: answers once the nodes know each other, a second later at most.
  void AnswerWhenAcquainted(Session& session);
  // The files of the cluster are gone with their directory.
  void DirectoryReplaced();
  // Before the process ends: what was still to be written is.
  void Finish();
  // For the DEBUG command.
  ClusterBus& links() { return bus_; }
  size_t send_buffer_bytes(cluster::LinkId link) const;
  size_t bus_links() const;         // open or being opened, either way
  size_t bus_buffer_bytes() const;  // received in part, or not yet sent

 private:
  bool has_slots() const { return services_.cluster != nullptr; }
  void Tick();
  void Tell(const cluster::Event& event);
  void OnBusEvent(const cluster::Event& event);
  void NoticeEndOfHandOver();
  // finding.cc
  std::string SecretPath() const;
  void LoadSecret();
  void SaveSecret();
  void SaveSecretLater();
  void FindOwnAddress();
  void AskSeeds();
  // effects.cc
  void CarryOut(cluster::Effects effects);
  void CarryOutCommand(cluster::Effects effects);
  void CarryOutQueued();
  bool AmidScript() const;
  void WaitForScript(cluster::Effect effect);
  bool CarryOutOne(const cluster::Effect& effect);
  bool CarryOutSilenced(const cluster::Effect& effect);
  void Follow(const cluster::NodeId& id, const cluster::Endpoint& endpoint);
  bool SaveDurably(bool slot_moved);
  // slot_contents.cc
  void DropKeys(const cluster::SlotSet& slots);
  void DropShardChannels();
  void RefreshRouting();
  // startup.cc
  Error Lock();
  cluster::Options CoreOptions() const;
  // lease.cc
  void CheckLease();
  void RenewLease();
  void HoldWriteReplies();
  bool Reigns() const;  // as the core sees it now
  // Adds the keys of a command to the query; empty or the error.
  struct Query;
  std::string AddKeys(Query& query, const CommandRow& row, std::span<const std::string_view> argv);
  void SelectIn(Query& query, std::string_view index) const;
  std::string Judge(const Query& query, const Session& session);
  // "MOVED 12706 host:port" or "ASK ..."
  std::string Redirection(std::string_view how, cluster::Slot slot, const cluster::NodeView& to,
                          const Session& session) const;

  EventLoop& loop_;
  persistence::FileSystem& files_;
  Services& services_;
  ClusterBus bus_;
  int64_t bus_port_ = 0;
  cluster::NodeId followed_;  // whom replication was last told to follow
  std::unique_ptr<cluster::Core> core_;
  std::unique_ptr<EventLoop::Timer> early_tick_;
  std::unique_ptr<EventLoop::Timer> secret_later_;
  std::unique_ptr<persistence::FileLock> lock_;
  std::deque<cluster::Effect> queued_;
  std::vector<cluster::Effect> after_script_;
  bool carrying_out_ = false;
  bool ready_ = false;     // the dataset is loaded
  bool silenced_ = false;  // a save that must be durable stands in front of the queue
  // Later than this the core is asked before a client is served (cluster::Core::lease_until_ms); never for a replica.
  int64_t lease_until_ms_ = 0;
  // Up to here what was written had gone to the replicas when the bus said nothing against it.
  uint64_t certain_position_ = 0;
  bool unanswered_ = false;  // what was written since waits for the end of a doubt
  Resolver resolver_;
  std::set<std::string> seeds_asked_;
  int64_t told_offset_ = -1;
  std::function<void(bool)> hand_over_ended_;
  std::unique_ptr<PeerCall> take_over_request_;
  std::vector<uint64_t> meeting_;  // clients that AnswerWhenAcquainted is for; some may have left
  bool routing_changed_ = false;   // since clients that wait for keys were last looked at
  // Slots that are ours, settled, in a cluster that is ok: the data plane's fast answer.
  cluster::SlotSet serve_;
  std::vector<KeyPosition> key_scratch_;
  SlotMigrationLog migrations_;
  SlotExports exports_;
  SlotImports imports_;
  SlotMarks marks_;
  FailoverGroup group_;
  SyncReplication sync_;
  std::unique_ptr<ShapeShell> shape_;
  NodesSaver saver_;
  DiskThread disk_;  // last: its job ends before the rest goes
};

// A former member of a failover group must not start as a second primary by mistake. Empty if it was none.
Error RefuseToLeaveGroup(persistence::FileSystem& files, const config::Config& config);

}  // namespace tessera
