#include "server/frontend/group/sentinel_port.h"

#include <sys/uio.h>

#include <utility>
#include <vector>

#include "protocol/resp_parser.h"
#include "server/acl/users.h"
#include "server/frontend/group/sentinel_commands.h"
#include "server/frontend/group/sentinel_format.h"
#include "server/frontend/listeners.h"
#include "server/net/event_loop.h"
#include "server/net/tcp_link.h"
#include "server/records/log.h"
#include "server/records/stats.h"

namespace tessera {
namespace {

// No Sentinel request is large, and the port is often open to everybody.
constexpr size_t kSentinelRequestBytesMax = 128 << 10;
// Requests wait while this much output is unsent. Events cannot wait, so a subscriber is closed at the higher limit.
constexpr size_t kSentinelOutputPause = 64 << 10, kSentinelOutputMax = 1 << 20;

}  // namespace

class SentinelPort::Client final : public SessionLink {
 public:
  Client(SentinelPort& port, uint64_t id, cluster::Audience audience, bool from_loopback)
      : port_(port),
        session_(id),
        audience_(audience),
        from_loopback_(from_loopback),
        events_(port.events_.try_emplace({audience.tls, audience.ipv6}, port.services_.config).first->second) {
    session_.link = this;
    session_.authenticated = port.services_.config.sentinel_password.empty();
    parser_.limits().max_bulk = kSentinelRequestBytesMax;
  }
  ~Client() override {
    events_.Forget(session_);
    link_->Close();
  }

  void Start(int fd, std::shared_ptr<ByteStream> stream) {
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

  Figures figures() const override { return {}; }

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
    const Services& services = port_.services_;
    sentinel::Context context{.argv = argv,
                              .session = session_,
                              .client = audience_,
                              .view = port_.view_,
                              .config = services.config,
                              .events = events_,
                              .start_failover = [this] { return StartFailover(); },
                              .uptime_s = (port_.loop_.now().mono_us - services.stats.started_us) / 1'000'000,
                              .connected_clients = port_.clients_.size()};
    sentinel::Execute(context);
  }

  // A failover disconnects every client. If the data needs a password, strangers must not be able to cause that.
  std::string StartFailover() const {
    const Services& services = port_.services_;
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
  std::string input_;
  bool input_ended_ = false, closing_ = false, closed_ = false;
};

SentinelPort::SentinelPort(EventLoop& loop, Services& services, const GroupView& view,
                           std::function<std::string()> start_failover)
    : loop_(loop), services_(services), view_(view), start_failover_(std::move(start_failover)) {}

SentinelPort::~SentinelPort() = default;

void SentinelPort::Serve(int fd, std::shared_ptr<ByteStream> stream, const std::string& ip) {
  const cluster::Audience audience{.tls = stream->encrypted(), .ipv6 = ip.find(':') != std::string::npos};
  const uint64_t id = ++last_id_;
  auto client = std::make_unique<Client>(*this, id, audience, IsLoopback(ip));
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
