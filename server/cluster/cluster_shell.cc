#include "server/cluster/cluster_shell.h"

#include <fmt/core.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "server/base/random.h"
#include "server/clients/blocking.h"
#include "server/clients/clients.h"
#include "server/clients/pubsub.h"
#include "server/cluster/nodes_file.h"
#include "server/config/config.h"
#include "server/durability/durability.h"
#include "server/execution/blocked_keys.h"
#include "server/execution/execution_unit.h"
#include "server/records/key_usage.h"
#include "server/records/log.h"
#include "server/replication/primary_link.h"
#include "server/replication/replicas.h"
#include "server/replication/replication.h"
#include "server/scripting/scripts.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

constexpr int kTickMs = 100;
constexpr int64_t kMeetingMaxUs = 1'000'000;

// Messages, links, what they rely on: nothing that a script could notice.
bool IsAboutPeers(const cluster::Effect& effect) {
  return std::holds_alternative<cluster::Send>(effect) || std::holds_alternative<cluster::OpenLink>(effect) ||
         std::holds_alternative<cluster::CloseLink>(effect) || std::holds_alternative<cluster::SaveState>(effect) ||
         std::holds_alternative<cluster::Note>(effect);
}

log::Level LevelOf(cluster::Severity severity) { return static_cast<log::Level>(severity); }

}  // namespace

ClusterShell::ClusterShell(EventLoop& loop, persistence::FileSystem& files, Services& services,
                           ReplicationStream& stream)
    : loop_(loop),
      files_(files),
      services_(services),
      bus_(
          loop.urgent(), services.config, services.tls, [this](const cluster::Event& event) { OnBusEvent(event); },
          [this](cluster::LinkId link) { return core_->IsOfKnownNode(link); }),
      resolver_(loop),
      exports_(loop, services, stream, migrations_),
      imports_(loop, services, migrations_),
      marks_(services, stream),
      saver_(loop, disk_, files, services.config.cluster_config_file, [this] { return core_->StateText(); }),
      disk_(loop) {
  stream.OnNewBeginning([this] {
    imports_.PropagateAgain();
    marks_.SendAll();
  });
}

ClusterShell::~ClusterShell() = default;

void ClusterShell::Finish() {
  if (secret_later_ != nullptr) SaveSecret();
  saver_.Finish();
}

cluster::Options ClusterShell::CoreOptions() const {
  const config::Config& config = services_.config;
  cluster::Options options;
  options.node_timeout_ms = config.cluster_node_timeout;
  options.ping_interval_ms = config.cluster_ping_interval;
  options.replica_validity_factor = static_cast<int>(config.cluster_replica_validity_factor);
  options.migration_barrier = static_cast<int>(config.cluster_migration_barrier);
  options.allow_replica_migration = config.cluster_allow_replica_migration;
  options.require_full_coverage = config.cluster_require_full_coverage;
  options.replica_no_failover = config.cluster_replica_no_failover;
  options.allow_reads_when_down = config.cluster_allow_reads_when_down;
  options.allow_pubsubshard_when_down = config.cluster_allow_pubsubshard_when_down;
  options.repl_ping_replica_period_ms = config.repl_ping_replica_period * 1000;
  options.human_nodename = config.cluster_announce_human_nodename;
  options.preferred_endpoint_type = static_cast<int>(config.cluster_preferred_endpoint_type);
  options.has_seeds = !config.cluster_seeds.empty();
  options.tls_cluster = config.tls_cluster;
  options.announced.ip = config.cluster_announce_ip;
  options.announced.hostname = config.cluster_announce_hostname;
  options.announced.port =
      static_cast<uint16_t>(config.cluster_announce_port != 0 ? config.cluster_announce_port : config.port);
  options.announced.tls_port =
      static_cast<uint16_t>(config.cluster_announce_tls_port != 0 ? config.cluster_announce_tls_port : config.tls_port);
  options.announced.client = {.ipv4 = config.cluster_announce_client_ipv4,
                              .ipv6 = config.cluster_announce_client_ipv6,
                              .port = static_cast<uint16_t>(config.cluster_announce_client_port),
                              .tls_port = static_cast<uint16_t>(config.cluster_announce_client_tls_port)};
  options.announced.bus_port =
      static_cast<uint16_t>(config.cluster_announce_bus_port != 0 ? config.cluster_announce_bus_port : bus_port_);
  return options;
}

