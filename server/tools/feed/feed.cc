#include "server/tools/feed/feed.h"

#include <algorithm>

namespace tessera::tools {

void WaitForFeeds(const std::vector<Feed*>& feeds) {
  std::vector<pollfd> sockets;
  int wait_ms = 1000;
  for (const Feed* feed : feeds) wait_ms = std::min(wait_ms, feed->PrepareWait(sockets));
  if (wait_ms > 0) poll(sockets.data(), sockets.size(), wait_ms);
}

void ShowProgress(const std::vector<Feed*>& feeds, const FeedMetrics& metrics, Progress& progress) {
  Feed::Status all;
  for (const Feed* feed : feeds) {
    const Feed::Status one = feed->CurrentStatus();
    all.is_loading |= one.is_loading;
    all.knows_lag &= one.knows_lag;
    all.keys_read += one.keys_read;
    all.keys_expected += one.keys_expected;
    if (!one.obstacle.empty()) all.obstacle.append("; ").append(one.obstacle);
  }
  const std::string line = (all.knows_lag ? metrics.Line() : metrics.Counts()) + all.obstacle;
  if (all.is_loading) return progress.Update(line, {Progress::Unit::kKeys, all.keys_read, all.keys_expected});
  constexpr double kUsualLagSecondsMax = 5;
  const bool is_behind = !all.obstacle.empty() || (all.knows_lag && metrics.LagSeconds() > kUsualLagSecondsMax);
  is_behind ? progress.Update(line) : progress.UpdateIfChanged(line, metrics.Counts());
}

Error RunFeed(const FeedJob& job, Feed& feed) {
  for (; !job.is_done(); WaitForFeeds({&feed})) {
    if (Error error = feed.Step()) return error;
    ShowProgress({&feed}, job.metrics, job.progress);
  }
  return {};
}

}  // namespace tessera::tools
