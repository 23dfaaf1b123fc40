#include "server/replication/replicas.h"

#include <fmt/format.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cassert>

#include "server/base/random.h"
#include "server/clients/client_buffers.h"
#include "server/clients/clients.h"
#include "server/config/config.h"
#include "server/durability/background_save.h"
#include "server/durability/durability.h"
#include "server/durability/rdb_options.h"
#include "server/execution/reply_barrier.h"
#include "server/execution/server_state.h"
#include "server/net/event_loop.h"
#include "server/records/activity_log.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/replication/absent_replicas.h"
#include "server/replication/backlog_file.h"
#include "server/replication/capabilities.h"
#include "server/replication/database_counts.h"
#include "server/replication/replication.h"
#include "server/replication/stream_filter.h"
#include "server/values/back_lengths.h"

namespace tessera {

using persistence::FieldExpiryWords;
namespace {

using State = Session::ReplicaSide::State;

UnknownWords WordsUnknownTo(const Session::ReplicaSide& side) {
  const bool knows_producers = side.features.Knows(store::kStreamProducers);
  return {.producers = !knows_producers,
          .slot_migrations = !knows_producers && !side.is_valkey_9,
          .slot_marks = !side.knows_slot_marks && !side.is_valkey_9,
          .imports_with_keys = !knows_producers,
          .search = !side.features.Knows({.capability = kSearchCapability, .optional = true})};
}

constexpr int64_t kRefillMs = 5, kRefusalLogEveryMs = 60'000;
constexpr size_t kImageChunk = 256 << 10;

bool IsReadyForSnapshot(const Session::ReplicaSide& side) {
  return side.state == State::kWaiting && !side.awaits_first_probe();
}

std::optional<persistence::BackLengths> BackLengthsFor(const Session::ReplicaSide& side) {
  if (side.only_image) return std::nullopt;                         // any server may load a backup
  if (side.is_tessera()) return persistence::BackLengths::kPadded;  // although it announces a version of Valkey
  return side.back_lengths;
}

// What an image holds. One serves all who want the same.
struct Contents {
  explicit Contents(const Session::ReplicaSide& side)
      : keys(side.wants_keys),
        functions(side.wants_functions),
        producers(side.only_image || side.features.Knows(store::kStreamProducers)),
        field_expiry(side.is_valkey_9 ? FieldExpiryWords::kValkey : FieldExpiryWords::kRedis),
        back_lengths(BackLengthsFor(side)) {}
  bool operator==(const Contents&) const = default;

  bool keys, functions, producers;
  FieldExpiryWords field_expiry;
  std::optional<persistence::BackLengths> back_lengths;
};

std::string NameInBudget(const Session& session) {
  return fmt::format("replica {}:{} (client {})", Replicas::AddressOf(session), session.replica->port, session.id);
}

}  // namespace

// One image under way to one or several replicas.
class Replicas::Snapshot {
 public:
  Snapshot(Replicas& owner, std::vector<Session*> targets, bool diskless) : owner_(owner) {
    for (Session* session : targets) targets_.push_back(session->id);
    Services& services = owner.services_;
    SnapshotOptions options = RdbOptions(services.config, services.keyspace, services.server_state, owner.stream_,
                                         owner.loop_.now().unix_s());
    const Contents contents(*targets.front()->replica);
    options.rdb.field_expiry = contents.field_expiry;
    options.rdb.producers = contents.producers;
    options.rdb.back_lengths = contents.back_lengths.value_or(options.rdb.back_lengths);
    options.functions = contents.functions;
    if (!contents.keys) options.slot_filter = [](uint16_t) { return false; };
    options.info.replication_id = services.replication.replication_id();
    services.durability.PrepareSend(options);
    for (Session* session : targets) {
      session->replica->state = State::kReceiving;
      session->receives_rdb = true;
      session->replica->features.OnSnapshot(services.keyspace);
      session->replica->acknowledged = session->replica->fsynced = 0;
      session->replica->image_taken_ms = owner.loop_.now().mono_ms();
      if (!session->replica->only_image) session->replica->fed = services.replication.offset();
      if (session->replica->old_protocol) continue;
      session->out.Append(
          fmt::format("+FULLRESYNC {} {}\r\n", services.replication.replication_id(), services.replication.offset()));
      session->link->OutputPending();
    }
    // The stream behind the image selects its database afresh; if it is not ours, the image says in which it goes on.
    owner.stream_.BeginAnew();
    if (diskless) {
      end_mark_ = RandomId();
      for (Session* session : targets) AppendImage(*session, fmt::format("$EOF:{}\r\n", end_mark_));
      job_ = std::make_unique<SnapshotJob>(&owner.loop_, services.keyspace, options, [this](std::string_view chunk) {
        job_->Consumed(chunk.size());
        ForEachTarget([&](Session& session) { AppendImage(session, chunk); });
      });
    } else {
      path_ = fmt::format("temp-sync-{}-{}.rdb", getpid(), owner.loop_.now().mono_us);
      save_ = BackgroundSave::ToNewFile(owner.disk_, owner.files_, path_, services.keyspace, options,
                                        [this](const persistence::Status& status) {
                                          saved_ = true;
                                          if (!status.ok()) error_ = status.text();
                                        });
    }
  }
  ~Snapshot() {
    save_.reset();
    if (!path_.empty()) owner_.disk_.Run([&files = owner_.files_, path = path_] { (void)files.Remove(path).ok(); }, {});
  }

