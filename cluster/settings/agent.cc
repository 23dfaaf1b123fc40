// The agent as an acceptor, and its work in the background. proposer.cc has the rounds.
#include "cluster/settings/agent.h"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <utility>

namespace tessera::cluster::settings {
namespace {

// Several nodes see the same work. Each waits this long for each node before it.
constexpr Millis kStaggerMs = 300;
// The proposer of a change usually ends it within this time.
constexpr Millis kUpkeepDelayMs = 500;
constexpr Millis kResendMs = 1000, kResendUnreachableMs = 3000, kSaveRetryMs = 1000;
// A decided change is safe with the keepers. A node still saves it before it responds, unless that takes this long.
constexpr Millis kSlowDiskMs = 200;
// Changes go on without a sick node, so its requests would pile up.
constexpr int kUnansweredMax = 8;

}  // namespace

Agent::Agent(Host& host, Saved saved, uint64_t seed)
    : host_(host), saved_(std::move(saved)), random_(seed), proposer_(fmt::format("{:040x}", random_())) {}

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
  // Each tick asks, and searching for every voter is slow in a large cluster.
  if (std::ranges::none_of(members.others, &Member::foreign)) return false;
  return IsMajority(members.voters, [&](const NodeId& id) { return members.Find(id) && members.Find(id)->foreign; });
}

Saved& Agent::ChangeSaved() {
  if (is_saved()) unsaved_since_ms_ = now_;
  changed_ms_ = now_;
  ++changes_;
  return saved_;
}

void Agent::Adopt(State state) {
  ChangeSaved().state = std::move(state);
  saved_.vote = {};
}

void Agent::SaveIfChanged() {
  if (is_saved() || std::exchange(submitted_changes_, changes_) == changes_) return;
  host_.Save(saved_, [this, changes = changes_](const Error& error) { OnSaved(changes, error); });
}

void Agent::OnSaved(uint64_t changes, const Error& error) {
  if (!error) {
    saved_changes_ = std::max(saved_changes_, changes);
    save_duration_ms_ = now_ - std::exchange(unsaved_since_ms_, now_);
  } else if (submitted_changes_ == changes) {
    submitted_changes_ = saved_changes_;
  }
  next_save_ms_ = error ? now_ + kSaveRetryMs : 0;
  Release([changes](const HeldResponse& held) { return held.changes <= changes; }, error);
}

bool Agent::IsDiskSlow() const { return !is_saved() && now_ - unsaved_since_ms_ >= kSlowDiskMs; }

// A new ballot would end that round, whose proposer would then do the same. Each step of a round takes a few saves, so
// no fixed delay is long enough for every disk.
bool Agent::IsOtherRoundUnderWay() const {
  constexpr Millis kSavesPerStep = 4, kStepMsMax = 4000;
  const Ballot& promised = saved_.vote.promised;
  if (promised.round == 0 || promised.proposer == proposer_) return false;
  const Millis step_ms = is_saved() ? std::min(kSavesPerStep * save_duration_ms_, kStepMsMax) : kStepMsMax;
  return now_ - changed_ms_ < step_ms;
}

void Agent::Release(const std::function<bool(const HeldResponse&)>& is_due, const Error& error) {
  std::vector<HeldResponse> due;
  for (HeldResponse& held : std::exchange(held_, {})) (is_due(held) ? due : held_).push_back(std::move(held));
  for (HeldResponse& held : due) {
    if (error && held.is_vote) {
      held.response.vote = {};
      held.response.refusal = error.text();
    }
    held.respond(std::move(held.response));
  }
}

void Agent::Serve(const Request& request, Respond respond) {
  Response response = Execute(request);
  SaveIfChanged();
  if (is_saved()) return respond(std::move(response));
  const bool is_vote = request.asks_for_vote() && response.stamp == request.base;
  const bool has_learned = request.kind == Request::Kind::kLearn && response.stamp >= request.base;
  if (!is_vote) response.vote = {};
  if (!is_vote && (!has_learned || IsDiskSlow())) return respond(std::move(response));
  held_.push_back({changes_, is_vote, std::move(response), std::move(respond)});
}

