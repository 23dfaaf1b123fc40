// Decides which unknown nodes this node meets. Nodes that know of no slots may always meet each other. Otherwise the
// joining node sends the first request and chooses one cluster, so that two clusters are never merged through it.
#include <fmt/core.h>

#include <algorithm>

#include "cluster/shape/agent.h"

namespace tessera::cluster::shape {

bool Agent::IsMember(const NodeId& id) const {
  const NodeView* node = core_.Find(id.view());
  return node != nullptr && !node->is(kHandshake);
}

// A node with a host name may be alive at a new address, even if another node has its old one.
bool Agent::IsReplaced(const NodeView& node) const {
  if (!IsDown(node)) return false;
  if (node.endpoint.hostname.empty()) return node.volume_lost || node.is(kNoAddress);
  return std::ranges::any_of(core_.nodes(), [&](const auto& entry) {
    const NodeView& other = entry.second;
    return !IsDown(other) && other.endpoint.hostname == node.endpoint.hostname &&
           (node.is(kNoAddress) || other.endpoint.bus_port == node.endpoint.bus_port);
  });
}

std::string Agent::WhyNotAdmitted(const Answer& answer, const Report& own) const {
  if (!answer.report) return answer.problem;
  const Report& candidate = *answer.report;
  if (!answer.proven) return "its cluster-join-secret differs from this node's";
  if (candidate.declaration.shape.shards == 0) return "it has no declared shape";
  if (own.owners == 0) return {};
  // A forgotten node that returns with its files sees the same owners as soon as they have answered its pings.
  if (candidate.owners != 0 && candidate.owners != own.owners)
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
    core_.Meet(local.now, candidate->address.ip, candidate->address.port, candidate->bus_port, effects);
  hurried_ |= !meeting;
}

// While slots have no owner the planner waits for every node, also for one that lost its volume. Its replicas decide
// first: only they may know that it had taken slots.
void Agent::ForgetReplaced(const Local& local, Effects& effects) {
  if (core_.Figures().slots_assigned == kSlotCount) return;
  const auto& nodes = core_.nodes();
  for (const auto& [id, node] : nodes) {
    if (node.slot_count > 0 || !IsReplaced(node)) continue;
    if (core_.me().primary == id && !local.loading) core_.ReplicateNobody(local.now, effects);
    const auto follows = [&lost = id](const auto& entry) { return entry.second.primary == lost; };
    if (std::ranges::any_of(nodes, follows)) continue;
    if (core_.Forget(local.now, id.str(), effects).empty()) core_.Announce(local.now, effects);
    return;
  }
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
