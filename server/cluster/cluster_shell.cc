// Feeds the core: timers, bus events and the state of replication.
#include "server/cluster/cluster_shell.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <utility>

#include "cluster/saving/held_effects.h"
#include "cluster/start.h"
#include "server/clients/blocking.h"
#include "server/clients/clients.h"
#include "server/cluster/bus/bus.h"
#include "server/cluster/bus/discovery.h"
#include "server/cluster/bus/node_address.h"
#include "server/cluster/bus/passwords.h"
#include "server/cluster/databases.h"
#include "server/cluster/effect_queue.h"
#include "server/cluster/failover_group.h"
#include "server/cluster/files/cluster_files.h"
#include "server/cluster/files/save_waits.h"
#include "server/cluster/migration/setslot_waits.h"
#include "server/cluster/migration/slot_exports.h"
#include "server/cluster/migration/slot_imports.h"
#include "server/cluster/migration/slot_marks.h"
#include "server/cluster/routing/redirection.h"
#include "server/cluster/routing/router.h"
#include "server/cluster/settings/settings_shell.h"
#include "server/cluster/shape/shape_shell.h"
#include "server/cluster/sync_replication.h"
#include "server/cluster/transactions/transaction_shell.h"
#include "server/config/config.h"
#include "server/durability/disk_watch.h"
#include "server/durability/durability.h"
#include "server/execution/blocked_keys.h"
#include "server/execution/commit_tracker.h"
#include "server/execution/context.h"
#include "server/execution/protected_mode.h"
#include "server/execution/reply_later.h"
#include "server/replication/primary_link.h"
#include "server/replication/replicas.h"
#include "server/replication/replication.h"
#include "server/scripting/scripts.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

constexpr int kAddressCheckMs = 1000;
constexpr int kReachabilityCheckMs = 200;  // a handshake may last only a second
constexpr int64_t kMeetingMaxUs = 1'000'000;

cluster::HistoryId HistoryIdOf(std::string_view replication_id) {
  const std::string_view digits = replication_id.substr(0, 2 * sizeof(cluster::HistoryId));
  cluster::HistoryId id = 0;
  std::from_chars(digits.data(), digits.data() + digits.size(), id, 16);
  return id;
}

cluster::HistoryFork ForkOf(const History& history) {
  return {.offset = history.second_offset - 1, .id = HistoryIdOf(history.id), .parent = HistoryIdOf(history.second_id)};
}

// An election or a restarted primary must count the commands that this replica has received and not applied yet. They
// wait for those as for a dataset that is loading, so CLIENT PAUSE must not hold the commands back then.
bool FinishesStream(const cluster::Core& core, PrimaryLink* link) {
  if (link == nullptr || !link->has_waiting_commands() || core.options().replica_no_failover) return false;
  const cluster::NodeView* primary = core.Find(core.me().primary.view());
  const auto has_restarted = [](cluster::CopyState state) {
    return state == cluster::CopyState::kStarting || state == cluster::CopyState::kRestored;
  };
  const bool needs_successor = primary == nullptr || primary->is(cluster::kFail) || primary->volume_lost ||
                               (has_restarted(primary->copy.state) && !link->online());
  if (needs_successor) link->IgnorePause();
  return needs_successor || !link->online();
}

}  // namespace

