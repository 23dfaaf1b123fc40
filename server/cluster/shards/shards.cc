#include "server/cluster/shards/shards.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "cluster/coverage/coverage.h"
#include "protocol/error_kind.h"
#include "server/clients/held_requests.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/peer_request.h"
#include "server/cluster/transactions/transaction_shell.h"
#include "server/net/peer_client.h"
#include "server/replication/replication.h"

namespace tessera::shards {
namespace {

// A TLS handshake between busy nodes can take more than the usual second.
constexpr int64_t kConnectTimeoutMs = 5000;

// The replies that come from the state of a node. A Redis or Valkey node does not know our internal commands.
ErrorCode CodeOfReply(std::string_view text) {
  using enum ErrorKind;
  if (IsErrorOf(text, kTryAgain)) return ErrorCode::kTryAgain;
  const bool is_of_node = IsErrorOf(text, kUnknownCommand, kNoAuth, kNoPerm, kLoading, kMasterDown, kBusy, kNoReplicas,
                                    kMisconf, kClusterDown, kReadOnly, kUncommitted);
  return is_of_node ? ErrorCode::kUnavailable : ErrorCode::kOther;
}

}  // namespace

class Shards::Batch final : public Call {
 public:
  Batch(Shards& shards, std::vector<Request> requests, std::function<void(std::vector<Response>)> done)
      : shards_(shards), done_(std::move(done)), responses_(requests.size()) {
    for (size_t i = 0; i < requests.size(); ++i) Start(std::move(requests[i]), responses_[i]);
    if (pending_ == 0) timer_ = shards.loop().After(0, [this] { Finish(); });
    if (!unanswered_.empty()) CheckNodesLater();
  }

 private:
  void Start(Request request, Response& response) {
    response.node = request.node;
    const cluster::NodeView* node = shards_.core().Find(request.node.view());
    if (node == nullptr || node->is(cluster::kFail)) {
      response.error = shards_.Unavailable(request.node, node == nullptr ? "it is not known" : "it has failed");
      return;
    }
    ++pending_;
    if (node->is(cluster::kMyself)) {
      local_calls_.push_back(std::make_unique<LocalCall>(
          shards_.local_, std::move(request.commands), request.db, request.timeout_ms, std::move(request.budget),
          [this, &response](const Error& failure, std::vector<protocol::Reply> replies) {
            Take(response, failure.text(), std::move(replies));
          }));
      return;
    }
    PeerClient::Request remote = {.peer = ClientPortOf(node->endpoint, shards_.config_),
                                  .commands = std::move(request.commands),
                                  .timeout_ms = request.timeout_ms,
                                  .connect_timeout_ms = kConnectTimeoutMs,
                                  .budget = std::move(request.budget)};
    if (request.db != 0) remote.setup = {{"SELECT", std::to_string(request.db)}};
    unanswered_[&response] = peer_calls_.size();
    peer_calls_.push_back(shards_.peers_.Call(std::move(remote), [this, &response](PeerClient::Result result) {
      Take(response, result.failure, std::move(result.replies));
    }));
  }

  void CheckNodesLater() {
    constexpr int64_t kCheckEveryMs = 250;
    timer_ = shards_.loop().After(kCheckEveryMs, [this] { CheckNodes(); });
  }

  // A request may have no timeout, and the kernel of a frozen node keeps its connections open.
  void CheckNodes() {
    CheckNodesLater();
    for (const auto& [response, index] : unanswered_) {
      const cluster::NodeView* node = shards_.core().Find(response->node.view());
      if (node != nullptr && !node->is(cluster::kPfail | cluster::kFail)) continue;
      peer_calls_[index].reset();
      return Take(*response, "it does not respond on the cluster bus", {});  // it may destroy this object
    }
  }

