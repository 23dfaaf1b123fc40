#include "server/tools/restore/target_checks.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "protocol/request_writer.h"
#include "protocol/split_args.h"
#include "server/status/units.h"
#include "server/tools/deployment/inventory.h"

namespace tessera::tools {
namespace {

// Among the key patterns that people write, only `*` matches such a name.
constexpr std::string_view kProbeKey = "\x01probe of a restore ";
// A server checks the time to live before it reads the payload.
constexpr const char* kInvalidTtl = "-1";
constexpr uint64_t kRedisBytesPerKey = 48;  // more than Tessera needs

// A key in a settled slot of the node, if it has one.
std::string ProbeKeyOf(const Primary& node) {
  constexpr int kAttemptsMax = 1 << 20;
  std::string key;
  for (int i = 0; i < (node.view.owned.any() ? kAttemptsMax : 1); ++i) {
    key = fmt::format("{}{}\x01", kProbeKey, i);
    const cluster::Slot slot = node.hash_prefixes.SlotOf(key);
    if (node.view.owned[slot] && !node.view.migrating.contains(slot)) break;
  }
  return key;
}

bool HasCode(const Reply& reply, std::string_view code) { return reply.IsError() && reply.text.starts_with(code); }

bool IsForbidden(const Reply& reply) { return HasCode(reply, "NOPERM") || HasCode(reply, "ERR unknown command"); }

// Other checks cover rights and memory. A slot may have moved since the probe key was chosen.
bool RefusesWrites(const Reply& reply) {
  constexpr std::string_view kOthers[] = {"ERR ", "NOPERM ", "OOM ", "MOVED ", "ASK ", "BUSYKEY "};
  return reply.IsError() && std::ranges::none_of(kOthers, [&](auto code) { return HasCode(reply, code); });
}

}  // namespace

bool TargetChecks::MayRestoreAnyKey() {
  bool allowed = true;
  for (const Primary& node : target_.primaries().reached) {
    Connection& connection = *node.connection;
    for (const uint32_t database : contents_.databases) {
      if (database != 0) connection.Call({"SELECT", std::to_string(database)});
      allowed &= !IsForbidden(connection.Call({"RESTORE", ProbeKeyOf(node), kInvalidTtl, ""}));
      if (database != 0) connection.Call({"SELECT", "0"});
    }
  }
  return allowed;
}

Router::Request TargetChecks::ProbeFor(const persistence::RdbRecord& record) {
  return {std::string(record.entry.key), record.database,
          protocol::EncodeCommand({"RESTORE", record.entry.key, kInvalidTtl, ""})};
}

bool TargetChecks::IsAllowed(const Reply& probe_reply) {
  return !IsForbidden(probe_reply) && !IsConnectionFailure(probe_reply);
}

Error TargetChecks::CheckFits(bool overwrite) {
  if (contents_.longest_argument > target_.encoding().argument_bytes_max)
    return fmt::format("the backup has a string of {}. Raise proto-max-bulk-len and client-query-buffer-limit",
                       status::BytesText(contents_.longest_argument));
  for (const Primary& node : target_.primaries().reached) {
    if (Error error = CheckSize(node)) return error;
    if (Error error = CheckDatabases(node)) return error;
    if (Error error = CheckRights(node, overwrite)) return error;
    if (Error error = CheckTypes(node)) return error;
    // This comes last, because it also reports a connection that has broken during the others.
    if (Error error = CheckTakesWrites(node, overwrite)) return error;
  }
  return {};
}

Error TargetChecks::CheckSize(const Primary& node) {
  if (node.compresses()) return {};  // its need is only an estimate, which FindRisks makes
  const uint64_t bytes = contents_.LoadOf(node.view.owned).least.InMemoryOf(node, 1);
  const MemoryLimit limit = MemoryLimitOf(node);
  if (limit.bytes == 0 || bytes <= limit.bytes) return {};
  return fmt::format("{} would get at least {} of data, but {}", node.connection->address().Text(),
                     status::BytesText(bytes), limit.text);
}

Error TargetChecks::CheckDatabases(const Primary& node) {
  Connection& connection = *node.connection;
  if (contents_.databases.empty() || *contents_.databases.rbegin() == 0) return {};
  // The highest comes first, so that the advice covers all.
  for (auto database = contents_.databases.rbegin(); database != contents_.databases.rend(); ++database) {
    const Reply reply = target_.Call(connection, {"SELECT", std::to_string(*database)});
    if (IsForbidden(reply)) return fmt::format("the backup needs SELECT {}: {}", *database, connection.Describe(reply));
    if (reply.IsError())
      return fmt::format("the backup has keys in database {}, so the option {} must be at least {} ({})", *database,
                         node.in_cluster() ? "cluster-databases" : "databases", *database + 1,
                         connection.Describe(reply));
  }
  return target_.Run(connection, {"SELECT", "0"});
}

Error TargetChecks::CheckRights(const Primary& node, bool overwrite) {
  Connection& connection = *node.connection;
  std::vector<Command> probes;
  if (overwrite) probes.push_back({"FLUSHALL", "probe"});
  if (overwrite && CountLibraries(node) > 0) probes.push_back({"FUNCTION", "FLUSH", "probe"});
  if (definitions_.libraries() > 0) probes.push_back({"FUNCTION", "LOAD", ""});
  if (definitions_.indexes() > 0) probes.push_back({"FT.CREATE", "index", "SCHEMA", "field", "no type"});
  if (!contents_.part_commands.empty()) probes.push_back({"EXEC"});
  for (const Command& probe : probes) {
    const Reply reply = connection.Call(std::vector<std::string_view>(probe.begin(), probe.end()));
    // A refused EXEC has the code EXECABORT, followed by the reason.
    if (IsForbidden(reply) || (probe[0] == "EXEC" && HasCode(reply, "EXECABORT")))
      return fmt::format("the restore needs {}: {}", probe[0], connection.Describe(reply));
  }
  for (const auto& [name, command] : contents_.part_commands) {
    if (name == "MULTI" || name == "EXEC") continue;
    if (const Reply reply = Queue(node, command); IsForbidden(reply))
      return "the restore needs more commands for its large values: " + connection.Describe(reply);
  }
  return {};
}

// Returns the reply to the command, or the error of MULTI. The user may lack DISCARD, so the transaction has a
// connection of its own, and ends with it.
Reply TargetChecks::Queue(const Primary& node, const Command& command) {
  Connection connection(target_.connector(), node.connection->address());
  if (Reply reply = connection.Call({"MULTI"}); reply.IsError()) return reply;
  return connection.Call(std::vector<std::string_view>(command.begin(), command.end()));
}

// A pattern stands for its keys, because the user's own patterns must match it too.
Error TargetChecks::CheckMayDelete(const KeyFilter& filter) {
  const std::vector<std::string> patterns = filter.patterns.empty() ? std::vector<std::string>{"*"} : filter.patterns;
  for (const Primary& node : target_.primaries().reached)
    for (const std::string& pattern : patterns)
      if (const Reply reply = Queue(node, {"DEL", pattern}); IsForbidden(reply))
        return "the restore needs MULTI, and DEL for all matching keys: " + node.connection->Describe(reply);
  return {};
}

// A full node refuses RESTORE before it looks at its disk and its replicas. It does not refuse FLUSHALL.
Error TargetChecks::CheckTakesWrites(const Primary& node, bool overwrite) {
  std::vector<Command> probes = {{"RESTORE", ProbeKeyOf(node), kInvalidTtl, ""}};
  if (overwrite) probes.push_back({"FLUSHALL", "probe"});
  for (const Command& probe : probes)
    if (const Reply reply = target_.Call(*node.connection, probe); RefusesWrites(reply))
      return "the target refuses writes: " + node.connection->Describe(reply);
  return {};
}

Error TargetChecks::CheckTypes(const Primary& node) {
  Connection& connection = *node.connection;
  const std::string key = ProbeKeyOf(node);
  for (const auto& [type, sample] : contents_.samples) {
    // The server reads the value, and then drops it because it has expired.
    Reply reply = sample.payload.empty() ? Reply() : connection.Call({"RESTORE", key, "1", sample.payload, "ABSTTL"});
    bool is_unknown = HasCode(reply, "ERR ");
    if (!is_unknown && !sample.command.empty()) {
      reply = connection.Call({sample.command});
      is_unknown = HasCode(reply, "ERR unknown command");
    }
    if (is_unknown)
      return fmt::format("the target cannot hold values like {}, of the type {}: {}", protocol::Quoted(sample.key),
                         type.first, connection.Describe(reply));
  }
  return {};
}

std::vector<std::string> TargetChecks::FindRisks(double index_bytes_per_document_byte, bool keeps_data) {
  std::vector<std::string> risks;
  for (const Primary& node : target_.primaries().reached) {
    const Load load = contents_.LoadOf(node.view.owned);
    const auto index_bytes =
        static_cast<uint64_t>(index_bytes_per_document_byte * static_cast<double>(load.document_bytes));
    // A value is in memory twice while it arrives.
    Footprint peak = load.likely;
    peak.Add(std::min(contents_.largest_value, load.least,
                      [](const Footprint& a, const Footprint& b) { return a.bytes < b.bytes; }));
    uint64_t bytes = peak.InMemoryOf(node, contents_.compression ? contents_.compression->share() : 0) + index_bytes;
    if (!node.info.Has("tessera_version")) bytes += load.keys * kRedisBytesPerKey;
    // The keys that will be replaced count too, because their size is unknown.
    if (keeps_data) bytes += static_cast<uint64_t>(node.info.Number("used_memory_dataset"));
    bytes = MemoryNeededFor(bytes, node);
    if (const MemoryLimit limit = MemoryLimitOf(node); limit.bytes != 0 && bytes > limit.bytes)
      risks.push_back(fmt::format("{} would need about {} of memory{}, but {}", node.connection->address().Text(),
                                  status::BytesText(bytes), index_bytes > 0 ? " with the search indexes" : "",
                                  limit.text));
  }

  const Primary& first = target_.primaries().reached.front();
  Connection& connection = *first.connection;
  std::set<std::string> probed;
  for (const Command& command : definitions_.SearchCommands()) {
    if (!probed.insert(command[0]).second) continue;
    const Reply reply = Queue(first, command);
    if (IsForbidden(reply) && reply.text.find("'multi'") == std::string::npos)
      risks.push_back(fmt::format("the restore needs {}: {}", command[0], connection.Describe(reply)));
  }
  for (const std::string& prefix : definitions_.prefixes())
    if (const Reply reply = connection.Call({"RESTORE", prefix + std::string(kProbeKey), kInvalidTtl, ""});
        IsForbidden(reply))
      risks.push_back(fmt::format("a search index needs all keys that begin with {}: {}", protocol::Quoted(prefix),
                                  connection.Describe(reply)));
  return risks;
}

Error TargetChecks::CheckCommits() {
  KeyEncoder encoder(target_.encoding());
  encoder.Dump(persistence::RdbRecord(), nullptr);  // an empty string
  for (const Primary& node : target_.primaries().reached) {
    if (!node.info.Has("sync_accepts_writes")) continue;
    const Reply reply = target_.Call(*node.connection, {"RESTORE", ProbeKeyOf(node), "1", encoder.payload()});
    if (RefusesWrites(reply)) return "the target refuses writes: " + node.connection->Describe(reply);
  }
  return {};
}

}  // namespace tessera::tools
