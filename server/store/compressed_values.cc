#include "server/store/compressed_values.h"

#include <cstring>
#include <utility>

#include "server/store/check.h"
#include "server/store/entry_block.h"
#include "server/store/keyspace_tables.h"

namespace tessera::store {
namespace {

bool StoresElementExpiry(const FlatForm* form) { return form != nullptr && form->type == Type::kHash; }

}  // namespace

[[gnu::noinline]] CompressedValues::Payload::Payload(EntryRef entry) {
  const EntryValue value = EntryValue::Of(entry.block());
  const auto* heap = static_cast<const HeapString*>(value.pointer);
  bytes = heap != nullptr ? std::string_view(heap->data(), heap->size) : value.bytes;
  const auto* begin = reinterpret_cast<const uint8_t*>(bytes.data());
  memcpy(&codec, begin, sizeof(void*));
  const uint8_t* next = ReadVarint(begin + sizeof(void*), &original_bytes);
  if (StoresElementExpiry(codec->form)) {
    size_t stored = 0;
    next = ReadVarint(next, &stored);
    element_expiry_ms = static_cast<int64_t>(stored - 1);
  }
  frame = bytes.substr(static_cast<size_t>(next - begin));
}

CompressedCopy::CompressedCopy(EntryRef entry) : form_(entry.compressed_form()) {
  const CompressedValues::Payload payload(entry);
  dictionary_ = payload.codec->generation->dictionary;
  frame_ = payload.frame;
}

void CompressedCopy::Assign(const Object& object) {
  std::string flat;
  form_ = object.flat_form();
  form_->flatten(object, flat);
  frame_.clear();
  dictionary_->AppendFrame(flat, frame_);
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

bool CompressedValues::Flatten(EntryRef entry, Flat& flat) {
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
    if (flat.form != nullptr) flat.form->flatten(*object, flat.text);
    return flat.form != nullptr;
  }
  IntScratch scratch;
  flat.text = entry.AsString(scratch);
  return entry.encoding() == Encoding::kRaw || entry.encoding() == Encoding::kHeap;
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

size_t CompressedValues::EncodeWith(Generation& generation, const Flat& flat, std::string& payload) {
  const Codec* codec = &generation.codecs.try_emplace(flat.form, Codec{this, &generation, flat.form}).first->second;
  uint8_t head[sizeof(void*) + 20];
  memcpy(head, &codec, sizeof(void*));
  uint8_t* end = WriteVarint(head + sizeof(void*), flat.original_bytes);
  if (StoresElementExpiry(flat.form)) end = WriteVarint(end, static_cast<uint64_t>(flat.element_expiry_ms) + 1);
  payload.assign(head, end);
  const size_t head_bytes = payload.size();
  generation.dictionary->AppendFrame(flat.text, payload);
  return payload.size() - head_bytes;
}

[[gnu::noinline]] void CompressedValues::Count(EntryRef entry, int change) {
  const Payload payload(entry);
  CompressedValues& owner = *payload.codec->owner;
  const auto sign = static_cast<uint64_t>(change);
  payload.codec->generation->values += sign;
  owner.values_ += sign;
  owner.original_bytes_ += sign * payload.original_bytes;
  owner.stored_bytes_ += sign * payload.bytes.size();
}

[[gnu::noinline]] CompressedValues::Expansion& CompressedValues::ExpansionOf(EntryRef entry) {
  const Payload payload(entry);
  CompressedValues& owner = *payload.codec->owner;
  Expansion*& known = owner.by_block_[entry.block()];
  // The block may hold another value by now.
  if (known != nullptr && known->payload == payload.bytes) return *known;
  ++owner.expansion_count_;
  known = &owner.expansions_.emplace_back(Expansion{entry.block(), std::string(payload.bytes),
                                                    payload.codec->generation->dictionary->Expand(payload.frame)});
  if (const FlatForm* form = payload.codec->form) known->owned = form->restore(std::exchange(known->text, {}));
  known->object = known->owned.get();
  return *known;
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

CompressedValues& Keyspace::StartCompression(CompressionListener& listener) {
  compression_ = &listener;
  compressed_values_ = std::make_unique<CompressedValues>(internals_->context);
  return *compressed_values_;
}

void Keyspace::EndCompression() {
  compression_ = nullptr;
  if (compressed_values_->values() == 0) compressed_values_.reset();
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
