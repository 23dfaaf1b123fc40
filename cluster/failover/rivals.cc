#include "cluster/failover/rivals.h"

#include <algorithm>

namespace tessera::cluster {
namespace {

constexpr Millis kStalledAfterMs = 1000;
constexpr Millis kRepeatedWithinMs = 3000;
// A disk that hangs must not hold up the other candidates for long.
constexpr Millis kSavesAwaitedMs = 4000;
constexpr Millis kRequestKeptMs = 60'000;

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
}

bool Rivals::AnyIsAheadInQueue(const IsBetterSibling& is_better) const {
  return std::ranges::any_of(requests_, [&](const auto& entry) {
    const auto& [id, request] = entry;
    return request.queued && (request.primary < view_.me().primary || is_better(*view_.nodes.Find(id)));
  });
}

bool Rivals::BetterSiblingStands(const IsBetterSibling& is_better) const {
  return !HasStalled() && std::ranges::any_of(view_.nodes.all(), [&](const NodeView* node) {
    return is_better(*node) && (Contains(node->id) || IsSaving(view_, *node));
  });
}

bool Rivals::BetterSiblingKeepsAsking(const IsBetterSibling& is_better) const {
  return std::ranges::any_of(requests_, [&](const auto& entry) {
    const auto& [id, request] = entry;
    return view_.now - request.received_ms < kRepeatedWithinMs && is_better(*view_.nodes.Find(id));
  });
}

}  // namespace tessera::cluster
