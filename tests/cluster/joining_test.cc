// A node joins a cluster: everybody knows it before a moment has passed, and it serves its first slots at once.
#include <algorithm>

#include "tests/cluster/bench.h"
#include "tests/cluster/net.h"

namespace tessera::cluster {
namespace {

// Three primaries that share the slots, and `others` without; all are well.
struct Members : Net {
  explicit Members(size_t others, size_t newcomers) : Net(3 + others + newcomers), members(3 + others) {
    for (size_t i = 0; i < 3; ++i) {
      Effects effects;
      const int first = static_cast<int>(i) * 5462;
      EXPECT_EQ(core(i).AddSlots(now, Slots(first, std::min(first + 5461, kSlotCount - 1)), effects), "");
      CarryOut(i, effects);
    }
    for (size_t i = 1; i < members; ++i) Meet(i, 0);
    for (size_t i = 0; i < members; ++i) CarryOut(i, core(i).Handle(now, SlotsWithKeys{}));
    Run(10000);
    for (size_t i = 0; i < members; ++i) EXPECT_TRUE(core(i).ok()) << i;
    for (size_t i = members; i < hosts.size(); ++i) {
      hosts[i].core = std::make_unique<Core>(hosts[i].options, i + 1, now);
      core(i).Handle(now, SlotsWithKeys{});
    }
  }
  void ExpectKnownByAll(size_t newcomer) {
    for (size_t i = 0; i < members; ++i) {
      const NodeView* view = core(i).Find(core(newcomer).self().view());
      ASSERT_TRUE(view) << i;
      EXPECT_FALSE(view->is(kHandshake)) << i;
      EXPECT_TRUE(view->outbound_connected) << i << ": redis-cli leaves out who is disconnected";
    }
    EXPECT_EQ(core(newcomer).nodes().size(), members + 1);
  }
  void ExpectKnownBy(size_t count, size_t newcomer) {
    size_t knowing = 0;
    for (size_t i = 0; i < members; ++i) knowing += core(i).Find(core(newcomer).self().view()) != nullptr;
    EXPECT_EQ(knowing, count);
  }
  size_t members;
};

TEST(Joining, TakesNoTimeWhoeverSaysMeet) {
  for (const bool newcomer_says_it : {true, false}) {
    Members net(9, 1);
    const size_t fresh = 12;
    EXPECT_TRUE(net.core(0).Acquainted());
    newcomer_says_it ? net.Meet(fresh, 0) : net.Meet(0, fresh);
    net.ExpectKnownByAll(fresh);
    EXPECT_TRUE(net.core(fresh).Acquainted());
    EXPECT_TRUE(net.core(0).Acquainted());
    EXPECT_TRUE(net.core(fresh).ok());
  }
}

TEST(Joining, ServesTheFirstSlotsAtOnceAndGoesOn) {
  Members net(0, 1);
  net.Run(20000);  // its process is older than any wait
  net.Meet(3, 0);
  const std::string giver = net.core(0).self().str(), taker = net.core(3).self().str();
  auto order = [&](size_t at, auto command) {
    Effects effects;
    EXPECT_EQ(command(net.core(at), effects), "");
    net.CarryOut(at, effects);
  };
  order(3, [&](Core& c, Effects& e) { return c.SetSlotImporting(net.now, 0, giver, e); });
  order(0, [&](Core& c, Effects& e) { return c.SetSlotMigrating(net.now, 0, taker, e); });
  for (size_t i : {3, 0, 1, 2}) order(i, [&](Core& c, Effects& e) { return c.SetSlotNode(net.now, 0, taker, 0, e); });
  for (int tick = 0; tick < 100; ++tick) {
    for (size_t i = 0; i < 4; ++i) {
      ASSERT_TRUE(net.core(i).ok()) << i << " at " << tick;
      EXPECT_EQ(net.core(i).OwnerOf(0)->id, net.core(3).self());
    }
    net.Run(100);
  }
}

// As `redis-cli --cluster create` does it: slots first, then MEET.
TEST(Joining, ANewClusterServesAtOnce) {
  Net net(3);
  for (size_t i = 0; i < 3; ++i) {
    const int first = static_cast<int>(i) * 5462;
    Effects effects;
    ASSERT_EQ(net.core(i).AddSlots(net.now, Slots(first, std::min(first + 5461, kSlotCount - 1)), effects), "");
    net.CarryOut(i, effects);
    net.CarryOut(i, net.core(i).Handle(net.now, SlotsWithKeys{}));
  }
  net.Run(1000);
  for (size_t i = 1; i < 3; ++i) net.Meet(i, 0);
  for (int tick = 0; tick < 100; ++tick) {
    for (size_t i = 0; i < 3; ++i) ASSERT_TRUE(net.core(i).ok()) << i << " at " << tick;
    net.Run(100);
  }
}

// Others may have known it before it was restarted.
TEST(Joining, WithSlotsOfAnEarlierLifeWaitsForNewsOfASuccessor) {
  Members net(0, 1);
  Effects effects;
  ASSERT_EQ(net.core(1).DelSlots(net.now, Slots(6000, 6000), effects), "");
  ASSERT_EQ(net.core(3).AddSlots(net.now, Slots(6000, 6000), effects), "");
  const Net::Disk disk = net.DiskOf(3);
  net.Stop(3);
  net.Start(3, disk, net.hosts[3].ip);
  net.CarryOut(3, net.core(3).Handle(net.now, SlotsWithKeys{}));
  net.Meet(3, 0);
  EXPECT_FALSE(net.core(3).ok());
  net.Run(300);
  EXPECT_FALSE(net.core(3).ok());
  net.Run(5000);
  EXPECT_TRUE(net.core(3).ok());
}

TEST(Joining, IsOverAfterASecond) {
  Members net(1, 1);
  net.Stop(3);  // nobody has noticed yet
  net.Meet(4, 0);
  EXPECT_FALSE(net.core(4).Acquainted());
  EXPECT_TRUE(net.core(4).me().slots.none());
  for (size_t i = 0; i < 3; ++i) EXPECT_TRUE(net.core(i).Find(net.core(4).self().view())) << i;
  net.Run(1100);
  const NodeView* seen = net.core(0).Find(net.core(4).self().view());
  ASSERT_TRUE(seen);
  EXPECT_FALSE(seen->abilities & kJoining);
}

// Redis keeps it out for a minute.
TEST(Joining, AgainSoonAfterItWasRemoved) {
  Members net(1, 1);
  net.Meet(4, 0);
  const std::string id = net.core(4).self().str();
  for (size_t i = 0; i < 4; ++i) {
    Effects effects;
    ASSERT_EQ(net.core(i).Forget(net.now, id, effects), "");
    net.CarryOut(i, effects);
  }
  Effects effects;
  ASSERT_EQ(net.core(4).Reset(net.now, ResetMode::kSoft, true, effects), "");
  net.CarryOut(4, effects);
  net.Run(2000);
  net.ExpectKnownBy(0, 4);
  net.Meet(4, 0);
  net.ExpectKnownByAll(4);
  net.Run(10000);
  net.ExpectKnownByAll(4);
}

TEST(Joining, OfARedisNodeIsToldToTheOthers) {
  Bench b({{'a', "master", '-', 1, "0-16383"}, {'b', "master", '-', 2}, {'c', "master", '-', 3}});
  b.Settle();
  Effects effects = b.Deliver(b.From('9', MessageType::kMeet));
  const auto dialled = All<OpenLink>(effects);
  ASSERT_EQ(dialled.size(), 1u);
  b.core->Handle(b.now, LinkOpened{dialled[0].link});
  const std::string pong = Encode(b.From('9', MessageType::kPong));
  effects = b.core->Handle(b.now, MessageReceived{dialled[0].link, pong, Bench::Ip('9'), "10.0.0.1"});
  std::string told;
  for (const Bench::Sent& sent : b.SentOf(effects, MessageType::kPong))
    for (const GossipEntry& entry : std::get<GossipBody>(sent.message.body).entries)
      if (entry.id == Id('9')) told += sent.to;
  EXPECT_EQ(told, "bc");
}

}  // namespace
}  // namespace tessera::cluster
