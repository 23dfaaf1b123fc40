#include "server/search/queries/query_scheduler.h"

#include "server/net/event_loop.h"
#include "server/search/state.h"

namespace tessera::search {

QueryScheduler::QueryScheduler(Services& services) {
  LoopOf(services).AddBackgroundWork([this] {
    if (slices_.empty()) return false;
    std::function<bool()> slice = std::move(slices_.front());
    slices_.pop_front();
    if (slice()) slices_.push_back(std::move(slice));
    return true;
  });
}

}  // namespace tessera::search
