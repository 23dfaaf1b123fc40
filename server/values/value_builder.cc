#include "server/values/value_builder.h"

#include <utility>

#include "persistence/rdb/module_io.h"
#include "server/store/array_object.h"
#include "server/store/check.h"
#include "server/store/hash.h"
#include "server/store/hash_object.h"
#include "server/store/list_object.h"
#include "server/values/limits.h"
#include "server/values/types.h"

namespace tessera {

using persistence::EntryHeader;

namespace {

store::StreamId Inside(persistence::StreamId id) { return {.ms = id.ms, .sequence = id.sequence}; }

}  // namespace

bool BuiltValue::Store(store::Database& db, const store::KeyRef& key, store::Expiry expiry) {
  if (object != nullptr) return db.SetObject(key, std::move(object), expiry);
  return db.SetString(key, text, expiry);
}

BuiltValue ValueBuilder::Take() {
  complete_ = false;
  batch_.reset();
  return std::exchange(value_, {});
}

void ValueBuilder::Begin(const EntryHeader& header, std::unique_ptr<store::Object> object) {
  batch_.reset();
  key_ = header.key;
  value_ = {.header = header, .text = {}, .object = std::move(object), .error = {}, .repaired = {}};
  value_.header.key = key_;
  complete_ = false;
}

void ValueBuilder::Fail(std::string reason) {
  if (value_.error.empty()) value_.error = std::move(reason);
}

bool ValueBuilder::Tolerate(persistence::Flaw flaw, std::string_view reason) {
  if (flaw > tolerated_) return false;
  if (flaw_.empty()) flaw_ = reason;
  return true;
}

void ValueBuilder::String(const EntryHeader& header, std::string_view value) {
  Begin(header, nullptr);
  value_.text = value;
  complete_ = true;
}

void ValueBuilder::BeginHash(const EntryHeader& header, uint64_t, bool) {
  static_assert(persistence::kNoExpiry == store::kNoExpiry);
  Begin(header, std::make_unique<store::Hash>(seed_));
  field_hashes_.reset();
}

bool ValueBuilder::Fits(std::string_view element) {
  if (element.size() <= store::kPackedStringBytesMax) return true;
  Fail("an element is longer than 2 GiB");
  return false;
}

void ValueBuilder::Pair(std::string_view field, std::string_view value, int64_t expiry_ms) {
  if (!error().empty() || !Fits(field) || !Fits(value)) return;
  const size_t bit = store::HashKey(field, seed_) % field_hashes_.size();
  const bool is_new = !field_hashes_[bit];
  field_hashes_.set(bit);
  if (is_new && expiry_ms == store::kNoExpiry && As<store::Hash>().Append(field, value, HashLimitsOf(config_))) return;
  // Of duplicates the first one stays: Redis finds that one.
  if (!flaw_.empty() && As<store::Hash>().Find(field).valid()) return;
  if (As<store::Hash>().Set(field, value, HashLimitsOf(config_), expiry_ms) != store::Hash::SetResult::kAdded) {
    Fail("a hash field occurs twice");
  }
}

void ValueBuilder::BeginList(const EntryHeader& header, uint64_t) {
  Begin(header, std::make_unique<store::List>(seed_));
  As<store::List>().EnableCompression(ListLimitsOf(config_));
}

void ValueBuilder::BeginSet(const EntryHeader& header, uint64_t count) {
  auto set = std::make_unique<store::Set>(seed_);
  if (count != persistence::kCountUnknown) set->Expect(count, SetLimitsOf(config_));
  Begin(header, std::move(set));
  if (As<store::Set>().is_large()) batch_ = std::make_unique<MemberBatch>(count);
}

bool ValueBuilder::AddToBatch(std::string_view member, double score) {
  if (batch_ != nullptr && !batch_->Add(member, score)) EndBatch();
  return batch_ != nullptr;
}

void ValueBuilder::EndBatch() {
  const std::unique_ptr<MemberBatch> batch = std::move(batch_);
  if (batch == nullptr) return;
  const bool is_set = value_.object->type() == store::Type::kSet;
  if (is_set ? batch->Fill(As<store::Set>()) : batch->Fill(As<store::SortedSet>())) return;
  batch->ForEach([&](std::string_view member, double score) { is_set ? Item(member) : Scored(member, score); });
}

void ValueBuilder::Item(std::string_view value) {
  if (!error().empty() || !Fits(value) || AddToBatch(value)) return;
  if (value_.object->type() == store::Type::kSet) {
    if (!As<store::Set>().Add(value, SetLimitsOf(config_)) && flaw_.empty()) Fail("a set member occurs twice");
    return;
  }
  STORE_CHECK(value_.object->type() == store::Type::kList);
  As<store::List>().Push(store::List::Side::kTail, value);
}

void ValueBuilder::ExpiringItem(std::string_view member, int64_t expiry_ms) {
  EndBatch();
  Item(member);
  if (error().empty()) As<store::Set>().SetExpiry(member, expiry_ms, SetLimitsOf(config_));
}

void ValueBuilder::BeginSortedSet(const EntryHeader& header, uint64_t count) {
  Begin(header, std::make_unique<store::SortedSet>(seed_));
  const bool is_large = count != persistence::kCountUnknown && count > SortedSetLimitsOf(config_).entries_max;
  if (is_large) batch_ = std::make_unique<MemberBatch>(count);
}

void ValueBuilder::Scored(std::string_view member, double score) {
  if (!error().empty() || !Fits(member) || AddToBatch(member, score)) return;
  if (!flaw_.empty() && As<store::SortedSet>().Score(member)) return;
  if (!As<store::SortedSet>().Set(member, score, SortedSetLimitsOf(config_))) Fail("a sorted set member occurs twice");
}

void ValueBuilder::BeginStream(const EntryHeader& header, const persistence::StreamInfo& info) {
  Begin(header, std::make_unique<store::Stream>(seed_));
  stream_info_ = info;
  group_ = nullptr;
  consumer_ = nullptr;
  pending_unowned_ = 0;
}

void ValueBuilder::Entry(persistence::StreamId id, std::span<const std::string_view> fields_and_values) {
  if (!error().empty()) return;
  store::Stream& stream = As<store::Stream>();
  if (Inside(id) <= stream.last_id()) return Fail("the entries of a stream are out of order");
  store::StreamLimits limits = StreamLimitsOf(config_);
  // Names longer than a node may be would be repeated with every entry, though the stream came with them said once.
  size_t names_bytes = 0;
  for (size_t i = 0; i < fields_and_values.size(); i += 2) names_bytes += fields_and_values[i].size();
  if (limits.node_bytes_max != 0 && names_bytes >= limits.node_bytes_max / 2)
    limits = {.node_bytes_max = 4 * names_bytes, .node_entries_max = 0};
  stream.Append(Inside(id), fields_and_values, limits);
}

void ValueBuilder::StreamTotals(const persistence::StreamInfo& info) { stream_info_ = info; }

// What the stream remembers of its past; behind the entries, which count as added just now.
void ValueBuilder::SetStreamState() {
  if (stream_info_.length == persistence::kCountUnknown) return;
  store::Stream& stream = As<store::Stream>();
  if (Inside(stream_info_.last_id) < stream.last_id()) return Fail("the last id of a stream is below that of an entry");
  stream.SetLastId(Inside(stream_info_.last_id));
  stream.SetMaxDeletedId(Inside(stream_info_.max_deleted_id));
  stream.SetEntriesAdded(stream_info_.entries_added);
}

void ValueBuilder::Group(const persistence::StreamGroup& group) {
  group_ = As<store::Stream>().AddGroup(group.name, Inside(group.last_id), group.entries_read);
  consumer_ = nullptr;
  if (group_ != nullptr) return;
  Fail("a consumer group occurs twice");
  group_ = As<store::Stream>().FindGroup(group.name);
}

void ValueBuilder::Pending(const persistence::StreamPending& pending) {
  if (group_->Find(Inside(pending.id))) return Fail("an entry is pending twice");
  group_->Put({.id = Inside(pending.id),
               .consumer = store::StreamGroup::kNobody,
               .delivered_ms = pending.delivered_ms,
               .deliveries = pending.delivery_count});
  ++pending_unowned_;
}

void ValueBuilder::Consumer(const persistence::StreamConsumer& consumer) {
  consumer_ = group_->FindConsumer(consumer.name);
  if (consumer_ != nullptr) return Fail("a consumer occurs twice");
  consumer_ = &group_->AddConsumer(consumer.name, consumer.seen_ms);
  consumer_->active_ms = consumer.active_ms;
}

void ValueBuilder::ConsumerPending(persistence::StreamId id) {
  auto entry = group_->Find(Inside(id));
  if (!entry || entry->consumer != store::StreamGroup::kNobody)
    return Fail("a consumer owns an entry that is not pending or has another owner");
  entry->consumer = consumer_->number();
  group_->Put(*entry);
  --pending_unowned_;
}

// What Redis 8.8 holds for nobody (XNACK) is here with a consumer without a name: it can be claimed like the rest.
void ValueBuilder::Released(persistence::StreamId id) {
  consumer_ = group_->FindConsumer({});
  if (consumer_ == nullptr) consumer_ = &group_->AddConsumer({}, 0);
  ConsumerPending(id);
}

void ValueBuilder::Producers(const persistence::StreamProducers& info) {
  using store::ProducerLimits;
  if (info.duration_s == 0 || info.duration_s > ProducerLimits::kDurationMostS || info.messages_max == 0 ||
      info.messages_max > ProducerLimits::kMessagesMost)
    Fail("the stream's IDMP settings are out of range");
  producers_ = &As<store::Stream>().MakeProducers(
      {.duration_s = static_cast<uint32_t>(info.duration_s), .messages_max = static_cast<uint32_t>(info.messages_max)});
}

void ValueBuilder::Message(std::string_view name, persistence::StreamId id) {
  // What is over by now is forgotten later.
  if (error().empty()) producers_->Add(producer_, name, Inside(id), 0);
}

void ValueBuilder::ProducerTotals(uint64_t added, uint64_t repeated) {
  producers_->added = added;
  producers_->repeated = repeated;
}

void ValueBuilder::BeginArray(const EntryHeader& header, const persistence::ArrayInfo& info) {
  auto array = std::make_unique<store::Array>();
  if (info.last_inserted != persistence::kNoCursor) array->next_insert = info.last_inserted + 1;
  Begin(header, std::move(array));
}

void ValueBuilder::Element(uint64_t index, std::string_view value) {
  if (error().empty() && Fits(value)) (void)As<store::Array>().Set(index, value);
}

bool ValueBuilder::KnowsModule(uint64_t module_id) const { return FindType(types_, module_id) != nullptr; }

void ValueBuilder::BeginModuleValue(const EntryHeader& header, uint64_t module_id) {
  Begin(header, nullptr);
  module_id_ = module_id;
  payload_ = std::make_unique<ModulePayload>();
}

void ValueBuilder::ModulePart(const persistence::ModuleItem& item) { payload_->Add(item); }

void ValueBuilder::LoadModuleValue() {
  const std::unique_ptr<ModulePayload> payload = std::move(payload_);
  const TypeDescriptor& type = *FindType(types_, module_id_);
  value_.object = type.load(*payload, persistence::ModuleVersion(module_id_));
  if (value_.object == nullptr || !payload->ok() || !payload->empty())
    Fail("the value of type " + std::string(type.name) + " is not valid");
  complete_ = true;
}

void ValueBuilder::EndValue() {
  if (payload_ != nullptr) return LoadModuleValue();
  EndBatch();
  if (value_.object->type() == store::Type::kList) As<store::List>().ChooseEncoding(ListLimitsOf(config_));
  if (value_.object->type() == store::Type::kStream) {
    SetStreamState();
    if (pending_unowned_ > 0) Fail("a pending entry has no consumer");
  }
  if (!flaw_.empty()) value_.repaired = std::exchange(flaw_, {});
  complete_ = true;
}

}  // namespace tessera
