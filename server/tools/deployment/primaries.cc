#include "server/tools/deployment/primaries.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "server/status/units.h"

namespace tessera::tools {

Reply ReadInfo(Connection& connection) {
  Reply reply = connection.Call({"INFO"});
  const status::Fields info = status::Fields::OfInfo(reply.text);
  if (reply.IsError() || info.Has("cluster_enabled")) return reply;
  const std::string mode = info.Text(info.Has("server_mode") ? "server_mode" : "redis_mode");
  bool in_cluster = mode == "cluster";
  if (mode.empty()) {
    Reply nodes = connection.Call({"CLUSTER", "NODES"});
    if (nodes.IsError() && !nodes.text.starts_with("ERR")) return nodes;
    in_cluster = !nodes.IsError();
  }
  reply.text += fmt::format("\r\ncluster_enabled:{:d}\r\n", in_cluster);
  return reply;
}

bool IsWatchedBySentinels(Connection& node) {
  const Reply sentinels = node.Call({"PUBSUB", "NUMSUB", "__sentinel__:hello"});
  return sentinels.elements.size() == 2 && sentinels.elements[1].integer != 0;
}

void HideFromSentinels(const Primary& node, Connection& link) {
  if (node.in_cluster() || node.info.Has("tessera_version")) return;
  if (!node.is_named_by_sentinel && !IsWatchedBySentinels(link)) return;
  // Sentinels skip a replica with an invalid port. Without them, clients may look for replicas in INFO themselves, and
  // might fail on it.
  link.Call({"REPLCONF", "listening-port", "-1"});
}

SlotView OwnView(const std::vector<status::ListedNode>& nodes) {
  const auto me = std::ranges::find(nodes, true, &status::ListedNode::myself);
  if (me == nodes.end() || !me->is_primary) return {};
  SlotView view = {me->id, me->epoch, SetOf(me->slots), me->migrating, me->importing};
  // The keys that went to a node which has been forgotten since are gone.
  std::erase_if(view.migrating, [&](const auto& mark) {
    return std::ranges::find(nodes, mark.second, &status::ListedNode::id) == nodes.end();
  });
  return view;
}

namespace {

constexpr int kOptionalNodeTimeoutS = 3;
constexpr std::string_view kOtherServer =
    "another server answers at this address. Check the addresses that the nodes announce";

std::set<std::string> MemberIdsIn(const status::Fields& info, const std::vector<status::ListedNode>& nodes) {
  std::set<std::string> ids;
  for (const status::ListedNode& node : nodes) ids.insert(node.id);
  for (const status::Fields& member : info.Numbered("failover_group_member")) ids.insert(member.Text("id"));
  std::erase_if(ids, [](const std::string& id) { return id.find_first_not_of('0') == id.npos; });
  return ids;
}

using IsExpected = std::function<bool(const Primary& node)>;

IsExpected IsListedAs(const status::ListedNode& listed) {
  return [&listed](const Primary& node) { return node.view.id == listed.id; };
}

// Like Refresh, but another primary than the expected one counts as unreachable.
Reply RefreshExpected(Primary& node, const IsExpected& is_expected) {
  if (Reply reply = node.Refresh(); node.view.id.empty() || is_expected(node)) return reply;
  node.connection->Fail(kOtherServer);
  return node.Refresh();
}

void NoteFailure(const Connection& connection, const Reply& error, Primaries& primaries) {
  if (IsTemporary(error) || IsConnectionFailure(error))
    primaries.missing = connection.Describe(error);
  else
    primaries.error = connection.Describe(error);
}

bool AddIfPrimary(const Connector& connector, const Address& address, const IsExpected& is_expected,
                  Primaries& primaries) {
  Primary primary = {std::make_unique<Connection>(connector, address)};
  if (const Reply reply = RefreshExpected(primary, is_expected); reply.IsError())
    NoteFailure(*primary.connection, reply, primaries);
  const auto is_same = [&](const Primary& other) { return other.view.id == primary.view.id; };
  if (primary.view.id.empty() || std::ranges::any_of(primaries.reached, is_same)) return false;
  primaries.reached.push_back(std::move(primary));
  return true;
}

// Such a node matters only if it has received slots or keys. So it gets little time, and its errors stop nothing.
void AddIfSlotlessPrimary(const Connector& connector, const Address& address, const IsExpected& is_expected,
                          Primaries& primaries) {
  Primary node = {
      std::make_unique<Connection>(connector, address, std::min(connector.options.timeout_s, kOptionalNodeTimeoutS))};
  if (const Reply reply = RefreshExpected(node, is_expected); reply.IsError() && primaries.missing.empty())
    primaries.missing = node.connection->Describe(reply);
  const auto is_same = [&](const Primary& other) { return other.view.id == node.view.id; };
  if (node.view.id.empty() || std::ranges::any_of(primaries.reached, is_same)) return;
  node.connection->SetTimeout(connector.options.timeout_s);
  const auto sends_keys_there = [&](const Primary& source) {
    return std::ranges::any_of(source.view.migrating, [&](const auto& mark) { return mark.second == node.view.id; });
  };
  const bool holds_keys =
      node.view.owned.any() || !node.view.importing.empty() || std::ranges::any_of(primaries.reached, sends_keys_there);
  (holds_keys ? primaries.reached : primaries.spares).push_back(std::move(node));
}

// A cluster that was started from a copy of another's files even has the same node IDs. Only the run ID differs.
Error CheckOwnAddress(const Connector& connector, const Address& given, const status::Fields& info,
                      const Address& announced) {
  // The proxy of a managed service may have a run ID of its own, so other servers are not checked.
  if (announced == given || !info.Has("tessera_version")) return {};
  Connection connection(connector, announced, std::min(connector.options.timeout_s, kOptionalNodeTimeoutS));
  const status::Fields other = status::Fields::OfInfo(connection.Call({"INFO", "server"}).text);
  if (!other.Has("run_id") || other.Text("run_id") == info.Text("run_id")) return {};
  return fmt::format("{} announces {}, but {}", given.Text(), announced.Text(), kOtherServer);
}

// The given address may be a load balancer's, so the nodes' own addresses come first.
void FindInCluster(const Connector& connector, Connection& first, const status::Fields& info, Primaries& primaries) {
  const Reply reply = first.Call({"CLUSTER", "NODES"});
  if (reply.IsError()) return NoteFailure(first, reply, primaries);
  const std::vector<status::ListedNode> nodes = status::ParseClusterNodes(reply.text);
  const auto address_of = [&](const status::ListedNode& node) {
    return nodes.size() == 1 || node.address.host.empty() ? first.address() : node.address;
  };
  for (const status::ListedNode& node : nodes)
    if (node.myself) primaries.error = CheckOwnAddress(connector, first.address(), info, address_of(node));
  if (primaries.error) return;
  for (const status::ListedNode& node : nodes)
    if (!node.slots.empty()) AddIfPrimary(connector, address_of(node), IsListedAs(node), primaries);
  // If the first node is cut off, a replica that it cannot reach may have been promoted.
  for (const status::ListedNode& node : nodes)
    if (node.slots.empty() && (node.is_primary ? !node.failed : node.suspected))
      AddIfSlotlessPrimary(connector, address_of(node), IsListedAs(node), primaries);
}

void FindInGroup(const Connector& connector, const Address& given, const status::Fields& info, Primaries& primaries) {
  const std::optional<Address> announced = Address::Parse(info.Text("failover_group_primary"));
  primaries.missing = fmt::format("the failover group {} has no primary", info.Text("failover_group"));
  const auto is_member = [&](const Primary& node) { return HaveCommonId(node.member_ids, MemberIdsIn(info, {})); };
  // A group that was started from a copy of another's files has the same members, but its own history.
  const auto is_own_primary = [&](const Primary& node) {
    const bool knows_history = info.Text("failover_group_role") == "primary" || info.Text("master_link_status") == "up";
    const std::string history = info.Text("master_replid");
    return is_member(node) && (!knows_history || history == node.info.Text("master_replid") ||
                               history == node.info.Text("master_replid2"));
  };
  // The announced port is the plain one if there are two, and may not be reachable from here.
  if (announced && !AddIfPrimary(connector, *announced, is_own_primary, primaries))
    AddIfPrimary(connector, info.Has("master_host") ? info.AddressIn("master_host", "master_port") : given,
                 is_own_primary, primaries);
  if (primaries.reached.empty() || primaries.reached[0].info.Number("failover_group_serves_writes") == 1) return;
  // A primary that is cut off does not know whether it has been replaced.
  for (const status::Fields& member : info.Numbered("failover_group_member"))
    AddIfPrimary(connector, member.AddressIn("host", "port"), is_member, primaries);
  const auto newest =
      std::ranges::max_element(primaries.reached, {}, [](const Primary& node) { return node.view.epoch; });
  Primary primary = std::move(*newest);
  primaries.reached.clear();
  primaries.reached.push_back(std::move(primary));
}

}  // namespace

Reply Primary::Refresh() {
  view = {};
  Reply reply = ReadInfo(*connection);
  if (reply.IsError()) return reply;
  info = status::Fields::OfInfo(reply.text);
  if (info.Number("loading") == 1) return {.type = Reply::Type::kError, .text = "LOADING it is loading its data"};
  std::vector<status::ListedNode> nodes;
  if (in_cluster()) {
    const auto prefixes = cluster::HashPrefixes::Parse(info.Text("cluster_hash_prefixes"));
    if (!prefixes) return {.type = Reply::Type::kError, .text = "ERR its cluster-hash-prefixes are of a newer version"};
    hash_prefixes = *prefixes;
    reply = connection->Call({"CLUSTER", "NODES"});
    if (reply.IsError()) return reply;
    nodes = status::ParseClusterNodes(reply.text);
    view = OwnView(nodes);
  } else if (!in_group() || info.Text("failover_group_role") == "primary") {
    view = {.id = info.Has("run_id") ? "run " + info.Text("run_id") : connection->address().Text(),
            .epoch = static_cast<uint64_t>(info.Number("failover_group_epoch")),
            .owned = ~SlotSet()};
  }
  member_ids = MemberIdsIn(info, nodes);
  return {};
}

void Primary::Confirm(Connection& other) const {
  // Behind a load balancer, all proxy-ports of a cluster have the same data, and so do the replicas of a server.
  if (!in_cluster() && info.Has("proxy_unreachable_shards")) return;
  const Reply reply = other.Call({"INFO"});
  if (reply.IsError()) return other.Fail(Connection::Reason(reply));
  const status::Fields answer = status::Fields::OfInfo(reply.text);
  const bool has_same_data =
      member_ids.empty() && info.Has("master_replid") && answer.Text("master_replid") == info.Text("master_replid");
  if (answer.Text("run_id") != info.Text("run_id") && !has_same_data)
    other.Fail("it has restarted, or another server answers at this address");
}

void ConfirmMember(Connection& connection, bool in_cluster, const std::set<std::string>& member_ids) {
  const Reply reply = in_cluster ? connection.Call({"CLUSTER", "NODES"}) : connection.Call({"INFO"});
  if (reply.IsError()) return connection.Fail(Connection::Reason(reply));
  const std::set<std::string> known = in_cluster ? MemberIdsIn(status::Fields(), status::ParseClusterNodes(reply.text))
                                                 : MemberIdsIn(status::Fields::OfInfo(reply.text), {});
  if (!HaveCommonId(member_ids, known)) connection.Fail(kOtherServer);
}

bool HaveCommonId(const std::set<std::string>& one, const std::set<std::string>& other) {
  return std::ranges::any_of(one, [&](const std::string& id) { return other.contains(id); });
}

std::string Primaries::Description() const {
  const Primary& first = reached.front();
  const auto shards = std::ranges::count_if(reached, [](const Primary& primary) { return primary.view.owned.any(); });
  const std::string address = first.connection->dialed_address().Text();
  if (first.in_cluster())
    return fmt::format("a cluster of {} (node {})", status::Counted(static_cast<uint64_t>(shards), "shard"), address);
  if (!first.in_group()) return "the server " + address;
  return fmt::format("the failover group {} (primary {})", first.info.Text("failover_group"), address);
}

Primaries FindPrimaries(const Connector& connector, const Address& any_node) {
  Primaries primaries;
  Connection first(connector, any_node);
  const Reply reply = ReadInfo(first);
  const status::Fields info = status::Fields::OfInfo(reply.text);
  if (IsTemporary(reply)) {
    primaries.missing = first.Describe(reply);
  } else if (reply.IsError()) {
    primaries.error = first.Describe(reply);
  } else if (info.Text("redis_mode") == "sentinel" || info.Text("server_mode") == "sentinel") {
    primaries.error = fmt::format(
        "{0} is a Sentinel port. Use the address of a data port, or redis+sentinel://{0}/NAME", any_node.Text());
  } else if (info.Number("cluster_enabled") == 1) {
    FindInCluster(connector, first, info, primaries);
  } else if (info.Has("failover_group")) {
    FindInGroup(connector, any_node, info, primaries);
  } else {
    AddIfPrimary(connector, any_node, [](const Primary& node) { return !node.in_cluster(); }, primaries);
  }
  return primaries;
}

}  // namespace tessera::tools
