// A pointer to a value that copies share until one of them changes it. A copy may be read and destroyed on another
// thread.
#pragma once

#include <utility>

#include "server/base/holders.h"

namespace tessera {

template <typename T>
class CopyOnWrite {
 public:
  CopyOnWrite() = default;  // has no value
  explicit CopyOnWrite(T value) : box_(new Box{{}, std::move(value)}) {}
  CopyOnWrite(const CopyOnWrite& other) : box_(other.box_) {
    if (box_ != nullptr) box_->holders.Add();
  }
  CopyOnWrite(CopyOnWrite&& other) noexcept : box_(std::exchange(other.box_, nullptr)) {}
  CopyOnWrite& operator=(CopyOnWrite other) noexcept {
    std::swap(box_, other.box_);
    return *this;
  }
  ~CopyOnWrite() {
    if (box_ != nullptr && box_->holders.Remove()) delete box_;
  }

  explicit operator bool() const { return box_ != nullptr; }
  const T& operator*() const { return box_->value; }
  const T* operator->() const { return &box_->value; }

  // Copies the value first if it is shared, and creates it if there is none.
  T& Edit() {
    if (box_ == nullptr) box_ = new Box{{}, T()};
    if (box_->holders.shared()) *this = CopyOnWrite(box_->value);
    return box_->value;
  }

 private:
  struct Box {
    Holders holders;
    T value;
  };
  Box* box_ = nullptr;
};

}  // namespace tessera
