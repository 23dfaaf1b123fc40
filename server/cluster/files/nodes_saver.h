// Decides when nodes.conf and its journal (nodes_journal.h) are written, and reads them at startup.
//   Save           Blocks until the state is durable in nodes.conf. For votes, epochs and whatever else a later message
//                  relies on.
//   SaveByJournal  Blocks until the state is durable in the journal, which takes one sync instead of two.
//   SaveAhead      Writes the journal without a sync, before a command is answered. The change survives kill -9. It
//                  becomes durable through SaveSoon, which must be called first.
//   SaveSoon       A helper thread replaces nodes.conf within milliseconds, one save at a time and always with the
//                  latest state.
// A failure is logged once, and Cron retries every second. Loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "persistence/files/file_system.h"
#include "server/cluster/files/nodes_journal.h"
#include "server/threads/disk_thread.h"
#include "server/net/event_loop.h"

namespace tessera {

class NodesSaver {
 public:
  // `state`: the text as it is now. `disk` must end before this does.
  NodesSaver(EventLoop& loop, DiskThread& disk, persistence::FileSystem& files, const std::string& path,
             std::function<std::string()> state);

  // What was saved last, with what commands changed right before the process ended. Code ENOENT when there is nothing.
  persistence::Result<std::string> Read();

  persistence::Status Save();
  persistence::Status SaveByJournal();
  void SaveAhead();
  void SaveSoon();
  bool MayTry() const;  // after a failure not before a second has passed
  void Cron();
  // Before the process ends: what was still to be written is.
  void Finish();

 private:
  persistence::Status WriteJournal(bool sync);
  void SupersedeOldRecords(const std::string& text);
  void SaveInBackground();
  void Ended(const persistence::Status& status, const NodesSums& sums);

  EventLoop& loop_;
  DiskThread& disk_;
  persistence::FileSystem& files_;
  const std::string& path_;
  const std::function<std::string()> state_;
  std::unique_ptr<EventLoop::Timer> soon_;
  bool wanted_ = false, saving_ = false;  // in the background
  bool failing_ = false;                  // the last try
  int64_t last_try_ms_ = 0;
  int64_t last_took_ms_ = 0;    // in the background
  uint64_t overtaken_ = 0;      // saves in the background that ended before this count are out of date
  NodesSums stored_, storing_;  // of nodes.conf, and of what is replacing it just now
  NodesJournal journal_;
  bool journal_current_ = false;  // nothing has changed since SaveByJournal
};

}  // namespace tessera
