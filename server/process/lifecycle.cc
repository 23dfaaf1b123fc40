#include "server/process/lifecycle.h"

#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "server/clients/blocking.h"
#include "server/clients/clients.h"
#include "server/cluster/cluster_shell.h"
#include "server/config/config.h"
#include "server/durability/durability.h"
#include "server/execution/execution_unit.h"
#include "server/execution/reply_later.h"
#include "server/memory/memory_meter.h"
#include "server/process/systemd.h"
#include "server/records/log.h"
#include "server/replication/migrator.h"
#include "server/replication/replication.h"
#include "server/scripting/scripts.h"

namespace tessera {
namespace {

constexpr std::string_view kFailed = "ERR Errors trying to SHUTDOWN. Check logs.";
constexpr std::string_view kNotSafe =
    "Not shutting down, because SAFE was requested and this node is a primary that serves slots.";
constexpr int64_t kHandOverMsMax = 5000;
constexpr int64_t kLeavingMsMin = 2000, kLeavingMsMax = 5000, kLeavingPollMs = 2;
constexpr int64_t kMovingKeysMsMax = 2000;
// A live replica acknowledges every second. The service manager may wait only as long as shutdown-timeout, and the
// dataset still has to be saved.
constexpr int64_t kSilenceMsMax = 3000;
// It has been asked, and gets this long to answer.
constexpr int64_t kAnswerMs = 1000;
// After a hand-over, clients that retry still get redirections.
constexpr int64_t kRedirectMs = 200;
// What a save writes at least, to judge whether one still fits into the time there is.
constexpr int64_t kSaveBytesPerMs = 50 << 10;
// A disk this many times slower than that is still waited for by systemd.
constexpr int64_t kSlowDisk = 10;
// An ordinary script ends within this time, so that it is never cut short.
constexpr int64_t kScriptGraceMs = 1000;

bool IsLoading(const Services& services) { return services.durability.loading() || services.replication.loading(); }

bool ServesSlots(const Services& services) {
  if (services.bus == nullptr) return false;
  const cluster::NodeView& me = services.bus->core().me();
  return me.is(cluster::kPrimary) && me.slot_count != 0;
}

// Whether a failure to save this node's data would lose nothing, although it has no link to a primary.
bool IsDispensableCopy(const Services& services) {
  const bool has_own_data = services.bus != nullptr ? ServesSlots(services) : !services.replication.is_replica();
  if (has_own_data) return false;
  if (services.keyspace.size() == 0) return true;
  if (services.bus == nullptr) return false;
  // A replica with a full disk may be unable to synchronise with a healthy primary.
  const cluster::Core& core = services.bus->core();
  const cluster::NodeView* primary = core.Find(core.me().primary.view());
  return primary != nullptr && !primary->is(cluster::kPfail | cluster::kFail) &&
         primary->offset >= services.replication.data_offset();
}

// The last writes run on the loop thread, which handles no signals meanwhile. A second SIGINT must still end the
// process, as in Redis.
class ImpatientInterrupt {
 public:
  ImpatientInterrupt() {
    struct sigaction at_once{};
    at_once.sa_handler = [](int) { _exit(1); };
    sigaction(SIGINT, &at_once, &usual_);
  }
  ~ImpatientInterrupt() { sigaction(SIGINT, &usual_, nullptr); }
  ImpatientInterrupt(const ImpatientInterrupt&) = delete;

