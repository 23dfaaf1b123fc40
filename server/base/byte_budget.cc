#include "server/base/byte_budget.h"

namespace tessera {

bool ByteBudget::Grant(size_t bytes) {
  size_t most = extra_;
  if (pool_ != nullptr) {
    const size_t limit = pool_->limit(), others = pool_->held_ - held_;
    most += std::max(kGuaranteedBytes, std::min(limit, 2 * limit - std::min(2 * limit, others)));
  }
  if (bytes > most - std::min(most, held_)) return false;
  granted_ = held_ + bytes + std::min(kGuaranteedBytes, most - held_ - bytes);
  return true;
}

}  // namespace tessera
