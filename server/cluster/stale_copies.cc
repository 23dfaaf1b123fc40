#include "server/cluster/stale_copies.h"

#include <fmt/core.h>

#include <utility>

#include "cluster/message.h"
#include "protocol/request_writer.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/peer_request.h"
#include "server/config/config.h"
#include "server/execution/commit_tracker.h"
#include "server/records/log.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

constexpr size_t kCopiesPerBatch = 500;
constexpr int64_t kCopiesRetryMs = 250, kCopiesWarningPeriodMs = 30'000;

std::string MigrateConnectionName(cluster::Slot slot) { return fmt::format("tessera-migrate-{}", slot); }

}  // namespace

struct StaleCopies::Job {
  cluster::Slot slot = 0;
  cluster::NodeId target;
  std::unique_ptr<PeerConnection> link;
  size_t awaited = 0;
  int db = 0;
  uint64_t cursor = 0;
  uint64_t deleted = 0;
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
  Send(out, 2, &StaleCopies::AwaitCommit);
}

void StaleCopies::Send(std::string_view commands, size_t count, void (StaleCopies::*next)()) {
  job_->awaited = count;
  job_->link->Send(commands);
  job_->link->Await(count, [this, next](const protocol::Reply& reply) {
    if (reply.IsError()) return Fail(fmt::format("it replied -{}", reply.text));
    job_->deleted += next == &StaleCopies::DeleteSome && reply.integer == 1 ? 1 : 0;
    if (--job_->awaited == 0) (this->*next)();
  });
}

void StaleCopies::AwaitCommit() {
  services_.cluster->sync().AfterCommit([this, job = std::weak_ptr(job_)](bool committed) {
    if (!job.expired()) committed ? DeleteSome() : Fail("this node's in-sync replicas do not respond");
  });
}

void StaleCopies::DeleteSome() {
  Job& job = *job_;
  if (!IsSuspect(job.slot)) return job_.reset();
  services_.keyspace.SetNow(loop_.now().unix_ms);
  while (job.db < services_.keyspace.database_count()) {
    std::string out;
    size_t count = 1;
    protocol::AppendCommand({"SELECT", std::to_string(job.db)}, &out);
    // One key per command: a target that imports the slot refuses several keys if one is missing.
    store::Database& db = services_.keyspace.db(job.db);
    job.cursor = db.ScanSlot(job.slot, job.cursor, kCopiesPerBatch, [&](store::EntryRef entry) {
      if (db.IsExpired(entry)) return;  // a client may have written it anew on the target
      protocol::AppendCommand({"ASKING"}, &out);
      protocol::AppendCommand({"DEL", entry.key()}, &out);
      count += 2;
    });
    if (job.cursor == 0) ++job.db;
    if (count > 1) return Send(out, count, &StaleCopies::DeleteSome);
  }
  log::Notice("Slot {}: deleted {} copies that an interrupted MIGRATE left on node {}. Writes are accepted again",
              job.slot, job.deleted, job.target.view());
  suspect_.reset(job.slot);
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
