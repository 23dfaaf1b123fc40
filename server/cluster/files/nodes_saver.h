// Decides when nodes.conf and its journal (nodes_journal.h) are written, and reads them at startup. While the server
// serves, two threads do the writing, so that a record of the journal need not wait for nodes.conf to be replaced.
//
// Requests are merged: a save always writes the latest state, in the strongest way that was requested. A failure is
// logged once, and the save is repeated every second. Loop thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "persistence/files/file_system.h"
#include "server/base/wait_timer.h"
#include "server/cluster/files/nodes_journal.h"
#include "server/net/event_loop.h"
#include "server/threads/disk_thread.h"

namespace tessera {

class NodesSaver {
 public:
  // Each includes the ones before it.
  enum class Kind : uint8_t {
    kNone,
    kSoon,            // nodes.conf is replaced within milliseconds
    kBeforeReply,     // the journal is written at once, without a sync; the change then survives kill -9
    kDurableJournal,  // the journal is synced, which takes one sync instead of two
    kDurable,         // nodes.conf is replaced at once; other servers find the change too
  };

  // `state` returns the text as it is now. `on_durable` is called when a requested durable save has succeeded.
  NodesSaver(EventLoop& loop, persistence::FileSystem& files, const std::string& path,
             std::function<std::string()> state, std::function<void()> on_durable);

  // What was saved last, with what commands changed right before the process ended. Code ENOENT when there is nothing.
  persistence::Result<std::string> Read();
  // At the start: blocks until the state is durable in nodes.conf.
  persistence::Status SaveNow();

  // Returns a number. The request is done once completed() has reached it; that of kSoon means nothing.
  uint64_t Save(Kind kind);
  uint64_t completed() const { return completed_; }
  // No save begins between these calls.
  void Pause() { ++pauses_; }
  void Resume();
  // For a command that cannot block its client: gives a healthy disk the time to complete the running request.
  void WaitBriefly();
  void Cron();
  // Before the process ends: what was still to be written is.
  void Finish();

  const persistence::Status& failure() const { return failure_; }  // of the last attempt
  bool durable_save_fails() const { return durable_save_fails_; }
  int64_t wait_ms() const { return std::max(nodes_wait_.waited_ms(), journal_wait_.waited_ms()); }

 private:
  struct Outcome {
    persistence::Status status;
    NodesSums stored;  // of the nodes.conf that is in place afterwards
  };

  void Advance();
  void WriteJournal(Kind kind);
  void ReplaceNodes(Kind kind);
  void ClearJournal();
  // Blocks. It uses the journal only if `with_journal`.
  Outcome Replace(const std::string& text, NodesSums stored, bool with_journal);
  void OnReplaced(const Outcome& outcome);
  bool MayTry() const;

  EventLoop& loop_;
  persistence::FileSystem& files_;
  const std::string& path_;
  const std::function<std::string()> state_;
  const std::function<void()> on_durable_;

  Kind wanted_ = Kind::kNone;    // and not begun
  bool nodes_outdated_ = false;  // no save of nodes.conf has begun since the last request
  bool delay_is_over_ = false;   // of kSoon
  std::unique_ptr<EventLoop::Timer> delay_;
  uint64_t requested_ = 0, completed_ = 0;
  int pauses_ = 0;

  bool replacing_ = false;     // a thread is replacing nodes.conf
  bool journal_busy_ = false;  // a thread uses `journal_`, so the loop must not
  bool has_journal_ = false;
  NodesSums stored_, storing_;  // of nodes.conf, and of what is replacing it just now
  NodesJournal journal_;
  persistence::Status failure_;
  bool durable_save_fails_ = false;
  int64_t last_try_ms_ = 0, last_took_ms_ = 0;
  WaitTimer nodes_wait_, journal_wait_;
  DiskThread nodes_thread_, journal_thread_;  // last, so that their jobs end first
};

}  // namespace tessera
