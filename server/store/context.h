// What all tables of one keyspace share.
#pragma once

#include <cstdint>
#include <set>

#include "server/store/arena.h"
#include "server/store/large_keys.h"

namespace tessera::store {

class Reclaimer;
struct HeapString;

struct StoreContext {
  StoreContext(size_t arena_bytes_max, uint64_t seed)
      : arena(arena_bytes_max), hash_seed(seed), random_state(seed | 1) {}

  uint32_t now_seconds() const { return static_cast<uint32_t>(now_ms / 1000); }

  // Good enough for sampling (xorshift64*); the state is seeded, so runs can be repeated.
  uint64_t Random() {
    random_state ^= random_state >> 12;
    random_state ^= random_state << 25;
    random_state ^= random_state >> 27;
    return random_state * 0x2545f4914f6cdd1dULL;
  }
  uint32_t RandomBelow(uint32_t limit) { return static_cast<uint32_t>(((Random() >> 32) * limit) >> 32); }

  Arena arena;
  uint64_t hash_seed;
  uint64_t random_state;
  int64_t now_ms = 0;
  size_t heap_bytes = 0;
  size_t retained_bytes = 0;  // of long strings that no key has any more; not a part of heap_bytes
  size_t table_bytes = 0;
  size_t mapped_table_bytes = 0;   // the part of table_bytes that does not come from the allocator
  bool resize_began = false;       // in any table, since Keyspace::ResizeStep last looked
  Reclaimer* reclaimer = nullptr;  // frees large values elsewhere; null: everything is freed in place
  LargeKeys large_keys;
  std::set<const HeapString*> borrowed;  // they belong to another keyspace, and maybe to another thread
};

}  // namespace tessera::store
