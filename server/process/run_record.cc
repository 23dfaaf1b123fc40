#include "server/process/run_record.h"

#include <fmt/format.h>

#include <vector>

#include "cluster/base/text.h"
#include "server/records/activity_log.h"

namespace tessera {
namespace {

constexpr std::string_view kStoppedMark = " stopped";

struct RecordedRun {
  int64_t started_s = 0;
  bool has_stopped = false;
};

std::vector<RecordedRun> ParseRuns(std::string_view text) {
  constexpr size_t kRunsMax = 20;
  std::vector<RecordedRun> runs;
  for (const std::string_view line : cluster::Split(text, '\n', /*skip_empty=*/true)) {
    RecordedRun run = {.has_stopped = line.ends_with(kStoppedMark)};
    if (cluster::ParseNumber(line.substr(0, line.find(' ')), run.started_s) && run.started_s > 0) runs.push_back(run);
    if (runs.size() > kRunsMax) runs.erase(runs.begin());
  }
  return runs;
}

}  // namespace

void RunRecord::Start(persistence::FileSystem& files, const std::string& dbfilename, int64_t unix_s, ActivityLog& log) {
  constexpr uint64_t kFileBytesMax = 4096;
  const std::string path = fmt::format(".{}.runs", dbfilename);
  auto lock = files.Lock(path);
  if (!lock.ok()) return;
  lock_ = std::move(*lock);
  const auto saved = persistence::ReadFile(files, path, kFileBytesMax);
  const std::vector<RecordedRun> runs = ParseRuns(saved.ok() ? *saved : "");
  std::string text;
  for (size_t i = 0; i < runs.size(); ++i) {
    const int64_t restarted_s = i + 1 < runs.size() ? runs[i + 1].started_s : unix_s;
    log.AddRepetition(runs[i].has_stopped ? RepeatedEvent::kRestart : RepeatedEvent::kCrash, {}, restarted_s);
    if (!runs[i].has_stopped) log.AddEvent("Restarted after a crash or a kill", restarted_s);
    text += fmt::format("{}{}\n", runs[i].started_s, runs[i].has_stopped ? kStoppedMark : "");
  }
  auto file = files.Open(path, persistence::OpenMode::kCreate);
  if (file.ok() && (*file)->Append(text + std::to_string(unix_s)).ok()) file_ = std::move(*file);
}

void RunRecord::MarkStopped() {
  if (file_ != nullptr) static_cast<void>(file_->Append(fmt::format("{}\n", kStoppedMark)));
}

}  // namespace tessera
