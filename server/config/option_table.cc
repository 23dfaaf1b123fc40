#include <climits>

#include "cluster/base/hash_prefixes.h"
#include "protocol/args.h"
#include "server/base/version.h"
#include "server/config/option.h"
#include "server/config/option_builders.h"
#include "server/config/special_options.h"

namespace tessera::config {
namespace {

constexpr uint64_t kIntMax = INT_MAX;
constexpr uint64_t kLongMax = INT64_MAX;

template <typename T>
constexpr int64_t V(T value) {
  return static_cast<int64_t>(value);
}

constexpr Choice kAppendFsyncChoices[] = {
    {"everysec", V(AppendFsync::kEverySec)}, {"always", V(AppendFsync::kAlways)}, {"no", V(AppendFsync::kNo)}};
constexpr Choice kCompressionSynonyms[] = {{"lzf", 1}, {"lz4", 1}, {"zstd", 1}};
constexpr Choice kBgsaveMethodChoices[] = {{"fork", 0}, {"forkless", 1}};
constexpr Choice kForklessChoices[] = {{"require-fork", 0}, {"prefer-forkless", 1}};
constexpr Choice kLogLevelChoices[] = {{"debug", V(LogLevel::kDebug)},
                                       {"verbose", V(LogLevel::kVerbose)},
                                       {"notice", V(LogLevel::kNotice)},
                                       {"warning", V(LogLevel::kWarning)},
                                       {"nothing", V(LogLevel::kNothing)}};
constexpr Choice kLogFormatChoices[] = {
    {"legacy", V(LogFormat::kLegacy)}, {"logfmt", V(LogFormat::kLogfmt)}, {"json", V(LogFormat::kJson)}};
constexpr Choice kLuaEngineChoices[] = {{"lua", 0}, {"luajit", 1}};
constexpr Choice kMaxmemoryPolicyChoices[] = {{"volatile-lru", V(MaxmemoryPolicy::kVolatileLru)},
                                              {"volatile-lfu", V(MaxmemoryPolicy::kVolatileLfu)},
                                              {"volatile-random", V(MaxmemoryPolicy::kVolatileRandom)},
                                              {"volatile-ttl", V(MaxmemoryPolicy::kVolatileTtl)},
                                              {"allkeys-lru", V(MaxmemoryPolicy::kAllKeysLru)},
                                              {"allkeys-lfu", V(MaxmemoryPolicy::kAllKeysLfu)},
                                              {"allkeys-random", V(MaxmemoryPolicy::kAllKeysRandom)},
                                              {"noeviction", V(MaxmemoryPolicy::kNoEviction)},
                                              {"volatile-lrm", V(MaxmemoryPolicy::kVolatileLrm)},
                                              {"allkeys-lrm", V(MaxmemoryPolicy::kAllKeysLrm)},
                                              {"volatile-adaptive", V(MaxmemoryPolicy::kVolatileAdaptive)},
                                              {"allkeys-adaptive", V(MaxmemoryPolicy::kAllKeysAdaptive)}};
constexpr Choice kSlotStatsChoices[] = {{"no", 0},
                                        {"yes", kSlotTime | kSlotTraffic | kSlotMemory},
                                        {"cpu", kSlotTime},
                                        {"net", kSlotTraffic},
                                        {"mem", kSlotMemory}};
constexpr Choice kReplDisklessLoadChoices[] = {{"disabled", V(DisklessLoad::kDisabled)},
                                               {"on-empty-db", V(DisklessLoad::kOnEmptyDb)},
                                               {"swapdb", V(DisklessLoad::kSwapDb)},
                                               // Of newer servers. Here the old data goes once the new has arrived.
                                               {"flushdb", V(DisklessLoad::kFlushDb)},
                                               {"flush-before-load", V(DisklessLoad::kFlushBeforeLoad)}};
constexpr Choice kSanitizeChoices[] = {{"no", 0}, {"yes", 1}, {"clients", 2}};
constexpr Choice kAllowedChoices[] = {
    {"no", V(Allowed::kNo)}, {"yes", V(Allowed::kYes)}, {"local", V(Allowed::kLocal)}};
constexpr Choice kEndpointChoices[] = {{"ip", V(EndpointType::kIp)},
                                       {"hostname", V(EndpointType::kHostname)},
                                       {"unknown-endpoint", V(EndpointType::kUnknown)}};
constexpr Choice kPipelineOrderChoices[] = {
    {"keys", V(PipelineOrder::kKeys)}, {"hand-offs", V(PipelineOrder::kHandOffs)}, {"all", V(PipelineOrder::kAll)}};
constexpr Choice kProtectedModeChoices[] = {{"auto", V(ProtectedMode::kAuto)}};
constexpr Choice kNoFailoverChoices[] = {{"if-empty", V(NoFailover::kIfEmpty)}};
constexpr Choice kVoterChoices[] = {
    {"auto", V(ClusterVoters::kAuto)}, {"primaries", V(ClusterVoters::kPrimaries)}, {"all", V(ClusterVoters::kAll)}};
constexpr Choice kPropagationErrorChoices[] = {{"ignore", V(PropagationErrors::kIgnore)},
                                               {"panic", V(PropagationErrors::kPanic)},
                                               {"panic-on-replicas", V(PropagationErrors::kPanicOnReplicas)}};
constexpr Choice kShutdownChoices[] = {{"default", 0},
                                       {"save", kShutdownSave},
                                       {"nosave", kShutdownNoSave},
                                       {"now", kShutdownNow},
                                       {"force", kShutdownForce},
                                       {"safe", kShutdownSafe},
                                       {"failover", kShutdownFailover}};
constexpr Choice kSyslogFacilityChoices[] = {{"user", 1},    {"local0", 16}, {"local1", 17},
                                             {"local2", 18}, {"local3", 19}, {"local4", 20},
                                             {"local5", 21}, {"local6", 22}, {"local7", 23}};
constexpr Choice kSupervisedChoices[] = {{"upstart", V(Supervised::kUpstart)},
                                         {"systemd", V(Supervised::kSystemd)},
                                         {"auto", V(Supervised::kAuto)},
                                         {"no", V(Supervised::kNo)}};
constexpr Choice kMetricsLoginChoices[] = {
    {"auto", V(MetricsLogin::kAuto)}, {"yes", V(MetricsLogin::kYes)}, {"no", V(MetricsLogin::kNo)}};
constexpr Choice kOomScoreAdjChoices[] = {{"no", V(OomScoreAdj::kNo)},
                                          {"yes", V(OomScoreAdj::kRelative)},
                                          {"relative", V(OomScoreAdj::kRelative)},
                                          {"absolute", V(OomScoreAdj::kAbsolute)}};
constexpr Choice kAclPubsubChoices[] = {{"allchannels", 1}, {"resetchannels", 0}};
constexpr Choice kTlsAuthChoices[] = {
    {"no", V(TlsAuthClients::kNo)}, {"yes", V(TlsAuthClients::kYes)}, {"optional", V(TlsAuthClients::kOptional)}};
constexpr Choice kCertifiedUserChoices[] = {
    {"CN", V(CertifiedUser::kCommonName)}, {"URI", V(CertifiedUser::kUri)}, {"off", V(CertifiedUser::kNobody)}};
constexpr Choice kConfigSaveChoices[] = {{"sync", 0}, {"best-effort", 1}};
constexpr Choice kTimestampChoices[] = {{"legacy", V(LogTimestamp::kLegacy)},
                                        {"iso8601", V(LogTimestamp::kIso8601)},
                                        {"milliseconds", V(LogTimestamp::kMilliseconds)}};
constexpr Choice kRdbVersionCheckChoices[] = {{"strict", 0}, {"relaxed", 1}};

// Reasons that several ignored options share.
constexpr std::string_view kKeepsTitle = "the container image's health check reads the original command line";
constexpr std::string_view kForItsTests = "it serves only that server's own tests";
constexpr std::string_view kNoPinning =
    "Tessera divides its work among other threads; pin the process with taskset or a cpuset";
constexpr std::string_view kNoFork = "snapshots and AOF rewrites never fork";
constexpr std::string_view kSandbox =
    "getfenv, setfenv and newproxy would break the sandbox; a script that uses them always fails";
constexpr std::string_view kSyncedAside = "the disk thread syncs the file, so clients do not wait for it";
constexpr std::string_view kOwnBatches = "Tessera sizes these batches itself";
constexpr std::string_view kOtherArrays = "Tessera stores arrays in another structure";
constexpr std::string_view kNotInInfo = "it only feeds statistics that Tessera does not collect";
constexpr std::string_view kOneChannel =
    "a replica has one connection, and its primary keeps the writes up to repl-backlog-file-size";
constexpr std::string_view kNoTemplates =
    "hashes have no templates here; value-compression shrinks repeated field names";
constexpr std::string_view kBackupTool = "backups are made with tessera-cluster backup instead";
constexpr std::string_view kPlainStream = "Tessera does not negotiate compression, so both sides use the plain stream";
constexpr std::string_view kHotKeysStart = "HOTKEYS START takes these settings as arguments, as in Redis";
constexpr std::string_view kOtherBuffers = "Tessera's reply buffers work differently";
constexpr std::string_view kPlainTcp = "Tessera uses plain TCP, to which a Multipath TCP peer falls back";
constexpr std::string_view kNoRdma = "Tessera has no RDMA transport; clients must use TCP";

constexpr Option kOptions[] = {
    Heading("Network", Int<&Config::port>("port", "6379", 0, 65535)
                           .With(kNodeLocal)
                           .Described("TCP port for clients. 0 disables plain TCP.")),
    Special("bind", "* -::*", kBindOption, kMultiWord)
        .With(kNodeLocal)
        .Described("Addresses to listen on. A leading '-' marks an address that may be unavailable."),
    String<&Config::bind_source_addr>("bind-source-addr", "", kEmptyIsUnset)
        .With(kNodeLocal)
        .Described("Local address for connections to the primary and to other nodes."),
    String<&Config::unixsocket>("unixsocket", "", kImmutable | kEmptyIsUnset)
        .Described("Path of a Unix socket to listen on."),
    String<&Config::unixsocketgroup>("unixsocketgroup", "", kImmutable | kEmptyIsUnset | kListedIfSet | kStrict)
        .Described("Name or number of the group that owns the Unix socket."),
    Number<&Config::unixsocketperm>(Kind::kOctal, "unixsocketperm", "0", 0, 0777, kImmutable)
        .Described("Permissions of the Unix socket. 0 leaves them to the umask."),
    Int<&Config::tcp_backlog>("tcp-backlog", "511", 0, kIntMax, kImmutable)
        .Described("Length of the kernel's queue of connections that are not yet accepted."),
    Int<&Config::timeout>("timeout", "0", 0, kIntMax)
        .Described("Seconds after which an idle client is disconnected. 0 means never."),
    Int<&Config::tcp_keepalive>("tcp-keepalive", "300", 0, kIntMax)
        .Described("Seconds of inactivity before TCP keepalive probes start. 0 disables them."),
    Int<&Config::maxclients>("maxclients", "10000", 1, UINT_MAX)
        .Described("Maximum number of simultaneous connections."),
    Int<&Config::maxclients_reserved>("maxclients-reserved", "0", 0, UINT_MAX, kListedIfSet | kStrict)
        .Described("Part of maxclients that only clients from priority-subnets may use."),
    String<&Config::priority_subnets>("priority-subnets", "", kMultiWord | kEmptyIsUnset | kListedIfSet | kStrict, {},
                                      RefuseSubnets)
        .Described("Addresses and subnets, such as 10.0.0.0/8, whose clients may use the reserved connections."),
    Int<&Config::socket_mark_id>("socket-mark-id", "0", 0, UINT_MAX, kImmutable)
        .Described("Firewall mark (SO_MARK) of the sockets that listen for clients and for the cluster bus. It needs "
                   "CAP_NET_ADMIN. 0 means none."),
    Int<&Config::metrics_port>("metrics-port", "0", 0, 65535)
        .With(kNodeLocal)
        .Described("HTTP port for /metrics, /healthz and /readyz. 0 disables it."),
    Special("metrics-bind", "", kMetricsBindOption, kMultiWord)
        .With(kNodeLocal)
        .Described("Addresses for metrics-port. If not set, those of bind are used."),
    Bool<&Config::metrics_tls>("metrics-tls", "no")
        .Described("Serve HTTPS on metrics-port, with the certificates and the tls-auth-clients of tls-port."),
    Enum<&Config::metrics_login>("metrics-login", "auto", kMetricsLoginChoices)
        .Described("Accept logins on the status page. auto refuses them over plain HTTP if clients need certificates."),
    WithSynonyms(Bool<&Config::protected_mode>("protected-mode", "yes"), kProtectedModeChoices)
        .Described("Accept only local clients and nodes while the default user has no password. auto refuses only public addresses."),
    Bool<&Config::maintenance_notifications>("maintenance-notifications", "yes", kListedIfSet)
        .Described(
            "Announce planned failovers and slot migrations to clients that have sent CLIENT MAINT_NOTIFICATIONS ON."),
    String<&Config::requirepass>("requirepass", "", kSensitive | kEmptyIsUnset)
        .Described("Password of the default user."),
    Memory<&Config::proto_max_bulk_len>("proto-max-bulk-len", "512mb", 1 << 20, kLongMax)
        .With(kUniform)
        .Described("Maximum size of one argument of a request."),
    Memory<&Config::client_query_buffer_limit>("client-query-buffer-limit", "1gb", 1 << 20, kLongMax)
        .Described("Disconnect a client whose unprocessed input exceeds this size."),
    Special("client-output-buffer-limit", "normal 0 0 0 slave 256mb 64mb 60 pubsub 32mb 8mb 60",
            kClientOutputBufferLimitOption, kMultiWord)
        .Described("Limits on unread replies, per client class: class, hard limit, soft limit, and seconds allowed "
                   "above the soft limit."),
    Number<&Config::maxmemory_clients>(Kind::kMemoryOrPercent, "maxmemory-clients", "0", -100, kLongMax)
        .Described("Memory for the buffers of all clients together, in bytes or as a percentage of maxmemory. The "
                   "largest clients are disconnected first. 0 means no limit."),
    Int<&Config::io_threads>("io-threads", "1", 1, 256, kTakesAuto)
        .Described("Number of threads for client I/O and plain reads, including the main thread. 'auto' is one for "
                   "each core that the process may use, up to 16."),
    Bool<&Config::io_threads_always_active>("io-threads-always-active", "no", kHidden)
        .Described("For tests: the I/O threads take all the work they can, even when there is little."),
    Bool<kAlwaysSo>("io-threads-do-reads", "no", kImmutable)
        .Described("In Redis, lets the I/O threads read requests.")
        .IgnoredBecause("I/O threads always read as well as write"),

    Heading("Process and logging",
            Bool<&Config::daemonize>("daemonize", "no", kImmutable).Described("Run in the background.")),
    String<&Config::pidfile>("pidfile", "", kImmutable | kEmptyIsUnset).Described("File to write the process ID to."),
    Enum<&Config::loglevel>("loglevel", "notice", kLogLevelChoices)
        .Described("Least severe kind of message that is logged."),
    Enum<&Config::log_format>("log-format", "legacy", kLogFormatChoices)
        .Described("Layout of log lines: legacy is Redis's, and logfmt is Valkey's."),
    Enum<&Config::log_timestamp_format>("log-timestamp-format", "legacy", kTimestampChoices, kListedIfSet)
        .Described("Format of the time in log lines. With logfmt and json, legacy means ISO 8601 in UTC."),
    Bool<&Config::hide_user_data_from_log>("hide-user-data-from-log", "no")
        .Described(
            "Keep the arguments and errors of failed commands, and the names of evicted clients, out of the log."),
    String<&Config::logfile>("logfile", "", kImmutable)
        .Described("File to log to. If not set, the log goes to standard output."),
    Special("dir", ".", kDirOption, kProtected | kDenyLoading)
        .With(kNodeLocal)
        .Described("Working directory, which holds the RDB file, the AOF and nodes.conf."),
    Int<&Config::databases>("databases", "16", 1, kIntMax, kImmutable)
        .With(kUniform)
        .Described("Number of databases outside cluster mode, and in a cluster with proxy-port."),
    Bool<kAlwaysSo>("always-show-logo", "no", kImmutable)
        .Described("In Redis, prints the logo into log files too.")
        .IgnoredBecause("Tessera has no logo"),
    Bool<kIgnored>("set-proc-title", "yes", kImmutable)
        .Described("In Redis, changes the process title.")
        .IgnoredBecause(kKeepsTitle),
    String<&Config::redis_version>("redis-version", kRedisVersion, kImmutable, {}, RefuseVersion)
        .Described("Redis version reported by INFO, HELLO and scripts."),
    String<&Config::availability_zone>("availability-zone", "", kEmptyIsUnset)
        .With(kNodeLocal)
        .Described("Name of this server's zone, reported in INFO and HELLO for clients that prefer nearby nodes. A "
                   "cluster with a declared shape spreads the copies of a shard over zones."),
    String<&Config::availability_host>("availability-host", "", kEmptyIsUnset | kListedIfSet)
        .With(kNodeLocal)
        .Described("Name of the machine, for spreading the copies of a shard and for the status. By default, servers "
                   "that share a kernel are on one host."),
    Bool<&Config::import_mode>("import-mode", "no")
        .With(kNodeLocal)
        .Described("Suspend active expiry and eviction while a tool imports data (see CLIENT IMPORT-SOURCE)."),
    String<kIgnored>("proc-title-template", "{title} {listen-addr} {server-mode}", 0, {}, RefuseProcTitleTemplate)
        .Described("In Redis, the format of the process title.")
        .IgnoredBecause(kKeepsTitle),
    Clamped(Int<&Config::hz>("hz", "10", 0, kIntMax), 1, 500)
        .Described("Only reported in INFO. Periodic tasks always run ten times a second."),
    Bool<kAlwaysSo>("dynamic-hz", "yes")
        .Described("In Redis, runs periodic tasks more often with many clients.")
        .IgnoredBecause("periodic tasks always run ten times a second"),
    Int<&Config::shutdown_timeout>("shutdown-timeout", "10", 0, kIntMax)
        .Described("Seconds that a shutdown may wait for replicas and for a hand-over. 0 skips both."),
    FlagSet<&Config::shutdown_on_sigint>("shutdown-on-sigint", "default", kShutdownChoices, RefuseShutdownFlags)
        .Described("SHUTDOWN arguments to apply on SIGINT. In a cluster, default means failover."),
    FlagSet<&Config::shutdown_on_sigterm>("shutdown-on-sigterm", "default", kShutdownChoices, RefuseShutdownFlags)
        .Described("SHUTDOWN arguments to apply on SIGTERM. In a cluster, default means failover."),
    Enum<&Config::enable_protected_configs>("enable-protected-configs", "no", kAllowedChoices, kImmutable)
        .Described("Which clients may change protected options, such as dir and dbfilename, with CONFIG SET."),
    Enum<&Config::enable_debug_command>("enable-debug-command", "no", kAllowedChoices, kImmutable)
        .Described("Which clients may run DEBUG."),
    Enum<&Config::enable_module_command>("enable-module-command", "no", kAllowedChoices, kImmutable)
        .Described(
            "Which clients may send MODULE LOAD, LOADEX and UNLOAD. These always fail, because modules cannot be "
            "loaded."),
    Bool<&Config::syslog_enabled>("syslog-enabled", "no", kImmutable).Described("Send the log to syslog too."),
    String<&Config::syslog_ident>("syslog-ident", "redis", kImmutable).Described("Program name in syslog messages."),
    Enum<&Config::syslog_facility>("syslog-facility", "local0", kSyslogFacilityChoices, kImmutable)
        .Described("Facility of syslog messages."),
    Enum<&Config::supervised>("supervised", "no", kSupervisedChoices, kImmutable)
        .Described("Report the server's state to systemd. auto does so if systemd is detected; upstart is ignored."),
    Bool<kReadAsText>("crash-log-enabled", "yes").Described("Log a report with a stack trace when the server crashes."),
    Bool<kIgnored>("crash-memcheck-enabled", "yes")
        .Described("In Redis, tests the memory after a crash.")
        .IgnoredBecause("the crash report has no memory test, which would delay the restart"),
    Bool<kIgnored>("use-exit-on-panic", "no", kHidden)
        .Described("In Redis, exits instead of aborting after a failed assertion.")
        .IgnoredBecause(kForItsTests),
    Int<kIgnored>("watchdog-period", "0", 0, kIntMax, kHidden)
        .Described("In Redis, logs a stack trace when the server stalls.")
        .IgnoredBecause("it is an aid for Redis's developers; LATENCY and SLOWLOG report stalls"),
    Bool<kReadAsText>("disable-thp", "yes", kImmutable).Described("Disable transparent huge pages for this process."),
    Enum<&Config::oom_score_adj>("oom-score-adj", "no", kOomScoreAdjChoices)
        .Described("Set the process's score for the kernel's OOM killer from oom-score-adj-values, relative to the "
                   "initial score or as an absolute value."),
    String<&Config::oom_score_adj_values>("oom-score-adj-values", "0 200 800", kMultiWord, {}, RefuseOomScoreAdjValues)
        .Described("OOM scores for a primary, a replica and a child process. The third is unused."),
    String<kIgnored>("server_cpulist", "", kImmutable | kEmptyIsUnset, "server-cpulist")
        .Described("In Redis, pins the main and I/O threads to CPUs.")
        .IgnoredBecause(kNoPinning),
    String<kIgnored>("bio_cpulist", "", kImmutable | kEmptyIsUnset, "bio-cpulist")
        .Described("In Redis, pins the background threads to CPUs.")
        .IgnoredBecause(kNoPinning),
    String<kIgnored>("aof_rewrite_cpulist", "", kImmutable | kEmptyIsUnset, "aof-rewrite-cpulist")
        .Described("In Redis, pins the AOF rewrite process to CPUs.")
        .IgnoredBecause(kNoFork),
    String<kIgnored>("bgsave_cpulist", "", kImmutable | kEmptyIsUnset, "bgsave-cpulist")
        .Described("In Redis, pins the BGSAVE process to CPUs.")
        .IgnoredBecause(kNoFork),
    String<kIgnored>("ignore-warnings", "")
        .Described("In Redis, suppresses named startup checks.")
        .IgnoredBecause("those checks concern forked snapshots, which Tessera does not make"),
    String<&Config::locale_collate>("locale-collate", "", 0, {}, RefuseLocale)
        .Described("Locale for SORT ALPHA. If not set, the environment's locale is used."),

    Heading("Memory and keyspace", Special("maxmemory", "0", kMaxmemoryOption)
                                       .Described("Memory limit: bytes, a percentage of the container's or machine's "
                                                  "memory, or auto for 70%. 0 means no limit.")),
    Special("maxmemory-share", "1/1", kMaxmemoryShareOption, kHidden | kNodeLocal)
        .Described("The fraction of maxmemory that this node may use. tessera-cluster run sets it."),
    Special("container-share", "1/1", kContainerShareOption, kHidden | kNodeLocal)
        .Described("The fraction of the container's or machine's memory that this node may use. tessera-cluster run "
                   "sets it."),
    Enum<&Config::maxmemory_policy>("maxmemory-policy", "noeviction", kMaxmemoryPolicyChoices)
        .With(kUniform)
        .Described("Which keys to evict at maxmemory. With noeviction, commands that need memory fail instead."),
    Memory<&Config::query_memory_limit>("query-memory-limit", "0", 0, kLongMax / 4)
        .Described(
            "Memory that one query of search, JSON, time series or vector sets may use. 0 means half of maxmemory, "
            "between 32 MiB and 1 GiB."),
    Memory<&Config::long_command_threshold>("long-command-threshold", "6291456", 0, kLongMax)
        .Described(
            "A command that works on more data runs on a worker thread, while other clients are served. Each element "
            "counts as 32 bytes more, and sorting or storing it counts four times. A write needs twice this size."),
    Int<&Config::maxmemory_samples>("maxmemory-samples", "5", 1, kIntMax)
        .Described("Keys sampled per eviction. More samples choose better and cost more CPU time."),
    Int<&Config::maxmemory_eviction_tenacity>("maxmemory-eviction-tenacity", "10", 0, 100)
        .Described("How long one round of eviction may delay commands. 100 means no limit."),
    Int<&Config::lfu_log_factor>("lfu-log-factor", "10", 0, kIntMax)
        .Described("How slowly the LFU counter grows. Higher values distinguish higher access rates."),
    Int<&Config::lfu_decay_time>("lfu-decay-time", "1", 0, kIntMax)
        .Described("Idle minutes after which a key's LFU counter drops by one. 0 means never."),
    Int<kAlwaysSo>("active-expire-effort", "1", 1, 10)
        .Described("In Redis, how hard the server samples for expired keys.")
        .IgnoredBecause("expired keys are found without sampling"),
    Bool<kAlwaysSo>("activerehashing", "yes")
        .Described("In Redis, resizes hash tables in idle time.")
        .IgnoredBecause("hash tables are always resized incrementally"),
    String<&Config::hash_seed>("hash-seed", "", kImmutable | kEmptyIsUnset | kListedIfSet)
        .Described("Seed of the hash function. A SCAN cursor is valid on all Tessera servers with the same seed, also "
                   "after a restart or a failover. Keep it secret. If not set, it is random."),
    Bool<&Config::lazyfree_lazy_eviction>("lazyfree-lazy-eviction", "no")
        .Described("Propagate evictions as UNLINK instead of DEL."),
    Bool<&Config::lazyfree_lazy_expire>("lazyfree-lazy-expire", "no")
        .Described("Propagate expirations as UNLINK instead of DEL."),
    Bool<&Config::lazyfree_lazy_server_del>("lazyfree-lazy-server-del", "no")
        .Described("Propagate the implicit deletions of commands such as SPOP and RESTORE as UNLINK instead of DEL."),
    Bool<kAlwaysSo>("lazyfree-lazy-user-del", "no")
        .Described("In Redis, makes DEL work like UNLINK.")
        .IgnoredBecause("DEL always frees large values in the background"),
    Bool<&Config::lazyfree_lazy_user_flush>("lazyfree-lazy-user-flush", "no")
        .Described("Make FLUSHALL and FLUSHDB reply before the memory is freed, as with ASYNC."),
    Special("notify-keyspace-events", "", kNotifyKeyspaceEventsOption)
        .With(kUniform)
        .Described("Letters that select the keyspace events to publish, such as KEA. If not set, none are published."),
    Enum<kAlwaysSo>("sanitize-dump-payload", "no", kSanitizeChoices)
        .Described("In Redis, validates RESTORE payloads in depth.")
        .IgnoredBecause("they are always validated in depth"),
    Bool<kIgnored>("jemalloc-bg-thread", "yes")
        .Described("In Redis, lets a jemalloc thread release unused memory.")
        .IgnoredBecause("the server returns unused memory itself; see memory-compaction"),
    Bool<&Config::memory_compaction>("memory-compaction", "yes")
        .Described("Return fragmented memory to the system, and keep the server within its container's limit."),
    Bool<&Config::activedefrag>("activedefrag", "no")
        .Described("Turn compaction on even with memory-compaction no. The value no does not turn it off."),
    Memory<&Config::active_defrag_ignore_bytes>("active-defrag-ignore-bytes", "100mb", 1, kLongMax)
        .Described("Wasted memory below which compaction does not start. Redis's default of 100mb means 4mb here."),
    Int<&Config::active_defrag_cycle_min>("active-defrag-cycle-min", "1", 1, 99)
        .Described("Percentage of the time that compaction takes at the lower threshold."),
    Int<&Config::active_defrag_cycle_max>("active-defrag-cycle-max", "25", 1, 99)
        .Described("Percentage of the time that compaction takes at the upper threshold, or near a memory limit."),
    Int<&Config::active_defrag_threshold_lower>("active-defrag-threshold-lower", "10", 0, 1000)
        .Described("Wasted memory at which compaction starts, as a percentage of the used memory."),
    Int<&Config::active_defrag_threshold_upper>("active-defrag-threshold-upper", "100", 0, 1000)
        .Described("Wasted memory at which compaction works hardest, as a percentage of the used memory."),
    Int<&Config::active_defrag_cycle_us>("active-defrag-cycle-us", "500", 0, 100000, kListedIfSet)
        .Described("Longest time in microseconds that compaction keeps clients waiting, unless memory is running out."),
    Int<kAlwaysSo>("active-defrag-max-scan-fields", "1000", 1, kLongMax)
        .Described("In Redis, the size from which a value is defragmented in steps.")
        .IgnoredBecause("large values are always compacted in steps"),
    Bool<&Config::compaction_stress>("compaction-stress", "no", kHidden)
        .Described("For tests: compact all the time, and move every block."),
    Bool<&Config::value_compression>("value-compression", "no")
        .Described("Compress strings, hashes and JSON documents that are not used often."),
    Bool<&Config::value_compression_stress>("value-compression-stress", "no", kHidden)
        .Described("For tests: with value-compression, compress even short and hot values after every write."),
    String<&Config::tiering_dir>("tiering-dir", "", kImmutable | kEmptyIsUnset)
        .Described("Directory on a local SSD to which cold values move near maxmemory. If not set, all values stay in "
                   "memory."),
    Memory<&Config::tiering_max_size>("tiering-max-size", "0", 0, kLongMax)
        .Described("Disk space for tiering-dir, at least 16 MiB. Values fill up to three quarters of it. 0 means half "
                   "of the space that is free at the start, or taken by this node's RDB file and AOF."),
    Bool<&Config::tiering_stress>("tiering-stress", "no", kHidden | kImmutable)
        .Described("For tests: with tiering-dir, move every value to the disk after every command."),
    Int<&Config::tracking_table_max_keys>("tracking-table-max-keys", "1000000", 0, kLongMax)
        .Described(
            "Maximum number of keys tracked for client-side caching. Excess keys are invalidated. 0 means no limit."),
    Int<&Config::key_load_delay>("key-load-delay", "0", INT_MIN, kIntMax, kHidden)
        .Described("For tests: microseconds to wait after each loaded key."),
    Int<&Config::loading_process_events_interval_bytes>("loading-process-events-interval-bytes", "2097152", 1024,
                                                        kIntMax, kHidden)
        .Described("Maximum number of bytes to load before clients are served again."),

    Heading("Data type encodings", Int<&Config::hash_max_listpack_entries>("hash-max-listpack-entries", "512", 0,
                                                                           kLongMax, 0, "hash-max-ziplist-entries")
                                       .Described("Most fields that a hash can have in the compact encoding.")),
    Memory<&Config::hash_max_listpack_value>("hash-max-listpack-value", "64", 0, kLongMax, 0, "hash-max-ziplist-value")
        .Described("Longest field or value that a hash can have in the compact encoding."),
    Int<&Config::list_max_listpack_size>("list-max-listpack-size", "-2", INT_MIN, kIntMax, 0, "list-max-ziplist-size")
        .Described(
            "Size limit of a list's compact encoding: a number of elements, or -1 to -5 for 4, 8, 16, 32 or 64 KiB."),
    Int<&Config::list_compress_depth>("list-compress-depth", "0", 0, kIntMax)
        .Described("Compress lists, except for this many nodes at each end. 0 turns compression off."),
    Int<&Config::set_max_intset_entries>("set-max-intset-entries", "512", 0, kLongMax)
        .Described("Most members that a set of integers can have in the intset encoding."),
    Int<&Config::set_max_listpack_entries>("set-max-listpack-entries", "128", 0, kLongMax)
        .Described("Most members that a set can have in the compact encoding."),
    Memory<&Config::set_max_listpack_value>("set-max-listpack-value", "64", 0, kLongMax)
        .Described("Longest member that a set can have in the compact encoding."),
    Int<&Config::zset_max_listpack_entries>("zset-max-listpack-entries", "128", 0, kLongMax, 0,
                                            "zset-max-ziplist-entries")
        .Described("Most members that a sorted set can have in the compact encoding."),
    Memory<&Config::zset_max_listpack_value>("zset-max-listpack-value", "64", 0, kLongMax, 0, "zset-max-ziplist-value")
        .Described("Longest member that a sorted set can have in the compact encoding."),
    Memory<&Config::hll_sparse_max_bytes>("hll-sparse-max-bytes", "3000", 0, kLongMax)
        .Described("Size above which a HyperLogLog changes from the sparse to the dense encoding."),
    Memory<&Config::stream_node_max_bytes>("stream-node-max-bytes", "4096", 0, kLongMax)
        .Described("Maximum size of one block of stream entries. 0 means the built-in maximum."),
    Int<&Config::stream_node_max_entries>("stream-node-max-entries", "100", 0, kLongMax)
        .Described("Maximum number of entries in one block of a stream. 0 means no limit."),
    Int<&Config::stream_idmp_duration>("stream-idmp-duration", "100", 1, 86400)
        .Described("Default number of seconds for which a stream remembers a message ID from XADD IDMP."),
    Int<&Config::stream_idmp_maxsize>("stream-idmp-maxsize", "100", 1, 10000)
        .Described("Default number of message IDs that a stream remembers per producer."),

    Heading(
        "Diagnostics and scripts",
        Int<&Config::slowlog_log_slower_than>("slowlog-log-slower-than", "10000", -1, kLongMax,
                                              0, "commandlog-execution-slower-than")
            .Described("Record commands that take at least this many microseconds in the slow log. -1 disables it.")),
    Int<&Config::slowlog_max_len>("slowlog-max-len", "128", 0, kLongMax, 0, "commandlog-slow-execution-max-len")
        .Described("Number of entries that the slow log keeps."),
    Int<&Config::slowlog_entry_max_argc>("slowlog-entry-max-argc", "32", 2, kIntMax, kListedIfSet)
        .Described("Most arguments that an entry of SLOWLOG or COMMANDLOG keeps."),
    Int<&Config::slowlog_entry_max_string_len>("slowlog-entry-max-string-len", "128", 1, kLongMax, kListedIfSet)
        .Described("Most bytes that such an entry keeps of each argument."),
    Int<&Config::commandlog_request_larger_than>("commandlog-request-larger-than", "1048576", -1, kLongMax, kTakesUnits)
        .Described("Record requests above this many bytes in COMMANDLOG. -1 disables this."),
    Int<&Config::commandlog_large_request_max_len>("commandlog-large-request-max-len", "128", 0, kLongMax)
        .Described("Number of large requests that COMMANDLOG keeps."),
    Int<&Config::commandlog_reply_larger_than>("commandlog-reply-larger-than", "1048576", -1, kLongMax, kTakesUnits)
        .Described("Record replies above this many bytes in COMMANDLOG. -1 disables this."),
    Int<&Config::commandlog_large_reply_max_len>("commandlog-large-reply-max-len", "128", 0, kLongMax)
        .Described("Number of large replies that COMMANDLOG keeps."),
    FlagSet<&Config::cluster_slot_stats_enabled>("cluster-slot-stats-enabled", "no", kSlotStatsChoices, nullptr)
        .Described("Statistics to collect for CLUSTER SLOT-STATS. mem works only if it is enabled at startup."),
    Int<&Config::latency_monitor_threshold>("latency-monitor-threshold", "0", 0, kLongMax)
        .Described("Record stalls of at least this many milliseconds for the LATENCY commands. 0 disables this."),
    Bool<&Config::latency_tracking>("latency-tracking", "yes").Described("Keep a latency histogram for each command."),
    Special("latency-tracking-info-percentiles", "50 99 99.9", kLatencyPercentilesOption, kMultiWord)
        .Described("Percentiles shown by INFO latencystats."),
    Int<&Config::busy_reply_threshold>("busy-reply-threshold", "5000", 0, kLongMax, 0, "lua-time-limit")
        .Described("Milliseconds that a script may run before other clients receive BUSY. With 0, they keep waiting."),
    // Stored settings may name it. It is uniform because 0.5.0 has it in the digest of options, at this position.
    Enum<kIgnored>("lua-engine", "lua", kLuaEngineChoices)
        .With(kUniform)
        .Described("The interpreter for scripts and functions.")
        .IgnoredBecause("all code runs in Lua 5.1, as in Redis"),
    Number<&Config::maxmemory_scripts>(Kind::kMemoryOrPercent, "maxmemory-scripts", "0", -100, kLongMax, kListedIfSet)
        .Described("Size of the cached scripts above which EVAL evicts its least recently used ones, in bytes or as a "
                   "percentage of maxmemory. 0 means no limit."),
    Bool<kIgnored>("lua-enable-deprecated-api", "no", kImmutable | kHidden)
        .Described("In Redis, exposes deprecated Lua functions to scripts.")
        .IgnoredBecause(kSandbox),

    Heading("Snapshots", Special("save", "3600 1 300 100 60 10000", kSaveOption, kMultiWord)
                             .Described("Pairs of seconds and changes. A snapshot is saved when both numbers of any "
                                        "pair are reached. An empty value disables automatic snapshots. "
"Stating any value turns the crash log off.")),
    String<&Config::dbfilename>("dbfilename", "dump.rdb", kProtected, {}, RefuseDbFilename)
        .With(kNodeLocal)
        .Described("Name of the RDB file in dir."),
    WithSynonyms(Bool<&Config::rdbcompression>("rdbcompression", "yes"), kCompressionSynonyms)
        .Described("Compress strings in RDB files with LZF. Valkey's values lzf, lz4 and zstd mean yes."),
    Bool<&Config::rdbchecksum>("rdbchecksum", "yes", kImmutable)
        .Described("Write a checksum at the end of RDB files, and verify it when loading."),
    Bool<&Config::short_back_lengths>("short-back-lengths", "no")
        .Described("Write streams in files and DUMP payloads for Redis 8.8 or Valkey 9.1.0 to 9.1.2, and not for older "
                   "servers. It matters only for fields and values of three exact sizes."),
    Bool<&Config::stop_writes_on_bgsave_error>("stop-writes-on-bgsave-error", "yes")
        .Described("Refuse writes with MISCONF while save points are set and the last background save has failed."),
    Bool<&Config::rdb_del_sync_files>("rdb-del-sync-files", "no")
        .Described(
            "Leave no RDB file after a full synchronisation, if the replica has neither save points nor an AOF."),
    String<&Config::preload_file>("preload-file", "", kImmutable | kEmptyIsUnset | kListedIfSet | kStrict, {},
                                  RefusePreloadFile)
        .Described("Load rdb:PATH or aof:PATH at each start, instead of the files in dir. An AOF is named by its "
                   "manifest, or is a single file."),
    Bool<kAlwaysSo>("rdb-save-incremental-fsync", "yes")
        .Described("In Redis, syncs an RDB file in steps.")
        .IgnoredBecause(kSyncedAside),
    Int<&Config::rdb_key_save_delay>("rdb-key-save-delay", "0", INT_MIN, kIntMax, kHidden)
        .Described("For tests: microseconds to wait after each saved key."),

    Heading(
        "Append-only file",
        Bool<&Config::appendonly>("appendonly", "no", kDenyLoading)
            .Described(
                "Log every write to the append-only file (AOF). Stating either value turns the crash log off.")),
    String<&Config::appendfilename>("appendfilename", "appendonly.aof", kImmutable, {}, RefuseAppendFilename)
        .Described("Prefix of the AOF's file names."),
    String<&Config::appenddirname>("appenddirname", "appendonlydir", kImmutable, {}, RefuseAppendDirname)
        .Described("Name of the AOF's directory in dir."),
    Enum<&Config::appendfsync>("appendfsync", "everysec", kAppendFsyncChoices)
        .Described("When to sync the AOF: once a second, before each reply to a write, or when the kernel chooses."),
    Bool<&Config::no_appendfsync_on_rewrite>("no-appendfsync-on-rewrite", "no")
        .Described("Postpone the syncs of appendfsync everysec while a snapshot or a rewrite is being written."),
    Int<&Config::auto_aof_rewrite_percentage>("auto-aof-rewrite-percentage", "100", 0, kIntMax)
        .Described("Rewrite the AOF when it has grown by this percentage since the last rewrite. 0 means never."),
    Memory<&Config::auto_aof_rewrite_min_size>("auto-aof-rewrite-min-size", "64mb", 0, kLongMax)
        .Described("Do not rewrite the AOF automatically below this size."),
    Bool<&Config::aof_load_truncated>("aof-load-truncated", "yes")
        .Described("Cut off an incomplete end of the AOF at startup instead of refusing to start."),
    Int<&Config::aof_load_corrupt_tail_max_size>("aof-load-corrupt-tail-max-size", "0", 0, kLongMax, kListedIfSet)
        .Described("If the AOF is malformed within this many bytes of its end, cut it there at startup instead of "
                   "refusing to start. A wrong checksum still stops the start."),
    Bool<&Config::aof_use_rdb_preamble>("aof-use-rdb-preamble", "yes")
        .Described(
            "Write the AOF's base file as an RDB instead of as commands. A dataset with functions always uses RDB."),
    Bool<&Config::aof_timestamp_enabled>("aof-timestamp-enabled", "no")
        .Described("Write timestamp annotations into the AOF."),
    Bool<kAlwaysSo>("aof-rewrite-incremental-fsync", "yes")
        .Described("In Redis, syncs a rewritten AOF in steps.")
        .IgnoredBecause(kSyncedAside),
    Bool<kIgnored>("aof-disable-auto-gc", "no")
        .Described("In Redis, keeps obsolete AOF files, for tests.")
        .IgnoredBecause(kForItsTests),

    Heading("Replication",
            Special("replicaof", "no one", kReplicaOfOption, kImmutable | kMultiWord, "slaveof")
                .Described("Host and port of the primary to replicate. At run time, use the REPLICAOF command.")),
    String<&Config::masterauth>("masterauth", "", kSensitive | kEmptyIsUnset, "primaryauth")
        .Described("Password that this server sends to its primary and to other nodes."),
    String<&Config::masteruser>("masteruser", "", kSensitive | kEmptyIsUnset, "primaryuser")
        .Described("ACL user that goes with masterauth."),
    Bool<&Config::replica_serve_stale_data>("replica-serve-stale-data", "yes", 0, "slave-serve-stale-data")
        .Described("Serve reads while the link to the primary is down. Otherwise reply MASTERDOWN."),
    Bool<&Config::replica_read_only>("replica-read-only", "yes", 0, "slave-read-only")
        .Described("Refuse writes from clients while this server is a replica."),
    Bool<&Config::replica_ignore_maxmemory>("replica-ignore-maxmemory", "yes", 0, "slave-ignore-maxmemory")
        .Described("Leave eviction to the primary while this server is a replica."),
    Bool<kAlwaysSo>("replica-lazy-flush", "no", 0, "slave-lazy-flush")
        .Described("In Redis, frees a replica's old data in the background.")
        .IgnoredBecause("a replica always frees it in the background"),
    Bool<&Config::replica_announced>("replica-announced", "yes")
        .With(kNodeLocal)
        .Described("Reported in INFO for Sentinel: whether clients should be told about this replica."),
    Bool<kAlwaysSo>("replica-ignore-disk-write-errors", "no")
        .Described("In Redis, keeps a replica running when its disk fails.")
        .IgnoredBecause("such a replica always keeps its copy in memory current, and elections avoid it"),
    Int<&Config::replica_priority>("replica-priority", "100", 0, kIntMax, 0, "slave-priority")
        .With(kNodeLocal)
        .Described("Reported in INFO for Sentinel, which prefers lower values and never promotes 0. Cluster elections "
                   "ignore it."),
    String<&Config::replica_announce_ip>("replica-announce-ip", "", kEmptyIsUnset, "slave-announce-ip")
        .With(kNodeLocal)
        .Described("Address that this replica reports to its primary."),
    Int<&Config::replica_announce_port>("replica-announce-port", "0", 0, 65535, 0, "slave-announce-port")
        .With(kNodeLocal)
        .Described("Port that this replica reports to its primary. 0 means the listening port."),
    Bool<&Config::repl_diskless_sync>("repl-diskless-sync", "yes")
        .Described("Send snapshots to replicas directly, without writing an RDB file first."),
    Int<&Config::repl_diskless_sync_delay>("repl-diskless-sync-delay", "5", 0, kIntMax)
        .Described("Seconds to wait for more replicas before a diskless synchronisation starts. A shard's only "
                   "replica does not wait."),
    Int<&Config::repl_diskless_sync_max_replicas>("repl-diskless-sync-max-replicas", "0", 0, kIntMax)
        .Described("Start a diskless synchronisation early when this many replicas are waiting. 0 always waits for the "
                   "delay."),
    Enum<&Config::repl_diskless_load>("repl-diskless-load", "disabled", kReplDisklessLoadChoices, kDenyLoading)
        .Described("Where a replica holds the primary's snapshot until it is complete: in a file (disabled), in memory "
                   "if it has no keys (on-empty-db), or always in memory (the other values). With value-compression "
                   "and maxmemory, it uses a file if dir is writable. With swapdb, clients read the old data while the "
                   "new data loads."),
    Bool<&Config::repl_disable_tcp_nodelay>("repl-disable-tcp-nodelay", "no")
        .Described("Let the kernel combine small packets to replicas, which saves bandwidth and adds delay."),
    Int<&Config::repl_ping_replica_period>("repl-ping-replica-period", "10", 1, kIntMax, 0, "repl-ping-slave-period")
        .Described("Seconds between the pings that a primary sends to its replicas."),
    Int<&Config::repl_timeout>("repl-timeout", "60", 1, kIntMax)
        .Described("Seconds without data after which a replication link is closed."),
    Clamped(Memory<&Config::repl_backlog_size>("repl-backlog-size", "1mb", 1, kLongMax), 16384, INT64_MAX)
        .Described("Amount of recent writes kept so that a replica can reconnect without a full synchronisation."),
    Int<&Config::repl_backlog_ttl>("repl-backlog-ttl", "3600", 0, kLongMax)
        .Described("Seconds after which a primary without replicas frees its backlog. 0 means never."),
    Memory<&Config::repl_backlog_file_size>("repl-backlog-file-size", "16gb", 0, kLongMax)
        .Described("Most disk space in dir for the writes that new, slow or absent replicas still need. 0 keeps them "
                   "in memory, and only for connected replicas."),
    Int<&Config::repl_backlog_file_ttl>("repl-backlog-file-ttl", "600", 0, kIntMax)
        .Described("Seconds for which the backlog's file keeps the writes that a disconnected replica has missed. 0 "
                   "keeps none."),
    Int<&Config::min_replicas_to_write>("min-replicas-to-write", "0", 0, kIntMax, 0, "min-slaves-to-write")
        .Described("Refuse writes unless this many replicas have responded within min-replicas-max-lag. 0 disables the "
                   "check."),
    Int<&Config::min_replicas_max_lag>("min-replicas-max-lag", "10", 0, kIntMax, 0, "min-slaves-max-lag")
        .Described("Seconds within which a replica must have responded to count for min-replicas-to-write."),
    Int<&Config::target_sync_replicas>("target-sync-replicas", "0", -1, kIntMax)
        .With(kUniform)
        .Described("How many replicas confirm each write before it is acknowledged: -1 all, 0 none (asynchronous "
                   "replication). For clusters and failover groups."),
    Int<&Config::min_sync_replicas>("min-sync-replicas", "1", 0, kIntMax)
        .With(kUniform)
        .Described(
            "With target-sync-replicas, refuse writes while fewer replicas are in sync. 0 lets the primary go on "
            "alone."),
    Bool<&Config::sync_eligible>("sync-eligible", "yes")
        .With(kNodeLocal)
        .Described("Whether this replica may join the in-sync set. Writes never wait for a replica that may not, and "
                   "it is not elected."),
    Enum<&Config::propagation_error_behavior>("propagation-error-behavior", "ignore", kPropagationErrorChoices)
        .Described("What to do when a command from the primary or the AOF fails: log and count it, exit, or exit only "
                   "as a read-only replica."),

    Heading("Cluster",
            Bool<&Config::cluster_enabled>("cluster-enabled", "no", kImmutable).Described("Run as a cluster node.")),
    String<&Config::cluster_config_file>("cluster-config-file", "nodes.conf", kImmutable)
        .Described("File in which the node stores its ID and its view of the cluster."),
    Int<&Config::cluster_node_timeout>("cluster-node-timeout", "15000", 0, kLongMax)
        .With(kUniform)
        .Described("Milliseconds without a response after which a node is suspected to have failed. Also the length of "
                   "a primary's lease."),
    Int<&Config::cluster_ping_interval>("cluster-ping-interval", "0", 0, kLongMax, kHidden)
        .Described("For tests: milliseconds between pings to each node. 0 means half the node timeout."),
    Int<&Config::cluster_stuck_script_timeout>("cluster-stuck-script-timeout", "60000", 0, kLongMax)
        .Described("Milliseconds that a script that has written may run before the node lets a replica take over. 0 "
                   "means no limit."),
    Int<&Config::cluster_databases>("cluster-databases", "1", 1, kClusterDatabasesMax, kImmutable)
        .With(kUniform)
        .Described("Number of databases in cluster mode. Unless it is set, a cluster with proxy-port uses databases."),
    Int<&Config::cluster_port>("cluster-port", "0", 0, 65535, kImmutable)
        .Described("Port of the cluster bus. 0 means the client port + 10000."),
    Int<&Config::cluster_replica_validity_factor>("cluster-replica-validity-factor", "10", 0, kIntMax, 0,
                                                  "cluster-slave-validity-factor")
        .Described("A replica does not start an election if it has been disconnected for more than about this many "
                   "node timeouts. 0 means no limit."),
    Int<&Config::cluster_migration_barrier>("cluster-migration-barrier", "1", 0, kIntMax)
        .Described(
            "Number of working replicas that must remain with a primary when one of its replicas moves to another."),
    Bool<&Config::cluster_allow_replica_migration>("cluster-allow-replica-migration", "yes")
        .Described("Let this replica move by itself to a primary that has lost all its replicas."),
    Bool<&Config::cluster_require_full_coverage>("cluster-require-full-coverage", "yes")
        .With(kUniform)
        .Described("Refuse commands for all slots while any slot is not served."),
    WithSynonyms(
        Bool<&Config::cluster_replica_no_failover>("cluster-replica-no-failover", "no", 0, "cluster-slave-no-failover"),
        kNoFailoverChoices)
        .With(kNodeLocal)
        .Described("Never let this replica take over automatically. With if-empty, that holds only until it has "
                   "received data. CLUSTER FAILOVER still works."),
    Int<&Config::cluster_replica_priority>("cluster-replica-priority", "0", 0, kIntMax, kListedIfSet | kNodeLocal)
        .Described("Among replicas with the same data, the one with the lowest value takes over."),
    Int<&Config::cluster_manual_failover_timeout>("cluster-manual-failover-timeout", "5000", 1, kIntMax, kListedIfSet)
        .Described("Milliseconds after which CLUSTER FAILOVER gives up. The lower of the primary's and the replica's "
                   "value applies."),
    Int<&Config::cluster_blacklist_ttl>("cluster-blacklist-ttl", "60", 0, kLongMax, kListedIfSet)
        .Described(
            "Seconds for which gossip cannot bring back a node after CLUSTER FORGET. More than a day counts as a day."),
    Bool<&Config::cluster_allow_reads_when_down>("cluster-allow-reads-when-down", "no")
        .Described("Serve reads for this node's slots while the cluster is down."),
    Bool<&Config::cluster_allow_pubsubshard_when_down>("cluster-allow-pubsubshard-when-down", "yes")
        .Described("Serve sharded pub/sub for this node's slots while the cluster is down."),
    Memory<&Config::cluster_link_sendbuf_limit>("cluster-link-sendbuf-limit", "0", 0, UINT64_MAX)
        .Described("Close a cluster bus link whose unsent data exceeds this size. 0 means an eighth of the memory, "
                   "between 32 and 256 MB, plus the largest waiting message."),
    Memory<&Config::cluster_slot_migration_handoff_max_lag_bytes>("cluster-slot-migration-handoff-max-lag-bytes",
                                                                  "1048576", 1, UINT64_MAX)
        .Described("An atomic slot migration pauses writes for the hand-over when less than this remains to be sent."),
    Memory<&Config::slot_migration_max_failover_repl_bytes>("slot-migration-max-failover-repl-bytes", "0", -1, kLongMax)
        .Described("Valkey's form of cluster-slot-migration-handoff-max-lag-bytes. The larger of the two applies. -1 "
                   "means no limit."),
    Int<&Config::cluster_slot_migration_write_pause_timeout>("cluster-slot-migration-write-pause-timeout", "10000", 1,
                                                             kLongMax)
        .Described("Milliseconds for which an atomic slot migration may pause writes before it fails."),
    Int<&Config::cluster_slot_migration_log_max_len>("cluster-slot-migration-log-max-len", "1000", 0, kLongMax)
        .Described("Number of finished slot migrations that are kept for status commands."),
    String<&Config::cluster_announce_ip>("cluster-announce-ip", "", kEmptyIsUnset, {}, RefuseAnnouncedIp)
        .With(kNodeLocal)
        .Described("Address that other nodes use to reach this node. If not set, it is detected."),
    String<&Config::cluster_announce_hostname>("cluster-announce-hostname", "", kEmptyIsUnset, {}, RefuseHostname)
        .With(kNodeLocal)
        .Described(
            "Host name of this node. Other nodes resolve it when they lose contact, and clients can receive it."),
    String<&Config::cluster_announce_human_nodename>("cluster-announce-human-nodename", "", kEmptyIsUnset, {},
                                                     RefuseHumanNodename)
        .With(kNodeLocal)
        .Described("Readable name that this node announces to the other nodes."),
    Int<&Config::cluster_announce_port>("cluster-announce-port", "0", 0, 65535)
        .With(kNodeLocal)
        .Described("Client port announced to other nodes. 0 means port."),
    Int<&Config::cluster_announce_tls_port>("cluster-announce-tls-port", "0", 0, 65535)
        .With(kNodeLocal)
        .Described("TLS port announced to other nodes. 0 means tls-port."),
    Int<&Config::cluster_announce_bus_port>("cluster-announce-bus-port", "0", 0, 65535)
        .With(kNodeLocal)
        .Described("Bus port announced to other nodes. 0 means the actual bus port."),
    String<&Config::cluster_announce_client_ipv4>("cluster-announce-client-ipv4", "", kEmptyIsUnset, {}, RefuseIpv4)
        .With(kNodeLocal)
        .Described("Address of this node for IPv4 clients, if it differs from the one that nodes use."),
    String<&Config::cluster_announce_client_ipv6>("cluster-announce-client-ipv6", "", kEmptyIsUnset, {}, RefuseIpv6)
        .With(kNodeLocal)
        .Described("Address of this node for IPv6 clients, if it differs from the one that nodes use."),
    Int<&Config::cluster_announce_client_port>("cluster-announce-client-port", "0", 0, 65535)
        .With(kNodeLocal)
        .Described("Port of this node for clients. 0 means the one that nodes use."),
    Int<&Config::cluster_announce_client_tls_port>("cluster-announce-client-tls-port", "0", 0, 65535)
        .With(kNodeLocal)
        .Described("TLS port of this node for clients. 0 means the one that nodes use."),
    String<&Config::cluster_seeds>("cluster-seeds", "", kMultiWord | kEmptyIsUnset, {}, RefuseSeeds)
        .Described(
            "Hosts, each as host[:port[@bus-port]], at which to look for known nodes whose address has changed. With "
            "cluster-shards, a new node also finds its cluster there."),
    String<&Config::cluster_hash_prefixes>("cluster-hash-prefixes", "", kImmutable | kMultiWord | kEmptyIsUnset, {},
                                           cluster::HashPrefixes::Refusal)
        .Described("Key prefixes that act as hash tags, such as bull:*: with * for one segment. They are fixed when "
                   "the cluster is created, and joining nodes get them."),
    Int<&Config::cluster_shards>("cluster-shards", "0", 0, 1000)
        .With(kNodeLocal)
        .Described("Number of shards that the cluster forms and keeps by itself. A change spreads to all nodes. 0 "
                   "leaves the cluster to the operator."),
    Int<&Config::cluster_replicas_per_shard>("cluster-replicas-per-shard", "1", 0, 100)
        .With(kNodeLocal)
        .Described("With cluster-shards, the number of replicas of each primary. A change spreads to all nodes."),
    String<&Config::cluster_join_secret>("cluster-join-secret", "", kSensitive | kEmptyIsUnset)
        .Described("With cluster-shards, admit only nodes that prove that they know this text."),
    String<&Config::cluster_join_secret_file>("cluster-join-secret-file", "", kImmutable | kEmptyIsUnset)
        .Described("File that holds the join secret. It is read at the start, and cluster-join-secret overrides it."),
    Bool<&Config::cluster_replace_lost_shards>("cluster-replace-lost-shards", "no")
        .Described("With cluster-shards, give up the data of a shard once new nodes have the names of all its nodes. "
                   "For caches without volumes."),
    Bool<&Config::cluster_colocate_slots>("cluster-colocate-slots", "yes")
        .Described("With cluster-shards, move slots that requests on proxy-port use together onto one shard. It takes "
                   "effect only while all nodes have it on."),
    Int<&Config::cluster_colocate_max_imbalance>("cluster-colocate-max-imbalance", "10", 0, 100)
        .Described("Percentage by which a shard may exceed an equal share of the slots when it takes slots that are "
                   "used together."),
    Enum<&Config::cluster_preferred_endpoint_type>("cluster-preferred-endpoint-type", "ip", kEndpointChoices)
        .Described("Kind of address in redirections and in CLUSTER SLOTS."),
    Enum<&Config::cluster_voters>("cluster-voters", "auto", kVoterChoices)
        .With(kUniform)
        .Described(
            "Nodes that vote in elections. 'auto' is the primaries, or with a declared shape nodes that are spread "
            "over the zones and hosts. 'all' takes effect once every node has it, and needs at least three "
            "nodes, all of them Tessera."),

    Heading("One address for the whole cluster",
            Int<&Config::proxy_port>("proxy-port", "0", 0, 65535)
                .With(kNodeLocal)
                .Described("Port on which the whole cluster looks like one standalone server. 0 disables it.")),
    Bool<&Config::proxy_port_shared>("proxy-port-shared", "no", kImmutable)
        .Described("Let several nodes on one machine listen on the same proxy-port. Each opens it once it is ready and "
                   "reaches all shards."),
    Int<&Config::proxy_timeout_ms>("proxy-timeout", "30000", 0, 3'600'000)
        .Described("How long a request on proxy-port waits for a shard without a primary, in milliseconds."),
    Memory<&Config::proxy_max_transfer>("proxy-max-transfer", "256mb", 1 << 10, 512 << 20)
        .Described("Maximum size of the values that one command on proxy-port copies between slots."),
    Enum<&Config::proxy_pipeline_order>("proxy-pipeline-order", "hand-offs", kPipelineOrderChoices)
        .Described("Which commands of a pipeline wait for earlier ones on other shards."),
    Bool<&Config::proxy_atomic_multi_key>("proxy-atomic-multi-key", "yes")
        .Described("Whether MGET, MSET, DEL and the like are atomic across slots. Otherwise they take one round trip."),

    Heading("Failover group",
            String<&Config::failover_group>("failover-group", "", kEmptyIsUnset | kDenyLoading, {}, RefuseGroupName)
                .With(kNodeLocal)
                .Described("Name of the failover group that this node belongs to. It can be set on a running server, "
                           "but not changed.")),
    String<&Config::failover_group_members>("failover-group-members", "", kMultiWord | kEmptyIsUnset, {}, RefuseMembers)
        .With(kNodeLocal)
        .Described("All members of the failover group, this node included, each as host[:port[@bus-port]]. Several "
                   "lines of one file add up."),
    Bool<&Config::failover_witness>("failover-witness", "no", kImmutable)
        .Described("Vote in the failover group without holding data."),
    Int<&Config::sentinel_port>("sentinel-port", "0", 0, 65535)
        .With(kNodeLocal)
        .Described("Port on which this member of a failover group answers as a Sentinel. 0 disables it."),
    String<&Config::sentinel_password>("sentinel-password", "", kSensitive | kEmptyIsUnset)
        .Described("Password of sentinel-port."),
    Bool<kReadAsText>("sentinel-acl-users", "no").Described("Let ACL users log in on sentinel-port too."),
    Int<&Config::primary_port>("primary-port", "0", 0, 65535)
        .With(kNodeLocal)
        .Described("Port that leads to the failover group's current primary from every member. 0 disables it."),
    Int<&Config::replica_port>("replica-port", "0", 0, 65535)
        .With(kNodeLocal)
        .Described("Port that leads to a replica of the failover group from every member. 0 disables it."),

    Heading("Access control",
            String<&Config::aclfile>("aclfile", "", kImmutable)
                .Described(
                    "File with the ACL users, for ACL LOAD and ACL SAVE. It cannot be combined with user directives.")),
    Int<&Config::acllog_max_len>("acllog-max-len", "128", 0, kLongMax)
        .Described("Number of entries that ACL LOG keeps."),
    Enum<&Config::acl_pubsub_default>("acl-pubsub-default", "resetchannels", kAclPubsubChoices)
        .With(kUniform)
        .Described("Whether a new user may use all pub/sub channels or none."),

    Heading("TLS", Int<&Config::tls_port>("tls-port", "0", 0, 65535)
                       .With(kNodeLocal)
                       .Described("TLS port for clients. 0 disables it.")),
    Int<&Config::tls_session_cache_size>("tls-session-cache-size", "20480", 0, kIntMax)
        .Described("Number of TLS sessions cached for resumption. 0 means no limit."),
    Int<&Config::tls_session_cache_timeout>("tls-session-cache-timeout", "300", 0, kIntMax)
        .Described("Seconds for which a TLS session can be resumed."),
    Bool<&Config::tls_cluster>("tls-cluster", "no").With(kNodeLocal).Described("Use TLS on the cluster bus."),
    Bool<&Config::tls_cluster_mixed>("tls-cluster-mixed", "no")
        .With(kNodeLocal)
        .Described("Accept both plain and TLS connections on the cluster bus, while a cluster switches to TLS."),
    Bool<&Config::tls_replication>("tls-replication", "no")
        .With(kNodeLocal)
        .Described("Use TLS to connect to the primary."),
    Enum<&Config::tls_auth_clients>("tls-auth-clients", "yes", kTlsAuthChoices)
        .Described("Whether clients must present a certificate. Cluster nodes always must."),
    Enum<&Config::tls_auth_clients_user>("tls-auth-clients-user", "off", kCertifiedUserChoices)
        .Described("Field of a client's certificate that names its ACL user."),
    Int<kAlwaysSo>("tls-auto-reload-interval", "0", 0, kIntMax, kHidden)
        .Described("In Valkey, how often certificates are reloaded.")
        .IgnoredBecause("the files are always checked for changes every second"),
    Bool<&Config::tls_prefer_server_ciphers>("tls-prefer-server-ciphers", "no")
        .Described("Choose the cipher by the server's order of preference instead of the client's."),
    Bool<&Config::tls_session_caching>("tls-session-caching", "yes").Described("Let clients resume TLS sessions."),
    String<&Config::tls_cert_file>("tls-cert-file", "", kEmptyIsUnset)
        .With(kNodeLocal)
        .Described("PEM file with the server's certificate."),
    String<&Config::tls_key_file>("tls-key-file", "", kEmptyIsUnset)
        .With(kNodeLocal)
        .Described("PEM file with the server's private key."),
    String<&Config::tls_key_file_pass>("tls-key-file-pass", "", kEmptyIsUnset | kSensitive)
        .With(kNodeLocal)
        .Described("Passphrase of tls-key-file."),
    String<&Config::tls_alt_cert_file>("tls-alt-cert-file", "", kEmptyIsUnset | kListedIfSet | kStrict)
        .With(kNodeLocal)
        .Described(
            "Second certificate of the server, with another key algorithm. Each client gets one that it supports."),
    String<&Config::tls_alt_key_file>("tls-alt-key-file", "", kEmptyIsUnset | kListedIfSet | kStrict)
        .With(kNodeLocal)
        .Described("Private key of tls-alt-cert-file."),
    String<&Config::tls_alt_key_file_pass>("tls-alt-key-file-pass", "",
                                           kEmptyIsUnset | kListedIfSet | kStrict | kSensitive)
        .With(kNodeLocal)
        .Described("Passphrase of tls-alt-key-file."),
    String<&Config::tls_client_cert_file>("tls-client-cert-file", "", kEmptyIsUnset)
        .With(kNodeLocal)
        .Described("Certificate for outgoing connections. If not set, tls-cert-file is used."),
    String<&Config::tls_client_key_file>("tls-client-key-file", "", kEmptyIsUnset)
        .With(kNodeLocal)
        .Described("Private key of tls-client-cert-file."),
    String<&Config::tls_client_key_file_pass>("tls-client-key-file-pass", "", kEmptyIsUnset | kSensitive)
        .With(kNodeLocal)
        .Described("Passphrase of tls-client-key-file."),
    String<&Config::tls_dh_params_file>("tls-dh-params-file", "", kEmptyIsUnset)
        .With(kNodeLocal)
        .Described("PEM file with Diffie-Hellman parameters."),
    String<&Config::tls_ca_cert_file>("tls-ca-cert-file", "", kEmptyIsUnset)
        .With(kNodeLocal)
        .Described("PEM file with the trusted certificate authorities."),
    String<&Config::tls_ca_cert_dir>("tls-ca-cert-dir", "", kEmptyIsUnset)
        .With(kNodeLocal)
        .Described("Directory with the trusted certificate authorities."),
    String<&Config::tls_protocols>("tls-protocols", "", kEmptyIsUnset)
        .Described("Allowed TLS versions, such as TLSv1.3. If not set, 1.2 and 1.3 are allowed."),
    String<&Config::tls_ciphers>("tls-ciphers", "", kEmptyIsUnset)
        .Described("OpenSSL cipher list for TLS 1.2 and earlier."),
    String<&Config::tls_ciphersuites>("tls-ciphersuites", "", kEmptyIsUnset)
        .Described("OpenSSL cipher suites for TLS 1.3."),
    String<&Config::tls_groups>("tls-groups", "", kEmptyIsUnset | kListedIfSet | kStrict)
        .Described("OpenSSL groups for the key exchange, such as X25519:P-256."),
    String<&Config::tls_expected_peer_name>("tls-expected-peer-name", "", kEmptyIsUnset | kListedIfSet | kStrict, {},
                                            RefusePeerNames)
        .Described("Host names, separated by spaces. The certificate of a cluster node, and of each server that this "
                   "one connects to, must have one of them."),
    Bool<&Config::cluster_bus_port_protected_mode>("cluster-bus-port-protected-mode", "no", kListedIfSet | kStrict)
        .Described("Refuse to run with a cluster bus that accepts connections without TLS."),

    Heading("Accepted for Redis 8 and Valkey 9",
            Int<kIgnored>("max-new-connections-per-cycle", "10", 1, 1000, kListedIfSet)
                .Described("In Redis and Valkey, limits the connections accepted per loop iteration.")
                .IgnoredBecause("a listener accepts one connection at a time, between other events")),
    Int<kIgnored>("max-new-tls-connections-per-cycle", "1", 1, 1000, kListedIfSet)
        .Described("In Redis and Valkey, limits the TLS connections accepted per loop iteration.")
        .IgnoredBecause("TLS handshakes run on their own threads"),
    Int<kIgnored>("prefetch-batch-max-size", "16", 0, 128, kListedIfSet)
        .Described("In Redis and Valkey, the number of keys prefetched together.")
        .IgnoredBecause(kOwnBatches),
    Int<kIgnored>("array-slice-size", "4096", 256, 65536, kListedIfSet)
        .Described("In Redis, tunes the storage of arrays.")
        .IgnoredBecause(kOtherArrays),
    Int<kIgnored>("array-sparse-kmax", "10", 0, 256, kListedIfSet)
        .Described("In Redis, tunes the storage of sparse arrays.")
        .IgnoredBecause(kOtherArrays),
    Int<kIgnored>("array-sparse-kmin", "5", 0, 256, kListedIfSet)
        .Described("In Redis, tunes the storage of sparse arrays.")
        .IgnoredBecause(kOtherArrays),
    Int<kIgnored>("cluster-compatibility-sample-ratio", "0", 0, 100, kListedIfSet)
        .Described("In Redis, samples commands that would fail in cluster mode.")
        .IgnoredBecause(kNotInInfo),
    Int<kIgnored>("cluster-slot-migration-max-archived-tasks", "32", 1, kIntMax, kHidden)
        .Described("In Redis, the number of finished migrations kept.")
        .IgnoredBecause("cluster-slot-migration-log-max-len sets that number"),
    Int<kIgnored>("cluster-slot-migration-sync-buffer-drain-timeout", "60000", 0, kLongMax, kHidden)
        .Described("In Redis, a time limit for the target of a slot migration to catch up.")
        .IgnoredBecause("the target applies changes as they arrive, so it has no buffer to drain"),
    Bool<kIgnored>("key-memory-histograms", "no", kListedIfSet)
        .Described("In Redis, collects histograms of memory per key.")
        .IgnoredBecause(kNotInInfo),
    Bool<kIgnored>("lazyexpire-nested-arbitrary-keys", "yes", kHidden)
        .Described("In Redis, controls the expiry of keys that SCAN and RANDOMKEY find in a transaction or script.")
        .IgnoredBecause(
            "it serves proxies that need each replicated transaction in one slot, which Tessera's replicas do not"),
    Int<kIgnored>("lookahead", "16", 1, kIntMax, kListedIfSet)
        .Described("In Redis, the number of pipelined commands parsed ahead.")
        .IgnoredBecause(kOwnBatches),
    Bool<kIgnored>("repl-rdb-channel", "yes", kHidden)
        .Described("In Redis, sends the snapshot to a replica over a second connection.")
        .IgnoredBecause(kOneChannel),
    Memory<kIgnored>("replica-full-sync-buffer-limit", "0", 0, kLongMax, kListedIfSet)
        .Described("In Redis, limits the writes that a replica buffers during a full synchronisation.")
        .IgnoredBecause(kOneChannel),
    Bool<kIgnored>("vset-force-single-threaded-execution", "no", kListedIfSet)
        .Described("In Redis, keeps vector set commands on the main thread.")
        .IgnoredBecause("it concerns the threads of Redis's module, and changes no reply"),
    Int<kIgnored>("hash-min-template-entries", "0", 0, kLongMax, kListedIfSet)
        .Described("In Redis, tunes when hashes share their field names.")
        .IgnoredBecause(kNoTemplates),
    Int<kIgnored>("hash-max-template-entries", "0", 0, kLongMax, kListedIfSet)
        .Described("In Redis, tunes when hashes share their field names.")
        .IgnoredBecause(kNoTemplates),
    Int<kIgnored>("hash-rdb-load-min-template-entries", "0", 0, kLongMax, kListedIfSet)
        .Described("In Redis, tunes when hashes share their field names.")
        .IgnoredBecause(kNoTemplates),
    Int<kIgnored>("hash-rdb-load-max-template-entries", "0", 0, kLongMax, kListedIfSet)
        .Described("In Redis, tunes when hashes share their field names.")
        .IgnoredBecause(kNoTemplates),
    Int<kIgnored>("hash-rdb-load-template-disassembly-threshold", "0", 0, kLongMax, kListedIfSet)
        .Described("In Redis, tunes when hashes share their field names.")
        .IgnoredBecause(kNoTemplates),
    String<kIgnored>("backupdirname", "backupdir", kImmutable | kListedIfSet)
        .Described("In Redis, the directory for the files of the BACKUP command.")
        .IgnoredBecause(kBackupTool),
    Int<kIgnored>("backup-sealed-ttl", "0", 0, kLongMax, kListedIfSet)
        .Described("In Redis, how long the files of the BACKUP command are kept.")
        .IgnoredBecause(kBackupTool),
    Bool<kIgnored>("bitmap-default-roaring", "no", kListedIfSet)
        .Described("In Redis, stores new bitmaps as compressed Roaring bitmaps.")
        .IgnoredBecause("bitmaps are always strings"),
    Bool<kIgnored>("stream-stats", "no", kListedIfSet)
        .Described("In Redis, collects histograms of consumer groups for INFO.")
        .IgnoredBecause(kNotInInfo),
    Bool<kIgnored>("off-cpu-tracking", "yes", kListedIfSet)
        .Described("In Redis, adds the CPU time to slow log entries.")
        .IgnoredBecause("the entries have the fields of Redis 7.2"),
    Bool<kIgnored>("json-legacy-rdb-depth-limit", "no", kListedIfSet)
        .Described("In Redis, limits the depth of JSON documents in RDB files and RESTORE.")
        .IgnoredBecause("their depth is always limited, to 512 levels"),
    Int<kIgnored>("repl-compression-max-latency", "100", 0, kIntMax, kListedIfSet)
        .Described("In Redis, how long compression may hold back the replication stream.")
        .IgnoredBecause(kPlainStream),
    Enum<kIgnored>("bgsave-default-method", "fork", kBgsaveMethodChoices, kListedIfSet)
        .Described("In Valkey, whether BGSAVE forks.")
        .IgnoredBecause(kNoFork),
    Bool<kIgnored>("forkless-infrastructure-enabled", "no", kImmutable | kListedIfSet)
        .Described("In Valkey, allows snapshots without a fork.")
        .IgnoredBecause(kNoFork),
    Enum<kIgnored>("forkless-policy", "require-fork", kForklessChoices, kListedIfSet)
        .Described("In Valkey, whether snapshots fork.")
        .IgnoredBecause(kNoFork),
    Bool<kIgnored>("repl-throttling-enabled", "no", kListedIfSet)
        .Described("In Valkey, slows writers down while a replica falls behind.")
        .IgnoredBecause("writers wait for replicas only with target-sync-replicas or WAIT; a replica that exceeds "
                        "client-output-buffer-limit synchronises again"),
    Int<kIgnored>("priority-preemptive-poll-interval-us", "2000", 0, kIntMax, kListedIfSet)
        .Described("In Valkey, how often a busy server checks its internal connections.")
        .IgnoredBecause("the cluster bus is always served before the clients"),
    Int<kIgnored>("hotkeys-top-k", "0", 0, 1000, kListedIfSet)
        .Described("In Valkey, the number of hot keys to track.")
        .IgnoredBecause(kHotKeysStart),
    Int<kIgnored>("hotkeys-sampling-percentage", "1", 1, 100, kListedIfSet)
        .Described("In Valkey, the share of accesses sampled for hot keys.")
        .IgnoredBecause(kHotKeysStart),
    Int<kIgnored>("hotkeys-window-seconds", "1", 1, 300, kListedIfSet)
        .Described("In Valkey, the period of a report on hot keys.")
        .IgnoredBecause(kHotKeysStart),
    String<kIgnored>("repl-compression", "no", kListedIfSet)
        .Described("In Valkey, compresses the replication stream.")
        .IgnoredBecause(kPlainStream),
    Enum<kIgnored>("cluster-config-save-behavior", "sync", kConfigSaveChoices, kListedIfSet)
        .Described("In Valkey, whether a failure to save nodes.conf stops the server.")
        .IgnoredBecause(
            "such a node always keeps running, and sends nothing that depends on the file until it is saved"),
    Int<kIgnored>("cluster-message-gossip-perc", "10", 1, 100, kHidden)
        .Described("In Valkey, the share of nodes described in each gossip message.")
        .IgnoredBecause("suspected nodes are always included, so failure detection does not depend on it"),
    String<kIgnored>("debug-context", "", kHidden | kEmptyIsUnset)
        .Described("In Valkey, a label for debugging.")
        .IgnoredBecause(kForItsTests),
    Bool<kIgnored>("dual-channel-replication-enabled", "no", kListedIfSet)
        .Described("In Valkey, sends the snapshot to a replica over a second connection.")
        .IgnoredBecause(kOneChannel),
    Bool<kIgnored>("enable-debug-assert", "no", kImmutable | kHidden)
        .Described("In Valkey, turns on additional assertions.")
        .IgnoredBecause(kForItsTests),
    Bool<kIgnored>("extended-redis-compatibility", "no", kListedIfSet)
        .Described("In Valkey, makes the server call itself Redis.")
        .IgnoredBecause("Tessera always reports a Redis version"),
    Bool<kIgnored>("lua-enable-insecure-api", "no", kProtected | kHidden)
        .Described("In Valkey, exposes deprecated Lua functions to scripts.")
        .IgnoredBecause(kSandbox),
    Int<kIgnored>("min-io-threads-avoid-copy-reply", "7", 0, kIntMax, kHidden)
        .Described("In Valkey, tunes when replies are sent without copying.")
        .IgnoredBecause(kOtherBuffers),
    Int<kIgnored>("min-string-size-avoid-copy-reply", "16384", 0, kIntMax, kHidden)
        .Described("In Valkey, tunes when replies are sent without copying.")
        .IgnoredBecause(kOtherBuffers),
    Int<kIgnored>("min-string-size-avoid-copy-reply-threaded", "65536", 0, kIntMax, kHidden)
        .Described("In Valkey, tunes when replies are sent without copying.")
        .IgnoredBecause(kOtherBuffers),
    Bool<kIgnored>("mptcp", "no", kImmutable | kListedIfSet)
        .Described("In Valkey, accepts Multipath TCP connections.")
        .IgnoredBecause(kPlainTcp),
    Enum<kIgnored>("rdb-version-check", "strict", kRdbVersionCheckChoices, kListedIfSet)
        .Described("In Valkey, whether to try loading RDB files of unknown versions.")
        .IgnoredBecause("a newer file is always tried, and refused at its first unknown record"),
    String<kIgnored>("rdma-bind", "", kMultiWord | kEmptyIsUnset | kListedIfSet)
        .With(kNodeLocal)
        .Described("In Valkey, the addresses for RDMA clients.")
        .IgnoredBecause(kNoRdma),
    Int<kIgnored>("rdma-completion-vector", "-1", -1, kIntMax, kImmutable | kListedIfSet)
        .Described("In Valkey, tunes RDMA connections.")
        .IgnoredBecause(kNoRdma),
    Int<kIgnored>("rdma-port", "0", 0, 65535, kListedIfSet)
        .With(kNodeLocal)
        .Described("In Valkey, the port for RDMA clients.")
        .IgnoredBecause(kNoRdma),
    Int<kIgnored>("rdma-rx-size", "1048576", 0, kIntMax, kImmutable | kListedIfSet)
        .Described("In Valkey, the size of the RDMA receive buffer.")
        .IgnoredBecause(kNoRdma),
    Bool<kIgnored>("repl-mptcp", "no", kImmutable | kListedIfSet)
        .Described("In Valkey, replicates over Multipath TCP.")
        .IgnoredBecause(kPlainTcp),
    Int<kIgnored>("tcp-keepalive-probes", "3", 0, kIntMax, kHidden)
        .Described("In Valkey, the number of TCP keepalive probes.")
        .IgnoredBecause("three probes are always sent, spread over the time of tcp-keepalive"),
};

}  // namespace

std::span<const Option> AllOptions() { return kOptions; }

const Option* FindOption(std::string_view name, std::span<const Option> options) {
  if (name.empty()) return nullptr;
  for (const Option& option : options) {
    if (protocol::EqualsIgnoreCase(option.name, name) || protocol::EqualsIgnoreCase(option.alias, name)) return &option;
  }
  return nullptr;
}

}  // namespace tessera::config
