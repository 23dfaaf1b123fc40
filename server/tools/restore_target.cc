#include "server/tools/restore_target.h"

#include <fmt/core.h>

#include <algorithm>

#include "protocol/number.h"
#include "server/status/units.h"

namespace tessera::tools {
namespace {

uint64_t ArgumentBytesMaxOf(Connection& connection) {
  constexpr uint64_t kDefault = 512 << 20;
  const auto option = [&connection](std::string_view name, uint64_t unless_readable) {
    const Reply reply = connection.Call({"CONFIG", "GET", name});
    return reply.elements.size() == 2 ? protocol::ParseUint64(reply.elements[1].text).value_or(unless_readable)
                                      : unless_readable;
  };
  // The query buffer holds the rest of the command too.
  return std::min(option("proto-max-bulk-len", kDefault), option("client-query-buffer-limit", 2 * kDefault) / 10 * 9);
}

bool IsForbidden(const Reply& reply) {
  return reply.IsError() && (reply.text.starts_with("NOPERM") || reply.text.starts_with("ERR unknown command"));
}

}  // namespace

Error RestoreTarget::Connect(const Address& any_node) {
  for (const Deadline deadline(connector_.options.timeout_s);; PauseBeforeRetry()) {
    primaries_ = FindPrimaries(connector_, any_node);
    if (primaries_.error) return primaries_.error;
    const std::string reason = WhyNotReady();
    if (reason.empty()) break;
    if (deadline.passed()) return "the target is not ready: " + reason;
    progress_.Update("Waiting for the target: " + reason);
  }
  if (const status::Fields& info = primaries_.reached.front().info; info.Has("master_host"))
    return fmt::format("{} is a replica. Restore into its primary, {}", first().address().Text(),
                       info.AddressIn("master_host", "master_port").Text());
  // The first one passes the search indexes on, which only a primary with slots is sure to do.
  std::stable_partition(primaries_.reached.begin(), primaries_.reached.end(),
                        [](const Primary& node) { return node.view.owned.any(); });
  for (const Primary& node : primaries_.reached)
    argument_bytes_max_ = std::min(argument_bytes_max_, ArgumentBytesMaxOf(*node.connection));
  return {};
}

std::string RestoreTarget::WhyNotReady() {
  SlotSet served;
  for (const Primary& node : primaries_.reached) served |= node.view.owned;
  if (!served.all())
    return !primaries_.missing.empty() ? primaries_.missing : "no primary serves " + SlotsText(~served);
  // A primary that has restarted looks empty until it has compared its data with its replicas'.
  for (const Primary& node : primaries_.reached) {
    const bool serves = node.in_cluster()
                            ? !node.connection->Call({"CLUSTER", "INFO"}).text.starts_with("cluster_state:fail")
                            : !node.in_group() || node.info.Number("failover_group_serves_writes") == 1;
    if (!serves) return node.connection->address().Text() + " does not accept writes";
  }
  return {};
}

Error RestoreTarget::CheckFits(const Contents& contents) {
  if (contents.longest_string > argument_bytes_max_)
    return fmt::format("the backup has a string of {}. Raise proto-max-bulk-len and client-query-buffer-limit",
                       status::BytesText(contents.longest_string));
  for (const Primary& node : primaries_.reached)
    if (Error error = CheckNodeFits(node, contents)) return error;
  return {};
}

Error RestoreTarget::CheckNodeFits(const Primary& node, const Contents& contents) {
  Connection& connection = *node.connection;
  uint64_t bytes = 0;
  for (size_t slot = 0; slot < contents.slot_bytes.size(); ++slot)
    if (node.view.owned[slot]) bytes += contents.slot_bytes[slot];
  if (const auto limit = static_cast<uint64_t>(node.info.Number("maxmemory")); limit != 0 && bytes > limit)
    return fmt::format("{} would get at least {} of data, but its maxmemory is {}", connection.address().Text(),
                       status::BytesText(bytes), status::BytesText(limit));

  if (contents.last_database != 0) {
    const Reply reply = Call(connection, {"SELECT", std::to_string(contents.last_database)});
    if (reply.IsError())
      return fmt::format("the backup has keys in database {}, so the option {} must be at least {} ({})",
                         contents.last_database, node.in_cluster() ? "cluster-databases" : "databases",
                         contents.last_database + 1, connection.Describe(reply));
    if (Error error = Run(connection, {"SELECT", "0"})) return error;
  }
  // These commands change nothing, as the writes are invalid. The replies show whether the user may run them.
  std::vector<Command> probes = {{"RESTORE", contents.sample_key, "0", ""}};
  if (contents.definitions.libraries() > 0)
    probes.insert(probes.end(), {{"FUNCTION", "LIST"}, {"FUNCTION", "LOAD", ""}});
  if (contents.definitions.indexes() > 0) probes.push_back({"FT.CREATE", "index", "SCHEMA", "field", "no type"});
  for (const Command& probe : probes) {
    const Reply reply = connection.Call(std::vector<std::string_view>(probe.begin(), probe.end()));
    if (IsForbidden(reply)) return fmt::format("the backup needs {}: {}", probe[0], connection.Describe(reply));
  }
  return {};
}

Error RestoreTarget::CheckEmpty() {
  uint64_t keys = 0;
  size_t libraries = 0;
  for (const Primary& node : primaries_.reached) {
    keys += static_cast<uint64_t>(node.info.Keys());
    libraries = std::max(libraries, Call(*node.connection, {"FUNCTION", "LIST"}).elements.size());
  }
  const size_t indexes = Call(first(), {"FT._LIST"}).elements.size();
  if (keys + libraries + indexes == 0) return {};
  return fmt::format("{} is not empty: it has {}. To delete its data first, add --overwrite", primaries_.Description(),
                     keys > 0        ? status::Counted(keys, "key")
                     : libraries > 0 ? status::Counted(libraries, "function library", "function libraries")
                                     : status::Counted(indexes, "search index", "search indexes"));
}

Error RestoreTarget::DeleteEverything() {
  for (const Primary& node : primaries_.reached)
    if (Error error = Run(*node.connection, {"FLUSHALL", "ASYNC"})) return error;
  for (const Primary& node : primaries_.reached)
    if (!Call(*node.connection, {"FUNCTION", "LIST"}).elements.empty())
      if (Error error = Run(*node.connection, {"FUNCTION", "FLUSH"})) return error;
  // A cluster drops the indexes some time after the flush, and the new ones may have the same names.
  for (const Reply& index : Call(first(), {"FT._LIST"}).elements) Call(first(), {"FT.DROPINDEX", index.text});
  // Until the old keys are freed, they count against maxmemory.
  const Deadline deadline(connector_.options.timeout_s);
  for (const Primary& node : primaries_.reached)
    while (status::Fields::OfInfo(Call(*node.connection, {"INFO", "memory"}).text).Number("lazyfree_pending_objects") >
               0 &&
           !deadline.passed())
      PauseBeforeRetry();
  return {};
}

bool RestoreTarget::Define(const Definitions& definitions) {
  bool all_accepted = true;
  const auto define = [&](Connection& connection, const Command& command) {
    const Error error = Run(connection, command);
    if (error) progress_.Note(error.text());
    all_accepted &= !error;
  };
  for (const Command& command : definitions.FunctionCommands())
    for (const Primary& node : primaries_.reached) define(*node.connection, command);
  for (const Command& command : definitions.SearchCommands()) define(first(), command);
  return all_accepted;
}

Error RestoreTarget::Confirm(const std::vector<Connection*>& written) {
  // Shorter than the timeout of the connection.
  const std::string wait_ms = std::to_string(int64_t{connector_.options.timeout_s} * 500);
  for (Connection* connection : written) {
    const Reply reply = Call(*connection, {"INFO"});
    if (reply.IsError()) return connection->Describe(reply);
    const status::Fields info = status::Fields::OfInfo(reply.text);
    const std::string name = connection->address().Text();
    if (info.Text("role") != "master") return name + " has failed over, which may have lost keys";
    for (const Primary& before : primaries_.reached)
      if (before.connection.get() == connection && info.Number("evicted_keys") > before.info.Number("evicted_keys"))
        return name + " has evicted keys. Raise its maxmemory";
    const auto replicas = std::ranges::count_if(
        info.Numbered("slave"), [](const status::Fields& replica) { return replica.Text("state") == "online"; });
    if (replicas > 0 && Call(*connection, {"WAIT", std::to_string(replicas), wait_ms}).integer < replicas)
      progress_.Note(fmt::format("Warning: a replica of {} has not confirmed the data yet", name));
  }
  return {};
}

Reply RestoreTarget::Call(Connection& connection, const Command& command) {
  for (const Deadline deadline(connector_.options.timeout_s);; PauseBeforeRetry()) {
    Reply reply = connection.Call(std::vector<std::string_view>(command.begin(), command.end()));
    if (!IsTemporary(reply) || deadline.passed()) return reply;
  }
}

Error RestoreTarget::Run(Connection& connection, const Command& command) {
  const Reply reply = Call(connection, command);
  return reply.IsError() ? fmt::format("{} {} failed on {}", command[0], command[1], connection.Describe(reply)) : "";
}

}  // namespace tessera::tools
