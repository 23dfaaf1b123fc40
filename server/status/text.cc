// The overview for a terminal.
#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "cluster/base/types.h"
#include "server/base/one_line.h"
#include "server/status/overview.h"

namespace tessera::status {
namespace {

constexpr size_t kTextColumns = 11, kFirstNumberColumn = 5, kVersionColumn = 10;
using Cells = std::array<std::string, kTextColumns>;

// Each character stands for 256 slots, and shows the shard that has the middle one.
std::string TextBar(const Overview& overview) {
  constexpr int kWidth = 64, kSlotsEach = cluster::kSlotCount / kWidth;
  constexpr std::string_view kSymbols = "123456789abcdefghijklmnopqrstuvwxyz";
  std::string bar(kWidth, '.');
  for (size_t i = 0; i < overview.shards.size(); ++i)
    for (const SlotRange& range : overview.shards[i].slots)
      for (int cell = range.first / kSlotsEach; cell <= range.last / kSlotsEach; ++cell)
        if (const int middle = cell * kSlotsEach + kSlotsEach / 2; range.first <= middle && middle <= range.last)
          bar[static_cast<size_t>(cell)] = overview.shards[i].served ? kSymbols[i % kSymbols.size()] : '!';
  return fmt::format("0 [{}] {}", bar, cluster::kSlotCount - 1);
}

Cells CellsOf(const NodeRow& node) {
  return {node.name,   node.id,   node.role,     node.state,   node.zone,   node.lag,
          node.memory, node.keys, node.requests, node.clients, node.version};
}

std::vector<std::string> TextTable(const Overview& overview) {
  const Cells head = {"NODE",   "ID",   "ROLE",       "STATE",   "ZONE",   "LAG",
                      "MEMORY", "KEYS", "REQUESTS/S", "CLIENTS", "VERSION"};
  std::array<size_t, kTextColumns> widths = {};  // 0 for a column without values
  for (const ShardRows& shard : overview.shards) {
    for (const NodeRow& node : shard.nodes) {
      const Cells cells = CellsOf(node);
      for (size_t i = 0; i < kTextColumns; ++i)
        if (!cells[i].empty()) widths[i] = std::max({widths[i], cells[i].size(), head[i].size()});
    }
  }
  const auto line = [&widths](const Cells& cells) {
    std::string text;
    for (size_t i = 0; i < kTextColumns; ++i) {
      if (widths[i] == 0) continue;
      const std::string cell = cells[i].empty() ? "-" : cells[i], padding(widths[i] - cell.size(), ' ');
      text += "  " + (i >= kFirstNumberColumn && i != kVersionColumn ? padding + cell : cell + padding);
    }
    return text.substr(0, text.find_last_not_of(' ') + 1);
  };
  std::vector<std::string> lines = {line(head)};
  for (const ShardRows& shard : overview.shards) {
    if (!shard.title.empty()) lines.push_back(shard.title + (shard.slots.empty() ? "" : ", " + shard.slots_text));
    for (const NodeRow& node : shard.nodes) lines.push_back(line(CellsOf(node)));
  }
  return lines;
}

std::string Headlines(const Overview& overview, bool with_details) {
  std::string out;
  const auto add = [&out](std::string_view line) { out += OneLine(line) + "\n"; };
  add(fmt::format("{}: {}", overview.title, overview.verdict));
  std::string totals;
  for (const Total& total : overview.totals)
    totals += fmt::format("{}{}: {}", totals.empty() ? "" : "   ", total.label, total.value);
  add(totals);
  if (with_details && overview.severity != Severity::kNone) add("");
  for (const Notice& notice : overview.notices)
    if (notice.severity == Severity::kProblem) add("PROBLEM: " + notice.text);
  for (const Finding& finding : overview.findings) {
    add((finding.is_problem ? "PROBLEM: " : "") + finding.kind + ": " + finding.text);
    if (with_details) add("    " + finding.remedy);
  }
  for (const Notice& notice : overview.notices)
    if (with_details && notice.severity != Severity::kProblem) add("Warning: " + notice.text);
  return out;
}

}  // namespace

std::string RenderSummary(const Overview& overview) { return Headlines(overview, /*with_details=*/false); }

std::string RenderText(const Overview& overview) {
  std::string out = Headlines(overview, /*with_details=*/true);
  const auto add = [&out](std::string_view line) { out += OneLine(line) + "\n"; };
  if (!overview.outlooks.empty()) add("");
  for (const Outlook& outlook : overview.outlooks) {
    add(fmt::format("{}   {}", outlook.title, outlook.summary));
    for (const std::string& remedy : outlook.remedies) add("        Remedy: " + remedy);
  }
  if (overview.has_slots) {
    add("");
    add("Slots   " + TextBar(overview));
  }
  for (const Move& move : overview.moves) add("Moving  " + move.text);
  if (!overview.shape.empty()) {
    add("Shape   " + overview.shape);
    add("Plan    " + overview.plan);
  }
  if (!overview.advice.empty()) add("Advice  " + overview.advice);
  add("");
  for (const std::string& line : TextTable(overview)) add(line);
  return out;
}

}  // namespace tessera::status
