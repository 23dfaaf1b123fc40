// The status of a cluster, a failover group or a server, as an operator reads it. A pure function makes it from a
// survey, and two others render it. All its texts may come from other nodes, so the renderers escape every one.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "server/status/findings.h"
#include "server/status/survey.h"
#include "server/status/survival.h"

namespace tessera::status {

// A problem means that clients get errors now. A warning means that they may soon.
enum class Severity : uint8_t { kNone, kWarning, kProblem };

struct Notice {
  Severity severity = Severity::kWarning;
  std::string text;
};

// Unknown values are empty.
struct NodeRow {
  std::string name, id, role, state = {};
  Severity severity = Severity::kNone;
  std::string zone = {}, lag = {}, memory = {}, keys = {}, requests = {}, clients = {}, version = {};
  std::optional<int> memory_percent = {};  // of maxmemory
};

struct ShardRows {
  std::string title;  // empty outside a cluster
  std::vector<SlotRange> slots = {};
  std::string slots_text = {};
  bool served = true;
  std::vector<NodeRow> nodes = {};
};

struct Move {
  std::vector<SlotRange> slots;
  std::string text;
};

struct Total {
  std::string label, value;
};

struct Overview {
  void Conclude();  // sets the severity and the verdict from the notices and findings

  std::string title;  // "Cluster of 3 shards"
  Severity severity = Severity::kNone;
  std::string verdict = {};  // "Healthy", "2 warnings"
  bool has_slots = false;
  std::vector<Total> totals = {};
  std::vector<Notice> notices = {};  // problems first
  std::vector<Finding> findings = {};
  std::vector<Outlook> outlooks = {};
  std::vector<ShardRows> shards = {};  // in the order of their slots, and then the nodes without slots
  std::vector<Move> moves = {};
  std::string shape = {}, plan = {};  // empty unless a shape is declared
  std::string advice = {};            // what would make a healthy cluster faster
};

Overview Assess(const Survey& survey);

std::string RenderText(const Overview& overview);
// Its first lines, without the warnings and the remedies.
std::string RenderSummary(const Overview& overview);

}  // namespace tessera::status
