#include "server/proxy/cross_slot/copies_pool.h"

#include <algorithm>
#include <cassert>

namespace tessera::proxy::cross_slot {

Copies* CopiesPool::Take(Services& services, std::shared_ptr<void> owner, std::weak_ptr<void> client) {
  constexpr size_t kRunsMax = 128;
  if (lent_.size() == kRunsMax) return nullptr;
  if (idle_.empty()) idle_.push_back(std::make_unique<Copies>(services));
  std::unique_ptr<Copies> copies = std::move(idle_.back());
  idle_.pop_back();
  unused_ = std::min(unused_, idle_.size());
  if (!copies->has_stack()) return nullptr;
  Copies* taken = copies.get();
  lent_[taken] = {std::move(copies), std::move(owner), std::move(client)};
  return taken;
}

void CopiesPool::Return(Copies& copies) {
  const auto returned = lent_.extract(&copies);
  assert(!returned.empty());
  idle_.push_back(std::move(returned.mapped().copies));
}

void CopiesPool::EndRuns(bool only_without_client) {
  for (auto next = lent_.begin(); next != lent_.end();) {
    const auto& [copies, lent] = *next++;
    if (only_without_client && !lent.client.expired()) continue;
    [[maybe_unused]] const bool has_ended = copies->Continue("ERR The client has gone").has_value();
    assert(has_ended);
    Return(*copies);
  }
}

void CopiesPool::Cron() {
  EndRuns(/*only_without_client=*/true);
  if (unused_ > 1) idle_.erase(idle_.begin());
  unused_ = idle_.size();
}

}  // namespace tessera::proxy::cross_slot
