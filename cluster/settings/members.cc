#include "cluster/settings/members.h"

#include <algorithm>

#include "cluster/bus/message.h"
#include "cluster/core.h"
#include "cluster/membership/quorum.h"

namespace tessera::cluster::settings {
namespace {

Member Describe(const NodeView& node) {
  // A primary keeps the flag FAIL for a while after it has returned.
  const bool answers = node.outbound_connected && node.ping_sent_ms == 0 && node.data_received_ms != 0;
  Member member = {.id = node.id, .reachable = !node.is(kNoAddress) && (!node.is(kPfail | kFail) || answers)};
  member.has_reported = node.data_received_ms != 0;
  member.unsupported = member.has_reported && (node.abilities & kSharesSettings) == 0;
  if ((node.abilities & kHasSettings) == 0) return member;
  // Every message has the flag, but only pings and pongs have the report.
  const SettingsReport report = node.settings.value_or(SettingsReport());
  member.stamp = report.in_use() ? report.stamp : Stamp{.version = 1};
  member.pending = report.pending;
  member.has_reported = report.in_use();
  return member;
}

uint64_t HashOf(const NodeId& id) {
  uint64_t hash = 0xcbf29ce484222325;
  for (const char c : id.view()) hash = (hash ^ static_cast<uint8_t>(c)) * 0x100000001b3;
  return hash;
}

}  // namespace

Members Members::Of(const Core& core) {
  const Voters& listed = core.voters();
  Members members = {.self = core.self(),
                     .others = {},
                     .voters = listed.next.value_or(listed.list),
                     .bus_needs_password = core.options().in_group()};
  const bool primaries_vote = members.voters.empty() && !core.options().in_group();
  for (const auto& [id, node] : core.nodes()) {
    if (primaries_vote && ServesSlots(node)) members.voters.push_back(id);
    if (!node.is(kMyself | kHandshake)) members.others.push_back(Describe(node));
  }
  return members;
}

const Member* Members::Find(const NodeId& id) const {
  const auto found = std::ranges::find(others, id, &Member::id);
  return found == others.end() ? nullptr : &*found;
}

uint64_t Members::Digest() const {
  uint64_t digest = HashOf(self);
  for (const Member& member : others) digest += HashOf(member.id);
  return digest;
}

bool Members::IsQuorum(const State& state, const Test& passes) const {
  if (!state.keepers.empty()) return IsMajority(state.keepers, passes);
  VoterList all = {self};
  for (const Member& member : others) all.push_back(member.id);
  return IsMajority(all, passes);
}

bool Members::HasForgottenMostOf(const VoterList& keepers) const {
  return !keepers.empty() && !IsMajority(keepers, [this](const NodeId& id) { return id == self || Find(id); });
}

bool IsMajority(const VoterList& nodes, const Members::Test& passes) {
  return 2 * static_cast<size_t>(std::count_if(nodes.begin(), nodes.end(), passes)) > nodes.size();
}

}  // namespace tessera::cluster::settings
