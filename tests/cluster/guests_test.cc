// How long a node that has proven no password is listed.
#include "tests/cluster/bench.h"

namespace tessera::cluster {
namespace {

// Node 7 is a Redis that has sent MEET to a cluster with a password.
struct ClusterWithGuest : Bench {
  ClusterWithGuest() : Bench(SixNodes('a')) {
    abilities = kTakesOverWhenAsked;
    core->SetPasswords({.are_needed = true, .keys = {}});
    Settle();
    Meet();
  }
  void Meet() {
    Message meet = From('7', MessageType::kMeet);
    meet.header.abilities = 0;
    Deliver(meet);
  }
  void Gossip(const Extensions& extensions) {
    Message ping = From('b');
    std::get<GossipBody>(ping.body).extensions = extensions;
    Deliver(ping);
  }
  void ReportGuest() {
    Extensions extensions;
    Extensions::Guest& guest = extensions.guests.emplace_back();
    guest.id = Id('7');
    guest.endpoint.ip = Ip('7');
    guest.endpoint.port = 7000;
    guest.endpoint.bus_port = 17000;
    Gossip(extensions);
  }
  bool ListsGuest() const { return core->CountListedGuests() == 1; }
};

TEST(Guests, OneThatHasClosedItsLinkIsNotListed) {
  ClusterWithGuest b;
  ASSERT_TRUE(b.ListsGuest());
  b.core->Handle(b.now, LinkClosed{kInboundLinkBit | '7'});
  b.ReportGuest();
  EXPECT_FALSE(b.ListsGuest());
}

TEST(Guests, AConnectedOneStaysListedWhileAMemberReportsIt) {
  ClusterWithGuest b;
  for (int round = 0; round < 3; ++round) {
    b.Run(50'000);
    ASSERT_TRUE(b.ListsGuest()) << round;
    b.ReportGuest();
  }
  b.Run(70'000);
  EXPECT_FALSE(b.ListsGuest());
}

TEST(Guests, TheRoundedNewsOfAnEarlierRemovalDoesNotUndoAMeet) {
  ClusterWithGuest b;
  Effects effects;
  ASSERT_EQ(b.core->Forget(b.now, IdText('7'), effects), "");
  b.Meet();
  Extensions removal;
  removal.forgotten = {{Id('7'), 60}};
  b.Run(500);
  b.Gossip(removal);
  EXPECT_TRUE(b.ListsGuest());
  b.Run(1000);
  b.Gossip(removal);
  EXPECT_FALSE(b.ListsGuest()) << "this removal is later";
}

}  // namespace
}  // namespace tessera::cluster
