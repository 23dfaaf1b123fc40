// Users with permissions, through the real dispatcher: the replies, ACL LOG, and disconnections. tests/acl/ has the
// grammar of rules.
#include <gtest/gtest.h>

#include <string>
#include <string_view>

#include "tests/support/command_fixture.h"

namespace tessera {
namespace {

class Link final : public SessionLink {
 public:
  void OutputPending() override {}
  void CloseAfterReply() override { end += "after its reply"; }
  void CloseNow(std::string_view) override { end += "at once"; }
  void Resume() override {}
  Figures figures() const override { return {}; }
  std::string end;
};

class AclCommands : public testing::Test {
 protected:
  AclCommands() : client(server.clients.NextId()) {
    client.link = &link;
    server.clients.Add(client);
    server.permissions.LogOut(client);
  }
  // The client becomes a new user with these rules.
  void Become(std::string_view rules) {
    server("ACL DELUSER u");
    EXPECT_EQ(server("ACL SETUSER u on nopass " + std::string(rules)), "+OK") << rules;
    EXPECT_EQ(Say("RESET"), "+RESET");
    EXPECT_EQ(Say("AUTH u x"), "+OK");
    link.end.clear();
  }
  std::string Say(std::string_view line) { return server(client, line); }
  // "reason context object user xcount" of the newest entry.
  std::string Logged() {
    const protocol::Reply reply = server.Execute(server.session, {"ACL", "LOG", "1"});
    if (reply.elements.empty()) return "nothing";
    const auto& entry = reply.elements[0].elements;
    return entry[3].text + " " + entry[5].text + " " + entry[7].text + " " + entry[9].text + " x" +
           std::to_string(entry[1].integer);
  }

