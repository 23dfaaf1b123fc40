#include "server/net/peer_client.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "protocol/error_kind.h"
#include "protocol/request_writer.h"
#include "server/config/config.h"
#include "server/config/supervision.h"
#include "server/config/wait_limit.h"

namespace tessera {
namespace {

constexpr size_t kIdlePeerConnectionsMax = 256;
constexpr int64_t kConnectTimeoutMaxMs = 1'000'000'000;

std::string EncodeCommands(const std::vector<PeerClient::Command>& commands) {
  std::string out;
  for (const PeerClient::Command& command : commands) {
    protocol::AppendNumberLine('*', command.size(), &out);
    for (const std::string& argument : command) protocol::AppendWord(argument, &out);
  }
  return out;
}

// About the memory that these bytes take as replies. Each value has at least one line.
size_t ParsedBytes(std::string_view bytes) {
  size_t lines = 0;
  for (size_t at = 0; (at = bytes.find("\r\n", at)) != std::string_view::npos; at += 2) ++lines;
  return bytes.size() + bytes.size() / 2 + lines * sizeof(protocol::Reply);
}

}  // namespace

// One request to one peer.
class PeerClient::Exchange final : public PeerCall {
 public:
  Exchange(PeerClient& client, Request request, std::function<void(Result)> done)
      : client_(client), request_(std::move(request)), done_(std::move(done)) {
    if (request_.timeout_ms > 0) {
      deadline_ = client.loop_.After(request_.timeout_ms, [this, running = std::weak_ptr(running_)] {
        if (!running.expired())
          Finish(
              {.replies = {}, .failure = fmt::format("no reply within {} ms", request_.timeout_ms), .timed_out = true});
      });
    }
    const PeerAddress& peer = request_.peer;
    login_ = request_.login.value_or(client.LoginCommand());
    pool_key_ = fmt::format("{} {} {} {}{}", peer.port, peer.tls, peer.host, login_, EncodeCommands(request_.setup));
    if (request_.pooled) connection_ = client.pool_.Take(pool_key_, Events());
    may_be_stale_ = connection_ != nullptr;
    may_be_stale_ ? SendCommands() : Open();
  }
  ~Exchange() override {
    if (request_.budget != nullptr) request_.budget->Return(budget_bytes_);
  }

 private:
  PeerConnection::Events Events() {
    return {.closed =
                [this](const std::string& reason) {
                  if (std::exchange(may_be_stale_, false) && !connection_->has_received()) return Open();
                  Finish({.replies = {}, .failure = login_failure_.empty() ? reason : login_failure_});
                },
            .parsing =
                [this](std::string_view bytes) {
                  constexpr size_t kLongReplyBytes = 2 << 20;
                  if (connection_ != nullptr) connection_->ReadInPieces(budget_bytes_ > kLongReplyBytes);
                  if (request_.budget != nullptr && !Hold(ParsedBytes(bytes))) FailForBudget();
                }};
  }

  bool Hold(size_t bytes) {
    if (!request_.budget->Take(bytes)) return false;
    budget_bytes_ += bytes;
    return true;
  }

  void FailForBudget() { Finish({.replies = {}, .failure = std::string(request_.budget->error())}); }

  void Open() {
    const ConnectOptions options = {.timeout_ms = request_.connect_timeout_ms,
                                    .silence_ms_max = WaitLimitMs(client_.config_.cluster_node_timeout)};
    connection_ = client_.Connect(request_.peer, options, Events());
    if (!login_.empty()) {
      connection_->Send(login_);
      // The peer may need no password. If it does, it refuses the commands, and the next request logs in again.
      connection_->Await(1, [this](const protocol::Reply& reply) {
        if (!reply.IsError() || !IsErrorOf(reply.text, ErrorKind::kWrongPass)) return;
        request_.pooled = false;
        login_failure_ = fmt::format("AUTH failed: {}", reply.text);
      });
    }
    if (request_.setup.empty()) return SendCommands();
    connection_->Send(EncodeCommands(request_.setup));
    connection_->Await(request_.setup.size(), [this, replied = size_t{0}](const protocol::Reply& reply) mutable {
      if (reply.IsError())
        return Finish({.replies = {}, .failure = fmt::format("{} failed: {}", request_.setup[replied][0], reply.text)});
      if (++replied == request_.setup.size()) SendCommands();
    });
  }

