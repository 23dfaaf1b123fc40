// A pointer to a value that copies share until one of them changes it. A copy may be read and destroyed on another
// thread. std::shared_ptr would not do, because its use_count() does not synchronise with that thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <utility>

namespace tessera {

template <typename T>
class CopyOnWrite {
 public:
  CopyOnWrite() = default;  // has no value
  explicit CopyOnWrite(T value) : box_(new Box{{1}, std::move(value)}) {}
  CopyOnWrite(const CopyOnWrite& other) : box_(other.box_) {
    if (box_ != nullptr) box_->holders.fetch_add(1, std::memory_order_relaxed);
  }
  CopyOnWrite(CopyOnWrite&& other) noexcept : box_(std::exchange(other.box_, nullptr)) {}
  CopyOnWrite& operator=(CopyOnWrite other) noexcept {
    std::swap(box_, other.box_);
    return *this;
  }
  ~CopyOnWrite() {
    if (box_ != nullptr && box_->holders.fetch_sub(1, std::memory_order_acq_rel) == 1) delete box_;
  }

  explicit operator bool() const { return box_ != nullptr; }
  const T& operator*() const { return box_->value; }
  const T* operator->() const { return &box_->value; }

  // Copies the value first if it is shared, and creates it if there is none.
  T& Edit() {
    if (box_ == nullptr) box_ = new Box{{1}, T()};
    if (box_->holders.load(std::memory_order_acquire) > 1) *this = CopyOnWrite(box_->value);
    return box_->value;
  }

 private:
  struct Box {
    std::atomic<uint32_t> holders;
    T value;
  };
  Box* box_ = nullptr;
};

}  // namespace tessera
