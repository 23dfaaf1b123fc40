#include <fmt/core.h>

#include <algorithm>

#include "server/replication/copy/target_state.h"
#include "server/tools/copy/copy.h"
#include "server/tools/copy/target.h"
#include "server/tools/feed/scan_feed.h"

namespace tessera::tools {
namespace {

// Unlike the offsets, these counts do not move with PINGs.
Error CountWrites(Endpoint& source, std::map<std::string, int64_t>& writes) {
  Primaries primaries;
  if (Error error = source.FindAll(primaries)) return error;
  for (const Primary& node : primaries.reached)
    if (node.view.owned.any()) writes[node.info.Text("run_id")] = node.info.Number("rdb_changes_since_last_save");
  return {};
}

Error CheckReadyForCutOver(CopyJob& job) {
  std::map<std::string, int64_t> before, after;
  if (Error error = CountWrites(job.source, before)) return error;
  // The comparison of a small dataset is too short to notice a writer.
  const auto watch_until = std::chrono::steady_clock::now() + std::chrono::milliseconds(500);
  if (Error error = WaitForCopy(job)) return error;
  if (Error error = RunCompare(job)) return error;
  std::this_thread::sleep_until(watch_until);
  if (Error error = WaitForCopy(job)) return error;
  if (Error error = CountWrites(job.source, after)) return error;
  // A save sets the count back to 0.
  for (const auto& [node, writes] : after)
    if (writes != 0 && writes != before[node])
      return "clients still write to the source. Stop them first, and let slot migrations finish";
  return {};
}

}  // namespace

Error WaitForCopy(CopyJob& job) {
  constexpr size_t kScanRounds = 3;  // the last of them has begun after the call
  std::map<std::string, int64_t> goals;
  std::set<std::string> scan_rounds;
  SlotSet behind = ~SlotSet();
  for (const Deadline deadline(job.target.connector().options.timeout_s);; PauseBeforeRetry()) {
    const Primaries source = job.source.Find();
    for (const Primary& node : source.reached)
      goals.try_emplace(node.info.Text("master_replid"), node.info.Number("master_repl_offset"));
    TargetSurvey survey;
    if (survey.Read(job.target.Find()).code() != ErrorCode::kTryAgain &&
        !std::ranges::any_of(survey.modes, copy::IsActive))
      return {ErrorCode::kUnavailable, "the target has no copy in progress"};
    for (const auto& [text, slots] : survey.stamps.groups()) {
      const std::string position = Stamp::Decode(text).position;
      if (position.starts_with(kScanPosition)) {
        scan_rounds.insert(position);
        if (scan_rounds.size() >= kScanRounds && position == *scan_rounds.rbegin()) behind &= ~slots;
      }
      const std::optional<SourcePosition> reached = SourcePosition::Decode(position);
      for (const Primary& node : source.reached)
        if (reached && reached->history == node.info.Text("master_replid") &&
            reached->offset >= goals[reached->history])
          behind &= ~(slots & node.view.owned);
    }
    if (behind.none()) return {};
    if (deadline.passed())
      return fmt::format("the target is behind in {}. Check that copy --follow runs", SlotsText(behind));
    job.progress.Update("Waiting for the copy of " + SlotsText(behind));
  }
}

Error RunCutOver(CopyJob& job) {
  CopyTarget target(job.target, job.progress, false);
  if (Error error = target.Open()) return error;
  Stamp last;
  SlotSet partial;
  for (const auto& [text, slots] : target.survey().stamps.groups()) {
    const Stamp stamp = Stamp::Decode(text);
    if (stamp.run > last.run) last = stamp;
    if (!SourcePosition::Decode(stamp.position) && !stamp.position.starts_with(kScanPosition)) partial |= slots;
  }
  // An earlier cut-over may have ended only some shards.
  const bool has_begun = target.survey().HasMode(copy::kCutOver);
  if (!has_begun && !std::ranges::any_of(target.survey().modes, copy::IsActive))
    return "the target has no copy in progress";
  for (const std::string& mode : target.survey().modes)
    if (mode.starts_with(copy::kCutOver)) last.source = mode.substr(copy::kCutOver.size());

  if (!has_begun && !job.arguments.force) {
    if (last.filter != Stamp::NameOf(job.arguments.filter)) return "give the same --match and --db as to the copy";
    if (const Error error = CheckReadyForCutOver(job))
      return error.text() + "\nThe copy goes on. With --force, it ends without these checks.";
  } else if (!has_begun && partial.any()) {
    job.progress.Note(fmt::format("Warning: the copy of {} is incomplete", SlotsText(partial)));
  }
  if (Error error = target.End(last.source.empty() ? "unknown" : last.source)) return error;
  job.progress.Conclude(fmt::format("The copy has ended, and {} accepts writes", target.primaries().Description()));
  return {};
}

}  // namespace tessera::tools
