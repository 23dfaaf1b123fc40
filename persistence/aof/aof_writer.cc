#include "persistence/aof/aof_writer.h"

#include <algorithm>
#include <cassert>
#include <charconv>
#include <utility>

#include "protocol/request_writer.h"

namespace tessera::persistence {
namespace {

using protocol::AppendCommand;
using protocol::AppendNumberLine;
using protocol::AppendWord;

constexpr uint64_t kItemsPerCommand = 64, kBytesPerCommand = 1 << 20;

// The shortest text that reads back as the same number.
class NumberText {
 public:
  template <typename Number>
  explicit NumberText(Number number) : end_(std::to_chars(text_, text_ + sizeof(text_), number).ptr) {}
  operator std::string_view() const { return {text_, static_cast<size_t>(end_ - text_)}; }  // NOLINT: implicit

 private:
  char text_[32];
  char* end_;
};

class IdText {
 public:
  explicit IdText(StreamId id) {
    end_ = std::to_chars(text_, text_ + sizeof(text_), id.ms).ptr;
    *end_++ = '-';
    end_ = std::to_chars(end_, text_ + sizeof(text_), id.sequence).ptr;
  }
  operator std::string_view() const { return {text_, static_cast<size_t>(end_ - text_)}; }  // NOLINT: implicit

