#include "server/store/table.h"

#include <algorithm>

#include "server/store/check.h"
#include "server/store/entry_block.h"
#include "server/store/reclaimer.h"

namespace tessera::store {
namespace {

// Hints count 16 bits of seconds; expiries further away than this are looked at again then.
constexpr int64_t kHintSecondsMax = 32000;
// How many buckets a newcomer may push natives through.
constexpr uint32_t kCascadeMax = 2048;
constexpr uint32_t kBucketsPerChange = 2;
constexpr uint32_t kFarFromHome = 6;
constexpr int kRandomTries = 128;
// Walking this many buckets counts like freeing an entry.
constexpr uint32_t kFreeBucketsPerUnit = 16;

}  // namespace

Table::~Table() { STORE_CHECK(buckets_.empty() && resize_ == nullptr); }

EntryRef Table::Find(const StoreContext& context, uint64_t hash, std::string_view key) const {
  const uint32_t position = PositionOf(hash);
  const uint8_t fingerprint = FingerprintOf(hash);
  const BucketArray& array = ArrayOf(position);
  if (array.empty()) return {};
  const uint32_t region = RegionOf(hash);
  const uint32_t home = array.HomeOf(position);
  const Bucket* bucket = &array[home];
  for (uint32_t mask = bucket->Match(fingerprint); mask != 0; mask &= mask - 1) {
    const uint8_t* block = context.arena.At(region, bucket->handles[__builtin_ctz(mask)]);
    if (KeyEquals(block, key)) return EntryRef(block);
  }
  const uint32_t reach = bucket->reach();
  for (uint32_t distance = 1; distance <= reach; ++distance) {
    bucket = &array[home + distance];
    for (uint32_t mask = bucket->Match(fingerprint) & bucket->Foreign(); mask != 0; mask &= mask - 1) {
      const uint8_t* block = context.arena.At(region, bucket->handles[__builtin_ctz(mask)]);
      if (KeyEquals(block, key)) return EntryRef(block);
    }
  }
  return {};
}

bool Table::Insert(StoreContext& context, uint64_t hash, EntryRef entry) {
  if (resize_ != nullptr) {
    ResizeStep(context, kBucketsPerChange);
  } else if (size_ >= GrowthLimit()) {
    Grow(context);
  }
  if (buckets_.empty() || !Place(context, ArrayOf(PositionOf(hash)), hash, entry)) {
    // An unlucky crowd of hashes, or growth was refused memory.
    do {
      if (!Rebuild(context, NextTotal(buckets_.total()))) return false;
    } while (!Place(context, buckets_, hash, entry));
  }
  ++size_;
  if (entry.has_expiry()) ++volatile_count_;
  return true;
}

void Table::Remove(StoreContext& context, uint64_t hash, EntryRef entry) {
  const Location at = Locate(context, hash, entry);
  BucketArray& array = *at.array;
  array[at.bucket].Clear(at.place);
  const uint32_t home = array.HomeOf(PositionOf(hash));
  if (at.bucket != home) RepairReach(context, array, home);
  if (array[at.bucket].reach() > 0) PullBack(context, array, at.bucket);
  --size_;
  if (entry.has_expiry()) --volatile_count_;
  if (resize_ != nullptr) {
    ResizeStep(context, kBucketsPerChange);
  } else {
    ShrinkIfSparse(context);
  }
}

void Table::Replace(StoreContext& context, uint64_t hash, EntryRef old_entry, EntryRef new_entry, int64_t old_expiry_ms,
                    int64_t new_expiry_ms) {
  volatile_count_ -= old_expiry_ms != kNoExpiry;
  volatile_count_ += new_expiry_ms != kNoExpiry;
  const bool expires_anew = new_expiry_ms != kNoExpiry && new_expiry_ms != old_expiry_ms;
  if (new_entry.block() == old_entry.block() && !expires_anew) return;
  const Location at = Locate(context, hash, old_entry);
  (*at.array)[at.bucket].handles[at.place] = context.arena.HandleOf(RegionOf(hash), new_entry.block());
  if (expires_anew) MergeExpiry(context, *at.array, at.bucket, new_expiry_ms);
}

void Table::PrefetchBucket(uint64_t hash) const {
  const BucketArray& array = ArrayOf(PositionOf(hash));
  if (array.empty()) return;
  const Bucket* home = &array[array.HomeOf(PositionOf(hash))];
  PrefetchLine(home);
  PrefetchLine(home + 1);  // most foreigners live there
}

EntryRef Table::PrefetchEntry(const StoreContext& context, uint64_t hash) const {
  const BucketArray& array = ArrayOf(PositionOf(hash));
  if (array.empty()) return {};
  const uint32_t home = array.HomeOf(PositionOf(hash));
  const Bucket* bucket = &array[home];
  uint32_t places = bucket->Match(FingerprintOf(hash));
  for (uint32_t distance = 1, reach = bucket->reach(); places == 0 && distance <= reach; ++distance) {
    bucket = &array[home + distance];
    places = bucket->Match(FingerprintOf(hash)) & bucket->Foreign();
  }
  EntryRef entry;
  ForEachBit(places, [&](uint32_t place) {
    entry = EntryAt(context, *bucket, place);
    PrefetchBlock(entry);
  });
  return entry;
}

[[gnu::noinline]] uint32_t Table::HomeOfEntry(const StoreContext& context, const BucketArray& array, EntryRef entry) {
  return array.HomeOf(PositionOf(HashKey(KeyOf(entry.block()), context.hash_seed)));
}

Table::Location Table::Locate(const StoreContext& context, uint64_t hash, EntryRef entry) {
  const uint32_t handle = context.arena.HandleOf(RegionOf(hash), entry.block());
  BucketArray& array = ArrayOf(PositionOf(hash));
  const uint32_t home = array.HomeOf(PositionOf(hash));
  const uint32_t reach = array[home].reach();
  for (uint32_t bucket = home; bucket <= home + reach; ++bucket) {
    for (uint32_t mask = array[bucket].Match(FingerprintOf(hash)); mask != 0; mask &= mask - 1) {
      const uint32_t place = __builtin_ctz(mask);
      if (array[bucket].handles[place] == handle) return {&array, bucket, place};
    }
  }
  STORE_CHECK(!"entry is in its table");
  return {};
}

bool Table::Place(StoreContext& context, BucketArray& array, uint64_t hash, EntryRef entry) {
  const uint32_t home = array.HomeOf(PositionOf(hash));
  const uint32_t handle = context.arena.HandleOf(RegionOf(hash), entry.block());
  const uint8_t fingerprint = FingerprintOf(hash);
  if (!array.Ensure(context, home)) return false;
  const int64_t expiry_ms = entry.expiry_ms();
  if (const uint32_t free = array[home].Free(); free != 0) {
    array[home].Put(__builtin_ctz(free), fingerprint, handle, false);
    if (expiry_ms != kNoExpiry) MergeExpiry(context, array, home, expiry_ms);
    return true;
  }
  // First find out how far the push goes and that nobody ends up too far from home; nothing is changed until then.
  uint32_t end = home + 1;
  for (uint32_t carried_home = home;; ++end) {
    if (end >= array.total() || end - home > kCascadeMax || end - carried_home > Bucket::kReachMax) return false;
    if (!array.Ensure(context, end)) return false;
    if (array[end].Free() != 0) break;
    if (const auto victim = ChooseVictim(context, array, end, carried_home)) carried_home = victim->home;
  }
  struct {
    uint32_t handle;
    uint32_t home;
    uint8_t fingerprint;
    bool has_due;
    uint32_t due_seconds;
  } carried{handle, home, fingerprint, false, 0};
  int64_t first_expiry_ms = expiry_ms;
  for (uint32_t index = home + 1; index <= end; ++index) {
    Bucket& bucket = array[index];
    const auto arriving = carried;
    uint32_t place;
    if (index == end) {
      place = __builtin_ctz(bucket.Free());
    } else {
      const auto victim = ChooseVictim(context, array, index, carried.home);
      if (!victim) continue;
      place = victim->place;
      // The victim may be the one the hint is about; taking the hint along is cheaper than looking at it.
      carried = {bucket.handles[place], victim->home, bucket.fingerprints[place], bucket.due_hint != 0,
                 bucket.due_hint != 0 ? HintSeconds(context, bucket.due_hint) : 0};
    }
    bucket.Put(place, arriving.fingerprint, arriving.handle, true);
    if (first_expiry_ms != kNoExpiry) {
      MergeExpiry(context, array, index, first_expiry_ms);
      first_expiry_ms = kNoExpiry;
    }
    if (arriving.has_due) MergeHint(context, array, index, arriving.due_seconds);
    Bucket& native_land = array[arriving.home];
    native_land.set_reach(std::max(native_land.reach(), index - arriving.home));
  }
  return true;
}

// Whose place in a full bucket an entry at home in `carried_home` takes: a native's; when there is none and the entry
// is far from home already, that of the foreigner with the shortest way, if shorter than the entry's own.
std::optional<Table::Victim> Table::ChooseVictim(const StoreContext& context, const BucketArray& array, uint32_t index,
                                                 uint32_t carried_home) {
  const Bucket& bucket = array[index];
  const uint32_t natives = Bucket::kAllPlaces & ~bucket.Foreign();
  if (natives != 0) return Victim{static_cast<uint32_t>(__builtin_ctz(natives)), index};
  if (index - carried_home < kFarFromHome) return std::nullopt;
  Victim best{0, carried_home};
  for (uint32_t place = 0; place < Bucket::kPlaces; ++place) {
    const uint32_t home = HomeOfEntry(context, array, EntryAt(context, bucket, place));
    if (home > best.home) best = {place, home};
  }
  if (best.home == carried_home) return std::nullopt;
  return best;
}

void Table::RepairReach(const StoreContext& context, BucketArray& array, uint32_t home) {
  uint32_t reach = array[home].reach();
  for (; reach > 0; --reach) {
    const Bucket& bucket = array[home + reach];
    bool found = false;
    for (uint32_t mask = bucket.Used() & bucket.Foreign(); mask != 0 && !found; mask &= mask - 1) {
      found = HomeOfEntry(context, array, EntryAt(context, bucket, __builtin_ctz(mask))) == home;
    }
    if (found) break;
  }
  array[home].set_reach(reach);
}

void Table::PullBack(const StoreContext& context, BucketArray& array, uint32_t index) {
  Bucket& bucket = array[index];
  Bucket& other = array[index + bucket.reach()];
  for (uint32_t mask = other.Used() & other.Foreign(); mask != 0; mask &= mask - 1) {
    const uint32_t place = __builtin_ctz(mask);
    const EntryRef entry = EntryAt(context, other, place);
    if (HomeOfEntry(context, array, entry) != index) continue;
    bucket.Put(__builtin_ctz(bucket.Free()), other.fingerprints[place], other.handles[place], false);
    const int64_t expiry_ms = entry.expiry_ms();
    if (expiry_ms != kNoExpiry) MergeExpiry(context, array, index, expiry_ms);
    other.Clear(place);
    RepairReach(context, array, index);
    return;
  }
  STORE_CHECK(!"reach is exact");
}

uint32_t Table::HintSeconds(const StoreContext& context, uint16_t hint) const {
  const uint32_t now = context.now_seconds();
  return now + static_cast<int16_t>(static_cast<uint16_t>(hint - static_cast<uint16_t>(now)));
}

void Table::MergeHint(const StoreContext& context, BucketArray& array, uint32_t index, uint32_t due_seconds) {
  if ((due_seconds & 0xffff) == 0) --due_seconds;  // 0 means none
  earliest_due_ = std::min(earliest_due_, due_seconds);
  uint16_t& hint = array[index].due_hint;
  if (hint == 0) array.NoteHint(index);
  if (hint == 0 || static_cast<int32_t>(due_seconds - HintSeconds(context, hint)) < 0) {
    hint = static_cast<uint16_t>(due_seconds);
  }
}

void Table::MergeExpiry(const StoreContext& context, BucketArray& array, uint32_t index, int64_t expiry_ms) {
  const int64_t now = context.now_seconds();
  MergeHint(context, array, index,
            static_cast<uint32_t>(now + std::clamp<int64_t>(expiry_ms / 1000 - now, 0, kHintSecondsMax)));
}

// Visits the next bucket with a due hint from `position` on, if one is near, and returns where to go on.
template <typename Visit>
uint64_t Table::VisitNextHint(uint64_t position, size_t& cost, Visit visit) {
  BucketArray& array = ArrayOf(position);
  if (array.empty()) return kEndPosition;
  const uint64_t end = resize_ != nullptr && position < resize_->frontier ? resize_->frontier : kEndPosition;
  uint32_t index = array.HomeOf(static_cast<uint32_t>(position));
  while ((index = array.SeekHint(index, cost)) < array.total()) {
    if (array[index].due_hint != 0) visit(array, index);
    // Buckets past the end of what is at home in this array have foreigners only, and no positions of their own: they
    // come with the last home.
    if (++index < array.homes() && array.StartOf(index) < end) return array.StartOf(index);
  }
  return end;
}

uint64_t Table::CollectDue(StoreContext& context, uint64_t position, bool force, std::vector<EntryRef>& due,
                           size_t& cost) {
  return VisitNextHint(position, cost, [&](BucketArray& array, uint32_t index) {
    Bucket& bucket = array[index];
    const uint32_t hinted = HintSeconds(context, bucket.due_hint);
    if (!force && static_cast<int32_t>(hinted - context.now_seconds()) > 0) {
      earliest_due_ = std::min(earliest_due_, hinted);
      return;
    }
    bucket.due_hint = 0;
    PrefetchEntries(context, array, index);
    ForEachBit(bucket.Used(), [&](uint32_t place) {
      ++cost;
      const EntryRef entry = EntryAt(context, bucket, place);
      const int64_t expiry_ms = entry.expiry_ms();
      if (expiry_ms == kNoExpiry) return;
      if (expiry_ms < context.now_ms) due.push_back(entry);
      MergeExpiry(context, array, index, expiry_ms);
    });
  });
}

EntryRef Table::RandomEntry(StoreContext& context) const {
  if (size_ == 0) return {};
  for (int i = 0; i < kRandomTries; ++i) {
    const uint32_t random = static_cast<uint32_t>(context.Random() >> 32);
    // During a resize by position, so that both arrays are drawn from in proportion; otherwise any bucket, spares
    // included.
    const BucketArray& array = ArrayOf(random);
    const uint32_t index = resize_ != nullptr ? array.HomeOf(random) : context.RandomBelow(array.total());
    const Bucket& bucket = array[index];
    const uint32_t place = context.RandomBelow(Bucket::kPlaces);
    if (bucket.fingerprints[place] != 0) return EntryAt(context, bucket, place);
  }
  // Nearly empty: take the first one from a random place on.
  uint64_t position = context.Random() >> 32;
  for (int round = 0; round < 2; ++round, position = 0) {
    while (position < kEndPosition) {
      EntryRef found;
      position = VisitBucket(context, position, [&](EntryRef entry) { found = entry; });
      if (found) return found;
    }
  }
  STORE_CHECK(!"a table with entries has one");
  return {};
}

size_t Table::SampleBucket(StoreContext& context, uint32_t& position, std::span<EntryRef> entries) const {
  // A linear congruential sequence is known ahead, so later buckets can be prefetched.
  const auto next = [](uint32_t at) { return at * 1664525U + 1013904223U; };
  const auto bucket_at = [this](uint32_t at) -> const Bucket* {
    const BucketArray& array = ArrayOf(at);
    const auto index = resize_ != nullptr ? array.HomeOf(at) : static_cast<uint32_t>(uint64_t{at} * array.total() >> 32);
    return !array.empty() && array.Exists(index) ? &array[index] : nullptr;
  };
  // It draws places, and not entries. A full bucket then loses more keys, which keeps the table even.
  const uint32_t window = (1U << entries.size()) - 1;
  size_t count = 0;
  for (int tries = 0; count == 0 && tries < kRandomTries; ++tries) {
    const Bucket* bucket = bucket_at(position = next(position));
    PrefetchLine(bucket_at(next(next(next(position)))));
    if (bucket == nullptr) continue;
    const uint32_t places = window << context.RandomBelow(Bucket::kPlaces);
    ForEachBit((places | places >> Bucket::kPlaces) & bucket->Used(), [&](uint32_t place) {
      entries[count] = EntryAt(context, *bucket, place);
      PrefetchLine(entries[count++].block());
    });
  }
  return count;
}

uint64_t Table::NextVolatile(StoreContext& context, uint64_t position, EntryRef& found, size_t& cost) {
  found = {};
  uint32_t seen = 0;
  return VisitNextHint(position, cost, [&](BucketArray& array, uint32_t index) {
    Bucket& bucket = array[index];
    const uint32_t seen_before = seen;
    ForEachBit(bucket.Used(), [&](uint32_t place) {
      ++cost;
      const EntryRef entry = EntryAt(context, bucket, place);
      if (entry.has_expiry() && context.RandomBelow(++seen) == 0) found = entry;
    });
    // Deleted, persisted or moved since: the next walk need not stop here.
    if (seen == seen_before) bucket.due_hint = 0;
  });
}

bool Table::FreeStep(StoreContext& context, uint64_t& progress, size_t& budget) {
  // Bucket numbers run through the old array first.
  const uint64_t old_total = resize_ == nullptr ? 0 : resize_->old.total();
  const uint64_t end = old_total + buckets_.total();
  for (; progress < end; ++progress) {
    if (budget == 0) return false;
    const bool in_old = progress < old_total;
    BucketArray& array = in_old ? resize_->old : buckets_;
    const uint32_t index = static_cast<uint32_t>(in_old ? progress : progress - old_total);
    if (index % kFreeBucketsPerUnit == 0) --budget;
    if (!array.Exists(index)) continue;
    const Bucket& bucket = array[index];
    PrefetchEntries(context, array, index);
    ForEachBit(bucket.Used(), [&](uint32_t place) {
      // A small object is freed here, piece by piece; a large one is only handed over.
      const EntryRef entry = EntryAt(context, bucket, place);
      const Object* object = entry.is_compressed() ? nullptr : entry.object();
      size_t cost = 1;
      if (object != nullptr) cost += std::min(object->FreeEffort(), kReclaimEffortMin);
      FreeEntry(context, entry);
      --size_;
      budget -= std::min(budget, cost);
    });
    if (array.total() > BucketArray::kSmallTotal && (index + 1) % BucketArray::kSegmentBuckets == 0) {
      array.FreeSegment(context, index / BucketArray::kSegmentBuckets);
    }
  }
  if (resize_ != nullptr) resize_->old.FreeAll(context);
  resize_ = nullptr;
  buckets_.FreeAll(context);
  volatile_count_ = 0;
  STORE_CHECK(size_ == 0);
  return true;
}

}  // namespace tessera::store
