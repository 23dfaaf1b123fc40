#include "server/cluster/migration/slot_exports.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "cluster/saving/held_effects.h"
#include "protocol/args.h"
#include "protocol/request_writer.h"
#include "protocol/resp_parser.h"
#include "server/base/random.h"
#include "server/clients/client_buffers.h"
#include "server/clients/clients.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/migration/migration_checksum.h"
#include "server/cluster/migration/migration_pushes.h"
#include "server/cluster/migration/pending_changes.h"
#include "server/cluster/migration/slot_imports.h"
#include "server/cluster/peer_request.h"
#include "server/cluster/transactions/transaction_shell.h"
#include "server/config/config.h"
#include "server/durability/snapshot_job.h"
#include "server/execution/buffer_budget.h"
#include "server/net/event_loop.h"
#include "server/net/peer_client.h"
#include "server/records/log.h"
#include "server/replication/copy/target_state.h"
#include "server/replication/migrator.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

using protocol::EqualsIgnoreCase;
using State = SlotMigration::State;

constexpr size_t kExportUnsentMax = 4 << 20;
// In a small container, 4 MB more could get a migration dropped although its writers already wait.
constexpr size_t kExportUnsentMaxInDanger = 256 << 10;
constexpr int kExportBurstBytes = 64 << 10;
// Each is a snapshot, and its end a save of every node's configuration.
constexpr int kExportsAtOnce = 4;
constexpr int64_t kExportAckEveryMs = 1000;
constexpr int kNoDatabase = -1;

}  // namespace

struct SlotExports::Job {
  explicit Job(std::shared_ptr<SlotMigration> entry) : record(std::move(entry)) {}

  std::shared_ptr<SlotMigration> record;
  std::unique_ptr<PeerConnection> link;
  // In place of it, to a target that called by itself: its sessions.
  uint64_t session_id = 0, snapshot_session_id = 0;
  std::unique_ptr<SnapshotJob> snapshot;
  std::string input;
  protocol::RequestParser parser;
  PendingChanges changes;  // since the snapshot, not handed to the link yet
  int db = kNoDatabase;    // selected by `changes`
  uint64_t sent_bytes = 0;
  bool in_transaction = false, multi_sent = false;
  bool pause_wanted = false, grant_wanted = false;
  bool to_tessera = false;
  MigrationChecksum checksum;
  bool to_new_shard = false;  // of a declared shape, which has copied this node's functions there
  int64_t heard_ms = 0, next_ack_ms = 0, pause_began_ms = 0;  // monotonic

  bool ended() const { return record->ended(); }
  bool started() const { return link != nullptr || session_id != 0; }
};

SlotExports::SlotExports(EventLoop& loop, Services& services, ReplicationStream& stream, SlotMigrationLog& log)
    : loop_(loop), services_(services), stream_(stream), log_(log) {
  loop.AddBackgroundWork([this] { return !jobs_.empty() && Work(); });
}

SlotExports::~SlotExports() { stream_.SetListener(nullptr); }

SlotExports::Job& SlotExports::Add(SlotMigration record) {
  record.operation = SlotMigration::Operation::kExport;
  record.source = services_.cluster->core().self();
  record.created_ms = record.updated_ms = record.heard_ms = loop_.now().unix_ms;
  Job& job = *jobs_.emplace_back(std::make_unique<Job>(log_.Add(std::move(record))));
  job.heard_ms = loop_.now().mono_ms();
  log::Notice("Slot migration {}: sending slots {} to {}", job.record->id, RangesText(job.record->slots, " "),
              job.record->target.view());
  return job;
}

void SlotExports::Begin(const cluster::SlotSet& slots, const cluster::NodeView& target, std::string_view requester) {
  const bool is_id =
      cluster::NodeId::IsValid(requester) &&
      std::ranges::none_of(log_.entries(), [requester](const auto& known) { return known->id == requester; });
  Add({.id = is_id ? std::string(requester) : RandomId(), .slots = slots, .target = target.id});
  StartNext();
}

