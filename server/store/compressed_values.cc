#include "server/store/compressed_values.h"

#include <cstring>
#include <utility>

#include "server/store/check.h"
#include "server/store/entry_block.h"
#include "server/store/keyspace_tables.h"

namespace tessera::store {
namespace {

bool StoresElementExpiry(const FlatForm* form) {
  return form != nullptr && (form->type == Type::kHash || form->type == Type::kSet);
}

DiskValue AwaitValue(EntryRef entry) {
  DiskValue value(entry);
  value.StartReading(ReadPriority::kClient);
  value.Await();
  return value;
}

}  // namespace

[[gnu::noinline]] CompressedValues::Payload::Payload(EntryRef entry) {
  const EntryValue value = EntryValue::Of(entry.block());
  const auto* heap = static_cast<const HeapString*>(value.pointer);
  bytes = heap != nullptr ? std::string_view(heap->data(), heap->size) : value.bytes;
  const auto* begin = reinterpret_cast<const uint8_t*>(bytes.data());
  memcpy(&codec, begin, sizeof(void*));
  const uint8_t* next = begin + sizeof(void*);
  original_bytes = ReadVarint(next);
  if (StoresElementExpiry(codec->form)) element_expiry_ms = static_cast<int64_t>(ReadVarint(next) - 1);
  frame = bytes.substr(static_cast<size_t>(next - begin));
}

CompressedCopy::CompressedCopy(EntryRef entry)
    : CompressedCopy(entry, entry.is_on_disk() ? AwaitValue(entry).Bytes()
                                               : std::string(CompressedValues::Payload(entry).frame)) {}

CompressedCopy::CompressedCopy(EntryRef entry, std::string frame)
    : form_(entry.compressed_form()), frame_(std::move(frame)) {
  if (const auto* generation = CompressedValues::Payload(entry).codec->generation) dictionary_ = generation->dictionary;
}

void CompressedCopy::Assign(const Object& object) {
  std::string flat;
  form_ = object.flat_form();
  form_->flatten(object, flat);
  frame_.clear();
  dictionary_ != nullptr ? dictionary_->AppendFrame(flat, frame_) : frame_.swap(flat);
  frame_.shrink_to_fit();
}

void CompressedValues::SetDictionary(std::string content) {
  const uint64_t number = generations_.empty() ? 1 : generations_.back().number + 1;
  generations_.push_back({number, std::make_shared<Dictionary>(std::move(content))});
}

void CompressedValues::DropUnusedDictionaries(uint64_t tried) {
  DropExpansions();
  const auto is_old = [&](const Generation& one) { return one.number <= tried && &one != &generations_.back(); };
  generations_.remove_if([&](const Generation& one) { return is_old(one) && one.values == 0; });
  for (const Generation& generation : generations_)
    if (is_old(generation)) generation.dictionary->StopCompressing();
}

size_t CompressedValues::OriginalBytesOf(EntryRef entry) {
  if (entry.is_compressed()) return Payload(entry).original_bytes;
  return entry.object() != nullptr ? entry.object()->MemoryBytes() : entry.string_length();
}

int64_t CompressedValues::FirstElementExpiryMs(EntryRef entry) {
  if (entry.is_compressed()) [[unlikely]]
    return Payload(entry).element_expiry_ms;
  const Object* object = entry.object();
  return object != nullptr ? object->FirstElementExpiryMs() : kNoExpiry;
}

bool CompressedValues::HasFlatForm(EntryRef entry) {
  if (entry.encoding() == Encoding::kObject) return entry.object()->flat_form() != nullptr;
  return entry.encoding() == Encoding::kRaw || entry.encoding() == Encoding::kHeap;
}

bool CompressedValues::Flatten(EntryRef entry, Flat& flat) {
  if (!HasFlatForm(entry)) return false;
  flat.text.clear();
  flat.form = nullptr;
  flat.original_bytes = OriginalBytesOf(entry);
  flat.element_expiry_ms = FirstElementExpiryMs(entry);
  if (entry.is_compressed()) {
    const Payload payload(entry);
    flat.text = payload.codec->generation->dictionary->Expand(payload.frame);
    flat.form = payload.codec->form;
    return true;
  }
  if (const Object* object = entry.object()) {
    flat.form = object->flat_form();
    flat.form->flatten(*object, flat.text);
    return true;
  }
  IntScratch scratch;
  flat.text = entry.AsString(scratch);
  return true;
}

size_t CompressedValues::Encode(const Flat& flat, std::string& payload, uint64_t tried) {
  size_t frame_bytes = EncodeWith(generations_.back(), flat, payload);
  std::string other;
  for (auto older = std::next(generations_.rbegin()); older != generations_.rend() && older->number > tried; ++older) {
    const size_t bytes = EncodeWith(*older, flat, other);
    if (bytes >= frame_bytes) continue;
    frame_bytes = bytes;
    payload.swap(other);
  }
  return frame_bytes;
}

void CompressedValues::BeginPayload(Generation* generation, bool is_on_disk, const Flat& flat, std::string& payload) {
  Codecs& codecs = generation != nullptr ? generation->codecs : uncompressed_codecs_;
  const Codec* codec =
      &codecs.try_emplace({flat.form, is_on_disk}, Codec{this, generation, flat.form, is_on_disk}).first->second;
  uint8_t head[sizeof(void*) + 20];
  memcpy(head, &codec, sizeof(void*));
  uint8_t* end = WriteVarint(head + sizeof(void*), flat.original_bytes);
  if (StoresElementExpiry(flat.form)) end = WriteVarint(end, static_cast<uint64_t>(flat.element_expiry_ms) + 1);
  payload.assign(head, end);
}

size_t CompressedValues::EncodeWith(Generation& generation, const Flat& flat, std::string& payload) {
  BeginPayload(&generation, /*is_on_disk=*/false, flat, payload);
  const size_t head_bytes = payload.size();
  generation.dictionary->AppendFrame(flat.text, payload);
  return payload.size() - head_bytes;
}

void CompressedValues::EncodeForDisk(EntryRef entry, bool compresses, DiskForm& form) {
  if (entry.is_compressed()) {
    const Payload old(entry);
    form.bytes = old.frame;
    return BeginPayload(old.codec->generation, /*is_on_disk=*/true,
                        {{}, old.codec->form, old.original_bytes, old.element_expiry_ms}, form.payload);
  }
  const bool is_flat = Flatten(entry, form.flat);
  STORE_CHECK(is_flat);
  form.bytes = form.flat.text;
  Generation* generation = nullptr;
  if (compresses && !entry.is_incompressible() && form.bytes.size() <= kCompressedValueBytesMax) {
    form.frame.clear();
    generations_.back().dictionary->AppendFrame(form.bytes, form.frame);
    if (IsWorthCompressing(form.frame.size(), form.bytes.size())) {
      generation = &generations_.back();
      form.bytes = form.frame;
    }
  }
  BeginPayload(generation, /*is_on_disk=*/true, form.flat, form.payload);
}

[[gnu::noinline]] void CompressedValues::Count(EntryRef entry, int change) {
  const Payload payload(entry);
  CompressedValues& owner = *payload.codec->owner;
  const auto sign = static_cast<uint64_t>(change);
  if (payload.codec->generation != nullptr) payload.codec->generation->values += sign;
  if (payload.codec->is_on_disk) {
    owner.on_disk_.values += sign;
    owner.on_disk_.original_bytes += sign * payload.original_bytes;
    if (ValueDisk* disk = owner.disk_) ForEachRecord(payload.frame, [&](RecordId id) { disk->CountEntry(id, change); });
    return;
  }
  owner.values_ += sign;
  owner.original_bytes_ += sign * payload.original_bytes;
  owner.stored_bytes_ += sign * payload.bytes.size();
}

CompressedValues::Expansion* CompressedValues::TryExpansionOf(EntryRef entry, std::string_view& error) {
  const Payload payload(entry);
  const Codec& codec = *payload.codec;
  CompressedValues& owner = *codec.owner;
  // The block may hold another value by now.
  const auto known = owner.by_block_.find(entry.block());
  if (known != owner.by_block_.end() && known->second->payload == payload.bytes) return known->second;
  std::string text;
  if (codec.is_on_disk) {
    const DiskValue value = AwaitValue(entry);
    error = value.error();
    if (!error.empty()) return nullptr;
    text = value.Bytes();
  }
  if (codec.generation != nullptr) text = codec.generation->dictionary->Expand(codec.is_on_disk ? text : payload.frame);
  ++(codec.is_on_disk ? owner.on_disk_.expansions : owner.expansion_count_);
  Expansion& expansion =
      owner.expansions_.emplace_back(Expansion{entry.block(), std::string(payload.bytes), std::move(text)});
  if (codec.form != nullptr) expansion.owned = codec.form->restore(std::exchange(expansion.text, {}));
  expansion.object = expansion.owned.get();
  owner.by_block_[entry.block()] = &expansion;
  return &expansion;
}

[[gnu::noinline]] CompressedValues::Expansion& CompressedValues::ExpansionOf(EntryRef entry) {
  std::string_view error_of_tiering_dir;
  Expansion* expansion = TryExpansionOf(entry, error_of_tiering_dir);
  STORE_CHECK(error_of_tiering_dir.empty());
  return *expansion;
}

std::string_view ReadFromDisk(EntryRef entry) {
  std::string_view error;
  if (entry && entry.is_on_disk()) CompressedValues::TryExpansionOf(entry, error);
  return error;
}

void CompressedValues::KeepExpansions(size_t count) {
  for (; expansions_.size() > count; expansions_.pop_back()) by_block_.erase(expansions_.back().block);
}

void CompressedValues::DropExpansions() {
  KeepExpansions(0);
  for (; !retired_.empty(); retired_.pop_back()) {
    FreeOwnedValue(context_, retired_.back().block());
    context_.arena.Free(retired_.back().block());
  }
}

// ---- the keyspace's side

CompressedValues& Keyspace::AddFormListener(FormListener& listener) {
  form_listeners_.push_back(&listener);
  if (compressed_values_ == nullptr) compressed_values_ = std::make_unique<CompressedValues>(internals_->context);
  return *compressed_values_;
}

void Keyspace::RemoveFormListener(FormListener& listener) {
  std::erase(form_listeners_, &listener);
  if (form_listeners_.empty() && compressed_values_->values() + compressed_values_->on_disk().values == 0)
    compressed_values_.reset();
}

[[gnu::noinline]] void Keyspace::ReportCommandEnd() {
  for (FormListener* listener : form_listeners_) listener->OnCommandEnd();
}

uint64_t Keyspace::bytes_on_disk() const {
  return compressed_values_ != nullptr ? compressed_values_->on_disk().original_bytes : 0;
}

// The value stays the same, so it notifies no snapshot or observer. The caller frees the old entry.
EntryRef Database::ChangeForm(const KeyRef& key, EntryRef entry, EntryValue value) {
  StoreContext& context = this->context();
  const EntryKey entry_key = EntryKey::Of(entry.block());
  const int64_t expiry_ms = entry.expiry_ms();
  value.modified = EntryValue::Of(entry.block()).modified && !entry.is_incompressible();
  if (EntryBytes(entry_key, expiry_ms, value) > kEntryBytesMax) {
    HeapString* heap = NewHeapString(context, value.bytes.size(), value.bytes.size());
    if (heap == nullptr) return {};
    value.bytes.copy(heap->data(), heap->size);
    value.encoding = Encoding::kHeap;
    value.pointer = heap;
  }
  uint8_t* block = context.arena.Allocate(RegionOf(key.hash()), EntryBytes(entry_key, expiry_ms, value));
  if (block == nullptr) {
    if (value.encoding == Encoding::kHeap) FreeHeapString(context, static_cast<HeapString*>(value.pointer));
    return {};
  }
  WriteEntry(block, entry_key, expiry_ms, entry.access_bits(), value);
  const EntryRef changed(block);
  TableOf(key).Replace(context, key.hash(), entry, changed, kNoExpiry, kNoExpiry);
  RenewStamp();
  if (keyspace_.options_.slot_memory) tables_->slot_bytes[key.slot()] += changed.MemoryBytes() - entry.MemoryBytes();
  if (entry.is_compressed()) CompressedValues::Count(entry, -1);
  if (changed.is_compressed()) CompressedValues::Count(changed, 1);
  return changed;
}

void Database::Compress(const KeyRef& key, EntryRef entry, std::string_view payload) {
  if (!ChangeForm(key, entry, {.compressed = true, .bytes = payload})) return;
  FreeOwnedValue(context(), entry.block());
  context().arena.Free(entry.block());
}

[[gnu::noinline]] EntryRef Database::Expand(const KeyRef& key, EntryRef entry) {
  CompressedValues::Expansion& expansion = CompressedValues::ExpansionOf(entry);
  const Encoding encoding = expansion.object != nullptr ? Encoding::kObject : Encoding::kRaw;
  const EntryRef expanded =
      ChangeForm(key, entry, {.encoding = encoding, .bytes = expansion.text, .pointer = expansion.object});
  if (!expanded) return {};
  if (const Object* object = expansion.owned.release()) context().heap_bytes += object->MemoryBytes();
  keyspace_.compressed_values_->Retire(entry);
  return expanded;
}

void Database::SetIncompressible(EntryRef entry, bool is_incompressible) {
  auto& kind = const_cast<uint8_t&>(entry.block()[0]);
  if (entry.is_incompressible() != is_incompressible) kind ^= EntryRef::kModifiedBit;
}

}  // namespace tessera::store
