// The reference count of a copy-on-write block. It starts at one, also in a copy of the block.
//
// Holders may be on different threads. A holder may change the block only if it is not shared. shared() synchronises
// with Remove(), so another thread's reads have ended by then. std::shared_ptr's use_count() does not promise that.
#pragma once

#include <atomic>
#include <cstdint>

namespace tessera {

class Holders {
 public:
  Holders() = default;
  Holders(const Holders& /*other*/) noexcept {}
  Holders& operator=(const Holders&) = delete;

  void Add() { count_.fetch_add(1, std::memory_order_relaxed); }
  // Returns true for the last holder.
  bool Remove() { return count_.fetch_sub(1, std::memory_order_acq_rel) == 1; }
  bool shared() const { return count_.load(std::memory_order_acquire) > 1; }

 private:
  std::atomic<uint32_t> count_ = 1;
};

}  // namespace tessera
