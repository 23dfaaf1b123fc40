#include "server/net/tls_socket.h"

#include <openssl/bio.h>
#include <openssl/ssl.h>

#include <cerrno>
#include <cstdint>

#include "server/net/socket_calls.h"

namespace tessera {
namespace {

int FdOf(BIO* bio) { return static_cast<int>(reinterpret_cast<intptr_t>(BIO_get_data(bio))); }

bool MayRetry(ssize_t result) { return result < 0 && (errno == EAGAIN || errno == EINTR); }

int Read(BIO* bio, char* into, int room) {
  const ssize_t n = ReceiveBytes(FdOf(bio), into, static_cast<size_t>(room));
  BIO_clear_retry_flags(bio);
  if (MayRetry(n)) BIO_set_retry_read(bio);
  return static_cast<int>(n);
}

int Write(BIO* bio, const char* bytes, int count) {
  const ssize_t n = SendBytes(FdOf(bio), bytes, static_cast<size_t>(count));
  BIO_clear_retry_flags(bio);
  if (MayRetry(n)) BIO_set_retry_write(bio);
  return static_cast<int>(n);
}

// Nothing is kept here that could be flushed; all other questions are answered with no.
long Control(BIO* /*bio*/, int command, long /*number*/, void* /*pointer*/) {
  return command == BIO_CTRL_FLUSH ? 1 : 0;
}

const BIO_METHOD* Method() {
  static const BIO_METHOD* const method = [] {
    BIO_METHOD* made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "socket");
    BIO_meth_set_read(made, Read);
    BIO_meth_set_write(made, Write);
    BIO_meth_set_ctrl(made, Control);
    return made;
  }();
  return method;
}

}  // namespace

void UseSocket(const TlsSession& session, int fd) {
  BIO* bio = BIO_new(Method());
  BIO_set_data(bio, reinterpret_cast<void*>(static_cast<intptr_t>(fd)));
  BIO_set_init(bio, 1);
  SSL_set_bio(session.get(), bio, bio);
}

}  // namespace tessera
