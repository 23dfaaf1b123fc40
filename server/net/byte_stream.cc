#include "server/net/byte_stream.h"

#include <sys/socket.h>

#include <cerrno>
#include <cstring>

#include "server/net/socket_calls.h"

namespace tessera {

std::string ByteStream::Why() const { return std::strerror(errno); }

const std::string& ByteStream::certified_user() const {
  static const std::string nobody;
  return nobody;
}

ssize_t PlainStream::Read(char* into, size_t room) { return ReceiveBytes(fd_, into, room); }

ssize_t PlainStream::Write(iovec* parts, size_t count) {
  if (count == 1) return SendBytes(fd_, parts[0].iov_base, parts[0].iov_len);
  msghdr message{};
  message.msg_iov = parts;
  message.msg_iovlen = count;
  return sendmsg(fd_, &message, MSG_NOSIGNAL);
}

}  // namespace tessera
