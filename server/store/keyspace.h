// The keyspace: all databases of a node, and the one door through which keys change.
//
// Every change to a key passes BeforeChange (running snapshots save the old entry) and AfterChange (observers are
// told). Time comes in through Keyspace::SetNow, once per command or loop turn; the store never reads a clock. One
// thread owns all of it. Nothing here allocates per operation except the entry itself.
//
// In cluster mode each database has a table per slot, otherwise one table. Keys are hashed by XXH3
// with the seed of the process. Slots come from a function handed in, unless the cluster has hash prefixes.
//
// Failure: mutators return false when the arena's address space or the heap is exhausted; the key is then unchanged.
#pragma once

#include <atomic>
#include <bitset>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "cluster/base/hash_prefixes.h"
#include "server/store/derived_data.h"
#include "server/store/entry.h"
#include "server/store/section.h"
#include "server/store/usage_clock.h"

namespace tessera::store {

class CompressedValues;
class Keyspace;
class LargeKeys;
class Reclaimer;
class Snapshot;
class UndoLog;

inline constexpr uint32_t kSlotCount = 16384;

enum class ChangeKind : uint8_t {
  kCreated,      // the key did not exist
  kOverwritten,  // whole value replaced; does not wake who waits for the key
  kReplaced,     // by another key that was renamed or copied to this name, as if this one had been deleted
                 // before; wakes
  kModified,     // value changed in place
  kInternal,     // of a value, beside its elements (consumer groups): no concern of WATCH
  kForm,         // how a value is held, not what it is: no concern of anybody but its snapshots
  kExpiry,       // only the expiry changed
  kDeleted,
  kExpired,  // deleted because its time had come; OnExpired was called just before
  kEvicted,
  kMovedAway,  // renamed or moved to another database: gone under this name
};

// kStoredNothing: the target of a command whose result is empty; one past its expiry counts as deleted too.
enum class EraseReason : uint8_t { kDeleted, kEvicted, kMovedAway, kStoredNothing };

// WATCH, the dirty count, propagation of expiries and keyspace events hang here. Observers must not change the keyspace
// from within a callback. Views are valid during the call only.
class ChangeObserver {
 public:
  virtual ~ChangeObserver() = default;
  // After the change; on deletion the entry is already unreachable, but `key` is still readable.
  virtual void OnChange(int db, uint16_t slot, std::string_view key, ChangeKind kind) = 0;
  // Follows OnChange when what took the place of a value is of another type.
  virtual void OnTypeChanged(int /*db*/, std::string_view /*key*/) {}
  // The key was found past its expiry and has been deleted (lazily or by the cycle); propagate a DEL. OnChange follows.
  virtual void OnExpired(int /*db*/, uint16_t /*slot*/, std::string_view /*key*/) {}
  // These fields of a hash or members of a set have expired and were deleted, maybe all it had; propagate that.
  // OnChange follows.
  enum class Left : uint8_t { kNothing, kSome };
  virtual void OnFieldsExpired(int /*db*/, uint16_t /*slot*/, std::string_view /*key*/, Type /*type*/,
                               std::span<const std::string> /*fields*/, Left /*left*/) {}
  // Before all keys of `db` go away at once (keys can still be looked up). Called for empty databases too.
  virtual void OnFlush(int /*db*/) {}
  // Before all keys of a slot go away at once.
  virtual void OnDropSlot(int /*db*/, uint16_t /*slot*/) {}
  // After two databases changed places. Both are the same if staged keys have filled an empty database.
  virtual void OnSwap(int /*first*/, int /*second*/) {}
  // Replaces OnChange for a key that no client can see yet (staged_keys.h).
  virtual void OnStaged(int /*db*/, uint16_t /*slot*/, EntryRef /*entry*/) {}
  // The staged keys have become the dataset, or were discarded.
  virtual void OnStagingEnded(bool /*committed*/) {}
};

// Decides which values are compressed or on disk (compressed_values.h). Only OnCommandEnd may change the keyspace.
class FormListener {
 public:
  virtual ~FormListener() = default;
  virtual void OnUse(int db, uint64_t hash, EntryRef entry) = 0;
  virtual void OnExpandedForWrite(int db, std::string_view key) = 0;
  virtual void OnCommandEnd() = 0;
  virtual bool MayExpandInBackground() const { return true; }
};

// What happens to keys past their expiry.
enum class ExpiryMode : uint8_t {
  kDeleteExpired,  // primary: looking at one deletes it and tells the observers
  kHideExpired,    // replica: clients do not see it, only the primary's word deletes it
  kIgnore,         // loading: expiries are stored and nothing else
};

enum class Touch : uint8_t { kYes, kNo };
enum class Viewer : uint8_t { kClient, kPrimary };  // kPrimary sees expired entries in kHideExpired mode

struct LookupOptions {
  Touch touch = Touch::kYes;  // update the LRU clock or LFU counter
  Viewer viewer = Viewer::kClient;
};

// Expiry of a key after a write.
class Expiry {
 public:
  static constexpr Expiry Keep() { return Expiry(-2); }
  static constexpr Expiry None() { return Expiry(kNoExpiry); }
  static constexpr Expiry AtMs(int64_t unix_ms) { return Expiry(unix_ms < 0 ? 0 : unix_ms); }
  constexpr bool keep() const { return value_ == -2; }
  constexpr bool none() const { return value_ == kNoExpiry; }
  constexpr int64_t at_ms() const { return value_; }

