#include "server/tools/feed/endpoint.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/tools/progress.h"

namespace tessera::tools {

SlotSet SlotsOf(const Primaries& primaries) {
  SlotSet slots;
  for (const Primary& primary : primaries.reached) slots |= primary.view.owned;
  return slots;
}

Primaries Endpoint::Find() {
  std::vector<Address> seeds = location_.addresses;
  seeds.insert(seeds.end(), learned_.begin(), learned_.end());
  Primaries found;
  for (const Address& seed : seeds)
    if (found = FindFrom(seed); SlotsOf(found).any()) break;
  if (has_succeeded_ && found.error) found.missing = std::exchange(found.error, {}).text();
  if (found.error || found.reached.empty()) return found;
  has_succeeded_ = true;
  if (location_.sentinel_name.empty()) Learn(found.reached.front());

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
      return FindPrimaries(connector_, *primary);
  return {.reached = {},
          .error = fmt::format("{} knows no primary named {}", sentinel.Text(), location_.sentinel_name)};
}

void Endpoint::Learn(const Primary& primary) {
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