  void SendCommands() {
    const std::string commands = EncodeCommands(request_.commands);
    if (request_.budget != nullptr) Hold(2 * commands.size());  // a refusal fails the call when its reply begins
    connection_->Send(commands);
    connection_->Await(request_.commands.size(), [this](protocol::Reply& reply) {
      replies_.push_back(std::move(reply));
      if (replies_.size() < request_.commands.size()) return;
      if (request_.pooled) client_.pool_.Keep(pool_key_, std::move(connection_));
      Finish({.replies = std::move(replies_), .failure = {}});
    });
  }

  void Finish(Result result) {
    running_.reset();
    deadline_.reset();
    connection_.reset();
    std::exchange(done_, nullptr)(std::move(result));
  }

  PeerClient& client_;
  Request request_;
  std::function<void(Result)> done_;
  std::string login_;
  std::string pool_key_;  // everything that determines the state of the connection
  std::unique_ptr<PeerConnection> connection_;
  bool may_be_stale_ = false;  // the connection came from the pool
  std::string login_failure_;  // the better explanation if the peer then closes the connection
  std::vector<protocol::Reply> replies_;
  size_t budget_bytes_ = 0;
  std::unique_ptr<Reactor::Timer> deadline_;
  std::shared_ptr<bool> running_ = std::make_shared<bool>();  // an expired timer cannot be cancelled
};

class PeerClient::Batch final : public PeerCall {
 public:
  Batch(PeerClient& client, std::vector<Request> requests, std::function<void(std::vector<Result>)> done)
      : done_(std::move(done)), results_(requests.size()), missing_(requests.size()) {
    for (size_t i = 0; i < requests.size(); ++i) {
      calls_.push_back(client.Call(std::move(requests[i]), [this, i](Result result) {
        results_[i] = std::move(result);
        if (--missing_ == 0) Finish();
      }));
    }
    if (!requests.empty()) return;
    client.loop_.Post([this, alive = std::weak_ptr(alive_)] {
      if (!alive.expired()) Finish();
    });
  }

 private:
  void Finish() {
    calls_.clear();  // they return their bytes to the budgets
    std::exchange(done_, nullptr)(std::move(results_));
  }

  std::function<void(std::vector<Result>)> done_;
  std::vector<Result> results_;
  size_t missing_;
  std::vector<std::unique_ptr<PeerCall>> calls_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>();
};

PeerClient::PeerClient(EventLoop& loop, const config::Config& config, Tls& tls)
    : loop_(loop), config_(config), tls_(tls), pool_(loop, kIdlePeerConnectionsMax) {}

std::unique_ptr<PeerCall> PeerClient::Call(Request request, std::function<void(Result)> done) {
  return std::make_unique<Exchange>(*this, std::move(request), std::move(done));
}

std::unique_ptr<PeerCall> PeerClient::CallAll(std::vector<Request> requests,
                                              std::function<void(std::vector<Result>)> done) {
  return std::make_unique<Batch>(*this, std::move(requests), std::move(done));
}

std::unique_ptr<PeerConnection> PeerClient::Connect(const PeerAddress& peer, ConnectOptions options,
                                                    PeerConnection::Events events) {
  TcpLink::Target target{.host = peer.host,
                         .port = peer.port,
                         .source_address = config_.bind_source_addr,
                         .timeout_ms = static_cast<int>(std::min(options.timeout_ms, kConnectTimeoutMaxMs)),
                         .tls = peer.tls ? &tls_ : nullptr,
                         .unsent_bytes_max = options.unsent_bytes_max,
                         .silence_ms_max = options.silence_ms_max};
  return std::make_unique<PeerConnection>(loop_, std::move(target), std::move(events));
}

std::string PeerClient::LoginCommand() const {
  const Command login = LoginOf(config_);
  return login.empty() ? std::string() : EncodeCommands({login});
}

PeerClient::Command PeerClient::LoginOf(const config::Config& config) {
  if (config::HasSupervisor()) return {"AUTH", config::kSupervisorUser, std::string(config::SupervisorPassword())};
  // The nodes of a cluster or a failover group have the same options, and each may become a replica.
  if (config.masterauth.empty() && config.has_bus() && !config.requirepass.empty()) return {"AUTH", config.requirepass};
  if (config.masterauth.empty()) return {};
  if (config.masteruser.empty()) return {"AUTH", config.masterauth};
  return {"AUTH", config.masteruser, config.masterauth};
}

}  // namespace tessera
