#include "server/tools/local/up.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>

#include "cluster/base/slot.h"
#include "protocol/error_kind.h"
#include "server/process/sibling_program.h"
#include "server/tools/local/local_node.h"
#include "server/tools/progress.h"

namespace tessera::tools {
namespace {

constexpr const char* kGroupName = "mymaster";
constexpr int kStartTimeoutS = 120, kJoinTimeoutS = 60;

void SetDefault(int& field, int value) {
  if (field < 0) field = value;
}

class LocalStart {
 public:
  LocalStart(const LocalArguments& layout, Report& report) : layout_(layout), report_(report) {
    for (int i = 0; i < layout.nodes; ++i) nodes_.emplace_back(layout.directory, layout.port + i);
  }

  Error Run() {
    if (Error error = CheckDirectory()) return error;
    for (const LocalNode& node : nodes_)
      if (Error error = CheckPortsAreFree(node)) return error;
    for (const LocalNode& node : nodes_)
      if (Error error = Start(node)) return error;
    for (const LocalNode& node : nodes_)
      if (Error error = AwaitLoading(node)) return error;
    report_.Set("directory", layout_.directory);
    for (const LocalNode& node : nodes_) report_.Append("ports", node.port());
    return layout_.is_group ? FinishGroup() : FinishCluster();
  }

 private:
  // The node's port in the row that begins with `first`.
  int PortOf(const LocalNode& node, int first) const { return first + node.port() - layout_.port; }

  Error CheckDirectory() const {
    const std::vector<LocalNode> known = LocalNodesIn(layout_.directory);
    if (known.empty()) return {};
    if (known.front().IsInGroup() && !layout_.is_group)
      return layout_.directory + " holds a failover group: add --group, use another --data, or wipe it first";
    if (!known.front().IsInGroup() && layout_.is_group)
      return layout_.directory + " holds a cluster: use another --data, or wipe it first";
    const bool are_wanted =
        known.front().port() >= nodes_.front().port() && known.back().port() <= nodes_.back().port();
    // A start that was interrupted has made only some of the directories.
    if (are_wanted && (known.size() == nodes_.size() || !known.front().KnowsOtherNodes())) return {};
    return fmt::format(
        "{} holds another cluster, ports {} to {}: use the same options, another --data, or wipe it first",
        layout_.directory, known.front().port(), known.back().port());
  }

  Error CheckPortsAreFree(const LocalNode& node) const {
    if (node.Pid() != 0) return {};
    std::vector<int> ports = {node.port(), node.port() + kBusPortOffset};
    if (layout_.is_group)
      ports.insert(ports.end(), {PortOf(node, layout_.sentinel_port), PortOf(node, layout_.primary_port)});
    for (const int port : ports)
      if (!Connection(Connector(), {node.address().host, static_cast<uint16_t>(port)}).failed())
        return fmt::format(
            "port {0} is in use by another process; choose other ports with --port, or stop it. To find it: ss -ltnp "
            "sport = :{0}",
            port);
    return {};
  }

  Error Start(const LocalNode& node) const {
    if (node.Pid() != 0) {
      report_.Line(fmt::format("node {} is already running", node.port()));
      return {};
    }
    report_.Line(fmt::format("starting node {}", node.port()));
    return node.Start(layout_.server, layout_.is_group, ServerOptionsOf(node));
  }

  std::vector<std::string> ServerOptionsOf(const LocalNode& node) const {
    if (!layout_.is_group) return {"--cluster-enabled", "yes"};
    std::vector<std::string> options = {"--failover-group", kGroupName, "--failover-group-members"};
    for (const LocalNode& member : nodes_) options.push_back(member.address().Text());
    options.insert(options.end(), {"--sentinel-port", std::to_string(PortOf(node, layout_.sentinel_port))});
    options.insert(options.end(), {"--primary-port", std::to_string(PortOf(node, layout_.primary_port))});
    return options;
  }

