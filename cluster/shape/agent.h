// One node's part in keeping a declared shape. Like the core, it has no clock, socket or file: the server
// (server/cluster/shape/shape_shell.h) and the simulator drive the same code.
//
// The coordinator works in rounds:
//   1. It requests a report from every member, from the seeds if a node is missing, and from unknown nodes that called.
//      The request contains the verdict of the round before.
//   2. It meets the unknown nodes that belong in its cluster, and runs the planner.
//   3. It sends the planned steps to the nodes that have to take them.
//
// While the plan is done and nothing changes, most rounds do nothing. The other nodes show the verdict (relay.h). In
// their rounds they query only unknown nodes that called, and the coordinator if they have news. That makes the
// coordinator request all reports again. Surveys() lists the cases in which another node queries all members.
//
// The coordinator is the reachable node with the lowest ID. It plans a step only if all reachable nodes report the same
// view and name it as the coordinator. A node takes a step only from its own coordinator, and only if the step is based
// on the last report that it gave to a coordinator. Each report allows one step. borrowing.h has the one exception.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "cluster/core.h"
#include "cluster/membership/quorum.h"
#include "cluster/shape/messages.h"
#include "cluster/shape/planner.h"
#include "cluster/shape/relay.h"

namespace tessera::cluster::shape {

// State that only the server has.
struct Local {
  Millis now = 0;
  std::string zone, host;
  uint64_t data_bytes = 0, capacity_bytes = 0;
  bool out_of_memory = false;  // see Report
  Durability durability;
  bool sync_eligible = true;
  uint64_t functions = 0, indexes = 0;  // see Report
  bool has_join_secret = false;
  bool replaces_lost_shards = false;
  bool has_keys = false;
  bool link_up = false;  // to its primary
  bool loading = false;
  std::string busy;  // see Report
  bool colocates = false;
  int max_imbalance_percent = 0;
  colocation::Groups used_together;
};

struct Seeds {
  std::vector<Address> addresses;
  std::string problem;  // why they may be incomplete
};

struct Answer {
  Address address;
  std::optional<Report> report;
  bool proven = false;  // it came with a proof of the join secret
  std::string problem;  // why there is no report
};

struct Order {
  Address address;
  Request request;
};

struct NodeStatus {
  NodeId id;
  std::string name, zone, host;
  std::string_view role;
};

struct Status {
  std::string_view state;
  std::string detail;
  Shape shape;
  NodeId coordinator;
  std::vector<NodeStatus> nodes;
};

class Agent {
 public:
  // `saved` is what saved() returned before this start, if the node has kept that.
  Agent(Core& core, const std::optional<SavedState>& saved, Shape configured, Millis unix_ms);

  // Must be written to disk whenever it changes.
  const SavedState& saved() const { return saved_; }
  const Declaration& declaration() const { return saved_.declaration; }
  bool active() const { return declaration().shape.shards != 0; }
  bool draining() const { return draining_; }
  // The core's options depend on these.
  bool Abstains() const;
  bool PlacesReplicas() const { return active() && !declaration().paused; }

  // ---- commands
  void Declare(Shape shape, Millis unix_ms);
  void Pause(bool paused, Millis unix_ms);
  // The configuration file now has this shape.
  void OnConfigRewritten(Shape shape) { saved_.rewritten = shape; }
  // The node has left its cluster.
  void OnReset();
  // Returns an error reply, or nothing if the node is draining.
  std::string Drain(const Local& local);
  // Drain() lacks the other nodes' reports. It has them after the round in which this becomes false.
  bool AwaitsReports() const { return active() && awaits_reports_; }
  void CancelDrain() { draining_ = false; }
  bool Drained(const Local& local) const;
  Status CurrentStatus(const Local& local) const;
  // From the last round.
  State state() const;
  bool colocates() const { return active() && (has_survey_ ? all_colocate_ : relay_.verdict().all_colocate); }
  std::string NotReadyReason() const;

  // ---- requests of other nodes
  // For a request that came with a proof of the join secret. An unknown sender is queried in the next rounds, at the
  // address that this returns.
  std::optional<Address> NoteCaller(Millis now, const Request& request, const std::string& peer_ip);
  // If the cluster has no slots yet, the node table must be on disk before the report is sent. `local_ip` is this end
  // of the connection.
  Report Serve(const Local& local, const Request& request, const std::string& local_ip);
  struct Outcome {
    std::string error;
    SlotSet exports = {};                        // the caller migrates these to the step's other node
    std::optional<Address> functions_from = {};  // the caller fetches the function libraries there
  };
  Outcome TakeStep(const Local& local, const Request& request, Effects& effects);

  // ---- rounds
  bool NeedsRounds() const { return active() || owes_withdrawal_; }
  bool NeedsSeeds() const;
  // Returns the addresses to which MakeRequest() must then be sent. `seeds` may be missing unless NeedsSeeds().
  std::vector<Address> BeginRound(const Local& local, std::optional<Seeds> seeds);
  Request MakeRequest() const;
  std::vector<Order> EndRound(const Local& local, const std::vector<Answer>& answers, Effects& effects);
  // An error is empty if the step was taken.
  void OnOrdersAnswered(const std::vector<std::string>& errors);
  // The pause between two rounds. Any call may shorten it.
  Millis RoundPause() const;

