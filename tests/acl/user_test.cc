// The meaning of rules, and their normal form. The texts are those of Redis 7.2.
#include "server/acl/user.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <string>
#include <string_view>
#include <vector>

#include "protocol/split_args.h"
#include "server/acl/users.h"
#include "tests/acl/few_commands.h"

namespace tessera::acl {
namespace {

constexpr std::string_view kPasswordP = "#148de9c5a7a44d19e56cd9ae1a554bf67847afb0c58f6e12fa29ac7ddfca9940";

std::vector<std::string_view> Views(const std::vector<std::string>& words) { return {words.begin(), words.end()}; }

class UserTest : public testing::Test {
 protected:
  // Creates a user with these rules. Returns its rules as ACL LIST shows them, or the error.
  std::string Normal(std::string_view rules) {
    users_.Delete("u");
    const std::string error = users_.Change("u", Views(*protocol::SplitArgs(rules)));
    return error.empty() ? users_.Find("u")->Text() : error;
  }
  // The same without what all have.
  std::string Rights(std::string_view rules) {
    const std::string text = Normal(rules);
    constexpr std::string_view kBefore = "off sanitize-payload ";
    return text.starts_with(kBefore) ? text.substr(kBefore.size()) : text;
  }
  // "ok", or what was refused and the argument's number.
  std::string Try(std::string_view rules, std::string_view request, int db = 0) {
    EXPECT_EQ(Normal(rules).find("Error"), std::string::npos) << rules;
    const auto words = *protocol::SplitArgs(request);
    const std::vector<std::string_view> argv = Views(words);
    const Verdict verdict = users_.Judge(*users_.Find("u"), *table_.Find(argv).row, argv, db);
    constexpr std::string_view kNames[] = {"ok", "database", "command", "key", "channel"};
    return std::string(kNames[static_cast<int>(verdict.denied)]) +
           (verdict.argument != 0 ? " " + std::to_string(verdict.argument) : "");
  }

