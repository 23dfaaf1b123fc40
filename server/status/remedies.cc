#include "server/status/remedies.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "cluster/membership/quorum.h"
#include "cluster/voting/spread.h"
#include "server/status/units.h"

namespace tessera::status {
namespace {

// Every primary renews its lease with half of the voters, which costs too much in a large cluster.
constexpr size_t kAllVotersMax = 2 * cluster::kSpreadVotersMax;
// Bounds the work if a node reports an absurd minimum of replicas.
constexpr size_t kAddedNodesMax = 10'000;

// How many of the voters may be lost.
size_t LargestMinority(size_t voters) {
  return voters - static_cast<size_t>(cluster::Tally{.voters = static_cast<int>(voters)}.needed());
}

// The spares of a declared shape do not vote.
MemberList PossibleVoters(const Topology& topology) {
  MemberList members = topology.running;
  if (topology.has_shape)
    std::erase_if(members, [](const Member* one) { return one->role == Member::Role::kPrimary && one->slots.empty(); });
  return members;
}

// New voters must survive the loss of any of `places`, and must not give up what the present ones survive.
bool AreBetterVoters(const MemberList& members, const Topology& topology, const Places& places) {
  const VoterSet voters = {members.size(), members};
  const Places& others = &places == &topology.zones ? topology.hosts : topology.zones;
  return !members.empty() && voters.FatalPlaces(places).empty() &&
         (voters.FatalPlaces(others).empty() || !topology.voters[0].FatalPlaces(others).empty());
}

bool AllVotersWouldHelp(const Topology& topology, const Places& places) {
  const auto has_option = [](const Member* member) {
    return std::ranges::any_of(member->report.uniform_options,
                               [](const std::string& option) { return option.starts_with("cluster-voters="); });
  };
  return topology.primaries_vote && topology.running.size() <= kAllVotersMax &&
         topology.running.size() == topology.survey.members.size() &&
         std::ranges::all_of(topology.running, has_option) &&
         AreBetterVoters(PossibleVoters(topology), topology, places);
}

bool SpreadVotersWouldHelp(const Topology& topology, const Places& places) {
  std::vector<cluster::PossibleVoter> possible;
  std::map<cluster::NodeId, const Member*> by_id;
  for (const Member* member : PossibleVoters(topology)) {
    if (!cluster::NodeId::IsValid(member->id)) continue;
    const cluster::NodeId id(member->id);
    by_id[id] = member;
    possible.push_back({.id = id,
                        .place = cluster::PlacementOf(topology.zones.Of(*member), topology.hosts.Of(*member)),
                        .serves_slots = !member->slots.empty()});
  }
  MemberList chosen;
  for (const cluster::NodeId& id : SpreadVoters(std::move(possible), topology.shards.size(), /*is_outage=*/false))
    chosen.push_back(by_id.at(id));
  return AreBetterVoters(chosen, topology, places);
}

// The replicas whose failovers leave `place` a minority of the primaries, and give no other zone or host more than
// that. Empty if there are too few.
std::vector<std::string> HelpfulFailovers(const Topology& topology, const Places& places, const std::string& place) {
  const size_t limit = LargestMinority(topology.shards.size());
  const Places* const kinds[] = {&topology.zones, &topology.hosts};
  std::map<const Places*, std::map<std::string, size_t>> primaries;
  for (const Places* kind : kinds)
    for (const ShardMembers& shard : topology.shards) ++primaries[kind][kind->Of(*shard.primary)];

  std::vector<std::string> names;
  for (const ShardMembers& shard : topology.shards) {
    if (places.Of(*shard.primary) != place || primaries[&places][place] <= limit) continue;
    const auto successor = std::ranges::find_if(shard.replicas, [&](const Member* replica) {
      const auto fits = [&](const Places* kind) {
        const std::string& target = kind->Of(*replica);
        return target.empty() || target == kind->Of(*shard.primary) || primaries[kind][target] < limit;
      };
      return IsWorkingReplica(*replica) && CanTakeOver(*replica) && places.Of(*replica) != place &&
             std::ranges::all_of(kinds, fits);
    });
    if (successor == shard.replicas.end()) continue;
    for (const Places* kind : kinds) {
      --primaries[kind][kind->Of(*shard.primary)];
      ++primaries[kind][kind->Of(**successor)];
    }
    names.push_back(NameOf(**successor));
  }
  const bool helps = std::ranges::all_of(primaries[&places], [limit](const auto& one) { return one.second <= limit; });
  return helps ? names : std::vector<std::string>();
}

// The plan chooses the primaries, and would undo a manual failover. Empty if no choice of voters helps.
std::string RemedyWithShape(const Topology& topology, const Places& places) {
  if (!SpreadVotersWouldHelp(topology, places)) return {};
  std::vector<std::string> set_explicitly;
  for (const Member* member : topology.running) {
    const std::optional<VotingReport>& voting = member->report.voting;
    if (voting && voting->option != "auto") set_explicitly.push_back(NameOf(*member));
  }
  if (!set_explicitly.empty())
    return fmt::format(
        "Set cluster-voters to its default, auto, on {}",
        set_explicitly.size() == topology.running.size() ? "every node" : ListText(set_explicitly, "and"));
  return "The cluster spreads its voters by itself, once all nodes are up and have the shape";
}

std::string RemedyWithPrimaries(const Topology& topology, const Places& places, const std::string& place) {
  const bool all_helps = AllVotersWouldHelp(topology, places);
  if (const std::vector<std::string> names = HelpfulFailovers(topology, places, place); !names.empty())
    return fmt::format("Run CLUSTER FAILOVER on {}{}{}", ListText(names, "and"),
                       names.size() > 1 ? ", one at a time" : "",
                       all_helps ? ", or set cluster-voters all on every node" : "");
  if (all_helps) return "Set cluster-voters all on every node";
  const size_t shards = topology.shards.size();
  if (places.first_member.size() * LargestMinority(shards) >= shards)
    return fmt::format("Move primaries out of {}, until no {} has half of them", places.Name(place), places.kind);
  // Only one, two or four primaries cannot be spread over three places.
  return fmt::format("Grow to {} shards, so that no {} has half of the primaries", shards < 3 ? 3 : 5, places.kind);
}

// "2 spares: 1 in zone a and 1 in zone b". The loss of each place in `needed` must leave that many of the new nodes.
std::string NodesToAdd(std::string_view noun, const Places& places, std::map<std::string, int64_t> needed) {
  const auto most = [&needed] {
    return std::ranges::max_element(needed, {}, [](const auto& one) { return one.second; })->second;
  };
  if (places.kind == "host")
    return fmt::format("{} on {}", Counted(static_cast<size_t>(most()), noun),
                       most() == 1 ? "a new host" : "new hosts");
  if (places.first_member.size() < 2) return Counted(static_cast<size_t>(most()), noun) + " in another zone";

  // A node helps every zone but its own, so it goes to the one that needs least.
  for (const auto& [place, member] : places.first_member) needed.try_emplace(place, 0);
  std::map<std::string, size_t> added;
  size_t total = 0;
  for (; most() > 0 && total < kAddedNodesMax; ++total) {
    const std::string best = std::ranges::min_element(needed, {}, [](const auto& one) { return one.second; })->first;
    for (auto& [place, nodes] : needed) nodes -= place != best && nodes > 0 ? 1 : 0;
    ++added[best];
  }
  std::vector<std::string> parts;
  for (const auto& [place, nodes] : added) parts.push_back(fmt::format("{} in {}", nodes, places.Name(place)));
  if (parts.size() == 1) return fmt::format("{} in {}", Counted(total, noun), places.Name(added.begin()->first));
  return fmt::format("{}: {}", Counted(total, noun), ListText(parts, "and"));
}

// The minimums that the remaining replicas would meet, as "option value".
std::string LowerMinimums(const Topology& topology, const Shortages& shortages) {
  cluster::WriteMinimum present;
  int64_t missing = 0;
  for (const auto& [place, shortage] : shortages)
    for (const auto& [number, replicas] : shortage.missing) missing = std::max(missing, replicas);
  for (const Member* member : topology.running) {
    present.replicas = std::max(present.replicas, member->report.rules.minimum.replicas);
    present.in_sync = std::max(present.in_sync, member->report.rules.minimum.in_sync);
  }
  std::vector<std::string> settings;
  for (const auto& [option, value] :
       {std::pair("min-sync-replicas", present.in_sync), std::pair("min-replicas-to-write", present.replicas)})
    if (value > 0) settings.push_back(fmt::format("{} {}", option, std::max<int64_t>(value - missing, 0)));
  return ListText(settings, "and");
}

// A further member would vote too, and could give its place half of the voters. A witness votes already.
std::string RemedyForWritesOfGroup(const Topology& topology, const Places& places, const Shortages& shortages) {
  MemberList witnesses = topology.running;
  std::erase_if(witnesses, [](const Member* member) { return member->role != Member::Role::kWitness; });
  const auto is_cured = [&](const auto& one) {
    return MissingReplicas(topology.shards[0], places, one.first, witnesses) == 0;
  };
  if (!std::ranges::all_of(shortages, is_cured))
    return fmt::format("Set {} on every node, if fewer copies of a write are enough",
                       LowerMinimums(topology, shortages));
  std::vector<std::string> names;
  for (const Member* witness : witnesses) names.push_back(NameOf(*witness));
  return fmt::format("Restart {} with failover-witness no", ListText(names, "and"));
}

}  // namespace

std::string RemedyForWrites(const Topology& topology, const Places& places, const Shortages& shortages) {
  const size_t first = shortages.begin()->second.missing.begin()->first;
  for (const Member* replica : topology.shards[first - 1].replicas)
    if (IsDown(*replica)) return "Bring back " + NameOf(*replica);
  if (topology.survey.kind == Survey::Kind::kGroup) return RemedyForWritesOfGroup(topology, places, shortages);

  std::map<std::string, int64_t> needed;
  if (topology.has_shape) {
    // New nodes would first fill the vacant places of the shape.
    const std::optional<Plan>& plan = topology.survey.plan;
    if (plan && plan->state != "done") return "See the plan, which is not done";
    for (const auto& [place, shortage] : shortages) needed[place] = shortage.total() - shortage.spares;
    return "Add " + NodesToAdd("spare", places, needed);
  }
  std::set<size_t> shards;
  for (const auto& [place, shortage] : shortages) {
    if (shortage.missing.contains(first)) needed[place] = shortage.missing.at(first);
    for (const auto& [number, replicas] : shortage.missing) shards.insert(number);
  }
  const std::string replicas = NodesToAdd("replica", places, needed);
  const std::string remedy =
      fmt::format("Give shard {} another {}", first, replicas.starts_with("1 ") ? replicas.substr(2) : replicas);
  return shards.size() == 1 ? remedy
                            : fmt::format("{}. Then check {}", remedy, Counted(shards.size() - 1, "more shard"));
}

std::string RemedyForMajority(const Topology& topology, const Places& places, const std::string& place) {
  const VoterSet& voters = topology.voters[0];
  const bool group_forms = topology.survey.kind == Survey::Kind::kGroup && topology.primaries_vote;
  if (topology.voters.size() > 1 || group_forms) return "The voters are changing. Check again when that has ended";
  if (voters.running.size() < voters.size) return "Bring back the voters that are down";
  if (places.unknown > 0 || topology.without_report > 0)
    return fmt::format("Place the voters so that no {} has half of them", places.kind);
  if (std::ssize(places.first_member) < cluster::kPlacesForMajority) {
    if (topology.running.size() < topology.survey.members.size()) return "Bring back the nodes that are down";
    return fmt::format("Use a third {0}, so that no {0} has half of the voters", places.kind);
  }
  if (!topology.has_shape && topology.primaries_vote) return RemedyWithPrimaries(topology, places, place);
  if (std::string remedy = topology.has_shape ? RemedyWithShape(topology, places) : ""; !remedy.empty()) return remedy;
  // Adding nodes would not do for a shape, because they become spares.
  return fmt::format("Move nodes out of {}, until no {} has half of them", places.Name(place), places.kind);
}

std::string RemedyForShard(const Topology& topology, const Places& places, const ShardMembers& shard,
                           const std::string& shard_name) {
  const std::string& place = places.Of(*shard.primary);
  const Member* beside_primary = nullptr;
  for (const Member* replica : shard.replicas) {
    if (IsDown(*replica)) continue;
    const std::string name = NameOf(*replica);
    if (places.Of(*replica) == place) {
      beside_primary = replica;
    } else if (!replica->is_electable) {
      return fmt::format("Set cluster-replica-no-failover no on {}, if it may become a primary", name);
    } else if (IsWorkingReplica(*replica) && replica->report.is_outside_in_sync_set) {
      return fmt::format("Get {} into the in-sync set: see target-sync-replicas and sync-eligible", name);
    } else {
      return fmt::format("Wait until {} is in sync, or see its log", name);
    }
  }
  for (const Member* replica : shard.replicas)
    if (IsDown(*replica)) return "Bring back " + NameOf(*replica);
  const std::optional<Plan>& plan = topology.survey.plan;
  if (plan && plan->replicas_per_shard == 0) return "Raise cluster-replicas-per-shard, and add nodes";
  if (plan && plan->state != "done") return "See the plan, which is not done";
  if (plan && beside_primary != nullptr)
    return fmt::format("Add a node outside {}, and then drain {}", places.Name(place), NameOf(*beside_primary));
  return fmt::format("Give {} a replica outside {}", shard_name, places.Name(place));
}

}  // namespace tessera::status