 private:
  struct sigaction usual_{};
};

}  // namespace

Error Lifecycle::RequestShutdown(const ShutdownOptions& options, CommandContext* client) {
  log::Notice("User requested shutdown...");
  if (options.safe && !options.force && !options.failover && ServesSlots(services_)) {
    log::Warning("{}", kNotSafe);
    return std::string(kFailed);
  }
  signalled_ = signalled() || client == nullptr;
  // A client's SHUTDOWN may be called off, and systemd would end who serves on after this.
  if (client == nullptr) TellSystemd(services_.config, "STOPPING=1\nSTATUS=Shutting down");
  if (shutting_down()) {
    Join(options, client == nullptr);
  } else {
    if (client != nullptr) requested_ms_ = loop_.now().mono_ms();
    Begin(options);
  }
  if (loop_.stopped()) return {};
  if (!shutting_down()) return std::string(kFailed);
  if (client != nullptr)
    Defer(*client, BlockKind::kShutdown, 0, [](Session& session, WakeReason) { session.reply.Error(kFailed); });
  return {};
}

void Lifecycle::OnSignal(const ShutdownOptions& options) {
  if (!pending_signal_ && !shutting_down()) requested_ms_ = loop_.now().mono_ms();
  pending_signal_ = options;
  if (services_.scripts.running().active())
    log::Notice("A script is running. If it has written, the shutdown waits until it ends");
  loop_.Post([this] { ObeySignal(); });
}

void Lifecycle::ObeySignal() {
  if (const auto options = std::exchange(pending_signal_, std::nullopt))
    static_cast<void>(RequestShutdown(*options, nullptr));  // it logs a failure
}

void Lifecycle::OnScriptRunning() {
  if ((!pending_signal_ && !shutting_down()) || loop_.stopped()) return;
  RunningScript& script = services_.scripts.running();
  const int64_t waited_ms = loop_.now().mono_ms() - requested_ms_;
  if (std::min(waited_ms, script.figures().duration_ms) < kScriptGraceMs) return;
  // A script that has written runs to its end, as in Redis. Until then the dataset cannot be saved, because it holds a
  // part of the script's writes.
  static_cast<void>(script.Kill(script.figures().purpose));
}

void Lifecycle::Begin(const ShutdownOptions& options) {
  options_ = options;
  handed_over_ = false;
  deadline_ms_ = loop_.now().mono_ms() + services_.config.shutdown_timeout * 1000;
  if (!IsLoading(services_)) {
    if (services_.cluster != nullptr) services_.cluster->EndMigrations("this node is shutting down");
    if (WaitForMovingKeys() || StartHandOver() || StartWaiting()) return;
  }
  if (!StartLeaving()) Finish();
}

// The deadline stays. A later SHUTDOWN replaces the options, as in Redis, except that only NOSAVE cancels a SAVE. A
// signal only adds to them.
void Lifecycle::Join(const ShutdownOptions& options, bool by_signal) {
  using Save = ShutdownOptions::Save;
  const ShutdownOptions earlier = std::exchange(options_, options);
  if (options.save == Save::kAsConfigured && (by_signal || earlier.save == Save::kSave)) options_.save = earlier.save;
  if (by_signal) {
    options_.force |= earlier.force;
    options_.failover |= earlier.failover && !options.now;
  }
  if (!options.now) return;
  const bool handing_over = stage_ == Stage::kHandingOver || stage_ == Stage::kRedirecting;
  if (options.failover && (handing_over || StartHandOver())) return;
  if (stage_ == Stage::kHandingOver) services_.bus->CancelHandOver();
  FinishOrAnswer();
}

bool Lifecycle::WaitForMovingKeys() {
  if (options_.now || services_.config.shutdown_timeout == 0 || !services_.migrator.busy()) return false;
  stage_ = Stage::kMovingKeys;
  waiting_since_ms_ = loop_.now().mono_ms();
  return true;
}

bool Lifecycle::StartHandOver() {
  const int64_t limit_ms = std::min(kHandOverMsMax, deadline_ms_ - loop_.now().mono_ms());
  if (!options_.failover || !ServesSlots(services_) || limit_ms <= 0) return false;
  const Stage before = std::exchange(stage_, Stage::kHandingOver);
  const Error error = services_.bus->HandOver(limit_ms, [this](bool handed_over) { HandOverEnded(handed_over); });
  if (!error) return true;
  stage_ = before;
  log::Notice("The slots are not handed over: {}", error.text().substr(4));
  return false;
}

void Lifecycle::HandOverEnded(bool handed_over) {
  if (stage_ != Stage::kHandingOver) return;
  handed_over_ = handed_over;
  if (handed_over) {
    stage_ = Stage::kRedirecting;
    services_.clients.Unpause(Clients::PauseReason::kShutdown);
    redirecting_ = loop_.After(kRedirectMs, [this] { FinishOrAnswer(); });
  } else if (!StartWaiting()) {
    FinishOrAnswer();
  }
}

bool Lifecycle::StartWaiting() {
  if (options_.now || services_.config.shutdown_timeout == 0 || services_.replication.is_replica() ||
      services_.replication.AllReplicasCaughtUp())
    return false;
  stage_ = Stage::kWaiting;
  waiting_since_ms_ = loop_.now().mono_ms();
  services_.clients.Pause(Clients::PauseReason::kShutdown, Clients::PauseScope::kWrites, INT64_MAX / 2);
  services_.replication.RequestAcknowledgements();
  log::Notice("Shutting down: waiting up to {} seconds for replicas to catch up; writes are paused meanwhile",
              services_.config.shutdown_timeout);
  return true;
}

bool Lifecycle::StartLeaving() {
  if (services_.bus == nullptr || stage_ == Stage::kLeaving || options_.now || services_.config.shutdown_timeout == 0 ||
      services_.durability.loading())
    return false;
  services_.bus->BeginStop(services_.config.appendonly || options_.save != ShutdownOptions::Save::kNoSave);
  if (services_.bus->core().MayExit()) return false;
  stage_ = Stage::kLeaving;
  // This node has given up its lease.
  if (ServesSlots(services_))
    services_.clients.Pause(Clients::PauseReason::kShutdown, Clients::PauseScope::kWrites, INT64_MAX / 2);
  const int64_t limit_ms = std::clamp(ms_left() - (MustSave() ? SaveMs() : 0), kLeavingMsMin, kLeavingMsMax);
  AwaitVoters(loop_.now().mono_ms() + limit_ms);
  return true;
}

void Lifecycle::AwaitVoters(int64_t until_ms) {
  leaving_ = loop_.After(kLeavingPollMs, [this, until_ms] {
    if (stage_ != Stage::kLeaving) return;
    const bool may_exit = services_.bus->core().MayExit();
    if (!may_exit && loop_.now().mono_ms() < until_ms) return AwaitVoters(until_ms);
    if (!may_exit) log::Warning("Shutting down although the remaining voters may be no majority without this node");
    FinishOrAnswer();
  });
}

void Lifecycle::Stay() {
  stage_ = Stage::kServing;
  TellSystemd(services_.config, "STATUS=Still serving after a failed or aborted shutdown");
  redirecting_.reset();
  services_.clients.Unpause(Clients::PauseReason::kShutdown);
  if (services_.bus != nullptr) services_.bus->CancelHandOver();
}

bool Lifecycle::Abort() {
  if (!shutting_down()) return false;
  Stay();
  log::Notice("Shutdown aborted; the server keeps running");
  AnswerWaiting();
  return true;
}

void Lifecycle::Cron() {
  if (stage_ == Stage::kMovingKeys) {
    const int64_t waited_ms = loop_.now().mono_ms() - waiting_since_ms_;
    if (services_.migrator.busy() && waited_ms < std::min(kMovingKeysMsMax, services_.config.shutdown_timeout * 1000))
      return;
    if (!StartHandOver() && !StartWaiting()) FinishOrAnswer();
    return;
  }
  if (stage_ != Stage::kWaiting) return;
  const bool caught_up = services_.replication.AllReplicasCaughtUp();
  const int64_t now_ms = loop_.now().mono_ms();
  const bool silent =
      now_ms - waiting_since_ms_ > kAnswerMs && now_ms - services_.replication.LaggardsSilentSinceMs() > kSilenceMsMax;
  // Data that only this node may have is saved afterwards, within the same time if it can be.
  const int64_t all_ms = services_.config.shutdown_timeout * 1000;
  const int64_t save_ms = MustSave() && SaveMs() < all_ms ? SaveMs() : 0;
  const int64_t wait_until_ms = std::min(std::max(deadline_ms_ - save_ms, waiting_since_ms_ + kAnswerMs), deadline_ms_);
  if (!caught_up && !silent && now_ms < wait_until_ms) return;
  if (!caught_up)
    log::Warning("Some replicas {}; they will request the missing data when they reconnect",
                 silent ? "are not responding, so the shutdown does not wait for them" : "did not catch up in time");
  // A replica that was still synchronising when the shutdown began can take over now.
  if (caught_up && StartHandOver()) return;
  FinishOrAnswer();
}

void Lifecycle::FinishOrAnswer() {
  if (!StartLeaving() && !Finish()) AnswerWaiting();
}

void Lifecycle::AnswerWaiting() {
  std::vector<Session*> waiting;
  for (const auto& [id, session] : services_.clients.all())
    if (session->blocked().kind == BlockKind::kShutdown) waiting.push_back(session);
  for (Session* session : waiting) services_.blocking.Wake(*session, WakeReason::kReady);
}

// About how long a save takes at most.
int64_t Lifecycle::SaveMs() const {
  const size_t bytes = services_.memory.Measure();
  return static_cast<int64_t>(bytes) / kSaveBytesPerMs;
}

// Whether it was asked for, or configured while the data may be nowhere else.
bool Lifecycle::MustSave() const {
  if (options_.save != ShutdownOptions::Save::kAsConfigured) return options_.save == ShutdownOptions::Save::kSave;
  return !services_.config.save.empty() && !services_.config.appendonly && !handed_over_;
}

// A save that only the configuration requests is optional if the new primary or the AOF has the data too. It is skipped
// if it would hardly end within shutdown-timeout, because the service manager might kill the process meanwhile.
bool Lifecycle::WorthSaving() const {
  if (services_.config.save.empty() || options_.save == ShutdownOptions::Save::kNoSave) return false;
  if (SaveMs() <= ms_left()) return true;
  log::Notice("The dataset is not saved: that could exceed shutdown-timeout, and {}",
              handed_over_ ? "a replica has it" : "the append-only file holds it");
  return false;
}

bool Lifecycle::Finish() {
  if (options_.safe && !options_.force && ServesSlots(services_)) {
    log::Warning("{}", kNotSafe);
    Stay();
    return false;
  }
  const bool discards = options_.save == ShutdownOptions::Save::kNoSave;
  // Half a dataset must not replace the whole one on disk.
  if (IsLoading(services_)) options_.save = ShutdownOptions::Save::kNoSave;
  const bool elsewhere_too = handed_over_ || services_.replication.primary_link_up();
  std::optional<ImpatientInterrupt> exits_at_once;
  if (signalled_) exits_at_once.emplace();
  ExtendSystemdTimeout(services_.config,
                       kTimeoutExtensionMs + kSlowDisk * SaveMs());  // this blocks the loop
  // Half of what a script does must not be on disk.
  const bool amid_script = services_.scripts.running().active();
  const bool saves = MustSave() || WorthSaving();
  if (!amid_script && (saves || services_.config.appendonly)) services_.replication.ApplyWaitingCommands();
  const Error error = services_.durability.FinishForShutdown(
      {.rdb = saves,
       .even_unchanged_rdb = options_.save == ShutdownOptions::Save::kSave,
       .missing_aof_base = !amid_script && (!elsewhere_too || SaveMs() <= ms_left()),
       .discards_crash_log = discards});
  if (error) {
    const bool elsewhere =
        (elsewhere_too || IsDispensableCopy(services_)) && options_.save != ShutdownOptions::Save::kSave;
    if (!options_.force && !elsewhere && options_.save != ShutdownOptions::Save::kNoSave) {
      log::Warning(
          "Not shutting down, because data would be lost: {}. The server keeps running; use SHUTDOWN FORCE or NOSAVE "
          "to stop anyway.",
          error.text());
      Stay();
      return false;
    }
    const std::string_view holder = handed_over_ ? "; the new primary has the data" : "; a primary has the data";
    log::Warning("Shutting down although saving failed{}: {}", elsewhere ? holder : "", error.text());
  }
  if (!signalled_) TellSystemd(services_.config, "STOPPING=1");
  log::Notice("Tessera is now ready to exit, bye bye...");
  exit_code_ = 0;
  loop_.Stop();
  return true;
}

}  // namespace tessera
