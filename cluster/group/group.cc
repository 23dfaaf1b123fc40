#include "cluster/group/group.h"

#include <algorithm>
#include <set>
#include <tuple>

#include "cluster/core/core_impl.h"

namespace tessera::cluster {
namespace {

constexpr Millis kResolveFormingMs = 200, kResolveMissingMs = 1000, kResolveCompleteMs = 10000;
constexpr Millis kMeetAgainMs = 500;
// An election is the better way to replace a lost primary, so it gets this much time first.
constexpr Millis kElectionFirstMs = 2000;
constexpr Millis kFirstWaitingLogMs = 2000, kWaitingLogPeriodMs = 30000;
constexpr Millis kFailoverBeginsMs = 1000;

}  // namespace

// ---- names ----

NodeView* Group::NodeOf(const std::string& name) const {
  const auto found = members_.find(name);
  return found == members_.end() ? nullptr : d_.Lookup(found->second.id);
}

std::string_view Group::NameOf(const NodeId& id) const {
  for (const auto& [name, member] : members_)
    if (member.id == id) return name;
  return {};
}

const std::string* Group::FirstMissing() const {
  std::set<const NodeView*> seen;
  for (const std::string& name : d_.options.group.members)
    if (const NodeView* node = NodeOf(name); node == nullptr || !IsReachable(*node) || !seen.insert(node).second)
      return &name;
  return nullptr;
}

void Group::Map(const std::string& name, const NodeId& id) {
  if (std::ranges::count(d_.options.group.members, name) == 0) return;
  NodeView* old = NodeOf(name);
  if (members_[name].id == id) return;
  const NodeView* node = d_.Lookup(id);
  const bool is_new = NameOf(id).empty() && (node == nullptr || !Votes(*node));
  members_[name] = {.id = id};
  remapped_ms_ = d_.now;
  d_.Say(Severity::kNotice, "Member {} is {}", name, id == d_.me->id ? "this node" : "node " + id.str());
  if (is_new && old != nullptr && old != d_.me && !IsReachable(*old) && NameOf(old->id).empty())
    old->volume_lost = true;
  d_.map_changed = true;
  d_.WantSave();
}

// A node closes its link from a peer when that peer speaks on another. A probe or a handshake would therefore break the
// ordinary link to the same address, and on a slow network each break would lead to the next probe. That link shows
// who answers there just as well.
bool Group::IsDialled(const Endpoint& address) const {
  return std::ranges::any_of(d_.AllNodes(), [&](const NodeView* node) {
    return node != d_.me && node->endpoint.ip == address.ip && node->endpoint.bus_port == address.bus_port;
  });
}

void Group::OnResolved(const SeedsResolved& resolved) {
  for (const Endpoint& address : resolved.addresses)
    for (const NodeView* node : d_.AllNodes())
      if (IsReachable(*node) && node->endpoint.ip == address.ip && node->endpoint.bus_port == address.bus_port)
        return Map(resolved.member, node->id);
  for (const Endpoint& address : resolved.addresses)
    if (!IsDialled(address) && d_.Probe(nullptr, address, false))
      d_.links.at(d_.next_link - 1).member = resolved.member;
}

void Group::OnProbeAnswered(const std::string& name, const Header& header, const Endpoint& dialled) {
  Map(name, header.sender);
  const auto member = members_.find(name);
  const NodeView* node = NodeOf(name);
  if (node == d_.me && d_.me->endpoint.ip.empty()) d_.OnOwnAddress({.ip = dialled.ip, .guessed = true});
  if (member == members_.end() || node == d_.me || IsDialled(dialled)) return;
  if (node != nullptr && node->outbound_connected && !node->is(kPfail | kFail)) return;
  // A name may have several addresses. The first one that answers is used.
  if (member->second.met_ms != 0 && d_.now - member->second.met_ms < kMeetAgainMs) return;
  member->second.met_ms = d_.now;
  d_.StartHandshake(dialled.ip, d_.MainPort(dialled), dialled.bus_port);
}

void Group::OnOptionsChanged() {
  const auto& names = d_.options.group.members;
  if (std::erase_if(members_, [&](const auto& entry) { return std::ranges::count(names, entry.first) == 0; }) != 0)
    d_.WantSave();
  next_resolve_ms_ = 0;
  d_.me->member.list_digest = 0;
}

void Group::DropFormerMembers() {
  const std::vector<NodeView*> nodes = d_.AllNodes();
  for (NodeView* node : nodes) {
    if (Votes(*node) || node->outbound_connected || !node->is(kPfail | kFail) || node->slot_count != 0 ||
        node->id == d_.me->primary || !NameOf(node->id).empty())
      continue;
    d_.Say(Severity::kNotice, "Forgetting node {}, which is no member any more", NodeName(*node));
    d_.RemoveNode(node);
    d_.WantSave();
  }
}

void Group::OnTick() {
  const bool formed = d_.electorate.voters().listed();
  const Millis period = FirstMissing() == nullptr ? kResolveCompleteMs : formed ? kResolveMissingMs : kResolveFormingMs;
  if (d_.now >= next_resolve_ms_ || next_resolve_ms_ - d_.now > period) {
    next_resolve_ms_ = d_.now + period;
    d_.Emit(AskSeeds{});
  }
  DropFormerMembers();
}

// ---- voters ----

void Group::RefreshOwnReport() {
  const GroupOptions& options = d_.options.group;
  MemberReport& report = d_.me->member;
  report.sentinel_port = options.sentinel_port;
  report.primary_port = options.primary_port;
  report.keys = d_.replication.keys;
  if (report.list_digest != 0) return;
  std::string names;
  for (const std::string& name : std::set(options.members.begin(), options.members.end())) names += name + " ";
  std::memcpy(&report.list_digest, AuthenticationCode({}, names).data(), sizeof report.list_digest);
}

// The group is new, or new nodes have replaced a majority of its voters.
std::optional<VoterChange> Group::WantedWithoutMajority() const {
  if (FirstMissing() != nullptr || NameOf(d_.me->id).empty()) return std::nullopt;
  VoterList list;
  for (const std::string& name : d_.options.group.members) {
    if (NodeOf(name)->member.list_digest != d_.me->member.list_digest) return std::nullopt;
    list.push_back(NodeOf(name)->id);
  }
  std::ranges::sort(list);
  const Voters& voters = d_.electorate.voters();
  const VoterChange change = {{d_.electorate.ForcedVersion(), list, std::nullopt, d_.me->member.list_digest}, list};
  if (!voters.listed()) return change;
  // Any lease from the old voters must have ended.
  if (d_.now - std::max(d_.electorate.adopted_ms(), remapped_ms_) <= d_.options.node_timeout_ms) return std::nullopt;
  // The old voters that may still run must be too few to have a primary of their own. None runs if new nodes answer
  // under the very names that the voters stood for.
  const auto accounted_for = [&](const NodeView& voter) {
    return std::ranges::binary_search(list, voter.id) || voter.volume_lost;
  };
  if (voters.names != d_.me->member.list_digest && !d_.quorum().Count(accounted_for).reached()) return std::nullopt;
  return change;
}

std::optional<VoterChange> Group::WantedVoters() const {
  const auto is_member = [this](const NodeView& node) { return !NameOf(node.id).empty(); };
  const auto remains = [&](const NodeView& voter) { return is_member(voter) || IsReachable(voter); };
  if (!d_.electorate.voters().listed() || !d_.quorum().Count(remains).reached()) return WantedWithoutMajority();
  // While an operator edits the list on one node after the other, the list of the majority counts.
  const auto same_list = [this](const NodeView& voter) {
    return IsReachable(voter) && voter.member.list_digest == d_.me->member.list_digest;
  };
  if (!d_.quorum().Count(same_list).reached()) return std::nullopt;

  std::set<NodeId> list;
  bool all_found = true;
  for (const std::string& name : d_.options.group.members) {
    const NodeView* node = NodeOf(name);
    all_found &= node != nullptr && (Votes(*node) || IsReachable(*node)) && list.insert(node->id).second;
  }
  for (const NodeId& id : d_.electorate.voters().list) {
    const NodeView* node = d_.Lookup(id);
    // It may be the member that this node has not found. A primary stays until it has handed over.
    if (node == nullptr ? !all_found : (!all_found && !node->volume_lost) || (ServesSlots(*node) && IsReachable(*node)))
      list.insert(id);
  }
  if (list.empty()) return std::nullopt;
  std::optional<VoterChange> change = d_.electorate.ChangeTo({list.begin(), list.end()});
  const bool same_names = d_.electorate.voters().names == d_.me->member.list_digest;
  if (change && (same_names || std::ranges::all_of(list, [this](const NodeId& id) { return !NameOf(id).empty(); })))
    change->voters.names = d_.me->member.list_digest;
  return change;
}

// ---- roles ----

void Group::Wait(std::string reason) {
  if (waiting_for_.empty()) {
    waiting_since_ms_ = d_.now;
    logged_reason_.clear();
  }
  waiting_for_ = std::move(reason);
  // An ordinary start passes through several reasons, which need no warning.
  if (d_.now - waiting_since_ms_ < kFirstWaitingLogMs) return;
  if (waiting_for_ == logged_reason_ && d_.now - waiting_logged_ms_ < kWaitingLogPeriodMs) return;
  logged_reason_ = waiting_for_;
  waiting_logged_ms_ = d_.now;
  d_.Say(Severity::kWarning, "This node {} yet: {}",
         ServesSlots(*d_.me) ? "does not serve" : "has no role in its failover group", waiting_for_);
}

void Group::TakeRole() {
  RefreshOwnReport();
  if (d_.loading) return;
  NodeView* primary = d_.owner[0];
  const bool vacant = primary == nullptr || (!Votes(*primary) && !IsReachable(*primary)) ||
                      (d_.unclaimed.test(0) && d_.in_sync.IsOutdated(*primary));
  if (!vacant || vacant_since_ms_ == 0) vacant_since_ms_ = vacant ? d_.now : 0;
  if (primary == d_.me && d_.restart) return;  // see AwaitsCopy
  if (primary == d_.me || (primary != nullptr && (d_.options.group.witness || primary->id == d_.me->primary)))
    waiting_for_.clear();
  else if (primary != nullptr && IsReachable(*primary))
    return Follow(*primary);
  if (vacant) FoundIfBest();
}

bool Group::AwaitsCopy() {
  const auto wait_for = [this](std::string_view member) {
    Wait(
        fmt::format("it restarted without data, and member {} may have some. Start that member, or remove it from "
                    "failover-group-members",
                    member));
    return true;
  };
  for (const NodeView* node : d_.AllNodes()) {
    const std::string_view name = NameOf(node->id);
    if (node == d_.me || node->volume_lost || node->is(kNoFailover) || (!Votes(*node) && name.empty())) continue;
    // Only an answer shows a member's role: nodes.conf may have missed that it joined.
    const bool never_joined = IsPrimary(*node) && node->config_epoch == 0;
    if (!IsReachable(*node) || (node->primary != d_.me->id && !never_joined))
      return wait_for(name.empty() ? NodeName(*node) : std::string(name));
  }
  for (const std::string& name : d_.options.group.members)
    if (NodeOf(name) == nullptr) return wait_for(name);
  return false;
}

void Group::Follow(NodeView& primary) {
  if (IsPrimary(*d_.me) && d_.me->config_epoch == 0 && d_.replication.keys == Keys::kOwn)
    return Wait(
        "it holds keys that the group's primary would replace. If they are not needed, remove its data files, or "
        "start it once with replicaof");
  d_.Say(Severity::kNotice, "Following {}, the primary of the failover group", NodeName(primary));
  d_.BecomeReplicaOf(&primary);
  d_.BroadcastPong(Core::Impl::PongTo::kEverybody);
}

bool Group::HasGroupData(const NodeView& node) const {
  return (IsReplica(node) || d_.in_sync.IsOutdated(node)) && node.copy.state != CopyState::kForeign;
}

void Group::FoundIfBest() {
  if (const std::string* missing = FirstMissing()) {
    if (IsPrimary(*d_.me)) Wait(fmt::format("member {} does not answer", *missing));
    return;
  }
  const Voters& voters = d_.electorate.voters();
  const auto worth = [this](const NodeView& node) {
    // Among copies of the group's data only the offset counts, because the latest writes may have deleted all keys.
    const bool of_group = HasGroupData(node);
    const bool in_sync = node.copy.offset > 0 && d_.in_sync.IsListed(node);
    const bool caught_up = in_sync || (node.copy.caught_up() && !d_.in_sync.IsOutdated(node));
    return std::tuple(of_group && caught_up, of_group, of_group ? Keys::kNone : node.member.keys,
                      of_group || node.member.keys != Keys::kNone ? node.copy.offset : 0, !node.is(kNoFailover));
  };
  const bool may_found = d_.current_epoch == 0 || d_.now - vacant_since_ms_ >= kElectionFirstMs;
  const NodeView* best = nullptr;
  int with_own_keys = 0;
  for (const std::string& name : d_.options.group.members) {
    const NodeView& node = *NodeOf(name);
    if (node.member.list_digest != d_.me->member.list_digest)
      return Wait(fmt::format("member {} has another failover-group-members", name));
    if (!node.in_voter_list || voters.next || (&node != d_.me && node.voters_version != voters.version))
      return Wait("the members have not agreed on the voters");
    // A delayed message can make the primary look like a replica until it answers again.
    if (&node != d_.me && node.answered_ms < vacant_since_ms_) {
      if (node.ping_sent_ms == 0) d_.SendPing(node.outbound, MessageType::kPing);
      return Wait(fmt::format("member {} does not answer", name));
    }
    if (node.copy.state == CopyState::kStarting || node.copy.state == CopyState::kLoading)
      return Wait(fmt::format("member {} is loading its data", name));
    if (&node != d_.me && node.claims_slots) {
      // Only this node knows the recorded primary, and that primary is gone for good.
      if (may_found) d_.unclaimed = d_.assigned;
      return Wait(fmt::format("member {} claims to be the primary", name));
    }
    if (&node != d_.me && d_.in_sync.Leads(node)) return Wait(fmt::format("member {} has become the primary", name));
    if (((&node == d_.me ? d_.OwnAbilities() : node.abilities) & kWitness) != 0) continue;
    with_own_keys += node.member.keys == Keys::kOwn ? 1 : 0;
    if (best == nullptr || worth(node) > worth(*best)) best = &node;
  }
  if (best == nullptr) return Wait("all members are witnesses");
  if (with_own_keys > 1 && !HasGroupData(*best))
    return Wait("several members hold keys of their own. Empty all but one, or start them once with replicaof");
  const auto has_data = [this](const NodeView* node) { return HasGroupData(*node) && IsReachable(*node); };
  if (!HasGroupData(*best) && std::ranges::any_of(d_.AllNodes(), has_data))
    return Wait("only a former member has the group's data. Add it to the members again, or stop it");
  if (best != d_.me) return Wait(fmt::format("member {} is about to become the primary", NameOf(best->id)));
  if (may_found) TakeAllSlots();
}

void Group::TakeAllSlots() {
  d_.Say(Severity::kNotice, "All members are present and none is the primary: this node has the best data");
  d_.in_sync.WarnIfNotInSync();
  d_.last_vote_epoch = d_.me->config_epoch = d_.current_epoch = d_.MaxEpoch() + 1;
  // Before it joined, this node may have replicated without the core's knowledge.
  if (!d_.following) d_.Emit(BecomePrimary{});
  d_.BecomeKnownPrimary(d_.me);
  d_.ReconcileReplication();
  for (int slot = 0; slot < kSlotCount; ++slot) d_.AssignSlot(static_cast<Slot>(slot), d_.me);
  d_.election = {};
  d_.minority_since_ms = 0;
  waiting_for_.clear();
  d_.UpdateState();
  d_.WantDurableSave();
  d_.BroadcastPong(Core::Impl::PongTo::kEverybody);
}

// ---- planned failover ----

std::vector<ReplicaProgress> Group::Successors(const NodeView& primary, const NodeId& only) const {
  std::vector<ReplicaProgress> fit;
  for (const NodeView* node : d_.AllNodes())
    if (node->primary == primary.id && IsReachable(*node) && Votes(*node) && !node->is(kNoFailover) &&
        node->copy.state == CopyState::kCurrent && !node->copy.disk_fails && (only.empty() || node->id == only) &&
        d_.in_sync.MembershipOf(*node) != InSync::Membership::kOutside)
      fit.push_back({node->id, node->offset});
  return fit;
}

Core::Error Group::StartFailover(const NodeId& to) {
  const NodeView* primary = d_.owner[0];
  const bool requested = primary != nullptr && primary->config_epoch == requested_in_ && d_.now < requested_until_ms_;
  if (requested || d_.manual.end_ms != 0 || d_.leaving.state == HandOverState::kUnderWay)
    return "INPROG Failover already in progress";
  if (primary == nullptr || !IsReachable(*primary)) return "ERR The primary is not reachable";
  if (!d_.quorum().Count(IsReachable).reached()) return "ERR No majority of the voters is reachable";
  const std::vector<ReplicaProgress> fit = Successors(*primary, to);
  if (fit.empty()) return "NOGOODSLAVE No suitable replica to promote";
  if (d_.replication.primary_link_up && std::ranges::count(fit, d_.me->id, &ReplicaProgress::id) != 0)
    return d_.StartManualFailover(FailoverMode::kPlain);
  if (primary != d_.me && !to.empty())
    return "ERR A failover to a given member must be started on that member or on the primary";
  // The primary asks a replica to begin a manual failover. Any other member asks the primary to do so. The hand-over of
  // a shutdown would not do: it gives up on a slow replica that may still win.
  const NodeView* asked =
      primary == d_.me ? d_.Lookup(std::ranges::max(fit, {}, &ReplicaProgress::offset).id) : primary;
  Message request = d_.MakeMessage(MessageType::kMfStart);
  request.header.force_ack = primary != d_.me;
  d_.SendMessage(asked->outbound, request);
  requested_in_ = primary->config_epoch;
  requested_until_ms_ = d_.now + kFailoverBeginsMs;
  return "";
}

void Group::OnFailoverRequested() {
  if (!ServesSlots(*d_.me)) return;
  if (const Core::Error error = StartFailover({}); !error.empty())
    d_.Say(Severity::kWarning, "A member has requested a failover, which cannot start: {}", error);
}

// ---- nodes.conf ----

void Group::AppendVariables(std::string& text) const {
  if (!d_.options.in_group()) return;
  text += " group " + d_.options.group.name;
  for (const auto& [name, member] : members_)
    if (!member.id.empty()) text += fmt::format(" member {}={}", member.id.view(), name);
}

bool Group::ParseVariable(std::string_view name, std::string_view value) {
  if (name == "group") loaded_name_ = value;
  if (name != "member") return true;
  const std::string_view id = value.substr(0, value.find('='));
  if (!NodeId::IsValid(id) || id.size() == value.size()) return false;
  const std::string member(value.substr(id.size() + 1));
  if (std::ranges::count(d_.options.group.members, member) != 0) members_[member].id = NodeId(id);
  return true;
}

std::string Group::CheckLoadedState() const {
  if (loaded_name_ != d_.options.group.name)
    return loaded_name_.empty() ? "it belongs to a cluster node, not to a failover group"
                                : fmt::format("it belongs to the failover group {}", loaded_name_);
  if (d_.options.group.witness && (IsReplica(*d_.me) || ServesSlots(*d_.me)))
    return "it belongs to a member that holds data, not to a witness";
  return "";
}

}  // namespace tessera::cluster
