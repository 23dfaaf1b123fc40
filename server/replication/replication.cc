#include "server/replication/replication.h"

#include <algorithm>
#include <cassert>
#include <utility>

#include "cluster/base/write_minimum.h"
#include "server/base/random.h"
#include "server/clients/blocking.h"
#include "server/clients/clients.h"
#include "server/config/options.h"
#include "server/execution/blocked_keys.h"
#include "server/execution/server_state.h"
#include "server/net/event_loop.h"
#include "server/records/log.h"
#include "server/replication/backlog_file.h"
#include "server/replication/dataset_fill.h"
#include "server/replication/migrator.h"
#include "server/replication/earlier_dataset.h"
#include "server/replication/primary_link.h"
#include "server/replication/redirect.h"
#include "server/replication/replicas.h"

namespace tessera {
namespace {

// The RDB of a compressed dataset can be several times as large as its memory.
uint64_t EstimateSnapshotBytes(const Services& services) {
  constexpr uint64_t kCompressionRatio = 4;
  return std::max(MeasureFill(services).bytes * (services.config.value_compression ? kCompressionRatio : 1),
                  services.durability.figures().aof_base_size);
}

}  // namespace

void History::Renew(int64_t offset) {
  second_id = id;
  second_offset = offset + 1;
  id = RandomId();
}

void History::Forget() {
  id = RandomId();
  second_id.assign(40, '0');
  second_offset = -1;
}

Replication::Replication(EventLoop& loop, DiskThread& disk, persistence::FileSystem& files, Services& services,
                         ReplicationStream& stream)
    : loop_(loop),
      disk_(disk),
      files_(files),
      services_(services),
      stream_(stream),
      backlog_file_(
          std::make_unique<BacklogFile>(loop, services.config, [this] { return EstimateSnapshotBytes(services_); })),
      replicas_(std::make_unique<Replicas>(loop, disk, files, services, stream, *backlog_file_)),
      failover_(loop, services.clients, *this) {
  history_.Forget();
  loop.AddBackgroundWork([this] { return primary_ != nullptr && primary_->Work(); });
}

Replication::~Replication() = default;

void Replication::RestartBacklog(int64_t offset) {
  replicas_->OnBacklogRestarted();
  backlog_ = std::make_unique<Backlog>(static_cast<size_t>(services_.config.repl_backlog_size), offset);
}

void Replication::EnsureBacklog() {
  if (backlog_) return;
  RestartBacklog(stream_.offset());
  stream_.AddSink(*this);
}

void Replication::PrepareFullSynchronisation() {
  // Without a backlog, writes may not have moved the offset. In a cluster, a replica with keys must be ahead of what
  // this node would restart with (cluster/copies/restart.h).
  if (!backlog_ && !is_replica()) SkipOffsets(services_.config.has_bus() && services_.keyspace.size() != 0 ? 1 : 0);
  EnsureBacklog();
  has_past_ = true;
}

void Replication::AllFlushed() {
  if (services_.durability.files_left()) return;
  if (primary_ != nullptr) primary_->CancelSaveOfEarlierDataset();
  EarlierDataset::Remove(disk_, files_, services_.config);
}

void Replication::SkipOffsets(int64_t distance) {
  history_.Forget();
  stream_.set_offset(stream_.offset() + distance);
  if (backlog_) RestartBacklog(stream_.offset());
  stream_.BeginAnew();
}

void Replication::ResizeBacklog(size_t bytes) {
  if (!backlog_) return;
  backlog_->Resize(bytes);
  TrimBacklog();
}

void Replication::TrimBacklog() {
  if (backlog_) backlog_->Trim(replicas_->KeepFrom());
}

void Replication::OnStream(std::string_view bytes, int64_t offset) {
  if (!backlog_) return;
  const bool has_grown = backlog_->Append(bytes);
  assert(backlog_->end() == offset);  // or a replica would continue from the wrong byte
  replicas_->Feed();
  if (has_grown) TrimBacklog();
}

void Replication::Follow(const std::string& host, uint16_t port, std::string_view node_id) {
  if (primary_ != nullptr && primary_->host() == host && primary_->port() == port && primary_->node_id() == node_id)
    return;
  if (primary_ != nullptr && !node_id.empty() && primary_->node_id() == node_id) {
    log::Notice("The primary has moved to {}:{}; reconnecting there", host, port);
    return primary_->MoveTo(host, port);
  }
  log::Notice("REPLICAOF {}:{} enabled: the current data is kept until the primary's has arrived", host, port);
  const bool was_primary = primary_ == nullptr;
  primary_.reset();
  if (was_primary) {
    own_keys_.emplace(services_.keyspace, services_.unit);
    log::SetRole('S');
  }
  // The cluster core takes any later time as proof of a synchronisation with the new primary.
  if (was_primary || !services_.is_standalone()) heard_primary_ms_ = 0;
  services_.blocking.WakeForRoleChange(services_.in_cluster());
  services_.migrator.Abandon();
  // Those who follow us stay: should our history change, they learn it when we do.
  EnsureBacklog();
  stream_.set_following(true);
  ResumeRestoredHistory();
  primary_ =
      std::make_unique<PrimaryLink>(loop_, disk_, files_, services_, stream_, *this, host, port, std::string(node_id));
  services_.options.mutable_config().replicaof_host = services_.is_standalone() ? host : "";
  services_.options.mutable_config().replicaof_port = services_.is_standalone() ? port : 0;
  // During FAILOVER the other server is still a replica, and would send the clients back.
  if (!services_.in_cluster() && !failover_.giving_way()) RedirectBlockedClients();
}

void Replication::RedirectBlockedClients() {
  services_.blocked_keys.EndWhere([this](const Session& session, const CommandRow& row, std::string_view) {
    return NeedsPrimary(session, row.flags) ? RedirectToPrimary(*this).text() : std::string();
  });
}

// A restarted primary may learn that it has been replaced before it has written anything. Its successor knows the data
// only by the id from before the restart.
void Replication::ResumeRestoredHistory() {
  const std::optional<int> database = std::exchange(restored_database_, std::nullopt);
  if (!database || stream_.offset() + 1 != history_.second_offset) return;
  history_ = {.id = history_.second_id};
  stream_.set_selected_db(*database);
  stream_.HistoryChanged();
}

void Replication::HurryLink() {
  if (primary_ != nullptr) primary_->Hurry();
}

void Replication::StopFollowing() {
  if (primary_ != nullptr) primary_->Rest();
}

bool Replication::ApplyWaitingCommands() { return primary_ == nullptr || primary_->ApplyWaitingCommands(); }

void Replication::BecomePrimary() {
  if (primary_ == nullptr && stream_.following()) ForgetPast();  // a restarted replica that has not connected yet
  if (primary_ == nullptr) return;
  replicas_->OnPromotion();
  const std::string former_host = primary_->host();
  const uint16_t former_port = primary_->port();
  // A replica of a shard may be promoted before it has reconnected, for example after its own restart.
  const bool shares_history = has_past_ && (primary_->was_online() || !services_.is_standalone());
  primary_.reset();
  own_keys_.reset();
  stream_.set_following(false);
  heard_primary_ms_ = 0;
  log::SetRole('M');
  history_.Renew(stream_.offset());
  stream_.BeginAnew();
  log::Notice(
      "MASTER MODE enabled: primary from now on, at offset {}; new replication id {}, the old one ({}) stays valid up "
      "to here",
      stream_.offset(), history_.id, history_.second_id);
  replicas_->DisconnectAll("this server became a primary");
  if (shares_history) replicas_->AwaitFormerPrimary(former_host, former_port);
  services_.options.mutable_config().replicaof_host.clear();
  alone_since_ms_ = loop_.now().mono_ms();
}

bool Replication::shown_as_replica() const {
  if (is_replica()) return true;
  // Proxies and clients look for the one node that calls itself master.
  return services_.in_group() ? services_.server_state.is_idle_member() : !services_.config.replicaof_host.empty();
}
std::string Replication::primary_host() const {
  return primary_ != nullptr ? primary_->host() : services_.config.replicaof_host;
}
uint16_t Replication::primary_port() const {
  return primary_ != nullptr ? primary_->port() : static_cast<uint16_t>(services_.config.replicaof_port);
}
bool Replication::primary_link_up() const { return primary_ != nullptr && primary_->online(); }
bool Replication::cannot_follow() const { return primary_ != nullptr && primary_->cannot_follow(); }
bool Replication::loading() const { return primary_ != nullptr && primary_->loading(); }
bool Replication::loads_aside() const { return primary_ != nullptr && primary_->loads_aside(); }

void Replication::HeardPrimary() { heard_primary_ms_ = loop_.now().mono_ms(); }

bool Replication::EnoughReplicasToWrite() const {
  const config::Config& config = services_.config;
  const int64_t needed = cluster::ReplicasToWrite(config.min_replicas_to_write, config.min_replicas_max_lag);
  return needed == 0 || replicas_->GoodCount() >= needed;
}

int Replication::ReplicasAcknowledging(int64_t offset) const { return replicas_->CountAcknowledging(offset); }

void Replication::RequestAcknowledgements() {
  if (std::exchange(acknowledgements_wanted_, true)) return;
  loop_.Post([this] {
    acknowledgements_wanted_ = false;
    if (is_replica() || replicas_->empty() || Silent()) return;
    const std::string_view command[] = {"REPLCONF", "GETACK", "*"};
    stream_.FeedControl(command);
  });
}

bool Replication::Silent() const { return services_.clients.paused_for(Clients::PauseReason::kFailover); }

bool Replication::AllReplicasCaughtUp() const { return replicas_->AllAcknowledge(stream_.offset()); }

int64_t Replication::LaggardsSilentSinceMs() const { return replicas_->LaggardsHeardMs(stream_.offset()); }

void Replication::ForgetReplica(Session& session) {
  replicas_->Forget(session);
  TrimBacklog();
  if (replicas_->empty()) alone_since_ms_ = loop_.now().mono_ms();
}

bool Replication::CanContinue(std::string_view id, int64_t offset) const {
  if (!backlog_) return false;
  if (!backlog_->Holds(offset - 1) && !replicas_->IsKept(offset - 1)) return false;
  if (backlog_->SkipGap(offset - 1) != offset - 1) return false;
  return id == history_.id || (id == history_.second_id && offset <= history_.second_offset);
}

int64_t Replication::NearestResumePoint(std::string_view id, int64_t offset, int64_t data_offset) const {
  if (id == history_.second_id && data_offset < history_.second_offset)
    offset = std::min(offset, history_.second_offset);
  return backlog_ ? backlog_->SkipGap(offset - 1) + 1 : offset;
}

void Replication::ForgetPast() {
  replicas_->ForgetAbsent();
  history_.Forget();
  stream_.set_following(is_replica());  // RestoreHistory may have expected a primary
  stream_.HistoryChanged();
}

void Replication::ForsakeHistory() {
  replicas_->DisconnectAll("the dataset is being replaced by a full synchronisation");
  history_.Forget();
  has_past_ = false;
  heard_primary_ms_ = 0;
  stream_.set_offset(0);
  RestartBacklog(0);
}

void Replication::AdoptHistory(std::string_view id, int64_t offset, int db, std::string_view slot_marks) {
  history_.id = id;
  has_past_ = true;
  restored_ = false;
  // It may be gone since. The data's age counts from here, as in Redis: what takes long to load would never be served
  // else.
  HeardPrimary();
  history_.second_id.assign(40, '0');
  history_.second_offset = -1;
  stream_.set_offset(offset);
  stream_.set_selected_db(db);
  RestartBacklog(offset);
  if (history_listener_) history_listener_(true, slot_marks);
}

void Replication::ContinueHistory(std::string_view new_id, int64_t offset) {
  const bool moved = offset != stream_.offset(), renamed = !new_id.empty() && new_id != history_.id;
  if (moved || renamed)
    replicas_->DisconnectAll(renamed ? "the replication id changed" : "the replication offset changed");
  if (moved) {
    assert(offset >= stream_.data_offset());  // no change is applied twice; the link has checked the primary's reply
    stream_.SkipTo(offset);
    backlog_->AppendGapUpTo(offset);
  }
  if (renamed) {
    history_.second_id = history_.id;
    history_.second_offset = offset + 1;
    history_.id = new_id;
  }
  if (moved || renamed) stream_.HistoryChanged();
  // After a crash, state that the stream has changed outside the dataset may be older than the AOF.
  const bool restored = std::exchange(restored_, false);
  if ((renamed || restored) && history_listener_) history_listener_(false, {});
}

void Replication::RestoreBacklog(RecentCommands recent) {
  std::deque<RecentCommands::Run>& runs = recent.runs;
  RestartBacklog(runs.empty() ? stream_.data_offset() : runs.front().offset);
  for (; !runs.empty(); runs.pop_front()) {
    backlog_->AppendGapUpTo(runs.front().offset);
    backlog_->Append(runs.front().bytes);
  }
  backlog_->AppendGapUpTo(stream_.offset());
  TrimBacklog();
}

void Replication::RestoreHistory(Durability::Past past) {
  const int64_t offset = past.offset;
  if (offset < 0) return;
  if (past.replication_id.empty()) {
    // Offsets go on counting, so that they stay comparable with those of a replica that misses this restart.
    return SkipOffsets(offset - stream_.offset());
  }
  if (past.replication_id.size() != 40) return;
  // The stream would go on in a database that is gone.
  if (past.as_replica && past.database >= services_.keyspace.database_count()) return;
  history_.id = past.replication_id;
  has_past_ = restored_ = true;
  // From now on nothing but the primary's bytes may advance a replica's offset.
  if (past.as_replica) stream_.set_following(true);
  EnsureBacklog();
  stream_.set_offset(offset - past.bytes_after_last_change);
  stream_.SkipTo(offset);
  RestoreBacklog(std::move(past.recent));
  if (past.as_replica) {
    stream_.set_selected_db(past.database);
  } else {
    history_.Renew(offset);
    if (!services_.is_standalone() && !is_replica()) restored_database_ = past.database;
    alone_since_ms_ = loop_.now().mono_ms();
    replicas_->AwaitFormerReplicas();
  }
  for (const auto& [db, key] : past.dropped) {
    const std::string_view command[] = {"DEL", key};
    stream_.Feed(db, command);
  }
}

size_t Replication::unread_bytes() const {
  return backlog_ ? backlog_->memory_for_readers() + replicas_->command_start_bytes() : 0;
}

Replication::Figures Replication::figures() const {
  using State = Session::ReplicaSide::State;
  const Now& now = loop_.now();
  Figures f;
  for (const Session* session : replicas_->all()) {
    const Session::ReplicaSide& side = *session->replica;
    if (side.is_follower) continue;
    // As in Redis, a diskless snapshot counts as being saved for as long as it is sent.
    const bool awaits_snapshot = side.state == State::kWaiting || (side.state == State::kReceiving && !side.image);
    f.replicas.push_back({.ip = Replicas::AddressOf(*session),
                          .port = side.port,
                          .state = side.state == State::kOnline ? "online"
                                   : awaits_snapshot            ? "wait_bgsave"
                                                                : "send_bulk",
                          .acknowledged_offset = side.acknowledged,
                          .lag_s = (now.mono_ms() - Replicas::HeardMs(*session)) / 1000,
                          .failing_percent = side.failing_percent});
  }
  static constexpr std::string_view kFailoverStates[] = {"no-failover", "waiting-for-sync", "failover-in-progress"};
  f.failover_state = kFailoverStates[static_cast<int>(failover_.state())];
  f.replication_id = history_.id;
  f.second_replication_id = history_.second_id;
  f.second_offset = history_.second_offset;
  f.backlog_active = backlog_ != nullptr;
  f.backlog_size = static_cast<uint64_t>(services_.config.repl_backlog_size);
  if (backlog_) {
    f.backlog_length = backlog_->size();
    f.held_for_replicas = backlog_->held_for_readers();
    f.backlog_first_offset = backlog_->first() + 1;
  }
  f.backlog_file_bytes = backlog_file_->bytes();
  f.absent_replicas = replicas_->absent_count();
  f.read_offset = stream_.offset();
  if (primary_ != nullptr) {
    f.read_offset += static_cast<int64_t>(primary_->unapplied_bytes());
    f.sync_in_progress = primary_->state() == PrimaryLink::State::kReceiving || primary_->loading();
    const ReceivedRdb* image = primary_->image();
    f.sync_total_bytes =
        image != nullptr && image->total_bytes() != 0 ? static_cast<int64_t>(image->total_bytes()) : -1;
    f.sync_read_bytes = image != nullptr ? static_cast<int64_t>(image->bytes()) : 0;
    f.sync_last_io_ms = primary_->heard_ms();
    if (const RdbLoader* loader = primary_->loader(); loader != nullptr) {
      f.loading_start_s = loader->start_s();
      f.loading_loaded_bytes = loader->bytes_loaded();
      f.loading_saved_memory = loader->rdb().saved_memory;
    }
    // Sentinel does not promote a replica whose link has been down for long. As in Redis, that must not apply to one
    // that has restarted with its data. Unlike in Redis, it does apply to an empty one.
    bool has_keys = false;
    for (int db = 0; db < services_.keyspace.database_count(); ++db) has_keys |= services_.keyspace.db(db).size() != 0;
    if (!primary_->online() && (primary_->was_online() || !has_keys)) f.link_down_since_ms = primary_->down_since_ms();
  }
  return f;
}

void Replication::PingReplicas() {
  const int64_t now_ms = loop_.now().mono_ms();
  if (primary_ != nullptr || replicas_->empty() || Silent()) return;
  const std::string text = replicas_->TextOfPing();
  const bool has_news = replicas_->TakeHasChangedReplicas() && !text.empty();
  if (!has_news && now_ms - last_ping_ms_ < services_.config.repl_ping_replica_period * 1000) return;
  last_ping_ms_ = now_ms;
  const std::string_view command[] = {"PING", text};
  stream_.FeedControl(std::span(command).first(text.empty() ? 1 : 2));
}

void Replication::Cron() {
  const int64_t now_ms = loop_.now().mono_ms();
  const config::Config& config = services_.config;
  replicas_->Cron();
  if (primary_ != nullptr) primary_->Cron();
  if (own_keys_) own_keys_->ExpireStep();
  failover_.Cron();
  deployment_.Cron();
  if (replicas_->empty()) last_ping_ms_ = now_ms;
  PingReplicas();
  if (primary_ == nullptr && backlog_ && replicas_->empty() && config.repl_backlog_ttl > 0 &&
      now_ms - alone_since_ms_ > config.repl_backlog_ttl * 1000 && alone_since_ms_ != 0) {
    // Without a backlog the stream has a hole for anyone who would come back: it must not be continued.
    stream_.RemoveSink(*this);
    replicas_->ForgetAbsent();
    backlog_.reset();
    history_.Forget();
    has_past_ = false;
    stream_.HistoryChanged();
    log::Notice("No replicas for {} seconds: the replication backlog is freed", config.repl_backlog_ttl);
  }
}

}  // namespace tessera
