#include "server/execution/tentative_run.h"

#include <algorithm>
#include <cassert>

#include "server/execution/draws.h"

namespace tessera {

TentativeRun::TentativeRun(Session& session, store::Keyspace& keyspace, ExecutionUnit& unit, PubSub& pubsub,
                           Stats& stats)
    : session_(session),
      unit_(unit),
      pubsub_(pubsub),
      stats_(stats),
      propagated_before_(unit.pending_count()),
      changes_before_(stats.dirty),
      log_(std::in_place, keyspace) {
  assert(unit.under_way() && unit.tentative_run() == nullptr);
  unit.set_tentative_run(this);
  pubsub.set_deferred(&messages_);
  if (session.draws == nullptr)
    session.draws = std::make_shared<Draws>(Draws{.seed = keyspace.RandomBelow(UINT64_MAX)});
}

TentativeRun::~TentativeRun() {
  End();
  if (is_cancelled()) {
    Draws& draws = *session_.draws;
    draws.commands_in_place = std::max(draws.commands_in_place, draws.commands);
    draws.Rewind();
  } else {
    session_.draws.reset();
  }
}

void TentativeRun::End() {
  if (!log_) return;
  if (is_cancelled()) {
    log_->Undo();
    unit_.DropPendingFrom(propagated_before_);
    stats_.dirty = changes_before_;
    messages_.clear();
  }
  log_.reset();
  unit_.set_tentative_run(nullptr);
  pubsub_.set_deferred(nullptr);
  for (const auto& send : messages_) send();
}

}  // namespace tessera
