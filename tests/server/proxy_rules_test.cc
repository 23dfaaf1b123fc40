#include <fmt/format.h>
#include <gtest/gtest.h>

#include "server/proxy/info_totals.h"
#include "server/proxy/rules.h"
#include "tests/support/command_fixture.h"

namespace tessera::proxy {
namespace {

TEST(ProxyRules, EveryCommandHasOne) {
  const CommandFixture server;
  EXPECT_EQ(Rules(server.commands).commands_without_rule(), std::vector<std::string>());
}

TEST(ProxyRules, EveryCommandForSeveralNodesSaysHowItsRepliesMerge) {
  const auto check = [](const CommandRow& row) {
    using enum Forwarding;
    for (const Forwarding forwarding : {kAllKeys, kFlush, kAllShards, kAllNodes, kPromptNodes})
      EXPECT_TRUE(!row.is_forwarded_as(forwarding) ||
                  (MergeFor(row.across.merging) != nullptr && row.subcommands.empty()))
          << row.name;
  };
  const CommandFixture server;
  for (const CommandRow* row : server.commands.rows()) {
    check(*row);
    for (const CommandRow& subcommand : row->subcommands) check(subcommand);
  }
}

TEST(InfoTotals, CountsKeysOfPrimariesAndClientsOfAllNodes) {
  const auto info = [](int n) {
    return fmt::format(
        "# Server\r\nredis_mode:cluster\r\nprocess_id:{0}\r\n\r\n# "
        "Clients\r\nconnected_clients:9\r\nproxy_clients:{0}\r\n\r\n"
        "# Memory\r\nused_memory:{1}\r\nused_memory_human:?\r\nmem_fragmentation_ratio:1.{0}\r\n\r\n"
        "# Persistence\r\naof_last_write_status:{2}\r\n\r\n# Keyspace\r\ndb0:keys={0},expires={0},avg_ttl={0}0\r\n",
        n, n * 1024, n == 3 ? "err" : "ok");
  };
  const std::string replica = info(1), first = info(2), second = info(3);
  const NodeInfo nodes[] = {{replica, false}, {first, true}, {second, true}};
  EXPECT_EQ(InfoTotals(nodes, 2, 6380),
            "# Server\r\nredis_mode:standalone\r\nprocess_id:1\r\n\r\n# Clients\r\nconnected_clients:6\r\n"
            "proxy_clients:6\r\n\r\n"
            "# Memory\r\nused_memory:5120\r\nused_memory_human:5.00K\r\nmem_fragmentation_ratio:1.2\r\n\r\n"
            "# Persistence\r\naof_last_write_status:err\r\n\r\n# Keyspace\r\ndb0:keys=5,expires=5,avg_ttl=26\r\n");
}

}  // namespace
}  // namespace tessera::proxy
