// One client of proxy-port on its entry node, without sockets. The test plays the two shards: it takes the requests
// that they get, and sends their replies. The keys `b` and `c` belong to the first shard, and `a` and `d` to the
// second.
#pragma once

#include <fmt/ranges.h>
#include <gtest/gtest.h>

#include <deque>
#include <list>

#include "cluster/base/slot.h"
#include "cluster/base/text.h"
#include "server/proxy/proxy.h"
#include "tests/support/command_fixture.h"

namespace tessera::proxy {

class ScriptedShard {
 public:
  using Command = std::vector<std::string>;

  explicit ScriptedShard(char letter) : id(40, letter) {}

  void Connect(EventLoop& loop, OutboundLink& link) {
    channel_ = std::make_shared<Channel>(
        loop, Channel::Events{[] {}, [this]() -> Channel::Stream& { return streams_.emplace_back(*this); },
                              [](const auto&) {}});
    link.channel = std::make_shared<Channel>(loop, Channel::Events{[] {}, {}, [](const auto&) {}});
    Channel::Join(*link.channel, *channel_);
  }
  void Reply(std::string_view bytes) {
    streams_.back().output = bytes;
    streams_.back().HasOutput();
    channel_->Flush();
  }
  // As if the link had broken, and was back at once.
  void EndStream(Frame how) {
    streams_.back().Close(how);
    channel_->Flush();
  }
  bool HasGot(Directive directive) const { return directives.find(static_cast<char>(directive)) != std::string::npos; }

  const std::string id;
  std::deque<Command> requests;
  std::string directives;  // their letters

 private:
  struct Stream final : Channel::Stream {
    explicit Stream(ScriptedShard& shard) : shard(shard) {}
    bool Produce(std::string& out, size_t /*limit*/) override {
      out += std::exchange(output, {});
      return false;
    }
    void OnData(std::string_view bytes) override {
      protocol::RequestParser parser;
      for (std::vector<std::string_view> argv; !bytes.empty();) {
        bytes.remove_prefix(parser.Parse(bytes, argv).consumed);
        if (argv[0].empty()) {
          shard.directives += argv[1];
        } else {
          shard.requests.emplace_back(argv.begin(), argv.end());
        }
      }
    }
    void OnClosed(Frame /*how*/) override {}

    ScriptedShard& shard;
    std::string output;
  };

  std::list<Stream> streams_;
  std::shared_ptr<Channel> channel_;
};

class EntryNodeTest : public testing::Test, private SessionLink {
 protected:
  EntryNodeTest() {
    const std::string nodes = Line(first.id, "master", " 0-8191") + Line(second.id, "master", " 8192-16383") +
                              Line(ScriptedShard('e').id, "myself,master", "") +
                              "vars currentEpoch 0 lastVoteEpoch 0\n";
    const auto file = server.files.Open(server.config.cluster_config_file, persistence::OpenMode::kCreate);
    EXPECT_TRUE((*file)->Append(nodes).ok());
    server.services.bus = server.services.cluster = &shell_;
    EXPECT_EQ(shell_.ReadNodesFile().text(), "");
    proxy_.emplace(server.loop, server.services, pacer_).links().Refresh();
    for (ScriptedShard* shard : {&first, &second}) shard->Connect(server.loop, *proxy_->links().Find(shard->id));
    session_.link = this;
    session_.via_proxy_port = true;
    client.emplace(*proxy_, session_);
    server.loop.AddBackgroundWork([] { return true; });  // it must not sleep
  }
  ~EntryNodeTest() override {
    client->Close();
    proxy_->links().CloseAll();
    server.services.bus = server.services.cluster = nullptr;
  }

  // Returns false if the request must wait for earlier ones.
  bool Send(std::string_view line) {
    const bool has_started = client->Execute(cluster::Split(line, ' ', /*skip_empty=*/false));
    client->SendRequests();
    return has_started;
  }
  // Runs the entry node until the shard has a request. Empty if none comes.
  ScriptedShard::Command NextRequest(ScriptedShard& shard) {
    const int64_t until_us = MonotonicUs() + 10'000'000;
    server.loop.RunUntil([&] { return !IsIdle(shard) || MonotonicUs() > until_us; });
    if (shard.requests.empty()) return {};
    ScriptedShard::Command request = std::move(shard.requests.front());
    shard.requests.pop_front();
    return request;
  }
  std::string NextLine(ScriptedShard& shard) { return fmt::format("{}", fmt::join(NextRequest(shard), " ")); }
  bool IsIdle(const ScriptedShard& shard) {
    proxy_->links().Flush();
    return shard.requests.empty();
  }
  std::string Output() { return session_.out.TakeAll(); }

  CommandFixture server{{.cluster = true, .slot_of = cluster::OrdinarySlotOf, .arena_bytes_max = size_t{1} << 30}};
  ScriptedShard first{'a'}, second{'b'};
  std::optional<Client> client;

 private:
  static std::string Line(const std::string& id, std::string_view flags, std::string_view slots) {
    return fmt::format("{0} 127.0.0.1:1@2,,tls-port=0,shard-id={0} {1} - 0 0 0 connected{2}\n", id, flags, slots);
  }

  void OutputPending() override {}
  void CloseAfterReply() override {}
  void CloseNow(std::string_view reason) override { ADD_FAILURE() << reason; }
  void Resume() override {}
  Figures figures() const override { return {}; }

  ClusterShell shell_{server.loop, server.files, server.services, server.stream};
  ImportPacer pacer_;
  Session session_{server.clients.NextId()};
  std::optional<Proxy> proxy_;
};

}  // namespace tessera::proxy
