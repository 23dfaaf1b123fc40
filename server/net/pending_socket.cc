#include "server/net/pending_socket.h"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <cerrno>

#include "server/net/event_loop.h"

namespace tessera {

struct PendingSocket::Impl : std::enable_shared_from_this<Impl> {
  static constexpr size_t kPeekBytes = 128;

  explicit Impl(Reactor& reactor) : fd(reactor.io()) {}

  void Peek(std::function<void(const std::string&)> arrived) {
    fd.async_wait(boost::asio::posix::stream_descriptor::wait_read,
                  [weak = weak_from_this(), arrived = std::move(arrived)](const boost::system::error_code& error) {
                    const auto self = weak.lock();
                    if (error || self == nullptr || !self->fd.is_open()) return;
                    char bytes[kPeekBytes];
                    const ssize_t n = recv(self->fd.native_handle(), bytes, sizeof bytes, MSG_PEEK);
                    if (n < 0 && (errno == EAGAIN || errno == EINTR)) return self->Peek(arrived);
                    arrived(std::string(bytes, static_cast<size_t>(std::max<ssize_t>(n, 0))));
                  });
  }

  boost::asio::posix::stream_descriptor fd;
};

std::unique_ptr<PendingSocket> PendingSocket::Adopt(Reactor& reactor, int fd) {
  auto impl = std::make_shared<Impl>(reactor);
  boost::system::error_code error;
  impl->fd.assign(fd, error);
  if (!error) return std::unique_ptr<PendingSocket>(new PendingSocket(std::move(impl)));
  close(fd);
  return nullptr;
}

PendingSocket::~PendingSocket() = default;

void PendingSocket::Peek(std::function<void(const std::string&)> arrived) { impl_->Peek(std::move(arrived)); }

void PendingSocket::Skip(size_t count) {
  char bytes[Impl::kPeekBytes];
  [[maybe_unused]] const ssize_t skipped = recv(impl_->fd.native_handle(), bytes, std::min(count, sizeof bytes), 0);
}

bool PendingSocket::PeerHasClosed() {
  pollfd state{.fd = impl_->fd.native_handle(), .events = POLLRDHUP, .revents = 0};
  return poll(&state, 1, 0) > 0;
}

int PendingSocket::Release() { return impl_->fd.release(); }

}  // namespace tessera
