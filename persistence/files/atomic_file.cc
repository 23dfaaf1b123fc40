#include "persistence/files/atomic_file.h"

#include <algorithm>
#include <bit>
#include <cerrno>

namespace tessera::persistence {
namespace {

// Afterwards the file occupies at least `room` bytes of the disk, if they are available.
Status WriteSpare(FileSystem& file_system, const std::string& path, std::string contents, uint64_t room) {
  auto opened = file_system.Open(path, OpenMode::kOverwrite);
  if (!opened.ok() && opened.status().code() == ENOENT) opened = file_system.Open(path, OpenMode::kCreate);
  const Result<uint64_t> old_size = opened.ok() ? (*opened)->Size() : opened.status();
  if (!old_size.ok()) return old_size.status();
  File& file = **opened;
  uint64_t size = std::max<uint64_t>(*old_size, contents.size());
  // Truncating releases the reserved space, and on a full disk another file could take it. So first test for free
  // space.
  if (size > contents.size() && file.Reserve(2 * std::max(size, room)).ok()) {
    size = contents.size();
    if (Status status = file.Truncate(size); !status.ok()) return status;
  }
  if (const Status reserved = file.Reserve(room);
      !reserved.ok() && reserved.code() != ENOSPC && reserved.code() != EDQUOT)
    size = std::max(size, room);
  contents.resize(size, '\n');
  if (Status status = file.Append(contents); !status.ok()) return status;
  return file.Sync();
}

}  // namespace

Status ReplaceFile(FileSystem& file_system, const std::string& path, std::string_view contents, OpenMode mode,
                   const std::function<void()>& progress) {
  Result<AtomicFile> file = AtomicFile::Create(file_system, path, path + ".tmp", mode);
  if (!file.ok()) return file.status();
  if (Status status = file->Append(contents); !status.ok()) return status;
  return file->Commit(progress);
}

Status ReplaceFileInItsRoom(FileSystem& file_system, const std::string& path, std::string contents) {
  constexpr uint64_t kRoomMin = 16 << 10;
  const std::string spare = path + ".spare";
  const uint64_t needed = contents.size();
  const Result<uint64_t> old_size = file_system.FileSize(spare);
  const uint64_t size = old_size.ok() ? *old_size : 0;
  const uint64_t room = std::max(kRoomMin, std::bit_ceil(2 * needed));
  Status status = WriteSpare(file_system, spare, contents, room);
  if (!status.ok() && size >= needed && size < room) status = WriteSpare(file_system, spare, contents, size);
  if (!status.ok()) return status;
  status = file_system.Exchange(spare, path);
  // Nothing to exchange with yet, or no such thing here.
  if (status.code() == ENOENT || status.code() == EINVAL) status = file_system.Rename(spare, path);
  return status.ok() ? file_system.SyncDirectory(DirectoryOf(path)) : status;
}

Status OverwriteIfNotReplaceable(Status replaced, FileSystem& file_system, const std::string& path,
                                 const std::string& text) {
  // A file that is mounted into a container cannot be replaced, and its directory is often not writable.
  const int error = replaced.code();
  if (error != EBUSY && error != EACCES && error != EPERM && error != EROFS) return replaced;
  const Result<uint64_t> old_size = file_system.FileSize(path);
  if (!old_size.ok()) return replaced;
  const auto file = file_system.Open(path, OpenMode::kOverwrite);
  if (!file.ok()) return file.status();
  // Line feeds cover the rest of the old text, so that the file is valid before it is truncated.
  const std::string padded = text + std::string(*old_size - std::min<uint64_t>(*old_size, text.size()), '\n');
  if (Status status = (*file)->Append(padded); !status.ok()) return status;
  if (Status status = (*file)->Truncate(text.size()); !status.ok()) return status;
  return (*file)->Sync();
}

Result<AtomicFile> AtomicFile::Create(FileSystem& file_system, const std::string& path,
                                      const std::string& temporary_path, OpenMode mode) {
  Result<std::unique_ptr<File>> file = file_system.Open(temporary_path, mode);
  if (!file.ok()) return file.status();
  return AtomicFile(file_system, path, temporary_path, std::move(*file));
}

AtomicFile::AtomicFile(FileSystem& file_system, std::string path, std::string temporary_path,
                       std::shared_ptr<File> file)
    : file_system_(&file_system),
      path_(std::move(path)),
      temporary_path_(std::move(temporary_path)),
      file_(std::move(file)) {}

AtomicFile::~AtomicFile() {
  if (!file_) return;
  file_.reset();
  // A leftover does no harm: the next attempt empties it.
  static_cast<void>(file_system_->Remove(temporary_path_));
}

Status AtomicFile::Commit(const std::function<void()>& progress) {
  if (Status status = file_->Sync(); !status.ok()) return status;
  file_.reset();  // some network file systems cannot rename an open file
  if (Status status = file_system_->Rename(temporary_path_, path_); !status.ok()) {
    static_cast<void>(file_system_->Remove(temporary_path_));
    return status;
  }
  temporary_path_.clear();
  if (progress) progress();
  return file_system_->SyncDirectory(DirectoryOf(path_));
}

}  // namespace tessera::persistence
