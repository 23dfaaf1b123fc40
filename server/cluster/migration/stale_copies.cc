#include "server/cluster/migration/stale_copies.h"

#include <fmt/format.h>

#include <utility>
#include <vector>

#include "cluster/bus/message.h"
#include "protocol/error_kind.h"
#include "protocol/request_writer.h"
#include "protocol/split_args.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/peer_request.h"
#include "server/cluster/sync_replication.h"
#include "server/config/config.h"
#include "server/execution/commit_tracker.h"
#include "server/records/log.h"
#include "server/store/compressed_values.h"
#include "server/store/keyspace.h"
#include "server/values/digest.h"

namespace tessera {
namespace {

constexpr size_t kCopiesPerBatch = 500, kKeyBytesLogged = 128;
constexpr int64_t kCopiesRetryMs = 250, kCopiesWarningPeriodMs = 30'000;

std::string MigrateConnectionName(cluster::Slot slot) { return fmt::format("{}{}", kMigrateConnectionPrefix, slot); }

}  // namespace

struct StaleCopies::Job {
  cluster::Slot slot = 0;
  cluster::NodeId target;
  std::unique_ptr<PeerConnection> link;
  int db = -1;
  uint64_t cursor = 0;
  std::vector<std::string> keys;  // of the current batch
  uint64_t deleted = 0, differing = 0;
  std::string first_differing;
  bool uncompared = false;
};

// Other servers do not replicate synchronously, and may not support the commands.
bool StaleCopies::Guards(cluster::Slot slot) const {
  const cluster::NodeView* target = services_.cluster->core().MigratingTo(slot);
  return services_.commits.on() && target != nullptr &&
         (target->data_received_ms == 0 || (target->abilities & cluster::kKeepsInSyncRecords) != 0);
}

std::optional<Migrator::Guard> StaleCopies::GuardOfMigrate(cluster::Slot slot) {
  if (!Guards(slot)) return std::nullopt;
  return Migrator::Guard{
      .connection_name = MigrateConnectionName(slot),
      .after_commit =
          [this](std::function<void(bool)> done) { services_.cluster->sync().AfterCommit(std::move(done)); },
      .outcome_unknown = [this, slot] { suspect_.set(slot); }};
}

void StaleCopies::Suspect(const cluster::SlotSet& slots, bool may_be_outdated) {
  suspect_ |= slots;
  outdated_ = may_be_outdated ? slots : cluster::SlotSet();
}

void StaleCopies::Cron() {
  if (suspect_.none()) return;
  const cluster::Core& core = services_.cluster->core();
  suspect_ &= services_.commits.on() ? core.me().slots : cluster::SlotSet();
  if (job_ != nullptr) {
    const cluster::NodeView* target = core.MigratingTo(job_->slot);
    if (IsSuspect(job_->slot) && target->id == job_->target) return;
    job_.reset();
  }
  if (!core.in_sync().may_commit || loop_.now().mono_ms() < retry_ms_) return;
  // The slots take turns, so that one failed target does not delay the others.
  for (int i = 1; i <= cluster::kSlotCount; ++i) {
    const auto slot = static_cast<cluster::Slot>((last_slot_ + i) % cluster::kSlotCount);
    if (!IsSuspect(slot) || services_.migrator.MovesKeysOf(slot)) continue;
    // A node that is its own target has no second copies.
    if (core.MigratingTo(slot)->id != core.self()) return Start(slot, *core.MigratingTo(slot));
    suspect_.reset(slot);
  }
}

void StaleCopies::Start(cluster::Slot slot, const cluster::NodeView& target) {
  const config::Config& config = services_.config;
  last_slot_ = slot;
  job_ = std::make_shared<Job>();
  job_->slot = slot;
  job_->target = target.id;
  job_->link =
      services_.peers.Connect(ClientPortOf(target.endpoint, config), {.timeout_ms = config.cluster_node_timeout},
                              {.closed = [this](const std::string& reason) { Fail(reason); }});
  job_->link->SetStallTimeout(config.cluster_node_timeout);
  std::string out = services_.peers.LoginCommand();
  // An error for AUTH is ignored, because the target may need no password.
  if (!out.empty()) job_->link->Await(1, [](const protocol::Reply&) {});
  const std::string name = MigrateConnectionName(slot);
  protocol::AppendCommand({"CLIENT", "SETNAME", name}, &out);
  protocol::AppendCommand({"CLIENT", "KILL", "NAME", name, "SKIPME", "yes"}, &out);
  job_->link->Send(out);
  job_->link->Await(2, [this, awaited = 2](const protocol::Reply& reply) mutable {
    if (reply.IsError()) return Fail(fmt::format("it replied -{}", reply.text));
    if (--awaited == 0) AwaitCommit();
  });
}

void StaleCopies::AwaitCommit() {
  services_.cluster->sync().AfterCommit([this, job = std::weak_ptr(job_)](bool committed) {
    if (!job.expired()) committed ? NextBatch() : Fail("this node's in-sync replicas do not respond");
  });
}

void StaleCopies::NextBatch() {
  Job& job = *job_;
  if (!IsSuspect(job.slot)) return job_.reset();
  services_.keyspace.SetNow(loop_.now().unix_ms);
  while (job.keys.empty()) {
    if (job.cursor == 0 && ++job.db == services_.keyspace.database_count()) return Finish();
    store::Database& db = services_.keyspace.db(job.db);
    job.cursor = db.ScanSlot(job.slot, job.cursor, kCopiesPerBatch, [&](store::EntryRef entry) {
      if (!db.IsExpired(entry)) job.keys.emplace_back(entry.key());  // else a client may have written it on the target
    });
  }
  outdated_.test(job.slot) ? SendForKeys("DUMP", &StaleCopies::OnDump, &StaleCopies::DeleteBatch) : DeleteBatch();
}

// One key per command: a target that imports the slot refuses several keys if one is missing.
void StaleCopies::SendForKeys(std::string_view command, OnKeyReply on_reply, Step next) {
  std::vector<std::string> keys = std::exchange(job_->keys, {});
  std::string out;
  protocol::AppendCommand({"SELECT", std::to_string(job_->db)}, &out);
  for (const std::string& key : keys) {
    protocol::AppendCommand({"ASKING"}, &out);
    protocol::AppendCommand({command, key}, &out);
  }
  job_->link->Send(out);
  const size_t count = 1 + 2 * keys.size();
  job_->link->Await(count, [=, this, keys = std::move(keys), index = size_t{0}](const protocol::Reply& reply) mutable {
    const bool of_key = index > 0 && index % 2 == 0;
    const bool may_not_dump = of_key && on_reply == &StaleCopies::OnDump && IsErrorOf(reply.text, ErrorKind::kNoPerm);
    if (reply.IsError() && !may_not_dump) return Fail(fmt::format("it replied -{}", reply.text));
    if (of_key) (this->*on_reply)(keys[index / 2 - 1], reply);
    if (++index == count) (this->*next)();
  });
}

// If `masteruser` may not dump a key, the key is deleted without a comparison. Otherwise the slot would refuse writes.
void StaleCopies::OnDump(const std::string& key, const protocol::Reply& reply) {
  const store::EntryRef entry = services_.keyspace.db(job_->db).Peek(key);
  if (reply.IsNull() || !entry) return;
  const store::ExpansionScope scope(services_.keyspace);
  job_->uncompared |= reply.IsError();
  if (store::ReadFromDisk(entry).empty() && (reply.IsError() || HasSameDigest(entry, reply.text)))
    job_->keys.push_back(key);
  else if (job_->differing++ == 0)
    job_->first_differing = key.substr(0, kKeyBytesLogged);
}

void StaleCopies::DeleteBatch() {
  if (job_->keys.empty() || !IsSuspect(job_->slot)) return NextBatch();
  SendForKeys("DEL", &StaleCopies::OnDeleted, &StaleCopies::NextBatch);
}

void StaleCopies::OnDeleted(const std::string& /*key*/, const protocol::Reply& reply) {
  job_->deleted += reply.integer == 1 ? 1 : 0;
}

void StaleCopies::Finish() {
  const Job& job = *job_;
  if (job.differing != 0)
    log::Warning(
        "Slot {}: {} keys have other values on node {}, for example {}. This node may have gone back to older data. "
        "Clients see this node's values until you delete those keys here. A failover deletes the other values",
        job.slot, job.differing, job.target.view(), protocol::Quoted(job.first_differing));
  if (job.uncompared)
    log::Warning(
        "Slot {}: keys on node {} were deleted without a comparison, because masteruser may not run DUMP there",
        job.slot, job.target.view());
  log::Notice("Slot {}: deleted {} copies that an interrupted MIGRATE left on node {}. Writes are accepted again",
              job.slot, job.deleted, job.target.view());
  suspect_.reset(job.slot);
  if (job.differing == 0) outdated_.reset(job.slot);
  job_.reset();
}

void StaleCopies::Fail(std::string_view why) {
  const int64_t now_ms = loop_.now().mono_ms();
  if (warned_ms_ == 0 || now_ms - warned_ms_ >= kCopiesWarningPeriodMs) {
    warned_ms_ = now_ms;
    log::Warning(
        "Slot {}: an interrupted MIGRATE may have left copies on node {}, and writes get TRYAGAIN until they are "
        "deleted. That has failed, and will be repeated: {}",
        job_->slot, job_->target.view(), why);
  }
  retry_ms_ = now_ms + kCopiesRetryMs;
  job_.reset();
}

}  // namespace tessera