  // A slice of work; true while more can be done at once.
  bool Step() {
    if (save_ != nullptr) return !saved_ && save_->Step();
    if (job_ == nullptr || job_->complete()) return false;
    bool room = true, anyone = false;
    ForEachTarget([&](Session& session) {
      anyone = true;
      room &= session.out.size() < kUnsentMax;
    });
    if (!anyone) {
      error_ = "all receiving replicas have disconnected";
      return false;
    }
    if (!room) return false;
    const bool more = job_->Step();
    if (job_->complete()) {
      if (auto status = job_->status(); !status.ok()) {
        error_ = status.text();
        return false;
      }
      ForEachTarget([&](Session& session) { AppendImage(session, end_mark_); });
    }
    ForEachTarget([](Session& session) { session.link->OutputPending(); });
    return more;
  }

  bool done() const { return !error_.empty() || saved_ || (job_ != nullptr && job_->complete()); }
  SnapshotProgress progress() const {
    const int64_t seconds = (owner_.loop_.now().mono_ms() - started_ms_) / 1000;
    if (save_ != nullptr) return {seconds, save_->keys_done(), save_->keys_total()};
    return {seconds, job_->keys_done(), job_->keys_total()};
  }
  bool diskless() const { return job_ != nullptr; }
  size_t receivers() {
    size_t count = 0;
    ForEachTarget([&count](Session&) { ++count; });
    return count;
  }
  void ListBufferHolders(BufferHolders& holders) {
    if (save_ != nullptr) return holders.push_back(save_->AsBufferHolder("the snapshot for the replicas"));
    // The slowest receiver holds the snapshot up.
    const Session* slowest = nullptr;
    ForEachTarget([&](const Session& session) {
      if (slowest == nullptr || session.out.size() > slowest->out.size()) slowest = &session;
    });
    if (slowest == nullptr) return;
    holders.push_back(job_->AsBufferHolder("the snapshot for " + NameInBudget(*slowest),
                                           CloserOf(owner_.services_.clients, *slowest), slowest->out.size()));
  }
  const std::string& error() const { return error_; }
  const std::string& path() const { return path_; }
  void ForEachTarget(const std::function<void(Session&)>& visit) {
    for (uint64_t id : targets_)
      if (Session* session = owner_.services_.clients.Find(id); session != nullptr && session->replica) visit(*session);
  }