void SlotExports::StartNext() {
  auto started = std::ranges::count_if(jobs_, [](const auto& job) { return !job->ended() && job->started(); });
  for (const auto& job : jobs_) {
    if (job->ended() || job->started()) continue;
    if (started++ >= kExportsAtOnce) return;
    job->heard_ms = loop_.now().mono_ms();
    const cluster::NodeView* target = services_.cluster->core().Find(job->record->target.view());
    target != nullptr ? Connect(*job, *target) : End(*job, State::kFailed, "The target is no longer a known node");
  }
}

void SlotExports::Begin(Session& session, std::string_view task, const cluster::SlotSet& slots,
                        const cluster::NodeView& target) {
  Add({.id = std::string(task), .slots = slots, .target = target.id}).session_id = session.id;
}

std::string SlotExports::BeginSnapshot(Session& session, std::string_view task) {
  for (const auto& job : jobs_) {
    if (job->ended() || job->session_id == 0 || job->record->id != task || job->snapshot_session_id != 0) continue;
    job->snapshot_session_id = session.id;
    StartSnapshot(*job);
    return {};
  }
  return "ERR no such slot migration task";
}

void SlotExports::Heard(const Session& session, std::string_view word) {
  for (const auto& job : jobs_) {
    if (job->ended() || job->session_id != session.id) continue;
    RecordActivity(*job);
    if (EqualsIgnoreCase(word, "ACK") && job->record->state == State::kStream) job->pause_wanted = true;
    if (EqualsIgnoreCase(word, "FAIL")) End(*job, State::kFailed, "The target failed");
  }
}

void SlotExports::Send(Job& job, std::string_view bytes) {
  job.sent_bytes += bytes.size();
  if (job.to_tessera) job.checksum.AddBytes(bytes);
  if (job.link != nullptr) return job.link->Send(bytes);
  const uint64_t id = job.record->state == State::kSnapshot ? job.snapshot_session_id : job.session_id;
  if (Session* session = services_.clients.Find(id)) session->Push(bytes);
}

void SlotExports::SendSubcommand(Job& job, std::vector<std::string_view> words) {
  words.insert(words.begin(), {"CLUSTER", "SYNCSLOTS"});
  Send(job, protocol::EncodeCommand(words));
}

void SlotExports::SendAfterChanges(Job& job, std::string_view word) {
  while (!job.changes.empty()) Send(job, job.changes.TakePiece());
  if (job.to_tessera) SendSubcommand(job, {"CHECKSUM", job.checksum.Text()});
  SendSubcommand(job, {word});
}

size_t SlotExports::buffer_bytes() const {
  size_t bytes = 0;
  for (const auto& job : jobs_) bytes += job->changes.memory_bytes();
  return bytes;
}

void SlotExports::ListBufferHolders(BufferHolders& holders) {
  for (const auto& job : jobs_) {
    if (job->ended() || job->record->state == State::kGranted) continue;
    const std::string name = "slot migration " + job->record->id;
    const auto drop = [this, record = job->record] {
      for (const auto& known : jobs_)
        if (known->record == record && record->state != State::kGranted) End(*known, State::kFailed, kOverBufferBudget);
    };
    const size_t in_link = Unsent(*job) - job->changes.size();
    const bool sends_snapshot = job->snapshot != nullptr;
    if (sends_snapshot) holders.push_back(job->snapshot->AsBufferHolder("the snapshot for " + name, drop, in_link));
    holders.push_back({.kind = BufferHolder::Kind::kReplica,
                       .name = name,
                       .bytes = job->changes.memory_bytes() + (sends_snapshot ? 0 : in_link),
                       .progress = sends_snapshot ? 0 : job->sent_bytes - std::min<uint64_t>(job->sent_bytes, in_link),
                       .may_be_stuck = loop_.now().mono_ms() - job->heard_ms > 2 * kExportAckEveryMs,
                       .has_own_limit = HasExplicitOutputLimit(services_.config, config::kClientReplica),
                       .drop = drop});
  }
}

