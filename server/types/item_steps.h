// For an atomic command with any number of items: keeps the cluster bus served, and rarely reads the clock.
#pragma once

#include "server/execution/context.h"
#include "server/execution/slice_scheduler.h"

namespace tessera {

class ItemSteps {
 public:
  explicit ItemSteps(const CommandContext& ctx) : scheduler_(ctx.services.scheduler) {}
  // Call it for each item. A large one can count as several.
  void Count(size_t items = 1) {
    if (every_.IsDue(items)) scheduler_.KeepAlive();
  }

 private:
  static constexpr size_t kItemsPerCheck = 256;

  SliceScheduler& scheduler_;
  Every every_{kItemsPerCheck};
};

}  // namespace tessera
