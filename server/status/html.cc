#include "server/status/html.h"

#include <fmt/format.h>

#include <algorithm>

#include "cluster/base/types.h"
#include "server/base/one_line.h"
#include "server/status/insights.h"
#include "server/status/page_files.h"

namespace tessera::status {
namespace {

std::string Escaped(std::string_view text) {
  std::string out;
  for (const char c : OneLine(text)) {
    if (std::string_view("&<>\"'").find(c) == std::string_view::npos)
      out += c;
    else
      out += fmt::format("&#{};", static_cast<int>(c));
  }
  return out;
}

std::string_view ClassOf(Severity severity) {
  constexpr std::string_view kClasses[] = {"ok", "warning", "problem"};
  return kClasses[static_cast<size_t>(severity)];
}

// Red is kept for the shards that are down.
std::string_view ColourOf(const Overview& overview, size_t shard) {
  constexpr std::string_view kColours[] = {"#4c7be0", "#2fb3a0", "#9468d8", "#e5a53a", "#58b4e6",
                                           "#7fb547", "#d677b4", "#6b7a99", "#b08457"};
  return overview.shards[shard].served ? kColours[shard % std::size(kColours)] : "#d93a35";
}

std::string PathOf(const std::vector<SlotRange>& ranges) {
  std::string path;
  for (const SlotRange& range : ranges) path += fmt::format("M{} 0h{}v1H{}z", range.first, range.size(), range.first);
  return path;
}

std::string SlotsSection(const Overview& overview) {
  const std::string canvas = fmt::format(R"(viewBox="0 0 {} 1" preserveAspectRatio="none")", cluster::kSlotCount);
  std::string out =
      fmt::format(R"(<section><h3>Slots</h3><svg class="bar" role="img" aria-label="Slots by shard" {}>)", canvas);
  for (size_t i = 0; i < overview.shards.size(); ++i)
    if (const ShardRows& shard = overview.shards[i]; !shard.slots.empty())
      out += fmt::format(R"(<path fill="{}" d="{}"><title>{}, {}</title></path>)", ColourOf(overview, i),
                         PathOf(shard.slots), Escaped(shard.title), Escaped(shard.slots_text));
  out += "</svg>";
  if (!overview.moves.empty()) {
    out += fmt::format(R"(<svg class="moving" {}>)", canvas);
    for (const Move& move : overview.moves)
      out += fmt::format(R"(<path d="{}"><title>{}</title></path>)", PathOf(move.slots), Escaped(move.text));
    out += "</svg>";
  }
  out +=
      R"(<div class="scale"><span>0</span><span>4096</span><span>8192</span><span>12288</span><span>16383</span></div>)";
  for (const Move& move : overview.moves) out += fmt::format("<p><b>Moving</b> {}</p>", Escaped(move.text));
  if (!overview.shape.empty())
    out += fmt::format("<p><b>Shape</b> {}</p><p><b>Plan</b> {}</p>", Escaped(overview.shape), Escaped(overview.plan));
  if (!overview.advice.empty()) out += fmt::format("<p><b>Advice</b> {}</p>", Escaped(overview.advice));
  return out + "</section>\n";
}

std::string SurvivalSection(const Overview& overview) {
  if (overview.outlooks.empty()) return {};
  std::string out = "<section><h3>If a zone or host fails</h3>";
  for (const Outlook& outlook : overview.outlooks) {
    out += fmt::format("<p><b>{}</b> {}", outlook.title, Escaped(outlook.summary));
    for (const std::string& remedy : outlook.remedies) out += "<br>Remedy: " + Escaped(remedy);
    out += "</p>";
  }
  return out + "</section>\n";
}

std::string Cell(std::string_view text) { return text.empty() ? "<small>&ndash;</small>" : Escaped(text); }

std::string HtmlRow(const NodeRow& node) {
  std::string memory = Cell(node.memory);
  if (node.memory_percent)
    memory += fmt::format(R"(<svg class="meter"><rect width="{}%" height="3"/></svg>)", *node.memory_percent);
  std::string out =
      fmt::format(R"(<tr><td>{} <small>{}</small></td><td>{}</td><td><span class="pill {}">{}</span></td><td>{}</td>)",
                  Escaped(node.name), Escaped(node.id), Escaped(node.role), ClassOf(node.severity), Escaped(node.state),
                  Cell(node.zone));
  for (const std::string& number : {Cell(node.lag), memory, Cell(node.keys), Cell(node.requests), Cell(node.clients)})
    out += fmt::format(R"(<td class="number">{}</td>)", number);
  return out + fmt::format("<td><small>{}</small></td></tr>\n", Escaped(node.version));
}

std::string NodesSection(const Overview& overview) {
  std::string out =
      R"(<section class="nodes scrolls"><table><thead><tr><th>Node</th><th>Role</th><th>State</th><th>Zone</th>)";
  for (const std::string_view title : {"Lag", "Memory", "Keys", "Requests/s", "Clients"})
    out += fmt::format(R"(<th class="number">{}</th>)", title);
  out += "<th>Version</th></tr></thead>\n";
  for (size_t i = 0; i < overview.shards.size(); ++i) {
    const ShardRows& shard = overview.shards[i];
    const std::string swatch =
        shard.slots.empty() ? ""
                            : fmt::format(R"(<svg class="swatch"><rect width="11" height="11" fill="{}"/></svg>)",
                                          ColourOf(overview, i));
    out += "<tbody>";
    if (!shard.title.empty())
      out += fmt::format(R"(<tr><th colspan="10">{}{} <small>{}</small></th></tr>)", swatch, Escaped(shard.title),
                         Escaped(shard.slots_text));
    for (const NodeRow& node : shard.nodes) out += HtmlRow(node);
    out += "</tbody>";
  }
  return out + "</table></section>\n";
}

std::string TableSection(const Table& table) {
  constexpr size_t kLongTextBytes = 28;
  std::string out = fmt::format(R"(<section class="scrolls {}"><h3>{} <small>{}</small></h3>)", table.field,
                                table.title, Escaped(table.note));
  if (table.rows.empty()) return out + "<small>None</small></section>\n";
  out += "<table><thead><tr>";
  for (size_t i = 0; i < table.columns.size(); ++i)
    out += fmt::format(R"(<th class="{}">{}</th>)", table.rows.begin()->second[i].is_number ? "number" : "",
                       table.columns[i].title);
  out += "</tr></thead><tbody>";
  for (const auto& [rank, row] : table.rows) {
    out += "<tr>";
    for (const TableCell& cell : row) {
      const char* text_class = cell.text.size() > kLongTextBytes ? "long" : "";
      out += fmt::format(R"(<td class="{}">{}</td>)", cell.is_number ? "number" : text_class, Escaped(cell.text));
    }
    out += "</tr>";
  }
  return out + "</tbody></table></section>\n";
}

std::string TableSections(const std::vector<Table>& tables) {
  std::string out;
  for (const Table& table : tables) out += TableSection(table);
  return out;
}

std::string NoticeItems(const Overview& overview, Severity severity) {
  std::string out;
  for (const Notice& notice : overview.notices)
    if (notice.severity == severity)
      out += fmt::format(R"(<li class="notice {}">{}</li>)", ClassOf(severity), Escaped(notice.text));
  return out;
}

// The causes come first, so that a phone shows them without scrolling.
std::string SummarySection(const Overview& overview) {
  std::string out = "<ul>" + NoticeItems(overview, Severity::kProblem);
  for (const Finding& finding : overview.findings)
    out += fmt::format(R"(<li class="notice {} finding"><b>{}:</b> {} <small>{}</small></li>)",
                       finding.is_problem ? "problem" : "warning", Escaped(finding.kind), Escaped(finding.text),
                       Escaped(finding.remedy));
  out += NoticeItems(overview, Severity::kWarning) + "</ul>\n<dl>";
  for (const Total& total : overview.totals)
    out += fmt::format("<div><dt>{}</dt><dd>{}</dd></div>", Escaped(total.label), Escaped(total.value));
  return out + "</dl>\n";
}

std::string LoginLine(const PageView& view) {
  if (view.memory_report) return R"(<a href="login">Back to the status page</a>)";
  return view.user.empty() ? R"(<a href="login">Log in</a> to see the names of keys and clients)"
                           : "Logged in as " + Escaped(view.user);
}

}  // namespace

std::string RenderHtml(const Survey& survey, const Overview& overview, const PageView& view) {
  constexpr size_t kRows = 8, kEventRows = 30;
  std::string summary, charts, nodes, load, memory, timeline;
  if (view.memory_report) {
    memory = TableSections(MemoryTables(*view.memory_report, SIZE_MAX));
  } else {
    summary = SummarySection(overview);
    charts = Escaped(ChartsOf(survey).text());
    nodes = SurvivalSection(overview) + (overview.has_slots ? SlotsSection(overview) : "") + NodesSection(overview);
    load = TableSections(LoadTables(survey, kRows));
    memory = TableSections(MemoryTables(EstimateMemory(survey), kRows));
    timeline = TableSection(TimelineOf(survey, kEventRows));
  }
  if (!view.gap.empty()) summary += fmt::format(R"(<p class="notice warning">{}</p>)", Escaped(view.gap));
  using fmt::arg;
  return fmt::format(fmt::runtime(PageFrame()), arg("view", view.memory_report ? "report" : "live"),
                     arg("title", Escaped(overview.title)), arg("verdict", Escaped(overview.verdict)),
                     arg("severity", ClassOf(overview.severity)), arg("login", LoginLine(view)),
                     arg("summary", summary), arg("charts", charts), arg("nodes", nodes), arg("load", load),
                     arg("memory", memory), arg("timeline", timeline), arg("source", Escaped(view.source)));
}

}  // namespace tessera::status