 private:
  explicit constexpr Expiry(int64_t value) : value_(value) {}
  int64_t value_;
};

// How a string is stored: SET, GETSET, MSET, APPEND to a missing key, RDB loading use kTryInteger; INCRBYFLOAT uses
// kPlain (embstr or raw by length); results that Redis builds in place (SETRANGE and SETBIT on missing keys) use
// ResizeString.
enum class StringForm : uint8_t { kTryInteger, kPlain };

// Whether a string that has grown is likely to grow again.
enum class GrowthRoom : uint8_t { kAhead, kExact };

// A key as callers hand it in: text alone (hash and slot are then computed here), or with hash and slot computed
// earlier by Keyspace::Prepare, as a pipeline parsed ahead does.
class KeyRef {
 public:
  KeyRef() = default;
  KeyRef(std::string_view text) : text_(text) {}    // NOLINT: implicit on purpose
  KeyRef(const char* text) : text_(text) {}         // NOLINT
  KeyRef(const std::string& text) : text_(text) {}  // NOLINT
  KeyRef(std::string_view text, uint64_t hash, uint16_t slot) : text_(text), hash_(hash), slot_(slot), ready_(true) {}
  std::string_view text() const { return text_; }
  uint64_t hash() const { return hash_; }
  uint16_t slot() const { return slot_; }
  bool ready() const { return ready_; }

 private:
  friend class Database;

  std::string_view text_;
  uint64_t hash_ = 0;
  uint16_t slot_ = 0;
  bool ready_ = false;
  // What Database::PrefetchEntry saw: an entry that is probably the key's, and the stamp of its database then.
  EntryRef likely_;
  uint64_t stamp_ = 0;
};

// Called with each entry; must not change the keyspace.
using EntryVisitor = std::function<void(EntryRef)>;

// Internal.
struct KeyspaceTables;
struct StoreContext;
struct EntryValue;
class Table;

class Database {
 public:
  ~Database();
  Database(const Database&) = delete;
  Database& operator=(const Database&) = delete;

  int index() const { return index_; }
  // Keys, expired ones not yet deleted included (DBSIZE).
  uint64_t size() const;
  // Keys with an expiry.
  uint64_t volatile_count() const;
  // Keys that have an element with an expiry (hash fields).
  uint64_t CountWithElementExpiry() const;
  // Average remaining life in ms over a sample of keys with an expiry (INFO keyspace, avg_ttl); 0 when unknown.
  int64_t AverageTtlMs() const;

  // ---- reading
  EntryRef Lookup(const KeyRef& key, LookupOptions options = {});
  // Neither touches nor deletes; sees expired entries too.
  EntryRef Peek(const KeyRef& key) const;
  // The same. Null also if several keys have that hash.
  EntryRef PeekByHash(uint16_t slot, uint64_t hash) const;
  // Counts a use of an entry from Peek, as Lookup does. Often that would change nothing.
  bool UseWouldChangeAnything(EntryRef entry) const;
  void CountUse(EntryRef entry);
  // Hints that keys will be used next, so that the processor waits for all of them at once. Keys that are not prepared
  // are passed over. The others remember where they led, which spares their next look-up the table.
  void Prefetch(std::span<KeyRef> keys) const;
  // Its two steps. The first is enough for a key that is not there yet.
  void PrefetchBucket(const KeyRef& prepared) const;
  void PrefetchEntry(KeyRef& prepared) const;

