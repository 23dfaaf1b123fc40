// Where the running nodes are, and which of them vote. Other servers report only a part of that, so
// each result also counts what is unknown. All of it points into the survey.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "server/status/survey.h"

namespace tessera::status {

using MemberList = std::vector<const Member*>;

struct ShardMembers {
  const Member* primary;
  MemberList replicas = {};  // also those that are down
};

// The zones, or the hosts.
struct Places {
  const std::string& Of(const Member& member) const;  // empty if it is unknown
  std::string Name(const std::string& place) const;   // "zone eu-1a"
  bool IsOne() const { return first_member.size() == 1 && unknown == 0; }

  std::string_view kind;  // "zone" or "host"
  std::map<const Member*, std::string> by_member = {};
  std::map<std::string, const Member*> first_member = {};  // by place
  size_t unknown = 0;                                      // nodes without a place
  size_t by_address = 0;                                   // nodes whose address stands in for their host
};

// One list of voters.
struct VoterSet {
  bool IsMajority(size_t votes) const;
  // The places whose loss leaves no majority, and how many voters remain.
  std::map<std::string, size_t> FatalPlaces(const Places& places) const;

  size_t size = 0;          // with the voters that are down
  MemberList running = {};  // with the nodes of which it is unknown whether they vote
};

struct Topology {
  Topology(const Survey& of, std::vector<ShardMembers> with_shards);

  const Survey& survey;
  std::vector<ShardMembers> shards;  // in the order of their numbers
  MemberList running;
  MemberList spares;  // of a declared shape, if its plan would use them
  Places zones = {"zone"}, hosts = {"host"};
  std::vector<VoterSet> voters;  // two during a change, and each needs its majority
  bool primaries_vote = false;
  bool has_shape = false;    // also if the user may not run CLUSTER PLAN
  size_t unknown_votes = 0;  // nodes that may or may not vote
  size_t without_report = 0;
  size_t unknown_minimums = 0;  // nodes whose min-replicas-to-write may be higher than reported
};

// Whether the replica has its primary's data, and stands for election.
bool IsWorkingReplica(const Member& replica);
// Tessera reports that itself. Another server must be working.
bool CanTakeOver(const Member& replica);

}  // namespace tessera::status
