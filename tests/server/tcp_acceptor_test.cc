#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <vector>

#include "server/net/event_loop.h"
#include "server/net/tcp_acceptor.h"

namespace {

// What accept4 answers first, last one first, in place of the system, whose network cannot be made to fail like that.
std::vector<int> errors;

}  // namespace

extern "C" int accept4(int fd, sockaddr* address, socklen_t* length, int flags) {
  if (errors.empty()) return static_cast<int>(syscall(SYS_accept4, fd, address, length, flags));
  errno = errors.back();
  errors.pop_back();
  return -1;
}

namespace tessera {
namespace {

// The number of loop iterations from the first failure until the client was accepted.
int IterationsUntilAccepted(std::vector<int> failures) {
  EventLoop loop;
  std::vector<std::unique_ptr<TcpAcceptor>> acceptors;
  int accepted = 0, turns = 0;
  const auto take = [&](int fd, const std::string&, uint16_t) {
    ++accepted;
    close(fd);
  };
  EXPECT_EQ(TcpAcceptor::Listen(loop, {"127.0.0.1"}, 0, 10, take, acceptors).text(), "");
  const std::string address = acceptors[0]->address();
  sockaddr_in to{};
  to.sin_family = AF_INET;
  to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  to.sin_port = htons(static_cast<uint16_t>(std::atoi(address.c_str() + address.rfind(':') + 1)));
  const int client = socket(AF_INET, SOCK_STREAM, 0);
  EXPECT_EQ(connect(client, reinterpret_cast<const sockaddr*>(&to), sizeof to), 0);
  errors = std::move(failures);
  const size_t all = errors.size();
  loop.AtEndOfTurn([&] { turns += errors.size() < all; });
  loop.RunUntil([&] { return accepted == 1; });
  close(client);
  return turns;
}

TEST(TcpAcceptor, WhatBefellOneConnectionHoldsUpNoOther) {
  EXPECT_EQ(IterationsUntilAccepted({ENETUNREACH, EPROTO, EHOSTUNREACH, ENETDOWN, ENOPROTOOPT, EHOSTDOWN, ENONET,
                                     EOPNOTSUPP, ECONNABORTED, EINTR}),
            1);
}

TEST(TcpAcceptor, WithoutDescriptorsItWaits) { EXPECT_GT(IterationsUntilAccepted({EMFILE}), 1); }

}  // namespace
}  // namespace tessera