  // ---- writing; a key past its expiry counts as missing in kDeleteExpired mode (it is deleted first)
  [[nodiscard]] bool SetString(const KeyRef& key, std::string_view value, Expiry expiry,
                               StringForm form = StringForm::kTryInteger);
  // As SetString without an expiry, but `write` fills the string in its final place. It may read keys, this one too.
  [[nodiscard]] bool BuildString(const KeyRef& key, size_t length, const std::function<void(std::span<char>)>& write);
  [[nodiscard]] bool SetInteger(const KeyRef& key, int64_t value, Expiry expiry = Expiry::Keep());
  // Makes the string `length` bytes long, keeping what fits and filling the rest with zeros, and returns its bytes for
  // writing: fill them before calling anything else of the keyspace. Growth of an existing string is amortised, unless
  // no room ahead is wanted. A missing key is created; the encoding becomes "raw"; the expiry stays. nullopt: out of
  // memory. The key must be a string or missing. `kind`: kInternal for what WATCH is not to see.
  [[nodiscard]] std::optional<std::span<char>> ResizeString(const KeyRef& key, size_t length,
                                                            GrowthRoom room = GrowthRoom::kAhead,
                                                            ChangeKind kind = ChangeKind::kModified);
  // Call it before ResizeString if only these bytes and the new ones will change. An undo log or a snapshot then
  // saves no others.
  void AnnounceWrite(const KeyRef& key, size_t offset, size_t length);
  // Takes over a value that is not a string.
  // `replacing`: what it is when the key exists.
  [[nodiscard]] bool SetObject(const KeyRef& key, std::unique_ptr<Object> object, Expiry expiry,
                               ChangeKind replacing = ChangeKind::kOverwritten);
  // A change of an object in place: BeginEdit announces it (running snapshots take their share) and hands the object
  // out, EndEdit counts its memory and tells the observers, unless nothing changed after all. Nothing else of the
  // keyspace may be called in between. EndEdit: a value left empty is deleted with its key; returns false then.
  struct Editing {
    Object* object = nullptr;  // null when the key is missing or a string
    KeyRef key;
    EntryRef entry;
    // What the object had before.
    size_t bytes = 0;
    int64_t element_expiry_ms = kNoExpiry;
    const Feature* feature = nullptr;
  };
  Editing BeginEdit(const KeyRef& key);
  enum class Edited : uint8_t { kNo, kYes, kInternally };
  bool EndEdit(const Editing& editing, Edited edited);
  // Deletes elements of the object under `key` whose own time has come (hash fields), those of `wanted` and up to
  // `limit` others, as a change of its own; in kDeleteExpired mode only. False when the key is gone afterwards, or was.
  bool ExpireElements(const KeyRef& key, size_t limit = SIZE_MAX, std::span<const std::string_view> wanted = {});
  // False when the key is missing (or, for SetExpiry, out of memory). A time in the past only sets the expiry.
  bool SetExpiry(const KeyRef& key, int64_t unix_ms);
  bool ClearExpiry(const KeyRef& key);
  // False when the key is missing. Deleting an expired key in kDeleteExpired mode reports it as expired and returns
  // false.
  bool Erase(const KeyRef& key, EraseReason reason = EraseReason::kDeleted);
  // RENAME and MOVE: the entry goes under another key or database with its expiry, without copying a large value. An
  // existing target is replaced. False: out of memory or no such key.
  [[nodiscard]] bool MoveEntry(const KeyRef& from, Database& target, const KeyRef& to);
  // COPY: the same, and the entry stays; O(1) for large values.
  [[nodiscard]] bool CopyEntry(const KeyRef& from, Database& target, const KeyRef& to);

  // ---- between two keyspaces with the same seed (database_transfer.cc). False: out of memory.
  // Stores a string that the other one holds (Keyspace::Hold) for the life of this one. It must not be changed here.
  [[nodiscard]] bool BorrowString(const KeyRef& key, const HeapString* string, Expiry expiry);
  // Gives the key the state that it has in `other`, without copying a large value. `kind` applies if it exists in both.
  [[nodiscard]] bool TakeFrom(Database& other, std::string_view key, ChangeKind kind);

