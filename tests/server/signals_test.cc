// The counters behind the status, and the thresholds of its rules.
#include <gtest/gtest.h>

#include "server/records/activity_log.h"
#include "server/rows/command_table.h"
#include "server/status/findings.h"

namespace tessera::status {
namespace {

// The kinds of the findings. A problem ends in "!".
std::string FindingsOf(const NodeActivity& activity) {
  Survey survey = {.members = {{.id = "a"}}};
  ReadActivity(Fields::OfInfo(activity.Encode()), survey.members[0].report);
  std::string kinds;
  for (const Finding& finding : FindCauses(survey)) kinds += finding.kind + (finding.is_problem ? "!" : "");
  return kinds;
}

// Of 1,000 GETs in each second, some have failed in the last `seconds`.
NodeActivity WithFailures(int64_t per_second, int64_t seconds, const char* command = "GET") {
  const int64_t count = per_second * seconds, recent = per_second * std::min(seconds, kRecentSeconds);
  return {.commands = {{"GET", 60'000}},
          .requests = 60'000,
          .recent_requests = 5000,
          .failures = count,
          .recent_failures = recent,
          .failure_seconds = seconds,
          .errors = {{.code = "ERR", .command = command, .count = count, .recent = recent, .seconds = seconds}}};
}

TEST(Signals, ErrorsCountByTheirShareAndTheirDuration) {
  EXPECT_EQ(FindingsOf(WithFailures(1000, 1)), "");
  EXPECT_EQ(FindingsOf(WithFailures(1, 60)), "");
  EXPECT_EQ(FindingsOf(WithFailures(1, 60, "XADD")), "Errors");
  EXPECT_EQ(FindingsOf(WithFailures(20, 5)), "Errors");
  EXPECT_EQ(FindingsOf(WithFailures(800, 5)), "Errors!");
}

TEST(Signals, ClientsGetTimeToLearnOfMovedSlots) {
  const auto after_migration = [](int64_t seconds, int64_t moved_percent) {
    return FindingsOf({.unix_s = 1000 + seconds,
                       .events = {{.unix_s = 1000, .count = 1, .text = "Migration: gave slots away"}},
                       .recent_requests = 100,
                       .errors = {{.code = "MOVED", .recent = moved_percent, .seconds = 20, .is_routine = 1}}});
  };
  EXPECT_EQ(after_migration(20, 24), "");
  EXPECT_EQ(after_migration(20, 75), "Endless retries");
  EXPECT_EQ(after_migration(400, 24), "Endless retries");
}

TEST(Signals, PlannedChangesMayCauseShortWaits) {
  const auto with_wait = [](ClientWaits::Cause cause, int64_t longest_us) {
    return FindingsOf(
        {.wait_times = {
             {.cause = std::string(ClientWaits::kNames[cause]), .stuck_usec = 6'000'000, .longest_usec = longest_us}}});
  };
  EXPECT_EQ(with_wait(ClientWaits::kMigration, 200'000), "");
  EXPECT_EQ(with_wait(ClientWaits::kDisk, 200'000), "Waits");
  EXPECT_EQ(with_wait(ClientWaits::kMigration, 6'000'000), "Waits!");
  EXPECT_EQ(with_wait(ClientWaits::kWaitCommand, 6'000'000), "Waits");
}

TEST(Signals, AnInterruptedCommandIsNotSlow) {
  EXPECT_EQ(FindingsOf({.commands = {{.name = "SET", .calls = 10, .usec = 500'000}}}), "Slow command");
  EXPECT_EQ(FindingsOf({.commands = {{.name = "SET", .calls = 10, .usec = 500'000, .interrupted_usec = 490'000}},
                        .starved_s = 9}),
            "Starved host");
}

TEST(Signals, ACacheIsTooSmallOnlyIfItsReadsMiss) {
  const auto with_hits = [](int64_t hits) {
    NodeActivity activity = {.memory = {.keys = 1000}};
    LastHour::Step step = {};
    step[LastHour::kEvictions] = step[LastHour::kMisses] = 5000;
    step[LastHour::kHits] = hits;
    activity.history.Add(1000, step);
    return FindingsOf(activity);
  };
  EXPECT_EQ(with_hits(20'000), "");
  EXPECT_EQ(with_hits(1000), "Small cache");
}

TEST(Signals, AnImportThatHasEndedIsNoLeak) {
  const auto ten_minutes_after_import = [](int64_t keys_per_step) {
    NodeActivity activity = {.keys_without_ttl = 20'000, .eviction_policy = "volatile-lru"};
    LastHour::Step step = {};
    activity.history.Add(1000, step);
    for (int64_t unix_s = 1010; unix_s <= 1600; unix_s += LastHour::kStepS) {
      activity.keys_without_ttl += keys_per_step;
      step[LastHour::kKeysWithoutTtl] = activity.keys_without_ttl;
      activity.history.Add(unix_s, step);
    }
    activity.memory.prefixes = {{.name = "item:*", .keys = 20'000, .bytes = 4 << 20, .bytes_without_ttl = 4 << 20}};
    return FindingsOf(activity);
  };
  EXPECT_EQ(ten_minutes_after_import(1), "");
  EXPECT_EQ(ten_minutes_after_import(100), "Possible leak");
}

TEST(Signals, MissesAreSuddenOnlyInPlaceOfHits) {
  const auto with_hits = [](int64_t hits) {
    NodeActivity activity;
    LastHour::Step step = {};
    step[LastHour::kCoveredMs] = 10'000;
    step[LastHour::kHits] = 1000;
    for (const int64_t unix_s : {1000, 1010, 1020}) activity.history.Add(unix_s, step);
    step[LastHour::kHits] = hits;
    step[LastHour::kMisses] = 2000;
    activity.history.Add(1030, step);
    return FindingsOf(activity);
  };
  EXPECT_EQ(with_hits(1000), "");
  EXPECT_EQ(with_hits(100), "Sudden misses");
}

TEST(Signals, ACounterForgetsAfterAMinute) {
  LastMinute counter;
  counter.Add(1000, 1);
  counter.Add(1030, 2);
  EXPECT_EQ(counter.Sum(1059), 3);
  EXPECT_EQ(counter.CountSeconds(1059), 2);
  EXPECT_EQ(counter.Sum(1060), 2);
  EXPECT_EQ(counter.Sum(1035, 5), 0);
  counter.Add(1150, 4);
  EXPECT_EQ(counter.Sum(1150), 4);
}

TEST(Signals, ManyRareErrorsDoNotDisplaceAFrequentOne) {
  const CommandTable commands;
  ClientErrors errors;
  for (int i = 0; i < 5; ++i) errors.Add(commands, {"OFTEN"}, 1'000'000);
  for (int i = 0; i < 1000; ++i) errors.Add(commands, {std::to_string(i)}, 1'000'000);
  EXPECT_EQ(errors.entries().size(), 32U);
  EXPECT_EQ(errors.entries()[0].code, "OFTEN");
  EXPECT_EQ(errors.failures(), 1005);
}

TEST(Signals, EventsRepeatOnlyForOneSubjectWithinTheWindow) {
  ActivityLog log;
  for (const char* replica : {"a", "b", "c", "b"}) log.AddRepetition(RepeatedEvent::kFullSync, replica, 1000);
  EXPECT_EQ(log.MostRepeats(RepeatedEvent::kFullSync, 1900).count, 2);
  EXPECT_EQ(log.MostRepeats(RepeatedEvent::kFullSync, 1900).subject, "b");
  EXPECT_EQ(log.MostRepeats(RepeatedEvent::kFullSync, 1901).count, 0);
}

}  // namespace
}  // namespace tessera::status
