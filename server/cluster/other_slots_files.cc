#include "server/cluster/other_slots_files.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <string>

#include "persistence/files/posix_file_system.h"
#include "server/config/config.h"
#include "server/durability/append_only_file.h"
#include "server/durability/aside_files.h"
#include "server/records/log.h"

namespace tessera {
namespace {

// If `copy` is a directory, only the files that it has are compared.
bool IsCopyOf(const std::string& copy, const std::string& original) {
  if (const auto names = persistence::PosixFileSystem().List(copy); names.ok())
    return std::ranges::all_of(*names, [&](const std::string& name) {
      return IsCopyOf(persistence::JoinPath(copy, name), persistence::JoinPath(original, name));
    });
  std::error_code error;
  if (std::filesystem::equivalent(copy, original, error)) return true;
  if (std::filesystem::file_size(copy, error) != std::filesystem::file_size(original, error)) return false;
  constexpr std::streamsize kBlockBytes = 1 << 20;
  std::ifstream one(copy), other(original);
  std::string one_block(kBlockBytes, 0), other_block(kBlockBytes, 0);
  while (one && other && one_block == other_block) {
    one.read(one_block.data(), kBlockBytes);
    other.read(other_block.data(), kBlockBytes);
  }
  return one.eof() && other.eof() && one_block == other_block;
}

// Returns the first name that is free, or that holds a copy of `original` already.
std::string OtherSlotsName(const std::string& original) {
  std::string name = original + ".other-slots";
  std::error_code error;
  for (int number = 2; std::filesystem::exists(name, error) && !IsCopyOf(name, original); ++number)
    name = fmt::format("{}.other-slots.{}", original, number);
  return name;
}

bool ReportOtherSlotsCopy(const std::string& name, const persistence::Status& status) {
  if (status.ok())
    log::Warning("The data from before the drop is kept in {}. Delete it if the other nodes have their keys", name);
  else
    log::Warning("The keys of other nodes' slots stay until the next start, because {} cannot be written: {}", name,
                 status.text());
  return status.ok();
}

}  // namespace

bool KeepFilesWithOtherSlots(const config::Config& config) {
  if (!config.preload_file.empty()) return true;  // the keys are from that file, which stays
  std::error_code error;
  // The options do not show which of the two was loaded.
  if (std::filesystem::exists(config.dbfilename, error)) {
    const std::string name = OtherSlotsName(config.dbfilename);
    const bool is_kept = std::filesystem::exists(name, error);
    persistence::Status status = is_kept ? persistence::Status() : CopyRdb(config.dbfilename, name);
    if (status.ok() && !is_kept) status = CopyCrashLog(config.dbfilename, name);
    if (!ReportOtherSlotsCopy(name, status)) return false;
  }
  const persistence::AofPaths aof = AppendOnlyFile::PathsOf(config);
  if (!std::filesystem::exists(aof.Manifest(), error)) return true;
  const std::string name = OtherSlotsName(aof.Directory());
  return ReportOtherSlotsCopy(name, CopyAof(aof, name));  // this also completes an interrupted copy
}

}  // namespace tessera