  // RESTORE IDLETIME and FREQ, RDB loading: not a change, observers are not told.
  // Each under its own policy only: under the other the same bits would say something else.
  void SetIdleSeconds(const KeyRef& key, uint64_t idle_seconds);
  void SetFrequency(const KeyRef& key, uint8_t counter);

  // ---- compression, tiering: these change only the form of a value, and nothing if memory is short.
  // `key` must be prepared.
  void Compress(const KeyRef& key, EntryRef entry, std::string_view payload);
  EntryRef Expand(const KeyRef& key, EntryRef entry);
  // For an object, or a string of more than kEmbstrLengthMax bytes.
  static void SetIncompressible(EntryRef entry, bool is_incompressible);

  // Everything goes away at once; memory is given back by Keyspace::FreeStep.
  void Flush();
  // So many keys will come: an empty database makes room for them at once, instead of growing again and again. 0: no
  // more will come, and what was too much room is given back. (In cluster mode slots are small, and grow cheaply.)
  void Expect(uint64_t keys);

  // ---- walking
  // SCAN: visits about `count` entries from `cursor` (0 = start) and returns the next cursor (0 = end). Every key
  // present throughout a whole walk is visited, also when the table grows or shrinks meanwhile; some may be seen twice.
  // Expired entries are visited as well.
  uint64_t Scan(uint64_t cursor, size_t count, const EntryVisitor& visit);
  // The same with the same cursors, but it skips all other slots.
  uint64_t ScanOnly(uint16_t slot, uint64_t cursor, size_t count, const EntryVisitor& visit);
  // The same within one slot (cluster mode); its cursors are its own.
  uint64_t ScanSlot(uint16_t slot, uint64_t cursor, size_t count, const EntryVisitor& visit);
  // All entries, expired ones included, in one go (KEYS, DEBUG).
  void ForEach(const EntryVisitor& visit) const;
  // A random entry, null only when empty; may be an expired one. Fair up to differences between bucket fills.
  EntryRef RandomEntry();
  // The same among keys with an expiry, however few they are. Null when there is none, or when very many keys have just
  // lost theirs; the next call then goes on from there.
  EntryRef RandomVolatileEntry() const;
  // Sets `entries` to about `count` candidates for eviction. Their cache misses overlap. With `by_bucket`, neighbours
  // come together, which is faster. A caller that evicts all its samples would then fill the table unevenly.
  struct Sampling {
    size_t count;
    bool only_volatile, by_bucket;
  };
  void Sample(const Sampling& sampling, std::vector<EntryRef>& entries);

  // ---- slots (cluster mode; 0 or nothing otherwise)
  uint64_t CountInSlot(uint16_t slot) const;
  // Up to `limit` keys of a slot, copied.
  std::vector<std::string> KeysInSlot(uint16_t slot, size_t limit) const;
  // All keys of a slot go away at once; returns how many.
  uint64_t DropSlot(uint16_t slot);

  // Whether now is after the expiry of `entry` (false in kIgnore mode).
  bool IsExpired(EntryRef entry) const;

 private:
  friend class CompactionPass;
  friend class Keyspace;
  friend class Snapshot;
  friend class StagedKeys;
  friend class UndoLog;
  Database(Keyspace& keyspace, int index);

  StoreContext& context() const;
  std::shared_ptr<KeyspaceTables> NewTables() const;
  Table& TableOf(const KeyRef& key) const;
  KeyRef Resolve(const KeyRef& key) const;
  bool IsPastExpiry(EntryRef entry) const;
  bool IsAwaited(EntryRef entry) const;
  // For a new value under the key. `old_entry` may be null.
  uint32_t InitialAccessBits(const KeyRef& key, EntryRef old_entry) const;
  uint32_t AccessBitsAfterChange(EntryRef entry) const;  // of a block that takes the place of this one
  void TouchEntry(EntryRef entry);
  void ChangedEntry(EntryRef entry);  // in place

  // An entry has left its block or this database: what keys remember of it is no longer true.
  void RenewStamp();

