#include "server/durability/locked_file.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cassert>
#include <cerrno>
#include <utility>

namespace tessera {

void LockedFile::set_path(std::string path) {
  Release();
  is_taken_ = false;
  path_ = std::move(path);
}

bool LockedFile::TryLock() {
  constexpr mode_t kMode = 0644;
  if (is_held()) return true;
  descriptor_ = open(path_.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, kMode);
  // SMB reports a taken lock as EACCES.
  is_taken_ = is_held() && flock(descriptor_, LOCK_EX | LOCK_NB) != 0 && (errno == EWOULDBLOCK || errno == EACCES);
  if (is_taken_) Release();
  return is_held();
}

void LockedFile::Release() {
  if (is_held()) close(std::exchange(descriptor_, -1));
}

std::string LockedFile::Read() const {
  constexpr size_t kBytesMax = 4096;
  const int descriptor = is_held() ? descriptor_ : open(path_.c_str(), O_RDONLY | O_CLOEXEC);
  if (descriptor < 0) return {};
  std::string text(kBytesMax, '\0');
  text.resize(static_cast<size_t>(std::max<ssize_t>(pread(descriptor, text.data(), text.size(), 0), 0)));
  if (!is_held()) close(descriptor);
  return text;
}

void LockedFile::Write(std::string_view text, int64_t modified_s) const {
  assert(is_held());
  const ssize_t written = std::max<ssize_t>(pwrite(descriptor_, text.data(), text.size(), 0), 0);
  if (ftruncate(descriptor_, written) != 0 || modified_s == 0) return;
  const std::array<timespec, 2> times = {{{.tv_sec = 0, .tv_nsec = UTIME_OMIT}, {.tv_sec = modified_s, .tv_nsec = 0}}};
  futimens(descriptor_, times.data());
}

ino_t LockedFile::inode() const {
  struct stat file = {};
  return fstat(descriptor_, &file) == 0 ? file.st_ino : 0;
}

}  // namespace tessera
