// Lets the thread that frees large values free other things, such as an index or the rows of a query.
#pragma once

#include <memory>
#include <utility>

#include "server/store/keyspace.h"

namespace tessera::store {

template <typename T>
class Garbage final : public Object {
 public:
  Garbage(T value, size_t elements, size_t bytes) : value_(std::move(value)), elements_(elements), bytes_(bytes) {}
  Type type() const override { return Type::kModule; }
  std::string_view encoding() const override { return "raw"; }
  uint64_t size() const override { return elements_; }
  size_t MemoryBytes() const override { return bytes_; }
  std::unique_ptr<Object> Clone() const override { return nullptr; }
  size_t FreeEffort() const override { return elements_; }

 private:
  T value_;
  size_t elements_, bytes_;
};

// Takes `value` if it has many elements. No key is evicted for its `bytes` meanwhile.
template <typename T>
void FreeInBackground(Keyspace& keyspace, T& value, size_t elements, size_t bytes) {
  constexpr size_t kManyElements = 4096;
  if (elements < kManyElements) return;
  // The allocator rounds sizes up by at most a quarter. That part must not count as data either.
  const size_t heap_bytes = bytes + bytes / 4;
  keyspace.Discard(std::make_unique<Garbage<T>>(std::move(value), elements, heap_bytes));
}

}  // namespace tessera::store
