#include "server/durability/files_end.h"

#include <algorithm>
#include <utility>

#include "protocol/args.h"

namespace tessera {
namespace {

constexpr uint64_t kEndPieceBytes = 256 << 10, kEndBytesMax = 64 << 20;
constexpr uint64_t kEndGrowth = 4;

// Empty at the end of the file, and after an error.
std::string ReadEndPiece(persistence::File& file, uint64_t offset) {
  std::string piece(kEndPieceBytes, '\0');
  const auto count = file.ReadAt(offset, piece);
  piece.resize(count.ok() ? *count : 0);
  return piece;
}

// Only a checksum line shows where a command begins: it names its own offset. Returns the offset after the first one.
std::optional<uint64_t> AfterChecksumLine(persistence::File& file, uint64_t offset) {
  constexpr uint64_t kLineBytesMax = 96;
  for (;; offset += kEndPieceBytes - kLineBytesMax) {
    const std::string piece = ReadEndPiece(file, offset);
    for (size_t at = piece.find(persistence::kAofSumMark); at != std::string::npos;
         at = piece.find(persistence::kAofSumMark, at + 1))
      if (persistence::LooksLikeAofSum(std::string_view(piece).substr(at), offset + at))
        return offset + piece.find('\n', at) + 1;
    if (piece.size() < kEndPieceBytes) return std::nullopt;
  }
}

// The commands of an unfinished transaction are not loaded.
void DropCommandsAfter(int64_t offset, RecentCommands& recent) {
  while (!recent.runs.empty() && recent.runs.back().offset >= offset) recent.runs.pop_back();
  if (!recent.runs.empty() && recent.runs.back().end() > offset)
    recent.runs.back().bytes.resize(static_cast<size_t>(offset - recent.runs.back().offset));
}

std::optional<FilesEnd> EndOfIncrement(persistence::File& file, uint64_t begin) {
  const auto size = file.Size();
  if (!size.ok()) return std::nullopt;
  persistence::AofReader reader(begin);
  RecentCommands recent;
  for (uint64_t offset = begin;;) {
    const persistence::AofRead next = reader.Next();
    if (next == persistence::AofRead::kError) return std::nullopt;
    if (next == persistence::AofRead::kCommand) {
      recent.Add(reader.argv(), reader.command_stream_offset());
      continue;
    }
    if (offset >= *size) break;
    const std::string piece = ReadEndPiece(file, offset);
    if (piece.empty()) return std::nullopt;
    reader.Feed(piece);
    offset += piece.size();
  }
  // An edited file loads only after its checksum lines are removed.
  const bool is_edited = reader.read_a_command() && reader.checked_offset() == 0;
  const std::optional<persistence::AofHistory> history = reader.history();
  if (is_edited || !history) return std::nullopt;
  DropCommandsAfter(*reader.replication_offset(), recent);
  return FilesEnd{.replication_id = history->id, .offset = *reader.replication_offset(), .recent = std::move(recent)};
}

}  // namespace

// The position is among the fields before the first key.
std::optional<FilesEnd> EndOfRdb(persistence::File& file) {
  persistence::RdbReader reader({.skim = true});
  reader.Feed(ReadEndPiece(file, 0));
  std::string id;
  std::optional<int64_t> offset;
  while (reader.Next() == persistence::RdbRead::kRecord && reader.record().kind == persistence::RdbRecord::Kind::kAux) {
    if (reader.record().name == "repl-id") id = reader.record().value;
    if (reader.record().name == "repl-offset") offset = protocol::ParseInt64(reader.record().value);
  }
  if (id.empty() || !offset || *offset < 0) return std::nullopt;
  return FilesEnd{.replication_id = std::move(id), .offset = *offset, .recent = {}};
}

std::optional<FilesEnd> ReadFilesEnd(persistence::FileSystem& files, const persistence::RecoveryPlan& plan,
                                     std::optional<int64_t> from) {
  using Kind = persistence::RecoveryFile::Kind;
  const auto last =
      std::find_if(plan.files.rbegin(), plan.files.rend(), [](const auto& one) { return one.bytes != 0; });
  if (last == plan.files.rend() || last->kind == Kind::kAofBase) return std::nullopt;
  const auto file = files.Open(last->path, persistence::OpenMode::kRead);
  if (!file.ok()) return std::nullopt;
  const auto suffices = [from](const std::optional<FilesEnd>& end) { return end && (!from || end->Continues(*from)); };
  if (last->kind == Kind::kRdb) {
    std::optional<FilesEnd> end = EndOfRdb(**file);
    return suffices(end) ? end : std::nullopt;
  }
  for (uint64_t bytes = kEndPieceBytes; bytes <= kEndBytesMax; bytes *= kEndGrowth) {
    const bool is_whole = bytes >= last->bytes;
    const std::optional<uint64_t> begin = is_whole ? 0 : AfterChecksumLine(**file, last->bytes - bytes);
    if (std::optional<FilesEnd> end = begin ? EndOfIncrement(**file, *begin) : std::nullopt; suffices(end)) return end;
    if (is_whole) break;
  }
  return std::nullopt;
}

}  // namespace tessera
