#include "server/store/entry.h"

#include <algorithm>
#include <charconv>
#include <memory>
#include <utility>

#include "protocol/number.h"
#include "server/store/check.h"
#include "server/store/compressed_values.h"
#include "server/store/entry_block.h"
#include "server/store/reclaimer.h"
#include "server/store/value_block.h"

namespace tessera::store {
namespace {

// The share of a bucket that one entry uses, at the usual fill.
constexpr size_t kTableShareBytes = 7;

size_t IntegerBytes(Encoding encoding) {
  return size_t{1} << (static_cast<int>(encoding) - static_cast<int>(Encoding::kInt8));
}

bool IsInteger(Encoding encoding) { return encoding >= Encoding::kInt8 && encoding <= Encoding::kInt64; }

int64_t ReadInteger(const uint8_t* p, Encoding encoding) {
  switch (encoding) {
    case Encoding::kInt8:
      return static_cast<int8_t>(*p);
    case Encoding::kInt16: {
      int16_t value;
      memcpy(&value, p, sizeof(value));
      return value;
    }
    case Encoding::kInt32: {
      int32_t value;
      memcpy(&value, p, sizeof(value));
      return value;
    }
    default: {
      int64_t value;
      memcpy(&value, p, sizeof(value));
      return value;
    }
  }
}

void* ReadPointer(const uint8_t* p) {
  void* pointer;
  memcpy(&pointer, p, sizeof(pointer));
  return pointer;
}

std::string_view ReadBytes(const uint8_t* p) {
  const size_t size = ReadVarint(p);
  return {reinterpret_cast<const char*>(p), size};
}

}  // namespace

std::string_view TypeName(Type type) {
  switch (type) {
    case Type::kString:
      return "string";
    case Type::kList:
      return "list";
    case Type::kSet:
      return "set";
    case Type::kZset:
      return "zset";
    case Type::kHash:
      return "hash";
    case Type::kStream:
      return "stream";
    case Type::kArray:
      return "array";
    case Type::kModule:
      break;
  }
  return "none";
}

std::optional<int64_t> ParseCanonicalInteger(std::string_view text) {
  if (text.empty() || text[0] > '9') return std::nullopt;
  return protocol::ParseInt64(text);
}

std::string_view RenderInteger(int64_t value, IntScratch& scratch) {
  const auto result = std::to_chars(scratch.text, scratch.text + sizeof(scratch.text), value);
  return {scratch.text, static_cast<size_t>(result.ptr - scratch.text)};
}

// Not inlined, so that its callers need no stack frame for other entries.
[[gnu::noinline, gnu::cold]] static const FlatForm* FormOfCompressed(EntryRef entry) {
  return CompressedValues::Payload(entry).codec->form;
}

const FlatForm* EntryRef::compressed_form() const { return is_compressed() ? FormOfCompressed(*this) : nullptr; }

bool EntryRef::is_on_disk() const { return is_compressed() && CompressedValues::Payload(*this).codec->is_on_disk; }

[[gnu::flatten]] Type EntryRef::type() const {
  if (encoding() == Encoding::kObject) return object()->type();
  const FlatForm* form = compressed_form();
  return form != nullptr ? form->type : Type::kString;
}

std::string_view EntryRef::type_name() const {
  if (const FlatForm* form = compressed_form()) return form->type_name;
  return object() != nullptr ? object()->type_name() : TypeName(Type::kString);
}

bool EntryRef::is_incompressible() const {
  return (block_[0] & kModifiedBit) != 0 && (encoding() == Encoding::kObject || string_length() > kEmbstrLengthMax);
}

std::string_view EntryRef::encoding_name() const {
  const Encoding kind = encoding();
  if (object() != nullptr) return object()->encoding();
  if (IsInteger(kind)) return "int";
  if (kind == Encoding::kHeap || (block_[0] & kModifiedBit) != 0) return "raw";
  return string_length() <= kEmbstrLengthMax ? "embstr" : "raw";
}

std::string_view EntryRef::key() const { return KeyOf(block_); }

int64_t EntryRef::expiry_ms() const {
  if (!has_expiry()) return kNoExpiry;
  const uint8_t* p = PartsOf(block_).expiry;
  int64_t expiry = 0;
  for (size_t i = 0; i < ExpiryBytesOf(block_[0]); ++i) expiry |= int64_t{p[i]} << (8 * i);
  return expiry;
}

std::string_view EntryRef::AsString(IntScratch& scratch) const {
  if (is_compressed()) [[unlikely]]
    return CompressedValues::ExpansionOf(*this).text;
  const uint8_t* value = PartsOf(block_).value;
  switch (encoding()) {
    case Encoding::kRaw:
      return ReadBytes(value);
    case Encoding::kHeap: {
      const auto* string = static_cast<const HeapString*>(ReadPointer(value));
      return {string->data(), string->size};
    }
    case Encoding::kObject:
      STORE_CHECK(false);
      return {};
    default:
      return RenderInteger(ReadInteger(value, encoding()), scratch);
  }
}

std::optional<int64_t> EntryRef::AsInteger() const {
  const Encoding kind = encoding();
  if (IsInteger(kind)) return ReadInteger(PartsOf(block_).value, kind);
  if (is_compressed()) return ParseCanonicalInteger(CompressedValues::ExpansionOf(*this).text);
  if (kind != Encoding::kRaw) return std::nullopt;  // heap strings are longer than any number
  return ParseCanonicalInteger(ReadBytes(PartsOf(block_).value));
}

size_t EntryRef::string_length() const {
  if (is_compressed()) [[unlikely]]
    return CompressedValues::Payload(*this).original_bytes;
  const uint8_t* value = PartsOf(block_).value;
  if (encoding() == Encoding::kRaw) return ReadBytes(value).size();
  IntScratch scratch;
  return AsString(scratch).size();
}

// A function of its own, so that EntryRef::object stays small enough to be inlined.
[[gnu::noinline, gnu::cold]] static Object* ExpandedObjectOf(EntryRef entry) {
  return entry.compressed_form() != nullptr ? CompressedValues::ExpansionOf(entry).object : nullptr;
}

Object* EntryRef::object() const {
  if (encoding() == Encoding::kObject) return static_cast<Object*>(ReadPointer(PartsOf(block_).value));
  return is_compressed() ? ExpandedObjectOf(*this) : nullptr;
}

size_t EntryRef::MemoryBytes() const {
  const EntryKey key = EntryKey::Of(block_);
  const EntryValue value = EntryValue::Of(block_);
  size_t bytes = Arena::RoundUp(EntryBytes(key, expiry_ms(), value)) + kTableShareBytes;
  if (key.heap != nullptr) bytes += ValueBlockBytes(key.heap);
  if (value.encoding == Encoding::kHeap) bytes += ValueBlockBytes(value.pointer);
  if (value.encoding == Encoding::kObject) bytes += static_cast<const Object*>(value.pointer)->MemoryBytes();
  return bytes;
}

size_t EntryRef::TotalBytes() const {
  return MemoryBytes() + (is_on_disk() ? CompressedValues::OriginalBytesOf(*this) : 0);
}

EntryValue EntryValue::Integer(int64_t value) {
  Encoding encoding = Encoding::kInt64;
  if (value == static_cast<int8_t>(value)) {
    encoding = Encoding::kInt8;
  } else if (value == static_cast<int16_t>(value)) {
    encoding = Encoding::kInt16;
  } else if (value == static_cast<int32_t>(value)) {
    encoding = Encoding::kInt32;
  }
  return {.encoding = encoding, .integer = value};
}

EntryValue EntryValue::Of(const uint8_t* block) {
  const EntryParts parts = PartsOf(block);
  EntryValue value{.encoding = EntryRef(block).encoding(),
                   .modified = (block[0] & EntryRef::kModifiedBit) != 0,
                   .compressed = EntryRef(block).is_compressed()};
  switch (value.encoding) {
    case Encoding::kRaw:
      value.bytes = ReadBytes(parts.value);
      break;
    case Encoding::kHeap:
    case Encoding::kObject:
      value.pointer = ReadPointer(parts.value);
      break;
    default:
      value.integer = ReadInteger(parts.value, value.encoding);
  }
  return value;
}

size_t EntryValue::EncodedBytes() const {
  switch (encoding) {
    case Encoding::kRaw:
      return VarintBytes(bytes.size() + zeros) + bytes.size() + zeros;
    case Encoding::kHeap:
    case Encoding::kObject:
      return sizeof(void*);
    default:
      return IntegerBytes(encoding);
  }
}

EntryKey EntryKey::Of(const uint8_t* block) {
  const EntryParts parts = PartsOf(block);
  EntryKey key{.text = {reinterpret_cast<const char*>(parts.key), parts.key_size}};
  if ((block[0] & EntryRef::kLongKeyBit) != 0) {
    // The text is the HeapString's own; step back to its head.
    key.heap = reinterpret_cast<HeapString*>(const_cast<uint8_t*>(parts.key)) - 1;
  }
  return key;
}

size_t EntryBytes(const EntryKey& key, int64_t expiry_ms, const EntryValue& value) {
  return EntryHeadBytes(key.EncodedBytes(), expiry_ms) + value.EncodedBytes();
}

void WriteEntry(uint8_t* out, const EntryKey& key, int64_t expiry_ms, uint32_t access_bits, const EntryValue& value) {
  const size_t expiry_bytes = ExpiryBytes(expiry_ms);
  out[0] = static_cast<uint8_t>(value.encoding) | (expiry_bytes > 0 ? EntryRef::kExpiryBit : 0) |
           (expiry_bytes == kLateExpiryBytes ? EntryRef::kLateExpiryBit : 0) |
           (value.modified ? EntryRef::kModifiedBit : 0) | (key.heap != nullptr ? EntryRef::kLongKeyBit : 0) |
           (value.compressed ? EntryRef::kCompressedBit : 0);
  StoreAccessBits(out, access_bits);
  const size_t key_bytes = key.EncodedBytes();
  uint8_t* p = WriteVarint(out + kKeyLengthOffset, key_bytes);
  for (size_t i = 0; i < expiry_bytes; ++i) *p++ = static_cast<uint8_t>(expiry_ms >> (8 * i));
  if (key.heap != nullptr) {
    memcpy(p, &key.heap, sizeof(key.heap));
  } else if (key_bytes > 0) {
    memcpy(p, key.text.data(), key_bytes);
  }
  p += key_bytes;
  switch (value.encoding) {
    case Encoding::kRaw:
      p = WriteVarint(p, value.bytes.size() + value.zeros);
      if (!value.bytes.empty()) memcpy(p, value.bytes.data(), value.bytes.size());
      memset(p + value.bytes.size(), 0, value.zeros);
      break;
    case Encoding::kHeap:
    case Encoding::kObject:
      memcpy(p, &value.pointer, sizeof(value.pointer));
      break;
    default:
      memcpy(p, &value.integer, IntegerBytes(value.encoding));  // little endian
  }
}

bool IsOfSameShape(const uint8_t* block, const EntryValue& value) {
  if (EntryRef(block).encoding() != value.encoding || EntryRef(block).is_compressed()) return false;
  return IsInteger(value.encoding) || (value.encoding == Encoding::kRaw && value.zeros == 0 &&
                                       ReadBytes(PartsOf(block).value).size() == value.bytes.size());
}

void OverwriteValue(uint8_t* block, const EntryValue& value) {
  block[0] = (block[0] & ~EntryRef::kModifiedBit) | (value.modified ? EntryRef::kModifiedBit : 0);
  auto* place = const_cast<uint8_t*>(PartsOf(block).value);
  if (IsInteger(value.encoding)) {
    memcpy(place, &value.integer, IntegerBytes(value.encoding));  // little endian
  } else if (!value.bytes.empty()) {
    memmove(place + VarintBytes(value.bytes.size()), value.bytes.data(), value.bytes.size());
  }
}

HeapString* NewHeapString(StoreContext& context, size_t size, size_t capacity) {
  auto* string = static_cast<HeapString*>(AllocateValueBlock(sizeof(HeapString) + capacity));
  if (string == nullptr) return nullptr;
  string->size = size;
  string->capacity = capacity;
  string->other_holders = 0;
  string->readers = 0;
  context.heap_bytes += ValueBlockBytes(string);
  return string;
}

HeapString* GrowHeapString(StoreContext& context, HeapString* string, size_t capacity) {
  if (string->other_holders == 0) return ReallocateHeapString(context, string, capacity);
  HeapString* copy = NewHeapString(context, string->size, capacity);
  if (copy == nullptr) return nullptr;
  memcpy(copy->data(), string->data(), string->size);
  FreeHeapString(context, string);
  return copy;
}

HeapString* ReallocateHeapString(StoreContext& context, HeapString* string, size_t capacity) {
  const size_t old_bytes = ValueBlockBytes(string);
  auto* grown = static_cast<HeapString*>(ResizeValueBlock(string, sizeof(HeapString) + capacity));
  if (grown == nullptr) return nullptr;
  grown->capacity = capacity;
  context.heap_bytes += ValueBlockBytes(grown) - old_bytes;
  return grown;
}

bool HoldHeapString(HeapString* string) {
  constexpr size_t kHoldersMax = (1 << 16) - 1;
  if (string->other_holders == kHoldersMax) return false;
  ++string->other_holders;
  return true;
}

void FreeHeapString(StoreContext& context, HeapString* string) {
  if (string->other_holders > 0) {
    --string->other_holders;
    if (!string->has_only_readers()) return;
    context.heap_bytes -= ValueBlockBytes(string);
    context.retained_bytes += ValueBlockBytes(string);
    return;
  }
  const size_t bytes = ValueBlockBytes(string);
  context.heap_bytes -= bytes;
  static_assert(kReclaimBytesMin > 2 * ValueHeap::kHeaderBytes + ValueHeap::kBlockBytesMax, "FreeHeap calls free");
  if (context.reclaimer != nullptr && bytes > kReclaimBytesMin) {
    context.reclaimer->FreeHeap(string);
  } else {
    FreeValueBlock(string);
  }
}

void EndReadingHeapString(StoreContext& context, HeapString* string) {
  STORE_CHECK(string->readers > 0);
  --string->readers;
  if (string->other_holders > 0) {
    --string->other_holders;
    return;
  }
  context.retained_bytes -= ValueBlockBytes(string);
  context.heap_bytes += ValueBlockBytes(string);
  FreeHeapString(context, string);
}

void FreeObject(const StoreContext& context, std::unique_ptr<Object> object) {
  if (context.reclaimer == nullptr) return;
  if (object->FreeEffort() > kReclaimEffortMin || object->MemoryBytes() > kReclaimBytesMin)
    context.reclaimer->Free(std::move(object));
}

void FreeOwnedValue(StoreContext& context, const uint8_t* block) {
  const Encoding encoding = EntryRef(block).encoding();
  if (encoding < Encoding::kHeap) return;
  void* pointer = ReadPointer(PartsOf(block).value);
  if (encoding == Encoding::kHeap) {
    auto* string = static_cast<HeapString*>(pointer);
    if (!context.borrowed.contains(string)) FreeHeapString(context, string);
    return;
  }
  std::unique_ptr<Object> object(static_cast<Object*>(pointer));
  context.heap_bytes -= object->MemoryBytes();
  FreeObject(context, std::move(object));
}

void FreeEntryOnly(StoreContext& context, EntryRef entry) {
  HeapString* long_key = EntryKey::Of(entry.block()).heap;
  if (long_key != nullptr) FreeHeapString(context, long_key);
  context.arena.Free(entry.block());
}

void FreeEntry(StoreContext& context, EntryRef entry) {
  if (entry.is_compressed()) [[unlikely]]
    CompressedValues::Count(entry, -1);
  FreeOwnedValue(context, entry.block());
  FreeEntryOnly(context, entry);
}

}  // namespace tessera::store
