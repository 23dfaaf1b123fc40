// Hash table of entries, found by fingerprints, twelve to a cache line. Buckets keep handles into the arena; everybody
// else has the entries themselves.
//
// Bucket order is hash order (bucket_array.h), therefore a hash position is a cursor that means the same before, during
// and after a resize. Small tables are rebuilt in one go, in fine steps, so that a table of 300 keys is always about
// 85% full. Large ones are resized by streaming: buckets move from the old array to the new one in hash order, a few
// with each change and more in idle time; positions below the frontier are in the new array, the rest in the old one.
// Old segments are freed behind the frontier and new ones made ahead of it, so that both together take little more than
// one.
//
// When a home is full, the newcomer takes the place of a native of the next bucket, which moves on by one in turn:
// distances stay short and every entry is at most kReachMax buckets from home.
//
// Expiry: each bucket holds a coarse hint of its earliest expiry and the table the earliest of them. A hint may be too
// early, never too late (as long as it is looked at within 9 hours, the range of 16 bits of seconds).
//
// The table owns its buckets and, through FreeStep, its entries; it needs the shared context with every call. A table
// with entries must be emptied by FreeStep before it is destroyed. One thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "server/store/bucket_array.h"
#include "server/store/context.h"
#include "server/store/entry.h"
#include "server/store/hash.h"
#include "server/store/prefetch_line.h"

namespace tessera::store {

class Table {
 public:
  static constexpr uint32_t kNeverDue = 0xffffffff;

  Table() = default;
  Table(Table&& other) noexcept { Swap(other); }
  Table& operator=(Table&& other) noexcept {
    Swap(other);
    return *this;
  }
  ~Table();

  uint32_t size() const { return size_; }
  uint32_t volatile_count() const { return volatile_count_; }
  // No entry expires before this unix second.
  uint32_t earliest_due() const { return earliest_due_; }
  uint32_t bucket_count() const { return buckets_.total(); }
  bool resizing() const { return resize_ != nullptr; }

  // Null when the key is not in the table.
  EntryRef Find(const StoreContext& context, uint64_t hash, std::string_view key) const;
  // Adds an entry whose key is not in the table and whose block is in RegionOf(hash). False: out of memory.
  [[nodiscard]] bool Insert(StoreContext& context, uint64_t hash, EntryRef entry);
  // Takes an entry out; the block stays the caller's.
  void Remove(StoreContext& context, uint64_t hash, EntryRef entry);
  // An entry now lives in another block of the region (or still in the same one) and has another expiry.
  void Replace(StoreContext& context, uint64_t hash, EntryRef old_entry, EntryRef new_entry, int64_t old_expiry_ms,
               int64_t new_expiry_ms);

  void PrefetchBucket(uint64_t hash) const;
  // Returns one of the entries whose fingerprint fits, or null.
  EntryRef PrefetchEntry(const StoreContext& context, uint64_t hash) const;

  // Visits the entries at home in the bucket of `position` and returns the position where the next bucket starts. A
  // walk from 0 to kEndPosition meets every entry that is in the table throughout, whatever changes between the calls;
  // entries below `position` may be met again. The visitor must not change the table.
  template <typename Visit>
  uint64_t VisitBucket(const StoreContext& context, uint64_t position, Visit visit) const;

  // Entries with this very hash.
  template <typename Visit>
  void VisitHash(const StoreContext& context, uint64_t hash, Visit visit) const;

  // One step of an expiry pass: looks for entries due by now in the next bucket that has a hint, from `position` on,
  // appends them to `due`, and renews the hint. Adds roughly the number of cache lines touched to `cost`.
  // Returns the next position. A pass starts with BeginExpirePass and ends at kEndPosition; `force` distrusts the
  // hints.
  uint64_t CollectDue(StoreContext& context, uint64_t position, bool force, std::vector<EntryRef>& due, size_t& cost);
  void BeginExpirePass() { earliest_due_ = kNeverDue; }
  void AbandonExpirePass() { earliest_due_ = 0; }

  // A random entry; null only when the table is empty. Every occupied place has the same chance.
  EntryRef RandomEntry(StoreContext& context) const;
  // Fills `entries` from one bucket as far as possible, prefetches them, and returns their number. It moves `position`
  // on to a pseudo-random one.
  size_t SampleBucket(StoreContext& context, uint32_t& position, std::span<EntryRef> entries) const;
  // One step of a walk through entries with an expiry: sets `found` to one of the next bucket that may have some, or to
  // null, and returns where to go on. Adds to `cost` as CollectDue does.
  uint64_t NextVolatile(StoreContext& context, uint64_t position, EntryRef& found, size_t& cost);

  // Moves a running resize on by about `buckets`; false when none is running afterwards.
  bool ResizeStep(StoreContext& context, size_t buckets);

  // So many keys will come: an empty table gets room for them at once. 0: no more will, and what was too much goes
  // back.
  void Expect(StoreContext& context, uint64_t keys);

  void RelocateBuckets(StoreContext& context) { buckets_.Relocate(context); }

  // Frees about `budget` entries and finally the buckets. `progress` starts at 0 and belongs to the caller. True: all
  // gone.
  bool FreeStep(StoreContext& context, uint64_t& progress, size_t& budget);

 private:
  struct Resize {
    BucketArray old;
    uint32_t next = 0;      // first home of `old` not moved yet
    uint64_t frontier = 0;  // its first position
  };
  static constexpr uint32_t kNoShrinkLimit = 0xffffffff;
  struct Location {
    BucketArray* array;
    uint32_t bucket;
    uint32_t place;
  };

