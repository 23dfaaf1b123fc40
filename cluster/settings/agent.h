// One node's part in keeping the settings that CLUSTER APPLY shares. The server and the simulator drive the same code.
//
// The settings are a chain of states. One round of Paxos decides each change, so no clock orders them:
//
//   1. Prepare. Every reachable node promises the ballot, and checks the change. One refusal ends it, with no effect.
//   2. Accept. The change is decided when a majority of the keepers has stored it.
//   3. Learn. Every reachable node applies it. The client then gets its reply.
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
};

// The node on which the agent runs. Errors are complete error replies.
class Host {
 public:
  virtual ~Host() = default;
  virtual Members CurrentMembers() = 0;
  virtual std::string NameOf(const NodeId& node) = 0;
  // Returns when the contents are on disk.
  virtual Error Save(const Saved& saved) = 0;
  // Whether this node could apply the change to `state`. Changes nothing.
  virtual Error Check(const State& state, const Change& change) = 0;
  // Puts the entries into effect that have changed since the last call.
  virtual Error Apply(const State& state) = 0;
  // Calls `done` once and later, with an answer for each request.
  virtual void Send(std::vector<Request> requests, std::function<void(std::vector<Answer>)> done) = 0;
};

class Agent {
 public:
  // Fills in the bodies. It may be called several times, and the last call counts.
  using Build = std::function<Error(const State& state, Change& change)>;
  // Without an error, every reachable node has applied the change. The text of an error says whether it can still take
  // effect.
  using Done = std::function<void(const Error& error)>;

  // `host` must outlive the agent, and must not call back after the agent's end.
  Agent(Host& host, Saved saved, uint64_t seed) : host_(host), saved_(std::move(saved)), random_(seed) {}

  const State& state() const { return saved_.state; }
  bool pending() const { return saved_.vote.accepted.has_value(); }
  // For the fields that are the host's. The next tick saves them.
  Saved& ChangeSaved();
  const Saved& saved() const { return saved_; }

  // Changes are decided one at a time, in the order of these calls. `done` may be called at once.
  void Propose(Build build, Done done);
  Response Serve(const Request& request);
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
  struct Round {
    Members members;
    Stamp base;
    Ballot ballot;
    Change change;
    Error build_error;  // it counts only if `base` turns out to be the latest state
    std::vector<NodeId> nodes;
  };
  using Answers = std::vector<Answer>;
  using Next = std::function<void(const Answers&)>;

  // agent.cc
  Members CurrentMembers() const;
  bool IsBehind(const Members& members) const;
  static bool IsForeign(const Members& members);
  bool HasCaughtUp(const Members& members) const;
  void Adopt(State state);
  Error SaveIfChanged();
  void ScheduleUpkeep(const Members& members);
  void SendStateToOthers(const Members& members);
  size_t Rank(const Members& members) const;
  void SendRequest(const std::vector<NodeId>& nodes, Request request, Next next);
  // proposer.cc
  void StartRound();
  void OnPromises(const Answers& answers);
  void OnAccepts(const Answers& answers);
  void Publish(const Request& request, bool is_own);
  bool LearnFrom(const Answers& answers);
  bool IsDecidedBy(const Answers& answers, const std::function<bool(const Vote&)>& agrees) const;
  Error LackOfMajority(const Answers& answers) const;
  Error FirstRefusal(const Answers& answers) const;
  void Retry(const Error& error);
  void Finish(Error error);

  Host& host_;
  Saved saved_;
  std::mt19937_64 random_;
  Millis now_ = 0;
  bool unsaved_ = false, caught_up_ = false;
  Millis next_save_ms_ = 0;
  uint64_t resets_ = 0;

  std::deque<Job> jobs_;
  std::optional<Round> round_;  // of the first job
  uint64_t highest_round_ = 0;
  Millis next_round_ms_ = 0;
  Millis upkeep_ms_ = 0;                    // 0: none is needed
  std::map<NodeId, Millis> next_sends_ms_;  // for the nodes that are behind
};

}  // namespace tessera::cluster::settings
