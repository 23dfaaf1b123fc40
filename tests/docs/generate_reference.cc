// generate_reference write|check DIRECTORY: renders the reference pages for commands, options and metrics from the
// server's tables. `write` stores them in DIRECTORY. `check` fails if the pages there differ.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <cctype>
#include <fstream>
#include <iterator>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/all_types.h"
#include "server/commands/describe.h"
#include "server/config/option_help.h"
#include "server/metrics/metrics.h"
#include "server/rows/categories.h"

namespace tessera {
namespace {

constexpr std::string_view kRegenerate = "cmake --build build/quick --target reference";

constexpr std::string_view kCommandsIntroduction = R"(# Commands
This page lists every command that Tessera implements. The commands behave as in Redis, except as described in
[Compatibility](compatibility.md#differences-from-redis). `COMMAND DOCS <name>` also returns a command's complexity and history.

`<x>` is a value, `[x]` is optional, and `(x|y)` is a choice. The ACL categories can be used in [user rules](../guides/users.md), such
as `+@read`.
)";

constexpr std::string_view kOptionsIntroduction = R"(# Options
Set an option in the configuration file as `name value`, or on the command line as `--name value`. Sizes accept units such as `64mb`.
See [Configuration](../guides/configuration.md).

| changes | meaning |
| --- | --- |
| run time | CONFIG SET can change the option. |
| run time, protected | CONFIG SET can change it only if `enable-protected-configs` allows that. |
| startup only | Changing it needs a restart. |
| no effect | Tessera accepts the option and ignores its value. The description gives the reason. |

The configuration also accepts three directives that are not options:

| directive | effect |
| --- | --- |
| `include PATH` | Reads another file. The path may contain wildcards. |
| `user NAME RULE...` | Defines an [ACL user](../guides/users.md). |
| `rename-command OLD NEW` | Renames a command. An empty new name disables it. |
)";

constexpr std::string_view kMetricsIntroduction = R"(# Metrics
The server exports these metrics for Prometheus at `/metrics`; see [Monitoring](../guides/monitoring.md). They are grouped by INFO
section. A metric that does not apply, such as the state of a replica's link on a primary, is left out of the output.
)";

std::string Code(std::string_view text) { return text.empty() ? "" : fmt::format("`{}`", text); }

// Prose may contain characters that Markdown would take for emphasis.
std::string Prose(std::string_view text) {
  std::string escaped;
  for (const char c : text) {
    if (c == '*') escaped += '\\';
    escaped += c;
  }
  return escaped;
}

std::string TableRow(const std::vector<std::string>& cells) {
  std::string line = "|";
  for (const std::string& cell : cells) {
    line += ' ';
    for (const char c : cell) {
      if (c == '|') line += '\\';
      line += c;
    }
    line += cell.empty() ? "|" : " |";
  }
  return line + "\n";
}

std::string TableHead(const std::vector<std::string>& titles) {
  return TableRow(titles) + TableRow(std::vector<std::string>(titles.size(), "---"));
}

std::string CommandEntry(const CommandTable& table, const std::string& name, const CommandRow& command) {
  std::string syntax = name;
  for (char& c : syntax) c = static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  if (!command.args.empty()) syntax += " " + Outline(command.args);
  std::string description = Prose(command.summary);
  if (!command.replaced_by.empty()) description += fmt::format(" Deprecated; use {}.", command.replaced_by);
  std::vector<std::string_view> categories;
  for (const auto& category : table.categories())
    if ((table.CategoriesOf(command) & category.bit) != 0) categories.push_back(category.name);
  return TableRow({Code(syntax), description, fmt::format("{}", fmt::join(categories, ", "))});
}

std::string CommandsPage() {
  std::map<std::string_view, std::map<std::string, const CommandRow*>> groups;
  const CommandTable table = AllCommands();
  for (const CommandRow* command : table.rows()) {
    auto& group = groups[table.ModuleOf(*command).empty() ? GroupName(command->group) : table.ModuleOf(*command)];
    if (command->handler != nullptr) group[std::string(command->name)] = command;
    for (const CommandRow& subcommand : command->subcommands)
      group[fmt::format("{} {}", command->name, subcommand.name)] = &subcommand;
  }
  std::vector<std::string> links;
  std::string sections;
  for (const auto& [title, commands] : groups) {
    std::string anchor(title);
    for (char& letter : anchor) letter = static_cast<char>(std::tolower(letter));
    links.push_back(fmt::format("[{}](#{})", title, anchor));
    sections += fmt::format("\n## {}\n{}", title, TableHead({"command", "description", "ACL categories"}));
    for (const auto& [name, command] : commands) sections += CommandEntry(table, name, *command);
  }
  return fmt::format("{}\nGroups: {}.\n{}", kCommandsIntroduction, fmt::join(links, ", "), sections);
}