  CommandTable table_ = FewCommands();
  Users users_{table_};
};

TEST_F(UserTest, BeginsWithNothing) {
  EXPECT_EQ(Normal(""), "off sanitize-payload resetchannels -@all");
  EXPECT_EQ(users_.default_user()->Text(), "on nopass sanitize-payload ~* &* +@all");
  users_.SetPubsubDefault(true);
  EXPECT_EQ(Rights(""), "&* -@all");
  EXPECT_EQ(Rights("resetchannels (+get)"), "resetchannels -@all (&* -@all +get)");
}

TEST_F(UserTest, TellsCommandsInNormalForm) {
  const std::pair<std::string_view, std::string_view> cases[] = {
      {"+@all", "+@all"},
      {"allcommands -get", "+@all -get"},
      {"+@all -get +get", "+@all +get"},
      {"+get +set -get", "-@all +set -get"},
      {"+get +@all", "+@all"},
      {"+@read +set -@read", "-@all +set -@read"},
      {"+Config|GET -@Read", "-@all +config|get -@read"},
      {"+config|get +config", "-@all +config"},
      {"+config -config|get", "-@all +config -config|get"},
      {"+config -config|get +config|get", "-@all +config +config|get"},
      {"+config|get +config|set -config", "-@all -config"},
      {"+select|0 +select|1", "-@all +select|0 +select|1"},
      {"+select|0 +get +select|0", "-@all +get +select|0"},
      {"+select|0 -select", "-@all -select"},
  };
  for (const auto& [rules, normal] : cases) EXPECT_EQ(Rights(rules), "resetchannels " + std::string(normal)) << rules;
}

TEST_F(UserTest, TellsKeysChannelsAndDatabasesInNormalForm) {
  const std::pair<std::string_view, std::string_view> cases[] = {
      {"~a ~b ~a", "~a ~b resetchannels -@all"},
      {"%R~a %W~a %rw~b %w~c", "~a ~b %W~c resetchannels -@all"},
      {"~a allkeys ~*", "~* resetchannels -@all"},
      {"~a resetkeys %R~*", "%R~* resetchannels -@all"},
      {"&a &b &a", "resetchannels &a &b -@all"},
      {"&a &* &*", "&* -@all"},
      {"allchannels resetchannels &a", "resetchannels &a -@all"},
      {"db=2,1,2", "resetchannels db=1,2 -@all"},
      {"db=1 alldbs", "resetchannels -@all"},
      {"resetdbs", "resetchannels resetdbs -@all"},
      {"(+get ~a) ( %R~b  +set )", "resetchannels -@all (~a resetchannels -@all +get) (%R~b resetchannels -@all +set)"},
      {"(+get ~f(x))", "resetchannels -@all (~f(x) resetchannels -@all +get)"},
      {"'' +get", "resetchannels -@all +get"},
      {"(+get) clearselectors", "resetchannels -@all"},
  };
  for (const auto& [rules, normal] : cases) EXPECT_EQ(Rights(rules), normal) << rules;
}

TEST_F(UserTest, KeepsPasswordsAsHashes) {
  const std::string hash(kPasswordP);
  EXPECT_EQ(Normal("on >p >p"), "on sanitize-payload " + hash + " resetchannels -@all");
  EXPECT_EQ(Normal("nopass " + hash), "off sanitize-payload " + hash + " resetchannels -@all");
  EXPECT_EQ(Normal(">p <p"), "off sanitize-payload resetchannels -@all");
  EXPECT_EQ(Normal(">p nopass"), "off nopass sanitize-payload resetchannels -@all");
  EXPECT_EQ(Normal("on >p ~a +get (+set) skip-sanitize-payload reset"), Normal(""));
  Normal("on >p >q");
  EXPECT_TRUE(users_.Find("u")->MayEnter("p"));
  EXPECT_TRUE(users_.Find("u")->MayEnter("q"));
  EXPECT_FALSE(users_.Find("u")->MayEnter(""));
  EXPECT_FALSE(users_.Find("u")->MayEnter(kPasswordP.substr(1)));
  Normal("off >p");
  EXPECT_FALSE(users_.Find("u")->MayEnter("p"));
  Normal("on");
  EXPECT_FALSE(users_.Find("u")->MayEnter("")) << "no password is not any password";
}

TEST_F(UserTest, ReadsBackWhatItTells) {
  for (const std::string_view rules :
       {"on >p ~a %R~b &c +@all -config +config|get -@admin +select|0", "nopass skip-sanitize-payload db=1,3 allkeys",
        "(+get ~a*) (%W~b allchannels +@write) -@all", "resetdbs +@read (db=3 +set)"}) {
    const std::string normal = Normal(rules);
    EXPECT_EQ(Normal(normal), normal) << rules;
  }
}

TEST_F(UserTest, SaysWhyARuleIsRefused) {
  const std::string unknown = "Unknown command or category name in ACL";
  const std::pair<std::string_view, std::string> cases[] = {
      {"foo", "Syntax error"},
      {"+", unknown},
      {"+@", unknown},
      {"-nosuch", unknown},
      {"+@nosuch", unknown},
      {"+config|nosuch", unknown},
      {"-select|0", unknown},
      {"+select|a|b", unknown},
      {"+@read|x", unknown},
      {"+|get", unknown},
      {"+get|", "Syntax error"},
      {"+config|get|x", "Allowing first-arg of a subcommand is not supported"},
      {"%~a", "Syntax error"},
      {"%X~a", "Syntax error"},
      {"%Ra", "Syntax error"},
      {"'~a b'", "Syntax error"},
      {"'&a\tb'", "Syntax error"},
      {"'+select|a b'", "Syntax error"},
      {"db=", "Syntax error"},
      {"db=1,", "Syntax error"},
      {"db=x", "Syntax error"},
      {"db=-1", "The provided database ID is out of range"},
      {"db=99999999999", "The provided database ID is out of range"},
      {"<p", "The password you are trying to remove from the user does not exist"},
      {"#abc", "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters"},
      {"(on)", "Syntax error"},
      {"'(+get (+set))'", "Syntax error"},
  };
  for (const auto& [rule, reason] : cases) {
    const std::string word = protocol::SplitArgs(rule)->front();
    EXPECT_EQ(Normal(rule), fmt::format("Error in ACL SETUSER modifier '{}': {}", word, reason));
  }
  EXPECT_EQ(Normal("on (+get ~a"), "Unmatched parenthesis in acl selector starting at '(+get'.");
  EXPECT_EQ(Normal("~* ~a").substr(0, 61), "Error in ACL SETUSER modifier '~a': Adding a pattern after th");
  EXPECT_EQ(Normal("&* &a").substr(0, 61), "Error in ACL SETUSER modifier '&a': Adding a pattern after th");
  EXPECT_EQ(users_.Find("u"), nullptr);
}

TEST_F(UserTest, ChangesAllOrNothing) {
  Normal("~a +get");
  const std::vector<std::string_view> rules = {"~b", "+nosuch"};
  EXPECT_NE(users_.Change("u", rules), "");
  EXPECT_EQ(users_.Find("u")->Text(), "off sanitize-payload ~a resetchannels -@all +get");
}

TEST_F(UserTest, JudgesCommands) {
  EXPECT_EQ(Try("~*", "GET a"), "command");
  EXPECT_EQ(Try("", "AUTH a"), "ok");
  EXPECT_EQ(Try("~* +@read", "GET a"), "ok");
  EXPECT_EQ(Try("~* +@all -@read", "GET a"), "command");
  EXPECT_EQ(Try("+config|get", "CONFIG GET a"), "ok");
  EXPECT_EQ(Try("+config|get", "CONFIG SET a b"), "command");
  EXPECT_EQ(Try("+config -config|set", "CONFIG SET a b"), "command");
  EXPECT_EQ(Try("+ping|Hi", "PING hI"), "ok");
  EXPECT_EQ(Try("+ping|hi", "PING"), "command");
  EXPECT_EQ(Try("+ping|hi -@connection", "PING hi"), "command");
  EXPECT_EQ(Try("+ping|hi -@string", "PING hi"), "ok");
}

TEST_F(UserTest, JudgesKeysByWhatIsDoneToThem) {
  const std::string rules = "+@all ~all:* %R~read:* %W~write:* %R~both* %W~bot*";
  EXPECT_EQ(Try(rules, "GET read:1"), "ok");
  EXPECT_EQ(Try(rules, "GET write:1"), "key 1");
  EXPECT_EQ(Try(rules, "SET write:1 v"), "ok");
  EXPECT_EQ(Try(rules, "SET read:1 v"), "key 1");
  EXPECT_EQ(Try(rules, "INCR read:1"), "key 1");
  EXPECT_EQ(Try(rules, "INCR all:1"), "ok");
  EXPECT_EQ(Try(rules, "INCR both"), "key 1") << "one pattern must allow it all";
  EXPECT_EQ(Try(rules, "EXISTS write:1"), "ok");
  EXPECT_EQ(Try(rules, "EXISTS other"), "key 1");
  EXPECT_EQ(Try(rules, "MGET all:1 read:1 other"), "key 3");
  EXPECT_EQ(Try("+get ~a?c ~[xy]*", "GET abc"), "ok");
  EXPECT_EQ(Try("+get ~a?c ~[xy]*", "GET y"), "ok");
  EXPECT_EQ(Try("+get ~a?c ~[xy]*", "GET ab"), "key 1");
}

TEST_F(UserTest, JudgesChannels) {
  EXPECT_EQ(Try("+@all &a*", "PUBLISH ab x"), "ok");
  EXPECT_EQ(Try("+@all &a*", "PUBLISH b a"), "channel 1");
  EXPECT_EQ(Try("+@all &a*", "SUBSCRIBE a b"), "channel 2");
  EXPECT_EQ(Try("+@all &a*", "PSUBSCRIBE a*"), "ok");
  EXPECT_EQ(Try("+@all &a*", "PSUBSCRIBE ab*"), "channel 1") << "a pattern must be allowed as it stands";
}

TEST_F(UserTest, JudgesDatabases) {
  const std::string rules = "+@all ~* &* db=1,2";
  EXPECT_EQ(Try(rules, "GET a", 1), "ok");
  EXPECT_EQ(Try(rules, "GET a", 0), "database");
  EXPECT_EQ(Try(rules, "PING", 0), "ok");
  EXPECT_EQ(Try(rules, "PUBLISH a b", 0), "ok");
  EXPECT_EQ(Try(rules, "SELECT 2", 0), "ok");
  EXPECT_EQ(Try(rules, "SELECT 3", 1), "database 1");
  EXPECT_EQ(Try(rules, "SELECT x", 1), "ok") << "SELECT itself refuses that";
  EXPECT_EQ(Try(rules, "SWAPDB 1 3", 1), "database 2");
  EXPECT_EQ(Try(rules, "FLUSHALL", 1), "database");
}

TEST_F(UserTest, ASelectorMustAllowAllOfIt) {
  const std::string rules = "+get ~a (+set ~b) (+mget +get %R~c ~d)";
  EXPECT_EQ(Try(rules, "GET a"), "ok");
  EXPECT_EQ(Try(rules, "SET b v"), "ok");
  EXPECT_EQ(Try(rules, "GET c"), "ok");
  EXPECT_EQ(Try(rules, "GET b"), "key 1");
  EXPECT_EQ(Try(rules, "MGET a c"), "key 1");
  EXPECT_EQ(Try(rules, "MGET c d"), "ok");
  EXPECT_EQ(Try(rules, "INCR a"), "command");
  EXPECT_EQ(Try("+mget ~a (+mget ~a ~b)", "MGET a b c"), "key 3") << "the farthest is told";
}

TEST_F(UserTest, IsUnlimitedOnlyWithAllRights) {
  const auto unlimited = [this](std::string_view rules) {
    Normal(rules);
    return users_.Find("u")->unlimited();
  };
  EXPECT_TRUE(users_.default_user()->unlimited());
  EXPECT_TRUE(unlimited("+@all ~* &*"));
  EXPECT_TRUE(unlimited("+@all ~* &* (+get)"));
  EXPECT_FALSE(unlimited("+@all ~*"));
  EXPECT_FALSE(unlimited("+@all &*"));
  EXPECT_FALSE(unlimited("~* &*"));
  EXPECT_FALSE(unlimited("+@all ~* &* -get"));
  EXPECT_FALSE(unlimited("+@all ~* &* db=1"));
  EXPECT_FALSE(unlimited("+@all ~* &* reset"));
}

}  // namespace
}  // namespace tessera::acl
