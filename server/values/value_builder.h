// Builds values from what a reader of RDB files or DUMP payloads tells about them.
//
//   ValueBuilder builder(config, types, keyspace.object_seed());
//   ... the reader calls the visitor's functions; whenever builder.complete(): Take it.
//
// Input is checked before it comes here as far as its format goes; what only the value itself can tell (a field twice)
// is found here.
#pragma once

#include <bitset>
#include <memory>
#include <string>
#include <string_view>

#include "persistence/rdb/snapshot_visitor.h"
#include "server/config/config.h"
#include "server/store/keyspace.h"
#include "server/store/stream_group.h"
#include "server/store/stream_producers.h"
#include "server/values/member_batch.h"
#include "server/values/type_descriptor.h"

namespace tessera {

struct BuiltValue {
  persistence::EntryHeader header;        // its key is a view of the builder's own copy
  std::string text;                       // of a string
  std::unique_ptr<store::Object> object;  // null for strings
  std::string error;                      // why the value cannot be kept, if so
  std::string repaired;                   // the first flaw that was tolerated, if any

  // Puts it into the keyspace, in place of whatever is there. False: out of memory.
  [[nodiscard]] bool Store(store::Database& db, const store::KeyRef& key, store::Expiry expiry);
};

class ValueBuilder final : public persistence::SnapshotVisitor {
 public:
  // `tolerated`: the worst flaw that is repaired. A client can be refused, but a file or a primary has to be loaded.
  ValueBuilder(const config::Config& config, TypeList types, uint32_t seed,
               persistence::Flaw tolerated = persistence::Flaw::kStructure)
      : config_(config), types_(types), seed_(seed), tolerated_(tolerated) {}

  bool complete() const { return complete_; }
  // The finished value; its key is good until the next call of the visitor.
  BuiltValue Take();
  // Of the value being built: why it cannot be kept. Empty = it can.
  const std::string& error() const { return value_.error; }

  void Database(uint32_t, uint64_t, uint64_t) override {}
  void String(const persistence::EntryHeader& header, std::string_view value) override;
  void BeginList(const persistence::EntryHeader& header, uint64_t count) override;
  void BeginSet(const persistence::EntryHeader& header, uint64_t count) override;
  void Item(std::string_view value) override;
  void ExpiringItem(std::string_view member, int64_t expiry_ms) override;
  void BeginHash(const persistence::EntryHeader& header, uint64_t count, bool some_expire) override;
  void Pair(std::string_view field, std::string_view value, int64_t expiry_ms) override;
  void BeginSortedSet(const persistence::EntryHeader& header, uint64_t count) override;
  void Scored(std::string_view member, double score) override;
  void BeginStream(const persistence::EntryHeader& header, const persistence::StreamInfo& info) override;
  void Entry(persistence::StreamId id, std::span<const std::string_view> fields_and_values) override;
  void StreamTotals(const persistence::StreamInfo& info) override;
  void Group(const persistence::StreamGroup& group) override;
  void Pending(const persistence::StreamPending& pending) override;
  void Consumer(const persistence::StreamConsumer& consumer) override;
  void ConsumerPending(persistence::StreamId id) override;
  void Released(persistence::StreamId id) override;
  void Producers(const persistence::StreamProducers& info) override;
  void Producer(std::string_view name, uint64_t) override { producer_ = name; }
  void Message(std::string_view name, persistence::StreamId id) override;
  void ProducerTotals(uint64_t added, uint64_t repeated) override;
  void BeginArray(const persistence::EntryHeader& header, const persistence::ArrayInfo& info) override;
  void Element(uint64_t index, std::string_view value) override;
  bool KnowsModule(uint64_t module_id) const override;
  void BeginModuleValue(const persistence::EntryHeader& header, uint64_t module_id) override;
  void ModulePart(const persistence::ModuleItem& item) override;
  bool Tolerate(persistence::Flaw flaw, std::string_view reason) override;
  void EndValue() override;

 private:
  void Begin(const persistence::EntryHeader& header, std::unique_ptr<store::Object> object);
  void Fail(std::string reason);
  bool Fits(std::string_view element);
  template <typename T>
  T& As() {
    return static_cast<T&>(*value_.object);
  }
  // Returns false if the caller must add the member to the value itself.
  bool AddToBatch(std::string_view member, double score = 0);
  void EndBatch();
  void SetStreamState();
  void LoadModuleValue();

  const config::Config& config_;
  TypeList types_;
  uint32_t seed_;
  persistence::Flaw tolerated_;
  std::string flaw_;  // of the value that is being read
  std::string key_;
  BuiltValue value_;
  std::unique_ptr<MemberBatch> batch_;  // the value is empty until this ends
  std::bitset<1024> field_hashes_;      // of the hash so far; it spares most searches for a duplicate
  // Of a stream: where its parts go just now.
  persistence::StreamInfo stream_info_;
  store::StreamGroup* group_ = nullptr;
  store::StreamConsumer* consumer_ = nullptr;
  uint64_t pending_unowned_ = 0;
  store::StreamProducers* producers_ = nullptr;
  std::string producer_;
  uint64_t module_id_ = 0;
  std::unique_ptr<ModulePayload> payload_;  // while a module value is read
  bool complete_ = false;
};

}  // namespace tessera
