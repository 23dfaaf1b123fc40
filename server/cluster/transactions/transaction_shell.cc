#include "server/cluster/transactions/transaction_shell.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "cluster/base/slot.h"
#include "protocol/raw_reply.h"
#include "server/clients/blocking.h"
#include "server/clients/clients.h"
#include "server/clients/pubsub.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/migration/slot_imports.h"
#include "server/cluster/peer_request.h"
#include "server/cluster/transactions/preview.h"
#include "server/config/config.h"
#include "server/config/wait_limit.h"
#include "server/durability/durability.h"
#include "server/execution/blocked_keys.h"
#include "server/execution/commit_tracker.h"
#include "server/execution/dispatcher.h"
#include "server/execution/eviction.h"
#include "server/execution/offload/slice_scheduler.h"
#include "server/execution/server_state.h"
#include "server/records/log.h"
#include "server/rows/request_keys.h"
#include "server/store/compressed_values.h"

namespace tessera::transactions {
namespace {

using cluster::transactions::Record;

// Each item is the id, a blank and the record.
constexpr std::string_view kRecordsSection = "transactions";
constexpr int64_t kForgetAfterMs = 2, kTransactionCronMs = 100;
constexpr size_t kQuestionsMax = 64;
constexpr int64_t kClaimsPerNodeTimeout = 16;
constexpr int64_t kWarnEveryMs = 10'000, kRecentMs = 60'000;

bool IsReachable(const cluster::NodeView* node) {
  return node != nullptr && !node->is(cluster::kPfail | cluster::kFail);
}

}  // namespace

TransactionShell::TransactionShell(EventLoop& loop, Services& services)
    : loop_(loop),
      services_(services),
      section_(services.keyspace.section(kRecordsSection)),
      turns_(loop, services.server_state, services.clients.held(), participant_),
      claims_(services.keyspace, services.dispatcher, services.blocked_keys, services.clients.held()) {}

TransactionShell::~TransactionShell() = default;

void TransactionShell::Start() {
  if (services_.config.proxy_port != 0) MarkUsed();
  Refresh();
}

void TransactionShell::MarkUsed() {
  if (std::exchange(is_used_, true)) return;
  loop_.Every(kTransactionCronMs, [this] { Cron(); });
  services_.blocked_keys.AskForClaims([this](int db, std::string_view key) { return claims_.AreAllTaken(db, key); });
  services_.keyspace.AskForLockedSlots([this](int db, uint16_t slot) { return MustKeepKeysOf(db, slot); });
}

bool TransactionShell::MustKeepKeysOf(int db, cluster::Slot slot) const {
  if (is_running_ || !participant_.locks().IsHeld(Mode::kWrite, slot, OnlyDatabase(db))) return false;
  return unused_lock_ == nullptr || (unused_lock_->databases & OnlyDatabase(db)) == 0 ||
         !std::ranges::binary_search(unused_lock_->slots, slot);
}

void TransactionShell::FreeMemoryIn(const cluster::transactions::Locks::Request& lock) {
  if (services_.unit.under_way()) return;  // a slow script runs
  unused_lock_ = &lock;
  services_.keyspace.ExpireSkipped(lock.slots);
  services_.eviction.CatchUp();
  unused_lock_ = nullptr;
}

Participant& TransactionShell::participant() {
  Refresh();
  return participant_;
}

// ---- records

void TransactionShell::Refresh() {
  if (std::exchange(section_changes_, section_.changes()) == section_.changes()) return;
  std::map<Id, std::optional<Record>> records;
  for (const auto& [id, record] : participant_.records()) records[id] = std::nullopt;
  for (const std::string_view item : section_.items()) {
    MarkUsed();
    const size_t blank = item.find(' ');
    if (!(records[Id(item.substr(0, blank))] = Record::Decode(item.substr(blank + 1))))
      log::Warning("Ignoring a damaged record of a transaction across shards");
  }
  for (auto& [id, record] : records) participant_.Restore(id, std::move(record));
}

void TransactionShell::OnRecordsChanged() {
  recent_until_ms_ = loop_.now().mono_ms() + kRecentMs;
  services_.keyspace.CountUse(store::kTransactionRecords);
  section_.Replace([this] {
    std::list<std::string> items;
    for (const auto& [id, record] : participant_.records()) items.push_back(id + ' ' + record->Encode());
    return items;
  });
  section_changes_ = section_.changes();
}

void TransactionShell::Propagate(Argv command) {
  services_.unit.Propagate(session_->db, command);
  OnRecordsChanged();
}

void TransactionShell::Save(const Id& id, const Record& record) {
  const std::string bytes = record.Encode();
  const std::string_view command[] = {"CLUSTER", "TXN", "SAVE", id, bytes};
  Propagate(command);
}

void TransactionShell::Erase(const Id& id) {
  const std::string_view command[] = {"CLUSTER", "TXN", "ERASE", id};
  Propagate(command);
}

void TransactionShell::Replay(const Id& id, std::optional<Record> record) {
  MarkUsed();
  participant().Restore(id, std::move(record));
  OnRecordsChanged();
}

void TransactionShell::DropRecords() {
  section_.Clear();
  Refresh();
}

// ---- work

std::string TransactionShell::Apply(std::string_view work) {
  DropEndedOverlays();  // first, because a change of a value with a clone would copy a part of it
  std::string replies = Run(*session_, work).value_or("");
  changes_after_work_ = services_.stats.dirty;
  return replies;
}

bool TransactionShell::HasMadeLatestChange() const { return changes_after_work_ == services_.stats.dirty; }

void TransactionShell::DropEndedOverlays() {
  if (preview_ != nullptr)
    preview_->DropOverlays([this](const Id& id) { return participant_.HeldLock(id) == nullptr; });
}

std::optional<std::string> TransactionShell::Run(Session& session, std::string_view work) {
  store::Keyspace& keyspace = services_.keyspace;
  const int db_before = session.db;
  const int64_t now_before = keyspace.now_ms();
  // In this buffer, the limit of the session applies to the replies.
  std::swap(session.out, other_output_);
  protocol::ReplyWriter writer(&session.out, session.reply.version());
  auto transfer_left = static_cast<size_t>(services_.config.proxy_max_transfer);
  bool yields = false, no_touch = session.no_touch, has_changed = false;
  is_running_ = true;
  const bool complete = ForEachItem(work, keyspace.database_count(), [&](Item item, int db, Argv argv) {
    session.db = db;
    yields |= item == Item::kYields;
    no_touch |= item == Item::kNoTouch;
    if (item == Item::kSettings) {
      keyspace.SetNow(commit_time_ms_.value_or(protocol::ParseInt64(argv[0]).value_or(now_before)));
      writer.set_version(argv.back() == "3" ? 3 : 2);
    } else if ((item == Item::kEvent || (item == Item::kEventOfChange && has_changed)) && argv.size() >= 3 &&
               !argv[0].empty()) {
      services_.pubsub.NotifyKeyspace(db, argv[0][0], argv[1], argv[2], argv.subspan(3));
    } else if (item == Item::kFetch && session.last_command != nullptr) {
      CommandContext ctx{*session.last_command, argv, session, writer, keyspace, {keyspace.now_ms(), 0}, services_};
      const bool was_no_touch = std::exchange(session.no_touch, no_touch);
      const bool fits = Fetch(ctx, yields, transfer_left);
      session.no_touch = was_no_touch;
      services_.scheduler.KeepAlive();
      return fits;
    } else if (item == Item::kScan && session.last_command != nullptr) {
      CommandContext ctx{*session.last_command, argv, session, writer, keyspace, {keyspace.now_ms(), 0}, services_};
      writer.Bulk(RunScanSteps(ctx));
    } else if (item == Item::kPreview && session.last_command != nullptr) {
      if (preview_ == nullptr) preview_ = std::make_unique<Preview>(services_);
      const std::string result = preview_->Run(session, argv[0], transfer_left);
      if (result.size() > transfer_left) return false;
      writer.Bulk(result);
    } else if (item == Item::kRun || item == Item::kEffect) {
      const uint64_t changes = services_.stats.dirty;
      RunCommand(session, writer, argv, item == Item::kEffect);
      has_changed = services_.stats.dirty != changes;
    }
    return true;
  });
  is_running_ = false;
  session.db = db_before;
  keyspace.SetNow(now_before);
  std::string replies;
  if (session.link->OutputFull()) {
    session.out.Clear();
  } else {
    protocol::MoveOutput(session.out, session.out.size(), replies);
  }
  std::swap(session.out, other_output_);
  return complete ? std::optional(std::move(replies)) : std::nullopt;
}

bool TransactionShell::Fetch(CommandContext& ctx, bool yields, size_t& bytes_left) {
  const std::string_view key = ctx.argv[0];
  const store::ExpansionScope scope(ctx.keyspace);
  if (!store::ReadFromDisk(ctx.db().Peek(key)).empty()) return false;
  const Excerpt excerpt = Excerpt::Parse(ctx.argv);
  if (const uint64_t bytes = BytesThatStay(ctx, key, excerpt)) {
    ctx.reply.Integer(static_cast<int64_t>(bytes));
    return true;
  }
  std::string copy;
  if (yields && excerpt.head + excerpt.tail != 0 && claims_.AreAllTaken(ctx.session.db, key))
    AppendItem(copy, Item::kEffect, ctx.session.db, {"DEL", key});
  else if (!AppendCopy(ctx, key, excerpt, bytes_left, copy))
    return false;
  bytes_left -= std::min(copy.size(), bytes_left);
  ctx.reply.Bulk(copy);
  return true;
}

// The gates were passed when the work was prepared. It must not be refused now.
void TransactionShell::RunCommand(Session& session, protocol::ReplyWriter& writer, Argv argv, bool is_effect) {
  const protocol::OutputBuffer::Mark before = session.out.End();
  const bool was_full = session.link->OutputFull();
  const uint64_t errors = writer.error_count();
  const int db = session.db;
  if (const CommandRow* row = ExecutableRow(services_.commands.FindInLog(argv), argv.size())) {
    services_.unit.set_repeats_effect(is_effect);
    const int64_t now_ms = is_effect ? TimeOfEffect(*row, services_.keyspace.now_ms()) : services_.keyspace.now_ms();
    services_.dispatcher.CallNested({session, session, writer}, *row, argv, now_ms);
    services_.unit.set_repeats_effect(false);
    if (row->can_write()) DeleteKeysOfLostSlots(*row, argv, db);
    services_.scheduler.KeepAlive();
  } else {
    writer.Error(UnknownCommandText(argv.first(1)));
  }
  if (is_effect || was_full) session.out.Truncate(before);
  if (is_effect && writer.error_count() != errors)
    log::Warning("An effect of a transaction across slots has failed with {}", writer.last_error_code());
}

bool TransactionShell::IsLost(cluster::Slot slot) const {
  const cluster::Core& core = services_.cluster->core();
  const cluster::NodeView* owner = core.OwnerOf(slot);
  if (owner == nullptr || owner == &core.me()) return false;
  const bool arrives_key_by_key = core.ImportingFrom(slot) != nullptr || core.in_sync().arriving[slot];
  return !arrives_key_by_key && !services_.cluster->imports().IsImporting(slot);
}

// A promoted replica may have missed both the commit of prepared work and a later migration of one of its slots. The
// work must still run for the other slots, but a key that it left in that slot would stay here for ever.
void TransactionShell::DeleteKeysOfLostSlots(const CommandRow& row, Argv argv, int db) {
  store::Keyspace& keyspace = services_.keyspace;
  for (const RequestKey& key : RequestKeys(row, argv, db, keyspace.database_count())) {
    if (!IsLost(keyspace.SlotOf(key.name)) || !keyspace.db(key.db).Erase(key.name)) continue;
    const std::string_view command[] = {"DEL", key.name};
    services_.unit.Propagate(key.db, command);
  }
}

// ---- other commands

size_t TransactionShell::CountWaitingRequests() const {
  const HeldRequests& held = services_.clients.held();
  return held.Count(Obstacle::Reason::kLock) + held.Count(Obstacle::Reason::kClaim) +
         participant_.locks().CountWaitingTransactions();
}

bool TransactionShell::HasRecentWrites() const {
  return participant_.locks().IsHeld(Mode::kWrite) || loop_.now().mono_ms() < recent_until_ms_;
}

std::optional<Obstacle> TransactionShell::ObstacleTo(const Session& session, const Footprint& footprint) {
  if (session.via_proxy_port || !session.logged_in()) return std::nullopt;
  if (auto obstacle = turns_.ObstacleTo(footprint)) return obstacle;
  return claims_.ObstacleTo(session, footprint);
}

void TransactionShell::OnGranted(const cluster::transactions::Locks::Request& request) {
  if (request.owner == Turns::kOwner) return turns_.OnGranted();
  Session* session = services_.clients.Find(request.owner);
  if (session == nullptr) {
    loop_.Post([] {});  // a migration goes on in the next loop iteration
  } else if (session->blocked().kind == BlockKind::kProxy) {
    Blocking::EndSuspension(*session);
    session->link->Resume();
  } else if (request.mode == Mode::kPause) {
    services_.blocking.Wake(*session, request.is_held() ? WakeReason::kReady : WakeReason::kRoleChange, /*position=*/0);
  }
}

bool TransactionShell::Pause(const Session& session, Databases databases) {
  MarkUsed();
  const std::vector<cluster::Slot> slots = ListOf(~cluster::SlotSet());
  const bool is_held =
      participant().Lock(fmt::format("pause:{}", session.id),
                         {.slots = slots, .mode = Mode::kPause, .owner = session.id, .databases = databases});
  // A backup also needs the slots to stay where they are.
  if (!session.is_forwarded()) participant_.Lock(fmt::format("pin:{}", session.id), {slots, Mode::kPin});
  return is_held;
}

bool TransactionShell::EndPause(const Session& session) {
  claims_.End(session.id);
  if (participant_.size() == 0) return false;
  participant_.Release(fmt::format("pin:{}", session.id));
  return participant_.Release(fmt::format("pause:{}", session.id));
}

bool TransactionShell::Drain(const Id& id, const cluster::SlotSet& slots) {
  if (participant().Knows(id)) return participant_.HeldLock(id) != nullptr;
  std::vector<cluster::Slot> list = ListOf(slots);
  return !turns_.IsStuck(list, Mode::kDrain) && participant_.Lock(id, {std::move(list), Mode::kDrain});
}

// ---- recovery

std::string_view TransactionShell::Unavailability(Mode mode) const {
  services_.cluster->CheckLeaseIfDue();
  const cluster::Core& core = services_.cluster->core();
  if (!ServesAsPrimary(core) || services_.server_state.is_replica() || services_.server_state.is_loading() ||
      core.ComparesWithReplicas())
    return "CLUSTERDOWN The node does not serve as a primary";
  if (mode == Mode::kRead) return {};
  // min-sync-replicas refuses new transactions, but does not keep a prepared one locked.
  if (services_.commits.on() && (!core.in_sync().may_commit || services_.commits.timed_out()))
    return "CLUSTERDOWN The primary cannot commit";
  return {};
}

bool TransactionShell::HasLostDisk() const {
  const config::Config& config = services_.config;
  return config.appendonly && config.appendfsync == config::AppendFsync::kAlways &&
         !services_.durability.holds_replies_for_syncs() && !services_.durability.WriteRefusal().empty();
}

bool TransactionShell::MayWrite() const {
  return !services_.unit.under_way() && !services_.clients.writes_paused(loop_.now().mono_ms()) &&
         Unavailability().empty() && !HasLostDisk();
}

void TransactionShell::ForgetSoon(Id id) {
  to_forget_.push_back(std::move(id));
  if (to_forget_.size() == 1) forget_timer_ = loop_.After(kForgetAfterMs, [this] { ForgetNow(); });
}

void TransactionShell::ForgetNow() {
  const bool may_write = MayWrite();
  for (const Id& id : std::exchange(to_forget_, {})) {
    if (may_write) {
      participant().Forget(id);
    } else {
      participant().Abandon(id);
    }
  }
}

void TransactionShell::FindStuckSlots() {
  const cluster::Core& core = services_.cluster->core();
  const int64_t now_ms = loop_.now().mono_ms();
  if (core.ok() || cluster_was_ok_ms_ == 0) cluster_was_ok_ms_ = now_ms;
  // No shard answers a question while the cluster is down.
  const auto cannot_answer = [&](cluster::Slot anchor) {
    return !IsReachable(core.OwnerOf(anchor)) || now_ms - cluster_was_ok_ms_ > services_.config.cluster_node_timeout;
  };
  turns_.FindStuckSlots(cannot_answer, WaitLimitMs(services_.config.cluster_node_timeout));
}

void TransactionShell::Cron() {
  if (services_.unit.under_way() || services_.server_state.is_loading()) return;
  Refresh();
  claims_.EndOlderThan(loop_.now().mono_us - services_.config.cluster_node_timeout * 1000 / kClaimsPerNodeTimeout);
  if (!services_.server_state.is_replica())
    participant_.Tick(loop_.now().mono_ms(), LockLeaseMs(services_.config.cluster_node_timeout));
  DropEndedOverlays();
  FindStuckSlots();
  to_ask_.clear();
  if (!MayWrite()) return;
  const auto earlier = std::exchange(open_since_, {});
  for (const auto& question : participant_.Recover()) {
    // It waits as a reply would. Otherwise another shard could commit by a decision that a failover undoes.
    const auto known = earlier.find(question);
    const uint64_t position = open_since_[question] =
        known != earlier.end() ? known->second : services_.barrier.position();
    if (known == earlier.end() || services_.barrier.Required({position, position}) != 0) continue;
    to_ask_.push_back(question);
  }
  AskMore();
}

void TransactionShell::AskMore() {
  for (; !to_ask_.empty() && questions_.size() < kQuestionsMax; to_ask_.pop_back())
    if (!questions_.contains(to_ask_.back()) && participant_.HasRecord(to_ask_.back().id)) Ask(to_ask_.back());
}

void TransactionShell::Ask(const Participant::Question& question) {
  const cluster::NodeView* owner = services_.cluster->core().OwnerOf(question.anchor);
  if (!IsReachable(owner)) return;
  PeerClient::Request request = {
      .peer = ClientPortOf(owner->endpoint, services_.config),
      .commands = {{"CLUSTER", "TXN", std::string(kVerbNames[static_cast<size_t>(question.verb)]), question.id,
                    std::to_string(question.anchor)}},
      .timeout_ms = services_.config.cluster_node_timeout / 2 + 1};
  questions_[question] = services_.peers.Call(std::move(request), [this, question](const PeerClient::Result& result) {
    const auto call = questions_.extract(question);
    if (!result.ok()) return;
    const protocol::Reply& reply = result.replies[0];
    if (reply.IsError() && loop_.now().mono_ms() - warned_ms_ > kWarnEveryMs) {
      warned_ms_ = loop_.now().mono_ms();
      log::Warning("A transaction across shards waits for the owner of slot {}: {}", question.anchor, reply.text);
    }
    if (reply.IsError() || !MayWrite()) return;
    ++services_.stats.cross_shard_recoveries;
    services_.dispatcher.CatchUp(loop_.now().mono_us);
    services_.unit.Begin();
    participant().OnAnswer(question, !reply.IsNull());
    services_.unit.End();
    AskMore();
  });
}

}  // namespace tessera::transactions
