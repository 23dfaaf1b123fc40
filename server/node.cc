#include "server/node.h"

#include <fmt/ranges.h>
#include <pthread.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <csignal>
#include <cstring>
#include <filesystem>
#include <optional>
#include <utility>

#include "cluster/base/slot.h"
#include "server/base/random.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/files/cluster_files.h"
#include "server/cluster/settings/settings_shell.h"
#include "server/config/options.h"
#include "server/config/special_options.h"
#include "server/config/wait_limit.h"
#include "server/durability/disk_watch.h"
#include "server/execution/command_accounting.h"
#include "server/memory/huge_pages.h"
#include "server/memory/memory_usage.h"
#include "server/memory/tiering/tiering.h"
#include "server/metrics/info.h"
#include "server/metrics/metrics.h"
#include "server/node_shell.h"
#include "server/process/crash_report.h"
#include "server/process/open_files.h"
#include "server/process/pid_file.h"
#include "server/process/systemd.h"
#include "server/records/log.h"
#include "server/replication/replicas.h"
#include "server/scripting/scripts.h"
#include "server/store/hash.h"

namespace tessera {
namespace {

constexpr int kCronMs = 100;
constexpr int kResizeStepsPerCron = 16;
constexpr uint64_t kKeysFreedMin = 200, kKeysFreedMax = 2000;  // in a turn
constexpr int kDirectoryCheckMs = 1000;
constexpr int kMemoryLimitCheckMs = 5000;
constexpr int kCrashInfoMs = 10000;
constexpr int kMemoryMeasureMs = 1000;
constexpr int kStatusMs = 1000;
constexpr int kCertificateCheckMs = 1000;
constexpr int kSetupCheckMs = 1000;

store::KeyspaceOptions KeyspaceOptionsOf(const config::Config& config) {
  return {.databases = static_cast<int>(config.databases),
          .cluster = config.cluster_enabled,
          .slot_memory = config.cluster_enabled && (config.cluster_slot_stats_enabled & config::kSlotMemory) != 0,
          .hash_seed = config.hash_seed.empty() ? RandomSeed() : store::HashKey(config.hash_seed, 0),
          .slot_of = config.cluster_enabled ? cluster::OrdinarySlotOf : nullptr};
}

// A node of a cluster hands over unless the option says something else.
Lifecycle::ShutdownOptions ShutdownOptionsOf(uint8_t flags, bool in_cluster) {
  using Save = Lifecycle::ShutdownOptions::Save;
  if (flags == 0 && in_cluster) flags = config::kShutdownFailover;
  return {.save = (flags & config::kShutdownSave) != 0     ? Save::kSave
                  : (flags & config::kShutdownNoSave) != 0 ? Save::kNoSave
                                                           : Save::kAsConfigured,
          .now = (flags & config::kShutdownNow) != 0,
          .force = (flags & config::kShutdownForce) != 0,
          .safe = (flags & config::kShutdownSafe) != 0,
          .failover = in_cluster && (flags & config::kShutdownFailover) != 0};
}

}  // namespace

Node::Shell::Shell(config::Options& options, DataFiles& files)
    : Parts(options, files, KeyspaceOptionsOf(options.config())),
      monitoring(loop, services),
      frontend(loop, services) {}

Node::Node(config::Options& options, DataFiles& files)
    : files_(files), shell_(std::make_unique<Shell>(options, files)) {
  const std::string_view huge_pages[] = {"disable-thp"};
  if (options.Get(huge_pages).at(0).second == "yes") DisableHugePages();
  shell_->keyspace.SeedRandom(RandomSeed());  // hash-seed must not make SPOP and RANDOMKEY repeat themselves
  shell_->WireOptions(options);
  shell_->WireLoop();
  shell_->StartTimers();
  crash_report::SetCommands(&shell_->commands);
}

Node::~Node() { crash_report::SetCommands(nullptr); }

// Who may delete what has expired: nobody while loading, only the primary when we follow one, and nobody while writes
// are paused, because an expiry is a write too.
store::ExpiryMode Node::Shell::CurrentExpiryMode() const {
  if (durability.loading()) return store::ExpiryMode::kIgnore;
  // The keys of slots that come here expire by their source's word.
  if (unit.client() != nullptr && unit.client()->kind == SessionKind::kSlotSource)
    return store::ExpiryMode::kHideExpired;
  // A node may be a replica before it knows where its primary is.
  const bool replica = replication.is_replica() || (bus != nullptr && bus->core().me().is(cluster::kReplica));
  const int64_t now_us = std::max(loop.now().mono_us, dispatcher.last_us());  // as for the commands that are held back
  // A restarted primary may have been replaced. A deletion would keep it from continuing its successor's stream.
  const bool unconfirmed = bus != nullptr && bus->core().ComparesWithReplicas();
  // A deletion that cannot be committed would fail every reply that may show it, such as those of SCAN and scripts.
  const bool cannot_commit = commits.on() && !bus->SyncWriteRefusal().empty();
  // The source of a copy may have extended the key's life already.
  const bool imports = config.import_mode || copy_state.is_active();
  if (!replica && !unconfirmed && !cannot_commit && !imports && !clients.writes_paused(now_us / 1000))
    return store::ExpiryMode::kDeleteExpired;
  if (config.import_mode && unit.client() != nullptr && unit.client()->import_source)
    return store::ExpiryMode::kHideExpired;
  // A client's write, where replicas are writable, must not go to what is gone.
  return unit.client_writes() ? store::ExpiryMode::kDeleteExpired : store::ExpiryMode::kHideExpired;
}

void Node::Shell::ServeBusInCommand() {
  replication.PingReplicas();
  frontend.FlushReplicas();
  loop.ServeUrgent();
}

// As in a turn, but nobody's command runs.
void Node::Shell::ServeAmidScript(bool busy) {
  const bool hears_before = busy && bus != nullptr && bus->MustPollBusBeforeReplies();
  ServeBusInCommand();
  if (hears_before) bus->OnBusPolled();
  lifecycle.OnScriptRunning();
  if (!busy) return;
  frontend.PollOtherClients();
  durability.WriteLog();
  frontend.FlushReplies();
}

// The order matters: all commands of this iteration must have run before the AOF is written, and the AOF must be
// written before their replies are sent.
void Node::Shell::EndIteration() {
  if (bus != nullptr && bus->MustPollBusBeforeReplies()) PollBusBeforeReplies();
  ResumeWaitingClients();
  tracking.EndOfTurn();
  durability.EndOfTurn();
  if (commits.FollowDisk(durability.holds_replies_for_syncs(), loop.now().mono_ms())) loop.Post([] {});
  if (bus != nullptr) bus->EndOfTurn();
  frontend.EndOfIteration();
  buffers.EndIteration();
  CountIteration();
}

// cluster/write_lease.h explains why replies wait for this.
void Node::Shell::PollBusBeforeReplies() {
  // The AOF comes first, or a kill in between would leave a replica with more data and cost a failover.
  durability.WriteLogEarly();
  frontend.FlushReplicas();
  loop.urgent().RunReady();
  bus->OnBusPolled();
}

// Pauses end, timeouts pass and keys become ready (by expiry, for example) outside of commands too.
void Node::Shell::ResumeWaitingClients() {
  if (clients.any_pause()) clients.ReleasePaused(loop.now().mono_ms());
  dispatcher.CatchUp(loop.now().mono_us);
  if (blocked_keys.NextRetryUs() != 0) blocked_keys.NoteDue(MonotonicUs());
  if (blocked_keys.any_ready() || blocked_keys.any_held()) blocked_keys.Serve(dispatcher.UnixMs(loop.now()));
  if (blocking.has_conditions()) blocking.WakeSatisfied();
  if (blocking.NextDeadlineUs() != 0) blocking.WakeExpired(MonotonicUs());
}

void Node::Shell::CountIteration() {
  const int64_t end_us = MonotonicUs();
  const int64_t duration_us = std::max<int64_t>(end_us - loop.TakeTurnStartUs(), 0);
  ++stats.eventloop_cycles;
  stats.eventloop_duration_us += static_cast<uint64_t>(duration_us);
  activity_collector.OnIteration(duration_us, activity);
  dispatcher.set_last_us(end_us);
}

void Node::Shell::WireLoop() {
  keyspace.AskForExpiryMode([this] { return CurrentExpiryMode(); });
  loop.OnClockSet([this](int64_t forward_ms) { keyspace.ClockWasSet(forward_ms); });
  loop.SleepNoLongerThan([this] {
    const int64_t deadline_us = blocking.NextDeadlineUs(), retry_us = blocked_keys.NextRetryUs();
    return deadline_us == 0 || retry_us == 0 ? deadline_us + retry_us : std::min(deadline_us, retry_us);
  });
  loop.AtEndOfTurn([this] { EndIteration(); });
  scripts.running().Meanwhile([this](bool busy) { ServeAmidScript(busy); });
  scheduler.OnKeepAlive([this] { ServeBusInCommand(); });
  loop.AddBackgroundWork([this] { return TendKeyspace(); });
}

void Node::Shell::StartTimers() {
  loop.Every(kCronMs, [this] { Cron(); });
  loop.Every(kDirectoryCheckMs, [this] { FollowDirectory(); });
  loop.Every(kCertificateCheckMs, [this] { CheckCertificates(); });
  loop.Every(kSetupCheckMs, [this] { setup_log.Update(services); });
  loop.Every(kMemoryMeasureMs, [this] { memory.Measure(); });
  loop.Every(kMemoryLimitCheckMs, [this] { CheckMemoryLimit(); });
  loop.Every(kCrashInfoMs, [this] { InformCrashReport(); });
  if (!IsUnderSystemd(config)) return;
  loop.Every(kExtendTimeoutEveryMs, [this] {
    if (!ready || lifecycle.shutting_down()) ExtendSystemdTimeout(config, kTimeoutExtensionMs);
  });
  loop.Every(kStatusMs, [this] {
    if (ready && !lifecycle.shutting_down()) InformSystemd();
  });
}

void Node::Shell::StartLogThread() {
  log_thread.Run([] { pthread_setname_np(pthread_self(), "log"); }, nullptr);
  log::StartQueue([this](std::function<void()> job) { log_thread.Run(std::move(job), nullptr); });
}

void Node::Shell::CheckCertificates() {
  if (small_files.certificates.is_busy()) return;
  const std::optional<Tls::Reload> reload = tls.PrepareReload();
  if (!reload) return;
  small_files.certificates.Run([read = reload->read](const FileWorker::Progress&) { return read(); }, reload->finish);
}

bool Node::Shell::TendKeyspace() {
  keyspace.SetNow(loop.now().unix_ms);
  // Few keys are freed between two requests, and more after many: these may make garbage as fast.
  const uint64_t changes = stats.dirty - std::exchange(dirty_when_tended, stats.dirty);
  const bool more_to_free = keyspace.FreeStep(std::min(kKeysFreedMin + 2 * changes, kKeysFreedMax));
  if (!more_to_free && lazy_free.pending() == 0 && !durability.is_saving_flush()) blocking.WakeFreeing();
  const bool more_due = ExpireSome();
  const bool more_to_compact = CompactSome();
  const bool more_to_evict = eviction.Step();
  if (resize_steps_left > 0) resize_steps_left = keyspace.ResizeStep() ? resize_steps_left - 1 : 0;
  return more_to_free || more_due || more_to_compact || more_to_evict || resize_steps_left > 0;
}

bool Node::Shell::CompactSome() {
  // A loader runs the loop from within its own work, and may hold entries meanwhile.
  if (services.server_state.is_loading() || services.options.debug.pause_cron) return false;
  const bool more_to_compress = compression.Step(loop.now().mono_us);
  const bool more = compaction.Step(loop.now().mono_us);
  eviction.SetCeiling(compaction.ceiling(), compaction.pressure());
  return more || more_to_compress;
}

bool Node::Shell::ExpireSome() {
  // A busy loop has many turns in a millisecond, and no key expires between them.
  if (services.options.debug.pause_cron || keyspace.now_ms() == nothing_due_ms) return false;
  const uint64_t expired = stats.expired_keys;
  const int64_t start_us = MonotonicUs();
  const bool more_due = keyspace.ExpireStep().more_due;
  // Expiry may wait for values from the disk, whose arrival wakes the loop only once.
  if (!more_due && !keyspace.awaits_expiring_values()) nothing_due_ms = keyspace.now_ms();
  stats.expired_time_cap_reached += more_due;
  if (stats.expired_keys != expired) {
    const int64_t duration_us = MonotonicUs() - start_us;
    stats.expire_cycle_us += static_cast<uint64_t>(duration_us);
    latency.Offer("expire-cycle", duration_us);
  }
  return more_due;
}

// A directory that was removed, or a volume that was taken away, and is there again is another one of the same name;
// this process still stands in the one that is gone. From then on it follows the name: what it has found may be the
// place where the volume is mounted a moment later.
void Node::Shell::FollowDirectory() {
  using Place = struct stat;
  Place here{}, named{};
  if (stat(config.dir.c_str(), &named) != 0) return;
  char path[PATH_MAX];
  const bool gone =
      stat(".", &here) != 0 || here.st_nlink == 0 || (getcwd(path, sizeof path) == nullptr && errno == ENOENT);
  const bool elsewhere = here.st_dev != named.st_dev || here.st_ino != named.st_ino;
  if (!elsewhere || !(gone || follows_directory) || chdir(config.dir.c_str()) != 0) return;
  follows_directory = true;
  log::Warning("The data directory {} was replaced: writing all files to it again", config.dir);
  if (bus != nullptr) bus->DirectoryReplaced();
  durability.DirectoryReplaced();
  replication.deployment().Save();
}

void Node::Shell::CountRestarts() {
  const std::vector<DataRecord::Run>& runs = durability.earlier_runs();
  for (size_t i = 0; i < runs.size(); ++i) {
    const int64_t restarted_s = i + 1 < runs.size() ? runs[i + 1].started_s : UnixUs() / 1'000'000;
    activity.AddRepetition(runs[i].has_stopped ? RepeatedEvent::kRestart : RepeatedEvent::kCrash, {}, restarted_s);
    if (!runs[i].has_stopped) activity.AddEvent("Restarted after a crash or a kill", restarted_s);
  }
}

void Node::Shell::Cron() {
  if (services.options.debug.pause_cron) {  // what was promised is kept all the same: syncs, a shutdown
    durability.Cron(replication.primary_link_up());
    return lifecycle.Cron();
  }
  const Now& now = loop.now();
  stats.ops.Sample(now.mono_us, stats.commands_processed);
  stats.input_bytes.Sample(now.mono_us, stats.net_input_bytes);
  stats.output_bytes.Sample(now.mono_us, stats.net_output_bytes);
  stats.repl_input_bytes.Sample(now.mono_us, stats.net_repl_input_bytes);
  stats.repl_output_bytes.Sample(now.mono_us, stats.net_repl_output_bytes);
  stats.cycles.Sample(now.mono_us, stats.eventloop_cycles);
  stats.cycles_us.Sample(now.mono_us, stats.eventloop_duration_us);
  // The allocator takes a tenth of a millisecond to tell, which everybody waits for.
  if (config.maxmemory != 0 || memory.Estimate() > stats.peak_memory)
    stats.peak_memory = std::max<size_t>(stats.peak_memory, memory.Measure());
  clients.held().ReleaseOverdue(now.mono_us, WaitLimitMs(config.cluster_node_timeout));
  eviction.Check();
  resize_steps_left = kResizeStepsPerCron;
  frontend.Cron();
  if (frontend.listeners().awaits_readiness() && ready && stats.proxy_unreachable_shards == 0 &&
      NotReadyReason(services).empty())
    frontend.listeners().OnReady();
  durability.Cron(replication.primary_link_up());
  durability.disk_watch().Update(bus != nullptr ? bus->disk_state() : durability.disk_state(), now.mono_ms(),
                                 config.cluster_node_timeout);
  activity_collector.Cron(services, now);
  replication.Cron();
  lifecycle.Cron();
  oom_score.Adjust(config, replication.is_replica());  // roles change
}

void Node::Shell::InformSystemd() {
  const std::string reason = NotReadyReason(services);
  std::string status = reason.empty() ? "STATUS=Ready to accept connections" : "STATUS=Not ready: " + reason;
  if (status == systemd_notified) return;
  TellSystemd(config, status.c_str());
  systemd_notified = std::move(status);
}

void Node::Shell::InformCrashReport() {
  constexpr std::string_view kAll[] = {"all"};
  if (crash_report::enabled()) crash_report::SetInfo(RenderInfo(services, loop.now(), kAll));
}

void Node::Shell::SayMemoryLimit() const {
  const std::string maxmemory =
      config.maxmemory == 0 ? std::string("maxmemory is not set")
      : config.maxmemory_percent == 0
          ? fmt::format("maxmemory is {}", HumanBytes(config.maxmemory))
          : fmt::format("maxmemory {} of it is {}",
                        config.maxmemory_percent < 0 ? fmt::format("auto ({}%)", config::kMaxmemoryAutoPercent)
                                                     : fmt::format("{}%", config.maxmemory_percent),
                        HumanBytes(config.maxmemory));
  if (container_memory.limit_bytes == 0) {
    log::Notice("Memory: no container limit, the machine has {}; {}", HumanBytes(SystemMemory()), maxmemory);
    return;
  }
  log::Notice("Memory: the container may use {} (cgroup v{}, {}); {}", HumanBytes(container_memory.limit_bytes),
              container_memory.version, container_memory.source, maxmemory);
  if (config.maxmemory == 0 && config.tiering_dir.empty())
    log::Warning(
        "Without maxmemory the data may fill the container and leave no room for buffers; consider 'maxmemory auto' "
        "({}% of the limit) and a maxmemory-policy",
        config::kMaxmemoryAutoPercent);
  else if (config.maxmemory > container_memory.limit_bytes / 100 * 90)
    log::Warning(
        "maxmemory leaves less than 10% of the container's memory for buffers, fragmentation and snapshots: the kernel "
        "may kill the server");
}

// A container's limit may be changed while it runs.
void Node::Shell::CheckMemoryLimit() {
  if (config.container_share.Of(ReadContainerMemory().limit_bytes) == container_memory.limit_bytes) return;
  ReadMemoryLimit();
  log::Notice("The memory limit of the container has changed");
  SayMemoryLimit();
}

void Node::Shell::ReadMemoryLimit() {
  container_memory = ReadContainerMemory();
  config::SetMemoryLimit(services.options.mutable_config(), UsableMemory(container_memory, SystemMemory()));
  container_memory.limit_bytes = config.container_share.Of(container_memory.limit_bytes);
  eviction.OptionsChanged();
  buffers.OptionsChanged();
  client_limits.OptionsChanged();
}

void Node::Shell::WatchSignals() {
  std::signal(SIGPIPE, SIG_IGN);
  std::signal(SIGHUP, SIG_IGN);
  std::signal(SIGXFSZ, SIG_IGN);  // a file that may not grow is a write that fails, as on a full disk
  signals = std::make_unique<StopSignals>(loop.urgent(), [this](int signal) {
    // A second signal while the first is still being obeyed means it.
    const bool again = lifecycle.signalled();
    const std::string_view name = signal == SIGTERM ? "SIGTERM" : "SIGINT";
    if (again)
      log::Warning("Received {} scheduling shutdown..., for the second time: not waiting any longer", name);
    else
      log::Notice("Received {} scheduling shutdown..., finishing the work in progress", name);
    if (again && signal == SIGINT) std::_Exit(1);
    auto options =
        ShutdownOptionsOf(signal == SIGTERM ? config.shutdown_on_sigterm : config.shutdown_on_sigint, bus != nullptr);
    options.now |= again;
    options.failover &= !again;
    lifecycle.OnSignal(options);
  });
}

int Node::Run(const StartHooks& hooks, const std::map<std::string, std::string>& password_files) {
  Shell& p = *shell_;
  p.stats.started_us = MonotonicUs();
  p.stats.started_unix_ms = ReadClock().unix_ms;
  if (!p.config.aclfile.empty()) {
    if (const std::string error = p.user_file.Load(); !error.empty()) {
      log::Warning("Aborting the start because of ACL errors: {}", error);
      return 1;
    }
  }
  if (const std::string reason = hooks.check(p.users.default_user()->enters_freely()); !reason.empty()) {
    log::Warning("{}. Exiting.", reason);
    return 1;
  }
  p.password_files.emplace(p.services, password_files);
  p.loop.Every(kCertificateCheckMs, [&files = *p.password_files] { files.Check(); });
  p.setup_log.Update(p.services);  // before the steps that such a mistake can make fail
  p.WatchSignals();
  if (const int64_t possible = ReserveFiles(p.config.maxclients, p.config.has_bus()); possible < p.config.maxclients) {
    if (possible == 0) {
      log::Warning("The limit on open files ('ulimit -n') is too low to run a server. Exiting.");
      return 1;
    }
    log::Warning("maxclients is {}, but the limit on open files ('ulimit -n') allows only {}: using that value.",
                 p.config.maxclients, possible);
    p.services.options.mutable_config().maxclients = possible;
  }
  if (FilesBeyondMaxClients(p.config.maxclients, p.config.has_bus()) < kFilesBeyondMaxClients)
    log::Notice("The limit on open files ('ulimit -n') leaves nodes and operators fewer connections beyond maxclients");
  log::Notice("Running mode={}, port={}.", p.config.cluster_enabled ? "cluster" : "standalone", p.config.port);
  if (const Error error = Tls::Wanted(p.config) ? p.tls.Configure() : Error()) {
    log::Warning("Failed to configure TLS: {}. Exiting.", error.text());
    return 1;
  }
  if (const Error error = p.frontend.listeners().Open()) {
    log::Warning("Failed listening on port {}: {}. Exiting.", p.config.port != 0 ? p.config.port : p.config.tls_port,
                 error.text());
    return 1;
  }
  if (p.frontend.listeners().addresses().empty()) {
    log::Warning("Configured to not listen anywhere, exiting.");
    return 1;
  }
  if (const Error error = p.monitoring.Listen()) {
    log::Warning("Failed listening for monitoring: {}. Exiting.", error.text());
    return 1;
  }
  p.container_memory.limit_bytes = p.config.container_share.Of(p.container_memory.limit_bytes);
  p.SayMemoryLimit();
  if (p.bus != nullptr) {
    if (const Error error = p.bus->Start()) {
      log::Warning("{}. Exiting.", error.text());
      return 1;
    }
    p.bus->settings().ApplyBeforeLoading();
  } else if (const Error error = RefuseToLeaveGroup(files_, p.config)) {
    log::Warning("{}. Exiting.", error.text());
    return 1;
  }
  if (const Error error = p.StartTiering()) {
    log::Warning("{}. Exiting.", error.text());
    return 1;
  }
  p.replication.deployment().LoadIfSaved();
  p.memory.MarkStartup();
  log::Notice("Listening on {}", fmt::join(p.frontend.listeners().addresses(), ", "));
  log::Notice("Server initialized");
  p.InformCrashReport();
  hooks.listening();
  p.StartLogThread();  // a daemon has now replaced its standard output
  TellSystemd(p.config, "STATUS=Loading the dataset");
  ExtendSystemdTimeout(p.config, kTimeoutExtensionMs);
  const Error error = p.durability.LoadAtStart();
  if (auto past = p.durability.TakePast()) p.replication.RestoreHistory(std::move(*past));
  if (p.loop.stopped()) return p.lifecycle.exit_code();
  if (error) {
    log::Warning("Fatal error loading the DB: {}. Exiting.", error.text());
    return 1;
  }
  if (const Error error = p.durability.StartWriting()) {
    log::Warning("{}. Exiting.", error.text());
    return 1;
  }
  if (p.loop.stopped()) return p.lifecycle.exit_code();
  p.replication.deployment().LoadOrCreate();
  p.replication.replicas().LoadReplicasWithoutExpiry();
  if (p.bus != nullptr) p.bus->DatasetLoaded();
  p.services.scripts.functions().CompileAll();  // so that the log of the start names unusable libraries
  if (!p.config.replicaof_host.empty() && p.bus == nullptr)
    p.replication.Follow(p.config.replicaof_host, static_cast<uint16_t>(p.config.replicaof_port));
  hooks.loaded();
  if (!p.frontend.listeners().awaits_readiness()) p.frontend.listeners().LogReadiness();
  p.ready = true;
  p.activity.Reset();
  p.activity.has_started_empty = p.services.keyspace.size() == 0;
  p.CountRestarts();
  p.activity_collector.Start(p.services, {UnixUs() / 1000, MonotonicUs()});
  p.InformSystemd();
  TellSystemd(p.config, "READY=1");
  p.loop.Run();
  p.frontend.listeners().Close();
  p.frontend.CloseAll();
  if (p.bus != nullptr && !p.durability.disk_watch().hangs()) p.bus->Finish();
  return p.lifecycle.exit_code();
}

void Node::Exit(int code) {
  shell_->frontend.listeners().Close();  // a failed start must not leave its Unix socket behind
  SmallFiles& files = shell_->small_files;
  const bool disk_works = !shell_->durability.disk_watch().hangs();
  files.pid.Run([this, code, disk_works](const FileWorker::Progress&) {
    if (disk_works && code == 0) files_.EndRun();
    pid_file::Remove();
    return Error();
  });
  files.FinishWrites();
  if (shell_->tiering != nullptr) shell_->tiering->RemoveFile();
  log::Flush();
  std::_Exit(code);
}

}  // namespace tessera
