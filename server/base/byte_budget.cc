#include "server/base/byte_budget.h"

namespace tessera {

void ByteBudget::Detach() {
  detached_ = {pool_, PoolShare(), held_};
  pool_ = nullptr;
}

void ByteBudget::Attach() {
  pool_ = detached_.pool;
  if (pool_ != nullptr) pool_->held_ += held_ - detached_.held;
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
  granted_ = held_ + bytes + std::min(kGuaranteedBytes, most - held_ - bytes);
  return true;
}

}  // namespace tessera
