#include "cluster/failover/rivals.h"

#include <algorithm>
#include <set>

namespace tessera::cluster {
namespace {

constexpr Millis kStalledAfterMs = 1000;
// A candidate repeats a lost request after a second, a tick and a save. A worse sibling must not ask at the same time,
// because split votes block the shard for two node timeouts.
constexpr Millis kFirstRepeatAwaitedMs = 1500;
constexpr Millis kRepeatedWithinMs = 3000;
// A disk that hangs must not hold up the other candidates for long.
constexpr Millis kSavesAwaitedMs = 4000;
constexpr Millis kRequestKeptMs = 60'000;
// With Redis voters, a shard's best replica begins its request at most so long after the failure.
constexpr Millis kFirstRequestMsMax = 1000;
constexpr Millis kTurnMs = 1000;

}  // namespace

bool Rivals::HasStalled() const { return view_.now - activity_ms_ >= kStalledAfterMs; }

bool Rivals::StillStands(const NodeView* node, const Request& request) const {
  const NodeView* primary = view_.nodes.Find(request.primary);
  return node != nullptr && node->primary == request.primary && !node->gone && !node->is(kPfail | kFail) &&
         primary != nullptr && IsPrimary(*primary) && view_.now - request.received_ms <= kRequestKeptMs;
}

void Rivals::Refresh() {
  std::erase_if(requests_,
                [this](const auto& entry) { return !StillStands(view_.nodes.Find(entry.first), entry.second); });
  std::erase_if(first_request_ms_, [this](const auto& entry) { return view_.nodes.Find(entry.first) == nullptr; });
  const auto is_saving = [this](const NodeView* node) { return IsSaving(view_, *node); };
  if (view_.now - progress_ms_ <= kSavesAwaitedMs && std::ranges::any_of(view_.nodes.all(), is_saving))
    activity_ms_ = view_.now;
  if (HasStalled())
    for (auto& [id, request] : requests_) request.queued = false;
}

void Rivals::OnRequest(const NodeView& rival, Epoch epoch, Epoch own_epoch) {
  Refresh();
  bool collides = epoch <= own_epoch;
  for (auto& [id, request] : requests_) {
    request.queued |= request.epoch == epoch;
    collides |= request.epoch >= epoch;
  }
  // A rival that only repeats a request which the voters have denied makes no progress.
  const auto before = requests_.find(rival.id);
  if (collides || before == requests_.end() || before->second.queued) NoteProgress();
  requests_[rival.id] = {.primary = rival.primary, .epoch = epoch, .received_ms = view_.now, .queued = collides};
  if (rival.primary != view_.me().primary && epoch == view_.current_epoch) other_shards_epoch_ = epoch;
  if (const NodeView* primary = view_.nodes.PrimaryOf(rival); primary != nullptr && FirstRequestMs(*primary) == 0)
    first_request_ms_[primary->id] = view_.now;
}

Millis Rivals::FirstRequestMs(const NodeView& primary) const {
  const auto found = first_request_ms_.find(primary.id);
  return found != first_request_ms_.end() && found->second >= primary.fail_since_ms ? found->second : 0;
}

// A shard has one turn for each failure, so one that never elects cannot hold up the others. The turn does not end with
// the request, because the next request could overtake it on the way to a voter.
bool Rivals::EarlierShardHasTurn() const {
  std::set<NodeId> have_candidates;
  for (const NodeView* node : view_.nodes.all())
    if (IsReplica(*node) && !node->is(kNoFailover | kPfail | kFail)) have_candidates.insert(node->primary);
  // Each shard is checked, because a later one may have requested votes before it knew of the other failures.
  Millis turns_end_ms = 0;  // of the shards so far, at the latest
  for (const auto& [id, primary] : view_.nodes.by_id()) {
    if (id == view_.me().primary) break;
    if (!Failed(primary)) continue;
    const Millis request_ms = FirstRequestMs(primary);
    if (request_ms == 0 && !(ServesSlots(primary) && have_candidates.contains(id))) continue;
    const Millis latest_request_ms = std::max(turns_end_ms, primary.fail_since_ms + kFirstRequestMsMax);
    const Millis turn_end_ms = (request_ms != 0 ? request_ms : latest_request_ms) + kTurnMs;
    if (ServesSlots(primary) && view_.now < turn_end_ms) return true;
    turns_end_ms = std::max(turns_end_ms, turn_end_ms);
  }
  return false;
}

bool Rivals::AnyIsAheadInQueue(const IsBetterSibling& is_better) const {
  return std::ranges::any_of(requests_, [&](const auto& entry) {
    const auto& [id, request] = entry;
    return request.queued && (request.primary < view_.me().primary || is_better(*view_.nodes.Find(id)));
  });
}

bool Rivals::BetterSiblingStands(const IsBetterSibling& is_better) const {
  if (view_.now - activity_ms_ >= kFirstRepeatAwaitedMs) return false;
  return std::ranges::any_of(view_.nodes.all(), [&](const NodeView* node) {
    return is_better(*node) && (Contains(node->id) || (!HasStalled() && IsSaving(view_, *node)));
  });
}

bool Rivals::BetterSiblingKeepsAsking(const IsBetterSibling& is_better) const {
  return std::ranges::any_of(requests_, [&](const auto& entry) {
    const auto& [id, request] = entry;
    return view_.now - request.received_ms < kRepeatedWithinMs && is_better(*view_.nodes.Find(id));
  });
}

}  // namespace tessera::cluster