 private:
  Address AddressOf(const NodeView& node) const;
  NodeId Coordinator() const;
  SlotSet UnownedSlots() const;
  bool IsElectable(const Local& local) const;
  Report OwnReport(const Local& local) const;
  void OnReportToCoordinator(Millis now);
  void OnCoordinatorsRequest(const Request& request, Report& own);
  void OnDeclarationChanged(bool was_active);
  void Merge(const Declaration& other);
  // agent_rounds.cc
  uint64_t ViewDigest() const;
  Millis RefreshPause() const;
  bool Surveys(Millis now) const;
  bool UpdateAnnounced(Report own);
  std::vector<Address> BeginSurvey(const Local& local);
  std::vector<Address> BeginRelayedRound(const Local& local);
  void KeepReports(const std::vector<Answer>& answers);
  Observation Observe(const Local& local) const;
  Plan CurrentPlan(const Observation& observation) const;
  void UpdateGroups(Millis now, const Observation& observation);
  void UpdateOwnRole(const Observation& observation);
  void UpdateVerdict(const Observation& observation);
  bool ShardHasUnreachableNode() const;
  bool LacksReplicas(const Local& local) const;
  std::vector<Address> BeginBorrowing(const Local& local);
  std::vector<Order> MakeOrders(const std::vector<Step>& steps) const;
  // agent_steps.cc
  bool CanBeBorrowed(const Local& local) const;
  std::string FollowBorrower(const Local& local, const Request& request, Effects& effects);
  std::string ClaimSlots(Millis now, const Step& step, Effects& effects);
  std::string ForgetNodes(Millis now, const Step& step, Effects& effects);
  Outcome ExportChosen(Millis now, const std::vector<Slot>& chosen);
  // admission.cc
  bool IsMember(const NodeId& id) const;
  bool IsReplaced(const NodeView& node) const;
  std::string WhyNotAdmitted(const Answer& answer, const Report& own) const;
  void Admit(const Local& local, const std::vector<Answer>& answers, Effects& effects);
  void ForgetReplaced(const Local& local, Effects& effects);
  bool IsLost(const NodeView& node) const;
  bool HasLongUnclaimedSlots(Millis now) const;
  void ReleaseUnclaimedSlots(const Local& local, Effects& effects);
  void ForgetLostReplica(const Local& local, Effects& effects);
  bool HasSoleNamesake(const NodeView& node) const;
  void ForgetLostVoters(const Local& local, Effects& effects);
  void GiveUpLostShard(const Local& local, Effects& effects);
  void RememberNames();
  std::vector<NodeId> FindReturnedNodes() const;
  std::string FindSeedsProblem(const std::vector<Answer>& answers, const Report& own) const;

  Core& core_;
  SavedState saved_;
  bool draining_ = false;
  int requests_while_draining_ = 0;  // of the coordinator
  Millis electable_since_ms_ = 0;
  int failovers_tried_ = 0;  // since this node was last a primary
  Millis next_failover_ms_ = 0;
  Millis all_claimed_ms_ = 0;              // when this node last saw no unclaimed slot
  std::pair<NodeId, Millis> last_report_;  // to which coordinator, and when

  std::optional<Millis> could_borrow_since_ms_;  // this primary has lacked replicas, and has seen a spare
  bool borrows_ = false;                         // in the current round
  bool is_borrowed_ = false;                     // and a node of its new shard is still unreachable

  bool all_colocate_ = false;
  colocation::GroupKeeper group_keeper_;
  // The last migration for a group, while this node still owns its slots.
  struct Gathering {
    Slot slot;
    int attempts;
    Millis retry_ms;
  };
  std::optional<Gathering> gathering_;

  std::map<Address, Millis> callers_;  // unknown nodes, and when they called last
  std::optional<Seeds> seeds_;         // of the current round
  Shape shape_of_round_;
  std::map<NodeId, Answer> answers_;  // of members, in the last round
  std::string seeds_problem_ = "the seeds have not been contacted yet";
  Plan plan_ = {State::kWorking, "the other nodes have not been contacted yet"};
  Role own_role_ = Role::kJoining;
  std::string failure_;
  bool hurried_ = true;  // something has changed since the last round began

  Report announced_;  // this node's own, when it last had news
  bool others_have_news_ = false;
  Millis refresh_ms_ = 0;         // when reports are requested even without news
  uint64_t planned_view_ = 0;     // ViewDigest() at the last plan
  bool owes_withdrawal_ = false;  // the shape was withdrawn, and no round has sent that yet
  bool is_routine_ = false, is_survey_ = false, is_idle_ = false;  // of the current round
  bool has_survey_ = false;                                        // `answers_` are from all members

  // As the coordinator.
  Verdict verdict_;
  Declaration verdict_declaration_;
  std::vector<Place> places_;
  bool owes_verdict_ = false;
  Millis progress_ms_ = 0, stalled_for_ms_ = 0;  // when the plan last changed, and how long before the last round

  // As another node.
  Relay relay_;
  bool has_news_ = false;  // that the coordinator has not fetched
  bool awaits_reports_ = false;
  Millis survey_until_ms_ = 0;
  bool was_member_ = false, is_forgotten_ = false;
};

inline const std::string& AnnouncedName(const NodeView& node) {
  return node.endpoint.hostname.empty() ? node.human_nodename : node.endpoint.hostname;
}

// This node reaches a majority of the voters.
inline bool HasMajority(const Core& core) {
  return Quorum(core.all_nodes(), core.voters()).Count(IsReachable).reached();
}

// Forgetting such a node can replace the voters without an agreement, so it needs more than a guess that it is gone.
inline bool IsMissingVoter(const Core& core, const NodeView& node) { return IsListedVoter(node) && !HasMajority(core); }

// This node considers it unreachable.
inline bool IsDown(const NodeView& node) { return node.is(kPfail | kFail); }

}  // namespace tessera::cluster::shape
