#include "server/store/keyspace.h"

#include <algorithm>
#include <cmath>

#include "server/store/check.h"
#include "server/store/compressed_values.h"
#include "server/store/entry_block.h"
#include "server/store/hash_object.h"
#include "server/store/keyspace_tables.h"
#include "server/store/set_object.h"
#include "server/store/snapshot.h"

namespace tessera::store {
namespace {

// Cache lines one ExpireStep may touch besides the entries it deletes.
constexpr size_t kExpireCostMax = 8192;
// Hints of expiry are 16 bits of seconds; after a longer pause they are all looked at again.
constexpr int64_t kHintTrustSeconds = 30000;
constexpr uint32_t kResizeSearchTables = 1024;

}  // namespace

Keyspace::Keyspace(const KeyspaceOptions& options)
    : options_(options), internals_(std::make_unique<Internals>(options.arena_bytes_max, options.hash_seed)) {
  STORE_CHECK(!options_.cluster || options_.slot_of != nullptr);
  for (int index = 0; index < options_.databases; ++index) {
    databases_.push_back(std::unique_ptr<Database>(new Database(*this, index)));
  }
}

Keyspace::~Keyspace() {
  STORE_CHECK(snapshots_.empty());
  observers_.clear();
  FlushAll();
  while (FreeStep(SIZE_MAX)) {
  }
}

void Keyspace::SetHashPrefixes(const cluster::HashPrefixes& prefixes) {
  STORE_CHECK(options_.cluster && !has_hash_prefixes_ && size() == 0);
  hash_prefixes_ = prefixes;
  has_hash_prefixes_.store(true, std::memory_order_release);
}

KeyRef Keyspace::Prepare(std::string_view key) const {
  if (prepared_ != nullptr && prepared_->text().data() == key.data() && prepared_->text().size() == key.size())
    return *prepared_;
  return Prepare(key, options_.slot_of != nullptr ? SlotOf(key) : 0);
}

[[gnu::flatten]] KeyRef Keyspace::Prepare(std::string_view key, uint16_t slot) const {
  return KeyRef(key, HashKey(key, options_.hash_seed), slot);
}

// SplitMix64. It is separate from the store's own generator, which the LFU counters advance at any lookup.
uint64_t Keyspace::RandomBelow(uint64_t limit) {
  STORE_CHECK(!is_shared_);
  uint64_t bits = choice_state_ += 0x9e3779b97f4a7c15ULL;
  bits = (bits ^ bits >> 30) * 0xbf58476d1ce4e5b9ULL;
  bits = (bits ^ bits >> 27) * 0x94d049bb133111ebULL;
  return static_cast<uint64_t>((static_cast<unsigned __int128>(bits ^ bits >> 31) * limit) >> 64);
}

void Keyspace::SeedRandom(uint64_t seed) {
  internals_->context.random_state = seed * 0x9e3779b97f4a7c15ULL | 1;
  choice_state_ = seed;
}

void Keyspace::SetNow(int64_t now_ms) {
  now_ms_ = now_ms;
  internals_->context.now_ms = now_ms;
}

void Keyspace::SetAccessPolicy(AccessPolicy policy, int lfu_log_factor, int lfu_decay_minutes) {
  access_policy_ = policy;
  if (policy != AccessPolicy::kAdaptive) usage_clock_ = {};
  lfu_log_factor_ = lfu_log_factor;
  lfu_decay_minutes_ = lfu_decay_minutes;
}

uint64_t Keyspace::IdleSeconds(EntryRef entry) const { return (LruClock() - entry.access_bits()) & kLruClockMask; }

// Counting the keys of all databases would take too long for each one.
[[gnu::noinline]] uint32_t Keyspace::UsageOfNewKey(uint64_t hash) {
  if (inserts_++ % 64 == 0) recent_size_ = size();
  return usage_clock_.OnInsert(hash, recent_size_);
}

uint8_t Keyspace::Frequency(EntryRef entry) const {
  if (access_policy_ == AccessPolicy::kAdaptive)
    return static_cast<uint8_t>(kLfuInitial + UsageClock::CountOf(entry.access_bits()));
  const uint32_t counter = entry.access_bits() & 0xff;
  if (lfu_decay_minutes_ <= 0) return static_cast<uint8_t>(counter);
  const uint32_t idle_minutes = (LfuMinutes() - (entry.access_bits() >> 8)) & 0xffff;
  const uint32_t periods = idle_minutes / static_cast<uint32_t>(lfu_decay_minutes_);
  return static_cast<uint8_t>(periods > counter ? 0 : counter - periods);
}

// Logarithmic counter: the higher it is, the less likely it grows.
uint32_t Keyspace::LfuIncrement(uint32_t counter, int log_factor, uint64_t random) {
  constexpr uint32_t kCounterMax = 255;
  if (counter >= kCounterMax) return kCounterMax;
  const double above = counter > kLfuInitial ? counter - kLfuInitial : 0;
  const double chance = 1.0 / (above * log_factor + 1);
  const double draw = std::ldexp(static_cast<double>(random >> 11), -53);
  return draw < chance ? counter + 1 : counter;
}

void Keyspace::SetReclaimer(Reclaimer* reclaimer) { internals_->context.reclaimer = reclaimer; }

void Keyspace::Discard(std::unique_ptr<Object> object) { FreeObject(internals_->context, std::move(object)); }

const HeapString* Keyspace::Hold(EntryRef entry) {
  STORE_CHECK(!is_shared_);
  if (entry.encoding() != Encoding::kHeap || entry.is_compressed()) return nullptr;
  auto* string = static_cast<HeapString*>(EntryValue::Of(entry.block()).pointer);
  if (!HoldHeapString(string)) return nullptr;
  ++string->readers;
  return string;
}

void Keyspace::Release(const HeapString* string) {
  EndReadingHeapString(internals_->context, const_cast<HeapString*>(string));
}

void Keyspace::AddObserver(ChangeObserver* observer) { observers_.push_back(observer); }

void Keyspace::RemoveObserver(ChangeObserver* observer) { std::erase(observers_, observer); }

uint64_t Keyspace::size() const {
  uint64_t size = 0;
  for (const auto& database : databases_) size += database->size();
  return size;
}

uint64_t Keyspace::CountInSlot(uint16_t slot) const {
  uint64_t count = 0;
  for (const auto& database : databases_) count += database->CountInSlot(slot);
  return count;
}

uint64_t Keyspace::BytesInSlot(uint16_t slot) const {
  uint64_t bytes = 0;
  for (const auto& database : databases_)
    if (!database->tables_->slot_bytes.empty()) bytes += database->tables_->slot_bytes[slot];
  return bytes;
}

void Keyspace::Swap(int first, int second) {
  if (first == second) return;
  std::swap(databases_[first]->tables_, databases_[second]->tables_);
  internals_->context.resize_began = true;  // a table may have moved behind the cursor of ResizeStep
  databases_[first]->RenewStamp();
  databases_[second]->RenewStamp();
  for (ChangeObserver* observer : observers_) observer->OnSwap(first, second);
}

void Keyspace::FlushAll() {
  for (const auto& database : databases_) database->Flush();
}

ExpireResult Keyspace::ExpireStep(size_t entry_budget) {
  ExpireResult result;
  awaits_expiring_values_ = false;
  if (!active_expiry_ || expiry_mode() != ExpiryMode::kDeleteExpired) return result;
  const int64_t now_seconds = now_ms_ / 1000;
  const bool force = std::abs(now_seconds - last_expire_seconds_) > kHintTrustSeconds;
  last_expire_seconds_ = now_seconds;
  if (force) {
    for (const auto& database : databases_) {
      size_t none = 0;
      (void)database->ExpireStep(0, none, true, &result.more_due);
    }
    result.more_due = false;
  }
  bool elements_due = false;
  const size_t elements = ExpireElementsStep(entry_budget, &elements_due);
  size_t cost_budget = kExpireCostMax;
  for (size_t i = 0; i < databases_.size(); ++i) {
    Database& database = *databases_[expire_db_];
    result.expired += database.ExpireStep(entry_budget - result.expired, cost_budget, false, &result.more_due);
    if (result.more_due) break;
    expire_db_ = (expire_db_ + 1) % databases_.size();
    if (result.expired >= entry_budget) {
      result.more_due = i + 1 < databases_.size();
      break;
    }
  }
  result.expired += elements;
  result.more_due |= elements_due;
  return result;
}

// The number of elements deleted, about. A large hash whose fields are all due is emptied in several steps.
size_t Keyspace::ExpireElementsStep(size_t budget, bool* more_due) {
  constexpr size_t kElementsAtOnce = 100, kReadsAtOnce = 256;
  constexpr size_t kExpandedBytesPerElement = 256;  // they take about as long
  size_t deleted = 0;
  for (const auto& database : databases_) {
    auto& expiries = database->tables_->element_expiries;
    std::vector<std::pair<int64_t, std::string>> being_read;
    while (!expiries.empty() && expiries.FirstMs() < now_ms_ && being_read.size() < kReadsAtOnce) {
      if (deleted >= budget) {
        *more_due = true;
        break;
      }
      // Out of the index first: of a slot that was dropped nothing else would take it.
      const int64_t due_ms = expiries.FirstMs();
      const std::string key = expiries.Pop();
      const EntryRef found = database->Peek(key);
      const auto& hidden = database->tables_->hidden;
      const bool must_stay =
          (hidden.any() && hidden.contains(Prepare(key).slot())) || IsLocked(database->index(), key) ||
          (found && found.is_on_disk() && !std::ranges::all_of(form_listeners_, &FormListener::MayExpandInBackground));
      const bool is_on_disk = !must_stay && found && found.is_on_disk();
      if (is_on_disk && !DiskValue::ReadAhead(found) && !compressed_values_->disk()->reads_hang()) {
        being_read.emplace_back(due_ms, key);
        continue;
      }
      if (must_stay || (is_on_disk && (!DiskValue::ReadAhead(found) || !ReadFromDisk(found).empty()))) {
        ++deleted;
        constexpr int64_t kLookAgainMs = 1000;
        expiries.MoveText(key, kNoExpiry, now_ms_ + kLookAgainMs);
        continue;
      }
      const auto count = [&] {
        const EntryRef entry = database->Peek(key);
        return entry && entry.object() != nullptr ? entry.object()->size() : 0;
      };
      if (found && found.is_compressed())
        deleted += CompressedValues::OriginalBytesOf(found) / kExpandedBytesPerElement;
      const uint64_t before = count();
      (void)database->ExpireElements(key, kElementsAtOnce);
      deleted += 1 + before - std::min(before, count());
      const EntryRef entry = database->Peek(key);
      const bool more = entry && CompressedValues::FirstElementExpiryMs(entry) == due_ms;
      if (more) expiries.MoveText(key, kNoExpiry, due_ms);
      EndCommand();  // a full server compresses the hash again
    }
    awaits_expiring_values_ |= !being_read.empty();
    for (const auto& [due_ms, key] : being_read) expiries.MoveText(key, kNoExpiry, due_ms);
  }
  return deleted;
}

bool Keyspace::HasElementExpiries() const {
  return std::any_of(databases_.begin(), databases_.end(),
                     [](const auto& database) { return !database->tables_->element_expiries.empty(); });
}

bool Keyspace::Has(const Feature& feature) const {
  return std::any_of(databases_.begin(), databases_.end(), [&feature](const auto& database) {
    const auto counts = database->tables_->features.find(&feature);
    return counts != database->tables_->features.end() && !counts->second.empty();
  });
}

bool Keyspace::HasSectionItems() const {
  return std::any_of(sections_.begin(), sections_.end(),
                     [](const auto& named) { return !named.second.items().empty(); });
}

void Keyspace::ClearSections() {
  for (auto& [name, section] : sections_) section.Clear();
}

bool Keyspace::FreeStep(size_t entry_budget) {
  constexpr size_t kEntriesPerPage = 64;  // take as long to free as a page takes to give back
  const size_t pages = std::max<size_t>(entry_budget / kEntriesPerPage, 1);
  auto& graveyard = internals_->graveyard;
  bool more = false;
  const auto free_some = [&](Table& table, uint64_t& progress) {
    const uint64_t keys = table.size();
    const bool done = table.FreeStep(internals_->context, progress, entry_budget);
    const uint64_t freed = keys - table.size();
    if (freed > 0) {
      const double part = static_cast<double>(freed) / static_cast<double>(internals_->doomed_keys);
      internals_->doomed_bytes -= static_cast<size_t>(part * static_cast<double>(internals_->doomed_bytes));
    }
    internals_->doomed_keys -= freed;
    internals_->freed_keys += freed;
    return done;
  };
  std::erase_if(graveyard, [&](Internals::Grave& grave) {
    if (grave.HeldBySnapshot()) return false;
    size_t& budget = entry_budget;
    if (grave.one != nullptr) {
      if (budget > 0 && free_some(*grave.one, grave.progress)) return true;
    } else {
      auto& expiries = grave.all->element_expiries;
      for (; budget > 0 && !expiries.empty(); --budget) expiries.tree().Erase(expiries.tree().Begin());
      for (; budget > 0 && grave.slot < grave.all->tables.size(); ++grave.slot, grave.progress = 0) {
        if (!free_some(grave.all->tables[grave.slot], grave.progress)) break;
      }
      if (grave.slot == grave.all->tables.size()) return true;
    }
    more = true;
    return false;
  });
  return internals_->context.arena.ReleaseStep(pages) || more;
}

void Keyspace::ReleasePages() {
  while (internals_->context.arena.ReleaseStep(SIZE_MAX)) {
  }
}

uint64_t Keyspace::doomed_keys() const { return internals_->doomed_keys; }
size_t Keyspace::doomed_bytes() const { return internals_->doomed_bytes; }

void Keyspace::Doom(uint64_t keys) {
  const size_t all = entry_bytes() + internals_->context.heap_bytes;
  const size_t living = all - std::min(all, internals_->doomed_bytes);
  uint64_t living_keys = 0;
  for (const auto& database : databases_) living_keys += database->tables_->AllKeys();
  const double part = static_cast<double>(keys) / static_cast<double>(living_keys);
  internals_->doomed_keys += keys;
  internals_->doomed_bytes += static_cast<size_t>(part * static_cast<double>(living));
}

Keyspace::HeldBySnapshots Keyspace::held_by_snapshots() const {
  HeldBySnapshots sum;
  for (const Snapshot* snapshot : snapshots_) {
    const SnapshotVisitor::Held held = snapshot->held();
    sum.copies += held.copies;
    sum.values += held.values;
  }
  return sum;
}

uint64_t Keyspace::freed_keys() const { return internals_->freed_keys; }

bool Keyspace::ResizeStep(size_t bucket_budget) {
  const uint32_t per_database = options_.cluster ? kSlotCount : 1;
  const uint32_t count = per_database * static_cast<uint32_t>(databases_.size());
  if (std::exchange(internals_->context.resize_began, false)) resize_tables_left_ = count;
  for (uint32_t i = 0; i < kResizeSearchTables && resize_tables_left_ > 0; ++i) {
    resize_cursor_ %= count;
    KeyspaceTables& all = *databases_[resize_cursor_ / per_database]->tables_;
    const uint32_t slot = resize_cursor_ % per_database;
    if (all.OfSlot(slot).ResizeStep(internals_->context, bucket_budget)) return true;
    const uint32_t searched = all.is_by_slot() ? 1 : per_database - slot;
    resize_cursor_ += searched;
    resize_tables_left_ -= std::min(searched, resize_tables_left_);
  }
  return false;
}

size_t Keyspace::entry_bytes() const { return internals_->context.arena.used_bytes(); }
LargeKeys& Keyspace::large_keys() { return internals_->context.large_keys; }

size_t Keyspace::heap_bytes() const { return internals_->context.heap_bytes + internals_->context.table_bytes; }

size_t Keyspace::retained_bytes() const { return internals_->context.retained_bytes; }

size_t Keyspace::mapped_bytes() const { return entry_bytes() + internals_->context.mapped_table_bytes; }

size_t Keyspace::compactable_bytes(size_t bytes_min) const {
  const Arena& arena = internals_->context.arena;
  return arena.held_bytes() - arena.used_bytes() < bytes_min ? 0 : arena.CompactableBytes();
}

size_t Keyspace::releasable_bytes() const { return internals_->context.arena.ReleasableBytes(); }

KeyspaceMemory Keyspace::memory() const {
  const StoreContext& context = internals_->context;
  KeyspaceMemory memory;
  memory.entry_bytes = context.arena.used_bytes();
  memory.heap_bytes = context.heap_bytes;
  memory.resident_bytes = context.arena.held_bytes();
  memory.table_bytes = context.table_bytes;
  for (const auto& database : databases_) {
    memory.table_bytes += sizeof(KeyspaceTables) + database->tables_->tables.size() * sizeof(Table);
  }
  return memory;
}

}  // namespace tessera::store
