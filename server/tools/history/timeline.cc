#include "server/tools/history/timeline.h"

#include <fmt/format.h>

#include <algorithm>

#include "persistence/files/posix_file_system.h"
#include "server/status/units.h"
#include "server/tools/history/history.h"
#include "server/tools/history/log_file.h"
#include "server/tools/history/times.h"

namespace tessera::tools {

Error Timeline::Read(const std::string& directory, Progress& progress) {
  for (const std::string& path : LogFilesIn(directory))
    if (const Error error = ReadFile(path)) progress.Note("Warning: " + error.text());
  return ranges_.empty() ? directory + " has no complete snapshot of backup --follow" : "";
}

Error Timeline::ReadFor(int64_t unix_ms, const std::string& directory, Progress& progress) {
  const std::vector<std::string> paths = LogFilesIn(directory);
  // A file has the name of the time at which it began.
  const auto later = std::ranges::upper_bound(paths, persistence::JoinPath(directory, LogFileName(unix_ms)));
  for (auto path = std::make_reverse_iterator(later); path != paths.rend() && last_ms() == 0; ++path)
    static_cast<void>(ReadFile(*path));
  if (!FileFor(unix_ms).empty()) return {};
  *this = {};
  return Read(directory, progress);
}

Error Timeline::ReadFile(const std::string& path) {
  persistence::PosixFileSystem files;
  LogReader reader(files, path);
  const int64_t listed_ms = last_ms();  // the files overlap
  Range* range = nullptr;
  size_t first_new = flushes_.size();
  bool has_changed = false;
  for (Batch batch; reader.Next(batch);) {
    has_changed |= reader.changes_data();
    if (batch.kind == Batch::Kind::kFlush && range != nullptr) {
      if (flushes_.size() == first_new || flushes_.back().db != batch.number)
        flushes_.push_back({range->last_ms, 0, batch.number, {}});
      flushes_.back().slots |= batch.slots;
    }
    if (batch.kind != Batch::Kind::kTick) continue;
    if (range == nullptr || (has_changed && batch.number - range->last_ms > kGapMs))
      range = &ranges_.emplace(batch.number, Range{0, path})->second;
    range->last_ms = batch.number;
    has_changed = false;
    if (batch.number <= listed_ms) flushes_.resize(first_new);
    for (; first_new < flushes_.size(); ++first_new) flushes_[first_new].after_ms = batch.number;
  }
  return reader.error();
}

std::string Timeline::FileFor(int64_t unix_ms) const {
  std::string path;
  for (const auto& [first_ms, range] : ranges_)
    if (first_ms <= unix_ms && unix_ms <= range.last_ms) path = std::max(path, range.path);
  return path;
}

int64_t Timeline::last_ms() const {
  int64_t last = 0;
  for (const auto& [first_ms, range] : ranges_) last = std::max(last, range.last_ms);
  return last;
}

std::vector<std::string> Timeline::DescribeRanges() const {
  std::vector<std::string> lines;
  for (auto range = ranges_.begin(); range != ranges_.end();) {
    const int64_t first = range->first;
    int64_t last = first;
    for (; range != ranges_.end() && range->first <= last; ++range) last = std::max(last, range->second.last_ms);
    lines.push_back(fmt::format("Covered from {} to {}", TimeText(first), TimeText(last)));
    if (range != ranges_.end())
      lines.push_back(fmt::format("Gap from {} to {}", TimeText(last), TimeText(range->first)));
  }
  return lines;
}

std::vector<std::string> Timeline::DescribeFlushes() const {
  std::vector<std::string> lines;
  for (const Flush& flush : flushes_)
    lines.push_back(fmt::format(
        "{}{} {}; to undo it, restore --until {}",
        flush.db == kAllDatabases ? "FLUSHALL" : fmt::format("FLUSHDB of database {}", flush.db),
        flush.slots.all() ? "" : " in " + status::Counted(flush.slots.count(), "slot"),
        flush.after_ms != 0 ? "by " + TimeText(flush.after_ms) : "at the end of a file", TimeText(flush.before_ms)));
  return lines;
}

Error RunHistory(const Arguments& arguments) {
  Progress progress;
  Timeline timeline;
  if (Error error = timeline.Read(arguments.paths[0], progress)) return error;
  for (const std::string& line : timeline.DescribeRanges()) progress.Conclude(line);
  for (const std::string& line : timeline.DescribeFlushes()) progress.Conclude(line);
  return {};
}

}  // namespace tessera::tools
