// What each of the core's effects means for the server. effect_queue.h decides when it happens.
#include <algorithm>
#include <utility>

#include "server/clients/clients.h"
#include "server/clients/pubsub.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/transactions/transaction_shell.h"
#include "server/config/config.h"
#include "server/durability/durability.h"
#include "server/execution/execution_unit.h"
#include "server/execution/slice_scheduler.h"
#include "server/records/key_usage.h"
#include "server/records/log.h"
#include "server/replication/copy/target_state.h"
#include "server/replication/replication.h"
#include "server/scripting/scripts.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

log::Level LevelOf(cluster::Severity severity) { return static_cast<log::Level>(severity); }

}  // namespace

// A command's change must survive the process once the command has replied. Keys may leave the node next, and only the
// mark of their slot leads clients to them.
void ClusterShell::CarryOutCommand(cluster::Effects effects) {
  const bool saves = std::ranges::any_of(
      effects, [](const cluster::Effect& effect) { return std::holds_alternative<cluster::SaveState>(effect); });
  CarryOut(std::move(effects));
  if (saves) files_.saver().SaveAhead();
  NoticeEndOfHandOver();
}

void ClusterShell::CarryOut(cluster::Effects effects) {
  sync_.FollowCore(*core_);
  effects_.Add(std::move(effects));
}

bool ClusterShell::IsInsideCommand() const {
  return services_.scripts.running().active() || services_.scheduler.keeps_alive();
}

void ClusterShell::CarryOutOne(const cluster::Effect& effect) {
  struct Visitor {
    ClusterShell& shell;
    void operator()(const cluster::Send& send) {
      if (shell.services_.scripts.running().given_up()) return;
      shell.bus_.Send(send.link, send.bytes, shell.services_.config.cluster_link_sendbuf_limit);
    }
    void operator()(const cluster::OpenLink& open) {
      shell.bus_.Open(open, static_cast<int>(shell.services_.config.cluster_node_timeout),
                      shell.services_.config.bind_source_addr);
    }
    void operator()(const cluster::CloseLink& close) { shell.bus_.Close(close.link); }
    void operator()(const cluster::SaveState&) {}  // the queue does it
    void operator()(const cluster::DropKeysInSlots& drop) { shell.DropKeys(drop.slots); }
    void operator()(const cluster::FollowPrimary& follow) { shell.Follow(follow.id, follow.endpoint); }
    void operator()(const cluster::StopFollowing&) { shell.services_.replication.StopFollowing(); }
    void operator()(const cluster::BecomePrimary&) {
      shell.services_.replication.BecomePrimary();
      shell.followed_ = {};
      if (shell.has_slots()) shell.imports_.DropLeftovers();
      if (shell.has_slots()) shell.transactions_->Refresh();
      shell.Tell(cluster::SlotsWithKeys{.slots = shell.SlotsWithKeys(), .promoted = true});
    }
    void operator()(const cluster::EmptyDataset&) {
      shell.services_.replication.BecomePrimary();
      shell.services_.keyspace.FlushAll();
      copy::TargetState(shell.services_.keyspace).Clear();
      shell.transactions_->DropRecords();
      shell.services_.durability.EmptyFiles();
      const std::string_view command[] = {"FLUSHALL"};
      shell.services_.unit.Propagate(0, command);
    }
    void operator()(const cluster::SkipOffsets& skip) { shell.services_.replication.SkipOffsets(skip.distance); }
    void operator()(const cluster::PauseWrites& pause) {
      shell.services_.clients.Pause(Clients::PauseReason::kFailover, Clients::PauseScope::kWrites, pause.until_ms);
      // The pause holds from here on: the replica that waits for the final offset need not wait for the next tick.
      shell.loop_.Post([&shell = shell] { shell.TellReplicationStatus(); });
    }
    void operator()(const cluster::ResumeWrites&) { shell.services_.clients.Unpause(Clients::PauseReason::kFailover); }
    void operator()(const cluster::AskToTakeOver& ask) {
      shell.take_over_request_ = RequestFromNode(shell.services_, ask.endpoint, {"CLUSTER", "FAILOVER"},
                                                 [&shell = shell, id = ask.id](const std::string& reason) {
                                                   shell.Tell(cluster::TakeOverRefused{id, reason});
                                                 });
    }
    void operator()(const cluster::AskSeeds&) { shell.discovery_.ResolveSeeds(); }
    void operator()(const cluster::SaveSecret& save) {
      save.soon ? shell.files_.SaveSecret() : shell.files_.SaveSecretLater();
    }
    void operator()(const cluster::Publish& publish) {
      PubSub& pubsub = shell.services_.pubsub;
      if (publish.sharded) {
        const size_t subscribers = pubsub.PublishShard(publish.channel, publish.message);
        shell.services_.key_usage.CountShardMessage(publish.channel, publish.message, subscribers);
      } else {
        pubsub.Publish(publish.channel, publish.message);
      }
    }
    void operator()(const cluster::SlotMapChanged&) {
      shell.RefreshRouting();
      shell.DropShardChannels();
    }
    void operator()(const cluster::Note& note) { log::Write(LevelOf(note.severity), note.text); }
  };
  std::visit(Visitor{*this}, effect);
}

void ClusterShell::Follow(const cluster::NodeId& id, const cluster::Endpoint& endpoint) {
  if (has_slots() && followed_ != id) {
    constexpr std::string_view kWhy = "this node is a replica now";
    exports_.EndAll(SlotMigration::State::kFailed, kWhy);
    imports_.BecomeReplica(kWhy);
    transactions_->OnDemoted();
  }
  followed_ = id;
  const bool tls = services_.config.tls_replication;
  services_.replication.Follow(endpoint.ip, tls ? endpoint.tls_port : endpoint.port, id.view());
}

}  // namespace tessera
