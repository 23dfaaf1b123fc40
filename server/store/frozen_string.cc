#include "server/store/frozen_string.h"

#include <algorithm>
#include <cstring>

#include "server/store/background_free.h"
#include "server/store/entry_block.h"
#include "server/store/keyspace.h"
#include "server/store/keyspace_tables.h"

namespace tessera::store {

FrozenString::FrozenString(Keyspace& keyspace, const HeapString* held)
    : keyspace_(keyspace), size_(held->size), string_(held) {
  keyspace.internals_->frozen_strings.by_string_.emplace(held, this);
}

FrozenString::~FrozenString() {
  auto& all = keyspace_.internals_->frozen_strings.by_string_;
  all.erase(std::find_if(all.lower_bound(string_), all.end(), [this](const auto& one) { return one.second == this; }));
  keyspace_.Release(string_);
  FreeInBackground(keyspace_, old_pages_, old_pages_.size(), old_pages_.size() * kPageBytes);
}

void FrozenString::Read(size_t offset, std::span<char> out) const {
  const std::lock_guard lock(mutex_);
  while (!out.empty()) {
    const size_t in_page = offset % kPageBytes, length = std::min(out.size(), kPageBytes - in_page);
    const auto old = old_pages_.find(offset - in_page);
    memcpy(out.data(), old != old_pages_.end() ? old->second.data() + in_page : string_->data() + offset, length);
    offset += length;
    out = out.subspan(length);
  }
}

void FrozenString::SavePages(size_t offset, size_t length) {
  const std::lock_guard lock(mutex_);
  const char* bytes = string_->data();
  for (size_t page = offset - offset % kPageBytes; page < std::min(offset + length, size_); page += kPageBytes)
    old_pages_.try_emplace(page, bytes + page, bytes + std::min(page + kPageBytes, size_));
}

void FrozenStrings::AnnounceWrite(const HeapString* string, size_t offset, size_t length) {
  announced_ = string;
  for (auto [at, end] = by_string_.equal_range(string); at != end; ++at) at->second->SavePages(offset, length);
}

HeapString* FrozenStrings::Grow(StoreContext& context, HeapString* string, size_t capacity) {
  std::vector<FrozenString*> readers;
  std::vector<std::unique_lock<std::mutex>> locks;
  for (auto [at, end] = by_string_.equal_range(string); at != end; at = by_string_.erase(at)) {
    readers.push_back(at->second);
    locks.emplace_back(at->second->mutex_);
  }
  HeapString* grown = ReallocateHeapString(context, string, capacity);
  for (FrozenString* reader : readers) {
    if (grown != nullptr) reader->string_ = grown;
    by_string_.emplace(reader->string_, reader);
  }
  return grown;
}

}  // namespace tessera::store
