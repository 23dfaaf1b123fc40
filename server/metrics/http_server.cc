#include "server/metrics/http_server.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <openssl/evp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>

// Only Beast's parser is used. Its streams take longer to compile than the rest of this library.
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>
#include <list>
#include <optional>

#include "protocol/args.h"
#include "server/net/event_loop.h"
#include "server/net/tcp_acceptor.h"
#include "server/net/tcp_link.h"
#include "server/net/tls.h"
#include "server/records/log.h"

namespace tessera {
namespace {

namespace http = boost::beast::http;

class Connection;
using Connections = std::list<std::shared_ptr<Connection>>;  // oldest first

struct Shared {
  EventLoop& loop;
  HttpServer::Handler handler;
  HttpServer::Limits limits;
  Connections connections;
};

void ReadBasicLogin(std::string_view header, HttpServer::Request& request) {
  constexpr std::string_view kScheme = "Basic ";
  if (!protocol::EqualsIgnoreCase(header.substr(0, kScheme.size()), kScheme)) return;
  header.remove_prefix(kScheme.size());
  std::string login(header.size(), '\0');
  const int padded = EVP_DecodeBlock(reinterpret_cast<uint8_t*>(login.data()),
                                     reinterpret_cast<const uint8_t*>(header.data()), static_cast<int>(header.size()));
  login.resize(static_cast<size_t>(std::max<int64_t>(padded - std::ranges::count(header, '='), 0)));
  const size_t colon = login.find(':');
  if (colon == login.npos) return;
  request.user = login.substr(0, colon);
  request.password = login.substr(colon + 1);
}

// Handles one request at a time. `shared` owns it until it is closed.
class Connection : public std::enable_shared_from_this<Connection> {
 public:
  Connection(Shared& shared, std::string peer) : shared_(shared), peer_(std::move(peer)) {}

  void Start(int fd, Tls* tls) {
    if (tls == nullptr) return Serve(fd, std::make_shared<PlainStream>(fd));
    handshake_fd_ = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    if (handshake_fd_ < 0) {
      close(fd);
      return Close();
    }
    tls->AnswerClient(shared_.loop, fd, std::bind_front(&Connection::OnHandshake, shared_from_this()));
  }

  bool awaits_request() const { return link_ == nullptr || parser_.has_value(); }

  void Close() {
    if (std::exchange(closed_, true)) return;
    timer_.reset();
    if (handshake_fd_ >= 0) shutdown(handshake_fd_, SHUT_RDWR);
    if (link_ != nullptr) link_->Close();
    shared_.connections.remove(shared_from_this());
  }

 private:
  struct Form {
    unsigned version = 11;
    bool keep_alive = false, head = false;
  };

  void OnHandshake(const TlsHandshake::Outcome& outcome) {
    close(std::exchange(handshake_fd_, -1));
    if (closed_) {
      if (outcome.fd >= 0) close(outcome.fd);
    } else if (outcome.stream != nullptr) {
      Serve(outcome.fd, outcome.stream);
    } else {
      log::Warning("Error accepting a connection on metrics-port: {} (addr={})", outcome.error, peer_);
      Close();
    }
  }

  void Serve(int fd, std::shared_ptr<ByteStream> stream) {
    TcpLink::Events events = {.received = [this](std::string_view bytes) { OnReceived(bytes); },
                              .closed = [this](const std::string&) { Close(); },
                              .drained = [this] { OnDrained(); }};
    link_ = TcpLink::Adopt(shared_.loop, fd, std::move(stream), std::move(events));
    AwaitRequest();
  }

  void CloseAfter(int delay_ms) {
    timer_ = shared_.loop.After(delay_ms, [this] { Close(); });
  }

  void AwaitRequest() {
    parser_.emplace();
    parser_->eager(true);
    parser_->header_limit(shared_.limits.header_bytes);
    parser_->body_limit(shared_.limits.header_bytes);
    CloseAfter(shared_.limits.request_ms);
    const auto self = shared_from_this();
    OnReceived({});
    // Reading goes on only when the input has no further request, which limits its size.
    if (parser_) link_->PauseReading(false);
  }

  void OnReceived(std::string_view bytes) {
    const auto self = shared_from_this();
    input_ += bytes;
    if (!parser_) return;
    boost::beast::error_code error;
    while (!input_.empty() && !error && !parser_->is_done())
      input_.erase(0, parser_->put(boost::asio::const_buffer(input_.data(), input_.size()), error));
    if (error == http::error::need_more && input_.size() > 2 * size_t{shared_.limits.header_bytes})
      error = http::error::buffer_overflow;
    if (error == http::error::need_more || (!error && !parser_->is_done())) return;

    const http::request<http::string_body> request = parser_->release();
    parser_.reset();
    timer_.reset();
    link_->PauseReading(true);
    if (!error) return Answer(request);
    const bool long_header = error == http::error::header_limit || error == http::error::buffer_overflow;
    const int status = error == http::error::body_limit ? 413 : long_header ? 431 : 400;
    Send({.status = status, .body = status == 400 ? "bad request\n" : "request too large\n"}, Form());
  }

