#include "cluster/transactions/pause.h"

#include <gtest/gtest.h>

namespace tessera::cluster::transactions {
namespace {

// The steps for three shards, whose order is 2, 0, 1. The results are p (paused), b (busy) and s (skipped).
std::string StepsOfPause(Pause::Kind kind, std::string_view results) {
  Pause pause(kind);
  std::string text;
  const auto note = [&text](Pause::Step step) {
    if (step.resumes_first) text += "resume ";
    if (step.verb != Pause::Step::Verb::kPause)
      text += step.verb == Pause::Step::Verb::kProceed ? "proceed" : "give up";
    else
      text += std::to_string(step.shard) + (step.patience_ms != 0 ? "? " : " ");
  };
  note(pause.Begin({{"b", "x"}, {"b", "y"}, {"a", "z"}}));
  for (const char result : results)
    note(pause.Advance(static_cast<Pause::Result>(std::string_view("pbs").find(result))));
  return text;
}

TEST(PauseOfAllShards, WaitsBrieflyWhileItHasPausedOthers) {
  EXPECT_EQ(StepsOfPause(Pause::Kind::kRequired, "psp"), "2 0? 1? proceed");
}

TEST(PauseOfAllShards, RetreatsOnce) {
  EXPECT_EQ(StepsOfPause(Pause::Kind::kRequired, "ppbpppp"), "2 0? 1? resume 1 resume 2 0 1 proceed");
}

TEST(PauseOfAllShards, GivesUpIfItIsOptional) {
  EXPECT_EQ(StepsOfPause(Pause::Kind::kOptional, "pb"), "2? 0? resume give up");
}

}  // namespace
}  // namespace tessera::cluster::transactions
