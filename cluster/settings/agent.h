// One node's part in keeping the settings that CLUSTER APPLY shares. The server and the simulator drive the same code.
//
// The settings are a chain of states. One round of Paxos decides each change, so no clock orders them:
//
//   1. Check. The reachable nodes check the change. One refusal ends it, with no effect.
//   2. Prepare. A majority of the keepers promises the ballot.
//   3. Accept. The change is decided when a majority of the keepers has stored it.
//   4. Learn. The reachable nodes apply it. The client then gets its reply.
//
// A minority of sick nodes does not delay a change. Only the votes of steps 2 and 3 need a disk, and those steps end
// with the majority. Steps 1 and 4 wait one second for the other nodes, but not for one that was late the last time.
//
// Each state names its keepers, who are the voters of the cluster at that time. A failover changes the voters without
// any agreement, so two majorities of voters may have no node in common. Two majorities of keepers always have. When
// the voters differ from the keepers, a node proposes an empty change. If most keepers have been forgotten, all
// remaining nodes together decide in their place. That starts a new era, which outranks what a keeper brings back.
//
// Nodes report their stamps on the bus. A node that is ahead sends its state to one that is behind.
//
// No clocks, files or sockets. Not thread-safe.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "cluster/settings/members.h"
#include "cluster/settings/state.h"
#include "protocol/error.h"

namespace tessera::cluster::settings {

struct Answer {
  NodeId node;
  std::optional<Response> response = {};
  // Without a response: the error reply of a node that is up. Empty if the node did not answer.
  std::string refusal = {};
  bool is_busy = false;  // the refusal has nothing to do with the change, and will pass
};

// The node on which the agent runs. Errors are complete error replies.
class Host {
 public:
  virtual ~Host() = default;
  virtual Members CurrentMembers() = 0;
  virtual std::string NameOf(const NodeId& node) = 0;
  // Calls `done` once and later: when these contents or newer ones are on disk, or the disk has failed or hangs.
  virtual void Save(const Saved& saved, std::function<void(const Error&)> done) = 0;
  // Whether this node could apply the change to `state`. Changes nothing.
  virtual Error Check(const State& state, const Change& change) = 0;
  // Puts the entries into effect that have changed since the last call.
  virtual Error Apply(const State& state) = 0;
  // Calls `done` once and later. The receiver may be this node, which also serves the request later.
  virtual void Send(const Request& request, std::function<void(Answer)> done) = 0;
};

class Agent {
 public:
  // Fills in the bodies. It may be called several times, and the last call counts.
  using Build = std::function<Error(const State& state, Change& change)>;
  // Without an error, every node that responds promptly has applied the change. The text of an error says whether it
  // can still take effect.
  using Done = std::function<void(const Error& error)>;
  using Respond = std::function<void(Response response)>;

  // `host` must outlive the agent, and must not call back after the agent's end.
  Agent(Host& host, Saved saved, uint64_t seed);

  const State& state() const { return saved_.state; }
  bool pending() const { return saved_.vote.accepted.has_value(); }
  // For the fields that are the host's. The next tick saves them.
  Saved& ChangeSaved();
  const Saved& saved() const { return saved_; }
  void SaveIfChanged();
  bool is_saved() const { return saved_changes_ == changes_; }

  // Changes are decided one at a time, in the order of these calls. `done` may be called at once.
  void Propose(Build build, Done done);
  // The request takes effect at once. `respond` may be called at once, or when the file is saved.
  void Serve(const Request& request, Respond respond);
  // Call it about every 100 ms.
  void Tick(Millis now);
  // The node has left its cluster.
  void Reset();

  // A reachable node has reported a newer state, or this node is foreign.
  bool IsBehind() const { return IsBehind(CurrentMembers()); }
  // Most voters have settings of another origin. This node then neither takes theirs nor spreads its own.
  bool IsForeign() const { return IsForeign(CurrentMembers()); }
  // Since its start, this node has learned every change that was decided before. If most keepers are down, it has
  // learned all that the reachable nodes know.
  bool caught_up() const { return caught_up_; }
  // Computes caught_up() from the current members, without waiting for a tick.
  bool HasCaughtUp() const { return caught_up_ || HasCaughtUp(CurrentMembers()); }