  // The door.
  void BeforeChange(const KeyRef& key);
  void SaveForSnapshots(const KeyRef& key);
  void AfterChange(const KeyRef& key, ChangeKind kind);
  void ReportStaged(const KeyRef& key) const;
  // Adds what the entry has grown by since this was asked last.
  void CountMemory(const KeyRef& key);

  EntryRef Find(const KeyRef& key) const;
  EntryRef FindLive(const KeyRef& key);
  EntryRef Store(const KeyRef& key, EntryRef old_entry, EntryValue value, int64_t expiry_ms, uint32_t access_bits,
                 ChangeKind kind);
  bool StoreString(const KeyRef& key, EntryRef old_entry, const EntryValue& value, Expiry expiry, uint32_t access_bits,
                   ChangeKind kind);
  EntryRef StoreNew(const KeyRef& key, const EntryValue& value, int64_t expiry_ms, uint32_t access_bits,
                    ChangeKind kind);
  EntryRef ChangeForm(const KeyRef& key, EntryRef entry, EntryValue value);
  void ReportUse(const KeyRef& key, EntryRef entry) const;
  void ReportExpandedForWrite(const KeyRef& key) const;
  bool SetPayload(const KeyRef& key, std::string_view payload, Expiry expiry);
  enum class ValueFate : uint8_t { kFree, kKeep };
  void EraseFound(const KeyRef& key, EntryRef entry, ChangeKind kind, ValueFate fate = ValueFate::kFree);
  size_t ExpireStep(size_t entry_budget, size_t& cost_budget, bool force, bool* more_due);
  // Deletes the due keys of the next bucket that may have some, and returns their number.
  size_t ExpireBucket(uint16_t slot, uint64_t& position, bool force, size_t& cost);
  // For the active expiry: the first of an object's elements expires then and no longer then (kNoExpiry: none does).
  void NoteElementExpiry(const KeyRef& key, int64_t before_ms, int64_t now_ms);
  void NoteFeature(const KeyRef& key, const Feature* before, const Feature* now);

  Keyspace& keyspace_;
  int index_;
  std::shared_ptr<KeyspaceTables> tables_;
  uint64_t stamp_;  // never 0, and never that of another database
  // Of the entry being changed, as far as it is counted.
  size_t counted_bytes_ = 0;
  bool is_staged_ = false;
};

// See Keyspace::HideSlot. Asked at every change.
class HiddenSlots {
 public:
  bool any() const { return count_ != 0; }
  bool contains(size_t slot) const { return any() && slots_[slot]; }
  void Set(size_t slot, bool hidden) {
    if (slots_[slot] != hidden) count_ += hidden ? 1 : -1;
    slots_[slot] = hidden;
  }

 private:
  std::bitset<kSlotCount> slots_;
  int count_ = 0;
};

struct KeyspaceOptions {
  int databases = 16;
  bool cluster = false;      // a table per slot, one database
  bool slot_memory = false;  // how much the keys of each slot take is counted
  uint64_t hash_seed = 0;
  uint16_t (*slot_of)(std::string_view key) = nullptr;  // required in cluster mode
  size_t arena_bytes_max = SIZE_MAX;                    // address space, not memory
};

// kLrm: as kLru, but reading is no use of a key. kAdaptive: see usage_clock.h.
enum class AccessPolicy : uint8_t { kLru, kLrm, kLfu, kAdaptive };

struct KeyspaceMemory {
  size_t entry_bytes = 0;     // arena blocks in use, bucket blocks of small tables included
  size_t heap_bytes = 0;      // large strings and objects
  size_t table_bytes = 0;     // buckets and bookkeeping outside the arena
  size_t resident_bytes = 0;  // arena pages held, in use or not
  size_t total() const { return entry_bytes + heap_bytes + table_bytes; }
};

struct ExpireResult {
  size_t expired = 0;
  bool more_due = false;  // the budget ended first: call again this turn or the next
};

class Keyspace {
 public:
  explicit Keyspace(const KeyspaceOptions& options);
  ~Keyspace();
  Keyspace(const Keyspace&) = delete;
  Keyspace& operator=(const Keyspace&) = delete;

  int database_count() const { return static_cast<int>(databases_.size()); }
  bool cluster() const { return options_.cluster; }
  Database& db(int index) { return *databases_[index]; }
  const Database& db(int index) const { return *databases_[index]; }

