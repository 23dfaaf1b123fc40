#include "server/tools/supervisor/reshaping.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/records/log.h"
#include "server/status/survey.h"

namespace tessera::tools::supervisor {

Error Reshaping::Advance() {
  std::vector<int> numbers;
  for (const auto& [number, node] : nodes_) numbers.push_back(number);
  if (Error error = memory_.Step(numbers)) return error;
  if (Error error = CheckPlan()) return error;
  if (Error error = RemoveSurplusNodes()) return error;
  return memory_.Finish();
}

// A node that does not reply, or a damaged replica, must not keep the others from starting.
bool Reshaping::HasLoaded(int number) {
  if (nodes_.at(number).has_failed_to_load()) return true;
  if (!nodes_.at(number).child().is_running() && nodes_.at(number).exits_in_a_row() > 1) return true;
  if (!nodes_.at(number).child().is_running()) return false;
  Reply info;
  if (client_.Call(number, {"INFO", "persistence"}, &info)) return silence_.passed();
  return status::Fields::OfInfo(info.text).Number("loading") == 0;
}

bool Reshaping::MayStart(int number) {
  const auto rank = [this](int node) { return std::pair(!setup_.IsSurplus(node), node); };
  const auto is_awaited = [&](const auto& other) {
    return rank(other.first) < rank(number) && !HasLoaded(other.first);
  };
  if (loads_in_order_ && std::ranges::any_of(nodes_, is_awaited)) return false;
  silence_ = Deadline(kSilenceS);
  return true;
}

Error Reshaping::CheckPlan() {
  const cluster::shape::Shape& shape = setup_.shape;
  for (int number = 1; number <= shape.nodes(); ++number) {
    Reply reply;
    if (Error error = client_.Call(number, {"CLUSTER", "PLAN"}, &reply)) return error;
    const status::Plan plan = status::ParsePlan(reply).value_or(status::Plan());
    // A shape from an earlier CONFIG SET would outlast the restart.
    if (plan.shards != shape.shards || plan.replicas_per_shard != shape.replicas) {
      const Error error = client_.Call(number, {"CONFIG", "SET", "cluster-shards", std::to_string(shape.shards),
                                                "cluster-replicas-per-shard", std::to_string(shape.replicas)});
      return error ? error : Error("the nodes had another shape");
    }
    if (plan.state != "done") return fmt::format("the plan is {}: {}", plan.state, plan.detail);
  }
  return {};
}

// DRAINED means that the node has neither slots nor replicas, that all nodes know this, and that it takes no new role.
Error Reshaping::CheckDrained(const std::vector<int>& surplus) {
  Error obstacle;
  for (const int number : surplus) {
    Reply state, info;
    if (Error error = client_.Call(number, {"CLUSTER", "DRAIN"}, &state)) return error;
    if (Error error = client_.Call(number, {"INFO", "keyspace"}, &info)) return error;
    if (state.text != "DRAINED" || status::Fields::OfInfo(info.text).Keys() != 0)
      obstacle = NameOfNode(number) + " is not empty yet";
  }
  return obstacle;
}

Error Reshaping::RemoveSurplusNodes() {
  std::vector<int> surplus;
  for (const auto& [number, node] : nodes_)
    if (setup_.IsSurplus(number)) surplus.push_back(number);
  if (Error error = CheckDrained(surplus)) return error;
  for (const int number : surplus) {
    Reply id;
    if (Error error = client_.Call(number, {"CLUSTER", "MYID"}, &id)) return error;
    nodes_.erase(number);  // kills it: it has nothing to save
    if (const Error error = directory_.RemoveNode(number)) {
      log::Warning("The files of {} stay until the next start: {}", NameOfNode(number), error.text());
    } else {
      log::Notice("Removed {}, which has no data any more", NameOfNode(number));
    }
    // A node that misses this forgets it after the node timeout.
    for (int other = 1; other <= setup_.shape.nodes(); ++other)
      static_cast<void>(client_.Call(other, {"CLUSTER", "FORGET", id.text}));
  }
  return {};
}

}  // namespace tessera::tools::supervisor