  static Error AwaitLoading(const LocalNode& node) {
    // Another server than Tessera may write its pid file late.
    const Deadline deadline(kStartTimeoutS), pid_deadline(10);
    for (Reply reply; (reply = node.Call({"PING"})).IsError(); PauseBeforeRetry()) {
      if (IsErrorOf(reply.text, ErrorKind::kNoAuth) || IsErrorOf(reply.text, ErrorKind::kWrongPass))
        return fmt::format("node {} refuses the login. Put its password into TESSERA_PASSWORD", node.port());
      if (deadline.passed() || (pid_deadline.passed() && node.Pid() == 0))
        return fmt::format("node {} does not respond\n{}", node.port(), node.EndOfLog());
    }
    return {};
  }

  Error AwaitAll(std::string_view what, const std::function<bool(const LocalNode&)>& holds) const {
    for (const LocalNode& node : nodes_)
      if (Error error =
              WaitUntil(fmt::format("node {} {}", node.port(), what), kJoinTimeoutS, [&] { return holds(node); }))
        return error;
    return {};
  }

  Error FinishGroup() {
    int primary_port = 0;
    const auto has_settled = [&] {
      if (const LocalNode* primary = SettledPrimaryOf(nodes_)) primary_port = primary->port();
      return primary_port != 0;
    };
    if (Error error = WaitUntil("the group has a primary and its replicas are in sync", kJoinTimeoutS, has_settled))
      return error;
    report_.Line(fmt::format("the group {} is up: {} nodes, ports {} to {}, the primary on {}, data in {}", kGroupName,
                             nodes_.size(), layout_.port, nodes_.back().port(), primary_port, layout_.directory));
    report_.Line(fmt::format("connect with: redis-cli -p {}", layout_.primary_port));
    report_.Line(fmt::format("or ask a Sentinel: redis-cli -p {} sentinel get-master-addr-by-name {}",
                             layout_.sentinel_port, kGroupName));
    report_.Set("primary_port", layout_.primary_port);
    report_.Set("sentinel_port", layout_.sentinel_port);
    return {};
  }

  Error FinishCluster() {
    const status::Fields first = nodes_.front().ClusterInfo();
    if (first.Number("cluster_known_nodes") != 1 || first.Number("cluster_slots_assigned") != 0) {
      report_.Line("the nodes are already joined");
    } else if (const Error error = Join()) {
      return error.text() + "\nTo start over, run 'wipe' and then 'up'";
    }
    const auto is_ok = [](const LocalNode& node) { return node.ClusterInfo().Text("cluster_state") == "ok"; };
    if (Error error = AwaitAll("reports cluster_state:ok", is_ok)) return error;
    if (Error error = AwaitAll("has its replication link up", &LocalNode::IsInSync)) return error;
    report_.Line(fmt::format("the cluster is up: {} nodes, ports {} to {}, data in {}", nodes_.size(), layout_.port,
                             nodes_.back().port(), layout_.directory));
    report_.Line(fmt::format("connect with: redis-cli -c -p {}", layout_.port));
    if (layout_.proxy_port != 0) OpenProxyPorts();
    return {};
  }

  static Error Send(const LocalNode& node, std::initializer_list<std::string_view> command) {
    const Reply reply = node.Call(command);
    return reply.IsError() ? fmt::format("node {} cannot join: {}", node.port(), Connection::Reason(reply)) : "";
  }

  // The primaries and their slots are the same as with `redis-cli --cluster create`.
  Error Join() const {
    report_.Line(
        fmt::format("joining {} nodes into a cluster, {} replicas for each primary", nodes_.size(), layout_.replicas));
    const size_t primaries = nodes_.size() / static_cast<size_t>(layout_.replicas + 1);
    const auto first_slot = [&](size_t i) {
      return std::lround(static_cast<double>(i * cluster::kSlotCount) / static_cast<double>(primaries));
    };
    for (size_t i = 0; i < nodes_.size(); ++i) {
      Error error = Send(nodes_[i], {"CLUSTER", "SET-CONFIG-EPOCH", std::to_string(i + 1)});
      if (!error && i < primaries)
        error = Send(nodes_[i], {"CLUSTER", "ADDSLOTSRANGE", std::to_string(first_slot(i)),
                                 std::to_string(first_slot(i + 1) - 1)});
      if (!error && i > 0)
        error = Send(nodes_[i], {"CLUSTER", "MEET", nodes_[0].address().host, std::to_string(layout_.port)});
      if (error) return error;
    }
    if (Error error = AwaitAgreement(nodes_.size())) return error;
    for (size_t i = primaries; i < nodes_.size(); ++i)
      if (Error error = Send(nodes_[i], {"CLUSTER", "REPLICATE", nodes_[i % primaries].Call({"CLUSTER", "MYID"}).text}))
        return error;
    return AwaitAgreement(primaries);
  }

