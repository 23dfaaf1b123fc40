// What node.cc and node_options.cc share: the parts of a server with its clients' sockets and signals.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "server/frontend/frontend.h"
#include "server/memory/oom_score.h"
#include "server/metrics/activity_collector.h"
#include "server/metrics/monitoring.h"
#include "server/net/stop_signals.h"
#include "server/node.h"
#include "server/parts.h"
#include "server/process/password_files.h"
#include "server/process/setup_checks.h"
#include "server/replication/copy/target_state.h"

namespace tessera {

struct Node::Shell : Parts {
  Shell(config::Options& options, DataFiles& files);

  Monitoring monitoring;
  ActivityCollector activity_collector{disk};
  SetupLog setup_log;
  Frontend frontend;
  OomScore oom_score;
  std::optional<PasswordFiles> password_files;
  std::unique_ptr<StopSignals> signals;
  DiskThread log_thread{loop};

  void WireLoop();
  void StartTimers();
  void StartLogThread();

  // The end of each loop iteration, and its steps.
  void EndIteration();
  void PollBusBeforeReplies();
  void ResumeWaitingClients();
  void CountIteration();

  // These apply the options and subscribe to their changes (node_options.cc).
  void WireOptions(config::Options& options);
  void WireMemoryOptions(config::Options& options);
  void WireTlsOptions(config::Options& options);
  void WireNetworkOptions(config::Options& options);
  void WireProcessOptions(config::Options& options);
  void WireStatisticsOptions(config::Options& options);
  void WirePersistenceOptions(config::Options& options);
  void WireClusterOptions(config::Options& options);

  bool TendKeyspace();  // a slice of background work; true while there is more
  bool ExpireSome();
  bool CompactSome();
  void ServeBusInCommand();
  void ServeAmidScript(bool busy);
  store::ExpiryMode CurrentExpiryMode() const;
  void WatchSignals();
  void Cron();
  void SayMemoryLimit() const;
  void CheckMemoryLimit();
  void ReadMemoryLimit();
  void FollowDirectory();
  void CountRestarts();
  void CheckCertificates();
  void InformCrashReport();
  void InformSystemd();        // of what `systemctl status` shows
  int resize_steps_left = 0;   // until the next Cron
  int64_t nothing_due_ms = 0;  // unix; when keys that have expired were last sought in vain
  uint64_t dirty_when_tended = 0;
  const copy::TargetState copy_state{keyspace};
  bool follows_directory = false;
  bool ready = false;
  std::string systemd_notified;
};

}  // namespace tessera