  void Answer(const http::request<http::string_body>& request) {
    const Form form = {request.version(), request.keep_alive(), request.method() == http::verb::head};
    if (!form.head && request.method() != http::verb::get)
      return Send({.status = 405, .body = "only GET and HEAD\n"}, {.version = form.version});
    const std::string_view target(request.target().data(), request.target().size());
    HttpServer::Request parsed = {.path = target.substr(0, target.find('?')), .peer = peer_};
    const auto authorization = request[http::field::authorization];
    ReadBasicLogin({authorization.data(), authorization.size()}, parsed);
    const HttpServer::Response response = shared_.handler(parsed);
    if (!response.later) return Send(response, form);

    const auto answered = std::make_shared<bool>(false);
    const auto close_unless_answered = [self = shared_from_this(), answered](void*) {
      if (!*answered) self->Close();
    };
    const std::shared_ptr<void> guard(nullptr, close_unless_answered);
    response.later([this, guard, answered, form](const HttpServer::Response& ready) {
      if (!std::exchange(*answered, true) && !closed_) Send(ready, form);
    });
  }

  void Send(const HttpServer::Response& response, const Form& form) {
    const auto reason = http::obsolete_reason(http::int_to_status(static_cast<unsigned>(response.status)));
    std::string text = fmt::format(
        "HTTP/1.{} {} {}\r\nServer: tessera\r\nContent-Type: {}\r\nCache-Control: no-store\r\n", form.version % 10,
        response.status, std::string_view(reason.data(), reason.size()), response.content_type);
    text += "X-Content-Type-Options: nosniff\r\n";
    if (response.status == 401) text += "WWW-Authenticate: Basic realm=\"Tessera\", charset=\"UTF-8\"\r\n";
    if (response.status == 405) text += "Allow: GET, HEAD\r\n";
    if (form.keep_alive != (form.version == 11))
      text += form.keep_alive ? "Connection: keep-alive\r\n" : "Connection: close\r\n";
    text += fmt::format("Content-Length: {}\r\n\r\n", response.body.size());
    if (!form.head) text += response.body;
    sending_ = form;
    CloseAfter(shared_.limits.reply_ms);
    link_->Send(text);
  }

  void OnDrained() {
    if (!sending_) return;
    const bool keep_alive = std::exchange(sending_, std::nullopt)->keep_alive;
    if (!keep_alive && link_->plain()) link_->FinishSending();
    // The next request waits for another iteration, so that a pipeline does not hold up the loop.
    timer_ = shared_.loop.After(0, [this, keep_alive] { keep_alive ? AwaitRequest() : Close(); });
  }

  Shared& shared_;
  const std::string peer_;
  // Another thread owns the socket during the TLS handshake. Close uses this duplicate to abort the handshake.
  int handshake_fd_ = -1;
  std::shared_ptr<TcpLink> link_;  // null during the handshake
  std::unique_ptr<EventLoop::Timer> timer_;
  std::string input_;
  std::optional<http::request_parser<http::string_body>> parser_;  // none while a request is being answered
  std::optional<Form> sending_;
  bool closed_ = false;
};

}  // namespace

struct HttpServer::Impl {
  void Accept(int fd, std::string peer, Tls* tls) {
    if (open() >= shared.limits.connections) {
      const auto idle = std::ranges::find_if(shared.connections, &Connection::awaits_request);
      (idle != shared.connections.end() ? *idle : shared.connections.front())->Close();
    }
    shared.connections.emplace_back(std::make_shared<Connection>(shared, std::move(peer)))->Start(fd, tls);
  }

  size_t open() const { return shared.connections.size(); }

  void CloseAll() {
    while (!shared.connections.empty()) shared.connections.front()->Close();
  }

  Shared shared;
  std::vector<std::unique_ptr<TcpAcceptor>> acceptors = {};
  std::vector<std::string> listening = {};
};

HttpServer::HttpServer(EventLoop& loop, Handler handler, Limits limits)
    : impl_(new Impl{{loop, std::move(handler), limits, {}}}) {}

HttpServer::~HttpServer() { impl_->CloseAll(); }

Error HttpServer::Listen(const std::vector<std::string>& bind, uint16_t port, int backlog, Tls* tls) {
  impl_->acceptors.clear();
  impl_->listening.clear();
  impl_->CloseAll();
  if (port == 0) return {};
  Error error = TcpAcceptor::Listen(
      impl_->shared.loop, bind, port, backlog,
      [impl = impl_.get(), tls](int fd, const std::string& ip, uint16_t from) {
        impl->Accept(fd, fmt::format("{}:{}", ip, from), tls);
      },
      impl_->acceptors);
  if (error) {
    impl_->acceptors.clear();
    return error;
  }
  for (const auto& acceptor : impl_->acceptors) impl_->listening.push_back(acceptor->address());
  return {};
}

const std::vector<std::string>& HttpServer::listening() const { return impl_->listening; }
size_t HttpServer::connections() const { return impl_->open(); }

}  // namespace tessera