  Error AwaitAgreement(size_t primaries) const {
    return AwaitAll("knows the others", [&](const LocalNode& node) {
      const std::vector<status::ListedNode> listed = status::ParseClusterNodes(node.Call({"CLUSTER", "NODES"}).text);
      return listed.size() == nodes_.size() &&
             std::cmp_equal(std::ranges::count_if(listed, &status::ListedNode::is_primary), primaries);
    });
  }

  // The cluster works without these ports, so one that is in use does not stop it.
  void OpenProxyPorts() {
    int first = 0;
    for (const LocalNode& node : nodes_) {
      const int port = PortOf(node, layout_.proxy_port);
      if (const Reply reply = node.Call({"CONFIG", "SET", "proxy-port", std::to_string(port)}); reply.IsError()) {
        report_.Line(fmt::format("node {} cannot open proxy-port {}: {}", node.port(), port, reply.text));
        continue;
      }
      report_.Append("proxy_ports", port);
      if (first == 0) first = port;
    }
    if (first != 0) report_.Line(fmt::format("or, as to one server: redis-cli -p {}", first));
  }

  const LocalArguments& layout_;
  Report& report_;
  std::vector<LocalNode> nodes_;
};

Error CompleteGroupLayout(LocalArguments& layout) {
  if (layout.replicas >= 0)
    return "a group has one primary, and all other nodes are its replicas: use --nodes instead of --replicas";
  if (layout.proxy_port >= 0) return "--proxy-port is for a cluster; a group has --primary-port";
  SetDefault(layout.nodes, 3);
  SetDefault(layout.sentinel_port, 26379);
  SetDefault(layout.primary_port, 7381);
  if (layout.nodes < 3) return "a group needs three nodes to fail over";
  for (const int port : {layout.sentinel_port, layout.primary_port})
    if (port + layout.nodes - 1 > UINT16_MAX)
      return fmt::format("{} ports from {} do not fit below 65536", layout.nodes, port);
  return {};
}

Error CompleteClusterLayout(LocalArguments& layout) {
  if (layout.sentinel_port >= 0 || layout.primary_port >= 0) return "--sentinel-port and --primary-port need --group";
  SetDefault(layout.nodes, 6);
  SetDefault(layout.replicas, 1);
  SetDefault(layout.proxy_port, layout.port < 0 ? 7381 : 0);
  const int nodes_min = 3 * (layout.replicas + 1);
  if (layout.nodes >= nodes_min) return {};
  return fmt::format("a cluster needs three primaries: with {} replicas each at least {} nodes", layout.replicas,
                     nodes_min);
}

}  // namespace

Error CompleteLayout(LocalArguments& layout) {
  if (Error error = layout.is_group ? CompleteGroupLayout(layout) : CompleteClusterLayout(layout)) return error;
  SetDefault(layout.port, 6381);
  layout.directory = DataDirectoryOf(layout);
  if (layout.server.empty()) layout.server = SiblingProgram("tessera-server");
  if (layout.port + layout.nodes - 1 + kBusPortOffset <= UINT16_MAX) return {};
  return fmt::format("ports from {} and bus ports do not fit below 65536", layout.port);
}

Error StartLocalNodes(const LocalArguments& layout, Report& report) { return LocalStart(layout, report).Run(); }

}  // namespace tessera::tools