size_t SlotExports::Unsent(const Job& job) const {
  if (job.link != nullptr) return job.changes.size() + job.link->pending();
  size_t unsent = job.changes.size();
  for (const uint64_t id : {job.session_id, job.snapshot_session_id})
    if (const Session* session = services_.clients.Find(id)) unsent += session->out.size();
  return unsent;
}

bool SlotExports::IsLinkFull(const Job& job) const {
  // A session does not wake the loop when its socket takes all output, so a small limit would slow it down.
  const bool saves_memory = job.link != nullptr && services_.buffers.is_in_danger();
  return Unsent(job) - job.changes.size() > (saves_memory ? kExportUnsentMaxInDanger : kExportUnsentMax);
}

void SlotExports::Connect(Job& job, const cluster::NodeView& target) {
  const config::Config& config = services_.config;
  job.to_tessera = target.abilities != 0;
  job.to_new_shard = target.slot_count == 0 && services_.cluster->core().options().has_shape;
  PeerConnection::Events events;
  events.received = [this, &job](std::string_view bytes) { OnReceived(job, bytes); };
  events.closed = [this, &job](const std::string& reason) {
    // The target disconnects after the grant. Its claim on the bus shows whether it took the slots.
    if (!job.ended() && job.record->state != State::kGranted)
      End(job, State::kFailed, fmt::format("Connection lost to target: {}", reason));
  };
  job.link = services_.peers.Connect(ClientPortOf(target.endpoint, config),
                                     {.timeout_ms = config.repl_timeout * 1000, .unsent_bytes_max = kExportBurstBytes},
                                     std::move(events));
  std::string out = services_.peers.LoginCommand();
  // An error for AUTH is ignored, because the target may need no password.
  if (!out.empty()) job.link->Await(1, [](const protocol::Reply&) {});
  const std::vector<std::string> words = EstablishCommand(*job.record);
  protocol::AppendCommand(std::vector<std::string_view>(words.begin(), words.end()), &out);
  job.link->Send(out);
  job.link->Await(1, [this, &job](const protocol::Reply& reply) {
    if (job.ended()) return;
    RecordActivity(job);
    if (reply.IsError()) return End(job, State::kFailed, fmt::format("The target refused: -{}", reply.text));
    StartSnapshot(job);
  });
}

void SlotExports::RecordActivity(Job& job) {
  job.heard_ms = loop_.now().mono_ms();
  job.record->heard_ms = loop_.now().unix_ms;
}

void SlotExports::OnReceived(Job& job, std::string_view bytes) {
  if (job.ended()) return;
  RecordActivity(job);
  job.input.append(bytes);
  std::vector<std::string_view> argv;
  size_t used = 0;
  while (!job.ended()) {
    using Status = protocol::ParseResult::Status;
    const auto result = job.parser.Parse(std::string_view(job.input).substr(used), argv);
    if (result.status == Status::kNeedMore) break;
    if (result.status == Status::kError) return End(job, State::kFailed, result.error);
    if (result.status == Status::kCommand && argv.size() >= 3 && EqualsIgnoreCase(argv[1], "SYNCSLOTS"))
      OnSubcommand(job, argv[2], argv.size() > 3 ? argv[3] : std::string_view());
    used += result.consumed;
  }
  job.input.erase(0, used);
}

void SlotExports::OnSubcommand(Job& job, std::string_view word, std::string_view argument) {
  if (EqualsIgnoreCase(word, "REQUEST-PAUSE")) {
    job.pause_wanted = true;
  } else if (EqualsIgnoreCase(word, "REQUEST-FAILOVER")) {
    Grant(job);
  } else if (EqualsIgnoreCase(word, "FAIL") && job.record->state != State::kGranted) {
    End(job, State::kFailed, fmt::format("The target gave up: {}", argument));
  }
}

void SlotExports::StartSnapshot(Job& job) {
  Change(job, State::kSnapshot);
  AcknowledgeIfDue(job);  // Valkey takes nothing before it has seen one
  SnapshotOptions options;
  options.format = SnapshotFormat::kCommands;
  options.checksums = false;
  options.functions = false;
  options.budget.others_share = 1;  // a node that is busy gets relief only when the slots have left
  options.slot_filter = [&job](uint16_t slot) { return job.record->slots.test(slot); };
  const auto send = [this, &job](std::string_view chunk) {
    job.snapshot->Consumed(chunk.size());
    Send(job, chunk);
    AcknowledgeIfDue(job);
  };
  job.snapshot = std::make_unique<SnapshotJob>(&loop_, services_.keyspace, options, send);
  stream_.SetListener(this);
}