  // Any thread may call it. Outside cluster mode it returns the ordinary slot, whereas Prepare gives every key slot 0.
  uint16_t SlotOf(std::string_view key) const {
    if (has_hash_prefixes_.load(std::memory_order_acquire)) [[unlikely]]
      return hash_prefixes_.SlotOf(key);
    return options_.slot_of != nullptr ? options_.slot_of(key) : cluster::OrdinarySlotOf(key);
  }
  const cluster::HashPrefixes& hash_prefixes() const { return hash_prefixes_; }
  // At most once, and only while there are no keys.
  void SetHashPrefixes(const cluster::HashPrefixes& prefixes);

  // Hash and slot, computed once for prefetch, routing and execution. The text must outlive the result.
  KeyRef Prepare(std::string_view key) const;
  // While this lives, Prepare knows the key by the address of its text, which must not change meanwhile.
  class PreparedKey {
   public:
    PreparedKey(Keyspace& keyspace, const KeyRef& key) : keyspace_(keyspace) {
      keyspace.prepared_ = key.ready() ? &key : nullptr;
    }
    ~PreparedKey() { keyspace_.prepared_ = nullptr; }
    PreparedKey(const PreparedKey&) = delete;

   private:
    Keyspace& keyspace_;
  };
  // While it is set, several threads may call the const functions, and a change of a key ends the process.
  void set_is_shared(bool is_shared) { is_shared_ = is_shared; }
  // Below `limit`, which is above 0: good enough to choose keys and members.
  uint64_t RandomBelow(uint64_t limit);
  void SeedRandom(uint64_t seed);
  // The same state makes RandomBelow repeat its numbers. Returns the previous one.
  uint64_t ExchangeChoiceState(uint64_t state) { return std::exchange(choice_state_, state); }
  uint64_t hash_seed() const { return options_.hash_seed; }
  // Of the hashes within values.
  uint32_t object_seed() const { return static_cast<uint32_t>(options_.hash_seed >> 32 ^ options_.hash_seed); }
  KeyRef Prepare(std::string_view key, uint16_t slot) const;

  // Unix milliseconds. Before each command, and before expiry steps.
  void SetNow(int64_t now_ms);
  int64_t now_ms() const { return now_ms_; }
  // Somebody has set the clock that SetNow goes by. Idle times and the decay of frequencies do not follow.
  void ClockWasSet(int64_t forward_ms) { clock_ahead_ms_ += forward_ms; }
  // Asked whenever something is past its expiry: roles and pauses change in the midst of a turn. Without:
  // kDeleteExpired.
  void AskForExpiryMode(std::function<ExpiryMode()> source) { expiry_mode_source_ = std::move(source); }
  // The keys of a locked slot are neither deleted when they expire, nor evicted. A transaction relies on them.
  void AskForLockedSlots(std::function<bool(int db, uint16_t slot)> is_locked) { is_locked_ = std::move(is_locked); }
  bool IsLocked(int db, uint16_t slot) const { return is_locked_ && is_locked_(db, slot); }
  bool IsLocked(int db, std::string_view key) const { return is_locked_ && is_locked_(db, SlotOf(key)); }
  // A key does not expire while a request waits that arrived in time for it. The function returns the first arrival.
  void AskForWaitingRequests(std::function<int64_t(int db, std::string_view key)> since_ms) {
    awaited_since_ms_ = std::move(since_ms);
  }
  // For a while, in place of what the source says; returns what was set before.
  std::optional<ExpiryMode> SetExpiryMode(std::optional<ExpiryMode> mode) { return std::exchange(expiry_mode_, mode); }
  ExpiryMode expiry_mode() const {
    if (expiry_mode_) return *expiry_mode_;
    return expiry_mode_source_ ? expiry_mode_source_() : ExpiryMode::kDeleteExpired;
  }

