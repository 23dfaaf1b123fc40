// Joins the subjects: events and commands come in here, every one of them a turn.
#include "cluster/core.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "cluster/core/core_impl.h"

namespace tessera::cluster {
namespace {

// Work that visits every node is repeated after one millisecond for so many nodes, at the earliest.
constexpr Millis kNodesPerMs = 16;
constexpr size_t kLargeClusterNodes = 64;
// The process number is public, so it must not repeat a draw for the secret.
constexpr uint64_t kProcessSalt = 0x9e3779b97f4a7c15;

template <typename... Ts>
struct Overloaded : Ts... {
  using Ts::operator()...;
};
template <typename... Ts>
Overloaded(Ts...) -> Overloaded<Ts...>;  // Clang before 17 does not deduce this by itself

}  // namespace

Core::Impl::Impl(Options new_options, uint64_t seed, Millis start)
    : ClusterView{.now = start, .options = std::move(new_options)}, rng(seed), lease(*this, grantor, seed) {
  keyring.Draw(rng, UnixTime(now));
  process = std::mt19937_64(seed ^ kProcessSalt)() | 1;
}

void Core::Impl::BeginTurn(Millis turn_now, Effects& effects) {
  CLUSTER_INVARIANT(out == nullptr);
  now = turn_now;
  out = &effects;
  turn_begin = effects.size();
}

void Core::Impl::AdvanceParts() {
  // Each round may ask for another (a manual failover is scheduled, then requested); three are the longest chain.
  for (int round = 0; round < 3 && (manual_check_wanted || failover_check_wanted); ++round) {
    manual_check_wanted = failover_check_wanted = false;
    Apply(manual.CheckOffset());
    Apply(election.Advance());
  }
  // Some waits end with a message from any node, and their checks visit all nodes. A large cluster takes the messages
  // of some milliseconds together, and each tick makes up for a skipped check. No check that stops writes is skipped.
  const Millis pause_ms = static_cast<Millis>(nodes.size()) / kNodesPerMs;
  const bool surveys = nodes.size() < kLargeClusterNodes || now >= next_survey_ms;
  if (surveys) next_survey_ms = now + pause_ms;
  if (surveys) Apply(electorate.AdvanceAgreement());
  if (surveys && voters().next) Apply(electorate.EndChangeIfSettled(in_sync.IsRecorded()));
  if (options.in_group()) {
    me().member = group.OwnReport();
    Apply(group.TakeRole());
  }
  if (surveys || !restart || map_changed)
    Apply(late_slots.CheckSuccessor({.slots_changed = map_changed,
                                     .synchronous = in_sync.state().on,
                                     .successor_will_claim = in_sync.transfers().SuccessorWillClaim()}));
  Apply(lease.TrackRole());
  if (surveys || !voters().counts_primaries()) Apply(lease.EndTransitions());
  Apply(grantor.AnswerRequests([this](const NodeView& node) { return electorate.ReportsTo(node); }));
  Apply(hand_over.Advance());
  if (surveys && files_end) HandOverWhileLoading();
  if (surveys || !ServesSlots(me())) CheckRestart(/*about_to_serve=*/false);
  if (state_check_wanted && (surveys || state_ok)) UpdateState();
  if (doubt_check_wanted) Apply(lease.CheckDoubt());
  if (joining.active() && (joining.IsOverdue() || KnownToAll())) {
    joining.End();
    BroadcastPong(PongTo::kEverybody);
  }
  if (migrations.has_released() || migrations.claiming()) Apply(migrations.Advance(in_sync.HasRival()));
  ReconcileReplication();
  Apply(copy.ReportChange(std::exchange(me().copy, copy.Current())));
  UpdateInSync();
}

void Core::Impl::EndTurn() {
  AdvanceParts();
  // No message of this turn or a later one may tell an epoch that a crash could take back.
  if (std::exchange(saved_epoch, current_epoch) != current_epoch) WantSaveBeforeActing();
  const auto acts = [](const Effect& effect) { return !std::holds_alternative<Note>(effect); };
  if (sync_owed && !slot_sync_wanted &&
      std::any_of(out->begin() + static_cast<ptrdiff_t>(turn_begin), out->end(), acts))
    WantDurableSave();
  const bool must_sync = sync_wanted || slot_sync_wanted;
  if (must_sync) sync_owed = false;
  const auto before_all = [this](Effect effect) {
    out->insert(out->begin() + static_cast<ptrdiff_t>(turn_begin), std::move(effect));
  };
  if (save_wanted) before_all(SaveState{.must_sync = must_sync, .slot_moved = must_sync && !sync_wanted});
  if (std::exchange(left_primary, false)) before_all(EmptyDataset{});
  if (promoted) before_all(StopFollowing{});
  if (map_changed) Emit(SlotMapChanged{});
  CLUSTER_INVARIANT(IsPrimary(me()) != IsReplica(me()));
  CLUSTER_INVARIANT(!IsPrimary(me()) || !following);
  // A vote must be on disk before the message that carries it leaves.
  CLUSTER_INVARIANT(!voted || (save_wanted && sync_wanted));
  save_wanted = sync_wanted = slot_sync_wanted = false;
  voted = promoted = state_check_wanted = doubt_check_wanted = map_changed = false;
  out = nullptr;
}

Core::Core(Options options, uint64_t seed, Millis now) : impl_(std::make_unique<Impl>(std::move(options), seed, now)) {
  Impl& d = *impl_;
  d.nodes.SetMe(*d.AddNode(RandomNodeId(d.rng), kMyself | kPrimary));
  d.hash_prefixes = d.options.hash_prefixes;
  d.ApplyOptions();
  d.save_wanted = d.state_check_wanted = d.map_changed = false;
}

std::unique_ptr<Core> Core::Load(Options options, uint64_t seed, Millis now, std::string_view text,
                                 std::string* error) {
  auto core = std::make_unique<Core>(options, seed, now);
  auto impl = std::make_unique<Impl>(std::move(options), seed, now);
  std::string fault = impl->ParseState(text);
  if (!fault.empty()) {
    if (error) *error = fault;
    return nullptr;
  }
  // A node that belongs to no cluster, as after CLUSTER RESET, is not bound to its earlier prefixes.
  if (impl->nodes.size() == 1 && impl->assigned.none() && impl->hash_prefixes != impl->options.hash_prefixes) {
    impl->hash_prefixes = impl->options.hash_prefixes;
    impl->emptied.reset();
  }
  impl->ApplyOptions();
  impl->Apply(impl->in_sync.OnLoaded());
  impl->saved_epoch = impl->current_epoch;
  impl->epoch_at_restart = impl->current_epoch;
  for (NodeView* node : impl->nodes.all()) node->doubted_ms = now;  // the previous process may have suspected it
  impl->joining.set_known_before(true);
  impl->save_wanted = impl->state_check_wanted = impl->map_changed = false;
  core->impl_ = std::move(impl);
  return core;
}

Core::~Core() = default;

Effects Core::Handle(Millis now, const Event& event) {
  Effects effects;
  Impl& d = *impl_;
  Impl::Turn turn(d, now, effects);
  d.CheckLease();
  std::visit(Overloaded{
                 [&](const Tick& e) {
                   d.wall_ahead_ms = e.wall_ahead_ms;
                   d.OnTick();
                   if (!d.LoadsFiles()) d.Apply(d.in_sync.CheckRecords());
                   if (!d.LoadsFiles()) d.Apply(d.in_sync.RequestReplies());
                   if (d.sync_owed) d.WantDurableSave();
                 },
                 [&](const LinkOpened& e) { d.OnLinkOpened(e.link); },
                 [&](const LinkClosed& e) { d.OnLinkClosed(e); },
                 [&](const LinkAccepted& e) { d.OnLinkAccepted(e.link); },
                 [&](const LinkOutdated& e) { d.RenewLink(e.link); },
                 [&](const MessageReceived& e) { d.Receive(e); },
                 [&](const ReplicationStatus& e) {
                   d.replication = e;
                   d.replication.disk_fails |= e.disk_wait_ms >= d.options.node_timeout_ms;
                   d.me().offset = e.offset;
                   d.Apply(d.copy.OnReplicationStatus());
                   d.Apply(d.manual.OnReplicationStatus());
                 },
                 [&](const SlotsWithKeys& e) {
                   if (!e.promoted) d.OnFilesLoaded(e);
                   d.OnSlotsWithKeys(e);
                 },
                 [&](const FilesEndFound& e) {
                   if (d.loading) d.files_end = e.offset;
                 },
                 [&](const MissingEndApplied&) { d.Apply(d.manual.OnMissingEndApplied()); },
                 [&](const PreviousProcessEnded&) { d.previous_process_ended = true; },
                 [&](const TakeOverRefused& e) { d.Apply(d.hand_over.OnRefused(e)); },
                 [&](const Confirmations& e) { d.Apply(d.in_sync.OnConfirmations(e)); },
                 [&](const OwnAddress& e) { d.OnOwnAddress(e); },
                 [&](const SeedsResolved& e) { d.options.in_group() ? d.Apply(d.group.OnResolved(e)) : d.OnSeeds(e); },
             },
             event);
  return effects;
}

Millis Core::lease_until_ms() const { return impl_->lease.until_ms(); }

bool Core::in_doubt() const { return impl_->lease.InDoubt(); }

void Core::CheckLease(Millis now, Effects& effects) {
  Impl::Turn turn(*impl_, now, effects);
  impl_->CheckLease();
}

void Core::SetOptions(Millis now, Options options, Effects& effects) {
  Impl::Turn turn(*impl_, now, effects);
  const bool was_announced = !impl_->options.announced.ip.empty();
  if (was_announced && options.announced.ip.empty()) impl_->me().endpoint.ip.clear();  // to be learned anew
  const bool concerns_others = options.zone != impl_->options.zone || options.failover != impl_->options.failover;
  const std::optional<Placement> placement = me().placement;
  impl_->options = std::move(options);
  impl_->ApplyOptions();
  if (concerns_others || me().placement != placement) impl_->BroadcastPong(Impl::PongTo::kEverybody);
  impl_->Apply(impl_->group.OnOptionsChanged());
  impl_->state_check_wanted = true;
}

const Options& Core::options() const { return impl_->options; }

const NodeView* Core::NodeOfLink(LinkId link) const {
  const auto it = impl_->links.find(link);
  return it != impl_->links.end() ? it->second.node : nullptr;
}

Promises Core::Promised() const {
  const Header header = impl_->MakeMessage(MessageType::kPing).header;
  Promises promises = {.id = header.sender,
                       .shard = me().shard_id,
                       .primary = header.primary,
                       .current_epoch = header.current_epoch,
                       .config_epoch = header.config_epoch,
                       .slots = header.slots,
                       .marks = Marks(),
                       .voters_version = header.voters_version,
                       .agreement = impl_->electorate.agreement(),
                       .grants_ms = impl_->grantor.Durations(),
                       .records_digest = impl_->in_sync.records_digest(),
                       .own_record_version = impl_->in_sync.own_record_version()};
  for (const NodeView* node : all_nodes()) {
    if (node->id != self() && node->config_epoch != 0)
      promises.config_epochs.emplace_back(node->id, node->config_epoch);
    if (ServesSlots(*node)) promises.primaries.push_back(node->id);
  }
  return promises;
}

Millis Core::NextTick() const {
  const Impl& d = *impl_;
  Millis next = d.last_tick_ms + 100;
  if (IsReplica(d.me()) && d.election.due_ms() > d.last_tick_ms) next = std::min(next, d.election.due_ms());
  // Who has been silent for too long is suspected at that very moment: for so long writes stand still already.
  // A tick visits every node, so a large cluster takes the suspects of some milliseconds together.
  const Millis earliest = d.last_tick_ms + static_cast<Millis>(d.nodes.size()) / kNodesPerMs;
  for (const NodeView* node : d.nodes.all()) {
    if (node->ping_sent_ms == 0 || node->is(kMyself | kHandshake | kPfail | kFail)) continue;
    const Millis moment = std::max(node->ping_sent_ms, node->data_received_ms) + d.options.node_timeout_ms + 1;
    if (moment > d.last_tick_ms) next = std::min(next, std::max(moment, earliest));
  }
  return next;
}

void Core::BroadcastPublish(Millis now, bool sharded, std::string_view channel, std::string_view message,
                            Effects& effects) {
  Impl& d = *impl_;
  Impl::Turn turn(d, now, effects);
  Message m = d.MakeMessage(sharded ? MessageType::kPublishShard : MessageType::kPublish);
  m.body = PublishBody{std::string(channel), std::string(message)};
  const SharedBytes bytes = Share(Encode(m));
  for (const auto& [id, node] : d.nodes.by_id()) {
    if (node.is(kMyself | kHandshake) || !node.outbound_connected) continue;
    if (sharded && node.shard_id != d.me().shard_id) continue;
    d.SendEncoded(node.outbound, m.header.type, bytes);
  }
}

const NodeId& Core::self() const { return impl_->me().id; }
const NodeView& Core::me() const { return impl_->me(); }
const NodeView* Core::Find(std::string_view id) const { return impl_->nodes.FindByText(id); }
const std::map<NodeId, NodeView>& Core::nodes() const { return impl_->nodes.by_id(); }
NodeSpan Core::all_nodes() const { return impl_->nodes.all(); }
bool Core::ok() const { return impl_->state_ok; }
const NodeView* Core::OwnerOf(Slot slot) const { return impl_->owner[slot]; }
const NodeView* Core::MigratingTo(Slot slot) const { return impl_->migrating_to[slot]; }
SlotSet Core::Migrating() const {
  SlotSet slots;
  for (const auto& [slot, to] : impl_->migrating_to.all()) slots.set(slot);
  return slots;
}
const NodeView* Core::ImportingFrom(Slot slot) const { return impl_->importing_from[slot]; }
HandOverState Core::hand_over() const { return impl_->hand_over.state(); }
bool Core::ManualFailoverInProgress() const { return impl_->manual.under_way(); }
bool Core::ComparesWithReplicas() const { return impl_->restart.has_value(); }
bool Core::WouldStandForElection() const {
  const NodeView* primary = impl_->nodes.PrimaryOf(me());
  return primary != nullptr && !me().is(kNoFailover) && !IsClone() && impl_->election.MayStand(*primary);
}
const std::string& Core::AwaitedAddress() const { return impl_->saved_ip; }
const InSyncState& Core::in_sync() const { return impl_->in_sync.state(); }
const NodeView* Core::NodeWithoutInSync() const { return impl_->in_sync.UnableNode(); }
Epoch Core::current_epoch() const { return impl_->current_epoch; }
const HashPrefixes& Core::hash_prefixes() const { return impl_->hash_prefixes; }
const Voters& Core::voters() const { return impl_->voters(); }
bool Core::VotersAreChanging() const { return voters().next || impl_->electorate.ChangeInCluster(); }
std::string_view Core::MemberName(const NodeId& id) const { return impl_->group.NameOf(id); }
const std::string& Core::GroupWaitsFor() const { return impl_->group.waiting_for(); }
Millis Core::UnixTime(Millis instant) const { return impl_->UnixTime(instant); }
std::string Core::StateText() const { return impl_->StateText(); }

int Core::FailureReports(Millis now, std::string_view id, Error* error) const {
  NodeView* node = impl_->nodes.FindByText(id);
  if (!node) {
    if (error) *error = fmt::format("ERR Unknown node {}", id);
    return 0;
  }
  return node->failure_reports.Expire(now, impl_->options.node_timeout_ms);
}

void Core::Impl::Traffic::Count(MessageType type, size_t size) {
  ++messages[static_cast<size_t>(type)];
  bytes.all += size;
  if (type == MessageType::kPublish || type == MessageType::kPublishShard) bytes.pubsub += size;
  if (type == MessageType::kModule) bytes.modules += size;
}

InfoFigures Core::Figures() const {
  const Impl& d = *impl_;
  InfoFigures figures;
  for (const NodeView* node : all_nodes()) {
    const auto slots = static_cast<size_t>(node->slot_count);
    if (Failed(*node)) {
      figures.slots_fail += slots;
      ++figures.nodes_fail;
      if (Votes(*node)) ++figures.voters_fail;
    } else if (Suspected(*node)) {
      figures.slots_pfail += slots;
      ++figures.nodes_pfail;
      if (Votes(*node)) ++figures.voters_pfail;
    } else {
      figures.slots_ok += slots;
    }
  }
  const NodeView* primary = impl_->nodes.PrimaryOf(d.me());
  figures.ok = d.state_ok;
  figures.slots_assigned = d.assigned.count();
  figures.known_nodes = d.nodes.size() + CountListedGuests();
  figures.size = static_cast<size_t>(d.cluster_state.size());
  figures.current_epoch = d.current_epoch;
  figures.my_epoch = primary ? primary->config_epoch : d.me().config_epoch;
  const Tally reachable = d.quorum().Count(IsReachable);
  figures.voters = reachable.voters;
  figures.reachable_voters = reachable.agreeing;
  figures.messages_sent = std::accumulate(d.sent.messages.begin(), d.sent.messages.end(), uint64_t{0});
  figures.messages_received = std::accumulate(d.received.messages.begin(), d.received.messages.end(), uint64_t{0});
  figures.bytes_sent = d.sent.bytes;
  figures.bytes_received = d.received.bytes;
  figures.links_over_buffer_limit = d.links_over_buffer_limit;
  return figures;
}

std::string Core::InfoText() const {
  const InfoFigures figures = Figures();
  std::string text = fmt::format(
      "cluster_state:{}\r\ncluster_slots_assigned:{}\r\ncluster_slots_ok:{}\r\ncluster_slots_pfail:{}\r\n"
      "cluster_slots_fail:{}\r\ncluster_known_nodes:{}\r\ncluster_size:{}\r\ncluster_current_epoch:{}\r\n"
      "cluster_my_epoch:{}\r\n",
      figures.ok ? "ok" : "fail", figures.slots_assigned, figures.slots_ok, figures.slots_pfail, figures.slots_fail,
      figures.known_nodes, figures.size, figures.current_epoch, figures.my_epoch);
  if (voters().listed() || options().all_vote)
    text += fmt::format("cluster_voters:{}\r\ncluster_voters_count:{}\r\ncluster_voters_reachable:{}\r\n",
                        voters().next        ? "changing"
                        : !voters().listed() ? "primaries"
                        : me().placement     ? "spread"
                                             : "all",
                        figures.voters, figures.reachable_voters);
  auto append = [&](const std::array<uint64_t, kMessageTypeCount>& counts, const char* what, uint64_t total) {
    for (int i = 0; i < kMessageTypeCount; ++i) {
      if (counts[i])
        text += fmt::format("cluster_stats_messages_{}_{}:{}\r\n", MessageTypeName(static_cast<MessageType>(i)), what,
                            counts[i]);
    }
    text += fmt::format("cluster_stats_messages_{}:{}\r\n", what, total);
  };
  append(impl_->sent.messages, "sent", figures.messages_sent);
  append(impl_->received.messages, "received", figures.messages_received);
  text += fmt::format("total_cluster_links_buffer_limit_exceeded:{}\r\n", figures.links_over_buffer_limit);
  // Valkey's fields come last, so that those of Redis keep their lines.
  const std::pair<std::string_view, uint64_t> of_valkey[] = {
      {"nodes_pfail", figures.nodes_pfail},
      {"nodes_fail", figures.nodes_fail},
      {"voting_nodes_pfail", figures.voters_pfail},
      {"voting_nodes_fail", figures.voters_fail},
      {"stats_bytes_sent", figures.bytes_sent.all},
      {"stats_bytes_received", figures.bytes_received.all},
      {"stats_pubsub_bytes_sent", figures.bytes_sent.pubsub},
      {"stats_pubsub_bytes_received", figures.bytes_received.pubsub},
      {"stats_module_bytes_sent", figures.bytes_sent.modules},
      {"stats_module_bytes_received", figures.bytes_received.modules},
  };
  for (const auto& [name, value] : of_valkey) text += fmt::format("cluster_{}:{}\r\n", name, value);
  return text;
}

}  // namespace tessera::cluster