void SlotExports::OnCommand(int db, std::span<const std::string_view> command) {
  const bool begins = command.size() == 1 && command[0] == "MULTI";
  const bool ends = command.size() == 1 && command[0] == "EXEC";
  if (begins || ends) {
    for (const auto& job : jobs_) {
      if (ends && job->multi_sent) job->changes.Append({"EXEC"});
      job->in_transaction = begins;
      job->multi_sent = false;
    }
    return;
  }
  const auto [found, row, parent] = services_.commands.FindInLog(command);
  if (found != CommandTable::Found::kYes || row->has(kPubsub)) return;
  const RequestKeys& keys = request_keys_.Find(*row, command);
  // Functions and search definitions are in no slot.
  const bool functions = EqualsIgnoreCase(command[0], "FUNCTION");
  const bool all = keys.empty() && row->has(kWrite) && row->group != Group::kModule && !functions;
  for (const auto& job : jobs_) {
    // Clients load functions only on nodes with slots, so the target would miss this change.
    if (functions && job->to_new_shard && job->record->state != State::kGranted)
      End(*job, State::kFailed, "The functions changed before the target had its first slots");
    if (job->ended() || (job->snapshot == nullptr && job->record->state < State::kStream)) continue;
    // FLUSHALL cannot be sent to the target, and it leaves nothing to migrate.
    if (all) {
      End(*job, State::kFailed, fmt::format("{} changed all slots at once", command[0]));
      continue;
    }
    const auto leaves = [&](const RequestKey& key) {
      return job->record->slots.test(services_.keyspace.SlotOf(key.name));
    };
    if (std::ranges::none_of(keys, leaves)) continue;
    if (!std::ranges::all_of(keys, leaves)) {
      End(*job, State::kFailed, fmt::format("{} changed keys both in migrating slots and in other slots", command[0]));
      continue;
    }
    if (!job->multi_sent) job->changes.MayEndPiece();
    if (job->db != db) job->changes.Append({"SELECT", std::to_string(db)});
    job->db = db;
    if (job->in_transaction && !std::exchange(job->multi_sent, true)) job->changes.Append({"MULTI"});
    job->changes.Append(command);
  }
}

bool SlotExports::Work() {
  bool more = false;
  for (const auto& job : jobs_)
    if (!job->ended() && job->started()) more |= Work(*job);
  return more;
}

bool SlotExports::Work(Job& job) {
  const uint64_t limit = services_.config.client_output_buffer_limit[config::kClientReplica].hard_bytes;
  const size_t unsent = job.record->unsent_bytes = Unsent(job);
  if (job.link == nullptr && services_.clients.Find(job.session_id) == nullptr) {
    if (job.record->state != State::kGranted) End(job, State::kFailed, "Connection lost to target");
    return false;
  }
  if (limit != 0 && unsent > limit) {
    End(job, State::kFailed, "The target is too slow: the data buffered for it exceeds client-output-buffer-limit");
    return false;
  }
  if (job.snapshot != nullptr) {
    if (IsLinkFull(job)) return false;
    const bool more = job.snapshot->Step();
    if (!job.snapshot->complete()) return more;
    if (const persistence::Status status = job.snapshot->status(); !status.ok()) {
      End(job, State::kFailed, "The snapshot has failed: " + status.text());
      return false;
    }
    job.snapshot.reset();
    SendSubcommand(job, {"SNAPSHOT-EOF"});
    Change(job, State::kStream);
  }
  if (job.grant_wanted) Grant(job);
  const auto lag_max = std::max(services_.config.cluster_slot_migration_handoff_max_lag_bytes,
                                static_cast<uint64_t>(services_.config.slot_migration_max_failover_repl_bytes));
  // Keys that a MIGRATE has under way are deleted here when it ends, and that must not come later.
  if (job.pause_wanted && unsent <= lag_max && !services_.migrator.busy() &&
      services_.cluster->transactions().Drain(job.record->id, job.record->slots)) {
    job.pause_wanted = false;
    job.pause_began_ms = loop_.now().mono_ms();
    Change(job, State::kPaused);
    HoldAnew();
    if (job.link == nullptr) {  // such a target does not ask
      Grant(job);
      return false;
    }
    if (const copy::TargetState state(services_.keyspace); job.to_tessera && state.is_active())
      job.changes.Append({"COPY-RECORD", state.mode(), state.positions().Within(job.record->slots).Encode()});
    SendAfterChanges(job, "PAUSED");
  }
  while (!job.changes.empty() && job.record->state >= State::kStream && !IsLinkFull(job))
    Send(job, job.changes.TakePiece());
  return false;
}

