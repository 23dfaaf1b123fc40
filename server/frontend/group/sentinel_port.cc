#include "server/frontend/group/sentinel_port.h"

#include <sys/uio.h>

#include <utility>
#include <vector>

#include "protocol/error_kind.h"
#include "protocol/resp_parser.h"
#include "server/acl/users.h"
#include "server/execution/permissions.h"
#include "server/frontend/group/sentinel_commands.h"
#include "server/frontend/group/sentinel_format.h"
#include "server/frontend/listeners.h"
#include "server/net/event_loop.h"
#include "server/net/tcp_link.h"
#include "server/records/activity_log.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/rows/command_table.h"

namespace tessera {
namespace {

// No Sentinel request is large, and the port is often open to everybody.
constexpr size_t kSentinelRequestBytesMax = 128 << 10;
// Requests wait while this much output is unsent. Events cannot wait, so a subscriber is closed at the higher limit.
constexpr size_t kSentinelOutputPause = 64 << 10, kSentinelOutputMax = 1 << 20;

}  // namespace

class SentinelPort::Client final : public SessionLink {
 public:
  Client(SentinelPort& port, uint64_t id, cluster::Audience audience, Addresses addresses)
      : port_(port),
        session_(id),
        audience_(audience),
        from_loopback_(IsLoopback(addresses.ip)),
        events_(port.events_.try_emplace({audience.tls, audience.ipv6}, port.services_.config).first->second) {
    session_.link = this;
    session_.peer = std::move(addresses.peer);
    session_.local = std::move(addresses.local);
    session_.created_us = session_.last_interaction_us = port.loop_.now().mono_us;
    session_.authenticated = port.services_.config.sentinel_password.empty();
    parser_.limits().max_bulk = kSentinelRequestBytesMax;
  }
  ~Client() override {
    events_.Forget(session_);
    link_->Close();
  }

  void Start(int fd, std::shared_ptr<ByteStream> stream) {
    fd_ = fd;
    TcpLink::Events events;
    events.received = [this](std::string_view bytes) {
      input_.append(bytes);
      Resume();
    };
    events.closed = [this](const std::string& reason) { CloseNow(reason); };
    events.drained = [this] { Resume(); };
    events.ended = [this] {
      input_ended_ = true;
      Resume();
    };
    link_ = TcpLink::Adopt(port_.loop_, fd, std::move(stream), std::move(events));
  }
  bool subscribed() const { return session_.subscribed.any(); }

  void OutputPending() override {
    for (iovec part; session_.out.Peek(&part, 1) == 1; session_.out.Consume(part.iov_len))
      link_->Send({static_cast<const char*>(part.iov_base), part.iov_len});
    if (link_->pending() > kSentinelOutputMax) CloseNow("it does not read its events");
  }

  void CloseAfterReply() override {
    closing_ = true;
    link_->PauseReading(true);
    OutputPending();
    if (link_->pending() == 0) CloseNow("done");
  }

  // The caller may be iterating over clients or subscribers, so the object is destroyed later.
  void CloseNow(std::string_view reason) override {
    if (std::exchange(closed_, true)) return;
    closing_ = true;
    log::Debug("Client {} of sentinel-port is gone: {}", session_.id, reason);
    link_->Close();
    port_.loop_.Post([&port = port_, id = session_.id] { port.clients_.erase(id); });
  }

  void Resume() override {
    const bool needs_input = ExecuteRequests();
    if (closing_ || (needs_input && input_ended_)) return CloseAfterReply();
    if (needs_input && input_.size() > kSentinelRequestBytesMax) return CloseNow("its request is too large");
    link_->PauseReading(!needs_input);
  }

  Figures figures() const override {
    Figures figures;
    figures.fd = fd_;
    return figures;
  }

 private:
  // Returns true if it stopped because no complete request is left.
  bool ExecuteRequests() {
    using Status = protocol::ParseResult::Status;
    std::vector<std::string_view> argv;
    size_t used = 0;
    bool needs_input = false;
    while (!closing_ && !needs_input && link_->pending() < kSentinelOutputPause) {
      parser_.limits().authenticated = session_.authenticated;
      const auto result = parser_.Parse(std::string_view(input_).substr(used), argv);
      needs_input = result.status == Status::kNeedMore;
      used += result.consumed;
      if (result.status == Status::kCommand) Execute(argv);
      if (result.status == Status::kError) {
        session_.reply.Error("ERR " + std::string(result.error));
        closing_ = true;
      }
      OutputPending();
    }
    input_.erase(0, used);
    return needs_input;
  }