ClusterShell::ClusterShell(EventLoop& loop, persistence::FileSystem& files, Services& services,
                           ReplicationStream& stream)
    : loop_(loop),
      services_(services),
      files_(std::make_unique<ClusterFiles>(loop, files, services.config.cluster_config_file, [this] { OnSaved(); })),
      bus_(std::make_unique<ClusterBus>(
          loop.urgent(), services.config, services.tls, [this](const cluster::Event& event) { OnBusEvent(event); },
          [this](cluster::LinkId link) { return core_->NodeOfLink(link) != nullptr; },
          [this](const std::string& ip) { return AcceptsLinkFrom(ip); })),
      discovery_(
          std::make_unique<Discovery>(loop, services.config, [this](const cluster::Event& event) { Tell(event); })),
      effects_(std::make_unique<EffectQueue>(
          loop, [this] { return IsInsideCommand(); }, [this](const cluster::Effect& effect) { CarryOutOne(effect); })),
      lease_(services.barrier),
      migrations_(std::make_unique<SlotMigrationLog>()),
      exports_(std::make_unique<SlotExports>(loop, services, stream, *migrations_)),
      imports_(std::make_unique<SlotImports>(loop, services, *migrations_)),
      marks_(std::make_unique<SlotMarks>(services, stream)),
      setslot_waits_(std::make_unique<SetSlotWaits>(services, stream)),
      group_(std::make_unique<FailoverGroup>(loop, services, *this)),
      sync_(std::make_unique<SyncReplication>(loop, services, stream)),
      router_(std::make_unique<Router>(services, sync_->stale_copies())),
      databases_(std::make_unique<ClusterDatabases>(services)),
      shape_(std::make_unique<ShapeShell>(loop, files, services)),
      settings_(std::make_unique<SettingsShell>(loop, files, services, *this)),
      transactions_(std::make_unique<transactions::TransactionShell>(loop, services)) {
  stream.OnNewBeginning([this] {
    if (!has_slots()) return;
    imports_->PropagateAgain();
    marks_->SendAll();
  });
}

ClusterShell::~ClusterShell() = default;

Route ClusterShell::RouteOf(Session& session, const CommandRow& row, std::span<const std::string_view> argv) {
  if (!NeedsRouting(session, row)) return {};
  CheckLeaseIfDue();
  return router_->RouteOf(session, row, argv);
}

std::string_view ClusterShell::SyncWriteRefusal() const { return sync_->WriteRefusal(*core_); }

bool ClusterShell::holds_requests_for_save() const { return save_waits_ && save_waits_->is_holding(); }

const cluster::Unsaved& ClusterShell::unsaved() const { return held_->unsaved(); }

bool ClusterShell::awaits_demotion() const { return held_->holds_change_of_data() && cluster::IsReplica(core_->me()); }

bool ClusterShell::cannot_save() const { return !files_->saver().failure().ok(); }

void ClusterShell::Finish() { files_->Finish(); }

void ClusterShell::DatasetLoaded() {
  if (has_slots()) transactions_->Start();
  const auto report_keys = [this] {
    // The replicas may lack the end of what was loaded, so none of it counts as committed yet.
    if (services_.commits.on()) services_.commits.ChangeAll();
    if (has_slots()) marks_->Start();
    Tell(cluster::SlotsWithKeys{.slots = SlotsWithKeys(), .offset = services_.durability.loaded_offset()});
  };
  cluster::FinishStart(*core_, {.drop_imports = [this] { imports_->DropLeftovers(); },
                                .report_replication = [this] { TellReplicationStatus(); },
                                .report_keys = report_keys,
                                .tick = [this] { Tick(); }});
  // Whose primary cannot be found yet belongs to no history: what happens here meanwhile is not the primary's.
  const bool has_found_primary = services_.replication.is_replica() || awaits_demotion();
  if (core_->me().is(cluster::kReplica) && !has_found_primary) services_.replication.ForgetPast();
  loop_.urgent().Every(kTickMs, [this] { Tick(); });
  discovery_->FollowOwnAddress(*core_);
  loop_.Every(kAddressCheckMs, [this] { discovery_->FollowOwnAddress(*core_); });
  loop_.Every(kReachabilityCheckMs, [this] { bus_->reachability().Update(*core_, loop_.now().mono_ms()); });
  settings_->DatasetLoaded();
  if (has_slots()) shape_->DatasetLoaded();
}

// The core learns of a link only at the next tick.
bool ClusterShell::LacksPrimaryData() const {
  const cluster::NodeView& me = core_->me();
  return IsReplica(me) && me.copy.state == cluster::CopyState::kForeign && !services_.replication.primary_link_up();
}

bool ClusterShell::IsSpare() const {
  const cluster::NodeView& me = core_->me();
  return has_slots() && me.slot_count == 0 && me.is(cluster::kPrimary) && !imports_->under_way() &&
         core_->in_sync().arriving.none() && core_->Marks().empty();
}

