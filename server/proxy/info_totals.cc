#include "server/proxy/info_totals.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <optional>
#include <vector>

#include "protocol/ascii.h"
#include "protocol/glob.h"
#include "protocol/number.h"
#include "server/metrics/metrics.h"
#include "server/status/survey.h"

namespace tessera::proxy {
namespace {

enum class Total : uint8_t { kHidden, kOfEntryNode, kOfOnePrimary, kSumOfPrimaries, kSumOfNodes, kWorst, kLeast };

// Patterns for "Section:field". The first match applies, and kOfOnePrimary is the default.
constexpr std::pair<std::string_view, Total> kTotals[] = {
    {"Server:*", Total::kOfEntryNode},
    {"Cluster:cluster_enabled", Total::kOfEntryNode},
    {"Cluster:*", Total::kHidden},
    // Clients pass this number to WAIT, so every shard must reach it.
    {"Replication:connected_slaves", Total::kLeast},
    {"Replication:min_slaves_good_slaves", Total::kLeast},
    // Client libraries would connect to the replicas of one shard.
    {"Replication:slave*", Total::kHidden},
    {"Errorstats:errorstat_MOVED", Total::kHidden},
    {"Errorstats:errorstat_ASK", Total::kHidden},
    {"Errorstats:errorstat_TRYAGAIN", Total::kHidden},
    {"*stats:*_cluster|*", Total::kHidden},
    {"Commandstats:*", Total::kSumOfPrimaries},
    {"Errorstats:*", Total::kSumOfNodes},
    {"Keyspace:*", Total::kSumOfPrimaries},
    {"CPU:*", Total::kSumOfPrimaries},
    {"Persistence:rdb_changes_since_last_save", Total::kSumOfPrimaries},
    {"Persistence:*", Total::kWorst},
    {"*_ratio", Total::kOfOnePrimary},
    {"*_perc", Total::kOfOnePrimary},
    {"*_max_*", Total::kWorst},
    {"*_usec", Total::kWorst},
    {"*_running", Total::kWorst},
    // All nodes have the same scripts and functions.
    {"Memory:number_of_*", Total::kWorst},
    {"Memory:*_lua", Total::kWorst},
    {"Memory:*_vm_*", Total::kWorst},
    {"Memory:total_system_memory", Total::kOfOnePrimary},
    {"Memory:*", Total::kSumOfPrimaries},
    {"Clients:maxclients", Total::kOfEntryNode},
    {"Clients:*", Total::kSumOfNodes},
    {"Stats:*connections*", Total::kSumOfNodes},
    {"Stats:acl_*", Total::kSumOfNodes},
    {"Stats:proxy_*", Total::kSumOfNodes},
    {"Stats:pubsub*", Total::kSumOfNodes},
    {"Stats:tracking_total_prefixes", Total::kWorst},
    {"Stats:*", Total::kSumOfPrimaries},
};

Total TotalOf(std::string_view section, std::string_view field) {
  const std::string name = fmt::format("{}:{}", section, field);
  for (const auto& [pattern, total] : kTotals)
    if (protocol::GlobMatch(pattern, name)) return total;
  return Total::kOfOnePrimary;
}

double NumberOf(std::string_view text) { return std::strtod(std::string(text).c_str(), nullptr); }

bool Supersedes(Total total, std::string_view value, std::string_view former) {
  if (total == Total::kLeast) return NumberOf(value) < NumberOf(former);
  return total == Total::kWorst && (value == "err" || NumberOf(value) > NumberOf(former));
}

// A text stays as it is.
std::string AddNumbers(std::string_view sum, std::string_view more) {
  const auto first = protocol::ParseInt64(sum), second = protocol::ParseInt64(more);
  if (int64_t total = 0; first && second && !__builtin_add_overflow(*first, *second, &total))
    return std::to_string(total);
  const size_t point = sum.find('.');
  if (point == std::string_view::npos || sum.find_first_not_of("0123456789.") != std::string_view::npos)
    return std::string(sum);
  return fmt::format("{:.{}f}", NumberOf(sum) + NumberOf(more), sum.size() - point - 1);
}

// Adds numbers, or lists such as "keys=1,expires=0,avg_ttl=0".
std::string AddValues(std::string_view sum, std::string_view more) {
  const auto first = protocol::SplitWords(sum, "=,"), second = protocol::SplitWords(more, "=,");
  if (first.size() < 2 || first.size() != second.size()) return AddNumbers(sum, more);
  const auto average = [&](size_t value, size_t weight) {
    const double a = NumberOf(first[weight]), b = NumberOf(second[weight]);
    return (NumberOf(first[value]) * a + NumberOf(second[value]) * b) / std::max(a + b, 1.0);
  };
  std::string list;
  for (size_t i = 0; i + 1 < first.size(); i += 2) {
    const std::string value = first[i] == "usec_per_call"       ? fmt::format("{:.2f}", average(i + 1, 1))
                              : first[i] == "avg_ttl" && i != 0 ? fmt::format("{:.0f}", average(i + 1, i - 1))
                                                                : AddNumbers(first[i + 1], second[i + 1]);
    list += fmt::format("{}{}={}", i == 0 ? "" : ",", first[i], value);
  }
  return list;
}

class Section {
 public:
  explicit Section(std::string_view title) : title_(title) {}
  std::string_view title() const { return title_; }

