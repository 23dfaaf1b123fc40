#include "server/tools/copy/overwrite_checks.h"

#include <algorithm>

#include "server/tools/copy/replay_checks.h"
#include "server/tools/feed/psync_feed.h"
#include "server/tools/feed/scan_feed.h"

namespace tessera::tools {
namespace {

// Even if all keys went to one node, and grew by half there.
bool SurelyFits(const std::vector<Primaries>& sources, const Primaries& target, bool keeps_other_keys) {
  int64_t bytes = 0;
  for (const Primaries& source : sources) {
    for (const Primary& node : source.reached) {
      if (!node.info.Has("used_memory_dataset") || node.compresses()) return false;
      bytes += node.info.Number("used_memory") - node.info.Number("used_memory_startup") +
               node.info.Number("tiering_value_bytes");
    }
  }
  return std::ranges::all_of(target.reached, [&](const Primary& node) {
    const int64_t all = std::max<int64_t>(bytes + bytes / 2, 0) + (keeps_other_keys ? DatasetBytesOf(node) : 0);
    const uint64_t limit = MemoryLimitOf(node).bytes;
    return limit == 0 || MemoryNeededFor(static_cast<uint64_t>(all), node) <= limit;
  });
}

struct ForecastSink final : Sink {
  explicit ForecastSink(MemoryForecast& receiver) : forecast(receiver) {}
  void Write(const Batch& batch) override {
    is_complete |= batch.kind == Batch::Kind::kTick;
    forecast.Add(batch);
  }
  const Error& error() const override { return none; }

  MemoryForecast& forecast;
  const Error none = {};
  bool is_complete = false;
};

Error MeasureSource(CopyJob& job, CopySource& source, bool scans, MemoryForecast& forecast) {
  ForecastSink sink(forecast);
  FeedMetrics metrics;
  const FeedJob reading = {.source = source.endpoint,
                           .sink = sink,
                           .metrics = metrics,
                           .progress = job.progress,
                           .is_done = [&sink] { return sink.is_complete; },
                           .psync_command = job.arguments.psync_command,
                           .filter = source.filter,
                           .prefixes = forecast.source_prefixes()};
  return RunFeed(reading, *(scans ? NewScanFeed(reading) : NewPsyncFeed(reading, {})));
}

}  // namespace

Error FindRiskOfOverwriting(CopyJob& job, const std::vector<Primaries>& found, const CopyPlan& plan,
                            const CopyTarget& target) {
  const KeyFilter filter = TargetFilterOf(job.sources);
  if (Error error = PermissionCheck().Run(job.target.connector(), target.primaries(), filter)) return error;
  if (!HasMemoryLimit(target.primaries()) || SurelyFits(found, target.primaries(), !filter.empty())) return {};
  MemoryCheck memory(job.target, target, filter);
  for (size_t i = 0; i < job.sources.size(); ++i) {
    CopySource& source = job.sources[i];
    job.progress.Note("Measuring whether the target can hold the data of " + plan.sources[i].description);
    const int last_mapped = source.database_map.empty() ? 0 : source.database_map.rbegin()->first;
    MemoryForecast forecast(plan.sources[i].prefixes, target.prefixes(), target.survey().owned, source.filter,
                            std::max(target.survey().databases, last_mapped + 1));
    Error error = MeasureSource(job, source, plan.sources[i].scans, forecast);
    if (error.code() == ErrorCode::kUnavailable && plan.sources[i].may_scan)
      error = MeasureSource(job, source, /*scans=*/true, forecast);
    if (error) return error;
    memory.Add(forecast);
  }
  return memory.Run("for the copy", /*is_target_empty=*/false);
}

}  // namespace tessera::tools