void ClusterShell::OptionsChanged() {
  Run([this](cluster::Core& core, int64_t now_ms, cluster::Effects& effects) {
    core.SetOptions(now_ms, CoreOptions(), effects);
    return 0;
  });
  bus_->ReplacePlainLinks();
  // The primary has another port for links of the other kind.
  if (const auto primary = core_->nodes().find(followed_); primary != core_->nodes().end() && !followed_.empty())
    Follow(followed_, primary->second.endpoint);
}

void ClusterShell::Tick() {
  TellReplicationStatus();
  if (core_->in_sync().on) Tell(sync_->Confirmations());
  const Now& now = loop_.now();
  Tell(cluster::Tick{.wall_ahead_ms = now.unix_ms - now.mono_ms()});
  // An election begins at its moment.
  if (const int64_t wait_ms = core_->NextTick() - loop_.now().mono_ms(); wait_ms < kTickMs)
    early_tick_ = loop_.urgent().After(std::max<int64_t>(wait_ms, 1), [this] { Tick(); });
  if (has_slots() && std::exchange(routing_changed_, false)) RedirectBlockedClients();
  files_->saver().Cron();
  CarryOutReleased(held_->OnTick(loop_.now().mono_ms()));
  if (!has_slots()) return group_->NotifyIfChanged();
  if (core_->CountListedGuests() != 0) AdmitGuestsThatReplicate();
  exports_->Cron();
  imports_->Cron();
  marks_->Cron();
  sync_->stale_copies().Cron();
}

void ClusterShell::RedirectBlockedClients() {
  services_.blocked_keys.EndWhere([this](const Session& session, const CommandRow& row, std::string_view key) {
    return ReplyFor(*core_, router_->RouteOfWaiting(session, row, key), session).text();
  });
}

void ClusterShell::AnswerWhenAcquainted(CommandContext& ctx) {
  meeting_.push_back(ctx.session.id);
  Defer(ctx, BlockKind::kOwnWork, loop_.now().mono_us + kMeetingMaxUs, [this](Session& client, WakeReason) {
    std::erase(meeting_, client.id);
    client.reply.Ok();
  });
}

void ClusterShell::EndOfTurn() {
  if (!meeting_.empty() && core_->Acquainted())
    for (const uint64_t id : std::exchange(meeting_, {}))
      if (Session* session = services_.clients.Find(id)) services_.blocking.Wake(*session, WakeReason::kReady);
  if (core_->ManualFailoverInProgress() && services_.replication.offset() != told_offset_) TellReplicationStatus();
  setslot_waits_->EndIteration();
  sync_->EndIteration(*core_);
}

// Members stay connected while the password is removed.
bool ClusterShell::AcceptsLinkFrom(const std::string& ip) const {
  const auto is_there = [&ip](const cluster::NodeView* node) { return node->endpoint.ip == ip; };
  return !IsKeptOutByProtectedMode(services_, ip) || std::ranges::any_of(core_->all_nodes(), is_there);
}

void ClusterShell::AdmitGuestsThatReplicate() {
  for (const Session* replica : services_.replication.replicas().all())
    RunDeferred([replica](cluster::Core& core, int64_t now_ms, cluster::Effects& effects) {
      core.OnReplicaLogin(now_ms, ParseNodeAddress(replica->peer).host, replica->replica->port, effects);
    });
}

void ClusterShell::OnBusEvent(const cluster::Event& event) {
  if (const auto* message = std::get_if<cluster::MessageReceived>(&event)) {
    TellReplicationStatus();
    if (const cluster::NodeView* node = core_->NodeOfLink(message->link); node == nullptr || !node->called)
      core_->SetPasswords(PasswordsForBus(services_));
  }
  Tell(event);
  FollowHashPrefixes();
}

