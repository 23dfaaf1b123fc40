// The planner: a pure function from the observed cluster and the declared shape to the next steps. It remembers nothing
// between calls, so any node can go on where another one stopped.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/shape/messages.h"

namespace tessera::cluster::shape {

// A node in the observer's node table.
struct Member {
  NodeId id;
  std::string label;  // for messages

  // As the cluster bus shows it.
  NodeId primary, shard;
  int slots = 0;
  SlotSet owned;          // set only if the observation has groups
  bool down = false;      // it has not answered on the bus for a node timeout
  bool replaced = false;  // another node has taken its name or its address
  bool listed = false;    // it is a listed voter

  std::optional<Report> report;  // from the last round; never for a node that is down
  std::string problem;           // why there is no report
};

struct Observation {
  NodeId observer;  // a member with a report
  std::vector<Member> members;
  // Empty if every address of every seed has answered and is a member. Otherwise no slot without an owner is claimed.
  std::string seeds_problem;
  bool has_join_secret = false;    // so every member belongs to this deployment
  colocation::Groups groups = {};  // of slots that belong on one shard
  bool voters_change = false;      // the list of voters is about to change
  bool has_majority = true;        // the observer reaches a majority of the voters
  SlotSet unowned = {};            // as the cluster bus shows it
};

// Whether every reachable node has cluster-colocate-slots on. Any other node might split the groups again.
bool AllColocate(const Observation& observation);

enum class Role { kPrimary, kReplica, kJoining, kSpare, kDraining, kDrained, kFailed };
std::string_view NameOf(State state);
std::string_view NameOf(Role role);

struct Plan {
  State state = State::kOff;
  std::string detail = {};  // the first step, or what the plan waits for
  // For different nodes. Each is safe whichever of the others are taken, and in any order.
  std::vector<Step> steps = {};
  std::vector<std::string> further_details = {};  // of the steps after the first
  std::vector<Role> roles = {};                   // in the order of the members
};

Plan MakePlan(const Observation& observation, const Declaration& declaration);

// The plan as a node shows it that has only its own report. It has no steps. If the verdict is not current, the state
// is never kDone. `problem` says why the coordinator has not replied, if it has not.
Plan RelayPlan(const Observation& observation, const Declaration& declaration, const Verdict& verdict, bool is_current,
               const std::string& problem);

// Why the nodes that are not draining cannot take over. Empty if they can.
std::string DrainRefusal(const Observation& observation, const Shape& shape);

}  // namespace tessera::cluster::shape
