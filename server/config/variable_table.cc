// Every environment variable that the server knows. docs/reference/containers.md and its guide list them.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <filesystem>

#include "protocol/split_args.h"
#include "server/config/variable.h"

namespace tessera::config {
namespace {

using Context = const VariableContext&;

constexpr std::string_view kStandardPort = "6379";
constexpr std::string_view kEveryAddress = "* -::*";
constexpr std::string_view kListSeparators = ",; \t\r\n";

std::string_view ValueOr(std::string_view value, std::string_view otherwise) {
  return value.empty() ? otherwise : value;
}

bool IsReplicaMode(Context c) {
  return c.Get("*_REPLICATION_MODE") == "replica" || c.Get("*_REPLICATION_MODE") == "slave";
}

bool HasReplicationMode(Context c) {
  return IsReplicaMode(c) || c.Get("*_REPLICATION_MODE") == "master" || c.Get("*_REPLICATION_MODE") == "primary";
}

// Reasons to ignore a variable.

std::string_view UnknownMode(Context c) {
  return HasReplicationMode(c) ? "" : "it is not master, primary, slave or replica";
}
std::string_view NotReplica(Context c) { return IsReplicaMode(c) ? "" : "the replication mode is not replica"; }
std::string_view NoNodes(Context c) { return c.Get("*_NODES").empty() ? "REDIS_NODES is not set" : ""; }
std::string_view NoTls(Context c) { return c.Get("*_TLS_ENABLED") == "yes" ? "" : "REDIS_TLS_ENABLED is not yes"; }
std::string_view NoTlsMode(Context c) { return c.Get("TLS_MODE") == "yes" ? "" : "TLS_MODE is not true"; }
std::string_view NotCreator(Context c) {
  return c.Get("*_CLUSTER_CREATOR") == "yes" ? "" : "REDIS_CLUSTER_CREATOR is not yes";
}
std::string_view DynamicIps(Context c) {
  return c.Get("*_CLUSTER_DYNAMIC_IPS") == "no" ? "" : "REDIS_CLUSTER_DYNAMIC_IPS is not no";
}
std::string_view NoSentinel(Context) { return "the server does not ask a Sentinel for its primary"; }
std::string_view NoModules(Context) { return "modules are not supported"; }
std::string_view NoDnsWait(Context) { return "host names are resolved again until the nodes respond"; }
std::string_view NoEffect(Context) { return "it has no effect in this image"; }

// Passwords.

void UsePassword(Context c) {
  c.Set("requirepass", c.value);
  c.Set("masterauth", c.value);
}

void UseOtherImagesPassword(Context c) {
  c.Set("requirepass", c.value);
  // Bitnami's replica may have a password although its primary has none, and that primary would refuse AUTH.
  const bool primary_is_open = IsReplicaMode(c) && c.Get("ALLOW_EMPTY_PASSWORD") == "yes";
  if (!primary_is_open && c.Get("*_MASTER_PASSWORD").empty()) c.Set("masterauth", c.value);
}

void UseAllowEmptyPassword(Context c) {
  if (c.value == "no") c.effects.need_password.push_back(c.name + "=no");
  if (c.value == "yes") c.Set("protected-mode", "no");
}

// Bitnami's images.

void UseRemoteConnections(Context c) { c.Set("bind", c.value == "yes" ? kEveryAddress : "127.0.0.1 -::1"); }

void UseDisabledCommands(Context c) {
  c.effects.disabled_commands.source = c.name;
  for (const std::string& command : SplitList(c.value, kListSeparators))
    c.effects.disabled_commands.text += fmt::format("rename-command {} \"\"\n", protocol::Quoted(command));
}

// As in "900#1 300#10".
void UseRdbPolicy(Context c) { c.Set("save", fmt::to_string(fmt::join(SplitList(c.value, "# \t\r\n"), " "))); }

void UseRdbPolicyDisabled(Context c) {
  if (c.value == "yes") c.Set("save", "");
}

void UseReplicationMode(Context c) {
  if (IsReplicaMode(c)) c.effects.needs_primary = c.name;
}

void UsePrimaryHost(Context c) {
  c.Set("replicaof", fmt::format("{} {}", c.value, ValueOr(c.Get("*_MASTER_PORT_NUMBER"), kStandardPort)));
}

void UseTlsEnabled(Context c) {
  if (c.value != "yes") return;
  if (c.Get("*_TLS_PORT_NUMBER").empty()) c.Set("tls-port", kStandardPort);
  if (ValueOr(c.Get("*_PORT_NUMBER"), kStandardPort) == ValueOr(c.Get("*_TLS_PORT_NUMBER"), kStandardPort))
    c.Set("port", "0");
  const bool in_cluster = !c.Get("*_NODES").empty();
  if (in_cluster || HasReplicationMode(c)) c.Set("tls-replication", "yes");
  if (in_cluster) c.Set("tls-cluster", "yes");
}

void UseNodes(Context c) {
  // The configuration file of Bitnami's chart binds only the loopback addresses.
  if (c.Get("*_ALLOW_REMOTE_CONNECTIONS").empty()) c.Set("bind", kEveryAddress);
  c.Set("cluster-enabled", "yes");
  c.Set("cluster-seeds", fmt::to_string(fmt::join(SplitList(c.value, kListSeparators), " ")));
}

void UseClusterCreator(Context c) {
  if (c.value != "yes") return;
  c.effects.cluster_plan = {c.name, SplitList(c.Get("*_NODES"), kListSeparators),
                            std::string(ValueOr(c.Get("*_CLUSTER_REPLICAS"), "1"))};
}

void UseDataDirectory(Context c) { c.effects.data_directory = {c.name, c.value}; }
void UseExtraFile(Context c) { c.effects.extra_files.push_back(c.value); }
void UseArguments(Context c) { c.effects.arguments.push_back({c.name, c.value}); }
void UseLastArguments(Context c) { c.effects.last_arguments.push_back({c.name, c.value}); }

// Redis Stack appends the variable to the module's `loadmodule` line.
void UseModuleArguments(Context c, std::string_view file) {
  std::string line = fmt::format("loadmodule {}", file);
  for (const std::string& word : SplitList(c.value)) line.append(" ").append(protocol::Quoted(word));
  c.effects.options.push_back({c.name, std::move(line)});
}

// The operator of OT-Container-Kit.

void UseSetupMode(Context c) {
  if (c.value == "sentinel")
    c.effects.error = "SETUP_MODE=sentinel needs the image's entrypoint without arguments, or redis-sentinel FILE";
  if (c.Get("EXTERNAL_CONFIG_FILE").empty())
    c.effects.extra_files.emplace_back("/etc/redis/external.conf.d/redis-additional.conf");
  if (c.value != "cluster") return;
  c.Set("cluster-enabled", "yes");
  c.Set("cluster-node-timeout", "5000");
  c.Set("cluster-require-full-coverage", "no");
  if (std::error_code error; std::filesystem::is_directory("/node-conf", error))
    c.Set("cluster-config-file", "/node-conf/nodes.conf");
}

void UseOperatorPort(Context c) { c.Set(c.Get("TLS_MODE") == "yes" ? "tls-port" : "port", c.value); }

void UseTlsMode(Context c) {
  if (c.value != "yes") return;
  c.Set("port", "0");
  if (c.Get("REDIS_PORT").empty()) c.Set("tls-port", kStandardPort);
  c.Set("tls-auth-clients", "optional");
  c.Set("tls-replication", "yes");
  c.Set("tls-cluster", "yes");
}

void UseAclMode(Context c) {
  if (c.value == "yes") c.Set("aclfile", ValueOr(c.Get("ACL_FILE_PATH"), "/etc/redis/user.acl"));
}

// Tessera's own.

void UseOwnPort(Context c) { c.Set(c.Get("TESSERA_CERTIFICATES").empty() ? "port" : "tls-port", c.value); }

void UseCertificates(Context c) {
  c.Set("port", "0");
  if (c.Get("TESSERA_PORT").empty()) c.Set("tls-port", kStandardPort);
  c.Set("tls-cert-file", c.value + "/tls.crt");
  c.Set("tls-key-file", c.value + "/tls.key");
  c.Set("tls-ca-cert-file", c.value + "/ca.crt");
  c.Set("tls-replication", "yes");
  c.Set("tls-cluster", "yes");
}

// An entry without an option or a function is read by another entry's function.
constexpr Variable kVariables[] = {
    // Bitnami's redis and valkey.
    {.name = "*_PASSWORD", .apply = UseOtherImagesPassword, .flags = kServerPassword},
    {.name = "ALLOW_EMPTY_PASSWORD", .apply = UseAllowEmptyPassword, .flags = kSwitch | kHasFileForm},
    {.name = "*_ACLFILE", .option = "aclfile"},
    {.name = "*_DISABLE_COMMANDS", .apply = UseDisabledCommands},
    {.name = "*_PORT_NUMBER", .option = "port", .flags = kPortNumber},
    {.name = "*_ALLOW_REMOTE_CONNECTIONS", .apply = UseRemoteConnections, .flags = kSwitch},
    {.name = "*_IO_THREADS", .option = "io-threads"},
    {.name = "*_IO_THREADS_DO_READS", .option = "io-threads-do-reads", .flags = kSwitch},
    {.name = "*_DATA_DIR", .apply = UseDataDirectory},
    {.name = "*_AOF_ENABLED", .option = "appendonly", .flags = kSwitch},
    {.name = "*_RDB_POLICY_DISABLED", .apply = UseRdbPolicyDisabled, .flags = kSwitch},
    {.name = "*_RDB_POLICY", .apply = UseRdbPolicy},
    {.name = "*_OVERRIDES_FILE", .apply = UseExtraFile},
    {.name = "REDIS_EXTRA_FLAGS", .apply = UseArguments, .flags = kHasFileForm},
    // Valkey's official image has this one too, and appends it to the command line.
    {.name = "VALKEY_EXTRA_FLAGS", .apply = UseLastArguments, .flags = kHasFileForm},
    {.name = "*_DATABASE", .unless = NoEffect},
    {.name = "BITNAMI_DEBUG", .unless = NoEffect},

    {.name = "*_REPLICATION_MODE", .apply = UseReplicationMode, .unless = UnknownMode},
    {.name = "*_MASTER_HOST", .apply = UsePrimaryHost, .alias = "*_PRIMARY_HOST", .unless = NotReplica},
    {.name = "*_MASTER_PORT_NUMBER", .flags = kPortNumber, .alias = "*_PRIMARY_PORT_NUMBER", .unless = NotReplica},
    {.name = "*_MASTER_PASSWORD", .option = "masterauth", .alias = "*_PRIMARY_PASSWORD"},
    {.name = "*_REPLICA_IP", .option = "replica-announce-ip"},
    {.name = "*_REPLICA_PORT", .option = "replica-announce-port", .flags = kPortNumber},
    {.name = "*_SENTINEL_HOST", .unless = NoSentinel},
    {.name = "*_SENTINEL_PORT_NUMBER", .unless = NoSentinel},
    {.name = "*_SENTINEL_MASTER_NAME", .alias = "*_SENTINEL_PRIMARY_NAME", .unless = NoSentinel},
    {.name = "*_MASTER_SET", .alias = "*_PRIMARY_SET", .unless = NoSentinel},

    {.name = "*_TLS_ENABLED", .apply = UseTlsEnabled, .flags = kSwitch},
    {.name = "*_TLS_PORT_NUMBER", .option = "tls-port", .flags = kPortNumber, .alias = "*_TLS_PORT", .unless = NoTls},
    {.name = "*_TLS_CERT_FILE", .option = "tls-cert-file", .unless = NoTls},
    {.name = "*_TLS_KEY_FILE", .option = "tls-key-file", .unless = NoTls},
    {.name = "*_TLS_KEY_FILE_PASS", .option = "tls-key-file-pass", .unless = NoTls},
    {.name = "*_TLS_CA_FILE", .option = "tls-ca-cert-file", .unless = NoTls},
    {.name = "*_TLS_CA_DIR", .option = "tls-ca-cert-dir", .unless = NoTls},
    {.name = "*_TLS_DH_PARAMS_FILE", .option = "tls-dh-params-file", .unless = NoTls},
    {.name = "*_TLS_AUTH_CLIENTS", .option = "tls-auth-clients", .unless = NoTls},

    // Bitnami's redis-cluster and valkey-cluster.
    {.name = "*_NODES", .apply = UseNodes},
    {.name = "*_CLUSTER_CREATOR", .apply = UseClusterCreator, .flags = kSwitch, .unless = NoNodes},
    {.name = "*_CLUSTER_REPLICAS", .unless = NotCreator},
    {.name = "*_CLUSTER_DYNAMIC_IPS", .flags = kSwitch},
    {.name = "*_CLUSTER_ANNOUNCE_IP", .option = "cluster-announce-ip", .unless = DynamicIps},
    {.name = "*_CLUSTER_ANNOUNCE_PORT", .option = "cluster-announce-port", .flags = kPortNumber},
    {.name = "*_CLUSTER_ANNOUNCE_TLS_PORT", .option = "cluster-announce-tls-port", .flags = kPortNumber},
    {.name = "*_CLUSTER_ANNOUNCE_BUS_PORT", .option = "cluster-announce-bus-port", .flags = kPortNumber},
    {.name = "*_CLUSTER_ANNOUNCE_HOSTNAME", .option = "cluster-announce-hostname"},
    {.name = "*_CLUSTER_PREFERRED_ENDPOINT_TYPE", .option = "cluster-preferred-endpoint-type"},
    {.name = "*_DNS_RETRIES", .unless = NoDnsWait},
    {.name = "*_CLUSTER_SLEEP_BEFORE_DNS_LOOKUP", .unless = NoDnsWait},
    {.name = "*_CLUSTER_DNS_LOOKUP_RETRIES", .unless = NoDnsWait},
    {.name = "*_CLUSTER_DNS_LOOKUP_SLEEP", .unless = NoDnsWait},

    // redis-stack.
    {.name = "REDIS_ARGS", .apply = UseArguments, .flags = kHasFileForm},
    {.name = "REDISEARCH_ARGS", .apply = [](Context c) { UseModuleArguments(c, "redisearch.so"); }},
    {.name = "REDISJSON_ARGS", .apply = [](Context c) { UseModuleArguments(c, "rejson.so"); }},
    {.name = "REDISTIMESERIES_ARGS", .apply = [](Context c) { UseModuleArguments(c, "redistimeseries.so"); }},
    {.name = "REDISBLOOM_ARGS", .apply = [](Context c) { UseModuleArguments(c, "redisbloom.so"); }},
    {.name = "REDISGRAPH_ARGS", .unless = NoModules},
    {.name = "REDISGEARS_ARGS", .unless = NoModules},

    // The operator of OT-Container-Kit, which always sets SETUP_MODE.
    {.name = "SETUP_MODE", .apply = UseSetupMode},
    {.name = "PERSISTENCE_ENABLED", .option = "appendonly", .flags = kOperatorOnly | kSwitch},
    {.name = "REDIS_PORT", .apply = UseOperatorPort, .flags = kOperatorOnly | kPortNumber},
    {.name = "EXTERNAL_CONFIG_FILE", .apply = UseExtraFile, .flags = kOperatorOnly},
    {.name = "ACL_MODE", .apply = UseAclMode, .flags = kOperatorOnly | kSwitch},
    {.name = "ACL_FILE_PATH", .flags = kOperatorOnly},
    {.name = "REDIS_MAX_MEMORY", .option = "maxmemory", .flags = kOperatorOnly},
    {.name = "TLS_MODE", .apply = UseTlsMode, .flags = kOperatorOnly | kSwitch},
    {.name = "REDIS_TLS_CERT", .option = "tls-cert-file", .flags = kOperatorOnly, .unless = NoTlsMode},
    {.name = "REDIS_TLS_CERT_KEY", .option = "tls-key-file", .flags = kOperatorOnly, .unless = NoTlsMode},
    {.name = "REDIS_TLS_CA_CERT",
     .option = "tls-ca-cert-file",
     .flags = kOperatorOnly,
     .alias = "REDIS_TLS_CA_KEY",
     .unless = NoTlsMode},
    {.name = "NODEPORT", .flags = kOperatorOnly, .unless = NoEffect},

    // Tessera's own.
    {.name = "TESSERA_PASSWORD", .apply = UsePassword, .flags = kOutsideImageToo | kHasFileForm | kServerPassword},
    {.name = "TESSERA_USER", .option = "masteruser", .flags = kOutsideImageToo},
    {.name = "TESSERA_JOIN_SECRET", .option = "cluster-join-secret", .flags = kOutsideImageToo | kHasFileForm},
    {.name = "TESSERA_HASH_PREFIXES", .option = "cluster-hash-prefixes", .flags = kOutsideImageToo},
    {.name = "TESSERA_PORT", .apply = UseOwnPort, .flags = kOutsideImageToo | kPortNumber},
    {.name = "TESSERA_CERTIFICATES", .apply = UseCertificates, .flags = kOutsideImageToo},
};

}  // namespace

std::span<const Variable> AllVariables() { return kVariables; }

}  // namespace tessera::config
