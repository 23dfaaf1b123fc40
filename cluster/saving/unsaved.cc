#include "cluster/saving/unsaved.h"

#include "cluster/base/invariant.h"

namespace tessera::cluster {
namespace {

// The keys that only one of the ranges has, or that have different values. Both have pairs in the order of their keys.
template <typename Pairs>
auto KeysThatDiffer(const Pairs& one, const Pairs& other) {
  std::set<std::remove_const_t<typename Pairs::value_type::first_type>> keys;
  for (auto a = one.begin(), b = other.begin(); a != one.end() || b != other.end();) {
    if (a != one.end() && b != other.end() && *a == *b) {
      ++a;
      ++b;
    } else {
      auto& lower = b == other.end() || (a != one.end() && a->first < b->first) ? a : b;
      keys.insert((lower++)->first);
    }
  }
  return keys;
}

SlotSet OwnSlotsOf(const Promises& promises) { return promises.primary.empty() ? promises.slots : SlotSet(); }

void UseSavedClaim(Message& message, const Promises& saved) {
  Header& header = message.header;
  const uint16_t role = saved.primary.empty() ? kPrimary : kReplica;
  header.flags = static_cast<uint16_t>((header.flags & ~(kPrimary | kReplica)) | role);
  header.primary = saved.primary;
  header.config_epoch = saved.config_epoch;
  header.slots = saved.slots;
  auto* gossip = std::get_if<GossipBody>(&message.body);
  if (gossip != nullptr && gossip->extensions.shard_id) gossip->extensions.shard_id = saved.shard;
}

void RemoveUnsaved(VoterReport& report, const NodeId& peer, const Promises& saved, const Unsaved& unsaved) {
  if (unsaved.voters) report = {.agreement = saved.agreement, .request = report.request};
  if (unsaved.grants.contains(peer)) report.grant.reset();
  if (OwnSlotsOf(saved).none()) report.request.reset();
}

}  // namespace

Unsaved Unsaved::Between(const Promises& before, const Promises& after) {
  Unsaved unsaved;
  unsaved.slots = OwnSlotsOf(before) ^ OwnSlotsOf(after);
  const bool changes_role = before.primary.empty() != after.primary.empty();
  const bool changes_epoch = after.primary.empty() && before.config_epoch != after.config_epoch;
  unsaved.claim =
      before.id != after.id || before.shard != after.shard || changes_role || changes_epoch || unsaved.slots.any();
  for (const Slot slot : KeysThatDiffer(before.marks, after.marks)) unsaved.slots.set(slot);
  unsaved.own_state = unsaved.claim || unsaved.slots.any() || before.primary != after.primary ||
                      before.own_record_version != after.own_record_version;
  unsaved.voters = before.voters_version != after.voters_version || before.agreement != after.agreement;
  unsaved.records = before.records_digest != after.records_digest;
  unsaved.epochs = KeysThatDiffer(before.config_epochs, after.config_epochs);
  unsaved.grants = KeysThatDiffer(before.grants_ms, after.grants_ms);
  return unsaved;
}

void Unsaved::Add(const Unsaved& later) {
  claim |= later.claim;
  own_state |= later.own_state;
  voters |= later.voters;
  records |= later.records;
  slots |= later.slots;
  epochs.insert(later.epochs.begin(), later.epochs.end());
  grants.insert(later.grants.begin(), later.grants.end());
}

void MakeStandIn(Message& message, const NodeId& peer, const Promises& saved, const Unsaved& unsaved) {
  Header& header = message.header;
  CLUSTER_INVARIANT(header.type != MessageType::kFailoverAuthAck && header.type != MessageType::kFailoverAuthRequest);
  CLUSTER_INVARIANT(header.sender == saved.id);
  header.current_epoch = saved.current_epoch;
  header.voters_version = saved.voters_version;
  // A replica claims nothing for itself. A primary whose disk hangs can thus report that it has stepped down.
  if (header.primary.empty()) UseSavedClaim(message, saved);
  auto* gossip = std::get_if<GossipBody>(&message.body);
  if (gossip == nullptr) return;
  if (unsaved.records) gossip->extensions.in_sync.reset();
  if (gossip->extensions.voters) RemoveUnsaved(*gossip->extensions.voters, peer, saved, unsaved);
}

}  // namespace tessera::cluster
