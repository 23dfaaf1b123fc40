#include "server/net/tcp_link.h"

#include <fmt/format.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <cstring>
#include <optional>
#include <utility>

#include "protocol/output_buffer.h"
#include "server/net/event_loop.h"
#include "server/net/keep_alive.h"
#include "server/net/resolver.h"
#include "server/net/socket_address.h"
#include "server/net/tls.h"
#include "server/records/log.h"

namespace tessera {
namespace {

using Descriptor = boost::asio::posix::stream_descriptor;
constexpr size_t kReadBytes = 64 << 10, kPieceBytes = 16 << 10;
// A replica writes its AOF and reviews its memory only between loop iterations.
constexpr size_t kReadBytesPerTurn = 1 << 20;
// More waits for the next turn, so that clients do not wait for all of it. A turn also writes twice as much as
// it has added, up to the greater limit: no stream outruns its link.
constexpr size_t kWriteBytesPerTurn = 32 << 10, kWriteBytesPerTurnMax = 4 << 20;

// Returns how many of the parts are left.
int Shorten(iovec* parts, int count, size_t most) {
  int kept = 0;
  for (; kept < count && most > 0; most -= parts[kept++].iov_len)
    parts[kept].iov_len = std::min(parts[kept].iov_len, most);
  return kept;
}

}  // namespace

// The link's state machine. Handlers of pending waits keep the link alive through `Self()`.
struct TcpLink::Impl {
  Impl(Reactor& reactor, Events events)
      : reactor(reactor), events(std::move(events)), fd(reactor.io()), resolver(reactor) {
    out.CountIn(reactor.loop().link_bytes());
    overhead.CountIn(reactor.loop().link_bytes());
    overhead.Set(sizeof *this);
  }

  std::shared_ptr<TcpLink> Self() { return owner->shared_from_this(); }
  void StartConnecting(std::vector<SocketAddress> candidates);
  void TryNextAddress();
  void Connected();
  void Encrypt();
  void Begin();
  void WaitReadable();
  void OnReadable();
  void KeepUnread();
  void Flush();
  void Die(const std::string& reason);
  void LearnAddresses();

