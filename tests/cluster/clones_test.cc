// A second process that is started from a copy of a running node's files.
#include <algorithm>

#include "tests/cluster/net.h"

namespace tessera::cluster {
namespace {

class CloneTest : public testing::Test, protected Net {
 protected:
  CloneTest() : Net(kOriginals) {}
  using Net::Run;

  // The first nodes are primaries, and the others are replicas of node 0.
  void Form(int primaries = 3) {
    for (size_t i = 0; i < hosts.size(); ++i) CarryOut(i, core(i).Handle(now, SlotsWithKeys{}));
    for (size_t i = 1; i < hosts.size(); ++i) Meet(0, i);
    Run(3000);
    for (int i = 0; i < std::ssize(hosts); ++i) {
      Effects effects;
      const SlotSet slots = i < primaries ? Slots(i * kSlotCount / primaries, (i + 1) * kSlotCount / primaries - 1) : 0;
      ASSERT_EQ(slots.any() ? core(i).AddSlots(now, slots, effects)
                            : core(i).Replicate(now, core(0).self().view(), /*dataset_empty=*/true, effects),
                "");
      CarryOut(i, effects);
    }
    Run(5000);
    for (size_t i = 0; i < hosts.size(); ++i) ASSERT_TRUE(core(i).ok()) << i;
  }

  void Boot(size_t i, const Disk& disk, std::string ip) {
    Start(i, disk, std::move(ip));
    CarryOut(i, core(i).Handle(now, SlotsWithKeys{}));
  }

  size_t StartClone(size_t of) {
    const size_t clone = hosts.size();
    hosts.push_back({.core = nullptr, .ip = "", .options = hosts[of].options});
    Boot(clone, DiskOf(of), fmt::format("10.55.5.{}", clone));
    return clone;
  }

  // Its links stay open at the other end.
  void LosePower(size_t i) {
    std::erase_if(links, [i](const Link& link) { return link.from == i || link.to == i; });
    hosts[i].core.reset();
  }

  std::vector<LinkId> LinksAmongOriginals() {
    std::vector<LinkId> ids;
    for (const Link& link : links)
      if (link.from < kOriginals && link.to < kOriginals) ids.push_back(link.at_to);
    return ids;
  }

  // Runs, and checks at each tick that the cluster is undisturbed and that no clone serves.
  void ExpectNoEffect(Millis duration) {
    const std::vector<LinkId> before = LinksAmongOriginals();
    const Epoch epoch = core(0).current_epoch();
    for (const Millis end = now + duration; now < end;) {
      Run(100);
      ASSERT_EQ(LinksAmongOriginals(), before);
      for (size_t i = 0; i < hosts.size(); ++i)
        ASSERT_EQ(core(i).ok() && (i < kOriginals || IsPrimary(core(i).me())), i < kOriginals) << i;
    }
    EXPECT_EQ(core(0).current_epoch(), epoch);
  }

  // How long it takes until node 0 is connected to the node at its present address, and trusts its link.
  Millis TimeUntilAccepted(size_t node) {
    const Millis start = now;
    const auto is_trusted = [&](const Link& link) { return link.from == node && link.at_to == View(0, node).inbound; };
    while (now - start < 10000 &&
           (View(0, node).endpoint.ip != hosts[node].ip || std::ranges::none_of(links, is_trusted)))
      Run(100);
    return now - start;
  }

  bool Logged(size_t i, std::string_view text) { return hosts[i].log.find(text) != std::string::npos; }

