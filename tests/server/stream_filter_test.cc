#include "server/replication/stream_filter.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "protocol/resp_parser.h"

namespace tessera {
namespace {

constexpr UnknownWords kUnknown = {.producers = true};

std::string Command(const std::vector<std::string>& words) {
  std::string out = fmt::format("*{}\r\n", words.size());
  for (const std::string& word : words) out += fmt::format("${}\r\n{}\r\n", word.size(), word);
  return out;
}

// The commands' first words, or nothing when the bytes are not whole commands.
std::vector<std::string> Names(std::string_view bytes) {
  protocol::RequestParser parser;
  std::vector<std::string_view> argv;
  std::vector<std::string> names;
  while (!bytes.empty()) {
    const auto result = parser.Parse(bytes, argv);
    if (result.status != protocol::ParseResult::Status::kCommand) return {};
    names.emplace_back(argv[0]);
    bytes.remove_prefix(result.consumed);
  }
  return names;
}

TEST(StreamFilter, GivesWayToAsManyBytesThatDoNothing) {
  for (size_t length = 1; length < 1500; ++length) {
    const std::string set = Command({"SET", "k", "v"});
    const std::string hidden = Command({"XIDMPRECORD", "k", "producer", "message", std::string(length, 'f')});
    const std::string stream = fmt::format("{}{}{}{}{}", Command({"MULTI"}), set, hidden, set, Command({"EXEC"}));
    ASSERT_TRUE(MaySpeakOf(kUnknown, stream));
    const std::string plain = Without(kUnknown, stream);
    ASSERT_EQ(plain.size(), stream.size()) << length;
    ASSERT_FALSE(MaySpeakOf(kUnknown, plain));
    std::vector<std::string> names = Names(plain);
    std::erase(names, "PING");
    ASSERT_EQ(names, (std::vector<std::string>{"MULTI", "SET", "SET", "EXEC"})) << length;
  }
}

TEST(StreamFilter, LeavesOtherBytesAlone) {
  const std::string others =
      "\n" + Command({"HSET", "XCFGSET", "\r\nXCFGSET"}) + Command({"HPERSIST", "k", "FIELDS", "1", "f"}) + "\n";
  EXPECT_EQ(Without(kUnknown, others), others);
  const std::string whole = Command({"xcfgset", "k", "IDMP-MAXSIZE", "1"});
  for (size_t cut = 1; cut < whole.size(); ++cut) {
    EXPECT_EQ(Without(kUnknown, whole.substr(0, cut)), whole.substr(0, cut));
  }
  EXPECT_EQ(Without(kUnknown, whole).size(), whole.size());
  EXPECT_EQ(Names(Without(kUnknown, whole)), std::vector<std::string>{"PING"});
}

TEST(ProducersOfStreams, GiveWayOnlyToWhoDoesNotKnowThem) {
  for (const std::string& command :
       {Command({"XIDMPRECORD", "", "p", "m", "1-1"}), Command({"XCFGSET", "", "IDMP-MAXSIZE", "1"})}) {
    EXPECT_EQ(Without({.search = true}, command), command);
    EXPECT_FALSE(MaySpeakOf({.search = true}, command));
    ASSERT_TRUE(MaySpeakOf({.producers = true}, command));
    const std::string plain = Without({.producers = true}, command);
    EXPECT_EQ(plain.size(), command.size());
    EXPECT_EQ(Names(plain), std::vector<std::string>{"PING"});
  }
}

TEST(SlotMigrationsOfStreams, GiveWayOnlyToWhoDoesNotKnowThem) {
  const std::string node(40, 'a');
  for (const std::string& command :
       {Command({"CLUSTER", "SYNCSLOTS", "ESTABLISH", "SOURCE", node, "NAME", node, "SLOTSRANGE", "0", "0"}),
        Command({"CLUSTER", "SYNCSLOTS", "FINISH", "STATE", "SUCCESS", "NAME", node, "MESSAGE", ""})}) {
    EXPECT_EQ(Without({.producers = true}, command), command);
    ASSERT_TRUE(MaySpeakOf({.slot_migrations = true}, command));
    const std::string plain = Without({.slot_migrations = true}, command);
    EXPECT_EQ(plain.size(), command.size());
    EXPECT_EQ(Names(plain), std::vector<std::string>{"PING"});
  }
}

}  // namespace
}  // namespace tessera
