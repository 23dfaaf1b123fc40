// Makes a program see pages of PAGE_BYTES bytes, as on arm64 kernels with pages of 16 or 64 KiB. As in those kernels,
// an address that is not at the start of a page is refused, and a length is rounded up to whole pages. Shared libraries
// still see the real pages: jemalloc for x86-64 would refuse to start otherwise. Preloaded by
// scenarios/data/page_sizes.py.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <link.h>
#include <stdint.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

static int IsInProgram(void* address) {
  struct dl_find_object found;
  return _dl_find_object(address, &found) == 0 && found.dlfo_link_map->l_name[0] == '\0';
}
#define CALLED_BY_PROGRAM IsInProgram(__builtin_return_address(0))

static uintptr_t RoundUp(uintptr_t bytes) { return (bytes + PAGE_BYTES - 1) / PAGE_BYTES * PAGE_BYTES; }

static int OnPages(int large, long call, void* address, size_t length, int argument) {
  if (large && (uintptr_t)address % PAGE_BYTES != 0) {
    errno = EINVAL;
    return -1;
  }
  return (int)syscall(call, address, large ? RoundUp(length) : length, argument);
}

long __sysconf(int name);  // the other name of the C library's function
long sysconf(int name) { return name == _SC_PAGESIZE && CALLED_BY_PROGRAM ? PAGE_BYTES : __sysconf(name); }

void* mmap(void* address, size_t length, int protection, int flags, int fd, off_t offset) {
  if (!CALLED_BY_PROGRAM || address != NULL || (flags & MAP_ANONYMOUS) == 0)
    return (void*)syscall(SYS_mmap, address, length, protection, flags, fd, offset);
  length = RoundUp(length);
  char* const wider = (char*)syscall(SYS_mmap, NULL, length + PAGE_BYTES, protection, flags, fd, offset);
  if (wider == MAP_FAILED) return MAP_FAILED;
  char* const start = (char*)RoundUp((uintptr_t)wider);
  if (start != wider) syscall(SYS_munmap, wider, start - wider);
  syscall(SYS_munmap, start + length, wider + PAGE_BYTES - start);
  return start;
}

int munmap(void* address, size_t length) { return OnPages(CALLED_BY_PROGRAM, SYS_munmap, address, length, 0); }

int mprotect(void* address, size_t length, int protection) {
  return OnPages(CALLED_BY_PROGRAM, SYS_mprotect, address, length, protection);
}

int madvise(void* address, size_t length, int advice) {
  return OnPages(CALLED_BY_PROGRAM, SYS_madvise, address, length, advice);
}