std::string OptionsPage() {
  std::string page(kOptionsIntroduction);
  for (const config::Option& option : AllOptionsWithTypes()) {
    if (!option.heading.empty())
      page += fmt::format("\n## {}\n{}", option.heading,
                          TableHead({"option", "values", "default", "changes", "description"}));
    std::string description = Prose(config::FullDescription(option));
    if (!option.alias.empty()) description += fmt::format(" Alias: {}.", Code(option.alias));
    page += TableRow({Code(option.name), config::ValueSyntax(option), Code(option.initial),
                      std::string(config::Changeability(option)), description});
  }
  return page;
}

std::string MetricEntry(std::string_view name, std::string_view type, std::string_view field, std::string_view help) {
  return TableRow({fmt::format("`redis_{}`", name), std::string(type), Code(field), Prose(help)});
}

std::string MetricsOfSection(const MetricSection& section) {
  // The one section that neither INFO nor CLUSTER INFO shows has no fields.
  const bool has_fields = section.name != "exported";
  std::string entries;
  std::vector<std::string> not_exported;
  for (const auto rows : {section.rows, section.rows_after}) {
    for (const MetricRow& row : rows) {
      if (row.exported.name.empty())
        not_exported.push_back(Code(row.name));
      else
        entries += MetricEntry(row.exported.name, row.kind == MetricKind::kCounter ? "counter" : "gauge",
                               has_fields ? row.name : "", row.exported.help);
    }
  }
  for (const SeriesRow& series : section.series) entries += MetricEntry(series.name, series.type, "", series.help);
  if (entries.empty()) return {};
  std::string text = fmt::format("\n## {}\n{}{}", has_fields ? section.name : "only for Prometheus",
                                 TableHead({"metric", "type", "field", "description"}), entries);
  if (!not_exported.empty()) text += fmt::format("\nFields without a metric: {}.\n", fmt::join(not_exported, ", "));
  return text;
}

std::string MetricsPage() {
  std::string page(kMetricsIntroduction);
  for (const MetricSection& section : MetricSections()) page += MetricsOfSection(section);
  for (const TypeDescriptor* type : AllTypes()) {
    if (type->metrics.empty()) continue;
    page += fmt::format("\n## {}\n{}", type->module.name, TableHead({"metric", "type", "field", "description"}));
    for (const TypeMetric& metric : type->metrics)
      page += MetricEntry(metric.exported, "gauge", metric.name, metric.help);
  }
  return page;
}

bool Write(const std::string& path, const std::string& page) {
  std::ofstream file(path);
  if (file << page << std::flush) return true;
  fmt::print(stderr, "Cannot write {}\n", path);
  return false;
}

bool Check(const std::string& path, const std::string& page) {
  std::ifstream file(path);
  if (std::string(std::istreambuf_iterator<char>(file), {}) == page) return true;
  fmt::print(stderr, "{} is out of date. Regenerate it with: {}\n", path, kRegenerate);
  return false;
}

}  // namespace
}  // namespace tessera

int main(int argc, char** argv) {
  const std::string_view mode = argc == 3 ? argv[1] : "";
  if (mode != "write" && mode != "check") {
    fmt::print(stderr, "usage: generate_reference write|check DIRECTORY\n");
    return 2;
  }
  const std::pair<std::string_view, std::string> pages[] = {{"commands.md", tessera::CommandsPage()},
                                                            {"options.md", tessera::OptionsPage()},
                                                            {"metrics.md", tessera::MetricsPage()}};
  bool ok = true;
  for (const auto& [name, body] : pages) {
    const std::string path = fmt::format("{}/{}", argv[2], name);
    const std::string page = fmt::format("<!-- Do not edit. Generated by: {} -->\n{}", tessera::kRegenerate, body);
    if (!(mode == "write" ? tessera::Write(path, page) : tessera::Check(path, page))) ok = false;
  }
  return ok ? 0 : 1;
}
