#include "server/clients/clients.h"

#include <algorithm>
#include <utility>

#include "server/clients/client_limits.h"

namespace tessera {

const Clients::Totals& Clients::CountTotals(int64_t mono_ms) {
  constexpr size_t kManyClients = 1000;
  constexpr int64_t kCountedEveryMs = 100;
  if (sessions_.size() > kManyClients && mono_ms - totals_ms_ < kCountedEveryMs) return totals_;
  totals_ = {};
  totals_ms_ = mono_ms;
  for (const auto& [id, session] : sessions_) {
    const bool replica = session->kind == SessionKind::kReplica;
    totals_.replicas += replica;
    (replica ? totals_.replica_bytes : totals_.normal_bytes) += ClientLimits::MemoryOf(*session);
    if (session->kind != SessionKind::kNormal) continue;
    totals_.largest_output = std::max(totals_.largest_output, session->out.size());
    if (session->link != nullptr)
      totals_.largest_input = std::max(totals_.largest_input, session->link->figures().query_buffer);
  }
  return totals_;
}

void Clients::Pause(PauseReason reason, PauseScope scope, int64_t until_mono_ms) {
  PauseState& pause = pauses_[static_cast<int>(reason)];
  if (!pause.active) pause = {true, scope, until_mono_ms};
  pause.scope = std::max(pause.scope, scope);
  pause.until_ms = std::max(pause.until_ms, until_mono_ms);
  any_pause_ = true;
  maintenance_.SetFailingOver(paused_for(PauseReason::kFailover));
}

void Clients::Unpause(PauseReason reason) {
  PauseState& pause = pauses_[static_cast<int>(reason)];
  if (!pause.active) return;
  pause.active = false;
  unpaused_ = true;
}

bool Clients::Paused(PauseScope scope, int64_t mono_ms) const {
  for (const PauseState& pause : pauses_)
    if (pause.active && pause.until_ms > mono_ms && pause.scope >= scope) return true;
  return false;
}

void Clients::ReleasePaused(int64_t mono_ms) {
  bool ended = std::exchange(unpaused_, false);
  for (PauseState& pause : pauses_) {
    if (!pause.active || pause.until_ms > mono_ms) continue;
    pause.active = false;
    ended = true;
  }
  any_pause_ = std::any_of(std::begin(pauses_), std::end(pauses_), [](const PauseState& p) { return p.active; });
  maintenance_.SetFailingOver(paused_for(PauseReason::kFailover));
  if (ended) held_.Release({Obstacle::Reason::kPause});
}

}  // namespace tessera
