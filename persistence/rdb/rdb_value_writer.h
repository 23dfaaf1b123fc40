// Values in the form that RDB files and DUMP payloads share: type, key (files only), body. Redis 7.0 and 7.2 read all
// of them but these: a hash with field expiries takes Redis 7.4 or Valkey 9, a stream that remembers producers Redis
// 8.6, an array Redis 8.8. Output is appended to a string that the
// caller may drain between any two calls; a part costs no allocation once the scratch buffers have grown. A stream's
// entries are held back until a node of 100 is complete.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "persistence/rdb/listpack.h"
#include "persistence/rdb/lzf_payoff.h"
#include "persistence/rdb/snapshot_visitor.h"

namespace tessera::persistence {

inline constexpr uint64_t kStreamNodeEntriesMax = 100;

// In whose words a hash says when its fields expire. Without any, they seem to live for ever: for readers that know no
// such thing, Redis before 7.4 and Valkey before 9.
enum class FieldExpiryWords : uint8_t { kRedis, kValkey, kNone };

class RdbValueWriter : public SnapshotVisitor {
 public:
  void String(const EntryHeader& header, std::string_view value) final;
  bool PiecewiseStringStep(const EntryHeader& header, size_t size, const ReadPiece& read) final;
  void BeginList(const EntryHeader& header, uint64_t count) final;
  void BeginSet(const EntryHeader& header, uint64_t count) final;
  void Item(std::string_view value) final;
  void BeginExpiringSet(const EntryHeader& header, uint64_t count) final;
  void ExpiringItem(std::string_view member, int64_t expiry_ms) final;
  void BeginHash(const EntryHeader& header, uint64_t count, bool some_expire) final;
  void Pair(std::string_view field, std::string_view value, int64_t expiry_ms) final;
  void BeginSortedSet(const EntryHeader& header, uint64_t count) final;
  void Scored(std::string_view member, double score) final;
  void BeginStream(const EntryHeader& header, const StreamInfo& info) final;
  void Entry(StreamId id, std::span<const std::string_view> fields_and_values) final;
  void Group(const StreamGroup& group) final;
  void Pending(const StreamPending& pending) final;
  void Consumer(const StreamConsumer& consumer) final;
  void ConsumerPending(StreamId id) final;
  void Producers(const StreamProducers& info) final;
  void Producer(std::string_view name, uint64_t count) final;
  void Message(std::string_view name, StreamId id) final;
  void ProducerTotals(uint64_t added, uint64_t repeated) final;
  void BeginArray(const EntryHeader& header, const ArrayInfo& info) final;
  void Element(uint64_t index, std::string_view value) final;
  void BeginModuleValue(const EntryHeader& header, uint64_t module_id) final;
  void ModulePart(const ModuleItem& item) final;
  void EndValue() final;

  void SetBackLengths(BackLengths form) { node_.SetBackLengths(form); }
  // The format cannot hold a value: 100 consecutive entries of a stream had more than 4 GiB. What was written since is
  // useless. Nothing else can fail.
  bool failed() const { return failed_; }

 protected:
  // `out` must outlive the writer. Without `producers` streams seem to remember none, for readers that know no such
  // thing.
  RdbValueWriter(std::string* out, bool compress, FieldExpiryWords field_expiry, bool producers)
      : out_(out), compress_(compress), field_expiry_(field_expiry), producers_(producers) {}

  virtual void Prefix(const EntryHeader& header, uint8_t type) = 0;  // what comes before the body
  virtual void Appended(size_t begin) = 0;                           // out() has grown since it had `begin` bytes

  std::string& out() { return *out_; }
  FieldExpiryWords field_expiry() const { return field_expiry_; }
  bool producers() const { return producers_; }
  // That the last value takes.
  int version() const { return version_; }
  void AppendByte(uint8_t byte) { out_->push_back(static_cast<char>(byte)); }
  void AppendLength(uint64_t length);
  void AppendString(std::string_view text);
  void AppendLittleEndian(uint64_t number, int bytes);

  // Says Appended for everything one call appends.
  class Record {
   public:
    explicit Record(RdbValueWriter* writer) : writer_(writer), begin_(writer->out_->size()) {}
    ~Record() { writer_->Appended(begin_); }

   private:
    RdbValueWriter* writer_;
    size_t begin_;
  };

 private:
  void Begin(const EntryHeader& header, uint8_t type, uint64_t count);
  void CountPart();
  void StartNode(StreamId id, std::span<const std::string_view> fields_and_values);
  bool HasFieldsOfNode(std::span<const std::string_view> fields_and_values) const;
  void FinishNode();
  void AppendStreamTotals();
  void AppendRawId(StreamId id);

  std::string* out_;
  bool compress_;
  LzfPayoff payoff_;
  FieldExpiryWords field_expiry_;
  bool producers_;
  int version_ = 0;
  bool failed_ = false;
  // Of a string that is told in steps.
  struct LongString {
    std::string compressed;
    size_t looked_at = 0;  // bytes compressed, or tried to
    size_t told = 0;
  } long_string_;
  uint64_t parts_left_ = 0;  // of list, set, hash, sorted set; entries of a stream
  bool some_expire_ = false;
  bool in_module_value_ = false;
  // Streams.
  bool in_stream_ = false;
  StreamInfo stream_;
  ListpackWriter node_;
  StreamId node_id_;
  uint64_t entries_per_node_ = kStreamNodeEntriesMax;
  uint64_t node_entries_left_ = 0;  // 0: no node is open
  std::string node_names_;          // of the fields of the node's first entry, one after the other
  std::vector<size_t> node_name_ends_;
  uint64_t groups_left_ = 0, pending_left_ = 0, consumers_left_ = 0, consumer_pending_left_ = 0;
};

}  // namespace tessera::persistence
