// A small HTTP/1.1 server for monitoring (metrics, probes), on the same loop as everything else and out of its way:
// GET and HEAD, small requests, few connections, all with deadlines. What a client does wrong costs it its connection.
// Loop thread. The library behind it (Boost.Beast) stays inside http_server.cc.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>
#include "protocol/error.h"

namespace tessera {

class EventLoop;
class Tls;

class HttpServer {
 public:
  struct Response;
  using Respond = std::function<void(Response)>;
  struct Response {
    int status = 200;
    std::string content_type = "text/plain; charset=utf-8";
    std::string body;
    // If set, it is called at once, and the response is what the handler passes to `respond` in a later iteration.
    // Dropping `respond` closes the connection.
    std::function<void(Respond respond)> later = {};
  };
  struct Request {
    std::string_view path;       // without the query
    std::string user, password;  // of the scheme Basic; the password is empty without a login
    std::string_view peer;
  };
  // Called from the loop. A response with the status 401 makes a browser ask for a login.
  using Handler = std::function<Response(const Request& request)>;

  struct Limits {
    size_t connections = 16;  // one more closes the oldest idle one, so that a probe always gets in
    uint32_t header_bytes = 32 << 10;  // a browser sends the cookies of every service on the same host
    int request_ms = 10'000;  // for a whole request to arrive, the wait on an idle connection included, ...
    int reply_ms = 10'000;    // ... and for its reply to leave
  };

  HttpServer(EventLoop& loop, Handler handler) : HttpServer(loop, std::move(handler), Limits()) {}
  HttpServer(EventLoop& loop, Handler handler, Limits limits);
  ~HttpServer();

  // Closes earlier listeners and connections; port 0 only that. Empty = listening, otherwise why not.
  // With `tls` it serves HTTPS.
  Error Listen(const std::vector<std::string>& bind, uint16_t port, int backlog, Tls* tls = nullptr);
  const std::vector<std::string>& listening() const;
  size_t connections() const;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace tessera
