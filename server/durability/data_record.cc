#include "server/durability/data_record.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "cluster/base/text.h"

namespace tessera {
namespace {

constexpr size_t kRecordedRunsMax = 20;
constexpr std::string_view kNoRdbId = "none";
constexpr std::array<std::string_view, 4> kAofStateNames = {"", "current", "left", "copy"};  // by DataRecord::Aof

FileStamp ParseStamp(std::string_view inode, std::string_view modified_ns) {
  FileStamp stamp;
  const bool is_valid =
      cluster::ParseNumber(inode, stamp.inode) && cluster::ParseNumber(modified_ns, stamp.modified_ns);
  return is_valid ? stamp : FileStamp();
}

DataFile ParseDataFile(const std::vector<std::string_view>& fields) {
  DataFile file = {.id = std::string(fields[1] == kNoRdbId ? "" : fields[1]),
                   .stamp = ParseStamp(fields[2], fields[3])};
  const bool is_valid =
      cluster::ParseNumber(fields[4], file.changed_ns) && cluster::ParseNumber(fields.back(), file.reserved_bytes);
  if (!is_valid) file.reserved_bytes = 0;
  return file;
}

std::string FormatDataFile(const DataFile& file) {
  return fmt::format("{} {} {} {} {}", file.exists() ? file.id : kNoRdbId, file.stamp.inode, file.stamp.modified_ns,
                     file.changed_ns, file.reserved_bytes);
}

}  // namespace

DataRecord DataRecord::Parse(std::string_view text) {
  constexpr size_t kFieldsMax = 6;
  DataRecord record;
  for (const std::string_view line : cluster::Split(text, '\n', /*skip_empty=*/true)) {
    std::vector<std::string_view> fields = cluster::Split(line, ' ', /*skip_empty=*/true);
    fields.resize(kFieldsMax);
    const std::string_view name = fields[0], value = fields[1];
    if (name == "self") record.self = ParseStamp(value, fields[2]);
    if (const auto* state = std::ranges::find(kAofStateNames, value); name == "aof" && state != kAofStateNames.end())
      record.aof = static_cast<Aof>(state - kAofStateNames.begin());
    if (name == "aof-base") record.aof_base = ParseDataFile(fields);
    if (name == "rdb") record.rdbs.push_back(ParseDataFile(fields));
    if (name == "sent-rdb") record.sent_rdb = value;
    if (name == "replica-rdb") record.replica_rdb = value;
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
  add("aof", kAofStateNames.at(std::to_underlying(aof)));
  if (aof_base.exists()) add("aof-base", FormatDataFile(aof_base));
  for (const DataFile& rdb : rdbs) add("rdb", FormatDataFile(rdb));
  add("sent-rdb", sent_rdb);
  add("replica-rdb", replica_rdb);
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
  return std::ranges::any_of(record.rdbs, [this](const DataFile& own) { return IsSame(rdb, own); });
}

bool FoundFiles::IsRdbKnown() const {
  // `redis-cli --rdb` may write into the directory of the running server.
  const bool came_while_running = rdb.changed_ns <= aof_changed_ns || rdb.id == record.stopped_rdb;
  return IsRdbRecorded() || (rdb.exists() && rdb.id == record.sent_rdb && came_while_running);
}

bool FoundFiles::IsRdbInAof() const {
  const bool is_aof_newer = record.aof == DataRecord::Aof::kCurrent || record.aof == DataRecord::Aof::kLeft;
  return is_aof_newer && !IsAofOutdated() && IsRdbKnown();
}

bool FoundFiles::IsRdbPutBack(const DataFile& log) const {
  const bool was_fetched = rdb.id == record.sent_rdb && rdb.changed_ns <= log.stamp.modified_ns;
  // Without reserved space, a chown cannot be told from `cp -p`. The start then loads what Redis would.
  const bool may_be_copied_over = rdb.reserved_bytes == 0 && !std::ranges::contains(record.rdbs, rdb);
  return !is_copy && !was_fetched && (!IsRdbRecorded() || may_be_copied_over);
}

bool FoundFiles::IsRdbForEmptyServer(bool is_aof_unused) const {
  const bool came_after_stop = aof == record.stopped_aof && rdb.id != record.stopped_rdb;
  return rdb.exists() && !IsRdbInAof() && (is_aof_unused || came_after_stop);
}

}  // namespace tessera
