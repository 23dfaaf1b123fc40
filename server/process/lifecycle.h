// How the process ends: SIGTERM, SIGINT and SHUTDOWN all become one request. Loop thread.
//
//   keys        that MIGRATE is moving arrive first, and no more are sent
//   hand over   in cluster mode, if asked: a primary's slots go to a replica first (hand_over.h); its clients
//               are redirected for a moment longer
//   wait        otherwise: writes are held back until the replicas have everything, those included that are still being
//               synchronised, at most shutdown-timeout less what a save needs; then a
//               hand-over is tried again
//   leave       with listed voters: the node runs until the others have a majority without it (departure.h)
//   finish      the append-only file is written and synced, then the dataset saved as configured; the loop stops
//
// A signal that comes during a script waits for the script's end (OnScriptRunning).
//
// A request that comes while an earlier one waits joins it: both end together, and ABORT or a failure cancels both.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "protocol/error.h"
#include "server/clients/session.h"
#include "server/net/event_loop.h"

namespace tessera {

struct CommandContext;
struct Services;

class Lifecycle {
 public:
  struct ShutdownOptions {
    enum class Save : uint8_t { kAsConfigured, kSave, kNoSave };
    Save save = Save::kAsConfigured;
    bool now = false;       // do not wait for lagging replicas
    bool force = false;     // go even if the save fails
    bool safe = false;      // do not go as a primary that serves slots
    bool failover = false;  // hand over first
  };
  Lifecycle(EventLoop& loop, Services& services) : loop_(loop), services_(services) {}

  // Begins the shutdown. Empty = it goes on (the caller gets no reply; `client`, if any, is answered only when it is
  // cancelled or fails), otherwise why not ("ERR ...").
  Error RequestShutdown(const ShutdownOptions& options, CommandContext* client);
  // May be called during a command. The shutdown begins after it.
  void OnSignal(const ShutdownOptions& options);
  // Called often while a script runs. Kills a script that holds up a shutdown, unless it has written.
  void OnScriptRunning();
  // SHUTDOWN ABORT; false when none is under way.
  bool Abort();
  bool shutting_down() const { return stage_ != Stage::kServing; }
  // A signal has requested or joined the current shutdown.
  bool signalled() const { return pending_signal_ || (shutting_down() && signalled_); }
  // Until shutdown-timeout is over.
  int64_t ms_left() const { return std::max<int64_t>(deadline_ms_ - loop_.now().mono_ms(), 0); }
  int exit_code() const { return exit_code_; }
  void Cron();  // every 100 ms: goes on with a shutdown that waits for replicas

 private:
  enum class Stage : uint8_t { kServing, kMovingKeys, kHandingOver, kRedirecting, kWaiting, kLeaving };
  void ObeySignal();
  void Begin(const ShutdownOptions& options);
  void Join(const ShutdownOptions& options, bool by_signal);
  // Keys that MIGRATE has sent are still to be deleted here. False = none are.
  bool WaitForMovingKeys();
  bool StartHandOver();
  void HandOverEnded(bool handed_over);
  // False = nothing to wait for.
  bool StartWaiting();
  bool StartLeaving();  // likewise
  void AwaitVoters(int64_t until_ms);
  bool Finish();
  void FinishOrAnswer();
  void AnswerWaiting();
  void Stay();
  int64_t SaveMs() const;
  bool MustSave() const;
  bool WorthSaving() const;

  EventLoop& loop_;
  Services& services_;
  Stage stage_ = Stage::kServing;
  ShutdownOptions options_;
  bool handed_over_ = false;
  int64_t deadline_ms_ = 0;  // monotonic: begin plus shutdown-timeout
  int64_t waiting_since_ms_ = 0;
  std::unique_ptr<EventLoop::Timer> redirecting_, leaving_;
  std::optional<ShutdownOptions> pending_signal_;
  int64_t requested_ms_ = 0;  // monotonic: the first signal or SHUTDOWN
  bool signalled_ = false;
  int exit_code_ = 0;
};

}  // namespace tessera
