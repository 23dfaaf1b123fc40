#include "server/net/tcp_acceptor.h"

#include <fmt/format.h>
#include <grp.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <boost/asio/posix/stream_descriptor.hpp>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <optional>

#include "protocol/number.h"
#include "server/net/event_loop.h"
#include "server/net/socket_address.h"
#include "server/records/log.h"

namespace tessera {
namespace {

using Descriptor = boost::asio::posix::stream_descriptor;
constexpr int kAcceptRetryMs = 100;

ino_t InodeOf(const std::string& path) {
  struct stat file{};
  return stat(path.c_str(), &file) == 0 ? file.st_ino : 0;
}

// Errors of the pending connection or its network. The next connection may succeed. See accept(2).
bool IsOfThatConnection(int error) {
  switch (error) {
    case ECONNABORTED:
    case ECONNRESET:
    case EHOSTDOWN:
    case EHOSTUNREACH:
    case ENETDOWN:
    case ENETUNREACH:
    case ENONET:
    case ENOPROTOOPT:
    case EOPNOTSUPP:
    case EPROTO:
    case ETIMEDOUT:
      return true;
    default:
      return false;
  }
}

}  // namespace

struct TcpAcceptor::Impl {
  Impl(Reactor& reactor, int fd, Accepted accepted)
      : reactor(reactor), fd(reactor.io(), fd), accepted(std::move(accepted)) {}
  ~Impl() {
    *alive = false;
    // Another server may have been started with the same path.
    if (!unix_path.empty() && InodeOf(unix_path) == unix_inode) unlink(unix_path.c_str());
  }