  CommandFixture server;
  Link link;
  Session client;
};

TEST_F(AclCommands, RefuseInRedissWordsAndNoteIt) {
  Become("+@all -flushdb -config|set ~k* &c db=0");
  EXPECT_EQ(Say("GET k1"), "(nil)");
  EXPECT_EQ(Say("FLUSHDB"), "-NOPERM User u has no permissions to run the 'flushdb' command");
  EXPECT_EQ(Logged(), "command toplevel flushdb u x1");
  EXPECT_EQ(Say("CONFIG SET timeout 0"), "-NOPERM User u has no permissions to run the 'config|set' command");
  EXPECT_EQ(Say("GET x"), "-NOPERM No permissions to access a key");
  EXPECT_EQ(Say("MGET k x"), "-NOPERM No permissions to access a key");
  EXPECT_EQ(Logged(), "key toplevel x u x2");
  EXPECT_EQ(Say("PUBLISH d m"), "-NOPERM No permissions to access a channel");
  EXPECT_EQ(Logged(), "channel toplevel d u x1");
  EXPECT_EQ(Say("SELECT 1"), "-NOPERM No permissions to access database");
  EXPECT_EQ(Logged(), "database toplevel 1 u x1");
  EXPECT_EQ(server.stats.acl_access_denied_cmd, 3u);
  EXPECT_EQ(server.stats.acl_access_denied_key, 2u);
  EXPECT_EQ(server.stats.acl_access_denied_channel, 1u);
}

TEST_F(AclCommands, JudgeATransactionWhenItIsQueuedAndWhenItRuns) {
  Become("+@all ~k");
  Say("MULTI");
  EXPECT_EQ(Say("GET x"), "-NOPERM No permissions to access a key");
  EXPECT_EQ(Logged(), "key multi x u x1");
  EXPECT_EQ(Say("EXEC"), "-EXECABORT Transaction discarded because of previous errors.");
  Say("MULTI");
  EXPECT_EQ(Say("SET k v"), "+QUEUED");
  EXPECT_EQ(Say("GET k"), "+QUEUED");
  server("ACL SETUSER u -set");
  EXPECT_EQ(Say("EXEC"),
            "[-NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. This "
            "command is no longer allowed for the following reason: no permission to execute the command or "
            "subcommand, (nil)]");
  EXPECT_EQ(Logged(), "command multi set u x1");
  server("ACL SETUSER u -exec");
  Say("MULTI");
  EXPECT_EQ(Say("EXEC"),
            "-EXECABORT Transaction discarded because of: NOPERM User u has no permissions to run the 'exec' command");
}

TEST_F(AclCommands, JudgeWhatScriptsDo) {
  Become("+@all -incr ~k");
  EXPECT_EQ(Say("EVAL 'return 1' 1 x"), "-NOPERM No permissions to access a key");
  EXPECT_EQ(Say("EVAL \"return redis.pcall('get','x')\" 0"),
            "-ERR ACL failure in script: No permissions to access a key");
  EXPECT_EQ(Logged(), "key lua x u x1");
  EXPECT_EQ(Say("EVAL \"return redis.pcall('incr','k')\" 0"),
            "-ERR ACL failure in script: User u has no permissions to run the 'incr' command");
  EXPECT_EQ(Say("EVAL \"return redis.call('set','k','1')\" 0"), "+OK");
  EXPECT_EQ(Say("EVAL \"return {redis.acl_check_cmd('get','k'), redis.acl_check_cmd('get','x')}\" 0"), "[:1, (nil)]");
  EXPECT_EQ(Logged(), "command lua incr u x1") << "to ask is no offence";
}

TEST_F(AclCommands, JudgeWhoWaitsWhenItIsServed) {
  Become("+@all ~k");
  for (const std::string_view rule : {"-blpop", "resetkeys"}) {
    EXPECT_EQ(server.dispatcher.Execute(client, std::vector<std::string_view>{"BLPOP", "k", "0"}, server.now_ms),
              Dispatcher::Outcome::kBlocked);
    server("ACL SETUSER u " + std::string(rule));
    server("RPUSH k 1");
    EXPECT_EQ(server.TakeReply(client).DebugText().substr(0, 10),
              "-NOPERM " + std::string(rule[0] == '-' ? "Us" : "No"));
    EXPECT_EQ(server("LPOP k"), "\"1\"");
    server("ACL SETUSER u +blpop");
  }
}

TEST_F(AclCommands, SortNeedsEveryKeyForItsPatterns) {
  server("RPUSH k 2 1");
  Become("+@all ~k");
  const std::string by = "-ERR BY option of SORT denied due to insufficient ACL permissions.";
  const std::string get = "-ERR GET option of SORT denied due to insufficient ACL permissions.";
  EXPECT_EQ(Say("SORT k"), R"(["1", "2"])");
  EXPECT_EQ(Say("SORT k BY nosort"), R"(["2", "1"])");
  EXPECT_EQ(Say("SORT k BY w*"), by);
  EXPECT_EQ(Say("SORT_RO k GET #"), get);
  EXPECT_EQ(Say("SORT k STORE x"), "-NOPERM No permissions to access a key");
  server("ACL SETUSER u (+sort_ro %R~*)");
  EXPECT_EQ(Say("SORT k BY w*"), by);
  EXPECT_EQ(Say("SORT_RO k GET #"), R"(["1", "2"])");
  server("ACL SETUSER u %R~*");
  EXPECT_EQ(Say("SORT k BY w*"), R"(["1", "2"])");
}

TEST_F(AclCommands, DisconnectWhoHasLostAChannelOrTheUser) {
  Become("+@all &a &b &p*");
  Say("SUBSCRIBE a");
  Say("PSUBSCRIBE p*");
  EXPECT_EQ(server("ACL SETUSER u resetchannels &a* &p* -get"), "+OK");
  EXPECT_EQ(link.end, "");
  EXPECT_EQ(server("ACL SETUSER u resetchannels &* "), "+OK");
  EXPECT_EQ(link.end, "");
  EXPECT_EQ(server("ACL SETUSER u resetchannels &a &p"), "+OK");
  EXPECT_EQ(link.end, "at once");
  Become("+@all");
  EXPECT_EQ(server("ACL DELUSER nobody u"), ":1");
  EXPECT_EQ(link.end, "at once");
  Become("+@all");
  EXPECT_EQ(Say("ACL DELUSER u"), ":1");
  EXPECT_EQ(link.end, "after its reply");
  EXPECT_EQ(server("ACL DELUSER default"), "-ERR The 'default' user cannot be removed");
}

TEST_F(AclCommands, LetIn) {
  server("ACL SETUSER u on >one >two +@all");
  EXPECT_EQ(Say("AUTH u three"), "-WRONGPASS invalid username-password pair or user is disabled.");
  EXPECT_EQ(Logged(), "auth toplevel AUTH u x1");
  EXPECT_EQ(Say("AUTH u two"), "+OK");
  EXPECT_EQ(Say("ACL WHOAMI"), "\"u\"");
  server("ACL SETUSER u off");
  EXPECT_EQ(Say("PING"), "+PONG") << "who is in stays in";
  EXPECT_EQ(Say("RESET"), "+RESET");
  EXPECT_EQ(Say("ACL WHOAMI"), "\"default\"");
  EXPECT_EQ(Say("AUTH u two"), "-WRONGPASS invalid username-password pair or user is disabled.");
  server("ACL SETUSER default off");
  EXPECT_EQ(Say("RESET"), "+RESET");
  EXPECT_EQ(Say("PING"), "-NOAUTH Authentication required.");
  server("ACL SETUSER u on nopass");
  EXPECT_EQ(Say("HELLO 3 AUTH u anything").substr(0, 1), "{");
  EXPECT_EQ(Say("PING"), "+PONG");
}

TEST_F(AclCommands, RequirepassIsTheDefaultUsersPassword) {
  server("ACL SETUSER default >other -get");
  server("CONFIG SET requirepass secret");
  EXPECT_EQ(
      server("ACL LIST"),
      "[\"user default on sanitize-payload #2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b ~* &* "
      "+@all -get\"]");
  EXPECT_EQ(Say("RESET"), "+RESET");
  EXPECT_EQ(Say("AUTH other"), "-WRONGPASS invalid username-password pair or user is disabled.");
  EXPECT_EQ(Say("AUTH secret"), "+OK");
  server("CONFIG SET requirepass ''");
  EXPECT_EQ(Say("RESET"), "+RESET");
  EXPECT_EQ(Say("PING"), "+PONG");
}

TEST_F(AclCommands, ExplainWithoutTrying) {
  server("ACL SETUSER u +@all -del ~k");
  EXPECT_EQ(server("ACL DRYRUN u SET k v"), "+OK");
  EXPECT_EQ(server("ACL DRYRUN u SET x v"), "\"User u has no permissions to access the 'x' key\"");
  EXPECT_EQ(server("ACL DRYRUN u DEL k"), "\"User u has no permissions to run the 'del' command\"");
  EXPECT_EQ(server("ACL DRYRUN u PUBLISH c m"), "\"User u has no permissions to access the 'c' channel\"");
  EXPECT_EQ(server("ACL DRYRUN nobody GET k"), "-ERR User 'nobody' not found");
  EXPECT_EQ(Logged(), "nothing");
}

TEST_F(AclCommands, TellRights) {
  server("ACL SETUSER u on >p ~a %R~b &c +get (+set db=3)");
  EXPECT_EQ(server("ACL GETUSER u"),
            R"(["flags", ["on", "sanitize-payload"], "passwords", [)"
            R"("148de9c5a7a44d19e56cd9ae1a554bf67847afb0c58f6e12fa29ac7ddfca9940"], "commands", "-@all +get", "keys", )"
            R"("~a %R~b", "channels", "&c", "selectors", [["commands", "-@all +set", "keys", "", "channels", "", )"
            R"("databases", "db=3"]]])");
  EXPECT_EQ(server("ACL USERS"), R"(["default", "u"])");
}

TEST_F(AclCommands, ARenamedCommandKeepsItsNameInRules) {
  server.commands.Rename("get", "fetch");
  Become("-@all +get ~k");
  EXPECT_EQ(Say("FETCH k"), "(nil)");
  EXPECT_EQ(server("ACL SETUSER u +fetch"),
            "-ERR Error in ACL SETUSER modifier '+fetch': Unknown command or category name in ACL");
}

TEST(AclFile, IsReadAndReplacedWhole) {
  CommandFixture server;
  EXPECT_EQ(server("ACL SAVE").substr(0, 60), "-ERR This Redis instance is not configured to use an ACL fil");
  server.options.mutable_config().aclfile = "users.acl";
  EXPECT_EQ(server("ACL LOAD").substr(0, 62), "-ERR Error loading ACLs, opening file 'users.acl': No such fil");
  server("ACL SETUSER u on nopass +get ~k");
  EXPECT_EQ(server("ACL SAVE"), "+OK");
  server("ACL SETUSER u -get");
  server("ACL SETUSER v");
  EXPECT_EQ(server("ACL LOAD"), "+OK");
  EXPECT_EQ(server("ACL LIST"), R"(["user default on nopass sanitize-payload ~* &* +@all", )"
                                R"("user u on nopass sanitize-payload ~k resetchannels -@all +get"])");
}

}  // namespace
}  // namespace tessera
