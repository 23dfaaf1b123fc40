#include "server/replication/earlier_dataset.h"

#include <filesystem>
#include <utility>

#include "server/config/config.h"
#include "server/durability/background_save.h"
#include "server/durability/left_files.h"
#include "server/durability/rdb_options.h"
#include "server/records/log.h"
#include "server/threads/disk_thread.h"

namespace tessera {
namespace {

std::string EarlierDatasetName(const config::Config& config) { return config.dbfilename + ".before-sync"; }

std::string InWorkingDirectory(const std::string& name) {
  std::error_code error;
  return std::filesystem::current_path(error) / name;
}

persistence::Status KeepLargerCopy(persistence::FileSystem& files, const std::string& from, const std::string& to) {
  const auto new_size = files.FileSize(from), old_size = files.FileSize(to);
  if (!new_size.ok()) return new_size.status();
  const bool is_smaller = old_size.ok() && *new_size < *old_size;
  if (!is_smaller) {
    if (auto status = files.Rename(from, to); !status.ok()) return status;
    if (auto status = files.SyncDirectory(persistence::DirectoryOf(to)); !status.ok()) return status;
  }
  log::Warning(
      "{} {}. FLUSHALL removes that file. To load it, copy it elsewhere and run: tessera-cluster restore COPY "
      "redis://PRIMARY:PORT",
      is_smaller ? "This replica's dataset is not kept, because a larger one is in"
                 : "This replica's dataset is kept in",
      to);
  return {};
}

}  // namespace

EarlierDataset::EarlierDataset(DiskThread& disk, persistence::FileSystem& files, Services& services,
                               const ReplicationStream& stream, int64_t now_s)
    : disk_(disk),
      files_(files),
      config_(services.config),
      path_(InWorkingDirectory(EarlierDatasetName(config_))),
      temporary_(InWorkingDirectory(TemporaryRdbName())),
      save_(BackgroundSave::ToNewFile(disk, files, temporary_, services.keyspace,
                                      OwnFileOptions(config_, services.keyspace, services.server_state, stream, now_s),
                                      [this](const persistence::Status& status) { End(status); })) {}

EarlierDataset::~EarlierDataset() {
  if (is_saving()) End(persistence::Status::Invalid("the save was cancelled"));
}

void EarlierDataset::Remove(DiskThread& disk, persistence::FileSystem& files, const config::Config& config) {
  const auto remove = [&files, name = EarlierDatasetName(config)] {
    if (!files.FileSize(name).ok()) return;
    const persistence::Status status = files.Remove(name);
    status.ok() ? log::Notice("FLUSHALL has removed {}", name) : log::Warning("FLUSHALL: {}", status.text());
  };
  disk.Run(remove, {});
}

bool EarlierDataset::Step(int64_t now_ms) {
  if (!is_saving()) return false;
  const uint64_t progress = save_->keys_done() + save_->held_bytes();
  if (std::exchange(progress_, progress) != progress || progress_ms_ == 0) progress_ms_ = now_ms;
  if (now_ms - progress_ms_ <= config_.repl_timeout * 1000) return save_->Step();
  End(persistence::Status::Invalid("the disk does not respond"));
  return false;
}

void EarlierDataset::End(const persistence::Status& status) {
  const auto warn = [path = path_](const persistence::Status& failure) {
    if (!failure.ok()) log::Warning("This replica's dataset is not kept in {}: {}", path, failure.text());
  };
  warn(status);
  const auto finish = [&files = files_, from = temporary_, to = path_, is_complete = status.ok(), warn] {
    if (is_complete) warn(KeepLargerCopy(files, from, to));
    static_cast<void>(files.Remove(from));
  };
  save_.reset();  // closes the file first: some network file systems cannot rename an open file
  disk_.Run(finish, {});
}

}  // namespace tessera
