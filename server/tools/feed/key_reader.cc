#include "server/tools/feed/key_reader.h"

#include "protocol/request_writer.h"
#include "server/replication/copy/positions.h"
#include "server/tools/deployment/inventory.h"
#include "server/tools/feed/metrics.h"

namespace tessera::tools {
namespace {

std::string ShapeOf(const Primaries& primaries) {
  std::string shape;
  for (const Primary& node : primaries.reached)
    if (node.view.owned.any() || !node.view.importing.empty())
      shape.append(node.view.id).append(node.info.Text("run_id")).append(copy::EncodeSlots(node.view.owned));
  return shape;
}

}  // namespace

Error ForEachGroup(DumpedKeys& keys, const std::function<Error(DumpedKeys& group)>& visit) {
  constexpr size_t kGroupKeysMax = 250, kGroupBytes = 4 << 20;
  while (!keys.empty()) {
    DumpedKeys group;
    for (size_t bytes = 0; !keys.empty() && group.size() < kGroupKeysMax && bytes < kGroupBytes;)
      bytes += group.insert(keys.extract(keys.begin())).position->second.expected_bytes;
    if (Error error = visit(group)) return error;
  }
  return {};
}

Error KeyReader::Open() {
  if (Error error = endpoint_.FindAll(primaries_)) return error;
  shape_ = ShapeOf(primaries_);
  for (const Primary& node : primaries()) has_expiry_times_ &= std::atoi(node.info.Text("redis_version").c_str()) >= 7;
  router_ = std::make_unique<Router>(endpoint_.connector(), primaries(), std::bind_front(&KeyReader::OnReply, this));
  return {};
}

bool KeyReader::HasShapeChanged() { return ShapeOf(endpoint_.Find()) != shape_; }

Error KeyReader::Scan(const KeyFilter& filter, const std::function<Error(DumpedKeys& keys)>& on_keys) {
  const auto pass_on = [&](int db, const std::vector<std::string>& names) {
    DumpedKeys keys;
    for (const std::string& name : names) keys[{db, name}];
    return on_keys(keys);
  };
  for (const Primary& node : primaries())
    if (Error error = ScanKeyNames(endpoint_.connector(), node, filter, pass_on)) return error;
  return {};
}

Error KeyReader::Measure(DumpedKeys& keys) { return reports_sizes_ ? Request(keys, Query::kSize) : Error(); }

Error KeyReader::Dump(DumpedKeys& keys) { return Request(keys, Query::kDump); }

Error KeyReader::RemoveExisting(DumpedKeys& keys) {
  Error error = Request(keys, Query::kExists);
  std::erase_if(keys, [](const auto& entry) { return !entry.second.payload.empty(); });
  return error;
}

Error KeyReader::Request(DumpedKeys& keys, Query query) {
  if (next_ping_.passed()) {
    // A scan leaves the other nodes idle, and their `timeout` would close the connections.
    for (Connection* connection : router_->connections()) connection->SendCommand({"PING"});
    for (Connection* connection : router_->connections()) connection->Read();
    next_ping_ = Deadline(1);
  }
  keys_ = &keys;
  query_ = query;
  for (const auto& [name, value] : keys) {
    Router::Request request = {name.second, static_cast<uint32_t>(name.first), {}, query == Query::kDump ? 4u : 1u};
    if (query == Query::kDump) {
      protocol::AppendCommand({"MULTI"}, &request.commands);
      protocol::AppendCommand({"DUMP", name.second}, &request.commands);
      protocol::AppendCommand({has_expiry_times_ ? "PEXPIRETIME" : "PTTL", name.second}, &request.commands);
      protocol::AppendCommand({"EXEC"}, &request.commands);
    } else if (query == Query::kSize) {
      protocol::AppendCommand({"MEMORY", "USAGE", name.second}, &request.commands);
    } else {
      protocol::AppendCommand({"EXISTS", name.second}, &request.commands);
    }
    if (Error error = router_->Add(std::move(request))) return error;
  }
  return router_->Finish();
}

bool KeyReader::OnReply(const Router::Request& request, const Reply& reply) {
  DumpedValue& value = keys_->at({static_cast<int>(request.database), request.key});
  if (query_ == Query::kSize) {
    value.expected_bytes = static_cast<size_t>(std::max<int64_t>(reply.integer, 0));
    reports_sizes_ &= !reply.IsError() || IsConnectionFailure(reply);
    return !IsConnectionFailure(reply);
  }
  if (query_ == Query::kExists) {
    value = {reply.integer > 0 ? "exists" : ""};
    return !reply.IsError();
  }
  if (reply.elements.size() != 2) return false;
  const int64_t expiry_ms = reply.elements[1].integer;
  value = {reply.elements[0].text, expiry_ms < 0 ? 0 : expiry_ms + (has_expiry_times_ ? 0 : UnixMs())};
  return true;
}

}  // namespace tessera::tools
