// Decides which unknown nodes this node meets. Nodes that know of no slots may always meet each other. Otherwise the
// joining node sends the first request and chooses one cluster, so that two clusters are never merged through it.
#include <fmt/format.h>

#include <algorithm>

#include "cluster/shape/agent.h"
#include "cluster/shape/digest.h"

namespace tessera::cluster::shape {
namespace {

constexpr size_t kNamesMax = size_t{2} * kShardsMax;

bool HasDuties(const NodeView& node) { return node.slot_count > 0 || node.is(kReplica); }

// The next round tries again.
void LogRefusal(const Error& error, Effects& effects) {
  if (error) effects.emplace_back(Note{Severity::kVerbose, "The declared shape must wait: " + error.text()});
}

}  // namespace

bool Agent::IsMember(const NodeId& id) const {
  const NodeView* node = core_.Find(id.view());
  return node != nullptr && !node->is(kHandshake);
}

// A node with a host name may be alive at a new address, even if another node has its old one.
bool Agent::IsReplaced(const NodeView& node) const {
  if (!IsDown(node)) return false;
  if (node.endpoint.hostname.empty()) return node.volume_lost || node.is(kNoAddress);
  return std::ranges::any_of(core_.all_nodes(), [&](const NodeView* other) {
    return !IsDown(*other) && other->endpoint.hostname == node.endpoint.hostname &&
           (node.is(kNoAddress) || other->endpoint.bus_port == node.endpoint.bus_port);
  });
}

std::string Agent::WhyNotAdmitted(const Answer& answer, const Report& own) const {
  if (!answer.report) return answer.problem;
  const Report& candidate = *answer.report;
  if (!answer.proven) return "its password or its cluster-join-secret differs from this node's";
  if (candidate.declaration.shape.shards == 0) return "it has no declared shape";
  const auto takes_prefixes = [](const Report& node) { return node.hash_prefixes.empty() && node.owners == 0; };
  if (candidate.hash_prefixes != own.hash_prefixes && !takes_prefixes(candidate) && !takes_prefixes(own))
    return "its cluster-hash-prefixes differ from this node's";
  if (own.owners == 0) return {};
  // A forgotten node that returns with its files usually learns the owners from the replies to its pings. With
  // synchronous replication it accepts a failover only from a member's record, so it has to be admitted first.
  const auto has_succeeded_it = [&](const auto& entry) {
    return entry.second.slot_count > 0 && entry.second.shard_id == candidate.shard;
  };
  const bool returns =
      candidate.knows_requester && (candidate.slots == 0 || std::ranges::any_of(core_.nodes(), has_succeeded_it));
  if (candidate.owners != 0 && candidate.owners != own.owners && !returns)
    return core_.nodes().size() > 1 ? "it belongs to another cluster"
                                    : "this node has slots of its own. Empty its directory to let it join";
  return candidate.knows_requester ? "" : "it has not asked to join yet";
}

void Agent::Admit(const Local& local, const std::vector<Answer>& answers, Effects& effects) {
  const Report own = OwnReport(local);
  std::vector<const Report*> candidates;
  for (const Answer& answer : answers)
    if (answer.report && !IsMember(answer.report->id) && WhyNotAdmitted(answer, own).empty())
      candidates.push_back(&*answer.report);
  if (candidates.empty()) return;
  const Report* best =
      std::ranges::max(candidates, {}, [](const Report* report) { return std::pair(report->serves, report->owners); });
  const bool meeting =
      std::ranges::any_of(core_.nodes(), [](const auto& entry) { return entry.second.is(kHandshake); });
  if (own.owners == 0 && best->owners != 0) {
    if (meeting) return;
    candidates = {best};
  }
  // The proof covers the address in the report, and not the one that was dialled.
  for (const Report* candidate : candidates)
    LogRefusal(core_.Meet(local.now, candidate->address.ip, candidate->address.port, candidate->bus_port, effects),
               effects);
  hurried_ |= !meeting;
}

// While slots have no owner the planner waits for every node, also for one that lost its volume. Its replicas decide
// first: only they may know that it had taken slots.
void Agent::ForgetReplaced(const Local& local, Effects& effects) {
  if (core_.Figures().slots_assigned == kSlotCount) return;
  const auto& nodes = core_.nodes();
  for (const auto& [id, node] : nodes) {
    if (node.slot_count > 0 || !IsReplaced(node) || IsMissingVoter(core_, node)) continue;
    if (core_.me().primary == id && !local.loading) LogRefusal(core_.ReplicateNobody(local.now, effects), effects);
    const auto follows = [&lost = id](const auto& entry) { return entry.second.primary == lost; };
    if (std::ranges::any_of(nodes, follows)) continue;
    if (!core_.Forget(local.now, id.str(), effects)) core_.Announce(local.now, effects);
    return;
  }
}

// Whether a new node has the name of this dead one, or its address if it has no name. Node names need not be unique, so
// the new node must be idle, and must have joined after the last message of the dead one.
bool Agent::IsLost(const NodeView& node) const {
  if (!node.endpoint.hostname.empty() || node.human_nodename.empty()) return IsReplaced(node);
  return IsDown(node) && std::ranges::any_of(core_.nodes(), [&](const auto& entry) {
           const NodeView& other = entry.second;
           return !IsDown(other) && !HasDuties(other) && other.human_nodename == node.human_nodename &&
                  other.created_ms >= node.data_received_ms;
         });
}

// A restarted primary waits for the copies of its in-sync replicas. An address alone does not show that one is gone,
// because the replica may return at another.
void Agent::ForgetLostReplica(const Local& local, Effects& effects) {
  if (!core_.ComparesWithReplicas()) return;
  for (const auto& [id, node] : core_.nodes()) {
    if (node.shard_id != core_.me().shard_id || node.slot_count > 0 || AnnouncedName(node).empty() || !IsLost(node) ||
        IsMissingVoter(core_, node))
      continue;
    if (!core_.Forget(local.now, id.str(), effects)) core_.Announce(local.now, effects);
    return;
  }
}

// Whether an idle node has this dead node's name, which no third node has. Some deployments give all nodes one name.
bool Agent::HasSoleNamesake(const NodeView& node) const {
  std::vector<const NodeView*> namesakes;
  for (const NodeView* other : core_.all_nodes())
    if (other != &node && AnnouncedName(*other) == AnnouncedName(node)) namesakes.push_back(other);
  return namesakes.size() == 1 && IsReachable(*namesakes[0]) && !HasDuties(*namesakes[0]) && !Votes(*namesakes[0]);
}

// The plan forgets dead nodes only while it has a majority. If every unreachable node is lost, no other side can have
// one. A mistake would split the cluster, so IsLost() alone is not enough.
void Agent::ForgetLostVoters(const Local& local, Effects& effects) {
  if (!core_.voters().listed() || HasMajority(core_)) return;
  const auto may_return = [&](const NodeView* node) {
    if (!IsDown(*node)) return false;
    return !IsLost(*node) || !(AnnouncedName(*node).empty() ? local.replaces_lost_shards : HasSoleNamesake(*node));
  };
  if (std::ranges::any_of(core_.all_nodes(), may_return)) return;
  std::vector<NodeId> lost;
  for (const NodeView* node : core_.all_nodes())
    if (IsDown(*node) && IsListedVoter(*node) && node->slot_count == 0) lost.push_back(node->id);
  for (const NodeId& id : lost) LogRefusal(core_.Forget(local.now, id.str(), effects), effects);
}

// Each node decides by itself, because CLUSTER FORGET of an owner of slots does not spread.
void Agent::GiveUpLostShard(const Local& local, Effects& effects) {
  const auto& nodes = core_.nodes();
  for (const auto& [id, node] : nodes) {
    if (node.slot_count == 0 || !IsLost(node)) continue;
    const NodeView* best_copy = nullptr;
    bool awaits_replica = false;
    for (const auto& [replica_id, replica] : nodes) {
      if (replica.primary != id || IsLost(replica)) continue;
      awaits_replica |= IsDown(replica) || replica.copy.state == CopyState::kStarting;
      if (replica.copy.of_this_shard() && (best_copy == nullptr || IsBetter(replica.copy, best_copy->copy)))
        best_copy = &replica;
    }
    // Without a majority there is no election. If every unreachable node is lost, no other side can hold one either.
    const auto may_return = [this](const auto& entry) { return IsDown(entry.second) && !IsLost(entry.second); };
    if (best_copy == &core_.me() && !HasMajority(core_) && std::ranges::none_of(nodes, may_return)) {
      LogRefusal(core_.Failover(local.now, FailoverMode::kTakeover, effects), effects);
      return;
    }
    if (awaits_replica || best_copy != nullptr || local.loading) continue;
    const std::string warning = fmt::format(
        "Giving up the {} slots of node {} with their data, because a new node has replaced it and no copy "
        "is left (cluster-replace-lost-shards)",
        node.slot_count, id.view());
    if (core_.me().primary == id) LogRefusal(core_.ReplicateNobody(local.now, effects), effects);
    if (!core_.Forget(local.now, id.str(), effects)) effects.emplace_back(Note{Severity::kWarning, warning});
    return;
  }
}

// The new owner's claim may still be on its way for a while, and the reports may be older than that claim.
bool Agent::HasLongUnclaimedSlots(Millis now) const {
  return now - all_claimed_ms_ > 2 * core_.options().node_timeout_ms && core_.Unclaimed().any();
}

// A node that has missed the last claim of a lost node still sees the slots at their former owner.
void Agent::ReleaseUnclaimedSlots(const Local& local, Effects& effects) {
  if (!HasLongUnclaimedSlots(local.now)) return;
  int claimed = 0;
  for (const Member& member : Observe(local).members) {
    if (!member.report || !member.report->busy.empty()) return;
    claimed += member.report->slots;
  }
  if (claimed < kSlotCount) LogRefusal(core_.DelSlots(local.now, core_.Unclaimed(), effects), effects);
}

void Agent::RememberNames() {
  std::vector<uint64_t>& names = saved_.names;
  for (const auto& [id, node] : core_.nodes()) {
    if (!HasDuties(node) || AnnouncedName(node).empty()) continue;
    const uint64_t digest = DigestOfText(AnnouncedName(node));
    if (std::ranges::count(names, digest) == 0) names.push_back(digest);
  }
  if (names.size() > kNamesMax) names.erase(names.begin(), names.end() - kNamesMax);
}

std::vector<NodeId> Agent::FindReturnedNodes() const {
  std::vector<NodeId> returned;
  for (const auto& [id, node] : core_.nodes())
    if (!HasDuties(node) && std::ranges::count(saved_.names, DigestOfText(AnnouncedName(node))) != 0)
      returned.push_back(id);
  return returned;
}

std::string Agent::FindSeedsProblem(const std::vector<Answer>& answers, const Report& own) const {
  if (!seeds_) return "the seeds have not been contacted yet";
  std::string problem = seeds_->problem;
  for (const Answer& answer : answers) {
    if (answer.report && IsMember(answer.report->id)) continue;
    const bool is_seed = std::ranges::count(seeds_->addresses, answer.address) != 0;
    if (!is_seed && !(answer.proven && answer.report->owners != 0)) continue;
    const std::string reason = WhyNotAdmitted(answer, own);
    problem = fmt::format("waiting for the {} {}: {}", is_seed ? "seed" : "node", answer.address.Text(),
                          reason.empty() ? "it is joining" : reason);
    if (answer.report && !reason.empty()) break;  // the most useful kind of reason
  }
  return problem;
}

}  // namespace tessera::cluster::shape
