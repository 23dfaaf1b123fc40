#include "server/proxy/rules.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "protocol/ascii.h"
#include "protocol/request_writer.h"
#include "server/proxy/cross_slot/cross_slot.h"
#include "server/proxy/forwarding.h"
#include "server/proxy/statistics.h"

namespace tessera::proxy {
namespace {

using In = Rule::InTransaction;

void RefuseAsStandalone(const Request& request) {
  request.client.Refuse(request.row, "ERR This instance has cluster support disabled");
}

void RefuseOnThisPort(const Request& request) {
  request.client.Refuse(request.row, fmt::format("ERR '{}' is not available on proxy-port. Use the data port of a node",
                                                 request.client.services().commands.FullName(request.row)));
}

template <void (*kForward)(const Request&)>
void BetweenTransactions(const Request& request) {
  cross_slot::RunBetweenTransactions(request, kForward);
}
template <Merge kMerge>
void MergeShards(const Request& request) {
  ToShards(request, kMerge);
}
template <Merge kMerge, bool kImpatient>
void MergeNodes(const Request& request) {
  ToNodes(request, kMerge, kImpatient);
}

constexpr Rule kByKey = {ToOwner, In::kShard, false};
constexpr Rule kAsScript = {ToOwnerAsScript, In::kShard, false};
constexpr Rule SplitRule(Splitting splitting, Merge merge = nullptr) {
  return {ToOwner, In::kShard, false, splitting, merge};
}
constexpr Rule kHere = {nullptr, In::kEntryNode};
constexpr Rule kHereAtOnce = {nullptr, In::kEither, false};
constexpr Rule kAnyShard = {ToAnyShard, In::kOnlyShard};
constexpr Rule kFirstShard = {ToFirstShard, In::kOnlyShard};
template <Merge kMerge, void (*kForward)(const Request&) = ToAnyShard>  // that shard asks the others
constexpr Rule kAllKeys = {BetweenTransactions<kForward>, In::kAllShards, true, {}, kMerge};
template <Merge kMerge>
constexpr Rule kShards = {MergeShards<kMerge>};
template <Merge kMerge, bool kImpatient = false>
constexpr Rule kNodes = {MergeNodes<kMerge, kImpatient>};
constexpr Rule kNoCluster = {RefuseAsStandalone};
constexpr Rule kRefused = {RefuseOnThisPort};

struct NamedRule {
  std::string_view names;  // a container stands for its subcommands that have neither keys nor an entry
  Rule rule;
};

constexpr NamedRule kRules[] = {
    // Keys
    {"del exists touch unlink", SplitRule({.step = 1}, Sum)},
    {"mget", SplitRule({.step = 1})},
    {"mset", SplitRule({.step = 2}, AllSucceed)},
    {"ft.mget", SplitRule({.step = 1, .head = 2})},
    {"json.mget", SplitRule({.step = 1, .tail = 1})},
    {"json.mset", SplitRule({.step = 3}, AllSucceed)},
    {"ts.madd", SplitRule({.step = 3})},
    {"himport|set", {ToOwnerWithFieldset, In::kShard, false}},
    {"eval eval_ro evalsha evalsha_ro fcall fcall_ro", kAsScript},
    {"dbsize", kAllKeys<Sum>},
    {"keys", kAllKeys<JoinAggregates>},
    {"randomkey", kAllKeys<AnyValue>},
    {"scan", {ScanShards, In::kOnlyShard}},
    {"flushall flushdb", kAllKeys<AllSucceed, FlushShards>},
    {"wait waitaof", {WaitForShards, In::kShard}},

    // The connection
    {"echo multi ping time", kHereAtOnce},
    {"client|caching", {nullptr, In::kBoth, false}},
    {"himport select", {nullptr, In::kBoth}},
    {"auth client discard hello monitor quit readonly readwrite reset unwatch", kHere},
    {"watch", {ForwardWatch}},
    {"exec", {ForwardExec, In::kShard, false}},
    {"psubscribe punsubscribe ssubscribe subscribe sunsubscribe unsubscribe", kHere},
    {"publish pubsub", {nullptr, In::kEither}},

    // Settings
    {"acl|deluser acl|setuser function|delete function|flush function|restore script|flush", {ShareSetting}},
    {"config|set", {ShareOptions}},
    {"script|load", {ShareScript}},
    {"function|load", {ShareLibrary}},
    {"function|dump function|list", {ToAnyShard}},
    {"acl|load acl|save config|resetstat config|rewrite ft.config memory|purge", kNodes<AllSucceed>},

    // Administration
    {"info", {InfoOfCluster}},
    {"client|list", kNodes<JoinTexts, true>},
    {"client|kill", kNodes<SumOrAnySuccess>},
    {"client|unblock", kNodes<Sum>},
    {"client|pause client|unpause", kNodes<AllSucceed>},
    {"function|kill script|kill", kNodes<SumOrAnySuccess>},
    {"function|stats", kShards<Longest>},
    {"bgrewriteaof bgsave save", kShards<AllSucceed>},
    {"lastsave", kShards<Minimum>},
    {"commandlog|get commandlog|len slowlog|get slowlog|len", {ReadCommandLog}},
    {"acl|log", kNodes<NewestDenials>},
    {"latency|latest", kShards<LatestSpikes>},
    {"latency|history", kShards<AllSpikes>},
    {"latency|histogram", kShards<SumHistograms>},
    {"latency|reset", kNodes<Maximum>},
    {"commandlog|reset slowlog|reset hotkeys|reset hotkeys|start hotkeys|stop", kShards<AllSucceed>},
    {"hotkeys|get", kShards<HottestKeys>},
    {"debug", {ForwardDebug}},
    {"acl command config latency lolwut memory module pfselftest role script|exists script|show", kHere},

    // Queries that reach the other shards by themselves. The rest of search goes to the first shard, which keeps the
    // cursors.
    {"ft.search ts.mget ts.mrange ts.mrevrange ts.queryindex ts.querylabels", kAnyShard},

    {"asking cluster clusterscan", kNoCluster},
    {"swapdb", kAnyShard},  // which refuses it
    {"failover psync replconf replicaof script|debug shutdown slaveof sync trimslots", kRefused},
    {"copy-apply copy-end copy-keys copy-read copy-record copy-state", kRefused},
    {"ft._apply ft._shard ft._versions ts._shard", kRefused},
};

std::optional<Rule> RuleNamed(std::string_view name) {
  for (const NamedRule& entry : kRules)
    if (IsAmong(name, entry.names)) return entry.rule;
  return std::nullopt;
}

std::optional<Rule> RuleOf(const CommandTable& commands, const CommandRow& row, const CommandRow* parent) {
  if (const auto own = RuleNamed(commands.FullName(row))) return own;
  if (!row.keys.empty()) return row.has(kBlocking) ? Rule{ToOwner, In::kShard} : kByKey;
  if (const auto inherited = parent != nullptr ? RuleNamed(parent->name) : std::nullopt) return inherited;
  if (row.name == "help") return kHere;
  if (commands.ModuleOf(parent != nullptr ? *parent : row) == "search") return kFirstShard;
  return std::nullopt;
}

}  // namespace

bool Splitting::Fits(Argv argv) const {
  return step != 0 && (argv.size() - head - tail) % step == 0 &&
         protocol::RequestBytes(argv.first(head)) + protocol::RequestBytes(argv.last(tail)) <= kRepeatedBytesMax;
}

Rules::Rules(const CommandTable& commands) {
  const auto add = [&](const CommandRow& row, const CommandRow* parent) {
    const std::optional<Rule> rule = RuleOf(commands, row, parent);
    if (!rule && row.handler != nullptr) without_rule_.push_back(commands.FullName(row));
    (rules_[&row] = rule.value_or(kRefused)).parent = parent;
  };
  for (const CommandRow* row : commands.rows()) {
    add(*row, nullptr);
    for (const CommandRow& subcommand : row->subcommands) add(subcommand, row);
  }
}

std::vector<std::string_view> Rules::Names() {
  std::vector<std::string_view> names;
  for (const NamedRule& entry : kRules)
    for (const std::string_view name : protocol::SplitFields(entry.names, ' ')) names.push_back(name);
  return names;
}

}  // namespace tessera::proxy