void ClusterShell::TellReplicationStatus() {
  // The core would take this offset for the final one, although the running command has not propagated its writes.
  // Only a script that is reported as busy is not waited for, because it may never end.
  if (effects_->delays_pause() && core_->ManualFailoverInProgress() && !services_.scripts.running().busy()) return;
  const Replication& replication = services_.replication;
  using cluster::Dataset;
  PrimaryLink* link = services_.replication.primary();
  const bool loads = replication.loading() || services_.durability.loading() || FinishesStream(*core_, link);
  const Dataset dataset = loads                                       ? Dataset::kLoading
                          : services_.durability.dataset_incomplete() ? Dataset::kLost
                                                                      : Dataset::kWhole;
  const config::Config& config = services_.config;
  const bool copies = replication.is_replica() || !config.replicaof_host.empty();
  const cluster::Keys keys = services_.keyspace.size() == 0 ? cluster::Keys::kNone
                             : copies                       ? cluster::Keys::kCopied
                                                            : cluster::Keys::kOwn;
  const DiskState disk = disk_state();
  told_offset_ = replication.offset();
  Tell(cluster::ReplicationStatus{.offset = replication.offset(),
                                  .primary_link_up = replication.primary_link_up(),
                                  .primary_last_io_ms = replication.primary_last_io_ms(),
                                  .primary = followed_,
                                  .dataset = dataset,
                                  .data_offset = replication.data_offset(),
                                  .resumed = link != nullptr && !link->synchronised_fully(),
                                  .disk_fails = disk.has_error || disk.tiering_fails || disk.has_damaged_values ||
                                                disk.hangs_in_background(config.cluster_node_timeout),
                                  .leftover = !config.appendonly && config.save.empty() &&
                                              services_.durability.loaded_offset() == replication.data_offset(),
                                  .keys = keys,
                                  .disk_wait_ms = disk.blocked_ms,
                                  .withheld_ms = held_->WithheldMs(loop_.now().mono_ms()),
                                  .cannot_follow = replication.cannot_follow(),
                                  .history = ForkOf(replication.history())});
}

void ClusterShell::Tell(const cluster::Event& event) {
  // Messages that come while the dataset is loaded are answered too: a loading node is alive.
  const bool reigned = IsInsideCommand() && ServesAsPrimary(*core_);
  CarryOut(core_->Handle(loop_.now().mono_ms(), event));
  // The command's client must not hear that it was done before this is settled.
  if (reigned && !ServesAsPrimary(*core_)) lease_.HoldWriteReplies();
  NoticeEndOfHandOver();
}

void ClusterShell::CheckLease() {
  cluster::Effects effects;
  core_->CheckLease(loop_.now().mono_ms(), effects);
  lease_.Renew(*core_);
  CarryOut(std::move(effects));
}

void ClusterShell::BroadcastPublish(bool sharded, std::string_view channel, std::string_view message) {
  Run([&](cluster::Core& core, int64_t now_ms, cluster::Effects& effects) {
    core.BroadcastPublish(now_ms, sharded, channel, message, effects);
    return 0;
  });
}

const SaveTicket& ClusterShell::RequestSave() {
  CarryOutCommand({cluster::SaveState{.must_sync = true}});
  return last_change_;
}

DiskState ClusterShell::disk_state() const {
  DiskState state = services_.durability.disk_state();
  state.has_error |= cannot_save();
  state.background_wait_ms = std::max(state.background_wait_ms, files_->saver().wait_ms());
  return state;
}

void ClusterShell::DirectoryReplaced() {
  RequestSave();
  files_->SaveSecret();
  settings_->DirectoryReplaced();
  if (has_slots()) shape_->DirectoryReplaced();
}

bool ClusterShell::IsInternalSecret(std::string_view text) const {
  return !text.empty() && std::ranges::any_of(core_->nodes(), [text](const auto& entry) {
    return entry.second.internal_secret == text;
  });
}

size_t ClusterShell::bus_links() const { return bus_->links(); }

size_t ClusterShell::bus_buffer_bytes() const { return bus_->buffer_bytes(); }

size_t ClusterShell::send_buffer_bytes(cluster::LinkId link) const { return bus_->pending(link); }

}  // namespace tessera