  Reactor& reactor;
  TcpLink* owner = nullptr;
  Target target;
  Events events;
  Descriptor fd;
  Resolver resolver;
  std::unique_ptr<EventLoop::Timer> connect_timeout;
  std::vector<SocketAddress> untried;  // addresses of a host name, last one first
  protocol::OutputBuffer out;
  size_t added = 0;  // to it, since the last Flush
  std::string unread;
  protocol::ByteShare overhead;
  std::shared_ptr<ByteStream> stream;
  bool connected = false, dead = false, reading = false, writing = false, paused = false, in_pieces = false;
  size_t unyielded_bytes = 0;
  bool input_ended = false, output_ends = false;
  SocketAddress peer, local;
};

TcpLink::TcpLink(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) { impl_->owner = this; }
TcpLink::~TcpLink() = default;

void TcpLink::Impl::LearnAddresses() {
  peer.length = local.length = sizeof(sockaddr_storage);
  getpeername(fd.native_handle(), reinterpret_cast<sockaddr*>(&peer.storage), &peer.length);
  getsockname(fd.native_handle(), reinterpret_cast<sockaddr*>(&local.storage), &local.length);
}

void TcpLink::Impl::Die(const std::string& reason) {
  if (dead) return;
  dead = true;
  connect_timeout.reset();
  resolver.Cancel();
  if (connected) stream->SendCloseNotify();
  boost::system::error_code ignored;
  fd.close(ignored);
  auto closed = std::move(events.closed);
  events = {};
  if (closed) closed(reason);
}

void TcpLink::Impl::WaitReadable() {
  if (dead || reading || paused || !connected || input_ended) return;
  reading = true;
  auto read = [this, self = Self()](const boost::system::error_code& error) {
    reading = false;
    if (!error && !dead) OnReadable();
  };
  if (stream->HasBuffered()) return reactor.Post([read] { read({}); });
  fd.async_wait(Descriptor::wait_read, read);
}

void TcpLink::Impl::OnReadable() {
  char bytes[kReadBytes];
  const ssize_t n = stream->Read(bytes, in_pieces ? kPieceBytes : sizeof bytes);
  if (n == 0 && events.ended) {
    input_ended = true;
    return std::exchange(events.ended, nullptr)();
  }
  if (n == 0) return Die("connection closed by peer");
  if (n < 0 && errno != EAGAIN && errno != EINTR) return Die(stream->Why());
  if (n > 0 && events.received) {
    // A copy: the receiver may close the link, and with it its own events, in the middle of the call.
    auto received = events.received;
    received({bytes, static_cast<size_t>(n)});
  }
  // Asio would call again within this turn, for as long as there are bytes.
  unyielded_bytes += static_cast<size_t>(std::max<ssize_t>(n, 0));
  const bool yields = in_pieces || unyielded_bytes >= kReadBytesPerTurn;
  if (yields) unyielded_bytes = 0;
  yields ? reactor.Post([this, self = Self()] { WaitReadable(); }) : WaitReadable();
}

// The limit ends the loop even if the peer goes on sending.
void TcpLink::Impl::KeepUnread() {
  int queued = 0;
  if (dead || !connected || ioctl(fd.native_handle(), FIONREAD, &queued) != 0) return;
  char bytes[kReadBytes];
  for (ssize_t left = queued + static_cast<ssize_t>(sizeof bytes); left > 0;) {  // TLS has a buffer of its own
    const ssize_t n = stream->Read(bytes, sizeof bytes);
    if (n <= 0) return;
    unread.append(bytes, static_cast<size_t>(n));
    left -= n;
  }
}

void TcpLink::Impl::Flush() {
  if (dead || !connected) return;
  size_t budget = std::min(kWriteBytesPerTurn + 2 * std::exchange(added, 0), kWriteBytesPerTurnMax);
  while (!out.empty() && budget > 0) {
    iovec parts[64];
    const ssize_t n = stream->Write(parts, static_cast<size_t>(Shorten(parts, out.Peek(parts, 64), budget)));
    if (n < 0 && errno == EINTR) continue;
    if (n < 0 && errno == EAGAIN) break;
    if (n < 0) {
      const std::string reason = stream->Why();
      if (!paused && !input_ended) OnReadable();  // the peer may have sent an error before it closed
      KeepUnread();
      return Die(reason);
    }
    out.Consume(static_cast<size_t>(n));
    budget -= static_cast<size_t>(n);
  }
  if (out.empty()) {
    if (output_ends) shutdown(fd.native_handle(), SHUT_WR);
    if (events.drained) {
      auto drained = events.drained;
      drained();
    }
    return;
  }
  if (writing) return;
  writing = true;
  auto go_on = [this, self = Self()](const boost::system::error_code& error) {
    writing = false;
    if (!error) Flush();
  };
  if (budget == 0) return reactor.Post([go_on] { go_on({}); });
  fd.async_wait(Descriptor::wait_write, go_on);
}

void TcpLink::Impl::StartConnecting(std::vector<SocketAddress> candidates) {
  untried = std::move(candidates);
  std::reverse(untried.begin(), untried.end());
  TryNextAddress();
}

void TcpLink::Impl::TryNextAddress() {
  const SocketAddress to = untried.back();
  untried.pop_back();
  auto failed = [this](const std::string& reason) {
    boost::system::error_code ignored;
    fd.close(ignored);
    untried.empty() ? Die(reason) : TryNextAddress();
  };
  const int socket_fd = socket(to.storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (socket_fd < 0) return failed(std::strerror(errno));
  boost::system::error_code registered;
  fd.assign(socket_fd, registered);
  if (registered) {
    close(socket_fd);
    return failed(registered.message());
  }
  const int one = 1;
  setsockopt(socket_fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
  if (const int most = target.unsent_bytes_max; most != 0)
    setsockopt(socket_fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &most, sizeof most);
  if (target.silence_ms_max != 0) SetSilenceTimeout(socket_fd, target.silence_ms_max);
  if (!target.source_address.empty()) {
    if (const auto from = SocketAddress::Of(target.source_address, 0)) {
      setsockopt(socket_fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
      if (bind(socket_fd, reinterpret_cast<const sockaddr*>(&from->storage), from->length) != 0)
        return failed(fmt::format("cannot bind source address {}: {}", target.source_address, std::strerror(errno)));
    }
  }
  if (connect(socket_fd, reinterpret_cast<const sockaddr*>(&to.storage), to.length) != 0 && errno != EINPROGRESS)
    return failed(std::strerror(errno));
  fd.async_wait(Descriptor::wait_write, [this, self = Self(), failed](const boost::system::error_code& error) {
    if (error || dead) return;
    int result = 0;
    socklen_t length = sizeof result;
    getsockopt(fd.native_handle(), SOL_SOCKET, SO_ERROR, &result, &length);
    if (result != 0) return failed(std::strerror(result));
    Connected();
  });
}

void TcpLink::Impl::Connected() {
  if (target.tls != nullptr) return Encrypt();
  stream = std::make_shared<PlainStream>(fd.native_handle());
  Begin();
}

// The socket is lent to the handshake. If the link dies meanwhile, it is closed when it comes back.
void TcpLink::Impl::Encrypt() {
  const int socket_fd = fd.release();
  target.tls->Call(reactor, socket_fd, target.timeout_ms, [this, self = Self()](const TlsHandshake::Outcome& outcome) {
    if (outcome.stream == nullptr) return Die("TLS handshake: " + outcome.error);
    if (dead) {
      close(outcome.fd);
      return;
    }
    boost::system::error_code error;
    fd.assign(outcome.fd, error);
    if (error) {
      close(outcome.fd);
      return Die(error.message());
    }
    stream = outcome.stream;
    Begin();
  });
}

void TcpLink::Impl::Begin() {
  connect_timeout.reset();
  connected = true;
  LearnAddresses();
  if (events.connected) {
    auto tell = events.connected;
    tell();
  }
  WaitReadable();
  Flush();
}

std::shared_ptr<TcpLink> TcpLink::Connect(Reactor& reactor, Target target, Events events) {
  std::shared_ptr<TcpLink> self(new TcpLink(std::make_unique<Impl>(reactor, std::move(events))));
  Impl& impl = *self->impl_;
  std::weak_ptr<TcpLink> weak = self;
  impl.connect_timeout = reactor.After(target.timeout_ms, [weak] {
    if (auto link = weak.lock()) link->impl_->Die("connection attempt timed out");
  });
  impl.target = std::move(target);
  // Posted, so that no callback comes before the owner holds the link.
  reactor.Post([self] {
    Impl& impl = *self->impl_;
    if (impl.dead) return;
    const Target& target = impl.target;
    if (auto numeric = SocketAddress::Of(target.host, target.port)) return impl.StartConnecting({*numeric});
    impl.resolver.Resolve(target.host, [self](const std::vector<std::string>& found, const std::string& error) {
      Impl& impl = *self->impl_;
      if (impl.dead) return;
      std::vector<SocketAddress> addresses;
      for (const std::string& one : found)
        if (auto address = SocketAddress::Of(one, impl.target.port)) addresses.push_back(*address);
      if (addresses.empty()) return impl.Die(fmt::format("cannot resolve '{}': {}", impl.target.host, error));
      impl.StartConnecting(std::move(addresses));
    });
  });
  return self;
}

std::shared_ptr<TcpLink> TcpLink::Adopt(Reactor& reactor, int fd, std::shared_ptr<ByteStream> stream, Events events) {
  std::shared_ptr<TcpLink> self(new TcpLink(std::make_unique<Impl>(reactor, std::move(events))));
  self->impl_->fd.assign(fd);
  self->impl_->stream = std::move(stream);
  self->impl_->connected = true;
  self->impl_->LearnAddresses();
  reactor.Post([self] { self->impl_->WaitReadable(); });
  return self;
}

void TcpLink::Send(protocol::OutputBuffer& bytes) {
  if (impl_->dead) return;
  Send(std::string_view());  // which arranges the flush
  impl_->added += bytes.size();
  impl_->out.Splice(bytes);
}

void TcpLink::Send(std::string_view bytes) {
  if (impl_->dead) return;
  const bool was_empty = impl_->out.empty();
  impl_->out.Append(bytes);
  impl_->added += bytes.size();
  if (was_empty && impl_->connected) impl_->reactor.Post([self = shared_from_this()] { self->impl_->Flush(); });
}

void TcpLink::FinishSending() {
  impl_->output_ends = true;
  if (impl_->out.empty()) impl_->reactor.Post([self = shared_from_this()] { self->impl_->Flush(); });
}

size_t TcpLink::pending() const { return impl_->out.size(); }
size_t TcpLink::pending_copies() const { return std::min(pending(), impl_->out.owned()); }
void TcpLink::CountKeptInput(size_t bytes) { impl_->overhead.Set(sizeof(Impl) + bytes); }
bool TcpLink::open() const { return !impl_->dead; }

void TcpLink::Close() {
  impl_->events = {};
  impl_->Die({});
}

OpenSocket TcpLink::Release() {
  OpenSocket socket = {impl_->fd.release(), std::move(impl_->stream)};
  impl_->connected = false;
  Close();
  return socket;
}

void TcpLink::PauseReading(bool paused) {
  // A link that was not paused may be yielding to the others.
  if (std::exchange(impl_->paused, paused) && !paused) impl_->WaitReadable();
}

std::string TcpLink::TakeUnread() {
  impl_->KeepUnread();
  return std::exchange(impl_->unread, {});
}

void TcpLink::ReadInPieces(bool in_pieces) { impl_->in_pieces = in_pieces; }

std::string TcpLink::peer_ip() const { return impl_->peer.ip(); }
std::string TcpLink::local_ip() const { return impl_->local.ip(); }
uint16_t TcpLink::peer_port() const { return impl_->peer.port(); }
bool TcpLink::plain() const { return impl_->stream != nullptr && !impl_->stream->encrypted(); }

}  // namespace tessera
