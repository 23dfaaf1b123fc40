// Gives a process the locks of an SMB share: a taken lock is reported as EACCES, and no other descriptor can read or
// write the locked file. Preloaded by support/network_share.py.
#define _GNU_SOURCE
#include <errno.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { kDescriptors = 1024 };

static _Atomic ino_t locked_inodes[kDescriptors];

static ino_t InodeOf(int fd) {
  struct stat file;
  return fd > STDERR_FILENO && fd < kDescriptors && fstat(fd, &file) == 0 && S_ISREG(file.st_mode) ? file.st_ino : 0;
}

static int IsBarred(int fd) {
  const ino_t inode = InodeOf(fd);
  if (inode == 0 || locked_inodes[fd] == inode) return 0;
  if (syscall(SYS_flock, fd, LOCK_SH | LOCK_NB) == 0) return (int)syscall(SYS_flock, fd, LOCK_UN);
  errno = EACCES;
  return 1;
}

int flock(int fd, int operation) {
  if (syscall(SYS_flock, fd, operation) != 0) {
    errno = EACCES;
    return -1;
  }
  if (InodeOf(fd) != 0) locked_inodes[fd] = InodeOf(fd);
  return 0;
}

int close(int fd) {
  if (fd >= 0 && fd < kDescriptors) locked_inodes[fd] = 0;
  return (int)syscall(SYS_close, fd);
}

ssize_t write(int fd, const void* bytes, size_t size) {
  return IsBarred(fd) ? -1 : syscall(SYS_write, fd, bytes, size);
}

ssize_t pwrite(int fd, const void* bytes, size_t size, off_t offset) {
  return IsBarred(fd) ? -1 : syscall(SYS_pwrite64, fd, bytes, size, offset);
}

ssize_t pread(int fd, void* bytes, size_t size, off_t offset) {
  return IsBarred(fd) ? -1 : syscall(SYS_pread64, fd, bytes, size, offset);
}
