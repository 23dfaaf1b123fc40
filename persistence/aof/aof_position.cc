#include "persistence/aof/aof_position.h"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <limits>
#include <utility>

#include "fmt/format.h"

namespace tessera::persistence {
namespace {

constexpr std::string_view kOffsetMark = "#OFFSET:", kHistoryMark = "#HISTORY:";
constexpr size_t kReplicationIdBytes = 40;
constexpr int64_t kReplicationOffsetMax = std::numeric_limits<int64_t>::max() / 2;  // so that it can still grow

// `text` is the rest of a line.
std::optional<int64_t> ParseReplicationOffset(std::string_view text) {
  int64_t offset = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), offset);
  const bool valid = error == std::errc() && text.substr(static_cast<size_t>(end - text.data())) == "\r\n" &&
                     offset >= 0 && offset <= kReplicationOffsetMax;
  return valid ? std::optional(offset) : std::nullopt;
}

AofHistory ParseHistory(std::string_view text) {
  if (text.find(',') != kReplicationIdBytes) return {};
  const std::string_view id = text.substr(0, kReplicationIdBytes);
  const std::optional<int64_t> offset = ParseReplicationOffset(text.substr(kReplicationIdBytes + 1));
  if (!offset || !std::ranges::all_of(id, [](unsigned char c) { return std::isxdigit(c) != 0; })) return {};
  return {std::string(id), *offset};
}

}  // namespace

std::string AofOffsetLine(int64_t offset) { return fmt::format("{}{}\r\n", kOffsetMark, offset); }

std::string AofHistoryLine(std::string_view id, int64_t offset) {
  return id.empty() ? fmt::format("{}\r\n", kHistoryMark) : fmt::format("{}{},{}\r\n", kHistoryMark, id, offset);
}

void AofPosition::OnAnnotation(std::string_view line) {
  if (line.starts_with(kOffsetMark)) offset_ = ParseReplicationOffset(line.substr(kOffsetMark.size()));
  if (line.starts_with(kHistoryMark)) SetHistory(ParseHistory(line.substr(kHistoryMark.size())));
  if (line == kAofStreamSelectLine) select_announced_ = true;
}

std::optional<int64_t> AofPosition::OnCommand(uint64_t length, bool is_select) {
  if (!std::exchange(select_announced_, false) && is_select) SetHistory({});
  if (!offset_) return std::nullopt;
  const int64_t begin = std::exchange(*offset_, *offset_ + static_cast<int64_t>(length));
  return history_.id.empty() ? std::nullopt : std::optional(begin);
}

void AofPosition::SetHistory(AofHistory history) {
  history_ = std::move(history);
  history_changed_ = true;
}

void AofPosition::Commit() {
  committed_offset_ = offset_;
  if (std::exchange(history_changed_, false)) committed_history_ = history_;
}

std::optional<AofHistory> AofPosition::history() const {
  if (!committed_offset_ || committed_history_.id.empty()) return std::nullopt;
  return AofHistory{committed_history_.id, std::max(committed_history_.offset, *committed_offset_)};
}

}  // namespace tessera::persistence
