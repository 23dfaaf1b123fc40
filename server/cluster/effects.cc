// Carries out the core's effects in order. Some must wait for a durable save, or for the end of a script.
#include <algorithm>
#include <utility>

#include "server/clients/clients.h"
#include "server/clients/pubsub.h"
#include "server/cluster/cluster_shell.h"
#include "server/config/config.h"
#include "server/durability/durability.h"
#include "server/execution/execution_unit.h"
#include "server/records/key_usage.h"
#include "server/records/log.h"
#include "server/replication/replication.h"
#include "server/scripting/scripts.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

// Messages, links, what they rely on: nothing that a script could notice.
bool IsAboutPeers(const cluster::Effect& effect) {
  return std::holds_alternative<cluster::Send>(effect) || std::holds_alternative<cluster::OpenLink>(effect) ||
         std::holds_alternative<cluster::CloseLink>(effect) || std::holds_alternative<cluster::SaveState>(effect) ||
         std::holds_alternative<cluster::Note>(effect);
}

log::Level LevelOf(cluster::Severity severity) { return static_cast<log::Level>(severity); }

}  // namespace

// What a command has changed outlives the process as soon as the command is answered: keys may leave the node next, and
// only the mark of their slot tells clients where they are.
void ClusterShell::CarryOutCommand(cluster::Effects effects) {
  const bool saves = std::ranges::any_of(
      effects, [](const cluster::Effect& effect) { return std::holds_alternative<cluster::SaveState>(effect); });
  CarryOut(std::move(effects));
  if (saves) saver_.SaveAhead();
  NoticeEndOfHandOver();
}

void ClusterShell::CarryOut(cluster::Effects effects) {
  sync_.FollowCore(*core_);
  for (cluster::Effect& effect : effects) {
    if (silenced_ && CarryOutSilenced(effect)) continue;
    queued_.push_back(std::move(effect));
  }
  CarryOutQueued();
}

// While a save is waited for, which may take days: messages would be worth nothing when they leave at last, the save
// will hold the latest state, and the rest here promises nothing. True when the effect is done with.
bool ClusterShell::CarryOutSilenced(const cluster::Effect& effect) {
  if (std::holds_alternative<cluster::Send>(effect)) return true;
  if (std::holds_alternative<cluster::SaveState>(effect)) {
    RefreshRouting();
    return true;
  }
  if (AmidScript() && !IsAboutPeers(effect)) {
    WaitForScript(effect);
    return true;
  }
  // Cancel any change of primary that was waiting for the disk to recover.
  if (std::holds_alternative<cluster::StopFollowing>(effect))
    std::erase_if(queued_,
                  [](const cluster::Effect& older) { return std::holds_alternative<cluster::FollowPrimary>(older); });
  if (std::holds_alternative<cluster::OpenLink>(effect) || std::holds_alternative<cluster::CloseLink>(effect) ||
      std::holds_alternative<cluster::SlotMapChanged>(effect) || std::holds_alternative<cluster::Publish>(effect) ||
      std::holds_alternative<cluster::StopFollowing>(effect) || std::holds_alternative<cluster::EmptyDataset>(effect) ||
      std::holds_alternative<cluster::Note>(effect))
    return CarryOutOne(effect);
  return false;
}

void ClusterShell::CarryOutQueued() {
  // Effects may lead to further events and so back here; the outermost call works off the queue in order.
  if (carrying_out_) return;
  if (silenced_ && !saver_.MayTry()) return;
  carrying_out_ = true;
  const bool amid_script = AmidScript();
  if (!amid_script && !after_script_.empty()) {
    queued_.insert(queued_.begin(), after_script_.begin(), after_script_.end());
    after_script_.clear();
  }
  while (!queued_.empty()) {
    cluster::Effect effect = std::move(queued_.front());
    queued_.pop_front();
    if (amid_script && !IsAboutPeers(effect)) {
      WaitForScript(std::move(effect));
      continue;
    }
    if (CarryOutOne(effect)) continue;
    queued_.push_front(effect);
    break;
  }
  carrying_out_ = false;
}

bool ClusterShell::AmidScript() const { return services_.scripts.running().active(); }

void ClusterShell::WaitForScript(cluster::Effect effect) {
  const auto is_map = [](const cluster::Effect& one) { return std::holds_alternative<cluster::SlotMapChanged>(one); };
  if (after_script_.empty()) loop_.Post([this] { CarryOutQueued(); });
  if (after_script_.empty() || !is_map(effect) || !is_map(after_script_.back()))
    after_script_.push_back(std::move(effect));
}

