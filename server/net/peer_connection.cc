#include "server/net/peer_connection.h"

#include <utility>

namespace tessera {

PeerConnection::PeerConnection(Reactor& reactor, TcpLink::Target target, Events events)
    : reactor_(reactor), events_(std::move(events)) {
  // Callbacks are copied before they are called, because they may destroy or reassign the connection.
  link_ = TcpLink::Connect(reactor, std::move(target),
                           {.connected =
                                [this] {
                                  was_established_ = true;
                                  RestartStallTimer();
                                  if (const auto connected = events_.connected) connected();
                                },
                            .received = [this](std::string_view bytes) { OnReceived(bytes); },
                            .closed = [this](const std::string& reason) { Fail(reason); },
                            .drained =
                                [this] {
                                  if (const auto drained = events_.drained) drained();
                                }});
}

PeerConnection::~PeerConnection() { Close(); }

void PeerConnection::Await(size_t count, OnReply on_reply) {
  if (count == 0 || !*open_) return;
  awaited_.push_back({count, std::make_shared<OnReply>(std::move(on_reply))});
  RestartStallTimer();
}

void PeerConnection::SetStallTimeout(int64_t timeout_ms) {
  stall_timeout_ms_ = timeout_ms;
  RestartStallTimer();
}

void PeerConnection::Reassign(Events events) {
  events_ = std::move(events);
  has_received_ = false;
  SetStallTimeout(0);
}

void PeerConnection::Close() {
  *open_ = false;
  stall_timer_.reset();
  link_->Close();
}

void PeerConnection::OnReceived(std::string_view bytes) {
  using Status = protocol::ReplyParser::Status;
  has_received_ = true;
  if (awaited_.empty()) return PassOn(bytes);
  const std::shared_ptr<bool> open = open_;
  if (const auto parsing = events_.parsing) parsing(bytes);
  if (!*open) return;
  std::string input = std::exchange(input_, {});
  input.append(bytes);
  std::string_view rest = input;
  while (!awaited_.empty()) {
    // A server that prepares a snapshot sends line feeds to keep the connection alive.
    while (!inside_reply_ && rest.starts_with('\n')) rest.remove_prefix(1);
    if (rest.empty()) break;
    protocol::Reply reply;
    size_t consumed = 0;
    const Status status = parser_.Parse(rest, consumed, reply);
    if (status == Status::kError) return Fail("the reply is not valid RESP");
    rest.remove_prefix(consumed);
    inside_reply_ = status == Status::kNeedMore;
    if (inside_reply_) {
      input.erase(0, input.size() - rest.size());
      input_ = std::move(input);
      return RestartStallTimer();
    }
    const std::shared_ptr<OnReply> on_reply = awaited_.front().on_reply;
    if (--awaited_.front().count == 0) awaited_.pop_front();
    (*on_reply)(reply);
    if (!*open) return;
  }
  RestartStallTimer();
  if (!rest.empty()) PassOn(rest);
}

void PeerConnection::PassOn(std::string_view bytes) {
  const auto received = events_.received;
  received ? received(bytes) : Fail("the peer sent data that was not requested");
}

void PeerConnection::Fail(const std::string& reason) {
  Close();
  if (const auto closed = std::exchange(events_.closed, nullptr)) closed(reason);
}

void PeerConnection::RestartStallTimer() {
  // A timer that has expired can no longer be cancelled. Its number shows that it was replaced.
  ++timer_number_;
  stall_timer_.reset();
  if (stall_timeout_ms_ == 0 || !*open_ || (was_established_ && awaited_.empty())) return;
  stall_timer_ = reactor_.After(stall_timeout_ms_, [this, open = open_, number = timer_number_, unsent = pending()] {
    if (!*open || number != timer_number_) return;
    // The kernel takes a small request at once, even if the peer reads nothing.
    constexpr size_t kSmallRequestBytesMax = 16 << 10;
    const bool has_sent_more = unsent > kSmallRequestBytesMax && pending() < unsent;
    if (has_sent_more) return RestartStallTimer();
    stalled_ = true;
    Fail("the peer stopped responding");
  });
}

}  // namespace tessera