  void Add(std::string_view name, std::string_view value, bool is_entry_node, bool is_primary) {
    // Each module has a line of the same name.
    const std::string key = name == "module" ? std::string(value) : std::string(name);
    const auto [place, is_new] = places_.try_emplace(key, fields_.size());
    if (is_new) fields_.push_back({name, TotalOf(title_, name)});
    Field& field = fields_[place->second];
    const bool counts =
        field.total == Total::kOfEntryNode ? is_entry_node : field.total == Total::kSumOfNodes || is_primary;
    if (!counts || field.total == Total::kHidden) return;
    if (!field.value || Supersedes(field.total, value, *field.value))
      field.value = value;
    else if (field.total == Total::kSumOfPrimaries || field.total == Total::kSumOfNodes)
      field.value = AddValues(*field.value, value);
  }

  void Replace(std::string_view name, std::string value) {
    if (const auto place = places_.find(name); place != places_.end()) fields_[place->second].value = std::move(value);
  }

  uint64_t CountOf(std::string_view name) const {
    const auto place = places_.find(name);
    return place == places_.end() ? 0 : protocol::ParseUint64(fields_[place->second].value.value_or("")).value_or(0);
  }

  void AppendTo(std::string& text) const {
    constexpr std::string_view kHuman = "_human";
    text += fmt::format("{}# {}\r\n", text.empty() ? "" : "\r\n", title_);
    for (const Field& field : fields_) {
      if (!field.value) continue;
      const auto bytes = field.name.ends_with(kHuman)
                             ? places_.find(field.name.substr(0, field.name.size() - kHuman.size()))
                             : places_.end();
      const auto number =
          bytes == places_.end() ? std::nullopt : protocol::ParseUint64(fields_[bytes->second].value.value_or(""));
      text += fmt::format("{}:{}\r\n", field.name, number ? HumanBytes(*number) : *field.value);
    }
  }

 private:
  struct Field {
    std::string_view name;
    Total total;
    std::optional<std::string> value = {};
  };

  std::string_view title_;
  std::vector<Field> fields_;
  std::map<std::string, size_t, std::less<>> places_;
};

}  // namespace

std::string InfoTotals(std::span<const NodeInfo> nodes, size_t shards, int64_t port) {
  const auto primaries = static_cast<size_t>(std::ranges::count_if(nodes, &NodeInfo::owns_slots));
  std::vector<Section> sections;
  for (const NodeInfo& node : nodes) {
    const bool is_entry_node = &node == nodes.data();
    auto section = sections.end();
    for (const std::string_view line : protocol::SplitWords(node.text, "\r\n")) {
      if (line.starts_with("# ")) {
        section = std::ranges::find(sections, line.substr(2), &Section::title);
        if (section == sections.end()) section = sections.emplace(section, line.substr(2));
      } else if (const size_t colon = line.find(':'); colon != std::string_view::npos && section != sections.end()) {
        section->Add(line.substr(0, colon), line.substr(colon + 1), is_entry_node,
                     node.owns_slots || (is_entry_node && primaries == 0));
      }
    }
  }
  // The sums would hide a single shard that is full.
  const auto refusing = std::ranges::count_if(
      nodes, [](const NodeInfo& node) { return node.owns_slots && status::RefusesClients(node.text); });
  std::string text;
  for (Section& section : sections) {
    section.Replace("redis_mode", "standalone");
    section.Replace("tcp_port", std::to_string(port));
    section.Replace("cluster_enabled", "0");
    section.Replace("role", "master");
    // As in CLIENT LIST. The other connections include those between the nodes.
    section.Replace("connected_clients", std::to_string(section.CountOf("proxy_clients")));
    section.Replace("blocked_clients",
                    std::to_string(section.CountOf("blocked_clients") - section.CountOf("proxy_extra_waits")));
    section.Replace("proxy_unreachable_shards", std::to_string(shards - std::min(shards, primaries)));
    if (refusing > 0 && section.title() == "Stats")
      section.Add("proxy_refusing_shards", std::to_string(refusing), true, true);
    section.AppendTo(text);
  }
  return text;
}

}  // namespace tessera::proxy
