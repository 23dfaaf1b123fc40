// The overview as a web page.
#include <fmt/format.h>

#include <algorithm>

#include "cluster/base/types.h"
#include "server/base/one_line.h"
#include "server/status/overview.h"

namespace tessera::status {
namespace {

// The policy forbids scripts and requests, in case a text should ever get past Escaped.
constexpr std::string_view kPageHead = R"(<!doctype html>
<html lang="en"><head><meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'; img-src data:; base-uri 'none'; form-action 'none'">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="refresh" content="5">
<link rel="icon" href="data:,">
<style>
:root{color-scheme:light dark;--page:#f4f5f8;--card:#fff;--text:#1b2130;--dim:#626b7f;--line:#e2e5ec;--band:#f8f9fb;
--ok:#17794a;--ok-fill:#e1f4ea;--warning:#8a5a00;--warning-fill:#fdf2d5;--problem:#b42323;--problem-fill:#fde6e4}
@media(prefers-color-scheme:dark){:root{--page:#11141b;--card:#1a1f29;--text:#e6e9f0;--dim:#98a1b5;--line:#2b3240;
--band:#1f2531;--ok:#62d39a;--ok-fill:#16332a;--warning:#f0c05c;--warning-fill:#372d16;--problem:#ff8f87;--problem-fill:#40201f}}
*{box-sizing:border-box}
body{margin:0 auto;padding:24px;max-width:1180px;background:var(--page);color:var(--text);
font:14px/1.45 system-ui,-apple-system,"Segoe UI",Roboto,sans-serif;overflow-wrap:anywhere}
header{display:flex;flex-wrap:wrap;align-items:center;gap:12px;margin-bottom:18px}
h1{margin:0;font-size:21px;font-weight:600}h1 span{color:var(--dim);font-weight:400;margin-left:6px}
h2{margin:0 0 10px}
h2,dt,thead th{font-size:11px;font-weight:600;letter-spacing:.05em;text-transform:uppercase;color:var(--dim)}
section,dl div{background:var(--card);border:1px solid var(--line);border-radius:10px;padding:14px 16px}
section,dl,ul{margin:0 0 12px}
dl{display:grid;grid-template-columns:repeat(auto-fit,minmax(150px,1fr));gap:12px}
dd{margin:2px 0 0;font-size:20px;font-weight:600}
ul{list-style:none;padding:0}li{padding:8px 14px;margin-bottom:6px;border-radius:8px;border-left:4px solid}
.ok{color:var(--ok);background:var(--ok-fill)}.warning{color:var(--warning);background:var(--warning-fill)}
.problem{color:var(--problem);background:var(--problem-fill)}
.pill{padding:2px 10px;border-radius:99px;font-size:12px;font-weight:600}
header .pill{margin-left:auto;padding:5px 14px;font-size:14px}
.bar{display:block;width:100%;height:34px;border-radius:6px;background:repeating-linear-gradient(135deg,var(--line) 0 6px,var(--band) 6px 12px)}
.moving{display:block;width:100%;height:6px;margin-top:3px;fill:var(--text);stroke:var(--text);overflow:visible}
.moving path{vector-effect:non-scaling-stroke;stroke-width:2px}
.scale{display:flex;justify-content:space-between;font-size:11px;color:var(--dim);margin-top:2px}
p{margin:8px 0 0}p b{display:inline-block;min-width:68px;font-weight:600}
.nodes{padding:0;overflow-x:auto}
table{width:100%;border-collapse:collapse;white-space:nowrap;font-variant-numeric:tabular-nums}
th,td{padding:8px 10px;text-align:left}th:first-child,td:first-child{padding-left:16px}
tbody tr{border-top:1px solid var(--line)}tbody th{background:var(--band);font-weight:600}
.number{text-align:right}small,footer{color:var(--dim);font-size:12px;font-weight:400}
td:first-child{white-space:normal;min-width:250px}td:first-child small{white-space:nowrap}
td:first-child small,th small{margin-left:8px}
.swatch{width:11px;height:11px;margin-right:8px;border-radius:3px;vertical-align:-1px}
.meter{display:block;height:3px;margin-top:2px;background:var(--line)}.meter i{display:block;height:3px;background:var(--dim)}
footer a{color:inherit;margin-left:10px}
</style>
)";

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
      fmt::format(R"(<section><h2>Slots</h2><svg class="bar" role="img" aria-label="Slots by shard" {}>)", canvas);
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

std::string Cell(std::string_view text) { return text.empty() ? "<small>&ndash;</small>" : Escaped(text); }

std::string HtmlRow(const NodeRow& node) {
  std::string memory = Cell(node.memory);
  if (node.memory_percent)
    memory += fmt::format(R"(<span class="meter"><i style="width:{}%"></i></span>)", *node.memory_percent);
  std::string out =
      fmt::format(R"(<tr><td>{} <small>{}</small></td><td>{}</td><td><span class="pill {}">{}</span></td><td>{}</td>)",
                  Escaped(node.name), Escaped(node.id), Escaped(node.role), ClassOf(node.severity), Escaped(node.state),
                  Cell(node.zone));
  for (const std::string& number : {Cell(node.lag), memory, Cell(node.keys), Cell(node.requests), Cell(node.clients)})
    out += fmt::format(R"(<td class="number">{}</td>)", number);
  return out + fmt::format("<td><small>{}</small></td></tr>\n", Escaped(node.version));
}

std::string NodesSection(const Overview& overview) {
  std::string out = R"(<section class="nodes"><table><thead><tr><th>Node</th><th>Role</th><th>State</th><th>Zone</th>)";
  for (const std::string_view title : {"Lag", "Memory", "Keys", "Requests/s", "Clients"})
    out += fmt::format(R"(<th class="number">{}</th>)", title);
  out += "<th>Version</th></tr></thead>\n";
  for (size_t i = 0; i < overview.shards.size(); ++i) {
    const ShardRows& shard = overview.shards[i];
    const std::string swatch =
        shard.slots.empty() ? ""
                            : fmt::format(R"(<svg class="swatch" style="background:{}"></svg>)", ColourOf(overview, i));
    out += "<tbody>";
    if (!shard.title.empty())
      out += fmt::format(R"(<tr><th colspan="10">{}{} <small>{}</small></th></tr>)", swatch, Escaped(shard.title),
                         Escaped(shard.slots_text));
    for (const NodeRow& node : shard.nodes) out += HtmlRow(node);
    out += "</tbody>";
  }
  return out + "</table></section>\n";
}

}  // namespace

std::string RenderHtml(const Overview& overview, std::string_view source) {
  std::string out(kPageHead);
  out += fmt::format(R"(<title>{1} &middot; {0} &middot; Tessera</title></head><body>
<header><svg width="26" height="26" viewBox="0 0 13 13" aria-hidden="true"><path fill="#4c7be0" d="M0 0h6v6H0zM7 7h6v6H7z"/>
<path fill="#2fb3a0" d="M7 0h6v6H7z"/><path fill="#9468d8" d="M0 7h6v6H0z"/></svg>
<h1>Tessera <span>{0}</span></h1><span class="pill {2}">{1}</span></header>
<dl>)",
                     Escaped(overview.title), Escaped(overview.verdict), ClassOf(overview.severity));
  for (const Total& total : overview.totals)
    out += fmt::format("<div><dt>{}</dt><dd>{}</dd></div>", Escaped(total.label), Escaped(total.value));
  out += "</dl>\n";
  if (!overview.notices.empty()) {
    out += "<ul>";
    for (const Notice& notice : overview.notices)
      out += fmt::format(R"(<li class="{}">{}</li>)", ClassOf(notice.severity), Escaped(notice.text));
    out += "</ul>\n";
  }
  if (overview.has_slots) out += SlotsSection(overview);
  out += NodesSection(overview);
  // The links are relative, so that they work behind a proxy.
  out += "<footer>" + Escaped(source);
  for (const std::string_view path : {"status", "metrics", "healthz", "readyz"})
    out += fmt::format(R"( <a href="{0}">/{0}</a>)", path);
  return out + "</footer></body></html>\n";
}

}  // namespace tessera::status
