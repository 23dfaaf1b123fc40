// The tables of one database, and what the keyspace keeps beside them. A database replaces the whole object when it is
// flushed; snapshots that still need the old one share it.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/store/context.h"
#include "server/store/expiry_queue.h"
#include "server/store/frozen_string.h"
#include "server/store/keyspace.h"
#include "server/store/table.h"

namespace tessera::store {

struct KeyspaceTables {
  // In a cluster, the tables of all slots take 640 KB. So an unused database has one empty table for all slots.
  bool is_by_slot() const { return slot_mask != 0; }
  void DivideBySlot(bool counts_bytes) {
    tables.resize(kSlotCount);
    slot_mask = kSlotCount - 1;
    if (counts_bytes) slot_bytes.resize(kSlotCount);
  }
  Table& OfSlot(uint32_t slot) { return tables[slot & slot_mask]; }

  static constexpr uint32_t kGroupSlots = 128;
  using GroupCounts = std::array<uint32_t, kSlotCount / kGroupSlots>;

  void CountKey(uint32_t slot, int32_t delta) {
    if (hidden.contains(slot)) [[unlikely]] {
      hidden_size += delta;
      return;
    }
    size += delta;
    group_size[slot / kGroupSlots] += delta;
  }
  void CountVolatile(uint32_t slot, int32_t delta) {
    if (hidden.contains(slot)) [[unlikely]]
      return;
    volatile_count += delta;
    group_volatile[slot / kGroupSlots] += delta;
  }

  // Those in hidden slots too.
  uint64_t AllKeys() const { return size + hidden_size; }
  // Of a slot whose keys are counted.
  uint32_t KeysIn(uint32_t slot) const { return CountedIn(slot, &Table::size); }
  uint32_t VolatileIn(uint32_t slot) const { return CountedIn(slot, &Table::volatile_count); }

  // A slot, with a chance in proportion to its keys, or to those with an expiry; there must be one.
  uint32_t RandomSlot(StoreContext& context) const { return RandomSlot(context, size, group_size, &Table::size); }
  uint32_t RandomVolatileSlot(StoreContext& context) const {
    return RandomSlot(context, volatile_count, group_volatile, &Table::volatile_count);
  }
  // The next slot in turn, after the last one the first, that has a key with an expiry; there must be one.
  uint32_t NextVolatileSlot(uint32_t slot) const {
    const auto count = static_cast<uint32_t>(tables.size());
    if (count == 1) return 0;
    do {
      slot = (slot + 1) % count;
      while (slot % kGroupSlots == 0 && group_volatile[slot / kGroupSlots] == 0) slot = (slot + kGroupSlots) % count;
    } while (VolatileIn(slot) == 0);
    return slot;
  }

  std::vector<Table> tables = std::vector<Table>(1);
  uint32_t slot_mask = 0;
  HiddenSlots hidden;
  uint64_t size = 0;
  uint64_t hidden_size = 0;
  uint64_t volatile_count = 0;
  GroupCounts group_size{};
  GroupCounts group_volatile{};

  // What the keys of each slot take; empty where nobody counts that.
  std::vector<uint64_t> slot_bytes;

  // When the first element of an object expires, and its key: one for each object that has such elements. (Those of a
  // slot that was dropped stay until their time has come.)
  ExpiryQueue element_expiries;
  // The number of such objects in each slot that has any. Unlike the set above it leaves out dropped slots.
  std::map<uint16_t, uint64_t> element_expiry_counts;
  uint64_t element_expiry_total = 0;  // their sum

  // How many values have each feature, by slot. No count is zero.
  std::map<const Feature*, std::map<uint16_t, uint64_t>> features;

  uint32_t sample_position = 0;  // of Table::SampleBucket
  // Where RandomVolatileEntry goes on.
  struct {
    uint32_t slot = 0;
    uint64_t position = 0;
  } volatile_walk;

  // The expiry pass under way, if any.
  struct {
    bool running = false;
    bool force = false;
    uint32_t slot = 0;
    uint64_t position = 0;
    uint64_t expired = 0;
    uint32_t last_large_second = 0;
    int64_t found_nothing_ms = 0;
  } expire_pass;
  // The slots that a pass has skipped because they were locked, each with the position where ExpireSkipped goes on.
  std::map<uint16_t, uint64_t> skipped_slots;

 private:
  uint32_t CountedIn(uint32_t slot, uint32_t (Table::*count)() const) const {
    return hidden.contains(slot) ? 0 : (tables[slot].*count)();
  }
  uint32_t RandomSlot(StoreContext& context, uint64_t total, const GroupCounts& groups,
                      uint32_t (Table::*count)() const) const {
    if (tables.size() == 1) return 0;
    uint64_t rank = (static_cast<unsigned __int128>(context.Random()) * total) >> 64;
    uint32_t group = 0;
    while (rank >= groups[group]) rank -= groups[group++];
    uint32_t slot = group * kGroupSlots;
    while (rank >= CountedIn(slot, count)) rank -= CountedIn(slot++, count);
    return slot;
  }
};

struct Keyspace::Internals {
  Internals(size_t arena_bytes_max, uint64_t seed) : context(arena_bytes_max, seed) {}

  // Tables cut off by Flush (`all`) or DropSlot (`one`), waiting to be freed.
  struct Grave {
    std::shared_ptr<KeyspaceTables> all;
    std::shared_ptr<Table> one;
    uint32_t slot = 0;
    uint64_t progress = 0;
    bool HeldBySnapshot() const { return all.use_count() > 1 || one.use_count() > 1; }
  };

  StoreContext context;
  FrozenStrings frozen_strings;
  std::vector<Grave> graveyard;
  uint64_t doomed_keys = 0;
  size_t doomed_bytes = 0;  // about
  uint64_t freed_keys = 0;
  std::vector<EntryRef> due;  // scratch of the expiry pass
};

}  // namespace tessera::store
