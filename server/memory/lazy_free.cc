#include "server/memory/lazy_free.h"

#include <malloc.h>

#include <cstdlib>
#include <utility>

#include "server/base/thread.h"
#include "server/memory/memory_usage.h"

namespace tessera {

LazyFree::LazyFree() : thread_(SpawnThread([this] { Work(); })) {}

LazyFree::~LazyFree() {
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  wake_.notify_one();
  thread_.join();
}

void LazyFree::Free(std::unique_ptr<store::Object> object) {
  const size_t bytes = object->MemoryBytes();
  Add({.object = std::move(object), .bytes = bytes});
}
void LazyFree::FreeHeap(void* malloced) {
  Add({.object = nullptr, .heap = malloced, .bytes = malloc_usable_size(malloced)});
}

void LazyFree::ReleaseUnusedMemory() {
  {
    std::lock_guard lock(mutex_);
    release_wanted_ = true;
  }
  wake_.notify_one();
}

void LazyFree::Add(Item item) {
  if (pending() >= kPendingMax) return Destroy(item);
  pending_.fetch_add(1, std::memory_order_relaxed);
  handed_bytes_ += item.bytes;
  bool was_empty;
  {
    std::lock_guard lock(mutex_);
    was_empty = queue_.empty();
    queue_.push_back(std::move(item));
  }
  if (was_empty) wake_.notify_one();
}

void LazyFree::Drain() {
  std::unique_lock lock(mutex_);
  idle_.wait(lock, [this] { return pending() == 0; });
}

void LazyFree::Destroy(Item& item) {
  item.object.reset();
  free(std::exchange(item.heap, nullptr));
}

void LazyFree::Work() {
  std::vector<Item> batch;
  std::unique_lock lock(mutex_);
  while (true) {
    wake_.wait(lock, [this] { return stopping_ || release_wanted_ || !queue_.empty(); });
    if (stopping_ && queue_.empty()) return;
    const bool release = std::exchange(release_wanted_, false);
    batch.swap(queue_);
    lock.unlock();
    for (Item& item : batch) {
      Destroy(item);
      freed_.fetch_add(1, std::memory_order_relaxed);
      freed_bytes_.fetch_add(item.bytes, std::memory_order_relaxed);
      pending_.fetch_sub(1, std::memory_order_relaxed);
    }
    batch.clear();
    if (release) {
      FlushThreadCache();
      tessera::ReleaseUnusedMemory();
    }
    lock.lock();
    if (queue_.empty()) idle_.notify_all();
  }
}

}  // namespace tessera
