// The bytes that a client has sent and that are not executed yet. Unlike std::string, it grows without filling the new
// bytes with zeros, and it reuses the memory of the last large request, which is probably still in the CPU's cache.
#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <string_view>

namespace tessera {

// One allocation. The frontend keeps a spare one, which all clients share on the loop's thread.
struct InputBlock {
  std::unique_ptr<char[]> bytes;
  size_t capacity = 0;
};

class InputBuffer {
 public:
  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }
  size_t capacity() const { return block_.capacity; }
  std::string_view view() const { return {block_.bytes.get(), size_}; }

  // Makes the capacity at least `capacity`. Takes `spare` if that is large enough and not much larger.
  void Reserve(size_t capacity, InputBlock& spare);
  // The unused capacity. Commit adds the first `bytes` of it to the contents.
  std::span<char> Unused() { return {block_.bytes.get() + size_, block_.capacity - size_}; }
  void Commit(size_t bytes) { size_ += bytes; }
  // Removes the first `bytes`. If few are left in a large block, the block is freed or becomes `spare`.
  void Consume(size_t bytes, InputBlock& spare);

 private:
  InputBlock block_;
  size_t size_ = 0;
};

}  // namespace tessera
