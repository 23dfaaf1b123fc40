#include "cluster/copies/restart.h"

#include <algorithm>

#include "cluster/core/core_impl.h"

namespace tessera::cluster {
namespace {

constexpr Millis kRetryMsMin = 1000, kRetryMsMax = 5000;
constexpr ReplicationOffset kOffsetsSkipped = ReplicationOffset{1} << 40;  // more than any restart loses

bool HasMore(const Copy& copy, const LoadedFiles& files) {
  const bool of_this_shard = copy.state == CopyState::kRestored || copy.state == CopyState::kBehind;
  const bool counts = copy.state == CopyState::kCurrent || (files.blank() && of_this_shard && !copy.leftover);
  return counts && files.offset && copy.offset > *files.offset;
}

}  // namespace

CopyComparison CompareWithReplicas(const NodeView& primary, const LoadedFiles& files,
                                   const std::map<NodeId, NodeView>& nodes) {
  CopyComparison result;
  for (const auto& [id, node] : nodes) {
    const bool silent = node.data_received_ms == 0 || node.gone || node.is(kPfail | kFail);
    if (node.primary != primary.id) {
      // nodes.conf is saved a moment after a role change, so a node without slots may be a replica by now.
      const bool may_answer = node.data_received_ms == 0 && !node.gone && !node.is(kPfail | kFail | kHandshake);
      if (may_answer && node.slot_count == 0) result.all_answered = false;
      result.will_follow |= files.offset && id != primary.id && node.shard_id == primary.shard_id &&
                            node.slot_count == 0 && !node.is(kPfail | kFail | kNoFailover) &&
                            (!node.gone || files.blank());
      continue;
    }
    // A replica whose process has ended (`gone`) can only come back with its files.
    result.histories_part |= silent ? !node.gone : node.copy.offset > files.offset.value_or(0);
    if (node.is(kNoFailover)) continue;
    if (silent) {
      result.all_answered = false;
      result.answer_expected |= files.offset && !node.is(kPfail | kFail) && (!node.gone || files.blank());
    } else if (node.copy.state == CopyState::kLoading || (node.copy.state == CopyState::kStarting && files.blank())) {
      result.all_answered = false;
      result.answer_expected = true;
    } else if (HasMore(node.copy, files) && (result.longer == nullptr || IsBetter(node.copy, result.longer->copy))) {
      result.longer = &node;
    }
  }
  return result;
}

bool Core::Impl::CheckRestart(bool about_to_serve) {
  if (loading && replication.dataset == Dataset::kLoading) return false;  // nothing to compare yet
  if (!restart) return true;
  if (!ServesSlots(*me) && (!IsPrimary(*me) || !in_sync.ShardImports())) {
    restart.reset();
    return true;
  }
  CopyComparison comparison = CompareWithReplicas(*me, restart->files, nodes);
  in_sync.CompareWithMembers(restart->files, comparison);
  if (comparison.answer_expected || late_slots.AwaitsSuccessor()) return false;
  if (comparison.will_follow && now - restart->loaded_ms <= options.node_timeout_ms) return false;
  if (comparison.longer == nullptr) {
    if (options.in_group() && (restart->files.blank() || replication.leftover) && group.AwaitsCopy()) return false;
    // The answers of replicas that cannot take over still decide whether the histories part.
    if (!about_to_serve && (!comparison.all_answered || comparison.histories_part)) return false;
    if (comparison.histories_part) Emit(SkipOffsets{kOffsetsSkipped});
    restart.reset();
    return true;
  }
  const NodeView& replica = *comparison.longer;
  if (now < restart->next_request_ms || now > Lease() || !replica.outbound_connected) return false;
  restart->next_request_ms = now + std::clamp(options.node_timeout_ms, kRetryMsMin, kRetryMsMax);
  Say(Severity::kWarning,
      "This node restarted with less data than its replica {} has (offset {} against {}): asking the replica to take "
      "over",
      NodeName(replica), restart->files.offset.value_or(0), replica.copy.offset);
  in_sync.BeforeAskingToTakeOver(replica);
  SendMessage(replica.outbound, MakeMessage(MessageType::kMfStart));
  return false;
}

bool Core::ComparesWithReplicas() const { return impl_->restart.has_value(); }

}  // namespace tessera::cluster