 private:
  char text_[48];
  char* end_;
};

}  // namespace

void AofCommandWriter::Database(uint32_t index, uint64_t, uint64_t) {
  AppendCommand({"SELECT", NumberText(index)}, out_);
}

void AofCommandWriter::Command(std::span<const std::string_view> command) { AppendCommand(command, out_); }

void AofCommandWriter::Expiry(const EntryHeader& header) {
  if (header.expiry_ms != kNoExpiry) AppendCommand({"PEXPIREAT", header.key, NumberText(header.expiry_ms)}, out_);
}

void AofCommandWriter::String(const EntryHeader& header, std::string_view value) {
  AppendCommand({"SET", header.key, value}, out_);
  // Not SET ... PXAT: servers before 6.2 read this form too.
  Expiry(header);
}

bool AofCommandWriter::PiecewiseStringStep(const EntryHeader& header, size_t size, const ReadPiece& read) {
  constexpr size_t kBytesPerStep = 256 << 10;
  if (told_ == 0) {
    AppendNumberLine('*', 3, out_);
    AppendWord("SET", out_);
    AppendWord(header.key, out_);
    AppendNumberLine('$', size, out_);
  }
  const std::string_view piece = read(told_, std::min(size - told_, kBytesPerStep));
  out_->append(piece);
  told_ += piece.size();
  if (told_ < size) return true;
  told_ = 0;
  out_->append("\r\n");
  Expiry(header);
  return false;
}

void AofCommandWriter::Begin(const EntryHeader& header, uint64_t count) {
  assert(count != kCountUnknown && items_left_ == 0);
  key_ = header.key;
  expiry_ms_ = header.expiry_ms;
  items_left_ = count;
}

void AofCommandWriter::OpenBatch(std::string_view command, uint64_t words_per_item, size_t item_bytes) {
  assert(items_left_ > 0);
  --items_left_;
  if (batch_left_ == 0) {
    // The count comes first, so the size of this item stands for those that follow.
    batch_left_ = std::min({kItemsPerCommand, items_left_ + 1, kBytesPerCommand / (item_bytes + 1) + 1});
    AppendNumberLine('*', 2 + batch_left_ * words_per_item, out_);
    AppendWord(command, out_);
    AppendWord(key_, out_);
  }
  --batch_left_;
}

void AofCommandWriter::BeginList(const EntryHeader& header, uint64_t count) {
  Begin(header, count);
  item_command_ = "RPUSH";
}

void AofCommandWriter::BeginSet(const EntryHeader& header, uint64_t count) {
  Begin(header, count);
  item_command_ = "SADD";
}

void AofCommandWriter::Item(std::string_view value) {
  OpenBatch(item_command_, 1, value.size());
  AppendWord(value, out_);
}

void AofCommandWriter::ExpiringItem(std::string_view member, int64_t expiry_ms) {
  Item(member);
  if (expiry_ms != kNoExpiry)
    AppendCommand({"SPEXPIREAT", key_, NumberText(expiry_ms), "MEMBERS", "1", member}, &field_expiries_);
  if (batch_left_ == 0) out_->append(std::exchange(field_expiries_, {}));
}

void AofCommandWriter::BeginHash(const EntryHeader& header, uint64_t count, bool) { Begin(header, count); }

void AofCommandWriter::Pair(std::string_view field, std::string_view value, int64_t expiry_ms) {
  OpenBatch("HMSET", 2, field.size() + value.size());
  AppendWord(field, out_);
  AppendWord(value, out_);
  if (expiry_ms != kNoExpiry) {
    AppendCommand({"HPEXPIREAT", key_, NumberText(expiry_ms), "FIELDS", "1", field}, &field_expiries_);
  }
  if (batch_left_ == 0) {
    out_->append(field_expiries_);
    field_expiries_.clear();
  }
}

void AofCommandWriter::BeginSortedSet(const EntryHeader& header, uint64_t count) { Begin(header, count); }

void AofCommandWriter::Scored(std::string_view member, double score) {
  OpenBatch("ZADD", 2, member.size());
  AppendWord(NumberText(score), out_);
  AppendWord(member, out_);
}

void AofCommandWriter::BeginStream(const EntryHeader& header, const StreamInfo& info) {
  Begin(header, info.length);
  stream_ = info;
  if (info.length > 0) return;
  // An entry that is gone at once leaves the empty stream behind. 0-0 is no id for it.
  const StreamId id = info.last_id == StreamId{} ? StreamId{0, 1} : info.last_id;
  AppendCommand({"XADD", key_, "MAXLEN", "0", IdText(id), "x", "y"}, out_);
  AppendStreamTotals();
}

void AofCommandWriter::Entry(StreamId id, std::span<const std::string_view> fields_and_values) {
  assert(items_left_ > 0);
  --items_left_;
  AppendNumberLine('*', 3 + fields_and_values.size(), out_);
  AppendWord("XADD", out_);
  AppendWord(key_, out_);
  AppendWord(IdText(id), out_);
  for (std::string_view word : fields_and_values) AppendWord(word, out_);
  if (items_left_ == 0) AppendStreamTotals();
}

void AofCommandWriter::AppendStreamTotals() {
  AppendCommand({"XSETID", key_, IdText(stream_.last_id), "ENTRIESADDED", NumberText(stream_.entries_added),
                 "MAXDELETEDID", IdText(stream_.max_deleted_id)},
                out_);
}

void AofCommandWriter::Group(const StreamGroup& group) {
  group_ = group.name;
  pending_.clear();
  AppendCommand(
      {"XGROUP", "CREATE", key_, group_, IdText(group.last_id), "ENTRIESREAD", NumberText(group.entries_read)}, out_);
}

void AofCommandWriter::Pending(const StreamPending& pending) { pending_.push_back(pending); }

void AofCommandWriter::Consumer(const StreamConsumer& consumer) {
  consumer_ = consumer.name;
  // This one only holds what XNACK gave back. CREATECONSUMER would turn it into a consumer that clients see.
  if (consumer.name.empty() && consumer.seen_ms == 0) return;
  AppendCommand({"XGROUP", "CREATECONSUMER", key_, group_, consumer_}, out_);
}

void AofCommandWriter::ConsumerPending(StreamId id) {
  auto pending = std::lower_bound(pending_.begin(), pending_.end(), id,
                                  [](const StreamPending& p, StreamId wanted) { return p.id < wanted; });
  assert(pending != pending_.end() && pending->id == id);
  AppendCommand({"XCLAIM", key_, group_, consumer_, "0", IdText(id), "TIME", NumberText(pending->delivered_ms),
                 "RETRYCOUNT", NumberText(pending->delivery_count), "JUSTID", "FORCE"},
                out_);
}

void AofCommandWriter::Producers(const StreamProducers& info) {
  AppendCommand(
      {"XCFGSET", key_, "IDMP-DURATION", NumberText(info.duration_s), "IDMP-MAXSIZE", NumberText(info.messages_max)},
      out_);
}

void AofCommandWriter::Message(std::string_view name, StreamId id) {
  AppendCommand({"XIDMPRECORD", key_, producer_, name, IdText(id)}, out_);
}

void AofCommandWriter::BeginArray(const EntryHeader& header, const ArrayInfo& info) {
  Begin(header, info.count);
  last_inserted_ = info.last_inserted;
}

void AofCommandWriter::Element(uint64_t index, std::string_view value) {
  OpenBatch("ARMSET", 2, value.size());
  AppendWord(NumberText(index), out_);
  AppendWord(value, out_);
  if (items_left_ > 0 || last_inserted_ == kNoCursor) return;
  AppendCommand({"ARSEEK", key_, NumberText(last_inserted_ + 1)}, out_);
}

void AofCommandWriter::EndValue() {
  assert(items_left_ == 0 && batch_left_ == 0);
  pending_.clear();
  if (expiry_ms_ != kNoExpiry) AppendCommand({"PEXPIREAT", key_, NumberText(expiry_ms_)}, out_);
}

}  // namespace tessera::persistence
