#include "server/base/byte_budget.h"

namespace tessera {

void ByteBudget::Detach() {
  detached_ = {pool_, PoolShare(), held_};
  granted_ = held_;  // so that Grant sees all growth
  pool_ = nullptr;
}

void ByteBudget::Attach() {
  pool_ = detached_.pool;
  if (pool_ != nullptr) {
    const size_t lent = granted_ - detached_.held;
    pool_->held_ += held_ - detached_.held;
    pool_->lent_ -= lent;
    pool_->OnLoanEnded(lent);
  }
  detached_ = {};
}

size_t ByteBudget::PoolShare() const {
  if (pool_ == nullptr) return detached_.share;
  const size_t limit = pool_->limit(), others = pool_->held_ - held_;
  return std::max(kGuaranteedBytes, std::min(limit, 2 * limit - std::min(2 * limit, others)));
}

bool ByteBudget::Grant(size_t bytes) {
  const size_t most = extra_ + PoolShare();
  if (bytes > most - std::min(most, held_)) return false;
  constexpr size_t kLoanStepBytes = 16 << 10;
  const size_t step = detached_.pool != nullptr ? kLoanStepBytes : kGuaranteedBytes;
  const size_t granted = held_ + bytes + std::min(step, most - held_ - bytes);
  if (detached_.pool != nullptr) detached_.pool->lent_ += granted - granted_;
  granted_ = granted;
  return true;
}

}  // namespace tessera
