// A snapshot in the form of commands, as the AOF holds them.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "persistence/rdb/snapshot_visitor.h"

namespace tessera::persistence {

// A snapshot as commands, for a base without RDB preamble (aof-use-rdb-preamble no). Appends to a string that the
// caller may drain between any two calls. SELECT precedes the entries of each database. Collections come in commands of
// up to 64 items, or fewer large ones. What it holds back: field expiries until their batch is written, and the pending
// entries of one consumer group. Redis 7.0 loads the result, except that field expiries take 7.4, streams that remember
// producers 8.6, and arrays 8.8.
class AofCommandWriter final : public SnapshotVisitor {
 public:
  explicit AofCommandWriter(std::string* out) : out_(out) {}
  void Database(uint32_t index, uint64_t key_count, uint64_t expiring_count) override;
  void String(const EntryHeader& header, std::string_view value) override;
  bool PiecewiseStringStep(const EntryHeader& header, size_t size, const ReadPiece& read) override;
  void BeginList(const EntryHeader& header, uint64_t count) override;
  void BeginSet(const EntryHeader& header, uint64_t count) override;
  void Item(std::string_view value) override;
  void ExpiringItem(std::string_view member, int64_t expiry_ms) override;
  void BeginHash(const EntryHeader& header, uint64_t count, bool some_expire) override;
  void Pair(std::string_view field, std::string_view value, int64_t expiry_ms) override;
  void BeginSortedSet(const EntryHeader& header, uint64_t count) override;
  void Scored(std::string_view member, double score) override;
  void BeginStream(const EntryHeader& header, const StreamInfo& info) override;
  void Entry(StreamId id, std::span<const std::string_view> fields_and_values) override;
  void Group(const StreamGroup& group) override;
  void Pending(const StreamPending& pending) override;
  void Consumer(const StreamConsumer& consumer) override;
  void ConsumerPending(StreamId id) override;
  void Producers(const StreamProducers& info) override;
  void Producer(std::string_view name, uint64_t) override { producer_ = name; }
  void Message(std::string_view name, StreamId id) override;
  void BeginArray(const EntryHeader& header, const ArrayInfo& info) override;
  void Element(uint64_t index, std::string_view value) override;
  void EndValue() override;
  // For values that come with commands of their own: each command, and then the key's expiry.
  void Command(std::span<const std::string_view> command);
  void Expiry(const EntryHeader& header);
  // No command is begun.
  bool at_boundary() const { return batch_left_ == 0 && told_ == 0; }

 private:
  void Begin(const EntryHeader& header, uint64_t count);
  // Before an item: begins a command for it and those that follow when none is open.
  void OpenBatch(std::string_view command, uint64_t words_per_item, size_t item_bytes);
  void AppendStreamTotals();

  std::string* out_;
  std::string key_;
  int64_t expiry_ms_ = kNoExpiry;
  std::string_view item_command_;  // of lists and sets
  uint64_t items_left_ = 0;
  uint64_t batch_left_ = 0;
  size_t told_ = 0;             // bytes of a string that is told in steps
  std::string field_expiries_;  // the commands that follow the open batch
  StreamInfo stream_;
  std::string group_;
  std::string consumer_;
  std::string producer_;
  uint64_t last_inserted_ = kNoCursor;  // of an array
  std::vector<StreamPending> pending_;  // of the group, in order of id
};

}  // namespace tessera::persistence
