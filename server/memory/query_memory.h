// query-memory-limit: the memory of the queries in progress and of their cursors. Owned by Parts; loop thread.
#pragma once

#include <cstddef>

#include "server/base/byte_budget.h"

namespace tessera {

namespace config {
struct Config;
}
class MemoryMeter;

class QueryMemory final : public ByteBudget::Pool {
 public:
  // `meter` may be built later.
  QueryMemory(const config::Config& config, MemoryMeter& meter) : config_(config), meter_(meter) {}

  size_t limit() const override;
  // An upper estimate of what the budgets hold, because the allocator rounds sizes up.
  size_t heap_bytes() const {
    const size_t bytes = held() + lent();
    return bytes + bytes / 4;
  }

 private:
  void OnLoanEnded(size_t bytes) override;

  const config::Config& config_;
  MemoryMeter& meter_;
};

}  // namespace tessera
