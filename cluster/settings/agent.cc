// The agent as an acceptor, and its work in the background. proposer.cc has the rounds.
#include "cluster/settings/agent.h"

#include <algorithm>
#include <limits>
#include <memory>
#include <utility>

namespace tessera::cluster::settings {
namespace {

// Several nodes see the same work. Each waits this long for each node before it.
constexpr Millis kStaggerMs = 300;
// The proposer of a change usually ends it within this time.
constexpr Millis kUpkeepDelayMs = 500;
constexpr Millis kResendMs = 1000, kResendUnreachableMs = 3000, kSaveRetryMs = 1000;

}  // namespace

Members Agent::CurrentMembers() const {
  Members members = host_.CurrentMembers();
  const uint64_t origin = state().stamp.origin;
  for (Member& member : members.others) {
    if (origin == 0 || member.stamp.origin == 0 || member.stamp.origin == origin) continue;
    member.foreign = member.unsupported = true;
    member.stamp = {};
  }
  return members;
}

bool Agent::IsForeign(const Members& members) {
  return IsMajority(members.voters, [&](const NodeId& id) { return members.Find(id) && members.Find(id)->foreign; });
}

Saved& Agent::ChangeSaved() {
  unsaved_ = true;
  return saved_;
}

void Agent::Adopt(State state) {
  ChangeSaved().state = std::move(state);
  saved_.vote = {};
}

Error Agent::SaveIfChanged() {
  if (!unsaved_) return {};
  Error error = host_.Save(saved_);
  unsaved_ = static_cast<bool>(error);
  next_save_ms_ = error ? now_ + kSaveRetryMs : 0;
  return error;
}

Response Agent::Serve(const Request& request) {
  using Kind = Request::Kind;
  const Stamp before = state().stamp;
  if (request.state && request.state->stamp > before &&
      (before.origin == 0 || before.origin == request.state->stamp.origin))
    Adopt(*request.state);
  const bool follows = request.base == state().stamp;
  Vote& vote = saved_.vote;
  Error refusal;
  if (follows && request.kind == Kind::kLearn && request.change) {
    ChangeSaved().state.Apply(*request.change);
    vote = {};
  } else if (follows && request.kind == Kind::kPrepare && request.ballot > vote.promised) {
    ChangeSaved().vote.promised = request.ballot;
  } else if (follows && request.kind == Kind::kAccept && request.change && request.ballot >= vote.promised) {
    ChangeSaved().vote = {request.ballot, request.ballot, request.change};
  }
  // A node with a full disk still stops accepting an old password.
  Error unsaved = SaveIfChanged();
  if (state().stamp != before) {
    const Error failure = host_.Apply(state());
    if (request.kind == Kind::kLearn) refusal = failure;
    if (!unsaved) unsaved = SaveIfChanged();  // the host's fields
  }
  if (follows && request.kind == Kind::kPrepare && request.change) refusal = host_.Check(state(), *request.change);
  // The next tick may come in the middle of this change, when every node looks as if it were behind.
  if (request.base <= state().stamp) caught_up_ = HasCaughtUp();

  Response response = {.stamp = state().stamp,
                       .members = host_.CurrentMembers().Digest(),
                       .refusal = (unsaved ? unsaved : refusal).text()};
  if (!unsaved) response.vote = {vote.promised, vote.accepted_in, std::nullopt};
  if (request.kind != Kind::kPrepare) return response;
  if (!unsaved) response.vote.accepted = vote.accepted;
  if (state().stamp > request.base) response.state = state();
  return response;
}

void Agent::Tick(Millis now) {
  now_ = now;
  if (now >= next_save_ms_) static_cast<void>(SaveIfChanged());  // the host logs a failure
  if (caught_up_ && state().stamp == Stamp() && !pending() && jobs_.empty()) return;
  const Members members = CurrentMembers();
  caught_up_ = caught_up_ || HasCaughtUp(members);
  if (!IsForeign(members)) SendStateToOthers(members);
  ScheduleUpkeep(members);
  if (!round_ && !jobs_.empty() && now >= next_round_ms_) StartRound();
}

void Agent::Reset() {
  ++resets_;
  if (saved_ != Saved()) ChangeSaved() = {};
  static_cast<void>(SaveIfChanged());
  static_cast<void>(host_.Apply(state()));
  caught_up_ = false;
  round_.reset();
  next_sends_ms_.clear();
  for (const Job& job : std::exchange(jobs_, {}))
    if (job.done) job.done("UNCOMMITTED This node has left the cluster. The change may still take effect there");
}

bool Agent::IsBehind(const Members& members) const {
  return IsForeign(members) || std::ranges::any_of(members.others, [this](const Member& member) {
           return member.reachable && member.stamp > state().stamp;
         });
}

bool Agent::HasCaughtUp(const Members& members) const {
  if (IsBehind(members)) return false;
  const auto has_nothing_newer = [&](const NodeId& id) {
    const Member* member = members.Find(id);
    return id == members.self || (member != nullptr && member->has_reported && member->stamp <= state().stamp);
  };
  if (!IsMajority(members.voters, has_nothing_newer)) return false;
  // A pending change may have been decided.
  const auto is_settled = [&](const NodeId& id) {
    if (id == members.self) return !pending();
    return has_nothing_newer(id) && !(members.Find(id)->pending && members.Find(id)->stamp == state().stamp);
  };
  if (members.IsQuorum(state(), has_nothing_newer)) return members.IsQuorum(state(), is_settled);
  // The cluster serves without most keepers, for example after a takeover. This node must be able to join it.
  return std::ranges::all_of(members.others,
                             [](const Member& other) { return other.has_reported || !other.reachable; });
}

size_t Agent::Rank(const Members& members) const {
  return static_cast<size_t>(std::ranges::count_if(members.others, [&](const Member& member) {
    return member.reachable && member.stamp == state().stamp && member.id < members.self;
  }));
}

void Agent::ScheduleUpkeep(const Members& members) {
  const auto is_unsupported = [&](const NodeId& id) { return members.Find(id) && members.Find(id)->unsupported; };
  const bool keepers_differ = !state().keepers.empty() && state().keepers != members.voters &&
                              !members.voters.empty() && std::ranges::none_of(members.voters, is_unsupported);
  if (!jobs_.empty() || IsBehind(members) || !(pending() || keepers_differ)) {
    upkeep_ms_ = 0;
  } else if (upkeep_ms_ == 0) {
    upkeep_ms_ = now_ + kUpkeepDelayMs + kStaggerMs * static_cast<Millis>(Rank(members));
  } else if (now_ >= upkeep_ms_) {
    upkeep_ms_ = 0;
    Propose(nullptr, nullptr);
  }
}

void Agent::SendStateToOthers(const Members& members) {
  constexpr Millis kUnderWay = std::numeric_limits<Millis>::max();
  std::map<NodeId, Millis> next_sends_ms;
  std::vector<const Member*> due;
  for (const Member& member : members.others) {
    const bool may_answer = member.reachable ? member.has_reported : members.bus_needs_password;
    if (!may_answer || member.unsupported || member.stamp >= state().stamp) continue;
    const auto known = next_sends_ms_.find(member.id);
    Millis& next_ms = next_sends_ms[member.id];
    next_ms = known != next_sends_ms_.end() ? known->second : now_ + kStaggerMs * static_cast<Millis>(Rank(members));
    if (now_ < next_ms || round_) continue;
    next_ms = kUnderWay;
    due.push_back(&member);
  }
  next_sends_ms_ = std::move(next_sends_ms);
  for (const Member* member : due) {
    const Millis pause_ms = member->reachable ? kResendMs : kResendUnreachableMs;
    SendRequest({member->id}, {.base = state().stamp}, [this, id = member->id, pause_ms](const Answers&) {
      if (next_sends_ms_.contains(id)) next_sends_ms_[id] = now_ + pause_ms;
    });
  }
}

// Sends the request, and repeats it with the state for the nodes that turn out to be behind. `nodes` may have this one.
void Agent::SendRequest(const std::vector<NodeId>& nodes, Request request, Next next) {
  const NodeId self = host_.CurrentMembers().self;
  const auto address = [self](const std::vector<NodeId>& receivers, Request common) {
    std::vector<Request> requests;
    for (const NodeId& receiver : receivers) {
      common.receiver = receiver;
      if (receiver != self) requests.push_back(common);
    }
    return requests;
  };
  const auto own = std::make_shared<Answers>();
  const auto finish = [this, own, next = std::move(next), resets = resets_](Answers answers) {
    if (resets != resets_) return;
    own->insert(own->end(), answers.begin(), answers.end());
    next(*own);
  };
  host_.Send(address(nodes, request), [this, address, own, finish, request](const Answers& answers) mutable {
    std::vector<NodeId> behind;
    for (const Answer& answer : answers) {
      if (answer.response && answer.response->stamp < request.base) {
        behind.push_back(answer.node);
      } else {
        own->push_back(answer);
      }
    }
    if (behind.empty()) return finish({});
    request.state = state();
    host_.Send(address(behind, request), finish);
  });
  // This node comes last, because the change may replace the password with which it reaches the others.
  if (std::ranges::count(nodes, self) != 0) own->push_back({.node = self, .response = Serve(request)});
}

}  // namespace tessera::cluster::settings
