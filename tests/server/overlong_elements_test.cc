// Elements that the store's 32-bit lengths cannot hold are refused at both doors: commands, and images or DUMP
// payloads.
#include <gtest/gtest.h>

#include "server/store/packed.h"
#include "server/values/value_builder.h"
#include "tests/support/command_fixture.h"

namespace tessera {
namespace {

// Nobody reads it: it is refused for its length alone.
const std::string_view kOverlong("x", store::kPackedStringBytesMax + 1);

TEST(OverlongElements, AreRefusedInCommands) {
  CommandFixture server;
  server.options.mutable_config().proto_max_bulk_len = int64_t{8} << 30;
  for (std::vector<std::string_view> argv : std::vector<std::vector<std::string_view>>{{"HSET", "h", "f", kOverlong},
                                                                                       {"LPUSH", "l", "a", kOverlong},
                                                                                       {"SADD", "s", kOverlong},
                                                                                       {"ZADD", "z", "1", kOverlong}}) {
    server.dispatcher.Execute(server.session, argv, server.now_ms);
    EXPECT_EQ(server.TakeReply(server.session).text, "ERR Elements of more than 2 GiB cannot be stored") << argv[0];
  }
  EXPECT_EQ(server("DBSIZE"), ":0");
}

TEST(OverlongElements, AreRefusedInImages) {
  CommandFixture server;
  ValueBuilder builder(server.options.config(), {}, 1);
  const persistence::EntryHeader header{.key = "k"};
  builder.BeginList(header, 1);
  builder.Item(kOverlong);
  EXPECT_EQ(builder.error(), "an element is longer than 2 GiB");
  builder.BeginHash(header, 1, false);
  builder.Pair("f", kOverlong, persistence::kNoExpiry);
  EXPECT_EQ(builder.error(), "an element is longer than 2 GiB");
  builder.BeginSortedSet(header, 1);
  builder.Scored(kOverlong, 1);
  EXPECT_EQ(builder.error(), "an element is longer than 2 GiB");
}

}  // namespace
}  // namespace tessera
