#include "tests/sim/checker.h"

#include <algorithm>
#include <utility>

#include "cluster/bus/message.h"
#include "fmt/format.h"
#include "tests/sim/history.h"
#include "tests/sim/world.h"

namespace tessera::sim {
namespace {

using cluster::NodeView;

uint64_t BigEndian(std::string_view bytes, size_t at, size_t size) {
  uint64_t v = 0;
  for (size_t i = 0; i < size; ++i) v = v << 8 | static_cast<unsigned char>(bytes[at + i]);
  return v;
}

Epoch NumberAfter(const std::string& text, std::string_view word) {
  size_t at = text.find(word, text.rfind("vars "));
  return at == std::string::npos ? 0 : std::strtoull(text.c_str() + at + word.size(), nullptr, 10);
}

}  // namespace

Checker::Process& Checker::process(int node) {
  if (processes_.size() <= static_cast<size_t>(node)) processes_.resize(static_cast<size_t>(node) + 1);
  return processes_[static_cast<size_t>(node)];
}

void Checker::Started(int node) {
  const Core& core = world_.core(node);
  Process& p = process(node);
  p.id = core.self().str();
  p.primary = core.me().is(cluster::kPrimary);
  p.config_epoch = core.me().config_epoch;
  p.cut_since_ms = -1;
  p.ordered_epochs.clear();
  Identity& identity = identities_[p.id];
  // What no message told may be forgotten; what was told may not.
  if (core.current_epoch() < identity.told)
    world_.Violate(
        fmt::format("n{} restarted in epoch {} after it told others {}", node, core.current_epoch(), identity.told));
  identity.current = core.current_epoch();
  OnSaved(node);
}

void Checker::OnSaved(int node) {
  const std::string& text = world_.server(node).disk.durable;
  Process& p = process(node);
  p.durable_current = NumberAfter(text, "currentEpoch ");
  p.durable_vote = NumberAfter(text, "lastVoteEpoch ");
}

void Checker::ExpectForcedRole(int node, bool expected) { process(node).forced_role = expected; }

void Checker::ExpectOrderedRequest(int node, Epoch epoch) { process(node).ordered_epochs.insert(epoch); }

void Checker::RestartWaiting() {
  for (Process& p : processes_) p.cut_since_ms = -1;
}

void Checker::OnSend(int node, int peer, std::string_view bytes) {
  Process& p = process(node);
  auto type = static_cast<cluster::MessageType>(BigEndian(bytes, 12, 2));
  Epoch epoch = BigEndian(bytes, 16, 8);
  Identity& identity = identities_[p.id];
  identity.told = std::max(identity.told, epoch);
  if (p.durable_current < epoch)
    world_.Violate(fmt::format("n{} tells epoch {} in a {} while its disk says {}", node, epoch,
                               cluster::MessageTypeName(type), p.durable_current));
  if (type == cluster::MessageType::kFailoverAuthRequest) CheckPaceOfRequests(node, epoch);
  if (type == cluster::MessageType::kUpdate) world_.Count("updates sent");
  if (type == cluster::MessageType::kFail) world_.Count("fail messages sent");
  if (type != cluster::MessageType::kFailoverAuthAck) return;

  world_.Count("votes given");
  std::string candidate = peer >= 0 && world_.IsAlive(peer) ? world_.core(peer).self().str() : "?";
  auto [vote, first] = identity.votes.emplace(epoch, candidate);
  if (!first)
    world_.Violate(
        fmt::format("n{} votes a second time in epoch {}: for {} after {}", node, epoch, candidate, vote->second));
  if (p.durable_vote < epoch)
    world_.Violate(
        fmt::format("n{} sends its vote of epoch {} before it is on disk ({})", node, epoch, p.durable_vote));
}

void Checker::CheckPaceOfRequests(int node, Epoch epoch) {
  constexpr cluster::Millis kRequestMs = 500;
  constexpr int kRequestsAtOnce = 10;
  world_.Count("vote requests sent");
  Process& p = process(node);
  if (std::exchange(p.requested, epoch) == epoch) return;
  // An operator who repeats CLUSTER FAILOVER orders one request each time.
  const cluster::Millis ordered_ms = world_.server(node).asked_at_ms;
  if (ordered_ms >= 0 && std::exchange(p.ordered_ms, ordered_ms) != ordered_ms) return;
  // The requests of several orders leave together if they have waited for the same save.
  if (p.ordered_epochs.erase(epoch) != 0) return;
  p.requests_paid_ms = std::max(p.requests_paid_ms, world_.now()) + kRequestMs;
  if (p.requests_paid_ms > world_.now() + kRequestsAtOnce * kRequestMs)
    world_.Violate(fmt::format("n{} asks for votes in one epoch after the other, now in {}", node, epoch));
}

void Checker::ForgetGroup() {
  voters_.clear();
  winners_.clear();
}

void Checker::CheckVoters(int node) {
  const cluster::Voters& voters = world_.core(node).voters();
  if (voters.counts_primaries()) process(node).default_rule_ms = world_.now();
  if (std::exchange(process(node).voters_version, voters.version) == voters.version) return;
  process(node).earlier_voters = std::exchange(process(node).voters, voters);
  voters_forced_ |= process(node).forced_role && voters.version != 0;
  process(node).cut_since_ms = -1;
  // A node may die before its decision is on disk, but only with a value that any later ballot decides again.
  const auto [known, first] = voters_.emplace(voters.version, voters);
  if (first && voters.version != 0) world_.Count(voters.next ? "changes of the voters begun" : "lists of voters");
  if (known->second != voters && !voters_forced_)
    world_.Violate(
        fmt::format("n{} has the voters {}, another node had {}", node, voters.Text(), known->second.Text()));
}

bool Checker::HoldsLease(int node) const {
  const Server& s = world_.server(node);
  if (!s.core || !s.core->ok() || !ServesSlots(s.core->me()) || s.core->voters().counts_primaries()) return false;
  if (s.core->stopping()) return false;  // its writes are paused
  const cluster::Millis timeout = s.core->options().node_timeout_ms;
  // A lease from the default rule outlasts the switch to listed voters, and a TAKEOVER needs no other. Neither
  // does the winner of a manual failover, whose predecessor has paused its writes.
  const Process& p = processes_[static_cast<size_t>(node)];
  const bool hands_over = s.core->ManualFailoverInProgress() && world_.WritesPaused(node);
  if ((p.took_over || hands_over) && world_.now() - p.default_rule_ms <= 2 * timeout) return false;
  const bool clock_stood = s.stands_still_since_ms != 0 ||
                           (s.clock_stood_until_ms >= 0 && world_.now() - s.clock_stood_until_ms <= 2 * timeout);
  return !clock_stood && !s.core->in_doubt() && world_.LocalTime(node) <= s.core->lease_until_ms();
}

void Checker::CheckOnePrimary(int node) {
  if (voters_forced_ || !HoldsLease(node)) return;
  for (const int other : nodes_by_shard_[process(node).shard])
    if (other != node && HoldsLease(other))
      world_.Violate(fmt::format("n{} and n{} both hold the lease of their shard", node, other));
}

void Checker::TrackShard(int node) {
  const Core& core = world_.core(node);
  const cluster::NodeId shard = core.options().in_group() ? cluster::NodeId() : core.me().shard_id;
  const std::optional<cluster::NodeId> before = std::exchange(process(node).shard, shard);
  if (before == shard) return;
  nodes_by_shard_[before].erase(node);
  nodes_by_shard_[shard].insert(node);
}

void Checker::AfterStep(int node) {
  TrackShard(node);
  CheckVoters(node);
  CheckOnePrimary(node);
  const Core& core = world_.core(node);
  if (core.IsClone()) world_.Violate(fmt::format("n{} takes itself for a clone", node));
  Process& p = process(node);
  if (core.self().view() != p.id) {  // a hard reset made a new node of it
    p.id = core.self().str();
    p.primary = core.me().is(cluster::kPrimary);
    p.config_epoch = core.me().config_epoch;
    identities_[p.id].current = core.current_epoch();
    return;
  }
  Identity& identity = identities_[p.id];
  Epoch epoch = core.current_epoch();
  if (epoch < identity.current)
    world_.Violate(fmt::format("n{}'s epoch goes back from {} to {}", node, identity.current, epoch));
  identity.current = epoch;
  const NodeView& me = core.me();
  bool primary = me.is(cluster::kPrimary);
  if (primary && me.config_epoch > epoch)
    world_.Violate(fmt::format("n{}'s config epoch {} exceeds its epoch {}", node, me.config_epoch, epoch));
  if (primary != p.primary) {
    p.primary = primary;
    RoleChanged(node, p);
  } else if (primary && me.config_epoch != p.config_epoch) {
    world_.Count("config epochs raised without election");
    p.took_over |= world_.OperatorActs();  // BUMPEPOCH can make a replaced primary the equal of its successor
  }
  p.config_epoch = me.config_epoch;
}

void Checker::RoleChanged(int node, Process& p) {
  const Core& core = world_.core(node);
  p.cut_since_ms = -1;
  p.took_over = p.primary && p.forced_role;
  if (!p.primary) return world_.Count("primaries demoted");
  if (p.forced_role || world_.server(node).founds) return;
  Epoch epoch = core.me().config_epoch;
  world_.Count("elections won");
  constexpr uint64_t kForcedVersionStep = 1000;  // as in cluster/voting/electorate.cc
  const uint64_t forced_voters = core.voters().version / kForcedVersionStep;
  const std::string group =
      core.options().in_group() ? fmt::format("{} {}", core.me().shard_id.view(), forced_voters) : "";
  auto [winner, first] = winners_.emplace(std::pair(group, epoch), p.id);
  if (!first && winner->second != p.id)
    world_.Violate(fmt::format("n{} wins epoch {} that {} has won", node, epoch, winner->second));
  int votes = 0;
  for (auto& [id, identity] : identities_) {
    auto vote = identity.votes.find(epoch);
    if (vote != identity.votes.end() && vote->second == p.id) ++votes;
  }
  int electorate = 0;
  for (auto& [id, view] : core.nodes()) electorate += ServesSlots(view);
  const cluster::Voters& voters = world_.server(node).wins_before_change ? p.earlier_voters : core.voters();
  if (voters.listed()) {
    for (const cluster::VoterList& list : {voters.list, voters.next.value_or(voters.list)}) {
      const auto voted = std::ranges::count_if(list, [&](const cluster::NodeId& id) {
        const auto& given = identities_[id.str()].votes;
        return id == core.self() || (given.contains(epoch) && given.at(epoch) == p.id);
      });
      if (!list.empty() && static_cast<size_t>(voted) <= list.size() / 2)
        world_.Violate(fmt::format("n{} wins epoch {} with {} votes of {}", node, epoch, voted, list.size()));
    }
  } else if (votes < electorate / 2 + 1)
    world_.Violate(fmt::format("n{} wins epoch {} with {} votes of {}", node, epoch, votes, electorate));
}

std::vector<cluster::NodeId> Checker::Electorate(int node) const {
  std::vector<cluster::NodeId> voters;
  for (const NodeView* view : world_.core(node).all_nodes())
    if (Votes(*view)) voters.push_back(view->id);
  return voters;
}

bool Checker::IsCutOff(int node) const {
  const std::vector<cluster::NodeId> electorate = Electorate(node);
  size_t heard = 0;
  for (const cluster::NodeId& id : electorate) {
    int other = world_.IndexOf(id);
    if (other == node || (other >= 0 && world_.Running(other) && !world_.network().Blocked(other, node) &&
                          !world_.network().Blocked(node, other)))
      ++heard;
  }
  return heard < electorate.size() / 2 + 1;
}

void Checker::BeforePathsChange() {
  if (paths_changed_ms_ == world_.now()) return;
  paths_changed_ms_ = world_.now();
  for (int node = 0; node < world_.size(); ++node)
    if (world_.Running(node) && !IsCutOff(node)) process(node).cut_since_ms = -1;
}

void Checker::AfterTick(int node) {
  const Core& core = world_.core(node);
  Process& p = process(node);
  if (!ServesSlots(core.me()) || core.voters().next) {
    p.cut_since_ms = -1;
    return;
  }
  const bool cut = IsCutOff(node);
  // A new voter may have answered later than the one it replaces.
  const bool same_voters = std::exchange(p.electorate, Electorate(node)) == Electorate(node);
  if (!cut || !same_voters) p.cut_since_ms = -1;
  if (!cut) return;
  if (p.cut_since_ms < 0) p.cut_since_ms = world_.now();
  // Nothing can be answered that was asked later than this.
  cluster::Millis timeout = core.options().node_timeout_ms;
  if (world_.now() - p.cut_since_ms > timeout + 100 + world_.clock_deviation_ms(timeout)) {
    world_.Count("ticks of a primary cut off");
    if (core.ok())
      world_.Violate(fmt::format("n{} accepts writes though it has heard no majority for {} ms", node,
                                 world_.now() - p.cut_since_ms));
  }
}

}  // namespace tessera::sim
