#include "server/net/peer_client.h"

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <map>
#include <optional>

#include "protocol/resp_parser.h"
#include "server/config/config.h"
#include "server/net/tls.h"

namespace tessera {
namespace {

// A server that looks up its reply by the command's name. It does not reply to other commands.
class ScriptedPeer {
 public:
  ScriptedPeer() {
    sockaddr_in address{.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t length = sizeof address;
    EXPECT_EQ(bind(listener_, reinterpret_cast<sockaddr*>(&address), length), 0);
    EXPECT_EQ(listen(listener_, 8), 0);
    getsockname(listener_, reinterpret_cast<sockaddr*>(&address), &length);
    port_ = ntohs(address.sin_port);
  }
  ~ScriptedPeer() {
    close(listener_);
    Disconnect();
  }
  PeerAddress address() const { return {.host = "127.0.0.1", .port = port_}; }
  void Disconnect() {
    for (const auto& [fd, input] : inputs_) close(fd);
    inputs_.clear();
  }
  void Serve() {
    for (int fd; (fd = accept4(listener_, nullptr, nullptr, SOCK_NONBLOCK)) >= 0; ++accepted) inputs_[fd];
    for (auto& [fd, input] : inputs_) {
      char bytes[4096];
      if (const ssize_t n = recv(fd, bytes, sizeof bytes, 0); n > 0) input.append(bytes, static_cast<size_t>(n));
      std::vector<std::string_view> argv;
      const auto parsed = protocol::RequestParser().Parse(input, argv);
      if (parsed.status != protocol::ParseResult::Status::kCommand) continue;
      const std::string& reply = replies[commands.emplace_back(argv[0])];
      send(fd, reply.data(), reply.size(), MSG_NOSIGNAL);
      input.erase(0, parsed.consumed);
    }
  }

  std::map<std::string, std::string> replies = {
      {"AUTH", "+OK\r\n"}, {"SELECT", "+OK\r\n"}, {"PING", "+PONG\r\n"}, {"LIST", "*2\r\n:1\r\n$1\r\na\r\n"}};
  std::vector<std::string> commands;
  int accepted = 0;

 private:
  int listener_ = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
  uint16_t port_ = 0;
  std::map<int, std::string> inputs_;
};

class PeerClientTest : public testing::Test {
 protected:
  using Names = std::vector<std::string>;

  PeerClientTest() {
    loop.SleepNoLongerThan([] { return MonotonicUs() + 1000; });  // the peers are served between loop iterations
  }
  void RunUntil(const std::function<bool()>& done) {
    loop.RunUntil([&] {
      if (done()) return true;
      peer.Serve();
      return false;
    });
  }
  PeerClient::Request To(std::vector<PeerClient::Command> commands) const {
    return {
        .peer = peer.address(), .commands = std::move(commands), .timeout_ms = 60'000, .connect_timeout_ms = 60'000};
  }
  static std::string Text(const PeerClient::Result& result) {
    std::string text = result.failure;
    for (const protocol::Reply& reply : result.replies) text += reply.DebugText();
    return text;
  }
  std::string Call(PeerClient::Request request) {
    std::optional<std::string> text;
    std::unique_ptr<PeerCall> call;
    call = client.Call(std::move(request), [&](const PeerClient::Result& result) {
      call.reset();
      text = Text(result);
    });
    RunUntil([&] { return text.has_value(); });
    return *text;
  }