  // maxmemory-policy, lfu-log-factor, lfu-decay-time. Bits of existing entries are reinterpreted, as Redis does.
  void SetAccessPolicy(AccessPolicy policy, int lfu_log_factor, int lfu_decay_minutes);
  AccessPolicy access_policy() const { return access_policy_; }
  // Keys then have a frequency, and otherwise an idle time.
  bool counts_uses() const { return access_policy_ >= AccessPolicy::kLfu; }
  const UsageClock& usage_clock() const { return usage_clock_; }
  uint64_t IdleSeconds(EntryRef entry) const;
  uint8_t Frequency(EntryRef entry) const;  // LFU counter, decayed to now
  static constexpr uint32_t kLruClockMask = (1u << 24) - 1;
  static constexpr uint8_t kLfuInitial = 5;  // a new key's counter
  uint32_t LruClock() const { return static_cast<uint32_t>(access_ms() / 1000) & kLruClockMask; }
  uint32_t LfuMinutes() const { return static_cast<uint32_t>(access_ms() / 60000) & 0xffff; }
  static uint32_t LfuIncrement(uint32_t counter, int log_factor, uint64_t random);

  // Takes over what is too large to be freed in place (reclaimer.h); not owned, outlives the keyspace or is unset.
  // Null: everything is freed in place.
  void SetReclaimer(Reclaimer* reclaimer);
  // In a process that was forked off: the snapshots under way are its parent's, and no longer hear of changes here.
  void ForsakeSnapshots() { snapshots_.clear(); }
  // Destroys a value that belongs to no key (any more), off the loop if it is large.
  void Discard(std::unique_ptr<Object> object);
  // A long string as it is now, whatever becomes of its key, until Release; null for other values.
  const HeapString* Hold(EntryRef entry);
  void Release(const HeapString* string);
  // The strings that are held in this way, and that no key has any more.
  size_t retained_bytes() const;

  CompressedValues& AddFormListener(FormListener& listener);
  // None of its values is left, or the keyspace is about to be destroyed.
  void RemoveFormListener(FormListener& listener);
  CompressedValues* compressed_values() const { return compressed_values_.get(); }  // null: none
  // Call it after a command or a loaded key. Entries and objects may move then.
  void EndCommand() {
    if (compressed_values_ != nullptr) [[unlikely]]
      ReportCommandEnd();
  }
  // The memory that the values on disk would take.
  uint64_t bytes_on_disk() const;

  // Observers are told in order of registration; not owned.
  void AddObserver(ChangeObserver* observer);
  void RemoveObserver(ChangeObserver* observer);

  uint64_t size() const;
  void Swap(int first, int second);
  // Keys of a slot in all databases.
  uint64_t CountInSlot(uint16_t slot) const;
  // What they take, if that is counted.
  bool counts_slot_memory() const { return options_.slot_memory; }
  uint64_t BytesInSlot(uint16_t slot) const;
  // Keys that arrive before their slot does: who names them or the slot finds them, nobody else counts or walks over
  // them, and none expires.
  void HideSlot(uint16_t slot, bool hidden);
  const HiddenSlots& hidden_slots() const;
  void FlushAll();

  // The parts of the dataset that are not keys. A section exists from its first use and never moves.
  using Sections = std::map<std::string, Section, std::less<>>;
  const Sections& sections() const { return sections_; }
  Section& section(std::string_view name) { return sections_[std::string(name)]; }
  Section& functions() { return functions_; }
  bool HasSectionItems() const;
  void ClearSections();
  // Null if there is none.
  DerivedData* derived_data() const { return derived_data_; }
  void set_derived_data(DerivedData* data) { derived_data_ = data; }

  // Active expiry in all databases: bounded work per call (well below 1 ms with the default), resumed by the next one.
  // Only in kDeleteExpired mode. Each deletion passes the door.
  ExpireResult ExpireStep(size_t entry_budget = 500);
  bool awaits_expiring_values() const { return awaits_expiring_values_; }  // the last step is reading some from disk
  // Does a little of the work that ExpireStep has skipped because these slots were locked.
  void ExpireSkipped(std::span<const uint16_t> slots);
  // For tests of lazy expiry: without, ExpireStep does nothing.
  void SetActiveExpiry(bool on) { active_expiry_ = on; }
  bool HasElementExpiries() const;
  bool Has(const Feature& feature) const;
  // Calls `callback` once, before the first value with the feature is stored. It may add an observer, so that a server
  // without such values pays nothing for one.
  void BeforeFirstUse(const Feature& feature, std::function<void()> callback) {
    first_uses_[&feature] = std::move(callback);
  }
  // How many values with each feature were ever created. A higher count means that the stream has used the feature.
  const std::map<const Feature*, uint64_t>& features_created() const { return features_created_; }
  // For a feature that only the stream has.
  void CountUse(const Feature& feature) { ++features_created_[&feature]; }

