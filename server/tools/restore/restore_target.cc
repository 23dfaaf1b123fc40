#include "server/tools/restore/restore_target.h"

#include <fmt/format.h>

#include <algorithm>

#include "protocol/error_kind.h"
#include "protocol/number.h"
#include "protocol/request_writer.h"
#include "server/replication/copy/changes.h"
#include "server/replication/copy/target_state.h"
#include "server/tools/deployment/inventory.h"
#include "server/tools/deployment/router.h"
#include "server/tools/deployment/writing.h"
#include "server/values/back_lengths.h"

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

std::optional<persistence::BackLengths> BackLengthsOfNode(const Primary& node) {
  const status::Fields& info = node.info;
  return BackLengthsOf({info.Text("redis_version"), info.Text("valkey_version"), info.Text("tessera_version")});
}

}  // namespace

Error RestoreTarget::Connect() {
  for (const Deadline deadline(connector_.options.timeout_s);; PauseBeforeRetry()) {
    primaries_ = endpoint_.Locate();
    if (primaries_.error) return primaries_.error;
    const std::string reason = WhyNotWritable(primaries_);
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
  encoding_ = {.back_lengths = BackLengthsOfNode(primaries_.reached.front())};
  for (const Primary& node : primaries_.reached) {
    encoding_.argument_bytes_max = std::min(encoding_.argument_bytes_max, ArgumentBytesMaxOf(*node.connection));
    encoding_.is_valkey |= node.info.Has("valkey_version");
    if (BackLengthsOfNode(node) != encoding_.back_lengths) encoding_.back_lengths.reset();
  }
  return {};
}

std::string RestoreTarget::DescribeData() { return tools::DescribeData(connector_, primaries_); }

Error RestoreTarget::DeleteKeys(const KeyFilter& filter) {
  const auto router =
      std::make_unique<Router>(connector_, primaries_.reached,
                               [](const Router::Request& /*request*/, const Reply& reply) { return !reply.IsError(); });
  const auto remove = [&](int db, const std::vector<std::string>& keys) -> Error {
    for (const std::string& key : keys)
      if (Error error = router->Add({key, static_cast<uint32_t>(db), protocol::EncodeCommand({"DEL", key})}))
        return error;
    return {};
  };
  for (const Primary& node : primaries_.reached)
    if (Error error = ScanKeyNames(connector_, node, filter, remove)) return error;
  if (Error error = router->Finish()) return error;
  return Connect();  // the router has left the connections in other databases
}

Error RestoreTarget::DeleteEverything() {
  has_deleted_ = true;
  for (const Primary& node : primaries_.reached)
    if (Error error = Run(*node.connection, {"FLUSHALL", "ASYNC"})) return error;
  // Keys may have moved meanwhile to a node that was flushed already, or that had no slots.
  if (Error error = Connect()) return error;
  for (const Primary& node : primaries_.reached)
    if (node.info.Keys() != 0)
      if (Error error = Run(*node.connection, {"FLUSHALL", "ASYNC"})) return error;
  DeleteDefinitions();
  // Until the old keys are freed, they count against maxmemory. So the evictions count from here.
  const Deadline deadline(connector_.options.timeout_s);
  for (Primary& node : primaries_.reached) {
    for (;; PauseBeforeRetry()) {
      const Reply reply = Call(*node.connection, {"INFO"});
      if (reply.IsError()) return node.connection->Describe(reply);
      node.info = status::Fields::OfInfo(reply.text);
      if (node.info.Number("lazyfree_pending_objects") == 0 || deadline.passed()) break;
    }
  }
  return {};
}

// The keys are gone now, so a failure here must not keep the new ones away.
void RestoreTarget::DeleteDefinitions() {
  for (const Primary& node : primaries_.reached)
    if (CountLibraries(node) > 0) NoteFailure(Run(*node.connection, {"FUNCTION", "FLUSH"}));
  // A cluster drops the indexes some time after the flush, and the new ones may have the same names.
  for (const Reply& index : Call(first(), {"FT._LIST"}).elements) Call(first(), {"FT.DROPINDEX", index.text});
  if (CountIndexes(primaries_.reached.front()) > 0)
    NoteFailure("The old search indexes could not be dropped with FT._LIST and FT.DROPINDEX");
}

void RestoreTarget::NoteFailure(const Error& error) {
  if (!error) return;
  progress_.Note(error.text());
  has_right_definitions_ = false;
}

void RestoreTarget::Define(const Definitions& definitions) {
  for (const Command& command : definitions.FunctionCommands())
    for (const Primary& node : primaries_.reached) NoteFailure(LoadLibrary(*node.connection, command));
  for (const Command& command : definitions.SearchCommands()) NoteFailure(Run(first(), command));
  CopyFunctionsToSpares(definitions);
}

Error RestoreTarget::LoadLibrary(Connection& connection, const Command& load) {
  const Reply reply = Call(connection, load);
  if (!reply.IsError()) return {};
  if (!IsErrorOf(reply.text, ErrorKind::kUnusableLibrary) || !StoreAsData(connection, load))
    return "FUNCTION LOAD failed on " + connection.Describe(reply);
  progress_.Note(fmt::format("Warning: {} is restored, but cannot be used on {}", Definitions::SubjectOf(load),
                             connection.Describe(reply)));
  return {};
}

// The backup may have the only copy of the library's code. FUNCTION LOAD refuses code that does not compile, but
// Tessera keeps it when it comes as part of a copy. So this sends a copy that has only this library.
bool RestoreTarget::StoreAsData(Connection& connection, const Command& load) {
  const Reply state = Call(connection, {"COPY-STATE"});
  // Its first element is the mode. The state of a real copy must not be overwritten.
  if (state.elements.empty() || !state.elements[0].text.empty()) return false;
  const std::string positions = copy::Positions(~cluster::SlotSet(), "").Encode();
  std::string changes;
  copy::AppendChange(changes, copy::kDefinition, 0, std::vector<std::string_view>(load.begin(), load.end()));
  const Reply applied =
      Call(connection, {"COPY-APPLY", std::string(copy::kWritable), /*flags=*/"", positions, positions, changes});
  const bool has_ended = !Call(connection, {"COPY-END"}).IsError();
  // The first element has the slots for which the change has succeeded.
  return has_ended && !applied.elements.empty() && !applied.elements[0].text.empty();
}

// A spare may get slots later. It refuses writes if it lacks the replicas for synchronous replication.
void RestoreTarget::CopyFunctionsToSpares(const Definitions& definitions) {
  for (const Primary& spare : primaries_.spares) {
    std::vector<Command> commands = definitions.FunctionCommands();
    if (has_deleted_ && CountLibraries(spare) > 0) commands.insert(commands.begin(), Command{"FUNCTION", "FLUSH"});
    // The plan of a declared shape copies the functions itself.
    const std::string plan = spare.info.Text("cluster_plan_state");
    for (const Command& command : commands) {
      const Reply reply = spare.connection->Call(std::vector<std::string_view>(command.begin(), command.end()));
      // Define has already reported an unusable library.
      if (!reply.IsError() || IsErrorOf(reply.text, ErrorKind::kUnusableLibrary)) continue;
      if (plan.empty() || plan == "off")
        progress_.Note("Warning: copy the functions to this node before you give it slots: " +
                       spare.connection->Describe(reply));
      break;
    }
  }
}

Error RestoreTarget::Confirm(const std::vector<Connection*>& written) {
  for (Connection* connection : written) {
    const Reply reply = Call(*connection, {"INFO"});
    if (reply.IsError()) return connection->Describe(reply);
    const status::Fields info = status::Fields::OfInfo(reply.text);
    const std::string name = connection->address().Text();
    if (!info.Has("role") || !info.Has("evicted_keys"))
      progress_.Note(fmt::format("Warning: {} does not report whether it has failed over or evicted keys", name));
    if (info.Has("role") && info.Text("role") != "master") return name + " has failed over, which may have lost keys";
    for (const Primary& before : primaries_.reached)
      if (before.connection.get() == connection && info.Number("evicted_keys") > before.info.Number("evicted_keys"))
        return name + " has evicted keys. Raise its maxmemory";
    WaitForReplicas(*connection, info, connector_.options.timeout_s, progress_);
  }
  return {};
}

Reply RestoreTarget::Call(Connection& connection, const Command& command) {
  for (const Deadline deadline(connector_.options.timeout_s);; PauseBeforeRetry()) {
    Reply reply = connection.Call(std::vector<std::string_view>(command.begin(), command.end()));
    // After UNCOMMITTED the command has run, but a failover may undo it. Only FT.CREATE cannot run twice.
    const bool uncommitted =
        reply.IsError() && IsErrorOf(reply.text, ErrorKind::kUncommitted) && command[0] != "FT.CREATE";
    if (!(IsTemporary(reply) || uncommitted) || deadline.passed()) return reply;
  }
}

Error RestoreTarget::Run(Connection& connection, const Command& command) {
  const Reply reply = Call(connection, command);
  return reply.IsError() ? fmt::format("{} {} failed on {}", command[0], command[1], connection.Describe(reply)) : "";
}

}  // namespace tessera::tools
