#include "cluster/sync/longer_copies.h"

#include <algorithm>
#include <utility>

namespace tessera::cluster {
namespace {

// The shard is down while it waits for a copy, and that copy may never be able to take over.
constexpr Millis kCopyAwaitedMs = 30'000;

}  // namespace

Decisions LongerCopies::WatchOwnHistory() {
  HistoryFork fork = view_.replication.history;
  if (std::exchange(own_history_, fork) == fork) return {};
  fork.epoch = view_.current_epoch;
  if (!lineage_.Add(fork)) return {};
  return {decide::Save::kSoon};
}

LineageReport LongerCopies::Report(bool is_best_guess) const {
  return {.copy = CopyOf(view_.me()), .is_best_guess = is_best_guess, .forks = lineage_.forks()};
}

Decisions LongerCopies::OnReport(const NodeView& sender, const std::optional<LineageReport>& report) {
  if (!report || sender.shard_id != view_.me().shard_id) {
    Forget(sender.id);
    return {};
  }
  Peer& peer = peers_[sender.id];
  peer.copy = report->copy;
  peer.guessed_ms = report->is_best_guess ? std::optional(peer.guessed_ms.value_or(view_.now)) : std::nullopt;
  bool has_news = false;
  for (const HistoryFork& fork : report->forks) has_news |= lineage_.Add(fork);
  if (!has_news) return {};
  return {decide::Save::kSoon};
}

HistoryPoint LongerCopies::CopyOf(const NodeView& node) const {
  if (&node == &view_.me()) {
    const ReplicationStatus& replication = view_.replication;
    if (view_.loading || replication.dataset != Dataset::kWhole) return {};
    return {replication.history.id, view_.restart ? view_.restart->offset.value_or(0) : replication.data_offset};
  }
  // A node whose disk hangs sends its offset without a report.
  const auto peer = peers_.find(node.id);
  const bool is_current = peer != peers_.end() && peer->second.copy.offset == node.copy.offset;
  return is_current ? peer->second.copy : HistoryPoint();
}

bool LongerCopies::Extends(const NodeView& longer, const NodeView& shorter) const {
  const HistoryPoint start = CopyOf(shorter), end = CopyOf(longer);
  // A node that has lost its files has lost its replication ID too.
  const bool has_keys = &shorter == &view_.me() && view_.restart && view_.restart->has_keys;
  const bool is_empty = start.id != 0 && start.offset == 0 && !has_keys;
  if (is_empty) return end.offset > 0 && longer.copy.of_this_shard() && !longer.copy.leftover;
  return lineage_.Extends(end, start);
}

bool LongerCopies::MayTakeOver(const NodeView& node) const {
  return &node != &view_.me() && node.id != view_.me().primary && node.shard_id == view_.me().shard_id && !node.gone &&
         !IsOutOfReach(view_, node) && !node.is(kNoFailover);
}

const NodeView* LongerCopies::LongestExtensionOf(const NodeView& shorter) const {
  const NodeView* longest = nullptr;
  for (const NodeView* node : view_.nodes.all()) {
    const bool is_longest = longest == nullptr || node->copy.offset > longest->copy.offset;
    if (is_longest && MayTakeOver(*node) && Extends(*node, shorter)) longest = node;
  }
  return longest;
}

void LongerCopies::ImproveChoice(CopyComparison& comparison) const {
  comparison.answer_expected |= std::ranges::any_of(view_.nodes.all(), [this](const NodeView* node) {
    return MayTakeOver(*node) && node->copy.state == CopyState::kStarting &&
           view_.now - node->created_ms <= kCopyAwaitedMs;
  });
  const NodeView* longest = LongestExtensionOf(comparison.longer != nullptr ? *comparison.longer : view_.me());
  if (longest == nullptr) return;
  comparison.longer = longest;
  comparison.answer_expected |= longest->primary != view_.me().id;
}

bool LongerCopies::AwaitsBetterChoice() const {
  const auto primary = peers_.find(view_.me().primary);
  const std::optional<Millis> guessed_ms = primary != peers_.end() ? primary->second.guessed_ms : std::nullopt;
  return guessed_ms && view_.now - *guessed_ms <= kCopyAwaitedMs && LongestExtensionOf(view_.me()) != nullptr;
}

}  // namespace tessera::cluster
