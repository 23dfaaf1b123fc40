#include "server/net/tls_stream.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstring>

namespace tessera {
namespace {

constexpr size_t kRecordBytes = 16 << 10;  // the most that TLS encrypts together

}  // namespace

ssize_t TlsStream::Explain(int result) {
  const int reason = SSL_get_error(session_.get(), result);
  if (reason == SSL_ERROR_WANT_READ || reason == SSL_ERROR_WANT_WRITE) {
    errno = EAGAIN;
    return -1;
  }
  if (reason == SSL_ERROR_ZERO_RETURN) return 0;
  broken_ = true;
  // Many programs close the socket without a farewell.
  const bool cut_off = ERR_GET_REASON(ERR_peek_error()) == SSL_R_UNEXPECTED_EOF_WHILE_READING;
  complaint_ = reason == SSL_ERROR_SSL ? TakeTlsError() : "";
  ERR_clear_error();
  if (cut_off || (reason == SSL_ERROR_SYSCALL && errno == 0)) return 0;
  if (reason != SSL_ERROR_SYSCALL) errno = EPROTO;
  return -1;
}

std::string TlsStream::Why() const { return complaint_.empty() ? ByteStream::Why() : complaint_; }

ssize_t TlsStream::Read(char* into, size_t room) {
  size_t total = 0;
  do {
    errno = 0;
    const int n = SSL_read(session_.get(), into + total, static_cast<int>(std::min<size_t>(room - total, INT_MAX)));
    if (n <= 0) {
      const ssize_t meaning = Explain(n);
      buffered_ = total != 0 && !(meaning < 0 && errno == EAGAIN);  // the next call reports an end
      return total != 0 ? static_cast<ssize_t>(total) : meaning;
    }
    total += static_cast<size_t>(n);
    buffered_ = SSL_has_pending(session_.get()) == 1;
  } while (buffered_ && total < room);
  return static_cast<ssize_t>(total);
}

ssize_t TlsStream::Write(iovec* parts, size_t count) {
  char gathered[kRecordBytes];
  size_t total = 0, offset = 0;  // in the first part
  while (count != 0) {
    const char* bytes = static_cast<const char*>(parts->iov_base) + offset;
    size_t length = parts->iov_len - offset;
    if (length < kRecordBytes && count > 1) {  // small parts share a record
      length = 0;
      for (size_t i = 0, from = offset; i < count && length < kRecordBytes; ++i, from = 0) {
        const size_t some = std::min(parts[i].iov_len - from, kRecordBytes - length);
        std::memcpy(gathered + length, static_cast<const char*>(parts[i].iov_base) + from, some);
        length += some;
      }
      bytes = gathered;
    }
    errno = 0;
    const int n = SSL_write(session_.get(), bytes, static_cast<int>(std::min(length, kRecordBytes)));
    if (n <= 0) {
      const ssize_t meaning = Explain(n);
      if (total != 0) break;
      if (meaning == 0) errno = EPIPE;
      return -1;
    }
    total += static_cast<size_t>(n);
    for (offset += static_cast<size_t>(n); count != 0 && offset >= parts->iov_len; ++parts, --count)
      offset -= parts->iov_len;
  }
  return static_cast<ssize_t>(total);
}

void TlsStream::KeepSpare() { SSL_clear_mode(session_.get(), SSL_MODE_RELEASE_BUFFERS); }

void TlsStream::ReleaseSpare() { SSL_free_buffers(session_.get()); }

void TlsStream::SendCloseNotify() {
  if (broken_) return;
  broken_ = true;
  SSL_shutdown(session_.get());
  ERR_clear_error();
}

}  // namespace tessera
