// The agent as a proposer: the rounds that decide one change after the other.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "cluster/settings/agent.h"

namespace tessera::cluster::settings {
namespace {

constexpr size_t kJobsMax = 1024;
constexpr Millis kRetriesEndAfterMs = 10'000;
constexpr uint64_t kBackoffMaxMs = 300;
constexpr size_t kNamesShown = 3;
constexpr const char* kUncommitted = "UNCOMMITTED No majority has confirmed the change. It may still take effect";

const Response* ResponseOf(const std::vector<Answer>& answers, const NodeId& node) {
  const auto found = std::ranges::find(answers, node, &Answer::node);
  return found != answers.end() && found->response ? &*found->response : nullptr;
}

std::vector<NodeId> ReachableNodes(const Members& members) {
  std::vector<NodeId> nodes = {members.self};
  for (const Member& member : members.others)
    if (member.reachable && !member.unsupported) nodes.push_back(member.id);
  return nodes;
}

}  // namespace

void Agent::Propose(Build build, Done done) {
  if (jobs_.size() >= kJobsMax) return done("TRYAGAIN Too many changes are waiting on this node");
  jobs_.push_back({.build = std::move(build), .done = std::move(done), .id = random_()});
  if (jobs_.size() == 1 && !round_) StartRound();
}

void Agent::StartRound() {
  Job& job = jobs_.front();
  if (job.deadline_ms == 0) job.deadline_ms = now_ + kRetriesEndAfterMs;
  Round& round = round_.emplace(Round());
  round.members = CurrentMembers();
  const Members& members = round.members;
  round.base = state().stamp;
  round.nodes = ReachableNodes(members);
  // Another node may have finished this job's change.
  round.change.id = job.id;
  if (std::ranges::count(state().recent, job.id) != 0) return StartStep(Step::kLearn, {});
  if (job.accept_base && *job.accept_base != round.base) {
    const Stamp& then = *job.accept_base;
    if (then.era != round.base.era || round.base.version - then.version > kRecentChanges) return Finish(kUncommitted);
    job.accept_base.reset();
  }

  const auto unsupported = std::ranges::find_if(members.others, &Member::unsupported);
  if (job.build && unsupported != members.others.end() && unsupported->foreign)
    return Finish(
        fmt::format("ERR node {} has the shared settings of another cluster. Reset the node that has joined last",
                    host_.NameOf(unsupported->id)));
  if (job.build && unsupported != members.others.end())
    return Finish(fmt::format("ERR node {} does not support CLUSTER APPLY", host_.NameOf(unsupported->id)));
  if (members.voters.empty()) return Finish("CLUSTERDOWN There are no voters yet");
  const bool voters_can_keep = unsupported == members.others.end() || state().keepers.empty();
  round.change = {.id = job.id, .keepers = voters_can_keep ? members.voters : state().keepers, .bodies = {}};
  if (job.build) round.build_error = job.build(state(), round.change);
  if (!round.build_error && state().BytesAfter(round.change) > std::max(kStateBytesMax, state().BytesAfter({})))
    round.build_error =
        fmt::format("ERR the shared settings would exceed {} MB. See CLUSTER UNSHARE", kStateBytesMax >> 20);

  Request check = {.kind = Request::Kind::kPrepare};
  if (!round.build_error) check.change = round.change;
  StartStep(Step::kCheck, std::move(check));
}

void Agent::StartStep(Step step, Request request) {
  Round& round = *round_;
  round.step = step;
  round.answers.clear();
  round.awaited = {round.nodes.begin(), round.nodes.end()};
  round.majority_ms.reset();
  request.base = round.base;
  const uint64_t number = ++steps_;
  const auto on_answer = [this, number](Answer answer) {
    if (!round_ || number != steps_) return;
    round_->awaited.erase(answer.node);
    round_->answers.push_back(std::move(answer));
    EndStepIfComplete();
  };
  for (const NodeId& node : round.nodes) {
    request.receiver = node;
    if (SendRequest(request, on_answer)) continue;
    round.awaited.erase(node);
    round.answers.push_back({node, std::nullopt, "ERR it has not answered the earlier requests", /*is_busy=*/true});
  }
}

void Agent::EndStepIfComplete() {
  if (!IsStepComplete()) return;
  switch (round_->step) {
    case Step::kCheck:
      return OnChecks();
    case Step::kPrepare:
      return OnPromises();
    case Step::kAccept:
      return OnAccepts();
    case Step::kLearn:
      return OnLearned();
  }
}

bool Agent::IsStepComplete() {
  Round& round = *round_;
  if (round.awaited.empty() || (round.step != Step::kLearn && HasRival())) return true;
  if (round.step == Step::kPrepare || round.step == Step::kAccept) {
    const auto may_support = [&](const NodeId& id) { return Supports(id) || round.awaited.contains(id); };
    return HasMajority() || !IsMajorityOfRound(may_support);
  }
  if (round.awaited.contains(round.members.self) || !HasMajority()) return false;
  if (!round.majority_ms) round.majority_ms = now_;
  if (now_ - *round.majority_ms >= kGraceMs) late_.insert(round.awaited.begin(), round.awaited.end());
  return std::ranges::includes(late_, round.awaited);
}

// Whether the node's answer counts for the majority of the current step.
bool Agent::Supports(const NodeId& node) const {
  const Round& round = *round_;
  const Response* response = ResponseOf(round.answers, node);
  if (response == nullptr) return false;
  if (round.step == Step::kLearn) return true;
  // A new node may not have met the keepers yet. To decide in their place, all nodes must report the same members.
  if (round.members.HasForgottenMostOf(state().keepers) && response->members != round.members.Digest()) return false;
  const Ballot& ballot = round.step == Step::kAccept ? response->vote.accepted_in : response->vote.promised;
  return response->stamp == round.base && (round.step == Step::kCheck || ballot == round.ballot);
}

bool Agent::IsMajorityOfRound(const Members::Test& passes) const {
  const Members& members = round_->members;
  if (!IsMajority(members.voters, passes)) return false;
  if (!members.HasForgottenMostOf(state().keepers)) return members.IsQuorum(state(), passes);
  const auto agrees = [&](const Member& member) { return member.unsupported || passes(member.id); };
  return passes(members.self) && std::ranges::all_of(members.others, agrees);
}

bool Agent::HasMajority() const {
  return IsMajorityOfRound([this](const NodeId& id) { return Supports(id); });
}

// Another node has decided a change, or is trying to.
bool Agent::HasRival() const {
  const Round& round = *round_;
  return state().stamp != round.base || std::ranges::any_of(round.answers, [&](const Answer& answer) {
           if (!answer.response) return false;
           const bool is_outbid = round.step != Step::kCheck && answer.response->vote.promised > round.ballot;
           return is_outbid || answer.response->stamp > round.base;
         });
}

// Returns true if the round's base is outdated.
bool Agent::LearnFromAnswers() {
  for (const Answer& answer : round_->answers) {
    if (!answer.response) continue;
    highest_round_ = std::max(highest_round_, answer.response->vote.promised.round);
    if (answer.response->state) Serve({.state = answer.response->state}, [](const Response&) {});
  }
  return state().stamp != round_->base;
}

void Agent::OnChecks() {
  if (LearnFromAnswers()) return now_ < jobs_.front().deadline_ms ? StartRound() : Retry(LackOfMajority());
  if (HasRival() || !HasMajority()) return RetryOrFinish(LackOfMajority());
  Round& round = *round_;
  round.veto = FirstRefusal();
  std::erase_if(round.nodes, [&](const NodeId& id) {
    return ResponseOf(round.answers, id) == nullptr && !round.awaited.contains(id);
  });
  highest_round_ = std::max(highest_round_, saved_.vote.promised.round) + 1;
  round.ballot = {highest_round_, proposer_};
  StartStep(Step::kPrepare, {.kind = Request::Kind::kPrepare, .ballot = round.ballot});
}

void Agent::OnPromises() {
  if (LearnFromAnswers()) return now_ < jobs_.front().deadline_ms ? StartRound() : Retry(LackOfMajority());
  if (!HasMajority()) return RetryOrFinish(LackOfMajority());
  Round& round = *round_;

  // A change that may have been decided comes first.
  const Vote* latest = nullptr;
  for (const Answer& answer : round.answers) {
    if (!answer.response || answer.response->stamp != round.base || !answer.response->vote.accepted) continue;
    if (latest == nullptr || answer.response->vote.accepted_in > latest->accepted_in) latest = &answer.response->vote;
  }
  Job& job = jobs_.front();
  if (latest != nullptr) {
    round.change = latest->accepted.value_or(Change());
  } else if (!job.build) {
    if (state().keepers.empty() || round.change.keepers == state().keepers) return Finish({});
  } else if (round.build_error) {
    return Finish(round.build_error);
  } else if (round.veto) {
    return Finish(round.veto);
  } else if (round.change.bodies.empty()) {
    return Finish({});
  }
  round.change.forced |= round.members.HasForgottenMostOf(state().keepers);
  if (round.change.id == job.id) job.accept_base = round.base;
  StartStep(Step::kAccept, {.kind = Request::Kind::kAccept, .ballot = round.ballot, .change = round.change});
}

void Agent::OnAccepts() {
  if (LearnFromAnswers()) return StartRound();
  if (!HasMajority()) return Retry(LackOfMajority());
  StartStep(Step::kLearn, {.change = round_->change});
}

void Agent::OnLearned() {
  if (round_->change.id != jobs_.front().id) return StartRound();
  jobs_.front().accept_base.reset();
  const Error refusal = FirstRefusal();
  if (!refusal) return Finish({});
  Finish("ERR the change is decided, but not in effect everywhere: " +
         refusal.text().substr(refusal.text().find(' ') + 1));
}

// Busy nodes do not count: they get the change later.
Error Agent::FirstRefusal() const {
  Error first;
  for (const Answer& answer : round_->answers) {
    const std::string& text = answer.response ? answer.response->refusal : answer.refusal;
    if (text.empty() || answer.is_busy) continue;
    // This node's refusal is the error of the command without CLUSTER APPLY.
    if (answer.node == round_->members.self) return text;
    if (!first) first = fmt::format("ERR node {} refuses: {}", host_.NameOf(answer.node), text);
  }
  return first;
}

Error Agent::LackOfMajority() const {
  const Round& round = *round_;
  if (HasRival()) return {ErrorCode::kTryAgain, "TRYAGAIN Other nodes keep changing the shared settings"};
  if (Error refusal = FirstRefusal()) return refusal;
  if (const auto busy = std::ranges::find_if(round.answers, &Answer::is_busy); busy != round.answers.end())
    return {ErrorCode::kTryAgain, fmt::format("TRYAGAIN node {} is busy: {}", host_.NameOf(busy->node), busy->refusal)};
  std::vector<std::string> unresponsive;
  for (const Member& member : round.members.others) {
    const bool is_silent = ResponseOf(round.answers, member.id) == nullptr && !round.awaited.contains(member.id);
    if (is_silent && unresponsive.size() < kNamesShown) unresponsive.push_back(host_.NameOf(member.id));
  }
  if (unresponsive.empty()) return {ErrorCode::kTryAgain, "TRYAGAIN The nodes do not know the same nodes yet"};
  return fmt::format("CLUSTERDOWN There is no majority for the change. No answer from {}",
                     fmt::join(unresponsive, ", "));
}

void Agent::RetryOrFinish(const Error& error) { error.code() == ErrorCode::kTryAgain ? Retry(error) : Finish(error); }

void Agent::Retry(const Error& error) {
  if (now_ >= jobs_.front().deadline_ms || !jobs_.front().build) return Finish(error);
  round_.reset();
  next_round_ms_ = now_ + static_cast<Millis>(random_() % kBackoffMaxMs);
}

void Agent::Finish(Error error) {
  const Job job = std::move(jobs_.front());
  jobs_.pop_front();
  round_.reset();
  next_round_ms_ = 0;
  if (error && job.accept_base) error = kUncommitted;
  if (job.done) job.done(error);
  if (!round_ && !jobs_.empty()) StartRound();
}

}  // namespace tessera::cluster::settings
