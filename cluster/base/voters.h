// The list of voters, and what the nodes exchange to agree on the next one. Values only.
//
// By default the primaries that serve slots vote. Failover groups and `cluster-voters all` list their voters by node
// ID. A list is replaced in two steps, so that any two majorities always share a voter:
//
//   version n      old
//   version n + 1  old and new: everything needs a majority of both. One round of Paxos decides this version.
//   version n + 2  new. Any node takes this step once no lease can rest on the old list alone (electorate.h).
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/base/types.h"

namespace tessera::cluster {

using VoterList = std::vector<NodeId>;  // sorted; empty stands for the primaries that serve slots

struct Voters {
  uint64_t version = 0;
  VoterList list;
  std::optional<VoterList> next;  // during a change
  // In a group: MemberReport::list_digest, if each of the newest voters stands for one name of that list. Else 0.
  uint64_t names = 0;

  bool listed() const { return !list.empty() || (next && !next->empty()); }
  bool counts_primaries() const { return list.empty() || (next && next->empty()); }
  bool operator==(const Voters&) const = default;

  std::string Text() const;  // "version:names:id,id", and ">id,id" during a change
  static std::optional<Voters> Parse(std::string_view text);
};

struct Ballot {
  uint64_t round = 0;  // 0: none
  NodeId proposer;
  auto operator<=>(const Ballot&) const = default;
};

// One node's part in the decision on the version after the current one.
struct AgreementState {
  // As an acceptor. These must be on disk before they are sent.
  Ballot promised;
  Ballot accepted_in;
  Voters accepted;
  // As a proposer. The proposal is set in the second phase.
  Ballot ballot;
  std::optional<Voters> proposal;
  bool operator==(const AgreementState&) const = default;

  std::string Text() const;  // one word
  static std::optional<AgreementState> Parse(std::string_view text);
};

}  // namespace tessera::cluster
