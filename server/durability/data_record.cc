#include "server/durability/data_record.h"

#include <fmt/format.h>

#include <algorithm>

#include "cluster/base/text.h"

namespace tessera {
namespace {

constexpr size_t kRecordedRunsMax = 20;
constexpr std::string_view kNoRdbId = "none";

FileStamp ParseStamp(std::string_view inode, std::string_view modified_ns) {
  FileStamp stamp;
  const bool is_valid =
      cluster::ParseNumber(inode, stamp.inode) && cluster::ParseNumber(modified_ns, stamp.modified_ns);
  return is_valid ? stamp : FileStamp();
}

}  // namespace

DataRecord DataRecord::Parse(std::string_view text) {
  constexpr size_t kFieldsMax = 4;
  DataRecord record;
  for (const std::string_view line : cluster::Split(text, '\n', /*skip_empty=*/true)) {
    std::vector<std::string_view> fields = cluster::Split(line, ' ', /*skip_empty=*/true);
    fields.resize(kFieldsMax);
    const std::string_view name = fields[0], value = fields[1];
    if (name == "self") record.self = ParseStamp(value, fields[2]);
    if (name == "aof" && value == "current") record.aof = Aof::kCurrent;
    if (name == "aof" && value == "left") record.aof = Aof::kLeft;
    if (name == "aof") record.aof_base = fields[2];
    if (name == "rdb")
      record.rdbs.push_back({std::string(value == kNoRdbId ? "" : value), ParseStamp(fields[2], fields[3])});
    if (name == "sent-rdb") record.sent_rdb = value;
    if (name == "outdated-aof") record.outdated_aof = value;
    if (name == "stopped-aof") record.stopped_aof = value;
    if (name == "stopped-rdb") record.stopped_rdb = value;
    Run run = {.has_stopped = value == "stopped"};
    if (cluster::ParseNumber(name, run.started_s) && run.started_s > 0) record.runs.push_back(run);
    if (record.runs.size() > kRecordedRunsMax) record.runs.erase(record.runs.begin());
  }
  return record;
}

std::string DataRecord::Format() const {
  std::string text = fmt::format("self {} {}\n", self.inode, self.modified_ns);
  const auto add = [&text](std::string_view name, std::string_view value) {
    if (!value.empty()) text += fmt::format("{} {}\n", name, value);
  };
  if (aof != Aof::kUnknown) add("aof", fmt::format("{} {}", aof == Aof::kCurrent ? "current" : "left", aof_base));
  for (const RdbFile& rdb : rdbs)
    add("rdb", fmt::format("{} {} {}", rdb.exists() ? rdb.id : kNoRdbId, rdb.stamp.inode, rdb.stamp.modified_ns));
  add("sent-rdb", sent_rdb);
  add("outdated-aof", outdated_aof);
  add("stopped-aof", stopped_aof);
  add("stopped-rdb", stopped_rdb);
  for (const Run& run : runs) text += fmt::format("{}{}\n", run.started_s, run.has_stopped ? " stopped" : "");
  return text;
}

FoundFiles::Source FoundFiles::Choose(bool appendonly, bool has_save_points) const {
  if (aof.empty() || IsAofOutdated()) return Source::kRdb;
  // A server that saves nothing would otherwise return to the same old AOF at every start.
  const bool is_aof_wanted = record.aof == DataRecord::Aof::kCurrent || has_save_points;
  return appendonly || (IsRdbInAof() && is_aof_wanted) ? Source::kAof : Source::kRdb;
}

bool FoundFiles::IsRdbRecorded() const {
  return std::ranges::any_of(
      record.rdbs, [this](const RdbFile& own) { return own.id == rdb.id && (is_copy || own.stamp == rdb.stamp); });
}

bool FoundFiles::IsRdbKnown() const {
  // `redis-cli --rdb` may write into the directory of the running server.
  const bool came_while_running = rdb_changed_ns <= aof_changed_ns || rdb.id == record.stopped_rdb;
  return IsRdbRecorded() || (rdb.exists() && rdb.id == record.sent_rdb && came_while_running);
}

bool FoundFiles::IsRdbPutBack(int64_t log_changed_ns) const {
  return !is_copy && !IsRdbRecorded() && rdb_changed_ns > log_changed_ns;
}

bool FoundFiles::IsRdbForEmptyServer(bool is_aof_unused) const {
  const bool came_after_stop = aof == record.stopped_aof && rdb.id != record.stopped_rdb;
  return rdb.exists() && !IsRdbInAof() && (is_aof_unused || came_after_stop);
}

}  // namespace tessera
