// What each of the core's effects means for the server. effect_queue.h decides when it happens.
#include <algorithm>
#include <utility>

#include "cluster/saving/held_effects.h"
#include "server/clients/clients.h"
#include "server/clients/pubsub.h"
#include "server/cluster/bus/bus.h"
#include "server/cluster/bus/discovery.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/effect_queue.h"
#include "server/cluster/files/cluster_files.h"
#include "server/cluster/files/save_waits.h"
#include "server/cluster/migration/slot_exports.h"
#include "server/cluster/migration/slot_imports.h"
#include "server/cluster/other_slots_files.h"
#include "server/cluster/peer_request.h"
#include "server/cluster/sync_replication.h"
#include "server/cluster/transactions/transaction_shell.h"
#include "server/config/config.h"
#include "server/durability/durability.h"
#include "server/execution/execution_unit.h"
#include "server/execution/offload/slice_scheduler.h"
#include "server/records/key_usage.h"
#include "server/records/log.h"
#include "server/replication/copy/target_state.h"
#include "server/replication/replication.h"
#include "server/scripting/scripts.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

log::Level LevelOf(cluster::Severity severity) { return static_cast<log::Level>(severity); }

void WarnOfRemainingKeys(const store::Keyspace& keyspace, const cluster::SlotSet& slots) {
  for (size_t slot = cluster::FirstSlot(slots); slot < cluster::kSlotCount; slot = cluster::NextSlot(slots, slot))
    if (const uint64_t keys = keyspace.CountInSlot(static_cast<uint16_t>(slot)); keys != 0)
      log::Warning("Lost slot {} before all its keys were migrated; dropping {} keys", slot, keys);
}

}  // namespace

// A command's change must survive the process once the command has replied. Keys may leave the node next, and only the
// mark of their slot leads clients to them.
void ClusterShell::CarryOutLater(cluster::Effects effects) { effects_->Post(WithoutHeld(std::move(effects))); }

void ClusterShell::CarryOutCommand(cluster::Effects effects) {
  const bool saves = std::ranges::any_of(effects, cluster::IsEffect<cluster::SaveState>);
  const bool saves_later = std::ranges::any_of(effects, [](const cluster::Effect& effect) {
    const auto* save = std::get_if<cluster::SaveState>(&effect);
    return save != nullptr && !save->must_sync;
  });
  CarryOut(std::move(effects));
  last_change_ = {.durable = saves ? held_->last_requested() : 0,
                  .before_reply = saves_later ? files_->saver().Save(NodesSaver::Kind::kBeforeReply) : 0};
  NoticeEndOfHandOver();
}

cluster::Effects ClusterShell::WithoutHeld(cluster::Effects effects) {
  sync_->FollowCore(*core_);
  effects = held_->Add(loop_.now().mono_ms(), std::move(effects));
  save_waits_->Update();
  return effects;
}

void ClusterShell::CarryOut(cluster::Effects effects) { effects_->Add(WithoutHeld(std::move(effects))); }

void ClusterShell::OnSaved() {
  const bool had_unsaved_slots = held_->unsaved().slots.any();
  cluster::Effects effects = held_->OnSaved(loop_.now().mono_ms());
  if (had_unsaved_slots) effects.emplace_back(cluster::SlotMapChanged{});  // a migration may have waited for this
  CarryOutReleased(std::move(effects));
}

void ClusterShell::CarryOutReleased(cluster::Effects effects) {
  effects_->Add(std::move(effects));
  save_waits_->Update();
  NoticeEndOfHandOver();
}

void ClusterShell::StartSave(const cluster::SaveState& save) {
  using Kind = NodesSaver::Kind;
  RefreshRouting();
  // Votes and the like go straight to nodes.conf, where other servers find them too.
  const Kind durable = save.slot_moved ? Kind::kDurableJournal : Kind::kDurable;
  files_->saver().Save(save.must_sync ? durable : Kind::kSoon);
}

bool ClusterShell::IsInsideCommand() const {
  return services_.scripts.running().active() || services_.scheduler.keeps_alive();
}

void ClusterShell::CarryOutOne(const cluster::Effect& effect) {
  struct Visitor {
    ClusterShell& shell;
    void operator()(const cluster::Send& send) {
      if (shell.services_.scripts.running().given_up()) return;
      shell.bus_->Send(send.link, send.bytes);
    }
    void operator()(const cluster::OpenLink& open) {
      shell.bus_->Open(open, static_cast<int>(shell.services_.config.cluster_node_timeout),
                       shell.services_.config.bind_source_addr);
    }
    void operator()(const cluster::CloseLink& close) { shell.bus_->Close(close.link); }
    void operator()(const cluster::SaveState& save) { shell.StartSave(save); }
    void operator()(const cluster::DropKeysInSlots& drop) {
      if (drop.expects_no_keys) WarnOfRemainingKeys(shell.services_.keyspace, drop.slots);
      if (drop.keeps_files && !KeepFilesWithOtherSlots(shell.services_.config)) return;
      shell.DropKeys(drop.slots);
    }
    void operator()(const cluster::FollowPrimary& follow) { shell.Follow(follow.id, follow.endpoint); }
    void operator()(const cluster::StopFollowing&) { shell.services_.replication.StopFollowing(); }
    void operator()(const cluster::BecomePrimary&) {
      shell.services_.replication.BecomePrimary();
      shell.followed_ = {};
      if (shell.has_slots()) shell.imports_->DropLeftovers();
      if (shell.has_slots()) shell.transactions_->Refresh();
      shell.Tell(cluster::SlotsWithKeys{.slots = shell.SlotsWithKeys(), .promoted = true});
    }
    void operator()(const cluster::EmptyDataset&) {
      shell.services_.replication.BecomePrimary();
      shell.services_.keyspace.FlushAll();
      copy::TargetState(shell.services_.keyspace).Clear();
      shell.transactions_->DropRecords();
      // A primary that started with the old keys would claim their slots, so nodes.conf must not say that first.
      shell.files_->saver().Pause();
      shell.services_.durability.EmptyFiles([&saver = shell.files_->saver()] { saver.Resume(); });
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
    void operator()(const cluster::RequestMissingEnd& request) { shell.RequestMissingEnd(request.primary); }
    void operator()(const cluster::AskSeeds&) { shell.discovery_->ResolveSeeds(); }
    void operator()(const cluster::SaveSecret& save) {
      save.soon ? shell.files_->SaveSecret() : shell.files_->SaveSecretLater();
    }
    void operator()(const cluster::Publish& publish) {
      PubSub& pubsub = shell.services_.pubsub;
      if (publish.sharded) {
        const size_t subscribers = pubsub.PublishShard(publish.channel, publish.message);
        if (KeyUsage& usage = shell.services_.key_usage; !usage.slots.empty())
          usage.CountShardMessage(shell.services_.keyspace.SlotOf(publish.channel), publish.channel, publish.message,
                                  subscribers);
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
    exports_->EndAll(SlotMigration::State::kFailed, kWhy);
    imports_->BecomeReplica(kWhy);
    transactions_->OnDemoted();
  }
  const bool was_loading_primary = has_read_files_end_ && followed_.empty() && services_.durability.loading();
  if (was_loading_primary) first_client_after_hand_over_ = services_.clients.last_id() + 1;
  followed_ = id;
  const bool tls = services_.config.tls_replication;
  services_.replication.Follow(endpoint.ip, tls ? endpoint.tls_port : endpoint.port, id.view());
  // A primary that has handed over at a shutdown exits before the next tick.
  if (has_slots()) RedirectBlockedClients();
}

}  // namespace tessera
