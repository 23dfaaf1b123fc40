#include "cluster/copies/primary_wait.h"

#include <algorithm>
#include <utility>

#include "cluster/voting/lease.h"

namespace tessera::cluster {
namespace {

// Their sum is the two seconds of writes that a failover may lose without a wait.
constexpr Millis kSettledAfterMs = 1500, kWatchEveryMs = 500;
// When a zone fails, most primaries inform all voters at once.
constexpr Millis kNewsMsPerVoter = 10;
// Each tick extends the pause.
constexpr Millis kPauseMs = 250;
constexpr int kCrashAwaitedTimeouts = 2;
constexpr Millis kRestartAwaitedMs = 60'000;

}  // namespace

Decisions PrimaryWait::OnTick(bool is_synchronous) {
  has_unsent_stop_ = false;
  const NodeView* primary = view_.nodes.PrimaryOf(view_.me());
  if (primary == nullptr || primary->id != wait_.primary || !Failed(*primary)) {
    // The primary may fail again before this replica has reconnected to it.
    earlier_waits_ms_ = primary != nullptr && view_.replication.primary_last_io_ms <= first_wait_ms_ ? WaitedMs() : 0;
    wait_ = {};
  }
  if (!ServesSlots(view_.me()) || !KnowsOwnData()) {
    samples_.clear();
    confirmed_ = 0;
    unconfirmed_.reset();
    return {};
  }
  samples_.push_back({view_.now, view_.replication.data_offset});
  while (samples_.size() > 1 && view_.now - samples_[1].at_ms >= kSettledAfterMs) samples_.pop_front();
  return is_synchronous ? Decisions() : WatchReplicas();
}

// ---- on a primary ----

std::optional<SettledWrites> PrimaryWait::Report() const {
  using enum SettledWrites::Awaited;
  if (!IsPrimary(view_.me())) return SettledWrites();
  if (!KnowsOwnData()) return std::nullopt;
  return SettledWrites{.offset = stops_ || samples_.empty() ? view_.replication.data_offset : samples_.front().offset,
                       .awaited = view_.options.is_cache ? kNever
                                  : stops_               ? kAfterStop
                                                         : kAfterCrash};
}

Decisions PrimaryWait::BeginStop() {
  if (!ServesSlots(view_.me()) || std::exchange(stops_, true)) return {};
  has_unsent_stop_ = !view_.options.is_cache && std::ranges::any_of(view_.nodes.all(), [this](const NodeView* node) {
    return MayBeSuccessor(*node) && node->offset < view_.replication.data_offset;
  });
  return has_unsent_stop_ ? InformVoters() : Decisions();
}

bool PrimaryWait::MayBeSuccessor(const NodeView& node) const {
  return node.primary == view_.me().id && !node.is(kNoFailover);
}

// The usual pings are too rare to show a lag in time. They suffice for a replica that has failed.
Decisions PrimaryWait::WatchReplicas() {
  const ReplicationOffset settled = samples_.front().offset;
  const bool pings = view_.now >= next_ping_ms_;
  if (pings) next_ping_ms_ = view_.now + kWatchEveryMs;
  Decisions out;
  bool has_lagging_replica = false, could_be_elected = false;
  for (const NodeView* node : view_.nodes.all()) {
    if (!MayBeSuccessor(*node) || node->abilities == 0 || Failed(*node)) continue;
    if (pings && node->offset < view_.replication.data_offset) out.Add(decide::Ping{node});
    if (node->offset >= settled) continue;
    has_lagging_replica = true;
    could_be_elected |= node->copy.caught_up() && node->offset >= confirmed_;
  }
  const auto is_other = [this](const NodeView& voter) { return &voter != &view_.me(); };
  const bool risks_loss = could_be_elected && !view_.options.is_cache && view_.quorum().Count(is_other).reached();
  if (!risks_loss) unconfirmed_.reset();
  if (has_lagging_replica && view_.now >= next_news_ms_ && std::exchange(announced_, settled) != settled) {
    next_news_ms_ = view_.now + std::max(kWatchEveryMs, kNewsMsPerVoter * 2 * view_.quorum().majority());
    if (risks_loss && !unconfirmed_) unconfirmed_ = {view_.now, settled};
    out.Append(InformVoters());
  }
  if (unconfirmed_) out.Append(AwaitMajority());
  return out;
}

// A voter's answer to a later ping shows that it has the settled offset. It need not wait for its disk.
Decisions PrimaryWait::AwaitMajority() {
  const auto knows = [this, since_ms = unconfirmed_->at_ms](const NodeView& voter) {
    return &voter == &view_.me() || LastAnswerMs(voter) >= since_ms;
  };
  if (view_.quorum().Count(knows).reached()) {
    confirmed_ = std::exchange(unconfirmed_, std::nullopt)->offset;
    return {};
  }
  Decisions out;
  for (const NodeView* node : view_.nodes.all())
    if (Votes(*node) && !knows(*node)) out.Add(decide::Ping{node});
  // Without a lease, writes are refused.
  if (!view_.state_ok || view_.now - unconfirmed_->at_ms < kWatchEveryMs) return out;
  if (std::exchange(paused_until_ms_, view_.now + kPauseMs) < unconfirmed_->at_ms)
    out.Add(
        Warning("Neither a replica nor a majority of the {} has answered for two seconds: writes wait until one "
                "of them does",
                view_.rule().noun));
  out.Add(PauseWrites{paused_until_ms_});
  return out;
}

Decisions PrimaryWait::InformVoters() const {
  Decisions out;
  for (const NodeView* node : view_.nodes.all())
    if (node != &view_.me() && Votes(*node) && node->abilities != 0) out.Add(decide::Pong{node});
  return out;
}

// ---- on a voter ----

Millis PrimaryWait::RemainingMs(const NodeView& primary) const {
  using enum SettledWrites::Awaited;
  if (!primary.settled || primary.settled->awaited == kNever || primary.volume_lost) return 0;
  const bool restarts = primary.settled->awaited == kAfterStop || primary.copy.state == CopyState::kStarting;
  const Millis wait_ms =
      std::max(view_.options.node_timeout_ms * kCrashAwaitedTimeouts, restarts ? kRestartAwaitedMs : 0);
  // A primary that responds, but keeps loading or stays cut off, must not be awaited for ever.
  const bool is_back = primary.copy.state == CopyState::kCurrent && !primary.lacks_majority;
  const Millis since_ms =
      is_back ? primary.data_received_ms : std::min(primary.data_received_ms, primary.fail_since_ms);
  return std::max<Millis>(since_ms + wait_ms - view_.now, 0);
}

bool PrimaryWait::StaysFailed(const NodeView& primary) const {
  const Millis end_ms =
      primary.fail_since_ms + kRestartAwaitedMs + view_.options.node_timeout_ms * kCrashAwaitedTimeouts;
  const auto waits = [&primary](const NodeView* node) {
    const bool may_stand = node->copy.state == CopyState::kCurrent && !node->is(kNoFailover | kPfail | kFail);
    return node->primary == primary.id && may_stand && node->offset < primary.settled->offset;
  };
  const bool is_awaited = primary.settled && primary.settled->awaited != SettledWrites::Awaited::kNever;
  return primary.copy.state == CopyState::kStarting && is_awaited && view_.now < end_ms &&
         std::ranges::any_of(view_.nodes.all(), waits);
}

bool PrimaryWait::MustWait(const NodeView& primary, const Header& request) const {
  const bool knows_this_rule = request.settled.has_value();
  return knows_this_rule && RemainingMs(primary) > 0 && request.offset < primary.settled->offset;
}

std::optional<Extensions::FailedPrimary> PrimaryWait::NewsFor(const NodeView& peer) const {
  const NodeView* primary = peer.settled ? view_.nodes.PrimaryOf(peer) : nullptr;
  if (primary == nullptr || !Failed(*primary) || !primary->settled || !Votes(view_.me())) return std::nullopt;
  return Extensions::FailedPrimary{primary->id, primary->settled->offset, RemainingMs(*primary)};
}

// ---- on a replica ----

void PrimaryWait::OnNews(const Extensions::FailedPrimary& news) {
  const NodeView* primary = view_.nodes.PrimaryOf(view_.me());
  if (primary == nullptr || primary->id != news.id || !Failed(*primary)) return;
  if (wait_.primary != news.id) wait_ = {.primary = news.id, .since_ms = view_.now, .until_ms = view_.now};
  if (earlier_waits_ms_ == 0) first_wait_ms_ = wait_.since_ms;
  wait_.offset = std::max(wait_.offset, news.settled_offset);
  const bool lacks_writes = view_.replication.offset < news.settled_offset;
  if (lacks_writes && news.awaited_ms > 0) wait_.until_ms = std::max(wait_.until_ms, view_.now + news.awaited_ms);
}

Millis PrimaryWait::WaitedMs() const {
  return earlier_waits_ms_ + std::min(view_.now, wait_.until_ms) - wait_.since_ms;
}

std::optional<ReplicationOffset> PrimaryWait::SettledOffsetOf(const NodeView& primary) const {
  if (!primary.settled) return std::nullopt;
  return std::max(primary.settled->offset, wait_.primary == primary.id ? wait_.offset : 0);
}

}  // namespace tessera::cluster