Error ClusterShell::Start() {
  const config::Config& config = services_.config;
  const std::string& path = config.cluster_config_file;
  const int64_t main_port = config.tls_cluster ? config.tls_port : config.port;
  if (main_port == 0 && config.cluster_port == 0)
    return fmt::format("The cluster bus has no port: set {}, or cluster-port",
                       config.tls_cluster ? "tls-port" : "port");
  bus_port_ = config.cluster_port != 0 ? config.cluster_port : main_port + cluster::kBusPortOffset;
  if (bus_port_ > 65535)
    return fmt::format(
        "Port {} is too high for cluster mode: the bus port is {} higher. Choose a port below {} or set cluster-port",
        main_port, cluster::kBusPortOffset, 65536 - cluster::kBusPortOffset);
  if (Error error = Lock()) return error;
  auto text = saver_.Read();
  if (!text.ok() && text.status().code() != ENOENT)
    return fmt::format("Cannot read the cluster configuration: {}. Starting without it would make this a new node",
                       text.status().text());
  const int64_t now_ms = loop_.now().mono_ms();
  if (!text.ok() || text->empty()) {
    if (text.ok()) log::Warning("The cluster configuration file {} is empty: starting as a new node", path);
    core_ = std::make_unique<cluster::Core>(CoreOptions(), RandomSeed(), now_ms);
    log::Notice("No cluster configuration found, I'm {}", core_->self().view());
  } else {
    std::string error = CheckNodesChecksum(*text);
    if (error.empty()) core_ = cluster::Core::Load(CoreOptions(), RandomSeed(), now_ms, *text, &error);
    if (core_ == nullptr)
      return fmt::format(
          "Unrecoverable error: corrupted cluster config file {}: {}. Restore it from a copy, or remove it "
          "to start as a new node",
          path, error);
    log::Notice("Node configuration loaded, I'm {}", core_->self().view());
  }
  LoadSecret();
  static_cast<void>(saver_.Save());  // the log tells
  RefreshRouting();
  FindOwnAddress();
  return bus_.Listen(config.bind, static_cast<uint16_t>(bus_port_), static_cast<int>(config.tcp_backlog));
}

Error ClusterShell::Lock() {
  const std::string& path = services_.config.cluster_config_file;
  // A file of its own: nodes.conf is replaced by renaming, and a lock stays with the old inode.
  auto lock = files_.Lock(path + ".lock");
  if (lock.ok()) {
    lock_ = std::move(*lock);
    return {};
  }
  const int code = lock.status().code();
  if (code == EWOULDBLOCK)
    return fmt::format(
        "Sorry, the cluster configuration file {} is already used by a different node: make sure that "
        "different nodes use different cluster configuration files",
        path);
  if (code != ENOSPC && code != EROFS && code != EDQUOT)
    return fmt::format("Cannot lock the cluster configuration: {}", lock.status().text());
  log::Warning(
      "Cannot lock the cluster configuration: {}. Continuing without the lock: make sure that no other node uses {}",
      lock.status().text(), path);
  return {};
}

cluster::SlotSet ClusterShell::SlotsWithKeys() const {
  cluster::SlotSet slots;
  for (int slot = 0; slot < cluster::kSlotCount; ++slot)
    slots[static_cast<size_t>(slot)] = services_.keyspace.CountInSlot(static_cast<uint16_t>(slot)) != 0;
  return slots & ~imports_.foreign();
}

void ClusterShell::DatasetLoaded() {
  if (!core_->me().is(cluster::kReplica)) imports_.DropLeftovers();
  ready_ = true;
  marks_.Start();
  Tell(cluster::SlotsWithKeys{.slots = SlotsWithKeys(), .offset = services_.durability.loaded_offset()});
  Tick();
  // Whose primary cannot be found yet belongs to no history: what happens here meanwhile is not the primary's.
  if (core_->me().is(cluster::kReplica) && !services_.replication.is_replica()) services_.replication.ForgetPast();
  loop_.urgent().Every(kTickMs, [this] { Tick(); });
}

void ClusterShell::OptionsChanged() {
  Run([this](cluster::Core& core, int64_t now_ms, cluster::Effects& effects) {
    core.SetOptions(now_ms, CoreOptions(), effects);
    return 0;
  });
  bus_.ReplacePlainLinks();
  // The primary has another port for links of the other kind.
  if (const auto primary = core_->nodes().find(followed_); primary != core_->nodes().end() && !followed_.empty())
    Follow(followed_, primary->second.endpoint);
}

