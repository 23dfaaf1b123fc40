// A small text file that one process at a time locks and writes. On an SMB share a lock bars every other descriptor, so
// the holder uses only the one that has the lock.
//
// A lock is no proof of life: NFS may keep that of a dead host. So no caller waits for one, and none decides by it
// which data is newer. All calls block.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <string>
#include <string_view>

namespace tessera {

class LockedFile {
 public:
  LockedFile() = default;
  LockedFile(const LockedFile&) = delete;
  LockedFile& operator=(const LockedFile&) = delete;
  ~LockedFile() { Release(); }

  // Releases the lock of an earlier path.
  void set_path(std::string path);
  const std::string& path() const { return path_; }

  // Creates the file if it is missing, and returns is_held(). On a volume without locks, every process gets it.
  bool TryLock();
  void Release();
  bool is_held() const { return descriptor_ >= 0; }
  // Whether the last attempt failed because of another process.
  bool is_taken() const { return is_taken_; }

  // Empty if the file cannot be read.
  std::string Read() const;
  // These need the lock. Write does not sync, and ignores errors. It can also set the modification time.
  void Write(std::string_view text, int64_t modified_s = 0) const;
  ino_t inode() const;

 private:
  std::string path_;
  int descriptor_ = -1;
  bool is_taken_ = false;
};

}  // namespace tessera
