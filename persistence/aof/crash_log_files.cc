#include "persistence/aof/crash_log_files.h"

#include <algorithm>
#include <filesystem>
#include <optional>

#include "fmt/format.h"
#include "protocol/number.h"

namespace tessera::persistence {
namespace {

constexpr std::string_view kSnapshotMark = "#SNAPSHOT:";

struct CrashLogHead {
  std::optional<uint64_t> follows;
  std::string snapshot;
  int64_t expired_at_ms = 0;
};

CrashLogHead ReadCrashLogHead(FileSystem& file_system, const std::string& path) {
  constexpr size_t kHeadBytes = 256;
  std::string bytes(kHeadBytes, '\0');
  const Result<std::unique_ptr<File>> file = file_system.Open(path, OpenMode::kRead);
  const Result<size_t> count = file.ok() ? (*file)->ReadAt(0, bytes) : file.status();
  std::string_view text(bytes.data(), count.ok() ? *count : 0);
  CrashLogHead head = {.follows = ParseAofFollowsLine(text), .snapshot = {}};
  if (head.follows) text.remove_prefix(text.find('\n') + 1);
  const size_t comma = text.find(','), end = text.find("\r\n");
  if (!text.starts_with(kSnapshotMark) || end == std::string_view::npos || comma > end) return head;
  head.snapshot = text.substr(kSnapshotMark.size(), comma - kSnapshotMark.size());
  head.expired_at_ms = protocol::ParseInt64(text.substr(comma + 1, end - comma - 1)).value_or(0);
  return head;
}

// Adds the intact beginning of the file.
void AddToPlan(FileSystem& file_system, const std::string& path, CrashLogPlan& plan) {
  constexpr size_t kPieceBytes = 256 << 10;
  const Result<std::unique_ptr<File>> file = file_system.Open(path, OpenMode::kRead);
  const Result<uint64_t> size = file.ok() ? (*file)->Size() : file.status();  // another server may be appending
  std::vector<char> piece(kPieceBytes);
  AofReader reader;
  bool is_damaged = !size.ok();
  for (uint64_t offset = 0; !is_damaged;) {
    const AofRead next = reader.Next();
    if (next == AofRead::kCommand) plan.writes += reader.argv().front() != "SELECT" ? 1 : 0;
    is_damaged = next == AofRead::kError;
    if (next != AofRead::kNeedMore) continue;
    if (offset >= *size) break;
    const Result<size_t> count = (*file)->ReadAt(offset, piece);
    is_damaged = !count.ok() || *count == 0;
    if (is_damaged) break;
    reader.Feed({piece.data(), *count});
    offset += *count;
  }
  const uint64_t bytes = is_damaged ? reader.checked_offset() : reader.safe_offset();
  plan.files.push_back({.kind = RecoveryFile::Kind::kCrashLog, .path = path, .bytes = bytes, .applied = true});
  plan.bytes += bytes;
  plan.is_damaged = is_damaged;
}

}  // namespace

std::string CrashLogPath(std::string_view rdb_path, uint64_t number) {
  return fmt::format("{}.{}.incr", rdb_path, number);
}

std::string CrashLogSnapshotLine(std::string_view id, int64_t expired_at_ms) {
  return fmt::format("{}{},{}\r\n", kSnapshotMark, id, expired_at_ms);
}

std::vector<uint64_t> ListCrashLog(FileSystem& file_system, const std::string& rdb_path) {
  const Result<std::vector<std::string>> names = file_system.List(DirectoryOf(rdb_path));
  if (!names.ok()) return {};
  const std::string rdb_name = std::filesystem::path(rdb_path).filename();
  std::vector<uint64_t> numbers;
  for (const std::string_view name : *names) {
    if (!name.starts_with(rdb_name + ".")) continue;
    const std::string_view rest = name.substr(rdb_name.size() + 1);
    const int64_t number = protocol::ParseInt64(rest.substr(0, rest.find('.'))).value_or(0);
    if (number > 0 && name == CrashLogPath(rdb_name, static_cast<uint64_t>(number)))
      numbers.push_back(static_cast<uint64_t>(number));
  }
  std::ranges::sort(numbers);
  return numbers;
}

void TrimCrashLog(FileSystem& file_system, const std::string& rdb_path, uint64_t first, uint64_t last) {
  // A file that stays only takes space, until the next call.
  for (const uint64_t number : ListCrashLog(file_system, rdb_path))
    if (number < first || number > last) static_cast<void>(file_system.Remove(CrashLogPath(rdb_path, number)));
}

CrashLogPlan PlanCrashLog(FileSystem& file_system, const std::string& rdb_path, std::string_view rdb_id) {
  CrashLogPlan plan;
  const std::vector<uint64_t> numbers = ListCrashLog(file_system, rdb_path);
  // Several runs may have begun with the same RDB file. The last one counts.
  for (const uint64_t number : numbers) {
    const CrashLogHead head = ReadCrashLogHead(file_system, CrashLogPath(rdb_path, number));
    if (head.snapshot.empty() || head.snapshot != rdb_id) continue;
    plan.first = number;
    plan.expired_at_ms = head.expired_at_ms;
  }
  if (plan.first == 0) return plan;
  AddToPlan(file_system, CrashLogPath(rdb_path, plan.first), plan);
  while (true) {
    const std::string next = CrashLogPath(rdb_path, plan.last() + 1);
    const std::optional<uint64_t> follows = ReadCrashLogHead(file_system, next).follows;
    if (follows != plan.files.back().bytes) {
      plan.is_damaged |= follows.has_value();
      return plan;
    }
    AddToPlan(file_system, next, plan);
  }
}

}  // namespace tessera::persistence
