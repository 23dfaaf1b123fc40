// What stands between a request and its handler: for every state of the server or its client, and every kind of
// command, the gate that refuses it. "ok" means that the handler ran. The words are those of Redis 7.2.
#include <gtest/gtest.h>

#include <array>
#include <functional>
#include <string>
#include <string_view>

#include "server/records/log.h"
#include "tests/support/command_fixture.h"

namespace tessera {
namespace {

// One of each kind: reads, writes that take memory, writes that free it, checks whether the disk works, control of
// transactions, administration, messages, logging in, a script without flags, one that may write.
constexpr std::array<std::string_view, 10> kCommands = {"GET k",
                                                        "SET k v",
                                                        "DEL k",
                                                        "PING",
                                                        "WATCH k",
                                                        "CONFIG GET x",
                                                        "PUBLISH c m",
                                                        "AUTH x",
                                                        "EVAL 'return 1' 0",
                                                        "EVAL \"#!lua\\nreturn 1\" 0"};
using Verdicts = std::array<std::string_view, kCommands.size()>;

// The code of an error, QUEUED, postponed, or ok.
std::string VerdictOn(CommandFixture& server, Session& client, std::string_view line) {
  const auto words = protocol::SplitArgs(line);
  const std::vector<std::string_view> argv(words->begin(), words->end());
  const uint64_t calls = server.stats.commands_processed;
  if (server.dispatcher.Execute(client, argv, server.now_ms) == Dispatcher::Outcome::kPostponed) return "later";
  const std::string reply = server.TakeReply(client).DebugText();
  if (server.stats.commands_processed != calls) return "ok";
  return reply.substr(1, reply.find(' ') - 1);
}

void Expect(std::string_view state, const std::function<void(CommandFixture&)>& prepare, const Verdicts& expected) {
  for (size_t i = 0; i < kCommands.size(); ++i) {
    CommandFixture server;
    prepare(server);
    EXPECT_EQ(VerdictOn(server, server.session, kCommands[i]), expected[i]) << state << ": " << kCommands[i];
  }
}

std::function<void(CommandFixture&)> After(std::string_view line) {
  return [line](CommandFixture& server) {
    server("PING");  // from here on the dispatcher knows the time
    server(line);
  };
}

TEST(Gates, OfEveryStateForEveryKindOfCommand) {
  log::SetLevel(static_cast<log::Level>(config::LogLevel::kNothing));
  Expect("nothing special", After("PING"), {"ok", "ok", "ok", "ok", "ok", "ok", "ok", "ok", "ok", "ok"});
  const auto with_password = [](CommandFixture& server) {
    server("CONFIG SET requirepass secret");
    server.session.authenticated = false;
  };
  Expect("password", with_password,
         {"NOAUTH", "NOAUTH", "NOAUTH", "NOAUTH", "NOAUTH", "NOAUTH", "NOAUTH", "ok", "NOAUTH", "NOAUTH"});
  Expect("transaction", After("MULTI"),
         {"QUEUED", "QUEUED", "QUEUED", "QUEUED", "ok", "QUEUED", "QUEUED", "QUEUED", "QUEUED", "QUEUED"});
  Expect("replica", After("REPLICAOF 127.0.0.1 1"),
         {"ok", "READONLY", "READONLY", "ok", "ok", "ok", "ok", "ok", "ok", "READONLY"});
  const auto stale = [](CommandFixture& server) {
    server("CONFIG SET replica-serve-stale-data no");
    server("REPLICAOF 127.0.0.1 1");
  };
  Expect("stale replica", stale,
         {"MASTERDOWN", "READONLY", "READONLY", "MASTERDOWN", "ok", "ok", "ok", "ok", "MASTERDOWN", "READONLY"});
  Expect("no memory", After("CONFIG SET maxmemory 1"), {"ok", "OOM", "ok", "ok", "ok", "ok", "ok", "ok", "ok", "OOM"});
  Expect("too few replicas", After("CONFIG SET min-replicas-to-write 1"),
         {"ok", "NOREPLICAS", "NOREPLICAS", "ok", "ok", "ok", "ok", "ok", "ok", "NOREPLICAS"});
  Expect("subscriber", After("SUBSCRIBE c"), {"ERR", "ERR", "ERR", "ok", "ERR", "ERR", "ERR", "ERR", "ERR", "ERR"});
  Expect("monitor", After("MONITOR"), {"ERR", "ERR", "ERR", "ok", "ok", "ok", "ERR", "ok", "ERR", "ERR"});
  Expect("pause of all", After("CLIENT PAUSE 100000 ALL"),
         {"later", "later", "later", "later", "later", "later", "later", "later", "later", "later"});
  Expect("pause of writes", After("CLIENT PAUSE 100000 WRITE"),
         {"ok", "later", "later", "ok", "ok", "ok", "later", "ok", "later", "later"});
}

}  // namespace
}  // namespace tessera
