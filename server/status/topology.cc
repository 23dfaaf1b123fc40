#include "server/status/topology.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "cluster/membership/quorum.h"
#include "server/status/units.h"

namespace tessera::status {
namespace {

// An operator does not know a machine by such a name.
bool IsBootId(std::string_view host) {
  return host.size() == 36 && std::ranges::count(host, '-') == 4 &&
         host.find_first_not_of("0123456789abcdef-") == host.npos;
}

std::string MachineAddressOf(const Member& member) {
  const std::string& host = member.address.host;
  return host.starts_with("127.") || host == "::1" ? "localhost" : host;
}

void AddToPlace(const Member& member, const std::string& place, Places& places) {
  if (place.empty()) {
    ++places.unknown;
    return;
  }
  places.by_member[&member] = place;
  places.first_member.emplace(place, &member);
}

// A node that reports no host is on that of the other nodes with its address.
void FindHosts(Topology& topology) {
  std::map<std::string, std::set<std::string>> hosts_at;
  MemberList without_host;
  for (const Member* member : topology.running) {
    if (const std::string& host = member->report.host; host.empty()) {
      without_host.push_back(member);
    } else {
      AddToPlace(*member, host, topology.hosts);
      hosts_at[MachineAddressOf(*member)].insert(host);
    }
  }
  for (const Member* member : without_host) {
    const std::string address = MachineAddressOf(*member);
    const std::set<std::string>& hosts = hosts_at[address];
    const std::string host = hosts.empty() ? address : hosts.size() == 1 ? *hosts.begin() : "";
    AddToPlace(*member, host, topology.hosts);
    topology.hosts.by_address += host.empty() ? 0 : 1;
  }
}

// If no node reports its voting, all run Redis or Valkey, whose primaries vote.
VotingReport NewestVoting(const MemberList& members) {
  const VotingReport* newest = nullptr;
  for (const Member* member : members) {
    const NodeReport& report = member->report;
    if (report.voting && (newest == nullptr || report.voting->version > newest->version)) newest = &*report.voting;
  }
  return newest != nullptr ? *newest : VotingReport{.lists = {{}}};
}

void FindVoters(Topology& topology) {
  const VotingReport newest = NewestVoting(topology.running);
  topology.primaries_vote = newest.lists.size() == 1 && newest.lists[0].size == 0;
  std::set<const Member*> unknown;
  for (size_t i = 0; i < newest.lists.size(); ++i) {
    VoterSet& voters = topology.voters.emplace_back(VoterSet{static_cast<size_t>(newest.lists[i].size)});
    if (voters.size == 0) {
      voters.size = topology.shards.size();
      for (const ShardMembers& shard : topology.shards)
        if (!IsDown(*shard.primary)) voters.running.push_back(shard.primary);
      continue;
    }
    for (const Member* member : topology.running) {
      const std::optional<VotingReport>& own = member->report.voting;
      const bool is_current = own && own->version == newest.version && own->lists.size() == newest.lists.size();
      if (!is_current || own->lists[i].has_this_node) voters.running.push_back(member);
      if (!is_current && voters.size != topology.survey.members.size()) unknown.insert(member);
    }
  }
  topology.unknown_votes = unknown.size();
}

// Without the plan, every idle node is assumed to be one.
void FindSpares(Topology& topology) {
  const std::optional<Plan>& plan = topology.survey.plan;
  if (!topology.has_shape || (plan && plan->state == "paused")) return;
  for (const Member* member : topology.running) {
    if (member->role != Member::Role::kPrimary || !member->slots.empty()) continue;
    if (!plan || (plan->roles.contains(member->id) && plan->roles.at(member->id) == "spare"))
      topology.spares.push_back(member);
  }
}

}  // namespace

const std::string& Places::Of(const Member& member) const {
  static const std::string kUnknown;
  const auto found = by_member.find(&member);
  return found == by_member.end() ? kUnknown : found->second;
}

std::string Places::Name(const std::string& place) const {
  if (kind == "host" && IsBootId(place)) return "the host of " + NameOf(*first_member.at(place));
  return fmt::format("{} {}", kind, Printable(place));
}

bool VoterSet::IsMajority(size_t votes) const {
  return cluster::Tally{.agreeing = static_cast<int>(votes), .voters = static_cast<int>(size)}.reached();
}

std::map<std::string, size_t> VoterSet::FatalPlaces(const Places& places) const {
  std::map<std::string, size_t> remaining;
  for (const Member* voter : running)
    if (const std::string& place = places.Of(*voter); !place.empty())
      --remaining.try_emplace(place, running.size()).first->second;
  std::erase_if(remaining, [this](const auto& place) { return IsMajority(place.second); });
  return remaining;
}

Topology::Topology(const Survey& of, std::vector<ShardMembers> with_shards)
    : survey(of), shards(std::move(with_shards)) {
  for (const Member& member : survey.members) {
    if (IsDown(member)) continue;
    running.push_back(&member);
    has_shape |= member.report.has_shape;
    without_report += HasReport(member) ? 0 : 1;
    unknown_minimums += member.report.rules.minimum_may_be_higher ? 1 : 0;
    AddToPlace(member, member.report.zone, zones);
  }
  FindHosts(*this);
  FindVoters(*this);
  FindSpares(*this);
}

bool IsWorkingReplica(const Member& replica) {
  const NodeReport& report = replica.report;
  return !IsDown(replica) && replica.is_electable && report.link_is_up && !report.loading && !report.disk_fails &&
         report.disk_problem.empty();
}

bool CanTakeOver(const Member& replica) {
  const NodeReport& report = replica.report;
  if (report.rules.would_stand) return *report.rules.would_stand && !IsDown(replica);
  return IsWorkingReplica(replica);
}

}  // namespace tessera::status
