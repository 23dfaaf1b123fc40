#include "server/tools/deployment/shared_functions.h"

#include <algorithm>
#include <cassert>

#include "protocol/split_args.h"
#include "server/tools/deployment/inventory.h"

namespace tessera::tools {
namespace {

const Primary& AnyOwnerIn(const Primaries& target) {
  assert(!target.reached.empty());
  return *std::ranges::max_element(target.reached, {}, [](const Primary& node) { return node.view.owned.any(); });
}

}  // namespace

std::unique_ptr<Connection> SharedFunctions::ConnectTo(const Primary& node) const {
  constexpr int kTimeoutMinS = 30;  // the node waits for others that do not respond
  auto connection = std::make_unique<Connection>(connector_, node.connection->address(),
                                                 std::max(connector_.options.timeout_s, kTimeoutMinS));
  node.Confirm(*connection);
  return connection;
}

Error SharedFunctions::Unshare(const Primaries& target, const std::function<bool(const std::string& name)>& is_chosen) {
  const Primary& node = AnyOwnerIn(target);
  if (!node.info.Has("tessera_version") || (!node.in_cluster() && !node.in_group())) return {};
  const auto connection = ConnectTo(node);
  const Reply entries = connection->Call({"CLUSTER", "SHARED"});
  if (entries.IsError() && CountLibraries(node) > 0)
    progress_.Note("Warning: if the target's functions are shared, they return after a failover or a restart: " +
                   connection->Describe(entries));
  // Each entry is a map that begins with the kind and the name.
  for (const Reply& entry : entries.elements) {
    if (entry.elements.size() < 4 || entry.elements[1].text != "function") continue;
    const std::string& name = entry.elements[3].text;
    if (is_chosen && !is_chosen(name)) continue;
    progress_.Note("Unsharing the function library " + protocol::Quoted(name));
    if (const Reply reply = connection->Call({"CLUSTER", "UNSHARE", "FUNCTION", name}); reply.IsError())
      return "cannot replace the target's shared functions: " + connection->Describe(reply);
    has_unshared_ = true;
  }
  return {};
}

void SharedFunctions::ShareAgain(const Primaries& target) {
  if (!has_unshared_) return;
  const auto connection = ConnectTo(AnyOwnerIn(target));
  Reply reply = connection->Call({"FUNCTION", "DUMP"});
  if (!reply.IsError()) reply = connection->Call({"CLUSTER", "APPLY", "FUNCTION", "RESTORE", reply.text, "FLUSH"});
  progress_.Note(reply.IsError() ? "Warning: the restored functions are not shared: " + connection->Describe(reply)
                                 : "Shared the restored function libraries");
}

}  // namespace tessera::tools
