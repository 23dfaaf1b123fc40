#include "server/durability/file_check.h"

#include <fmt/format.h>

#include <filesystem>
#include <utility>

#include "protocol/split_args.h"
#include "server/rows/command_table.h"
#include "server/values/types.h"

namespace tessera {
namespace {

persistence::Result<persistence::RecoveryPlan> PlanOfOneFile(persistence::FileSystem& files, const std::string& path,
                                                             persistence::RecoveryFile::Kind kind) {
  const persistence::Result<uint64_t> bytes = files.FileSize(path);
  if (!bytes.ok()) return bytes.status();
  return persistence::RecoveryPlan{.files = {{.kind = kind, .path = path, .bytes = *bytes, .may_be_cut = true}}};
}

// Why the loader's current command stops the start, or nothing.
std::string CommandError(persistence::DatasetLoader& loader, const CommandTable& commands) {
  using Proof = persistence::DatasetLoader::Proof;
  if (commands.FindInLog(loader.argv()).found != CommandTable::Found::kUnknown) return {};
  const Proof proof = loader.ProveCommand();
  if (proof == Proof::kFailed) return {};
  if (proof == Proof::kDamaged) return loader.error().text();
  return fmt::format("{}: at byte {}: unknown command {}: the file is damaged, or another server wrote it",
                     loader.file().path, loader.command_offset(), protocol::Quoted(loader.argv()[0]));
}

// `commands` is null for an RDB file.
FileCheck CheckPlan(persistence::FileSystem& files, persistence::Result<persistence::RecoveryPlan> plan, TypeList types,
                    persistence::RdbReaderOptions options, const CommandTable* commands) {
  using Kind = persistence::RdbRecord::Kind;
  if (!plan.ok()) return {.error = plan.status().text()};
  persistence::DatasetLoader loader(files, std::move(*plan), {.load_truncated = false, .rdb = options});
  ValueChecker values(types);
  FileCheck check;
  while (check.error.empty()) {
    const persistence::Loaded loaded = loader.Next(&values);
    if (loaded == persistence::Loaded::kDone) break;
    if (loaded == persistence::Loaded::kError) check.error = loader.error().text();
    if (loaded == persistence::Loaded::kRdbRecord) {
      const Kind kind = loader.rdb_record().kind;
      if (kind == Kind::kString || kind == Kind::kValue) ++check.keys;
    }
    if (loaded == persistence::Loaded::kCommand && commands != nullptr) {
      ++check.commands;
      check.error = CommandError(loader, *commands);
    }
  }
  return check;
}

}  // namespace

FileCheck CheckRdb(persistence::FileSystem& files, const std::string& path, TypeList types,
                   persistence::RdbReaderOptions options) {
  return CheckPlan(files, PlanOfOneFile(files, path, persistence::RecoveryFile::Kind::kRdb), types, options, nullptr);
}

FileCheck CheckAof(persistence::FileSystem& files, const std::string& path, TypeList types,
                   const CommandTable& commands) {
  const std::filesystem::path given(path);
  auto plan = PlanOfOneFile(files, path, persistence::RecoveryFile::Kind::kAofBase);
  if (plan.ok() && given.extension() == ".manifest") {
    const persistence::AofPaths paths = {.data_directory = given.has_parent_path() ? given.parent_path().string() : ".",
                                         .append_directory = ".",
                                         .append_file_name = given.stem().string()};
    plan = persistence::PlanRecovery(files, {.aof = paths, .append_only = true});
  }
  return CheckPlan(files, std::move(plan), types, {}, &commands);
}

}  // namespace tessera
