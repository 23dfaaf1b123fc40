#include "server/tools/deployment/endpoint.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/tools/deployment/inventory.h"
#include "server/tools/deployment/writing.h"
#include "server/tools/progress.h"

namespace tessera::tools {
namespace {

// The address that a Sentinel names may lead to another server from here. A group reports a node ID as the run ID.
Primaries IfWatchedBy(Connection& sentinel, const std::string& name, Primaries found) {
  if (found.reached.empty()) return found;
  const Primary& node = found.reached.front();
  const std::vector<Reply> fields = sentinel.Call({"SENTINEL", "MASTER", name}).elements;
  std::string id;
  for (size_t i = 0; i + 1 < fields.size(); i += 2)
    if (fields[i].text == "runid") id = fields[i + 1].text;
  if (id.empty() || !node.info.Has("run_id") || id == node.info.Text("run_id") || node.member_ids.contains(id))
    return found;
  return {.reached = {},
          .missing = fmt::format("another server answers at {} than the one that {} watches",
                                 node.connection->address().Text(), sentinel.address().Text())};
}

}  // namespace

SlotSet SlotsOf(const Primaries& primaries) {
  SlotSet slots;
  for (const Primary& primary : primaries.reached) slots |= primary.view.owned;
  return slots;
}

std::vector<Address> Endpoint::GivenNodes() const {
  return connector_.data_port ? std::vector{*connector_.data_port} : location_.addresses;
}

Primaries Endpoint::Locate() {
  std::vector<Address> seeds = GivenNodes();
  seeds.insert(seeds.end(), learned_.begin(), learned_.end());
  Primaries found;
  Error stranger;
  for (const Address& seed : seeds) {
    found = FindFrom(seed);
    if (!found.reached.empty() && !Accepts(found, seed)) {
      stranger = fmt::format("{} leads to another deployment than before", seed.Text());
      found = {};
    }
    if (SlotsOf(found).any()) break;
  }
  if (found.reached.empty())
    if (Primaries promoted = FindPromotedReplica(); !promoted.reached.empty()) found = std::move(promoted);
  if (!found.reached.empty())
    UpdateIdentity(found);
  else if (stranger)
    found.error = stranger;
  if (!found.error && !found.reached.empty() && location_.sentinel_name.empty()) Learn(found.reached.front());
  return found;
}

bool Endpoint::Accepts(const Primaries& found, const Address& seed) const {
  if (identity_.empty() || identity_.Matches(Identity::Of(found, location_))) return true;
  if (replacement_ == Replacement::kRefused || std::ranges::count(GivenNodes(), seed) == 0) return false;
  return replacement_ == Replacement::kAccepted ||
         (WhyNotWritable(found).empty() && DescribeData(connector_, found).empty());
}

Error Endpoint::FindAnyNode(Address& address) {
  address = GivenNodes().front();
  if (location_.sentinel_name.empty() && location_.addresses.size() == 1) return {};
  const Primaries found = Locate();
  if (found.reached.empty()) return found.error ? found.error : Error("no primary replies: " + found.missing);
  address = found.reached.front().connection->address();
  return {};
}

Primaries Endpoint::Find() {
  Primaries found = Locate();
  if (has_succeeded_ && found.error) found.missing = std::exchange(found.error, {}).text();
  if (found.error || found.reached.empty()) return found;
  has_succeeded_ = true;

  std::multimap<uint64_t, Primary> by_epoch;
  for (std::vector<Primary>* list : {&found.reached, &found.spares})
    for (Primary& primary : std::exchange(*list, {})) by_epoch.emplace(primary.view.epoch, std::move(primary));
  for (auto& [epoch, primary] : by_epoch) found.reached.push_back(std::move(primary));
  return found;
}

Error Endpoint::FindAll(Primaries& primaries) {
  for (const Deadline deadline(connector_.options.timeout_s);; PauseBeforeRetry()) {
    primaries = Find();
    if (primaries.error || SlotsOf(primaries).all()) return primaries.error;
    if (deadline.passed())
      return !primaries.missing.empty() ? primaries.missing : "no primary serves " + SlotsText(~SlotsOf(primaries));
  }
}

Primaries Endpoint::FindFrom(const Address& seed) {
  if (location_.sentinel_name.empty()) return FindPrimaries(connector_, seed);
  Primaries found = AskSentinel(seed);
  for (Primary& primary : found.reached) primary.is_named_by_sentinel = true;
  return found;
}

Primaries Endpoint::AskSentinel(const Address& sentinel) {
  Connection connection(connector_, sentinel, connector_.options.timeout_s, Connection::Login::kSentinel);
  const Reply reply = connection.Call({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", location_.sentinel_name});
  if (reply.IsError()) return {.reached = {}, .error = connection.Describe(reply)};
  if (reply.elements.size() == 2)
    if (const auto primary = Address::Parse(reply.elements[0].text + ":" + reply.elements[1].text))
      return IfWatchedBy(connection, location_.sentinel_name, FindPrimaries(connector_, *primary));
  return {.reached = {},
          .error = fmt::format("{} knows no primary named {}", sentinel.Text(), location_.sentinel_name)};
}

Primaries Endpoint::FindPromotedReplica() const {
  for (const Address& replica : replicas_) {
    Primaries found = FindPrimaries(connector_, replica);
    if (found.reached.empty() || found.reached.front().info.Text("role") != "master") continue;
    const status::Fields& info = found.reached.front().info;
    if (info.Text("master_replid") == history_ || info.Text("master_replid2") == history_) return found;
  }
  return {};
}

// A replica chooses the address that its primary lists, so that address must not get a password.
void Endpoint::LearnReplicas(const Primary& primary) {
  if (!connector_.options.password.empty() || primary.in_cluster() || primary.in_group()) return;
  const std::vector<status::Fields> listed = primary.info.Numbered("slave");
  if (replicas_.empty() && (listed.empty() || !IsWatchedBySentinels(*primary.connection))) return;
  history_ = primary.info.Text("master_replid");
  for (const status::Fields& replica : listed)
    if (const Address address = replica.AddressIn("ip", "port");
        address.port != 0 && std::ranges::count(replicas_, address) == 0)
      replicas_.push_back(address);
}

void Endpoint::Learn(const Primary& primary) {
  LearnReplicas(primary);
  std::vector<Address> addresses;
  if (primary.in_cluster())
    for (const status::ListedNode& node :
         status::ParseClusterNodes(primary.connection->Call({"CLUSTER", "NODES"}).text))
      if (!node.failed && !node.address.host.empty()) addresses.push_back(node.address);
  for (const status::Fields& member : primary.info.Numbered("failover_group_member"))
    addresses.push_back(member.AddressIn("host", "port"));
  if (!addresses.empty()) learned_ = std::move(addresses);
}

}  // namespace tessera::tools
