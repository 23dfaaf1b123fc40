#include "server/tools/sources.h"

#include <fmt/core.h>

#include <algorithm>
#include <cerrno>

#include "persistence/files/posix_file_system.h"
#include "server/tools/backup_directory.h"
#include "server/tools/file_reader.h"
#include "server/types/json/parser.h"
#include "server/types/json/text.h"

namespace tessera::tools {
namespace {

constexpr std::string_view kNodesJson = "nodes.json";

Error AddBackup(const std::string& directory, std::vector<Source>& sources) {
  std::vector<WrittenFile> files;
  if (Error error = ReadManifest(directory, files)) return error;
  for (const WrittenFile& file : files) sources.push_back({file.path, file.sha256});
  return {};
}

// "slots": [[0, 5460], [7000, 7000]]
SlotSet SlotsInJson(json::View node) {
  std::vector<status::SlotRange> ranges;
  const std::optional<json::Member> slots = node.Find(json::LabelOf("slots"));
  if (!slots || !slots->value.is_array()) return {};
  for (const json::Member& range : slots->value.members()) {
    if (!range.value.is_array() || range.value.size() != 2) continue;
    const std::string text = range.value.At(0)->value.Text() + "-" + range.value.At(1)->value.Text();
    for (const status::SlotRange& parsed : status::ParseRanges(text)) ranges.push_back(parsed);
  }
  return SetOf(ranges);
}

// redis-cli names the files PREFIX-HOST-PORT-ID.rdb, and writes nodes.json after them.
Error AddRedisCliBackup(const std::string& directory, const std::vector<std::string>& rdb_names,
                        std::vector<Source>& sources) {
  persistence::PosixFileSystem files;
  const std::string path = persistence::JoinPath(directory, kNodesJson);
  const auto text = persistence::ReadFile(files, path);
  if (!text.ok()) return text.status().text();
  const std::optional<json::Document> nodes = json::Parser().Parse(*text);
  if (!nodes || !nodes->view().is_array() || nodes->view().size() == 0)
    return fmt::format("{} is damaged. To restore without it, name the RDB files", path);
  for (const json::Member& node : nodes->view().members()) {
    const auto id = node.value.is_object() ? node.value.Find(json::LabelOf("name")) : std::nullopt;
    if (!id || id->value.kind() != json::Kind::kString) return fmt::format("{} has a node without a name", path);
    const std::string suffix = fmt::format("-{}.rdb", id->value.AsString());
    const auto name = std::ranges::find_if(
        rdb_names, [&](const std::string& rdb) { return UncompressedName(rdb).ends_with(suffix); });
    const SlotSet slots = SlotsInJson(node.value);
    if (name != rdb_names.end())
      sources.push_back({.path = persistence::JoinPath(directory, *name), .slots = slots});
    else if (slots.any())
      return fmt::format("the backup in {} is incomplete: the file *{} with {} is missing", directory, suffix,
                         SlotsText(slots));
  }
  return {};
}

}  // namespace

Error AddSources(const std::string& path, std::vector<Source>& sources) {
  const auto names = persistence::PosixFileSystem().List(path);
  if (!names.ok() && names.status().code() != ENOTDIR) return names.status().text();
  if (!names.ok()) {
    sources.push_back({path});
    return {};
  }
  if (IsCompleteBackup(path)) return AddBackup(path, sources);
  if (const std::vector<std::string> series = CompleteBackupsIn(path); !series.empty())
    return AddBackup(series.back(), sources);
  if (std::ranges::any_of(*names, IsShardFile))
    return fmt::format("the backup in {} is incomplete: it has no MANIFEST", path);

  std::vector<std::string> rdb_names = *names;
  std::erase_if(rdb_names, [](const std::string& name) { return !UncompressedName(name).ends_with(".rdb"); });
  if (rdb_names.empty()) return fmt::format("{} has no complete backup and no RDB file", path);
  const auto has = [&names](std::string_view name) { return std::ranges::find(*names, name) != names->end(); };
  if (has(kNodesJson)) return AddRedisCliBackup(path, rdb_names, sources);
  if (has("appendonlydir"))
    return fmt::format("{} has an append-only file, which may be newer than its RDB file. To restore that, name it",
                       path);
  for (const std::string& name : rdb_names) {
    if (name.starts_with("redis-node-") || name.starts_with("valkey-node-"))
      return fmt::format("the backup in {} is incomplete: it has no {}. To restore it anyway, name the RDB files", path,
                         kNodesJson);
    // A server leaves such a file when it is killed while it saves.
    if (!name.starts_with("temp-")) sources.push_back({persistence::JoinPath(path, name)});
  }
  return {};
}

}  // namespace tessera::tools