 private:
  struct Job {
    Build build;  // empty: the job only finishes a pending change, and makes the voters the keepers
    Done done;
    uint64_t id = 0;
    Millis deadline_ms = 0;                 // 0 before its first round
    std::optional<Stamp> accept_base = {};  // a node may have accepted its change after this state
  };
  using Answers = std::vector<Answer>;
  enum class Step : uint8_t { kCheck, kPrepare, kAccept, kLearn };
  struct Round {
    Members members;
    Stamp base;
    Ballot ballot;
    Change change;
    Error build_error, veto;  // they count only if `base` turns out to be the latest state
    std::vector<NodeId> nodes;
    // ---- of the current step
    Step step = Step::kCheck;
    Answers answers;
    std::set<NodeId> awaited;
    std::optional<Millis> majority_ms;  // when a majority had answered
  };
  // It waits until the file has this many changes.
  struct HeldResponse {
    uint64_t changes;
    bool is_vote;
    Response response;
    Respond respond;
  };

  // How long a step waits for the other nodes once a majority has answered.
  static constexpr Millis kGraceMs = 1000;

  // agent.cc
  Members CurrentMembers() const;
  bool IsBehind(const Members& members) const;
  static bool IsForeign(const Members& members);
  bool HasCaughtUp(const Members& members) const;
  void Adopt(State state);
  Response Execute(const Request& request);
  void OnSaved(uint64_t changes, const Error& error);
  bool IsDiskSlow() const;
  bool IsOtherRoundUnderWay() const;
  // Sends the held responses that pass the test. After an error, a vote is replaced by that error.
  void Release(const std::function<bool(const HeldResponse&)>& is_due, const Error& error);
  void ScheduleUpkeep(const Members& members);
  void SendStateToOthers(const Members& members);
  size_t Rank(const Members& members) const;
  bool SendRequest(const Request& request, const std::function<void(Answer)>& done);
  // proposer.cc
  void StartRound();
  void StartStep(Step step, Request request);
  void EndStepIfComplete();
  bool IsStepComplete();
  void OnChecks();
  void OnPromises();
  void OnAccepts();
  void OnLearned();
  bool LearnFromAnswers();
  bool Supports(const NodeId& node) const;
  bool IsMajorityOfRound(const Members::Test& passes) const;
  bool HasMajority() const;
  bool HasRival() const;
  Error LackOfMajority() const;
  Error FirstRefusal() const;
  void RetryOrFinish(const Error& error);
  void Retry(const Error& error);
  void Finish(Error error);

  Host& host_;
  Saved saved_;
  std::mt19937_64 random_;
  Millis now_ = 0;
  bool caught_up_ = false;
  uint64_t resets_ = 0;

  // Counts of the changes of `saved_`: all, those given to the host, and those on disk.
  uint64_t changes_ = 0, submitted_changes_ = 0, saved_changes_ = 0;
  Millis unsaved_since_ms_ = 0, next_save_ms_ = 0;
  std::vector<HeldResponse> held_;

  // Drawn at each start. This node then never uses a ballot twice, although it does not wait for its own disk.
  const NodeId proposer_;
  std::deque<Job> jobs_;
  std::optional<Round> round_;  // of the first job
  uint64_t highest_round_ = 0, steps_ = 0;
  std::set<NodeId> late_;                              // they have not answered a request promptly since they were late
  std::map<std::pair<NodeId, bool>, int> unanswered_;  // by node, and by whether the requests ask for a vote
  Millis next_round_ms_ = 0;
  Millis changed_ms_ = 0, save_duration_ms_ = 0;  // of the last change, and of the last save
  Millis upkeep_ms_ = 0;                          // 0: none is needed
  std::map<NodeId, Millis> next_sends_ms_;        // for the nodes that are behind
};

}  // namespace tessera::cluster::settings