  config::Config config;
  EventLoop loop;
  Tls tls{config};
  PeerClient client{loop, config, tls};
  ScriptedPeer peer;
};

TEST_F(PeerClientTest, LogsInOncePerConnection) {
  config.masterauth = "secret";
  EXPECT_EQ(Call(To({{"PING"}, {"LIST"}})), "+PONG[:1, \"a\"]");
  EXPECT_EQ(Call(To({{"PING"}})), "+PONG");
  EXPECT_EQ(peer.commands, (Names{"AUTH", "PING", "LIST", "PING"}));
  config.masterauth = "other";
  EXPECT_EQ(Call(To({{"PING"}})), "+PONG");
  EXPECT_EQ(peer.accepted, 2);
}

TEST_F(PeerClientTest, DoesNotKeepAConnectionWhoseLoginFailed) {
  config.masterauth = "secret";
  peer.replies["AUTH"] = "-WRONGPASS invalid\r\n";
  peer.replies["PING"] = "-NOAUTH required\r\n";
  EXPECT_EQ(Call(To({{"PING"}})), "-NOAUTH required");
  EXPECT_EQ(client.idle_connections(), 0U);
}

TEST_F(PeerClientTest, SetupSeparatesConnectionsAndMustSucceed) {
  PeerClient::Request request = To({{"PING"}});
  request.setup = {{"SELECT", "1"}};
  EXPECT_EQ(Call(request), "+PONG");
  EXPECT_EQ(Call(request), "+PONG");
  request.setup = {{"SELECT", "99"}};
  peer.replies["SELECT"] = "-ERR out of range\r\n";
  EXPECT_EQ(Call(request), "SELECT failed: ERR out of range");
  EXPECT_EQ(peer.commands, (Names{"SELECT", "PING", "PING", "SELECT"}));
}

TEST_F(PeerClientTest, ReplacesAPooledConnectionThatWasClosed) {
  EXPECT_EQ(Call(To({{"PING"}})), "+PONG");
  peer.Disconnect();
  EXPECT_EQ(Call(To({{"PING"}})), "+PONG");
  peer.Disconnect();
  RunUntil([&] { return client.idle_connections() == 0; });
}

TEST_F(PeerClientTest, ReportsEachResultOfABatch) {
  peer.replies["GARBAGE"] = "?\r\n";
  std::vector<PeerClient::Request> requests = {To({{"SILENT"}}), To({{"GARBAGE"}}), To({{"PING"}})};
  requests[0].timeout_ms = 20;
  std::vector<PeerClient::Result> results;
  const auto call = client.CallAll(requests, [&](std::vector<PeerClient::Result> all) { results = std::move(all); });
  RunUntil([&] { return !results.empty(); });
  EXPECT_TRUE(results[0].timed_out);
  EXPECT_EQ(Text(results[1]), "the reply is not valid RESP");
  EXPECT_EQ(Text(results[2]), "+PONG");
  EXPECT_EQ(client.idle_connections(), 1U);
}

TEST_F(PeerClientTest, ACancelledCallLeavesNoReplyForTheNext) {
  auto call = client.Call(To({{"LIST"}}), [](const PeerClient::Result&) { ADD_FAILURE(); });
  loop.RunUntil([&] {
    peer.Serve();
    return !peer.commands.empty();
  });
  call.reset();
  EXPECT_EQ(Call(To({{"PING"}})), "+PONG");
}

TEST_F(PeerClientTest, AConnectionBecomesAStreamAfterItsReplies) {
  peer.replies["SYNC"] = "\n\n+GO\r\nraw bytes";
  std::string reply, stream;
  const auto connection =
      client.Connect(peer.address(), {}, {.received = [&](std::string_view bytes) { stream += bytes; }});
  connection->Send("SYNC\r\n");
  connection->Await(1, [&](const protocol::Reply& parsed) { reply = parsed.text; });
  RunUntil([&] { return stream == "raw bytes"; });
  EXPECT_EQ(reply, "GO");
}

TEST_F(PeerClientTest, AStalledConnectionIsClosed) {
  bool closed = false;
  const auto connection = client.Connect(peer.address(), {}, {.closed = [&](const std::string&) { closed = true; }});
  connection->SetStallTimeout(20);
  connection->Send("SILENT\r\n");
  connection->Await(1, [](const protocol::Reply&) { ADD_FAILURE(); });
  RunUntil([&] { return closed; });
  EXPECT_TRUE(connection->stalled());
}

}  // namespace
}  // namespace tessera
