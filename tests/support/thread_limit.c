// A library for LD_PRELOAD. A process can start as many threads as the file that THREAD_LIMIT names has bytes.
// RLIMIT_NPROC cannot do this: it does not bind root, and it counts the user's other processes.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/stat.h>

int pthread_create(pthread_t* thread, const pthread_attr_t* attributes, void* (*body)(void*), void* argument) {
  static _Atomic long started;
  struct stat limit;
  if (stat(getenv("THREAD_LIMIT"), &limit) == 0 && started >= limit.st_size) return EAGAIN;
  ++started;
  __typeof__(pthread_create)* create = dlsym(RTLD_NEXT, "pthread_create");
  return create(thread, attributes, body, argument);
}