// The snapshot sends a long command in pieces. An ACK between them would become a part of the value.
void SlotExports::AcknowledgeIfDue(Job& job) {
  const int64_t now_ms = loop_.now().mono_ms();
  if (job.link == nullptr || now_ms < job.next_ack_ms) return;
  if (job.snapshot != nullptr && !job.snapshot->between_commands()) return;
  job.next_ack_ms = now_ms + kExportAckEveryMs;
  SendSubcommand(job, {"ACK"});
}

void SlotExports::Grant(Job& job) {
  if (job.record->state != State::kPaused)
    return End(job, State::kFailed, "The target requested the slots at an unexpected stage");
  // A node cannot give and take slots at the same time. Of two that exchange slots, one gives first.
  const cluster::NodeId& target = job.record->target;
  job.grant_wanted =
      target < services_.cluster->core().self() && services_.cluster->imports().RequestsSlotsFrom(target);
  if (job.grant_wanted) return;
  const Error error = services_.cluster->Run([&](cluster::Core& core, int64_t now_ms, cluster::Effects& effects) {
    return core.GiveSlots(now_ms, job.record->slots, job.record->target.view(), effects);
  });
  job.grant_wanted = error.code() == ErrorCode::kTryAgain;
  if (job.grant_wanted || job.ended()) return;
  if (error) return End(job, State::kFailed, error.text());
  Change(job, State::kGranted);
  HoldAnew();
  SendAfterChanges(job, job.link != nullptr ? "FAILOVER-GRANTED" : "STREAM-EOF");
}

void SlotExports::SlotMapChanged() {
  const cluster::Core& core = services_.cluster->core();
  for (const auto& job : jobs_) {
    if (job->ended()) continue;
    const cluster::SlotSet left = job->record->slots & core.me().slots;
    if (job->record->state == State::kGranted) {
      if ((job->record->slots & services_.cluster->unsaved().slots).any()) continue;  // their keys are still here
      if (left.none())
        End(*job, State::kSucceeded, "");
      else if ((left & core.InTransit()).none())
        End(*job, State::kFailed, "The target did not take the slots");
    } else if (left != job->record->slots || core.me().is(cluster::kReplica)) {
      End(*job, State::kFailed, "Slots are no longer owned by this node.");
    }
  }
  HoldAnew();
}

void SlotExports::Change(Job& job, State state) {
  job.record->state = state;
  job.record->updated_ms = loop_.now().unix_ms;
  if (state == State::kPaused) {
    job.record->pause_began_ms = loop_.now().unix_ms;
    PushMigrating(services_.clients.maintenance(), *job.record);
  } else if (job.ended() && job.record->pause_began_ms != 0) {
    PushMigrated(services_.clients.maintenance(), *job.record, services_.cluster->core());
  }
}

