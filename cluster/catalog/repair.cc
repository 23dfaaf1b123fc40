#include "cluster/catalog/repair.h"

#include <algorithm>
#include <utility>

namespace tessera::cluster::catalog {
namespace {

constexpr Millis kRoutineMs = 1000, kRetryMs = 1000;
// While the peer has yet to catch up, or to send what this node lacks.
constexpr Millis kRecheckMs = 300, kReplicaRecheckMs = 3000;

}  // namespace

Report ReportOn(const Ledger& ledger, uint64_t digest) {
  Report report = {.agrees = digest == ledger.digest(), .horizon = ledger.horizon()};
  if (!report.agrees)
    for (const auto& [name, record] : ledger.records()) report.versions.emplace(name, record.version);
  return report;
}

std::vector<NodeId> Repair::Tick(Millis now, Membership membership) {
  membership_ = std::move(membership);
  std::map<NodeId, Peer> known;
  for (const Membership::Node& node : membership_.others) {
    Peer& peer = known[node.id] = peers_[node.id];
    if (!node.reachable) peer.agreed_digest.reset();  // it may come back with other records
  }
  peers_ = std::move(known);
  // A node that was emptied and reset must not remove entries in the next cluster that it joins.
  if (peers_.empty()) ledger_.ForgetHistory();
  in_use_ = !peers_.empty() && in_use();
  if (is_primary() && ledger_.has_removals()) ForgetIfAllAgree();
  PickRoutineComparison(now);

  std::vector<NodeId> due;
  for (const Membership::Node& node : membership_.others) {
    Peer& peer = peers_[node.id];
    if (!ComparesWith(node) || peer.busy || now < peer.next_attempt_ms || peer.agreed_digest == ledger_.digest())
      continue;
    peer.busy = true;
    peer.asked_digest = ledger_.digest();
    due.push_back(node.id);
  }
  return due;
}

Repair::Actions Repair::OnReport(Millis now, const NodeId& id, const Report& report) {
  Pause(id, report.agrees ? now : now + (is_primary() ? kRecheckMs : kReplicaRecheckMs));
  const auto found = peers_.find(id);
  if (found == peers_.end()) return {};
  Peer& peer = found->second;
  if (report.agrees) {
    peer.agreed_digest = peer.asked_digest;
    if (peer.asked_digest == ledger_.digest()) ledger_.Forget({}, report.horizon);
    if (is_primary() && AgreesWithAllPrimaries()) ledger_.MarkCurrent();
    return {};
  }
  peer.agreed_digest.reset();
  // A replica may be far behind, and it has no horizon that the primaries lack.
  const auto node = std::ranges::find(membership_.others, id, &Membership::Node::id);
  if (!node->is_primary) return {};
  Actions actions = Reconcile(report);
  if (!is_primary()) return {};
  if (!HasTriedAllPrimaries()) actions.send.clear();
  peer.busy = !actions.send.empty();
  return actions;
}

void Repair::OnSent(Millis now, const NodeId& peer) { Pause(peer, now); }

void Repair::OnFailure(Millis now, const NodeId& peer) { Pause(peer, now + kRetryMs); }

void Repair::CompareSoon(const NodeId& peer) {
  if (const auto found = peers_.find(peer); found != peers_.end()) found->second.agreed_digest.reset();
}

void Repair::OnAsked(const NodeId& peer, bool agrees) {
  in_use_ = true;
  if (!agrees) CompareSoon(peer);
}

bool Repair::ComparesWith(const Membership::Node& node) const {
  if (!node.reachable || !in_use_) return false;
  if (!is_primary()) return node.id == membership_.primary && ledger_.has_removals();
  return node.is_primary || ledger_.has_removals();
}

bool Repair::AgreesWithAllPrimaries() {
  return std::ranges::all_of(membership_.others, [this](const Membership::Node& node) {
    return !node.is_primary || peers_[node.id].agreed_digest == ledger_.digest();
  });
}

void Repair::ForgetIfAllAgree() {
  Horizon horizon = {.version = ledger_.horizon().version + 1, .members = {membership_.self}};
  for (const auto& [id, peer] : peers_) {
    if (peer.agreed_digest != ledger_.digest()) return;
    horizon.members.push_back(id);
  }
  std::vector<std::string> removals;
  for (const auto& [name, record] : ledger_.records()) {
    if (!record.removed()) continue;
    removals.push_back(name);
    horizon.version = std::max(horizon.version, record.version);
  }
  ledger_.Forget(removals, horizon);
}

// A peer can lose records without any sign, if it restarts quickly.
void Repair::PickRoutineComparison(Millis now) {
  if (now < next_routine_ms_) return;
  next_routine_ms_ = now + kRoutineMs;
  std::vector<NodeId> candidates;
  for (const Membership::Node& node : membership_.others)
    if (ComparesWith(node)) candidates.push_back(node.id);
  if (!candidates.empty()) CompareSoon(candidates[routines_++ % candidates.size()]);
}

// After a start, the node sends nothing before it has looked for a horizon. Its files may hold a removed entry, and a
// new node would take that and spread it.
bool Repair::HasTriedAllPrimaries() {
  tried_all_ = tried_all_ || std::ranges::all_of(membership_.others, [this](const Membership::Node& node) {
                 return !node.is_primary || !node.reachable || peers_[node.id].tried;
               });
  return tried_all_;
}

Repair::Actions Repair::Reconcile(const Report& report) {
  const Horizon& horizon = report.horizon;
  const bool was_member = std::ranges::count(horizon.members, membership_.self) != 0;
  ledger_.Observe(horizon.version);
  Actions actions;
  std::vector<std::string> forgotten;
  for (const auto& [name, record] : ledger_.records()) {
    const auto theirs = report.versions.find(name);
    if (theirs != report.versions.end() || record.version > horizon.version) {
      if (theirs == report.versions.end() || record.version > theirs->second) actions.send.push_back(name);
    } else if (record.removed()) {
      forgotten.push_back(name);
    } else {
      // A slow clock can put a new entry below the horizon.
      const bool is_new = !was_member || record.own || ledger_.is_current();
      (is_new ? actions.renew : actions.discard).push_back(name);
    }
  }
  const auto lacks = [this](const auto& theirs) { return ledger_.IsNewer(theirs.first, theirs.second); };
  if (actions.discard.empty() && actions.renew.empty() && std::ranges::none_of(report.versions, lacks))
    ledger_.Forget(forgotten, horizon);
  return actions;
}

void Repair::Pause(const NodeId& peer, Millis until_ms) {
  const auto found = peers_.find(peer);
  if (found == peers_.end()) return;
  found->second.busy = false;
  found->second.tried = true;
  found->second.next_attempt_ms = until_ms;
}

}  // namespace tessera::cluster::catalog
