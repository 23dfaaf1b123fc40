#include "server/execution/held_output.h"

#include <algorithm>

namespace tessera {

size_t HeldOutput::HoldAndRelease(const ReplyBarrier& barrier, const Session& session) {
  const uint64_t sent = session.network_out, end = sent + session.out.size();
  if (end > submitted_) {
    const ReplyBarrier::Dependency dependency = {.shown = barrier.position(), .written = written_};
    if (const auto conditions = barrier.Required(dependency)) holds_.push_back({submitted_, dependency, conditions});
  }
  submitted_ = end;
  while (!holds_.empty() && barrier.Unmet(holds_.front().conditions, holds_.front().dependency) == 0)
    holds_.pop_front();
  return static_cast<size_t>((holds_.empty() ? end : std::clamp(holds_.front().first_byte, sent, end)) - sent);
}

bool HeldOutput::WaitsFor(const ReplyBarrier& barrier, ReplyBarrier::Condition condition) const {
  return std::ranges::any_of(holds_, [&](const Hold& hold) {
    return (barrier.Unmet(hold.conditions, hold.dependency) & ReplyBarrier::Only(condition)) != 0;
  });
}

}  // namespace tessera