void SlotExports::End(Job& job, State state, std::string_view why) {
  if (job.ended()) return;
  Change(job, state);
  job.record->message = why;
  if (job.record->pause_began_ms != 0) job.record->pause_ms = loop_.now().unix_ms - job.record->pause_began_ms;
  job.snapshot.reset();
  if (state == State::kSucceeded)
    log::Notice("Slot migration {}: the target owns the slots now; writes were paused for {} ms", job.record->id,
                job.record->pause_ms);
  else
    log::Warning("Slot migration {} ended, and this node keeps the slots: {}", job.record->id,
                 state == State::kCancelled ? "it was cancelled" : why);
  if (job.session_id != 0 && state != State::kSucceeded)
    for (const uint64_t id : {job.session_id, job.snapshot_session_id})
      if (Session* session = services_.clients.Find(id)) session->link->CloseAfterReply();
  // The link may be in a call of its own.
  loop_.Post([this, id = job.record->id] {
    services_.cluster->transactions().EndDrain(id);
    Forget();
  });
  HoldAnew();
}

void SlotExports::Forget() {
  jobs_.remove_if([](const auto& job) { return job->ended(); });
  StartNext();
  if (jobs_.empty()) stream_.SetListener(nullptr);
  log_.Trim(static_cast<size_t>(services_.config.cluster_slot_migration_log_max_len));
}

bool SlotExports::Cancel(const SlotMigration& record) {
  for (const auto& job : jobs_) {
    if (job->record.get() != &record || job->ended() || record.state == State::kGranted) continue;
    End(*job, State::kCancelled, "");
    return true;
  }
  return false;
}

void SlotExports::EndAll(State state, std::string_view why) {
  for (const auto& job : jobs_)
    if (job->record->state != State::kGranted) End(*job, state, why);
}

void SlotExports::Cron() {
  const config::Config& config = services_.config;
  const int64_t now_ms = loop_.now().mono_ms();
  for (const auto& job : jobs_) {
    if (job->ended() || !job->started() || job->record->state == State::kGranted) continue;
    if (now_ms - job->heard_ms > config.repl_timeout * 1000) {
      End(*job, State::kFailed, "The target stopped responding");
    } else if (job->record->state == State::kPaused &&
               now_ms - job->pause_began_ms > config.cluster_slot_migration_write_pause_timeout) {
      End(*job, State::kFailed, "The target did not request the slots while writes were paused");
    } else if (job->record->state > State::kConnecting) {
      AcknowledgeIfDue(*job);
    }
  }
}

void SlotExports::HoldAnew() {
  const cluster::SlotSet written_before = written_later_, served_before = served_later_;
  served_later_ = services_.cluster->core().InTransit();
  written_later_ = served_later_;
  for (const auto& job : jobs_)
    if (job->record->state == State::kPaused || job->record->state == State::kGranted)
      written_later_ |= job->record->slots & services_.cluster->core().me().slots;
  // A cluster that is down replies with an error at once.
  const bool held = std::exchange(holding_, written_later_.any() && services_.cluster->core().ok());
  HeldRequests& requests = services_.clients.held();
  if (!held || requests.is_idle()) return;
  const cluster::SlotSet freed =
      holding_ ? (written_before & ~written_later_) | (served_before & ~served_later_) : written_before;
  if (!holding_) requests.Release({Obstacle::Reason::kHandOver});
  if (freed.none()) return;
  cluster::ForEachSlot(freed,
                       [&](uint16_t slot) { requests.Release({Obstacle::Reason::kHandOver, std::to_string(slot)}); });
}

bool SlotExports::IsExporting(cluster::Slot slot) const {
  return std::ranges::any_of(jobs_, [slot](const auto& job) { return !job->ended() && job->record->slots[slot]; });
}

std::optional<Obstacle> SlotExports::ObstacleTo(const Footprint& footprint) const {
  if (!holding_) return std::nullopt;
  if (std::max(footprint.all_keys, footprint.script) == KeyAccess::kWrite) return Obstacle{Obstacle::Reason::kHandOver};
  for (const Footprint::Key& key : footprint.keys) {
    const cluster::SlotSet& waiting = key.access == KeyAccess::kWrite ? written_later_ : served_later_;
    if (key.kind != Footprint::Key::Kind::kWatched && waiting[key.slot])
      return Obstacle{Obstacle::Reason::kHandOver, std::to_string(key.slot)};
  }
  return std::nullopt;
}

}  // namespace tessera
