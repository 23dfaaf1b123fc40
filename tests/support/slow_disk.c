// Delays a process's file operations, and counts those of its main thread. Preloaded by support/slow_disk.py, which
// shares a `Control` with it through the file $SLOW_DISK_CONTROLS/PID.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

// kChange: creating, truncating, renaming or deleting a file.
typedef enum { kSync, kWrite, kChange, kRead, kKinds } Kind;

typedef struct {
  _Atomic int64_t delay_ms[kKinds];
  _Atomic int64_t on_main_thread[kKinds];
  _Atomic int64_t waiting;  // calls that are being delayed now
  _Atomic int64_t fails;    // reads and writes of the file in tiering-dir return EIO
} Control;

static Control* control;

#define NEXT(function) ((__typeof__(function)*)dlsym(RTLD_NEXT, #function))

__attribute__((constructor)) static void MapControl(void) {
  const char* directory = getenv("SLOW_DISK_CONTROLS");
  if (directory == NULL) return;
  char path[4096];
  snprintf(path, sizeof path, "%s/%d", directory, getpid());
  const int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (fd < 0 || ftruncate(fd, sizeof *control) != 0) return;
  void* mapped = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  if (mapped != MAP_FAILED) control = mapped;
  close(fd);
}

static int64_t NowMs(void) {
  struct timespec now;
  syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &now);  // support/clocks.c may shift the library's clock
  return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

// The delay is read again every millisecond, so that a test can end a hang.
static void Delay(Kind kind) {
  if (control == NULL) return;
  if (gettid() == getpid()) ++control->on_main_thread[kind];
  if (control->delay_ms[kind] == 0) return;
  const int saved_errno = errno;
  ++control->waiting;
  for (const int64_t start_ms = NowMs(); NowMs() - start_ms < control->delay_ms[kind];) usleep(1000);
  --control->waiting;
  errno = saved_errno;
}

// Only files on a disk count. Standard output and error stand for a container's log, and a memfd has no name.
static void DelayWrite(int fd) {
  if (control == NULL || control->delay_ms[kWrite] == 0 || fd <= STDERR_FILENO) return;
  struct stat file;
  if (fstat(fd, &file) == 0 && S_ISREG(file.st_mode) && file.st_nlink > 0) Delay(kWrite);
}

static int Fails(int fd) {
  if (control == NULL || !control->fails) return 0;
  char link[64], path[4096] = "";
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  if (readlink(link, path, sizeof path - 1) < 0 || strstr(path, ".tier") == NULL) return 0;
  errno = EIO;
  return 1;
}

int fsync(int fd) {
  Delay(kSync);
  return (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
  Delay(kSync);
  return (int)syscall(SYS_fdatasync, fd);
}

ssize_t write(int fd, const void* bytes, size_t size) {
  DelayWrite(fd);
  return syscall(SYS_write, fd, bytes, size);
}

ssize_t writev(int fd, const struct iovec* parts, int count) {
  DelayWrite(fd);
  return syscall(SYS_writev, fd, parts, count);
}

ssize_t pwrite(int fd, const void* bytes, size_t size, off_t offset) {
  DelayWrite(fd);
  return Fails(fd) ? -1 : syscall(SYS_pwrite64, fd, bytes, size, offset);
}

// Only single reads come here. A batch of reads uses the kernel's AIO.
ssize_t pread(int fd, void* bytes, size_t size, off_t offset) {
  Delay(kRead);
  return Fails(fd) ? -1 : syscall(SYS_pread64, fd, bytes, size, offset);
}

int open(const char* path, int flags, ...) {
  mode_t mode = 0;
  if ((flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE) {
    va_list arguments;
    va_start(arguments, flags);
    mode = va_arg(arguments, mode_t);
    va_end(arguments);
    Delay(kChange);
  }
  return (int)syscall(SYS_openat, AT_FDCWD, path, flags, mode);
}

int ftruncate(int fd, off_t size) {
  Delay(kChange);
  return (int)syscall(SYS_ftruncate, fd, size);
}

int rename(const char* from, const char* to) {
  Delay(kChange);
  return NEXT(rename)(from, to);
}

int renameat2(int from_directory, const char* from, int to_directory, const char* to, unsigned flags) {
  Delay(kChange);
  return NEXT(renameat2)(from_directory, from, to_directory, to, flags);
}

int unlink(const char* path) {
  Delay(kChange);
  return NEXT(unlink)(path);
}

int mkdir(const char* path, mode_t mode) {
  Delay(kChange);
  return NEXT(mkdir)(path, mode);
}

// Programs that are built with large file support call these names.
int open64(const char* path, int flags, ...) __attribute__((alias("open")));
int ftruncate64(int fd, off_t size) __attribute__((alias("ftruncate")));
ssize_t pwrite64(int fd, const void* bytes, size_t size, off_t offset) __attribute__((alias("pwrite")));
