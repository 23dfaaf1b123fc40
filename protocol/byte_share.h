// One object's part of a total that many objects add up, such as the memory of all clients' buffers. The total is
// known without visiting them. Not thread-safe.
#pragma once

#include <cstddef>
#include <memory>
#include <utility>

namespace tessera::protocol {

class ByteShare {
 public:
  using Total = std::shared_ptr<size_t>;

  ByteShare() = default;
  ByteShare(const ByteShare&) = delete;
  ByteShare& operator=(const ByteShare&) = delete;
  ~ByteShare() { Set(0); }

  // While it lives, another thread may change the share. The change is added to `sum`, and not to the total.
  class Deferral {
   public:
    Deferral(ByteShare& share, size_t& sum) : share_(share), sum_(sum), total_(std::move(share.total_)) {
      sum_ -= share_.bytes_;
    }
    Deferral(const Deferral&) = delete;
    ~Deferral() {
      sum_ += share_.bytes_;
      share_.total_ = std::move(total_);
    }

   private:
    ByteShare& share_;
    size_t& sum_;
    Total total_;
  };

  // Moves the share to another total. Null stands for none.
  void CountIn(Total total) {
    const size_t bytes = bytes_;
    Set(0);
    total_ = std::move(total);
    Set(bytes);
  }
  void Set(size_t bytes) {
    if (total_ != nullptr) *total_ += bytes - bytes_;
    bytes_ = bytes;
  }
  void Add(size_t bytes) { Set(bytes_ + bytes); }
  void Subtract(size_t bytes) { Set(bytes_ - bytes); }
  size_t bytes() const { return bytes_; }

 private:
  Total total_;
  size_t bytes_ = 0;
};

}  // namespace tessera::protocol
