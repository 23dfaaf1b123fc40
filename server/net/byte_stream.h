// The bytes of one socket, plain or through TLS (tls_stream.h). The code that accepts or connects the socket creates
// the stream. The stream does not own the socket.
#pragma once

#include <sys/types.h>
#include <sys/uio.h>

#include <cstddef>
#include <memory>
#include <span>
#include <string>

#include "server/net/socket_calls.h"

namespace tessera {

class ByteStream {
 public:
  virtual ~ByteStream() = default;
  // Like recv(2) and sendmsg(2): -1 and errno, which is EAGAIN until the socket is ready again. What did not leave is
  // to be offered again, from its first byte on.
  virtual ssize_t Read(char* into, size_t room) = 0;
  virtual ssize_t Write(iovec* parts, size_t count) = 0;

  // Why the last call failed, if errno is not EAGAIN.
  virtual std::string Why() const;

  // Whether buffered bytes remain to be read, even if the socket is no longer readable.
  virtual bool HasBuffered() const { return false; }
  // The other end is to know that nothing follows. Before the socket is closed; never waits.
  virtual void SendCloseNotify() {}
  // A busy connection keeps its buffers between reads and writes, until it is asked to release them.
  virtual void KeepSpare() {}
  virtual void ReleaseSpare() {}
  virtual bool encrypted() const { return false; }
  // The names in the peer's certificate that may be user names (tls-auth-clients-user), in the certificate's order.
  virtual std::span<const std::string> certified_names() const { return {}; }
};

// A connected socket that passes to a new owner.
struct OpenSocket {
  int fd;
  std::shared_ptr<ByteStream> stream;
};

class PlainStream final : public ByteStream {
 public:
  explicit PlainStream(int fd) : fd_(fd) {}
  ssize_t Read(char* into, size_t room) override { return ReceiveBytes(fd_, into, room); }
  ssize_t Write(iovec* parts, size_t count) override {
    return count == 1 ? SendBytes(fd_, parts[0].iov_base, parts[0].iov_len) : WriteSeveral(parts, count);
  }

 private:
  ssize_t WriteSeveral(iovec* parts, size_t count);

  int fd_;
};

}  // namespace tessera