 private:
  Replicas& owner_;
  const int64_t started_ms_ = owner_.loop_.now().mono_ms();
  std::vector<uint64_t> targets_;
  std::string end_mark_, path_, error_;
  std::unique_ptr<SnapshotJob> job_;
  std::unique_ptr<BackgroundSave> save_;
  bool saved_ = false;
};

Replicas::Replicas(EventLoop& loop, DiskThread& disk, persistence::FileSystem& files, Services& services,
                   ReplicationStream& stream, BacklogFile& backlog_file)
    : loop_(loop),
      disk_(disk),
      files_(files),
      services_(services),
      stream_(stream),
      backlog_file_(backlog_file),
      absent_(std::make_unique<AbsentReplicas>()),
      features_(services.keyspace) {
  loop.AddBackgroundWork([this, refill = std::shared_ptr<EventLoop::Timer>()]() mutable {
    const bool more = Work();
    if (services_.replication.backlog() != nullptr) SpillBacklog();
    // If a socket takes a full output buffer at once, no event wakes the loop to fill it again.
    for (const Session* session : replicas_)
      if (session->out.size() >= kUnsentMax) refill = loop_.After(kRefillMs, [] {});
    return more;
  });
}

Replicas::~Replicas() = default;

std::optional<Replicas::SnapshotProgress> Replicas::snapshot_progress() const {
  if (snapshot_ == nullptr || snapshot_->done()) return std::nullopt;
  return snapshot_->progress();
}

std::string Replicas::PeerIpOf(const Session& session) {
  const std::string ip = session.peer.substr(0, session.peer.rfind(':'));
  return ip.starts_with('[') ? ip.substr(1, ip.size() - 2) : ip;
}

std::string Replicas::EndpointOf(const Session& session) {
  return fmt::format("{}:{}", AddressOf(session), session.replica->port);
}

std::string Replicas::AddressOf(const Session& session) {
  if (session.replica && !session.replica->address.empty()) return session.replica->address;
  return PeerIpOf(session);
}

int64_t Replicas::HeardMs(const Session& session) {
  return std::max(session.replica->acknowledged_ms, session.last_interaction_us / 1000);
}

// With this error code Redis tries again later, and not in the old protocol.
std::string Replicas::RefusalOf(const Session& session) {
  if (session.replica && session.replica->only_image) return {};
  const store::Feature* missing =
      features_.MissingForSnapshot(session.replica ? session.replica->features : ReplicaFeatures());
  if (missing == nullptr) return {};
  if (const int64_t now_ms = loop_.now().mono_ms(); now_ms >= next_refusal_log_ms_) {
    next_refusal_log_ms_ = now_ms + kRefusalLogEveryMs;
    log::Warning("Refusing the replica at {}: the dataset has {}, which it does not support: use {}", session.peer,
                 missing->name, missing->servers);
  }
  return fmt::format("NOMASTERLINK the dataset has {}, which this replica does not support: use {}", missing->name,
                     missing->servers);
}

void Replicas::Synchronise(Session& session, std::string_view id, int64_t requested,
                           std::optional<int64_t> data_offset) {
  Replication& replication = services_.replication;
  const int64_t offset = data_offset ? replication.NearestResumePoint(id, requested, *data_offset) : requested;
  replication.OnReplicaAccepted();
  if (!session.replica) session.replica = std::make_shared<Session::ReplicaSide>();
  Session::ReplicaSide& side = *session.replica;
  session.kind = SessionKind::kReplica;
  session.out.CountIn(loop_.link_bytes());
  side.acknowledged_ms = loop_.now().mono_ms();
  if (std::find(replicas_.begin(), replicas_.end(), &session) == replicas_.end()) replicas_.push_back(&session);
  side.old_protocol = id.empty();
  NoteReplicaIfAble(session);
  if (services_.config.repl_disable_tcp_nodelay && !session.unix_socket) {
    const int off = 0;
    setsockopt(session.link->figures().fd, IPPROTO_TCP, TCP_NODELAY, &off, sizeof off);
  }
  log::Notice("Replica {}:{} asks for synchronization", AddressOf(session), side.port);
  CompareDatabases(fmt::format("Replica {}:{}", AddressOf(session), side.port), side.databases,
                   services_.keyspace.database_count());
  features_.Update(stream_.offset());
  const bool understands_all = features_.MissingAfter(offset - 1, side.features) == nullptr;
  if (!id.empty() && id != "?" && understands_all && replication.CanContinue(id, offset)) {
    // An older replica must not be told our id: it would not understand the word behind CONTINUE.
    const std::string_view own_id = replication.replication_id();
    session.out.Append(offset != requested       ? fmt::format("+CONTINUE {} {}\r\n", own_id, offset)
                       : side.understands_psync2 ? fmt::format("+CONTINUE {}\r\n", own_id)
                                                 : std::string("+CONTINUE\r\n"));
    side.fed = offset - 1;
    assert(side.fed <= replication.backlog()->end());  // CanContinue has checked the replica's offset
    log::Notice(
        "Partial resynchronization request from {}:{} accepted. Sending {} bytes of backlog starting from offset {}.",
        AddressOf(session), side.port, replication.offset() - side.fed, offset);
    BecomeOnline(session);
    NoteReturn(session, offset - 1);
    if (side.knows_slot_marks) stream_.BeginAnew();  // it may have run Redis before, and so lack the marks
    ++services_.stats.sync_partial_ok;
    if (!side.is_follower)
      services_.activity.AddRepetition(RepeatedEvent::kPartialSync, fmt::format("{}:{}", AddressOf(session), side.port));
    return;
  }
  if (!id.empty() && id != "?") {
    ++services_.stats.sync_partial_err;
    log::Notice(
        "Partial resynchronization not accepted: replica {}:{} cannot continue from {}:{}; this server's replication "
        "ID is {}",
        AddressOf(session), side.port, id, requested, replication.replication_id());
  }
  ++services_.stats.sync_full;
  NoteReturn(session, offset - 1);
  replication.PrepareFullSynchronisation();
  side.state = State::kWaiting;
  side.waiting_since_ms = loop_.now().mono_ms();
  services_.activity.AddEvent(side.only_image    ? "Took a snapshot for a backup"
                              : side.is_follower ? "Took a snapshot for a copy or a continuous backup"
                                                 : "Took a snapshot for a replica");
  if (!side.only_image && !side.is_follower && side.port != 0)
    services_.activity.AddRepetition(RepeatedEvent::kFullSync, fmt::format("{}:{}", AddressOf(session), side.port));
  log::Notice("Full resync requested by replica {}:{}", AddressOf(session), side.port);
  const bool has_unknown_version = side.features.is_server() && !side.back_lengths;
  if (has_unknown_version && !side.was_probed && side.probe == nullptr) Probe(session);
  loop_.Post([this] { StartSnapshotIfDue(); });
}

void Replicas::StartSnapshot() {
  const config::Config& config = services_.config;
  std::vector<Session*> waiting;
  bool all_understand_eof = true;
  const auto all = replicas_;
  for (Session* session : all) {
    if (!IsReadyForSnapshot(*session->replica)) continue;
    // The dataset may have changed since its request.
    if (const std::string refusal = RefusalOf(*session); !refusal.empty()) {
      session->link->CloseNow(refusal);
      continue;
    }
    // The others have theirs next.
    if (!waiting.empty() && Contents(*session->replica) != Contents(*waiting.front()->replica)) continue;
    waiting.push_back(session);
    if (session->replica->features.is_server() && !session->replica->back_lengths)
      log::Notice("Cannot learn the version of replica {}, so short-back-lengths applies to its snapshot",
                  EndpointOf(*session));
    all_understand_eof &= session->replica->understands_eof;
  }
  // What is being loaded is nobody's picture of anything.
  if (waiting.empty() || services_.replication.loading()) return;
  // The stream behind the snapshot comes from the backlog.
  assert(snapshot_ == nullptr && services_.replication.backlog() != nullptr);
  assert(services_.replication.backlog()->end() == stream_.offset());
  const bool diskless = config.repl_diskless_sync && all_understand_eof;
  log::Notice("Starting BGSAVE for SYNC with target: {} ({} of them, from offset {})",
              diskless ? "replicas sockets" : "disk, then replicas", waiting.size(), stream_.offset());
  snapshot_ = std::make_unique<Snapshot>(*this, waiting, diskless);
}

bool Replicas::Work() {
  if (replicas_.empty() && snapshot_ == nullptr) return false;
  const auto all = replicas_;
  for (Session* session : all) {
    if (session->replica->image != nullptr) SendImage(*session);
    SendStream(*session);
  }
  if (snapshot_ == nullptr) return false;
  const bool more = snapshot_->Step();
  if (!snapshot_->done()) return more;
  const auto finished = std::move(snapshot_);
  if (!finished->error().empty()) {
    log::Warning("Full synchronisation failed: {}. The replicas are disconnected and will retry.", finished->error());
    finished->ForEachTarget([](Session& session) { session.link->CloseNow("synchronisation failed"); });
    return false;
  }
  finished->ForEachTarget([&](Session& session) {
    Session::ReplicaSide& side = *session.replica;
    if (side.only_image && finished->diskless()) return session.link->CloseAfterReply();
    if (finished->diskless()) {
      side.state = State::kAwaitingAck;
      session.receives_rdb = false;
      if (side.old_protocol) BecomeOnline(session);
      return;
    }
    auto image = files_.Open(finished->path(), persistence::OpenMode::kRead);
    auto size = files_.FileSize(finished->path());
    if (!image.ok() || !size.ok()) return session.link->CloseNow("cannot read the RDB file");
    side.image = std::move(*image);
    side.image_bytes = *size;
    side.image_sent = 0;
    AppendImage(session, fmt::format("${}\r\n", *size));
    session.link->OutputPending();
  });
  return more;
}

void Replicas::SendImage(Session& session) {
  Session::ReplicaSide& side = *session.replica;
  std::string chunk;
  while (session.out.size() < kUnsentMax && side.image_sent < side.image_bytes) {
    chunk.resize(kImageChunk);
    auto read = side.image->ReadAt(side.image_sent, chunk);
    if (!read.ok() || *read == 0) {
      log::Warning("Cannot read the RDB file for a replica; it is disconnected and will retry");
      side.image.reset();
      return session.link->CloseNow("cannot read the RDB file");
    }
    AppendImage(session, std::string_view(chunk).substr(0, *read));
    side.image_sent += *read;
  }
  session.link->OutputPending();
  if (side.image_sent < side.image_bytes) return;
  // The file is deleted already, so closing it frees its blocks.
  disk_.Run([file = std::shared_ptr<persistence::File>(std::move(side.image))] {}, {});
  // Whoever wanted the image alone closes the connection when it has it.
  if (side.only_image) return session.link->CloseAfterReply();
  BecomeOnline(session);
}

void Replicas::BecomeOnline(Session& session) {
  Session::ReplicaSide& side = *session.replica;
  side.state = State::kOnline;
  has_changed_replicas_ = true;
  session.receives_rdb = false;
  side.unknown = WordsUnknownTo(side);
  side.acks_promptly = side.features.Knows({.capability = kPromptAcksCapability, .optional = true});
  // Outside a cluster this node writes no slot marks, and a Tessera replica accepts whatever this node has accepted.
  if (!services_.config.cluster_enabled && !side.unknown.search) side.unknown.slot_marks = false;
  side.acknowledged_ms = loop_.now().mono_ms();
  SendStream(session);
  log::Notice("Synchronization with replica {}:{} succeeded", AddressOf(session), side.port);
}

void Replicas::Acknowledge(Session& session, int64_t offset, int64_t fsynced) {
  if (!session.replica) return;
  Session::ReplicaSide& side = *session.replica;
  side.acknowledged_ms = loop_.now().mono_ms();
  side.acknowledged = std::max(side.acknowledged, offset);
  side.fsynced = std::max(side.fsynced, fsynced);
  if (side.state == State::kAwaitingAck) BecomeOnline(session);
  services_.barrier.CheckWaiters();
}

void Replicas::Forget(Session& session) {
  const bool was_listed = std::erase(replicas_, &session) != 0;
  if (was_listed) NoteDeparture(session);
  if (session.replica) session.replica->probe.reset();
  if (!was_listed) return;
  Await(session);
  if (session.replica->only_image || session.replica->is_follower)
    log::Notice("The backup or copy at {} has disconnected", session.peer);
  else
    log::Notice("Connection with replica {}:{} lost", AddressOf(session), session.replica->port);
}

void Replicas::DisconnectAll(std::string_view reason) {
  if (replicas_.empty()) return;
  log::Notice("Disconnecting {} replica(s), they will reconnect: {}", replicas_.size(), reason);
  snapshot_.reset();
  const auto all = replicas_;
  // A replica may have sent the very command that ends it.
  for (Session* session : all) session->executing ? session->link->CloseAfterReply() : session->link->CloseNow(reason);
}

void Replicas::AppendImage(Session& session, std::string_view bytes) {
  session.out.Append(bytes);
  session.replica->image_end = session.network_out + session.out.size();
}

void Replicas::ListBufferHolders(BufferHolders& holders) {
  // A replica that loads its snapshot reads nothing, but sends a line feed every second.
  constexpr int64_t kHeartbeatMs = 1500;
  if (snapshot_ != nullptr) snapshot_->ListBufferHolders(holders);
  ListAbsent(holders);
  for (const Session* session : replicas_) {
    const Session::ReplicaSide& side = *session->replica;
    const bool is_receiving = side.state == State::kReceiving;
    const bool is_silent = loop_.now().mono_ms() - std::max(HeardMs(*session), side.image_taken_ms) > kHeartbeatMs;
    // A snapshot always keeps the output filled, and reports only what is beyond that.
    const size_t output =
        is_receiving ? std::min(session->out.size(), is_silent ? kUnsentMax : 0) : session->out.size();
    const size_t bytes = output + side.command_start.size() + MemoryBeyondBacklog(side.fed);
    if (bytes == 0) continue;
    holders.push_back({.kind = BufferHolder::Kind::kReplica,
                       .name = NameInBudget(*session),
                       .bytes = bytes,
                       .progress = is_receiving ? 0 : session->network_out,  // its stream waits behind the snapshot
                       .may_be_stuck = is_silent,
                       .has_own_limit = HasExplicitOutputLimit(services_.config, config::kClientReplica),
                       .drop = [this, id = session->id] { Drop(id); }});
  }
}

void Replicas::CronOf(Session& session) {
  const config::Config& config = services_.config;
  const int64_t now_ms = loop_.now().mono_ms();
  Session::ReplicaSide& side = *session.replica;
  auto give_up = [&](const std::string& why, std::string_view known_as = "Disconnecting replica") {
    log::Warning("{} {}:{}: {}", known_as, AddressOf(session), side.port, why);
    session.link->CloseNow(why);
  };
  if (side.next_probe_ms != 0 && now_ms >= side.next_probe_ms) Probe(session);
  // A line feed tells a replica that waits for its image that we are alive.
  if (side.state == State::kWaiting || (side.state == State::kReceiving && side.image_end == 0)) {
    if (now_ms - side.acknowledged_ms < 1000) return;
    side.acknowledged_ms = now_ms;
    session.out.Append("\n");
    session.link->OutputPending();
    return;
  }
  if (const store::Feature* missing = features_.MissingAfter(side.fed, side.features);
      side.state == State::kOnline && missing != nullptr) {
    if (side.features.MayLoad(*missing))
      return give_up(
          fmt::format("the dataset now has {}; a full sync will show whether it supports them", missing->name));
    return give_up(
        fmt::format("the dataset now has {}, which it does not support: use {}", missing->name, missing->servers));
  }
  // A replica says nothing before it has the whole image; that it takes some shows that it lives.
  const uint64_t taken = std::min(session.network_out, side.image_end);
  const bool has_image = side.state != State::kReceiving && taken == side.image_end;
  if (side.image_taken != taken || (side.state == State::kReceiving && session.out.empty())) {
    side.image_taken = taken;
    side.image_taken_ms = now_ms;
  }
  if (!has_image) {
    // In the midst of an image nobody can be told that we live: who holds it up must go before the others lose
    // patience.
    const bool shared = snapshot_ != nullptr && snapshot_->diskless() && snapshot_->receivers() > 1;
    const int64_t patience_ms = config.repl_timeout * (shared ? 500 : 1000);
    if (now_ms - side.image_taken_ms > patience_ms)
      give_up(fmt::format("it has not read any of its RDB for more than {} ms", patience_ms),
              "Disconnecting timedout replica (full sync):");
  } else if (!side.old_protocol &&
             now_ms - std::max(HeardMs(session), side.image_taken_ms) > config.repl_timeout * 1000) {
    give_up(fmt::format("no response for more than {} seconds", config.repl_timeout),
            "Disconnecting timedout replica (streaming sync):");
  }
}

void Replicas::Cron() {
  services_.barrier.CheckWaiters();  // some have left
  const auto all = replicas_;
  for (Session* session : all) CronOf(*session);
  if (!services_.replication.is_replica()) ForgetReplicasWithoutExpiry();
  SaveReplicasWithoutExpiry();
  if (services_.replication.backlog() != nullptr) {
    backlog_file_.Cron();
    if (backlog_file_.must_be_freed()) GiveUpBacklogFile();
    LimitAbsent();
  }
  StartSnapshotIfDue();
}

// Only a cluster or a group knows that a replica is the only one.
bool Replicas::MayMoreReplicasCome() const {
  const config::Config& config = services_.config;
  if (config.repl_diskless_sync_max_replicas > 1) return true;
  if (config.cluster_shards != 0 && config.cluster_replicas_per_shard > 1) return true;
  return services_.server_state.listed_replicas() != 1;
}

void Replicas::StartSnapshotIfDue() {
  const config::Config& config = services_.config;
  const int64_t now_ms = loop_.now().mono_ms();
  int64_t longest_wait_ms = -1;
  int waiting = 0;
  bool all_understand_eof = true, has_backup = false;
  for (const Session* session : replicas_) {
    if (!IsReadyForSnapshot(*session->replica)) continue;
    ++waiting;
    has_backup |= session->replica->only_image || session->replica->is_follower;
    longest_wait_ms = std::max(longest_wait_ms, now_ms - session->replica->waiting_since_ms);
    all_understand_eof &= session->replica->understands_eof;
  }
  if (waiting == 0 || snapshot_ != nullptr) return;
  // Diskless: a little patience lets several replicas share one snapshot, unless this process is about to end. Who
  // cannot take such a one is not kept waiting.
  // A backup starts at once, so that the shards of a cluster take their snapshots at nearly the same moment.
  // The plan of a declared shape waits for the replicas of a new shard, whose snapshot costs nothing.
  const bool is_new_shard = config.cluster_shards != 0 && services_.keyspace.size() == 0;
  const bool delay = config.repl_diskless_sync && all_understand_eof && !has_backup && !is_new_shard &&
                     MayMoreReplicasCome() && !services_.server_state.is_shutting_down() &&
                     longest_wait_ms < config.repl_diskless_sync_delay * 1000 &&
                     (config.repl_diskless_sync_max_replicas == 0 || waiting < config.repl_diskless_sync_max_replicas);
  if (!delay) StartSnapshot();
}

int64_t Replicas::GoodCount() const {
  const int64_t now_ms = loop_.now().mono_ms();
  return std::count_if(replicas_.begin(), replicas_.end(), [&](const Session* session) {
    return session->replica->is_online_replica() && !IsFarBehind(*session) &&
           (now_ms - HeardMs(*session)) / 1000 <= services_.config.min_replicas_max_lag;
  });
}

int Replicas::CountAcknowledging(int64_t offset) const {
  return static_cast<int>(std::count_if(replicas_.begin(), replicas_.end(), [&](const Session* session) {
    return session->replica->is_online_replica() && session->replica->acknowledged >= offset;
  }));
}

int Replicas::CountSynced(int64_t offset) const {
  return static_cast<int>(std::count_if(replicas_.begin(), replicas_.end(), [&](const Session* session) {
    return session->replica->is_online_replica() && session->replica->fsynced >= offset;
  }));
}

bool Replicas::Acknowledges(const Session& session, int64_t offset) {
  const Session::ReplicaSide& side = *session.replica;
  return side.only_image || side.is_follower || side.old_protocol ||
         (side.state == State::kOnline && side.acknowledged >= offset);
}

bool Replicas::AllAcknowledge(int64_t offset) const {
  return std::ranges::all_of(replicas_, [&](const Session* session) { return Acknowledges(*session, offset); });
}

int64_t Replicas::LaggardsHeardMs(int64_t offset) const {
  int64_t heard_ms = 0;
  for (const Session* session : replicas_)
    if (!Acknowledges(*session, offset))
      heard_ms = std::max({heard_ms, HeardMs(*session), session->replica->image_taken_ms});
  return heard_ms;
}

}  // namespace tessera
