#include "server/durability/preload.h"

#include <filesystem>

namespace tessera {

persistence::Result<persistence::RecoveryPlan> PlanPreload(persistence::FileSystem& files, std::string_view value) {
  using Kind = persistence::RecoveryFile::Kind;
  const std::filesystem::path path = value.substr(value.find(':') + 1);
  const auto bytes = files.FileSize(path);
  if (!bytes.ok()) return bytes.status();
  const bool is_rdb = value.starts_with("rdb:");
  if (is_rdb || path.extension() != ".manifest") {
    const persistence::RecoveryFile file = {
        .kind = is_rdb ? Kind::kRdb : Kind::kAofBase, .path = path, .bytes = *bytes};
    return persistence::RecoveryPlan{.files = {file}, .bytes = *bytes};
  }
  const persistence::AofPaths paths = {
      .data_directory = ("." / path).parent_path(), .append_directory = ".", .append_file_name = path.stem()};
  auto plan = persistence::PlanRecovery(files, {.aof = paths, .append_only = true});
  if (!plan.ok()) return plan;
  if (plan->files.empty()) return persistence::Status::Invalid("the manifest names no file", path.string());
  for (persistence::RecoveryFile& file : plan->files) file.may_be_cut = false;
  return plan;
}

}  // namespace tessera