void ClusterShell::Tick() {
  TellReplicationStatus();
  const Now& now = loop_.now();
  Tell(cluster::Tick{.wall_ahead_ms = now.unix_ms - now.mono_ms()});
  // An election begins at its moment.
  if (const int64_t wait_ms = core_->NextTick() - loop_.now().mono_ms(); wait_ms < kTickMs)
    early_tick_ = loop_.urgent().After(std::max<int64_t>(wait_ms, 1), [this] { Tick(); });
  if (std::exchange(routing_changed_, false))
    services_.blocked_keys.EndWhere([this](const Session& session, const CommandRow& row, std::string_view key) {
      return RouteWaiting(session, row, key);
    });
  silenced_ ? CarryOutQueued() : saver_.Cron();
  exports_.Cron();
  imports_.Cron();
  marks_.Cron();
}

void ClusterShell::AnswerWhenAcquainted(Session& session) {
  meeting_.push_back(session.id);
  services_.blocking.Block(session, BlockKind::kExternal, loop_.now().mono_us + kMeetingMaxUs,
                           [this](Session& client, WakeReason) {
                             std::erase(meeting_, client.id);
                             client.reply.Ok();
                           });
}

void ClusterShell::EndOfTurn() {
  if (!meeting_.empty() && core_->Acquainted())
    for (const uint64_t id : std::exchange(meeting_, {}))
      if (Session* session = services_.clients.Find(id)) services_.blocking.Wake(*session, WakeReason::kReady);
  if (!core_->ManualFailoverInProgress() || services_.replication.offset() == told_offset_) return;
  TellReplicationStatus();
}

Error ClusterShell::HandOver(int64_t limit_ms, std::function<void(bool)> ended) {
  // Replicas that are synchronised, and what they have, found among the nodes by the address they are known by.
  std::vector<cluster::ReplicaProgress> online;
  bool any_online = false;
  for (const Session* session : services_.replication.replicas().all()) {
    if (session->replica->state != Session::ReplicaSide::State::kOnline) continue;
    any_online = true;
    const std::string address = Replicas::AddressOf(*session);
    for (const auto& [id, node] : core_->nodes())
      if (node.primary == core_->self() &&
          (node.endpoint.port == session->replica->port || node.endpoint.tls_port == session->replica->port) &&
          node.endpoint.ip == address)
        online.push_back({id, session->replica->acknowledged});
  }
  // Behind an address translation: then by what they say of themselves on the bus.
  if (any_online && online.empty())
    for (const auto& [id, node] : core_->nodes())
      if (node.primary == core_->self()) online.push_back({id, node.offset});
  std::string error = Run([&](cluster::Core& core, int64_t now_ms, cluster::Effects& effects) {
    return core.HandOver(now_ms, limit_ms, std::move(online), effects);
  });
  if (!error.empty()) return error;
  hand_over_ended_ = std::move(ended);
  NoticeEndOfHandOver();  // it may be over already
  return {};
}

void ClusterShell::CancelHandOver() {
  hand_over_ended_ = nullptr;
  Run([](cluster::Core& core, int64_t now_ms, cluster::Effects& effects) {
    core.CancelHandOver(now_ms, effects);
    return 0;
  });
}

void ClusterShell::NoticeEndOfHandOver() {
  if (!hand_over_ended_ || core_->hand_over() == cluster::HandOverState::kUnderWay || AmidScript()) return;
  take_over_request_.reset();
  std::exchange(hand_over_ended_, nullptr)(core_->hand_over() == cluster::HandOverState::kDone);
}

void ClusterShell::OnBusEvent(const cluster::Event& event) {
  if (std::holds_alternative<cluster::MessageReceived>(event)) TellReplicationStatus();
  Tell(event);
}

void ClusterShell::TellReplicationStatus() {
  const Replication& replication = services_.replication;
  using cluster::Dataset;
  const Dataset dataset = replication.loading() || services_.durability.loading() ? Dataset::kLoading
                          : services_.durability.dataset_incomplete()             ? Dataset::kLost
                                                                                  : Dataset::kWhole;
  const PrimaryLink* link = replication.primary();
  const config::Config& config = services_.config;
  told_offset_ = replication.offset();
  Tell(cluster::ReplicationStatus{.offset = replication.offset(),
                                  .primary_link_up = replication.primary_link_up(),
                                  .primary_last_io_ms = replication.primary_last_io_ms(),
                                  .primary = followed_,
                                  .dataset = dataset,
                                  .data_offset = replication.data_offset(),
                                  .resumed = link != nullptr && !link->synchronised_fully(),
                                  .disk_fails = services_.durability.refuses_writes(),
                                  .leftover = !config.appendonly && config.save.empty() &&
                                              services_.durability.loaded_offset() == replication.data_offset()});
}

