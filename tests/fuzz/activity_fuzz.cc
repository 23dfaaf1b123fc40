// Another node's activity report must render as text, whatever it contains. Any keys must add up in the prefix tree.
#include <algorithm>
#include <cstdlib>

#include "cluster/base/text.h"
#include "server/status/html.h"
#include "server/status/prefix_tree.h"
#include "tests/fuzz/fuzz.h"

using namespace tessera::status;

namespace {

void RenderAsReport(std::string_view bytes) {
  Survey survey = {.members = {{.id = "a", .slots = {{0, 5}}}, {.id = "b", .slots = {{6, 9}}}}};
  for (Member& member : survey.members) ReadActivity(Fields::OfInfo(bytes), member.report);
  const Overview overview = Assess(survey);
  if (RenderText(overview).find('\033') != std::string::npos) std::abort();
  if (RenderHtml(survey, overview, {}).find("<img") != std::string::npos) std::abort();
}

void GroupAsKeys(std::string_view bytes) {
  PrefixTree tree;
  int64_t keys = 0;
  for (const std::string_view key : tessera::cluster::Split(bytes, '_', false)) {
    tree.Add(key, KeyTally::Of(key.size(), false, 1));
    ++keys;
  }
  for (const KeyGroup& group : std::move(tree).Finish()) keys -= group.keys;
  if (keys != 0) std::abort();
}

}  // namespace

std::vector<std::string> FuzzCorpus() {
  const std::string name = "<img\033[2J";
  NodeActivity activity = {
      .unix_s = 1000,
      .commands = {{name, 10, 900'000, 5}},
      .samples = 200,
      .hot_keys = {{name, 150, 5000, 7}},
      .clients = {{name, 1, 2, 3}},
      .slow_log = {{990, 5, name, name}},
      .stalls = {{990, 500'000, name}},
      .unread = {{name, 1}},
      .events = {{990, 2, name}},
      .keys_without_ttl = 50'000,
      .memory = {
          .keys = 60'000, .prefixes = {{name, 9000, 1 << 30, 1 << 30, 5}}, .largest = {{name, name, 0, 1 << 30}}}};
  activity.requests = activity.failures = activity.busy_s = activity.starved_s = activity.disk_bytes = 100;
  activity.errors = {{name, name, name, name, 100, 50, 20, 0}, {name, name, name, name, 100, 50, 20, 1}};
  activity.closings = activity.errors;
  activity.waits = activity.late_replicas = activity.certificates = {{name, 2000}};
  activity.wait_times = {{name, 9, 9, 9'000'000, 9, 9'000'000}};
  activity.repetitions = {{"full_sync", name, 5}};
  tessera::LastHour::Step step;
  step.fill(2000);
  for (const int64_t unix_s : {900, 1000}) activity.history.Add(unix_s, step);
  return {activity.Encode()};
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  RenderAsReport(bytes);
  GroupAsKeys(bytes);
  return 0;
}