  // Accepts one connection per wake-up. The listener is reported again at once if more are pending, which is cheaper
  // than a call of accept4 that finds none: that call allocates a socket first.
  void Wait() {
    fd.async_wait(Descriptor::wait_read, [this, alive = alive](const boost::system::error_code& error) {
      if (error || !*alive) return;
      SocketAddress peer;
      peer.length = sizeof peer.storage;
      const int client = accept4(fd.native_handle(), reinterpret_cast<sockaddr*>(&peer.storage), &peer.length,
                                 SOCK_NONBLOCK | SOCK_CLOEXEC);
      if (client >= 0) {
        starved = false;
        if (unix_path.empty()) {
          const int one = 1;
          setsockopt(client, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
        }
        accepted(client, peer.ip(), peer.port());
      } else if (errno != EAGAIN && errno != EINTR && !IsOfThatConnection(errno)) {
        // Out of descriptors or memory: the waiting client would wake us at once, again and again.
        return RetryLater(errno);
      } else {
        starved = false;
      }
      if (*alive) Wait();
    });
  }

  void RetryLater(int error) {
    if (!starved) log::Warning("Cannot accept a connection: {}. Retrying.", std::strerror(error));
    starved = true;
    retry = reactor.After(kAcceptRetryMs, [this] { Wait(); });
  }

  Reactor& reactor;
  Descriptor fd;
  Accepted accepted;
  std::string unix_path;
  ino_t unix_inode = 0;
  std::unique_ptr<EventLoop::Timer> retry;
  bool starved = false;  // the last attempt found no descriptor or memory; logged once
  std::shared_ptr<bool> alive = std::make_shared<bool>(true);
};

TcpAcceptor::TcpAcceptor(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
TcpAcceptor::~TcpAcceptor() = default;

namespace {

// The descriptor, or -1 with errno set.
int BindAndListen(const SocketAddress& address, bool v6_only, int backlog, bool shares_port = false) {
  const int fd = socket(address.storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return -1;
  const int one = 1;
  if (address.storage.ss_family != AF_UNIX) setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
  if (shares_port) setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &one, sizeof one);
  if (v6_only) setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &one, sizeof one);
  if (bind(fd, reinterpret_cast<const sockaddr*>(&address.storage), address.length) != 0 || listen(fd, backlog) != 0) {
    const int error = errno;
    close(fd);
    errno = error;
    return -1;
  }
  return fd;
}

// A word of `bind`: a numeric address, "*", "::*", or a host name, which is resolved to an IPv4 address on the spot.
std::optional<SocketAddress> BindAddress(const std::string& word, uint16_t port) {
  if (word == "*") return SocketAddress::Of("0.0.0.0", port);
  if (word == "::*") return SocketAddress::Of("::", port);
  if (auto numeric = SocketAddress::Of(word, port)) return numeric;
  addrinfo hints{};
  hints.ai_family = AF_INET;
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (getaddrinfo(word.c_str(), nullptr, &hints, &found) != 0 || found == nullptr) return std::nullopt;
  SocketAddress address;
  std::memcpy(&address.storage, found->ai_addr, found->ai_addrlen);
  address.length = found->ai_addrlen;
  reinterpret_cast<sockaddr_in*>(&address.storage)->sin_port = htons(port);
  freeaddrinfo(found);
  return address;
}

// A container often has no name for the group of a volume, so a number is accepted too.
Error ChangeGroup(const std::string& path, const std::string& name) {
  constexpr size_t kEntryBytesMax = 1 << 20;  // the entry lists all members
  std::vector<char> buffer(kEntryBytesMax);
  group entry{};
  group* found = nullptr;
  getgrnam_r(name.c_str(), &entry, buffer.data(), buffer.size(), &found);
  const int64_t id = found != nullptr ? found->gr_gid : protocol::ParseInt64(name).value_or(-1);
  if (id < 0 || id >= int64_t{UINT32_MAX}) return "no such group";
  constexpr auto kSameOwner = static_cast<uid_t>(-1);
  if (lchown(path.c_str(), kSameOwner, static_cast<gid_t>(id)) != 0) return std::string(std::strerror(errno));
  return {};
}

// The machine does not know this kind of address at all, such as IPv6 switched off.
bool IsUnsupported(int error) {
  return error == ENOPROTOOPT || error == EPROTONOSUPPORT || error == ESOCKTNOSUPPORT || error == EPFNOSUPPORT ||
         error == EAFNOSUPPORT;
}

}  // namespace

Error TcpAcceptor::Listen(Reactor& reactor, const std::vector<std::string>& bind, uint16_t port, int backlog,
                          const Accepted& accepted, std::vector<std::unique_ptr<TcpAcceptor>>& acceptors,
                          uint32_t firewall_mark) {
  return Listen(reactor, bind, port, backlog, accepted, acceptors, firewall_mark, /*shares_port=*/false);
}

Error TcpAcceptor::Listen(Reactor& reactor, const std::vector<std::string>& bind, uint16_t port, int backlog,
                          const Accepted& accepted, std::vector<std::unique_ptr<TcpAcceptor>>& acceptors,
                          uint32_t firewall_mark, bool shares_port) {
  for (std::string word : bind) {
    const bool optional = word.starts_with('-');
    if (optional) word.erase(0, 1);
    const auto address = BindAddress(word, port);
    if (!address) {
      if (optional) continue;
      return fmt::format("bind {}: no such address", word);
    }
    const int fd = BindAndListen(*address, address->storage.ss_family == AF_INET6, backlog, shares_port);
    if (fd < 0) {
      const int error = errno;
      if (IsUnsupported(error) || (optional && error == EADDRNOTAVAIL)) {
        log::Verbose("Not listening on {} port {}: {}", word, port, std::strerror(error));
        continue;
      }
      return fmt::format("bind {} port {}: {}", word, port, std::strerror(error));
    }
    auto impl = std::make_unique<Impl>(reactor, fd, accepted);
    if (firewall_mark != 0 && setsockopt(fd, SOL_SOCKET, SO_MARK, &firewall_mark, sizeof firewall_mark) != 0)
      return fmt::format("cannot apply socket-mark-id, which needs CAP_NET_ADMIN: {}", std::strerror(errno));
    impl->Wait();
    acceptors.push_back(std::unique_ptr<TcpAcceptor>(new TcpAcceptor(std::move(impl))));
  }
  return {};
}

std::unique_ptr<TcpAcceptor> TcpAcceptor::ListenUnix(Reactor& reactor, const std::string& path, unsigned mode,
                                                     const std::string& group, int backlog, Accepted accepted,
                                                     std::string* error) {
  SocketAddress address;
  auto* unix_address = reinterpret_cast<sockaddr_un*>(&address.storage);
  if (path.size() >= sizeof unix_address->sun_path) {
    *error = "path too long for a Unix socket";
    return nullptr;
  }
  unix_address->sun_family = AF_UNIX;
  std::memcpy(unix_address->sun_path, path.c_str(), path.size() + 1);
  address.length = sizeof *unix_address;
  unlink(path.c_str());
  const int fd = BindAndListen(address, false, backlog);
  if (fd < 0) {
    *error = std::strerror(errno);
    return nullptr;
  }
  auto impl = std::make_unique<Impl>(reactor, fd, std::move(accepted));
  impl->unix_path = std::filesystem::absolute(path).string();  // the working directory may change
  impl->unix_inode = InodeOf(impl->unix_path);
  // The group comes first, so that the permissions never apply to the wrong one.
  if (const Error refused = group.empty() ? Error() : ChangeGroup(path, group)) {
    *error = fmt::format("unixsocketgroup {}: {}", group, refused.text());
    return nullptr;
  }
  if (mode != 0) chmod(path.c_str(), mode);
  impl->Wait();
  return std::unique_ptr<TcpAcceptor>(new TcpAcceptor(std::move(impl)));
}

bool TcpAcceptor::is_starved() const { return impl_->starved; }

std::string TcpAcceptor::address() const {
  if (!impl_->unix_path.empty()) return impl_->unix_path;
  SocketAddress local;
  local.length = sizeof local.storage;
  getsockname(impl_->fd.native_handle(), reinterpret_cast<sockaddr*>(&local.storage), &local.length);
  return local.storage.ss_family == AF_INET6 ? fmt::format("[{}]:{}", local.ip(), local.port())
                                             : fmt::format("{}:{}", local.ip(), local.port());
}

}  // namespace tessera
