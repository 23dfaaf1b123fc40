#include "server/metrics/info.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "protocol/args.h"
#include "protocol/number.h"
#include "server/base/one_line.h"
#include "server/base/random.h"
#include "server/metrics/activity_report.h"
#include "server/metrics/metrics.h"
#include "server/metrics/metrics_lines.h"
#include "server/values/types.h"

namespace tessera {
namespace {

// Appends ":value\r\n". Most values are integers, which take a single append.
void AppendAfterName(const MetricValue& value, std::string& out) {
  char text[protocol::kMaxIntegerChars + 3] = ":";
  char* end = text + 1;
  if (const auto* number = std::get_if<int64_t>(&value)) {
    end += protocol::WriteInt64(*number, end);
  } else if (const auto* count = std::get_if<uint64_t>(&value)) {
    end += protocol::WriteUint64(*count, end);
  } else {
    out += ':';
    AppendOneLine(MetricText(value), out);
    end = text;
  }
  *end++ = '\r';
  *end++ = '\n';
  out.append(text, static_cast<size_t>(end - text));
}

void RenderRows(const MetricSources& sources, std::span<const MetricRow> rows, std::string& out) {
  for (const MetricRow& row : rows) {
    const MetricValue value = row.get(sources);
    if (std::holds_alternative<std::monostate>(value)) continue;
    out += row.name;
    AppendAfterName(value, out);
  }
}

void RenderSection(const MetricSources& sources, const MetricSection& section, std::string& out) {
  if (!out.empty()) out += "\r\n";
  out += fmt::format("# {}\r\n", section.title);
  RenderRows(sources, section.rows, out);
  if (section.lines != nullptr) section.lines(sources, out);
  RenderRows(sources, section.rows_after, out);
}

// The name of a module selects its own lines of the section "modules".
void RenderModuleSections(const Services& services, std::span<const std::string_view> names, std::string& out) {
  for (const TypeDescriptor* type : services.types.list()) {
    const auto selects = [type](std::string_view name) { return protocol::EqualsIgnoreCase(name, type->module.name); };
    if (type->metrics.empty() || std::ranges::none_of(names, selects)) continue;
    out += fmt::format("{}# {}\r\n", out.empty() ? "" : "\r\n", type->module.name);
    TypeLines(services, *type, out);
  }
}

}  // namespace

std::string RenderInfo(const Services& services, Now now, std::span<const std::string_view> sections) {
  std::set<std::string_view> wanted;
  bool by_default = sections.empty(), all = false;
  for (std::string_view name : sections) {
    if (protocol::EqualsIgnoreCase(name, "default")) {
      by_default = true;
    } else if (protocol::EqualsIgnoreCase(name, "all") || protocol::EqualsIgnoreCase(name, "everything")) {
      all = true;
    } else {
      for (const MetricSection& section : MetricSections())
        if (protocol::EqualsIgnoreCase(name, section.name)) wanted.insert(section.name);
    }
  }
  using WithMemory = MetricSources::WithMemory;
  const bool shows_memory = all || by_default || wanted.contains("memory");
  const MetricSources sources(services, now, shows_memory ? WithMemory::kYes : WithMemory::kNo);
  std::string out;
  for (const MetricSection& section : MetricSections()) {
    if (section.shown == MetricSection::Shown::kElsewhere) continue;
    if (all || (by_default && section.shown == MetricSection::Shown::kByDefault) || wanted.contains(section.name))
      RenderSection(sources, section, out);
  }
  if (!all && !by_default && !wanted.contains("modules")) RenderModuleSections(services, sections, out);
  // It is not part of "all", because exporters request that every few seconds.
  if (std::ranges::any_of(sections, [](std::string_view name) { return protocol::EqualsIgnoreCase(name, "activity"); }))
    out += (out.empty() ? "" : "\r\n") + ReportActivity(services, now, Viewer()).Encode();
  return out;
}

const std::string& RunId() {
  static const std::string id = RandomId();
  return id;
}

}  // namespace tessera
