// How long a declared shape takes to form, and what that costs.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "tests/sim/shape/fleet.h"
#include "tests/sim/shape/judge.h"

namespace tessera::sim {
namespace {

// All nodes but the last have waited for longer than a node timeout.
class Forming : public testing::Test {
 protected:
  Forming() {
    fleet_.config.options.node_timeout_ms = 15'000;
    fleet_.config.options.has_seeds = true;
    fleet_.config.seeds = 1;
    fleet_.network().SetSteadyLatency(1);
    for (int node = 0; node <= last_; ++node) {
      fleet_.hosts[node].name = fmt::format("node-{}", node);
      fleet_.hosts[node].configured = shape_;
      if (node != last_) fleet_.Start(node, /*new_address=*/false);
    }
    fleet_.Run(20'000);
  }

  const shape::Shape shape_ = {3, 1};
  const int last_ = shape_.nodes() - 1;
  Fleet fleet_{1, shape_.nodes()};
};

TEST_F(Forming, ServesSoonAfterTheLastNodeHasStarted) {
  fleet_.Start(last_, /*new_address=*/false);
  EXPECT_TRUE(fleet_.RunUntil(4000, [this] { return ServesAllSlots(fleet_); })) << fleet_.violation;
}

TEST_F(Forming, EmptyNodesUseNoEpochs) { EXPECT_EQ(fleet_.hosts[0].core->current_epoch(), 0u); }

}  // namespace
}  // namespace tessera::sim
