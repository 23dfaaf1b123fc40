// The agent as a proposer: the rounds that decide one change after the other.
#include <fmt/format.h>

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
  Round& round = round_.emplace();
  round.members = CurrentMembers();
  const Members& members = round.members;
  round.base = state().stamp;
  round.nodes = ReachableNodes(members);
  // Another node may have finished this job's change.
  if (std::ranges::count(state().recent, job.id) != 0) return Publish({.base = round.base}, /*is_own=*/true);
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

  highest_round_ = std::max(highest_round_, saved_.vote.promised.round) + 1;
  round.ballot = {highest_round_, members.self};
  Request request = {.kind = Request::Kind::kPrepare, .base = round.base, .ballot = round.ballot};
  if (!round.build_error) request.change = round.change;
  SendRequest(round.nodes, std::move(request), [this](const Answers& answers) { OnPromises(answers); });
}

// Returns true if the round's base is outdated.
bool Agent::LearnFrom(const Answers& answers) {
  for (const Answer& answer : answers) {
    if (!answer.response) continue;
    highest_round_ = std::max(highest_round_, answer.response->vote.promised.round);
    if (answer.response->state) Serve({.state = answer.response->state});
  }
  return state().stamp != round_->base;
}

bool Agent::IsDecidedBy(const Answers& answers, const std::function<bool(const Vote&)>& agrees) const {
  const Members& members = round_->members;
  const auto passes = [&](const NodeId& id) {
    const Response* response = ResponseOf(answers, id);
    return response != nullptr && response->stamp == round_->base && agrees(response->vote);
  };
  // The own promise on disk keeps this node from using a ballot twice.
  if (!passes(members.self)) return false;
  if (!members.HasForgottenMostOf(state().keepers)) return members.IsQuorum(state(), passes);
  // A new node may not have met the keepers yet, so all nodes must report the same members.
  return std::ranges::all_of(members.others, [&, digest = members.Digest()](const Member& member) {
    return member.unsupported || (passes(member.id) && ResponseOf(answers, member.id)->members == digest);
  });
}

void Agent::OnPromises(const Answers& answers) {
  if (LearnFrom(answers)) return now_ < jobs_.front().deadline_ms ? StartRound() : Retry(LackOfMajority(answers));
  Round& round = *round_;
  const Error refusal = FirstRefusal(answers);
  const auto has_answered = [&](const NodeId& id) { return ResponseOf(answers, id) != nullptr; };
  if (!IsMajority(round.members.voters, has_answered) ||
      !IsDecidedBy(answers, [&](const Vote& vote) { return vote.promised == round.ballot; })) {
    const Error error = refusal ? refusal : LackOfMajority(answers);
    return error.code() == ErrorCode::kTryAgain ? Retry(error) : Finish(error);
  }

  // A change that may have been decided comes first.
  const Vote* latest = nullptr;
  for (const Answer& answer : answers) {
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
  } else if (refusal) {
    return refusal.code() == ErrorCode::kTryAgain ? Retry(refusal) : Finish(refusal);
  } else if (round.change.bodies.empty()) {
    return Finish({});
  }
  round.change.forced |= round.members.HasForgottenMostOf(state().keepers);
  if (round.change.id == job.id) job.accept_base = round.base;
  std::erase_if(round.nodes, [&](const NodeId& id) { return !has_answered(id); });
  SendRequest(round.nodes,
              {.kind = Request::Kind::kAccept, .base = round.base, .ballot = round.ballot, .change = round.change},
              [this](const Answers& accepts) { OnAccepts(accepts); });
}

void Agent::OnAccepts(const Answers& answers) {
  if (LearnFrom(answers)) return StartRound();
  const Round& round = *round_;
  if (!IsDecidedBy(answers, [&](const Vote& vote) { return vote.accepted_in == round.ballot; }))
    return Retry(LackOfMajority(answers));
  Publish({.base = round.base, .change = round.change}, round.change.id == jobs_.front().id);
}

void Agent::Publish(const Request& request, bool is_own) {
  SendRequest(round_->nodes, request, [this, is_own](const Answers& answers) {
    if (!is_own) return StartRound();
    jobs_.front().accept_base.reset();
    const Error refusal = FirstRefusal(answers);
    if (!refusal) return Finish({});
    Finish("ERR the change is decided, but not in effect everywhere: " +
           refusal.text().substr(refusal.text().find(' ') + 1));
  });
}

Error Agent::FirstRefusal(const Answers& answers) const {
  for (const Answer& answer : answers) {
    const std::string& text = answer.response ? answer.response->refusal : answer.refusal;
    if (text.empty()) continue;
    // This node's answer is the first. Its refusal is the error of the command without CLUSTER APPLY.
    if (answer.node == round_->members.self) return text;
    const std::string name = host_.NameOf(answer.node);
    if (text.starts_with("BUSY ")) return {ErrorCode::kTryAgain, fmt::format("TRYAGAIN node {} runs a script", name)};
    return fmt::format("ERR node {} refuses: {}", name, text);
  }
  return {};
}

Error Agent::LackOfMajority(const Answers& answers) const {
  const auto is_rival = [this](const Answer& answer) {
    return answer.response &&
           (answer.response->stamp > round_->base || answer.response->vote.promised > round_->ballot);
  };
  if (state().stamp != round_->base || std::ranges::any_of(answers, is_rival))
    return {ErrorCode::kTryAgain, "TRYAGAIN Other nodes keep changing the shared settings"};
  std::vector<std::string> unresponsive;
  for (const Member& member : round_->members.others)
    if (ResponseOf(answers, member.id) == nullptr && unresponsive.size() < kNamesShown)
      unresponsive.push_back(host_.NameOf(member.id));
  if (unresponsive.empty()) return {ErrorCode::kTryAgain, "TRYAGAIN The nodes do not know the same nodes yet"};
  return fmt::format("CLUSTERDOWN There is no majority for the change. No answer from {}",
                     fmt::join(unresponsive, ", "));
}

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
