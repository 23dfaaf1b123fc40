// A value that its copies share until one of them changes it. A copy may be read and destroyed on another thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <utility>

namespace tessera::store {

template <typename T>
class CopyOnWrite {
 public:
  explicit CopyOnWrite(T value = {}) : shared_(new Shared{std::move(value)}) {}
  CopyOnWrite(const CopyOnWrite& other) noexcept : shared_(other.shared_) {
    shared_->holders.fetch_add(1, std::memory_order_relaxed);
  }
  CopyOnWrite& operator=(CopyOnWrite other) noexcept {
    std::swap(shared_, other.shared_);
    return *this;
  }
  ~CopyOnWrite() {
    if (shared_->holders.fetch_sub(1, std::memory_order_acq_rel) == 1) delete shared_;
  }

  const T& operator*() const { return shared_->value; }
  const T* operator->() const { return &shared_->value; }
  T& Write() {
    if (shared_->holders.load(std::memory_order_acquire) > 1) *this = CopyOnWrite(shared_->value);
    return shared_->value;
  }

 private:
  struct Shared {
    T value;
    std::atomic<uint32_t> holders = 1;
  };
  Shared* shared_;
};

}  // namespace tessera::store