  void Take(Response& response, std::string_view failure, std::vector<protocol::Reply> replies) {
    unanswered_.erase(&response);
    const auto refusal = std::ranges::find_if(replies, &protocol::Reply::IsError);
    if (!failure.empty()) {
      response.error = shards_.Unavailable(response.node, failure);
    } else if (refusal == replies.end()) {
      response.replies = std::move(replies);
    } else if (const std::string& text = refusal->text; IsOverdueError(text)) {
      // That error says that the command was not executed, but the other shards may have executed their parts.
      response.error = shards_.Unavailable(response.node, CauseOfOverdue(text));
    } else if (CodeOfReply(text) == ErrorCode::kUnavailable) {
      response.error = shards_.Unavailable(response.node, text.substr(0, text.find(", with args")));
    } else {
      response.error = Error(CodeOfReply(text), text);
    }
    if (--pending_ == 0) Finish();
  }

  void Finish() {
    // The calls return their bytes to the budgets.
    peer_calls_.clear();
    timer_.reset();
    local_calls_.clear();
    std::exchange(done_, nullptr)(std::move(responses_));
  }

  Shards& shards_;
  std::function<void(std::vector<Response>)> done_;
  std::vector<Response> responses_;
  size_t pending_ = 0;
  std::vector<std::unique_ptr<PeerCall>> peer_calls_;
  std::map<Response*, size_t> unanswered_;  // indexes into `peer_calls_`
  std::vector<std::unique_ptr<LocalCall>> local_calls_;
  std::unique_ptr<EventLoop::Timer> timer_;
};

bool Shards::HasAllKeys() const {
  if (cluster_ == nullptr) return true;
  // A process that was stopped may have been replaced meanwhile.
  cluster_->CheckLeaseIfDue();
  // A replica hides the slots that its primary has lost, maybe before it knows of their new owner.
  const bool in_sync = replication_.primary_link_up() && !local_.keyspace.hidden_slots().any();
  return cluster::coverage::HasAllKeys(core(), in_sync);
}

bool Shards::AwaitsFirstCopy() const {
  return replication_.is_replica() && !replication_.primary_link_up() && local_.keyspace.size() == 0;
}

const cluster::Core& Shards::core() const { return cluster_->core(); }

Shards::Primaries Shards::OtherPrimaries() const {
  Primaries primaries;
  for (const auto& [id, node] : core().nodes()) {
    if (node.is(cluster::kMyself)) continue;
    if (node.is(cluster::kPrimary) && !node.is(cluster::kFail | cluster::kHandshake | cluster::kNoAddress))
      primaries.reachable.push_back(id);
    else
      primaries.shard_is_missing |= node.slot_count > 0;
  }
  return primaries;
}

std::unique_ptr<Call> Shards::Send(std::vector<Request> requests, std::function<void(std::vector<Response>)> done) {
  return std::make_unique<Batch>(*this, std::move(requests), std::move(done));
}

void Shards::SendDetached(std::vector<Request> requests, std::function<void(std::vector<Response>)> done) {
  const auto call = detached_calls_.emplace(detached_calls_.end());
  *call = Send(std::move(requests), [this, call, done = std::move(done)](std::vector<Response> responses) {
    detached_calls_.erase(call);
    if (done) done(std::move(responses));
  });
}

std::string Shards::NewId() { return fmt::format("{}:{}", core().self().view(), ++last_id_); }

bool Shards::HasRecentTransactions() const { return cluster_->transactions().HasRecentWrites(); }

Error Shards::Unavailable(const cluster::NodeId& id, std::string_view reason) const {
  std::string name = id.str();
  if (const cluster::NodeView* node = core().Find(id.view()))
    name = fmt::format("{}:{}", node->endpoint.ip, ClientPortOf(node->endpoint, config_).port);
  return {ErrorCode::kUnavailable, fmt::format("CLUSTERDOWN The shard at {} did not answer: {}", name, reason)};
}

std::string_view ReasonOf(const Error& error) {
  return std::string_view(error.text()).substr(error.text().find(' ') + 1);
}

}  // namespace tessera::shards