  static constexpr size_t kOriginals = 4;
};

TEST_F(CloneTest, ClonesOfAllNodesChangeNothingAndBothSidesLogWhy) {
  Form();
  for (size_t i = 0; i < kOriginals; ++i) StartClone(i);
  ExpectNoEffect(10000);
  EXPECT_TRUE(Logged(1, "A server at 10.55.5.4:17000 claims to be node")) << hosts[1].log;
  EXPECT_TRUE(Logged(1, "that node still runs at 10.0.0.1:17000"));
  for (size_t i = kOriginals; i < hosts.size(); ++i) EXPECT_TRUE(Logged(i, "Another process is running as node")) << i;
}

TEST_F(CloneTest, ATakeoverOfAClonedReplicaIsNotBelieved) {
  Form();
  const size_t clone = StartClone(3);
  Effects effects;
  ASSERT_EQ(core(clone).Failover(now, FailoverMode::kTakeover, effects), "");
  CarryOut(clone, effects);
  ExpectNoEffect(5000);
  EXPECT_EQ(core(1).OwnerOf(0)->id, core(0).self());
}

TEST_F(CloneTest, OnlyTheOriginalReplicaMayConfirmWrites) {
  Form();
  const size_t clone = StartClone(3);
  for (int tick = 0; tick < 20; ++tick, Run(100)) ASSERT_FALSE(core(clone).IsAcceptedByPrimary());
  EXPECT_TRUE(core(3).IsAcceptedByPrimary());
}

TEST_F(CloneTest, ACloneOfTheOnlyVoterDoesNotServe) {
  Form(/*primaries=*/1);
  StartClone(0);
  ExpectNoEffect(5000);
}

TEST_F(CloneTest, ACloneThatAnnouncesTheOriginalsAddressIsRejectedToo) {
  hosts[1].options.announced.ip = hosts[1].ip;
  SetOptions(1, hosts[1].options);
  Form();
  const size_t clone = StartClone(1);
  ExpectNoEffect(5000);
  EXPECT_TRUE(Logged(clone, "Another process is running as node"));
}

TEST_F(CloneTest, AnOriginalBehindATranslationKeepsItsLinks) {
  hosts[1].options.announced.ip = hosts[1].also_at = "198.51.100.1";
  hosts[1].calls_from = "172.18.0.1";
  SetOptions(1, hosts[1].options);
  Form();
  StartClone(1);
  ExpectNoEffect(5000);
}

TEST_F(CloneTest, ACloneDoesNotGetThePlaceWhileTheOriginalRestarts) {
  Form();
  StartClone(1);
  Run(1000);
  for (const size_t node : {1, 0}) {
    const Disk disk = DiskOf(node);
    Stop(node);
    Run(3000);
    EXPECT_EQ(core(2).Find(core(4).self().view())->endpoint.ip, "10.0.0.2");
    Boot(node, disk, hosts[node].ip);
    Run(8000);
  }
  EXPECT_EQ(View(0, 1).endpoint.ip, "10.0.0.2");
  ExpectNoEffect(3000);
}

TEST_F(CloneTest, OneMemberThatIsCutOffFromTheOriginalDoesNotExpelIt) {
  Form();
  for (Link& link : links) link.is_dead = link.from == 0 && link.to == 1;
  Run(1200);
  const size_t clone = StartClone(1);
  Run(10000);
  EXPECT_EQ(View(0, 1).endpoint.ip, "10.0.0.2");
  EXPECT_TRUE(core(1).ok());
  EXPECT_FALSE(core(clone).ok());
}

TEST_F(CloneTest, AResetMakesACloneANewNode) {
  Form();
  const size_t clone = StartClone(3);
  Run(1000);
  Effects effects;
  ASSERT_EQ(core(clone).Reset(now, ResetMode::kHard, true, effects), "");
  CarryOut(clone, effects);
  Meet(clone, 0);
  Run(5000);
  EXPECT_TRUE(core(clone).ok());
  EXPECT_EQ(core(1).nodes().size(), kOriginals + 1);
}

// ---- one process, which must not be taken for a clone ----

TEST_F(CloneTest, ANodeMayConnectFromAnotherInterface) {
  Form();
  for (const size_t node : {1, 2}) {
    const Disk disk = DiskOf(node);
    Stop(node);
    hosts[node].also_at = hosts[node].ip;
    Boot(node, disk, hosts[node].ip);
    Run(500);
    // Its next links come from the other interface.
    hosts[node].ip = fmt::format("10.8.8.{}", node);
    for (const auto& [id, peer] : core(node).nodes())
      if (peer.outbound != 0) CarryOut(node, core(node).Handle(now, LinkOutdated{peer.outbound}));
    Run(5000);
    EXPECT_EQ(View(0, node).endpoint.ip, hosts[node].also_at);
    EXPECT_NE(View(0, node).inbound, 0u);
  }
  ExpectNoEffect(3000);
}

TEST_F(CloneTest, AKilledNodeIsAcceptedAtItsNewAddressAtOnce) {
  Form();
  const Disk disk = DiskOf(1);
  Stop(1);
  Boot(1, disk, "10.9.9.9");
  EXPECT_LE(TimeUntilAccepted(1), 100);
}

TEST_F(CloneTest, AfterAPowerLossTheOldAddressHasOneSecondToAnswer) {
  Form();
  for (const char* address : {"a new address", "the same again"}) {
    SCOPED_TRACE(address);
    const Disk disk = DiskOf(1);
    LosePower(1);
    Boot(1, disk, "10.9.9.9");
    EXPECT_LE(TimeUntilAccepted(1), 1200);
    Run(5000);
    EXPECT_TRUE(core(1).ok());
  }
}

}  // namespace
}  // namespace tessera::cluster