  void Execute(std::span<const std::string_view> argv) {
    Services& services = port_.services_;
    if (IsAclUser() && services.users.Find(session_.user->name()) != session_.user)
      return CloseNow("its user was deleted");
    session_.last_interaction_us = port_.loop_.now().mono_us;
    sentinel::Context context{.argv = argv,
                              .session = session_,
                              .client = audience_,
                              .view = port_.view_,
                              .config = services.config,
                              .services = services,
                              .last_command = last_command_,
                              .events = events_,
                              .start_failover = [this] { return StartFailover(); },
                              .list_clients = [this] { return ListClients(); },
                              .now_us = port_.loop_.now().mono_us,
                              .uptime_s = (port_.loop_.now().mono_us - services.stats.started_us) / 1'000'000,
                              .connected_clients = port_.clients_.size()};
    const uint64_t errors = session_.reply.error_count();
    sentinel::Execute(context);
    // Libraries try commands that a Sentinel does not have.
    const std::string_view code = session_.reply.last_error_code();
    if (session_.reply.error_count() != errors && IsErrorOf(code, ErrorKind::kWrongPass, ErrorKind::kNoAuth))
      services.activity.errors.Add(services.commands,
                                   {.code = fmt::format("{} on sentinel-port", code), .client = session_.peer},
                                   context.now_us);
  }

  bool IsAclUser() const { return session_.user != acl::User::Unjudged(); }

  std::vector<sentinel::Context::Peer> ListClients() const {
    std::vector<sentinel::Context::Peer> peers;
    for (const auto& [id, client] : port_.clients_)
      if (!client->closed_) peers.push_back({client->session_, client->last_command_});
    return peers;
  }

  // A failover disconnects every client. If the data needs a password, strangers must not be able to cause that.
  std::string StartFailover() const {
    const Services& services = port_.services_;
    if (IsAclUser()) {
      constexpr std::string_view kFailover[] = {"failover"};
      const CommandRow* row = services.commands.FindInLog(kFailover).row;
      if (row != nullptr && services.permissions.Allows(session_, *row, kFailover)) return port_.start_failover_();
      return "NOPERM SENTINEL FAILOVER needs a user who may run FAILOVER";
    }
    if (!from_loopback_ && services.config.sentinel_password.empty() && !services.users.default_user()->enters_freely())
      return "NOPERM Without sentinel-password, SENTINEL FAILOVER is accepted only from the loopback interface";
    return port_.start_failover_();
  }

  SentinelPort& port_;
  Session session_;
  const cluster::Audience audience_;
  const bool from_loopback_;
  PubSub& events_;
  std::shared_ptr<TcpLink> link_;
  protocol::RequestParser parser_;
  int fd_ = -1;
  std::string input_, last_command_ = "NULL";
  bool input_ended_ = false, closing_ = false, closed_ = false;
};

SentinelPort::SentinelPort(EventLoop& loop, Services& services, const GroupView& view,
                           std::function<std::string()> start_failover)
    : loop_(loop), services_(services), view_(view), start_failover_(std::move(start_failover)) {}

SentinelPort::~SentinelPort() = default;

void SentinelPort::Serve(int fd, std::shared_ptr<ByteStream> stream, Addresses addresses) {
  const cluster::Audience audience{.tls = stream->encrypted(), .ipv6 = addresses.ip.find(':') != std::string::npos};
  const uint64_t id = ++last_id_;
  auto client = std::make_unique<Client>(*this, id, audience, std::move(addresses));
  client->Start(fd, std::move(stream));
  clients_.emplace(id, std::move(client));
}

void SentinelPort::OnViewChanged(const GroupView& before) {
  for (auto& [audience, subscribers] : events_) {
    for (const sentinel::Event& event : sentinel::EventsBetween(before, view_, {audience.first, audience.second}))
      subscribers.Publish(event.channel, event.message);
  }
  // This node will not learn of a failover among the others. Its subscribers must look for another Sentinel.
  if (!before.has_majority || view_.has_majority) return;
  for (const auto& [id, client] : clients_)
    if (client->subscribed()) client->CloseAfterReply();
}

}  // namespace tessera
