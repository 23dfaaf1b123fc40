// Building, freeing and taking apart the blocks that entry.h describes. For the store's own files only.
#pragma once

#include <cstdint>
#include <cstring>
#include <string_view>

#include "server/base/varint.h"
#include "server/store/context.h"
#include "server/store/entry.h"

namespace tessera::store {

// Entries above this keep their value on the heap.
inline constexpr size_t kEntryBytesMax = 1024;
// Longer keys live on the heap as well.
inline constexpr size_t kKeyBytesInlineMax = 512;
inline constexpr size_t kAccessOffset = 1;
inline constexpr size_t kKeyLengthOffset = 4;
inline constexpr size_t kExpiryBytes = 6;
inline constexpr size_t kLateExpiryBytes = 8;

inline size_t ExpiryBytes(int64_t expiry_ms) {
  return expiry_ms == kNoExpiry ? 0 : expiry_ms >> (8 * kExpiryBytes) == 0 ? kExpiryBytes : kLateExpiryBytes;
}

// The same, read from the first byte of a block.
inline size_t ExpiryBytesOf(uint8_t kind) {
  if ((kind & EntryRef::kExpiryBit) == 0) return 0;
  return __builtin_expect((kind & EntryRef::kLateExpiryBit) != 0, 0) ? kLateExpiryBytes : kExpiryBytes;
}

// Where the parts of a block are.
struct EntryParts {
  const uint8_t* expiry;  // only meaningful with the expiry bit
  const uint8_t* key;
  size_t key_size;
  const uint8_t* value;
};

[[gnu::always_inline]] inline EntryParts PartsOf(const uint8_t* block) {
  EntryParts parts;
  parts.expiry = block + kKeyLengthOffset;
  parts.key_size = ReadVarint(parts.expiry);
  parts.key = parts.expiry + ExpiryBytesOf(block[0]);
  parts.value = parts.key + parts.key_size;
  if (__builtin_expect((block[0] & EntryRef::kLongKeyBit) != 0, 0)) {
    const HeapString* key;
    memcpy(&key, parts.key, sizeof(key));
    parts.key = reinterpret_cast<const uint8_t*>(key->data());
    parts.key_size = key->size;
  }
  return parts;
}

inline std::string_view KeyOf(const uint8_t* block) {
  const EntryParts parts = PartsOf(block);
  return {reinterpret_cast<const char*>(parts.key), parts.key_size};
}

inline bool KeyEquals(const uint8_t* block, std::string_view key) {
  constexpr size_t kWord = 8;
  const EntryParts parts = PartsOf(block);
  const size_t size = key.size();
  if (parts.key_size != size) return false;
  // The library's memcmp costs a call, and waits for a cache line behind the end of a short key.
  if (size > 4 * kWord) return memcmp(parts.key, key.data(), size) == 0;
  if (size < kWord) {
    const auto same_byte = [&](size_t at) { return memcmp(parts.key + at, key.data() + at, 1) == 0; };
    const auto same_four = [&](size_t at) { return memcmp(parts.key + at, key.data() + at, 4) == 0; };
    if (size >= 4) return same_four(size - 4) && same_four(0);
    return size == 0 || (same_byte(size - 1) && same_byte(size / 2) && same_byte(0));
  }
  const auto same = [&](size_t at) { return memcmp(parts.key + at, key.data() + at, kWord) == 0; };
  return same(size - kWord) && same(0) && (size <= 2 * kWord || (same(kWord) && same(size - 2 * kWord)));
}

inline void StoreAccessBits(uint8_t* block, uint32_t bits) {
  block[kAccessOffset] = static_cast<uint8_t>(bits);
  block[kAccessOffset + 1] = static_cast<uint8_t>(bits >> 8);
  block[kAccessOffset + 2] = static_cast<uint8_t>(bits >> 16);
}

// A value on its way into a block.
struct EntryValue {
  Encoding encoding = Encoding::kRaw;
  bool modified = false;    // shown as "raw" whatever its length
  bool compressed = false;  // kRaw, kHeap: the string is a payload of compressed_values.h
  std::string_view bytes;   // kRaw
  size_t zeros = 0;         // kRaw: appended after `bytes`
  bool room_ahead = false;  // kRaw: on the heap with room to grow
  int64_t integer = 0;      // kInt*
  void* pointer = nullptr;  // kHeap, kObject

  static EntryValue Integer(int64_t value);
  // The value of a block, pointers borrowed.
  static EntryValue Of(const uint8_t* block);
  size_t EncodedBytes() const;
};

// A key on its way into a block; `heap` is set for keys longer than kKeyBytesInlineMax and owned by the block.
struct EntryKey {
  std::string_view text;
  HeapString* heap = nullptr;
  size_t EncodedBytes() const { return heap != nullptr ? sizeof(heap) : text.size(); }
  // The key of a block, the pointer borrowed.
  static EntryKey Of(const uint8_t* block);
};

// Everything before the value, for a key of `key_bytes` encoded bytes.
inline size_t EntryHeadBytes(size_t key_bytes, int64_t expiry_ms) {
  return kKeyLengthOffset + VarintBytes(key_bytes) + ExpiryBytes(expiry_ms) + key_bytes;
}
size_t EntryBytes(const EntryKey& key, int64_t expiry_ms, const EntryValue& value);

// Writes a block of EntryBytes at `out`, which must not overlap any of the inputs.
void WriteEntry(uint8_t* out, const EntryKey& key, int64_t expiry_ms, uint32_t access_bits, const EntryValue& value);

// Whether the string `value` takes the very bytes that the block's value does, and none on the heap.
bool IsOfSameShape(const uint8_t* block, const EntryValue& value);
// Puts such a value there. It may be part of the block.
void OverwriteValue(uint8_t* block, const EntryValue& value);

// Heap strings, counted in `context.heap_bytes`. Null when the heap refuses. Growing one that others hold leaves it to
// them and returns a copy.
HeapString* NewHeapString(StoreContext& context, size_t size, size_t capacity);
HeapString* GrowHeapString(StoreContext& context, HeapString* string, size_t capacity);
// Grows it for all of its holders. The caller gives them the new address.
HeapString* ReallocateHeapString(StoreContext& context, HeapString* string, size_t capacity);
// One holder more, who calls FreeHeapString too; false when there are too many.
bool HoldHeapString(HeapString* string);
void FreeHeapString(StoreContext& context, HeapString* string);
// In place of FreeHeapString, for a holder that is counted in `readers`.
void EndReadingHeapString(StoreContext& context, HeapString* string);

// Destroys a value that is not counted (any more), on another thread if it is large.
void FreeObject(const StoreContext& context, std::unique_ptr<Object> object);

// Frees what the value of a block owns on the heap, if anything; the block must not be used for its value afterwards.
void FreeOwnedValue(StoreContext& context, const uint8_t* block);
// Frees a block with everything it owns.
void FreeEntry(StoreContext& context, EntryRef entry);
// The same, except for the value, which belongs to another entry now.
void FreeEntryOnly(StoreContext& context, EntryRef entry);

}  // namespace tessera::store
