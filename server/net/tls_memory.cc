#include "server/net/tls_memory.h"

#include <malloc.h>
#include <openssl/crypto.h>

#include <atomic>
#include <cstdlib>

namespace tessera {
namespace {

// OpenSSL has one allocator for the process, and passes it no context.
std::atomic<size_t>& TlsBytes() {
  static std::atomic<size_t> bytes = 0;
  return bytes;
}

void* AllocateForTls(size_t bytes, const char* /*file*/, int /*line*/) {
  void* block = std::malloc(bytes);
  TlsBytes() += malloc_usable_size(block);
  return block;
}

void* ReallocateForTls(void* block, size_t bytes, const char* /*file*/, int /*line*/) {
  const size_t before = malloc_usable_size(block);
  void* moved = std::realloc(block, bytes);
  if (moved != nullptr || bytes == 0) TlsBytes() += malloc_usable_size(moved) - before;
  return moved;
}

void FreeForTls(void* block, const char* /*file*/, int /*line*/) {
  if (block == nullptr) return;
  TlsBytes() -= malloc_usable_size(block);
  std::free(block);
}

}  // namespace

void StartCountingTlsMemory() { CRYPTO_set_mem_functions(AllocateForTls, ReallocateForTls, FreeForTls); }

size_t TlsMemoryBytes() { return TlsBytes(); }

}  // namespace tessera