  void Swap(Table& other) noexcept {
    std::swap(buckets_, other.buckets_);
    std::swap(resize_, other.resize_);
    std::swap(size_, other.size_);
    std::swap(volatile_count_, other.volatile_count_);
    std::swap(earliest_due_, other.earliest_due_);
    std::swap(shrink_below_, other.shrink_below_);
  }

  const BucketArray& ArrayOf(uint64_t position) const {
    return resize_ == nullptr || position < resize_->frontier ? buckets_ : resize_->old;
  }
  BucketArray& ArrayOf(uint64_t position) {
    return const_cast<BucketArray&>(static_cast<const Table*>(this)->ArrayOf(position));
  }
  static EntryRef EntryAt(const StoreContext& context, const Bucket& bucket, uint32_t place) {
    return EntryRef(context.arena.At(RegionOf(bucket.fingerprints[place]), bucket.handles[place]));
  }
  // Every second small entry reaches into the next cache line.
  static void PrefetchBlock(EntryRef entry) {
    constexpr size_t kUsualBytes = 32;
    PrefetchLine(entry.block());
    PrefetchLine(entry.block() + kUsualBytes);
  }
  static void PrefetchEntries(const StoreContext& context, const BucketArray& array, uint32_t index) {
    if (index >= array.total() || !array.Exists(index)) return;
    const Bucket& bucket = array[index];
    ForEachBit(bucket.Used(), [&](uint32_t place) { PrefetchBlock(EntryAt(context, bucket, place)); });
  }
  static uint32_t HomeOfEntry(const StoreContext& context, const BucketArray& array, EntryRef entry);
  Location Locate(const StoreContext& context, uint64_t hash, EntryRef entry);
  struct Victim {
    uint32_t place;
    uint32_t home;
  };
  static std::optional<Victim> ChooseVictim(const StoreContext& context, const BucketArray& array, uint32_t index,
                                            uint32_t carried_home);
  bool Place(StoreContext& context, BucketArray& array, uint64_t hash, EntryRef entry);
  void RepairReach(const StoreContext& context, BucketArray& array, uint32_t home);
  void PullBack(const StoreContext& context, BucketArray& array, uint32_t bucket);
  void MergeHint(const StoreContext& context, BucketArray& array, uint32_t index, uint32_t due_seconds);
  void MergeExpiry(const StoreContext& context, BucketArray& array, uint32_t index, int64_t expiry_ms);
  uint32_t HintSeconds(const StoreContext& context, uint16_t hint) const;
  template <typename Visit>
  uint64_t VisitNextHint(uint64_t position, size_t& cost, Visit visit);

  // table_resize.cc
  bool Rebuild(StoreContext& context, uint32_t total);
  bool FillFrom(StoreContext& context, const BucketArray& source, BucketArray& target);
  void Grow(StoreContext& context);
  void ShrinkIfSparse(StoreContext& context);
  uint32_t DensestFill() const;
  void StartStreaming(StoreContext& context, uint32_t total);
  void MoveHome(StoreContext& context);
  static uint32_t NextTotal(uint32_t total);
  uint32_t GrowthLimit() const;

  BucketArray buckets_;
  std::unique_ptr<Resize> resize_;
  uint32_t size_ = 0;
  uint32_t volatile_count_ = 0;
  uint32_t earliest_due_ = kNeverDue;
  uint32_t shrink_below_ = kNoShrinkLimit;  // at this size or more shrinking was found useless
};

template <typename Visit>
uint64_t Table::VisitBucket(const StoreContext& context, uint64_t position, Visit visit) const {
  const BucketArray& array = ArrayOf(position);
  if (array.empty()) return kEndPosition;
  const uint32_t home = array.HomeOf(static_cast<uint32_t>(position));
  const Bucket& bucket = array[home];
  PrefetchEntries(context, array, home + 1);
  ForEachBit(bucket.Used() & ~bucket.Foreign(), [&](uint32_t place) { visit(EntryAt(context, bucket, place)); });
  for (uint32_t distance = 1; distance <= bucket.reach(); ++distance) {
    const Bucket& other = array[home + distance];
    ForEachBit(other.Used() & other.Foreign(), [&](uint32_t place) {
      const EntryRef entry = EntryAt(context, other, place);
      if (HomeOfEntry(context, array, entry) == home) visit(entry);
    });
  }
  uint64_t next = array.StartOf(home + 1);
  // A bucket of the new array may be filled in part: its other part is still in the old one.
  if (resize_ != nullptr && position < resize_->frontier && next > resize_->frontier) next = resize_->frontier;
  return next;
}

template <typename Visit>
void Table::VisitHash(const StoreContext& context, uint64_t hash, Visit visit) const {
  const BucketArray& array = ArrayOf(PositionOf(hash));
  if (array.empty()) return;
  const uint32_t home = array.HomeOf(PositionOf(hash));
  const uint32_t reach = array[home].reach();
  for (uint32_t distance = 0; distance <= reach; ++distance) {
    const Bucket& bucket = array[home + distance];
    ForEachBit(bucket.Match(FingerprintOf(hash)), [&](uint32_t place) {
      const EntryRef entry = EntryAt(context, bucket, place);
      if (HashKey(entry.key(), context.hash_seed) == hash) visit(entry);
    });
  }
}

}  // namespace tessera::store
