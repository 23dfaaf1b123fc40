// A feed writes the data and the changes of a source to a sink. It works in steps, so one thread can run several.
#pragma once

#include <poll.h>

#include <functional>
#include <vector>

#include "server/tools/deployment/endpoint.h"
#include "server/tools/feed/batch.h"
#include "server/tools/feed/metrics.h"
#include "server/tools/progress.h"

namespace tessera::tools {

struct FeedJob {
  Endpoint& source;
  Sink& sink;
  FeedMetrics& metrics;
  Progress& progress;
  std::function<bool()> is_done = {};  // for RunFeed
  PsyncCommand psync_command;
  bool waits_forever = false;  // for a shard, in place of the timeout
  // The sink can go back to any tick. So it gets them also while it is slow, and none splits a transaction.
  bool keeps_ticks = false;
  KeyFilter filter = {};           // the sink may get other keys too, but the metrics do not count them
  cluster::HashPrefixes prefixes;  // of the source; the slots of the batches follow from them
};

class Feed {
 public:
  struct Status {
    bool is_loading = false, knows_lag = true;
    uint64_t keys_read = 0, keys_expected = 0;  // of snapshots or a scan
    std::string obstacle = {};
  };

  virtual ~Feed() = default;
  // Does the work that is due. An error ends the feed.
  virtual Error Step() = 0;
  // Adds the sockets that it waits for, and returns the milliseconds until its next step is due without them.
  virtual int PrepareWait(std::vector<pollfd>& sockets) const = 0;
  virtual Status CurrentStatus() const = 0;
  // For the time in which the thread does other work.
  virtual void KeepLinksAlive() {}
};

// Returns when one of them has work.
void WaitForFeeds(const std::vector<Feed*>& feeds);
void ShowProgress(const std::vector<Feed*>& feeds, const FeedMetrics& metrics, Progress& progress);

// Runs one feed until the job is done.
Error RunFeed(const FeedJob& job, Feed& feed);

}  // namespace tessera::tools