  // Frees what Flush and DropSlot left behind, and gives empty pages back to the system; true when there is more to do
  // now (running snapshots may hold some back). A call takes some 100 us.
  bool FreeStep(size_t entry_budget = 1000);
  // Gives all empty pages back to the system at once (MEMORY PURGE).
  void ReleasePages();
  // Keys that Flush and DropSlot left behind and that are not freed yet; those that have been, since the start.
  uint64_t doomed_keys() const;
  // About what these take. A snapshot may keep them for long.
  size_t doomed_bytes() const;
  // Of all running snapshots.
  struct HeldBySnapshots {
    size_t copies = 0, values = 0;  // see SnapshotVisitor::Held
  };
  HeldBySnapshots held_by_snapshots() const;
  bool has_snapshots() const { return !snapshots_.empty(); }
  uint64_t freed_keys() const;
  // Moves running table resizes forward in idle time; true when some are left.
  bool ResizeStep(size_t bucket_budget = 32);

  KeyspaceMemory memory() const;
  // Parts of it that cost nothing to ask for: bytes in the arena, and of large strings and table segments in the heap.
  size_t entry_bytes() const;
  size_t heap_bytes() const;
  LargeKeys& large_keys();
  // Used memory that does not come from the allocator: the arena's blocks, and the segments of large tables.
  size_t mapped_bytes() const;
  // The arena's pages that a CompactionPass could empty. Reports 0 at no cost if there are fewer than `bytes_min`.
  size_t compactable_bytes(size_t bytes_min = 0) const;
  // The arena's empty pages, which FreeStep is about to return to the system.
  size_t releasable_bytes() const;

 private:
  friend class CompactionPass;
  friend class Database;
  friend class FrozenString;
  friend class Snapshot;
  friend class StagedKeys;
  friend class UndoLog;
  struct Internals;
  void ReportCommandEnd();
  uint32_t UsageOfNewKey(uint64_t hash);
  size_t ExpireElementsStep(size_t budget, bool* more_due);
  // Before so many keys are cut off, to be freed later.
  void Doom(uint64_t keys);
  int64_t access_ms() const { return now_ms_ - clock_ahead_ms_; }

  KeyspaceOptions options_;
  std::atomic<bool> has_hash_prefixes_ = false;  // publishes them to other threads
  cluster::HashPrefixes hash_prefixes_;
  uint64_t last_stamp_ = 0;  // of any database
  const KeyRef* prepared_ = nullptr;
  UndoLog* undo_log_ = nullptr;
  int64_t now_ms_ = 0;
  int64_t clock_ahead_ms_ = 0;  // of where it were if nobody had set it
  uint64_t choice_state_ = options_.hash_seed;
  std::optional<ExpiryMode> expiry_mode_;
  std::function<ExpiryMode()> expiry_mode_source_;
  std::function<bool(int db, uint16_t slot)> is_locked_;
  std::function<int64_t(int db, std::string_view key)> awaited_since_ms_;
  bool active_expiry_ = true, awaits_expiring_values_ = false, is_shared_ = false;
  AccessPolicy access_policy_ = AccessPolicy::kLru;
  int lfu_log_factor_ = 10;
  int lfu_decay_minutes_ = 1;
  uint32_t expire_db_ = 0;
  int64_t last_expire_seconds_ = 0;
  uint32_t resize_cursor_ = 0;
  uint32_t resize_tables_left_ = 0;  // to search from the cursor on; an idle node searches none
  std::vector<ChangeObserver*> observers_;
  std::vector<Snapshot*> snapshots_;
  std::vector<FormListener*> form_listeners_;
  std::unique_ptr<Internals> internals_;
  std::unique_ptr<CompressedValues> compressed_values_;
  std::vector<std::unique_ptr<Database>> databases_;
  DerivedData* derived_data_ = nullptr;
  Sections sections_;
  Section& functions_ = section(kFunctionsSection);
  std::map<const Feature*, uint64_t> features_created_;
  std::map<const Feature*, std::function<void()>> first_uses_;
  UsageClock usage_clock_;
  uint64_t inserts_ = 0, recent_size_ = 0;  // for that clock
};

}  // namespace tessera::store
