#include "server/net/tls_handshakes.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <optional>
#include <utility>
#include <vector>

#include "server/base/thread.h"
#include "server/net/event_loop.h"
#include "server/net/tls_socket.h"
#include "server/net/tls_stream.h"

namespace tessera {
namespace {

using Descriptor = boost::asio::posix::stream_descriptor;

constexpr int kNiceness = 10;
constexpr uint8_t kHandshakeRecord = 22;  // the first byte that a TLS client sends

std::string CommonNameOf(const X509* certificate) {
  const X509_NAME* name = X509_get_subject_name(certificate);
  const int index = X509_NAME_get_index_by_NID(const_cast<X509_NAME*>(name), NID_commonName, -1);
  if (index < 0) return {};
  unsigned char* text = nullptr;
  const int length = ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, index)));
  std::string common_name(reinterpret_cast<char*>(text), length < 0 ? 0 : static_cast<size_t>(length));
  OPENSSL_free(text);
  return common_name;
}

std::vector<std::string> UrisOf(const X509* certificate) {
  auto* names = static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr));
  std::vector<std::string> uris;
  for (int i = 0; i < sk_GENERAL_NAME_num(names); ++i) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(names, i);
    if (name->type != GEN_URI) continue;
    const ASN1_IA5STRING* text = name->d.uniformResourceIdentifier;
    uris.emplace_back(reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)), static_cast<size_t>(text->length));
  }
  GENERAL_NAMES_free(names);
  return uris;
}

std::vector<std::string> NamesOf(const SSL* session, config::CertifiedUser by) {
  if (by == config::CertifiedUser::kNobody) return {};
  X509* certificate = SSL_get1_peer_certificate(session);
  if (certificate == nullptr) return {};
  std::vector<std::string> names =
      by == config::CertifiedUser::kUri ? UrisOf(certificate) : std::vector{CommonNameOf(certificate)};
  X509_free(certificate);
  std::erase(names, std::string());
  return names;
}

}  // namespace

struct TlsHandshakes::Job : std::enable_shared_from_this<Job> {
  Job(TlsHandshakes& owner, Reactor& reactor, TlsHandshake handshake)
      : reactor(reactor),
        what(std::move(handshake)),
        socket(*owner.io_),
        timer(*owner.io_, std::chrono::milliseconds(what.timeout_ms)) {}

  void Begin() {
    boost::system::error_code error;
    socket.assign(what.fd, error);
    if (error) return Fail(error.message());
    timer.async_wait([self = shared_from_this()](const boost::system::error_code& stopped) {
      if (!stopped) self->Fail("the handshake timed out");
    });
    what.peers == TlsHandshake::Peers::kTlsOrPlain ? Look() : GoOn();
  }

  void Look() {
    uint8_t first = 0;
    const ssize_t n = recv(what.fd, &first, 1, MSG_PEEK);
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) return Wait(Descriptor::wait_read, &Job::Look);
    if (n < 0) return Fail(std::strerror(errno));
    if (n == 0) return Fail({});
    first == kHandshakeRecord ? GoOn() : Succeed(std::make_shared<PlainStream>(what.fd));
  }

  void GoOn() {
    errno = 0;
    const int result = SSL_do_handshake(what.session.get());
    if (result == 1) {
      std::vector<std::string> names = NamesOf(what.session.get(), what.user);
      return Succeed(std::make_shared<TlsStream>(std::move(what.session), std::move(names)));
    }
    switch (SSL_get_error(what.session.get(), result)) {
      case SSL_ERROR_WANT_READ:
        return Wait(Descriptor::wait_read, &Job::GoOn);
      case SSL_ERROR_WANT_WRITE:
        return Wait(Descriptor::wait_write, &Job::GoOn);
      case SSL_ERROR_SYSCALL:
        ERR_clear_error();
        return Fail(errno == 0 ? "connection closed by peer" : std::strerror(errno));
      default:
        return Fail(Complaint());
    }
  }

  std::string Complaint() {
    const int reason = ERR_GET_REASON(ERR_peek_error());
    const bool plain = reason == SSL_R_WRONG_VERSION_NUMBER || reason == SSL_R_HTTP_REQUEST;
    const long verified = SSL_get_verify_result(what.session.get());
    std::string text = TakeTlsError();
    if (plain) text += ", the peer does not use TLS";
    if (verified != X509_V_OK) text += std::string(": ") + X509_verify_cert_error_string(verified);
    return text;
  }

  void Wait(Descriptor::wait_type event, void (Job::*next)()) {
    socket.async_wait(event, [self = shared_from_this(), next](const boost::system::error_code& error) {
      if (!error && !self->ended) ((*self).*next)();  // its descriptor may have been reused
    });
  }

  void Succeed(std::shared_ptr<ByteStream> stream) {
    End({.fd = socket.release(), .stream = std::move(stream), .error = {}});
  }

  void Fail(std::string why) {
    if (ended) return;  // the timer has expired just as the handshake succeeded
    boost::system::error_code ignored;
    socket.close(ignored);
    const bool has_received = BIO_number_read(SSL_get_rbio(what.session.get())) != 0;
    End({.fd = -1, .stream = nullptr, .error = std::move(why), .has_received = has_received});
  }

  void End(TlsHandshake::Outcome outcome) {
    if (std::exchange(ended, true)) return;
    timer.cancel();
    reactor.Post([tell = std::move(what.ended), outcome = std::move(outcome)] { tell(outcome); });
  }

  Reactor& reactor;
  TlsHandshake what;
  Descriptor socket;
  boost::asio::steady_timer timer;
  bool ended = false;
};

TlsHandshakes::TlsHandshakes(Priority priority) : priority_(priority) {}

TlsHandshakes::~TlsHandshakes() {
  if (!thread_.joinable()) return;
  io_->stop();
  thread_.join();
}

void TlsHandshakes::StartThread() {
  if (io_ == nullptr) io_ = std::make_unique<boost::asio::io_context>(1);
  thread_ = SpawnThread([io = io_.get(), priority = priority_] {
    // On Linux this concerns the calling thread alone.
    if (priority == Priority::kLow) setpriority(PRIO_PROCESS, static_cast<id_t>(gettid()), kNiceness);
    const auto stays = boost::asio::make_work_guard(*io);
    io->run();
  });
}

void TlsHandshakes::Begin(Reactor& reactor, TlsHandshake handshake) {
  try {
    if (!thread_.joinable()) StartThread();
  } catch (const ThreadError& error) {
    close(handshake.fd);
    return reactor.Post(
        [ended = std::move(handshake.ended), error] { ended({.fd = -1, .stream = nullptr, .error = error.what()}); });
  }
  UseSocket(handshake.session, handshake.fd);
  handshake.side == TlsSide::kAnswers ? SSL_set_accept_state(handshake.session.get())
                                      : SSL_set_connect_state(handshake.session.get());
  const auto job = std::make_shared<Job>(*this, reactor, std::move(handshake));
  boost::asio::post(*io_, [job] { job->Begin(); });
}

}  // namespace tessera