Response Agent::Execute(const Request& request) {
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
  // The disk does not matter here: an old password must stop working on a sick node too.
  if (state().stamp != before) {
    const Error failure = host_.Apply(state());
    if (request.kind == Kind::kLearn) refusal = failure;
  }
  if (follows && request.kind == Kind::kPrepare && request.change) refusal = host_.Check(state(), *request.change);
  // The next tick may come in the middle of this change, when every node looks as if it were behind.
  if (request.base <= state().stamp) caught_up_ = HasCaughtUp();

  Response response = {.stamp = state().stamp,
                       .vote = {vote.promised, vote.accepted_in, std::nullopt},
                       .members = host_.CurrentMembers().Digest(),
                       .refusal = refusal.text()};
  if (request.kind != Kind::kPrepare) return response;
  if (request.asks_for_vote()) response.vote.accepted = vote.accepted;
  if (state().stamp > request.base) response.state = state();
  return response;
}

void Agent::Tick(Millis now) {
  now_ = now;
  if (now >= next_save_ms_) SaveIfChanged();
  if (IsDiskSlow()) Release([](const HeldResponse& held) { return !held.is_vote; }, "ERR the disk is slow");
  if (caught_up_ && state().stamp == Stamp() && !pending() && jobs_.empty()) return;
  const Members members = CurrentMembers();
  caught_up_ = caught_up_ || HasCaughtUp(members);
  if (!IsForeign(members)) SendStateToOthers(members);
  ScheduleUpkeep(members);
  std::erase_if(late_, [&](const NodeId& id) { return members.Find(id) == nullptr; });
  if (round_) {
    // A vote may take long on a slow disk, so only the bus shows soon that its node has failed.
    std::erase_if(round_->awaited, [&](const NodeId& id) {
      return id != members.self && (members.Find(id) == nullptr || !members.Find(id)->reachable);
    });
    EndStepIfComplete();
  }
  if (round_ || jobs_.empty() || now < next_round_ms_) return;
  if (now >= jobs_.front().deadline_ms || !IsOtherRoundUnderWay()) StartRound();
}

void Agent::Reset() {
  ++resets_;
  if (saved_ != Saved()) ChangeSaved() = {};
  SaveIfChanged();
  Release([](const HeldResponse&) { return true; }, "ERR it has left the cluster");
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
  if (!jobs_.empty() || IsBehind(members) || IsOtherRoundUnderWay() || !(pending() || keepers_differ)) {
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
    const auto pause = [this, id = member->id, pause_ms](const Answer&) {
      if (next_sends_ms_.contains(id)) next_sends_ms_[id] = now_ + pause_ms;
    };
    if (!SendRequest({.receiver = member->id, .base = state().stamp}, pause)) pause({});
  }
}

// Repeats the request with the state if the node turns out to be behind. Returns false, and sends nothing, if the
// node has too many requests.
bool Agent::SendRequest(const Request& request, const std::function<void(Answer)>& done) {
  const std::pair kind(request.receiver, request.asks_for_vote());
  if (unanswered_[kind] >= kUnansweredMax) return false;
  ++unanswered_[kind];
  host_.Send(request, [this, request, kind, done, sent_ms = now_, resets = resets_](Answer answer) {
    if (--unanswered_[kind] == 0) unanswered_.erase(kind);
    if (resets != resets_) return;
    if (answer.response && now_ - sent_ms < kGraceMs) late_.erase(answer.node);
    if (!answer.response || answer.response->stamp >= request.base || request.state) return done(std::move(answer));
    Request with_state = request;
    with_state.state = state();
    SendRequest(with_state, done);  // it takes the place of the first request
  });
  return true;
}

}  // namespace tessera::cluster::settings