bool ClusterShell::CarryOutOne(const cluster::Effect& effect) {
  struct Visitor {
    ClusterShell& shell;
    bool operator()(const cluster::Send& send) {
      if (shell.services_.scripts.running().given_up()) return true;
      shell.bus_.Send(send.link, send.bytes, shell.services_.config.cluster_link_sendbuf_limit);
      return true;
    }
    bool operator()(const cluster::OpenLink& open) {
      shell.bus_.Open(open, static_cast<int>(shell.services_.config.cluster_node_timeout),
                      shell.services_.config.bind_source_addr);
      return true;
    }
    bool operator()(const cluster::CloseLink& close) {
      shell.bus_.Close(close.link);
      return true;
    }
    bool operator()(const cluster::SaveState& save) {
      shell.RefreshRouting();
      if (save.must_sync) return shell.SaveDurably(save.slot_moved);
      shell.saver_.SaveSoon();
      return true;
    }
    bool operator()(const cluster::DropKeysInSlots& drop) {
      shell.DropKeys(drop.slots);
      return true;
    }
    bool operator()(const cluster::FollowPrimary& follow) {
      shell.Follow(follow.id, follow.endpoint);
      return true;
    }
    bool operator()(const cluster::StopFollowing&) {
      shell.services_.replication.StopFollowing();
      return true;
    }
    bool operator()(const cluster::BecomePrimary&) {
      shell.services_.replication.BecomePrimary();
      shell.followed_ = {};
      if (shell.has_slots()) shell.imports_.DropLeftovers();
      shell.Tell(cluster::SlotsWithKeys{.slots = shell.SlotsWithKeys(), .promoted = true});
      return true;
    }
    bool operator()(const cluster::EmptyDataset&) {
      shell.services_.replication.BecomePrimary();
      shell.services_.keyspace.FlushAll();
      shell.services_.durability.EmptyFiles();
      const std::string_view command[] = {"FLUSHALL"};
      shell.services_.unit.Propagate(0, command);
      return true;
    }
    bool operator()(const cluster::SkipOffsets& skip) {
      shell.services_.replication.SkipOffsets(skip.distance);
      return true;
    }
    bool operator()(const cluster::PauseWrites& pause) {
      shell.services_.clients.Pause(Clients::PauseReason::kFailover, Clients::PauseScope::kWrites, pause.until_ms);
      // The pause holds from here on: the replica that waits for the final offset need not wait for the next tick.
      shell.loop_.Post([&shell = shell] { shell.TellReplicationStatus(); });
      return true;
    }
    bool operator()(const cluster::ResumeWrites&) {
      shell.services_.clients.Unpause(Clients::PauseReason::kFailover);
      return true;
    }
    bool operator()(const cluster::AskToTakeOver& ask) {
      shell.take_over_request_ = RequestFromNode(shell.services_, ask.endpoint, {"CLUSTER", "FAILOVER"},
                                                 [&shell = shell, id = ask.id](const std::string& reason) {
                                                   shell.Tell(cluster::TakeOverRefused{id, reason});
                                                 });
      return true;
    }
    bool operator()(const cluster::AskSeeds&) {
      shell.AskSeeds();
      return true;
    }
    bool operator()(const cluster::SaveSecret& save) {
      save.soon ? shell.SaveSecret() : shell.SaveSecretLater();
      return true;
    }
    bool operator()(const cluster::Publish& publish) {
      PubSub& pubsub = shell.services_.pubsub;
      if (publish.sharded) {
        const size_t subscribers = pubsub.PublishShard(publish.channel, publish.message);
        shell.services_.key_usage.CountShardMessage(publish.channel, publish.message, subscribers);
      } else {
        pubsub.Publish(publish.channel, publish.message);
      }
      return true;
    }
    bool operator()(const cluster::SlotMapChanged&) {
      shell.RefreshRouting();
      shell.DropShardChannels();
      return true;
    }
    bool operator()(const cluster::Note& note) {
      log::Write(LevelOf(note.severity), note.text);
      return true;
    }
  };
  return std::visit(Visitor{*this}, effect);
}

void ClusterShell::Follow(const cluster::NodeId& id, const cluster::Endpoint& endpoint) {
  if (has_slots() && followed_ != id) {
    constexpr std::string_view kWhy = "this node is a replica now";
    exports_.EndAll(SlotMigration::State::kFailed, kWhy);
    imports_.BecomeReplica(kWhy);
  }
  followed_ = id;
  const bool tls = services_.config.tls_replication;
  services_.replication.Follow(endpoint.ip, tls ? endpoint.tls_port : endpoint.port, id.view());
}

bool ClusterShell::SaveDurably(bool slot_moved) {
  // Votes and the like go straight to nodes.conf, where other servers and older versions find them too.
  const bool saved = (slot_moved ? saver_.SaveByJournal() : saver_.Save()).ok();
  if (saved && silenced_) log::Notice("This node is responding on the cluster bus again");
  if (!saved && !silenced_)
    log::Warning("This node stops responding on the cluster bus until its configuration can be saved");
  silenced_ = !saved;
  return saved;
}

}  // namespace tessera
