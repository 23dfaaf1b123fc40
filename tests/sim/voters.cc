// Failover groups and `cluster-voters all` in the simulator: how a group starts and finds its members, what an operator
// changes, how a voter stops, and when the voters are in order.
#include <algorithm>

#include "cluster/voting/spread.h"
#include "fmt/format.h"
#include "tests/sim/world.h"

namespace tessera::sim {

void World::CreateGroup() {
  for (int n = 0; n < size(); ++n) {
    Restart(n);
    if (random_.Chance(0.3)) Run(random_.Below(config_.options.node_timeout_ms));
  }
  std::string why;
  if (!RunUntil(30000, [&] { return Converged(&why); })) return Violate("the group does not form: " + why);
  Count("formation ms", static_cast<uint64_t>(now()));
  if (config_.write_every_ms > 0) ClientLoop();
}

void World::ResolveMembers(int node) {
  for (int member = 0; member < size(); ++member) {
    if (servers_[node].unlisted == member) continue;
    cluster::SeedsResolved resolved = {{{.ip = servers_[member].ip, .bus_port = 16379}}, MemberName(member)};
    scheduler_.After(random_.Below(50), [this, node, life = servers_[node].life, resolved] {
      if (servers_[node].life == life && !servers_[node].paused) Deliver(node, {resolved});
    });
  }
}

std::string World::MemberName(int node) { return fmt::format("n{}", node); }

void World::Configure(int node, int unlisted, bool all_vote) {
  servers_[node].unlisted = unlisted;
  servers_[node].all_vote = all_vote;
  if (!IsAlive(node)) return;
  const std::string error =
      Admin(node, [&](Core& c, Millis at, Effects& e) { return c.SetOptions(at, OptionsOf(node), e), std::string(); });
  if (error.empty() || error == kNotOnDiskYet) return;
  scheduler_.After(100, [this, node] { Configure(node, servers_[node].unlisted, servers_[node].all_vote); });
}

std::string World::FailOverGroup(int node) {
  // Any replica may end up being asked.
  for (Server& s : servers_)
    if (s.core && !s.core->ManualFailoverInProgress()) s.asked_at_ms = -1;
  const std::string error = Admin(node, [](Core& c, Millis at, Effects& e) { return c.StartGroupFailover(at, {}, e); });
  if (error.empty()) Count("failovers asked for");
  return error;
}

void World::Stop(int node) {
  constexpr Millis kHandOverMs = 5000;
  if (!Serves(node) || !stopping_.insert(node).second) return;
  std::vector<cluster::ReplicaProgress> online;
  for (Server& s : servers_) {
    if (!s.core || !s.link_up || s.link_node != node) continue;
    online.push_back({s.core->self(), s.offset()});
    if (!s.core->ManualFailoverInProgress()) s.asked_at_ms = -1;
  }
  Admin(node, [&](Core& c, Millis at, Effects& e) { return c.HandOver(at, kHandOverMs, online, e); });
  Count("clean stops");
  GoOnStopping(node, servers_[node].life, now() + 2 * kHandOverMs, /*has_begun=*/false);
}

void World::GoOnStopping(int node, uint32_t life, Millis deadline_ms, bool has_begun) {
  const auto runs = [&] { return IsAlive(node) && servers_[node].life == life; };
  if (runs() && !has_begun && core(node).hand_over() != cluster::HandOverState::kUnderWay) {
    Admin(node, [](Core& c, Millis at, Effects& e) { return c.BeginStop(at, true, e), std::string(); });
    has_begun = true;
  }
  if (runs() && now() < deadline_ms && !(has_begun && core(node).MayExit()))
    return scheduler_.After(5, [=, this] { GoOnStopping(node, life, deadline_ms, has_begun); });
  if (runs()) Crash(node, Death::kProcess);
  stopping_.erase(node);
}

// The majority must outlive each zone, and as many failed nodes as if the primaries voted.
std::string World::DisorderOfSpreadVoters() const {
  std::map<int, size_t> by_zone;
  size_t voters = 0, primaries = 0;
  for (int n = 0; n < size(); ++n) {
    if (core(n).voters().next || core(n).voters() != core(0).voters())
      return fmt::format("n{} has the voters {}", n, core(n).voters().Text());
    primaries += ServesSlots(core(n).me()) ? 1 : 0;
    voters += Votes(core(n).me()) ? 1 : 0;
    by_zone[ZoneOf(n)] += Votes(core(n).me()) ? 1 : 0;
  }
  if (voters < std::max(core(0).voters().list.size(), std::min(primaries, cluster::kSpreadVotersMax)))
    return fmt::format("only {} nodes vote", voters);
  for (const auto& [zone, count] : by_zone)
    if (2 * count >= voters) return fmt::format("zone {} has {} of {} voters", zone, count, voters);
  return "";
}

std::string World::DisorderOfVoters() const {
  if (config_.options.spreads_voters) return DisorderOfSpreadVoters();
  if (!config_.options.in_group() && !config_.options.all_vote) return "";
  cluster::VoterList everybody;
  for (int n = 0; n < size(); ++n) everybody.push_back(core(n).self());
  std::ranges::sort(everybody);
  for (int n = 0; n < size(); ++n) {
    const cluster::Voters& voters = core(n).voters();
    if (voters.next || voters.list != everybody || voters != core(0).voters())
      return fmt::format("n{} has the voters {}", n, voters.Text());
    if (config_.options.in_group() && !IsWitness(n) && core(n).me().is(cluster::kPrimary) &&
        core(n).me().slot_count == 0)
      return fmt::format("n{} has no role: {}", n, core(n).GroupWaitsFor());
  }
  return "";
}

}  // namespace tessera::sim