void ClusterShell::Tell(const cluster::Event& event) {
  // Messages that come while the dataset is loaded are answered too: a loading node is alive.
  const bool reigned = AmidScript() && Reigns();
  CarryOut(core_->Handle(loop_.now().mono_ms(), event));
  // The script's client must not hear that it was done before this is settled.
  if (reigned && !Reigns()) unanswered_ = true;
  NoticeEndOfHandOver();
}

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
  // Whom it was to follow once the disk is well, it is to follow no more.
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
      shell.imports_.DropLeftovers();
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
  if (followed_ != id) {
    constexpr std::string_view kWhy = "this node is a replica now";
    exports_.EndAll(SlotMigration::State::kFailed, kWhy);
    imports_.BecomeReplica(kWhy);
  }
  followed_ = id;
  const bool tls = services_.config.tls_replication;
  services_.replication.Follow(endpoint.ip, tls ? endpoint.tls_port : endpoint.port, id.view());
}

void ClusterShell::EndMigrations(std::string_view why) {
  exports_.EndAll(SlotMigration::State::kFailed, why);
  imports_.EndAll(SlotMigration::State::kFailed, why);
  imports_.FinishDropping(imports_.foreign());
}

uint64_t ClusterShell::DropSlot(uint16_t slot) {
  uint64_t dropped = 0;
  for (int i = 0; i < services_.keyspace.database_count(); ++i) {
    store::Database& db = services_.keyspace.db(i);
    const uint64_t count = db.CountInSlot(slot);
    if (count == 0) continue;
    for (const std::string& key : db.KeysInSlot(slot, count)) {
      const std::string_view command[] = {"DEL", key};
      services_.unit.Propagate(i, command);
    }
    dropped += db.DropSlot(slot);
  }
  return dropped;
}

void ClusterShell::DropKeys(const cluster::SlotSet& slots) {
  const cluster::NodeView* owner = core_->OwnerOf(static_cast<cluster::Slot>(slots._Find_first()));
  imports_.Drop(slots, owner != nullptr ? owner->id : cluster::NodeId());
}

// A replica serves the shard channels of its primary. After a failover the slots stay within the shard, and so do the
// listeners of all its nodes.
void ClusterShell::DropShardChannels() {
  if (services_.pubsub.size(PubSub::Kind::kShardChannel) == 0) return;
  const cluster::NodeView& me = core_->me();
  services_.pubsub.DropShardChannels([&](uint16_t slot) {
    const cluster::NodeView* owner = core_->OwnerOf(slot);
    return owner != nullptr && (owner->id == me.id || (me.is(cluster::kReplica) && owner->id == me.primary));
  });
}

void ClusterShell::BroadcastPublish(bool sharded, std::string_view channel, std::string_view message) {
  Run([&](cluster::Core& core, int64_t now_ms, cluster::Effects& effects) {
    core.BroadcastPublish(now_ms, sharded, channel, message, effects);
    return 0;
  });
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

Error ClusterShell::SaveNow() {
  const persistence::Status status = saver_.Save();
  if (status.ok() && silenced_) CarryOutQueued();  // what had to wait need not any longer
  return status.ok() ? Error() : fmt::format("ERR error saving the cluster node config: {}", status.reason());
}

void ClusterShell::DirectoryReplaced() {
  static_cast<void>(SaveNow());  // the log tells
  SaveSecret();
}

bool ClusterShell::IsInternalSecret(std::string_view text) const {
  return !text.empty() && std::ranges::any_of(core_->nodes(), [text](const auto& entry) {
    return entry.second.internal_secret == text;
  });
}

size_t ClusterShell::bus_links() const { return bus_.links(); }

size_t ClusterShell::bus_buffer_bytes() const {
  size_t bytes = 0;
  for (const auto& link : bus_.figures()) bytes += link.pending + link.received;
  return bytes;
}

size_t ClusterShell::send_buffer_bytes(cluster::LinkId link) const { return bus_.pending(link); }

void ClusterShell::RefreshRouting() {
  if (AmidScript()) return WaitForScript(cluster::SlotMapChanged{});
  routing_changed_ = true;
  RenewLease();
  serve_ = core_->ok() ? core_->me().slots & ~core_->Migrating() : cluster::SlotSet();
  const cluster::NodeView& me = core_->me();
  const auto primary = core_->nodes().find(me.is(cluster::kReplica) ? me.primary : me.id);
  if (primary != core_->nodes().end()) services_.key_usage.ResetSlotsExcept(primary->first, primary->second.slots);
  exports_.SlotMapChanged();
  imports_.SlotMapChanged();
  marks_.SendChanges();
}

}  // namespace tessera
