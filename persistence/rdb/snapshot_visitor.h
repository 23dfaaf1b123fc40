// Values as they cross between the server and its files, in both directions. The server walks its keyspace and calls a
// visitor, which turns the entries into an RDB image (RdbWriter), commands (AofCommandWriter) or a DUMP payload; the
// readers of those formats call a visitor that builds values. Neither side knows the other's insides.
//
// A string is one call. Every other value is a Begin… call, the announced number of parts in the order given beside the
// call, and EndValue; nothing else comes in between. Views are valid during the call only. A Begin… and its parts may
// come in different turns of the loop, so no visitor needs a whole large value in memory.
//
// A walk of the keyspace always knows its counts. A reader that hands out a value while it still arrives may not:
// lists and streams then begin with kCountUnknown, and EndValue tells that no part is left. Writers need the counts.
// A reader whose input turns out to be broken stops before EndValue; what was built so far is to be thrown away.
// Readers do not remember what they handed out: that a member or field comes twice is for the visitor that builds to
// notice, and an error as well.
#pragma once

#include <compare>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string_view>

namespace tessera::persistence {

inline constexpr int64_t kNoExpiry = -1;
inline constexpr uint64_t kCountUnknown = ~uint64_t{0};

struct EntryHeader {
  std::string_view key;
  int64_t expiry_ms = kNoExpiry;         // unix time
  std::optional<uint64_t> idle_seconds;  // set under an LRU policy
  std::optional<uint8_t> frequency;      // set under an LFU policy
};

struct StreamId {
  uint64_t ms = 0;
  uint64_t sequence = 0;
  auto operator<=>(const StreamId&) const = default;
};

// Of an entry: a small file may claim to hold hundreds of millions.
inline constexpr uint64_t kStreamFieldsMax = 4 << 20;

struct StreamInfo {
  uint64_t length = 0;  // entries that follow
  uint64_t bytes = 0;   // of all of them, about; 0 = unknown
  StreamId last_id;
  StreamId first_id;  // of the first entry, 0-0 when empty
  StreamId max_deleted_id;
  uint64_t entries_added = 0;
  uint64_t group_count = 0;
  bool has_producers = false;  // false from a reader that does not know yet
};

// Which messages came to a stream lately (XADD with IDMP).
struct StreamProducers {
  uint64_t duration_s = 0;
  uint64_t messages_max = 0;  // of each producer
  uint64_t count = 0;
};

inline constexpr int64_t kEntriesReadUnknown = -1;

struct StreamGroup {
  std::string_view name;
  StreamId last_id;
  int64_t entries_read = kEntriesReadUnknown;
  uint64_t pending_count = 0;
  uint64_t consumer_count = 0;  // kCountUnknown from a reader
};

inline constexpr uint64_t kNoCursor = ~uint64_t{0};

struct ArrayInfo {
  uint64_t count = 0;
  uint64_t last_inserted = kNoCursor;  // the index that ARINSERT goes on from
};

struct StreamPending {
  StreamId id;
  int64_t delivered_ms = 0;  // unix time
  uint64_t delivery_count = 0;
};

struct StreamConsumer {
  std::string_view name;
  int64_t seen_ms = 0;     // unix time of its last attempt
  int64_t active_ms = -1;  // unix time of its last successful read or claim; -1 unknown
  uint64_t pending_count = 0;
};

// An item of a module's value, or a piece of a long string item (module_io.h).
struct ModuleItem {
  enum class Kind : uint8_t { kSigned = 1, kUnsigned, kFloat, kDouble, kString };  // as in the file
  Kind kind;
  uint64_t number = 0;  // the bits of a number, or the length of the whole string
  std::string_view piece;
  uint64_t offset = 0;  // of the piece in its string
};

// A contradiction within a value, with which Redis 7.2 and Valkey still load it.
enum class Flaw : uint8_t {
  kSummary,    // a count or the last id of a stream disagrees with its entries; their RESTORE never checks these
  kStructure,  // a duplicate, a wrong order, a missing owner ...
};

class SnapshotVisitor {
 public:
  virtual ~SnapshotVisitor() = default;

