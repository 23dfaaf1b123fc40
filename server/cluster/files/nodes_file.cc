#include "server/cluster/files/nodes_file.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <vector>

#include "cluster/base/text.h"
#include "persistence/crc64.h"

namespace tessera {
namespace {

constexpr std::string_view kMark = " checksum ";

// Empty lines keep the file's room.
std::string_view WithoutRoom(std::string_view text) {
  while (text.ends_with("\n\n")) text.remove_suffix(1);
  return text;
}

// Of all lines, without the second field of those that describe nodes.
uint64_t ChecksumOf(std::string_view text) {
  uint64_t crc = 0;
  while (!text.empty()) {
    const std::string_view line = text.substr(0, text.find('\n') + 1);
    const size_t id_end = line.find(' ');
    if (line.empty() || id_end == std::string_view::npos || line.starts_with("vars "))
      return persistence::Crc64(crc, text);
    const size_t address_end = std::min(line.find(' ', id_end + 1), line.size());
    crc = persistence::Crc64(crc, line.substr(0, id_end));
    crc = persistence::Crc64(crc, line.substr(address_end));
    text.remove_prefix(line.size());
  }
  return crc;
}

// UTF-16 is converted only if all its characters are ASCII.
std::string WithoutByteOrderMark(std::string_view text) {
  if (text.starts_with("\xEF\xBB\xBF")) return std::string(text.substr(3));
  const bool is_big_endian = text.starts_with("\xFE\xFF");
  if (!is_big_endian && !text.starts_with("\xFF\xFE")) return std::string(text);
  std::string ascii;
  for (size_t i = 2; i + 1 < text.size(); i += 2) {
    const char high = text[is_big_endian ? i : i + 1], low = text[is_big_endian ? i + 1 : i];
    if (high != 0 || static_cast<unsigned char>(low) > 0x7f) return std::string(text);
    ascii += low;
  }
  return ascii;
}

// Tessera ends the file with the checksum. Redis and Valkey end it with lastVoteEpoch.
bool EndsWithLastVariable(const std::vector<std::string_view>& fields) {
  if (fields.size() < 3 || fields[0] != "vars") return false;
  const std::string_view name = fields[fields.size() - 2];
  return name == "checksum" || name == "lastVoteEpoch";
}

// The last number may have lost digits, and then the node could vote twice in one epoch.
void AssumeVoteInCurrentEpoch(std::vector<std::string_view>& fields) {
  const bool is_usual_line = fields.size() == 5 && fields[1] == "currentEpoch" && fields[3] == "lastVoteEpoch";
  if (is_usual_line && fields[4].size() < fields[2].size()) fields[4] = fields[2];
}

}  // namespace

std::string NormaliseNodesText(std::string_view text) {
  if (HasValidNodesChecksum(text)) return std::string(text);
  std::string plain = WithoutByteOrderMark(text);
  if (plain.ends_with('\x1a')) plain.pop_back();  // the end-of-file mark of DOS
  std::ranges::replace(plain, '\r', '\n');
  std::ranges::replace(plain, '\t', ' ');
  std::string normal;
  const std::vector<std::string_view> lines = cluster::Split(plain, '\n', /*skip_empty=*/false);
  for (const std::string_view& line : lines) {
    std::vector<std::string_view> fields = cluster::Split(line, ' ', /*skip_empty=*/true);
    if (fields.empty() || fields[0].starts_with('#')) continue;
    const bool has_line_break = &line != &lines.back();
    if (!has_line_break) AssumeVoteInCurrentEpoch(fields);
    normal += fmt::format("{}", fmt::join(fields, " "));
    if (has_line_break || EndsWithLastVariable(fields)) normal += '\n';
  }
  // An empty text would start a new node.
  return normal.empty() ? std::string(text) : normal;
}

std::string WithNodesChecksum(std::string text) {
  if (text.ends_with('\n')) text.pop_back();
  return fmt::format("{}{}{:016x}\n", text, kMark, ChecksumOf(text));
}

std::string CheckNodesChecksum(std::string_view text) {
  text = WithoutRoom(text);
  if (!text.ends_with('\n'))
    return fmt::format(
        "the last line is incomplete: the file was truncated at byte {}. If it was edited and is complete, add a line "
        "break at its end",
        text.size());
  const size_t vars = text.rfind("\nvars ");
  const size_t mark = text.find(kMark, vars == std::string_view::npos ? 0 : vars);
  if (mark == std::string_view::npos) return {};
  const std::string_view covered = text.substr(0, mark);
  if (text.substr(mark) == fmt::format("{}{:016x}\n", kMark, ChecksumOf(covered))) return {};
  return fmt::format(
      "the checksum at byte {} does not match: a byte before it is damaged, or the file was edited; in that "
      "case remove 'checksum' and what follows it in that line",
      mark + 1);
}

bool HasValidNodesChecksum(std::string_view text) {
  return text.find(kMark) != std::string_view::npos && CheckNodesChecksum(text).empty();
}

NodesSums SumsOfNodes(std::string_view text) {
  const std::string normal = NormaliseNodesText(text);
  text = WithoutRoom(normal);
  return {.whole = persistence::Crc64(0, text), .without_addresses = ChecksumOf(text)};
}

}  // namespace tessera
