#include "server/tools/deployment/connection.h"

#include <fmt/format.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <set>
#include <system_error>
#include <thread>
#include <utility>

#include "protocol/error_kind.h"
#include "protocol/request_writer.h"
#include "server/base/one_line.h"
#include "server/tools/deployment/proxy_port.h"

namespace tessera::tools {
namespace {

constexpr std::string_view kIoError = "IOERR ";
constexpr int kConnectTimeoutMaxS = 10;
constexpr size_t kTransferBytes = 64 << 10;

std::string ErrnoText(int number) { return std::generic_category().message(number); }

bool IsIpAddress(std::string_view host) {
  return host.find(':') != host.npos || host.find_first_not_of("0123456789.") == host.npos;
}

bool IsCertifiedAs(const SSL& session, const std::string& name) {
  X509* certificate = SSL_get0_peer_certificate(&session);
  if (certificate == nullptr) return false;
  if (IsIpAddress(name)) return X509_check_ip_asc(certificate, name.c_str(), 0) == 1;
  return X509_check_host(certificate, name.data(), name.size(), 0, nullptr) == 1;
}

}  // namespace

Error Connector::Prepare() {
  if (!options.tls) return {};
  tls.reset(SSL_CTX_new(TLS_client_method()));
  SSL_CTX* context = tls.get();
  if (context == nullptr) return TakeTlsError();
  SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
  SSL_CTX_set_options(context, SSL_OP_IGNORE_UNEXPECTED_EOF);  // replies and snapshots mark their own ends
  SSL_CTX_set_verify(context, options.insecure ? SSL_VERIFY_NONE : SSL_VERIFY_PEER, nullptr);
  if (options.ca_file.empty()) {
    SSL_CTX_set_default_verify_paths(context);
  } else if (SSL_CTX_load_verify_locations(context, options.ca_file.c_str(), nullptr) != 1) {
    return fmt::format("cannot load {}: {}", options.ca_file, TakeTlsError());
  }
  if (options.certificate_file.empty()) return {};
  if (SSL_CTX_use_certificate_chain_file(context, options.certificate_file.c_str()) != 1)
    return fmt::format("cannot load {}: {}", options.certificate_file, TakeTlsError());
  if (SSL_CTX_use_PrivateKey_file(context, options.key_file.c_str(), SSL_FILETYPE_PEM) != 1)
    return fmt::format("cannot load {}: {}", options.key_file, TakeTlsError());
  return {};
}

bool IsTemporary(const Reply& reply) {
  using enum ErrorKind;
  return reply.IsError() &&
         IsErrorOf(reply.text, kLoading, kClusterDown, kTryAgain, kBusy, kMasterDown, kNoReplicas, kNoMasterLink);
}

bool IsConnectionFailure(const Reply& reply) { return reply.IsError() && reply.text.starts_with(kIoError); }

Connection::Connection(const Connector& connector, Address address, int timeout_s, Login login)
    : address_(std::move(address)),
      dialed_(connector.gateway.value_or(address_)),
      option_prefix_(connector.options.option_prefix),
      password_variable_(connector.options.password_variable) {
  Open(connector, timeout_s, login);
  if (connector.gateway) PassGateway(connector, timeout_s);
}

void Connection::Open(const Connector& connector, int timeout_s, Login login) {
  Connect(std::min(timeout_s, kConnectTimeoutMaxS));
  if (!failed() && connector.tls != nullptr) StartTls(connector);
  if (!failed()) SetTimeout(timeout_s);
  const ConnectionOptions& options = connector.options;
  if (login == Login::kSentinel && !options.sentinel_password.empty())
    LogIn("", options.sentinel_password);
  else if (!options.password.empty() && (login == Login::kNode || Call({"PING"}).IsError()))
    LogIn(options.user, options.password);
}

// The system gives each connection to a random node, so this connects until the right one answers. The limit on the
// attempts misses a running node less than once in a billion times.
void Connection::PassGateway(const Connector& connector, int timeout_s) {
  constexpr size_t kQuickAttemptsPerNode = 4, kAttemptsPerNode = 24;
  constexpr std::chrono::milliseconds kRedialPause(10);  // a node that is down must not use up the local ports
  std::set<uint16_t> nodes = {address_.port};
  for (size_t attempt = 1;; ++attempt) {
    const std::optional<DataPortOffer> offer = RequestDataPort(*this, address_.port);
    if (!offer || !offer->can_switch) return Fail(dialed_.Text() + " no longer leads to the nodes");
    if (offer->port == address_.port) break;
    nodes.insert(offer->port);
    if (attempt >= kAttemptsPerNode * nodes.size()) return Fail("this node does not answer on " + dialed_.Text());
    if (attempt >= kQuickAttemptsPerNode * nodes.size()) std::this_thread::sleep_for(kRedialPause);
    tls_.reset();
    close(std::exchange(fd_, -1));
    Open(connector, timeout_s, Login::kNode);
  }
  if (!connector.options.password.empty()) LogIn(connector.options.user, connector.options.password);
}

Connection::~Connection() {
  if (fd_ >= 0) close(fd_);
}

void Connection::Connect(int timeout_s) {
  addrinfo hints{}, *found = nullptr;
  hints.ai_socktype = SOCK_STREAM;
  if (const int code = getaddrinfo(dialed_.host.c_str(), std::to_string(dialed_.port).c_str(), &hints, &found))
    return Fail(fmt::format("cannot resolve the host name: {}", gai_strerror(code)));
  int error = 0;
  for (const addrinfo* at = found; at != nullptr && fd_ < 0; at = at->ai_next) {
    fd_ = socket(at->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd_ >= 0) SetTimeout(timeout_s);
    if (fd_ >= 0 && TEMP_FAILURE_RETRY(connect(fd_, at->ai_addr, at->ai_addrlen)) == 0) break;
    error = errno == EINPROGRESS || errno == EALREADY ? ETIMEDOUT : errno;
    if (fd_ >= 0) close(std::exchange(fd_, -1));
  }
  freeaddrinfo(found);
  if (fd_ < 0) return Fail("cannot connect: " + ErrnoText(error));
  const int on = 1;
  setsockopt(fd_, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
}

void Connection::SetTimeout(int timeout_s) {
  timeout_s_ = timeout_s;
  const timeval timeout = {.tv_sec = timeout_s, .tv_usec = 0};
  for (const int option : {SO_RCVTIMEO, SO_SNDTIMEO}) setsockopt(fd_, SOL_SOCKET, option, &timeout, sizeof timeout);
}

void Connection::StartTls(const Connector& connector) {
  const ConnectionOptions& options = connector.options;
  tls_.reset(SSL_new(connector.tls.get()));
  if (tls_ == nullptr) return Fail(TakeTlsError());
  SSL_set_fd(tls_.get(), fd_);
  // Nodes are reached by IP addresses, which their certificates rarely name. So the name is checked only with the
  // system's authorities, from which anybody can get a certificate. The host that the user has given counts too.
  const bool checks_name = options.ca_file.empty() && !options.insecure;
  const std::string& own_name = options.server_name.empty() ? dialed_.host : options.server_name;
  const std::string& name =
      checks_name && IsIpAddress(own_name) && !IsIpAddress(options.given_host) ? options.given_host : own_name;
  // Managed services route by this name. It must not be an IP address.
  if (!options.server_name.empty() || !IsIpAddress(name)) SSL_set_tlsext_host_name(tls_.get(), name.c_str());
  do {
    errno = 0;
    if (SSL_connect(tls_.get()) != 1) continue;
    if (checks_name && !IsCertifiedAs(*tls_, own_name) && !IsCertifiedAs(*tls_, name))
      Fail(fmt::format("the TLS handshake failed: {} mismatch, the certificate is not for {}",
                       IsIpAddress(name) ? "IP address" : "hostname", name));
    return;
  } while (errno == EINTR);  // the process was stopped and continued
  const long verified = options.insecure ? X509_V_OK : SSL_get_verify_result(tls_.get());
  Fail(fmt::format("the TLS handshake failed: {}", verified != X509_V_OK   ? X509_verify_cert_error_string(verified)
                                                   : ERR_peek_error() != 0 ? TakeTlsError()
                                                                           : "this port may not use TLS"));
}

void Connection::LogIn(std::string_view user, std::string_view password) {
  if (failed()) return;
  const Reply reply = user.empty() ? Call({"AUTH", password}) : Call({"AUTH", user, password});
  const bool needs_no_password = reply.text.find("without any password configured") != std::string::npos;
  if (reply.IsError() && !needs_no_password) failure_ = reply;
  // This error quotes the arguments.
  if (IsErrorOf(failure_.text, ErrorKind::kUnknownCommand)) failure_.text = "ERR unknown command 'AUTH'";
}

void Connection::Fail(std::string_view reason) {
  if (!failed()) failure_ = {.type = Reply::Type::kError, .text = fmt::format("{}{}", kIoError, reason)};
}

// `result` is that of a read or write that has transferred nothing.
void Connection::FailInTransfer(int result) {
  const int error = errno;
  if (tls_ != nullptr && SSL_get_error(tls_.get(), result) == SSL_ERROR_SSL) return Fail("TLS: " + TakeTlsError());
  if (result < 0 && error == EINTR) return;  // the process was stopped and continued
  // With TLS 1.3, a server refuses a certificate after the handshake. Its alert is still unread if a write fails.
  if (tls_ != nullptr && result < 0 && (error == ECONNRESET || error == EPIPE)) {
    char byte = 0;
    ERR_clear_error();
    if (SSL_peek(tls_.get(), &byte, 1) <= 0 && ERR_GET_LIB(ERR_peek_error()) == ERR_LIB_SSL &&
        ERR_GET_REASON(ERR_peek_error()) >= SSL_AD_REASON_OFFSET)
      return Fail("TLS: " + TakeTlsError());
    ERR_clear_error();
  }
  timed_out_ = result < 0 && error == EAGAIN;
  if (timed_out_) return Fail(fmt::format("no response for {} seconds", timeout_s_));
  Fail(result == 0 ? "the server closed the connection" : "the connection broke: " + ErrnoText(error));
}

void Connection::Send(std::string_view bytes) {
  while (!bytes.empty() && !failed()) {
    const size_t size = std::min(bytes.size(), kTransferBytes);
    const int sent = tls_ != nullptr ? SSL_write(tls_.get(), bytes.data(), static_cast<int>(size))
                                     : static_cast<int>(write(fd_, bytes.data(), size));
    sent > 0 ? bytes.remove_prefix(static_cast<size_t>(sent)) : FailInTransfer(sent);
  }
}

bool Connection::Receive() {
  input_.erase(0, std::exchange(consumed_, 0));
  char buffer[kTransferBytes];
  while (!failed()) {
    const int received = tls_ != nullptr ? SSL_read(tls_.get(), buffer, sizeof buffer)
                                         : static_cast<int>(read(fd_, buffer, sizeof buffer));
    if (received > 0) {
      input_.append(buffer, static_cast<size_t>(received));
      return true;
    }
    FailInTransfer(received);
  }
  return false;
}

Reply Connection::Read() {
  using Status = protocol::ReplyParser::Status;
  for (Reply reply; !failed();) {
    size_t consumed = 0;
    const Status status = parser_.Parse(unread(), consumed, reply);
    consumed_ += consumed;
    has_replied_ |= status == Status::kReply;
    if (status == Status::kReply) return reply;
    if (status == Status::kError) Fail("the reply is not in the Redis protocol");
    Receive();
  }
  return failure_;
}

Reply Connection::Call(std::span<const std::string_view> command) {
  Send(protocol::EncodeCommand(command));
  return Read();
}

void Connection::SendCommand(std::initializer_list<std::string_view> command) {
  Send(protocol::EncodeCommand(command));
}

std::string Connection::ReadLine() {
  while (!failed()) {
    const size_t end = unread().find('\n');
    if (end == std::string_view::npos) {
      if (unread().size() > protocol::ReplyParser::kMaxLine) Fail("the reply is not in the Redis protocol");
      Receive();
      continue;
    }
    const std::string_view line = unread().substr(0, end);
    consumed_ += end + 1;
    if (line.size() > 1) return std::string(line.substr(0, line.size() - 1));
  }
  return {};
}

std::string_view Connection::ReadBytes() {
  if (unread().empty() && !Receive()) return {};
  const std::string_view bytes = unread();
  consumed_ = input_.size();
  return bytes;
}

void Connection::Interrupt() const {
  if (fd_ >= 0) shutdown(fd_, SHUT_RDWR);
}

std::string Connection::Reason(const Reply& error) {
  return OneLine(IsConnectionFailure(error) ? error.text.substr(kIoError.size()) : error.text);
}

std::string Connection::Describe(const Reply& error) const {
  std::string text = Reason(error);
  if (IsErrorOf(text, ErrorKind::kNoAuth))
    text += fmt::format(" Put the password into {}, or use {}password-file.", password_variable_, option_prefix_);
  if (IsConnectionFailure(error) && fd_ >= 0 && tls_ == nullptr && !has_replied_)
    text += fmt::format(" (does it need {}tls?)", option_prefix_);
  return fmt::format("{}: {}", address_.Text(), text);
}

}  // namespace tessera::tools