  // Entries that follow belong to database `index`; the counts are hints for sizing.
  virtual void Database(uint32_t index, uint64_t key_count, uint64_t expiring_count) = 0;

  virtual void String(const EntryHeader& header, std::string_view value) = 0;
  // The same for a long string, in several calls that each do a bounded part of the work; false when it is told.
  bool StringStep(const EntryHeader& header, std::string_view value) {
    return PiecewiseStringStep(header, value.size(), [value](size_t at, size_t n) { return value.substr(at, n); });
  }
  // The same for a string that is not in one place. A piece stays valid until the next one is read.
  using ReadPiece = std::function<std::string_view(size_t offset, size_t length)>;
  virtual bool PiecewiseStringStep(const EntryHeader& header, size_t size, const ReadPiece& read) {
    String(header, read(0, size));
    return false;
  }

  virtual void BeginList(const EntryHeader& header, uint64_t count) = 0;  // count × Item, head first
  virtual void BeginSet(const EntryHeader& header, uint64_t count) = 0;   // count × Item, any order
  virtual void Item(std::string_view value) = 0;
  // A set of which some members may expire: count × ExpiringItem. By default it is visited as a plain set.
  virtual void BeginExpiringSet(const EntryHeader& header, uint64_t count) { BeginSet(header, count); }
  virtual void ExpiringItem(std::string_view member, int64_t /*expiry_ms*/) { Item(member); }

  // count × Pair, any order. `some_expire`: whether any field has an expiry of its own.
  virtual void BeginHash(const EntryHeader& header, uint64_t count, bool some_expire) = 0;
  virtual void Pair(std::string_view field, std::string_view value, int64_t expiry_ms = kNoExpiry) = 0;

  virtual void BeginSortedSet(const EntryHeader& header, uint64_t count) = 0;  // count × Scored, any order
  virtual void Scored(std::string_view member, double score) = 0;

  // info.length × Entry in order of id; then info.group_count × (Group, its pending_count × Pending in order of id, its
  // consumer_count × (Consumer, its pending_count × ConsumerPending in order of id), Released for each entry that is
  // pending and nobody's, in any order).
  // With info.length == kCountUnknown nothing of `info` is known yet, and StreamTotals brings it behind the entries.
  virtual void BeginStream(const EntryHeader& header, const StreamInfo& info) = 0;
  virtual void Entry(StreamId id, std::span<const std::string_view> fields_and_values) = 0;
  virtual void StreamTotals(const StreamInfo& /*info*/) {}  // only after an unknown length, before the groups
  virtual void Group(const StreamGroup& group) = 0;
  virtual void Pending(const StreamPending& pending) = 0;
  virtual void Consumer(const StreamConsumer& consumer) = 0;
  virtual void ConsumerPending(StreamId id) = 0;
  virtual void Released(StreamId /*id*/) {}  // only from a reader
  // With info.has_producers, behind the groups: Producers, count × (Producer, its count × Message, oldest first), then
  // how many messages ever came, and came again.
  virtual void Producers(const StreamProducers& /*info*/) {}
  virtual void Producer(std::string_view /*name*/, uint64_t /*count*/) {}
  virtual void Message(std::string_view /*name*/, StreamId /*id*/) {}
  virtual void ProducerTotals(uint64_t /*added*/, uint64_t /*repeated*/) {}

  virtual void BeginArray(const EntryHeader& header, const ArrayInfo& info) = 0;  // info.count × Element, ascending
  virtual void Element(uint64_t index, std::string_view value) = 0;

  // A reader refuses the value of a module that its visitor does not know.
  virtual bool KnowsModule(uint64_t /*module_id*/) const { return false; }
  virtual void BeginModuleValue(const EntryHeader& /*header*/, uint64_t /*module_id*/) {}  // any number of ModulePart
  virtual void ModulePart(const ModuleItem& /*item*/) {}

  // Only from a reader, possibly before the value begins. False: the value is refused. True: the reader goes by the
  // elements it finds. They may then come out of order, and members of small sets, hashes and sorted sets twice.
  virtual bool Tolerate(Flaw /*flaw*/, std::string_view /*reason*/) { return false; }

  virtual void EndValue() = 0;
};

}  // namespace tessera::persistence
