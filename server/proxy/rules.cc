#include "server/proxy/rules.h"

#include <fmt/format.h>

#include <optional>

#include "protocol/request_writer.h"
#include "server/proxy/cross_slot/cross_slot.h"
#include "server/proxy/forwarding.h"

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

// A data port would be bad advice, because its snapshot has only one shard.
void RefuseReplication(const Request& request) {
  request.client.Refuse(
      request.row,
      fmt::format("ERR '{}' is not available on proxy-port. Use tessera-cluster backup or copy", request.row.name));
}

template <void (*kForward)(const Request&)>
void BetweenTransactions(const Request& request) {
  cross_slot::RunBetweenTransactions(request, kForward);
}

Rule RuleFor(Forwarding forwarding, bool may_block) {
  using enum Forwarding;
  constexpr bool kInPipeline = false;  // Rule::alone
  switch (forwarding) {
    case kByKeys:
    case kOneSlot:
    case kSlotBySlot:
      return {ToOwner, In::kShard, /*alone=*/may_block};
    case kWithFieldset:
      return {ToOwnerWithFieldset, In::kShard, kInPipeline};
    case kScriptCode:
    case kScriptDigest:
    case kFunction:
      return {ToOwnerAsScript, In::kShard, kInPipeline};
    case kWatch:
      return {ForwardWatch};
    case kExec:
      return {ForwardExec, In::kShard, kInPipeline};

    case kEntryNode:
    case kEndsWatches:
    case kReadsScripts:
      return {nullptr, In::kEntryNode};
    case kStateless:
      return {nullptr, In::kEither, kInPipeline};
    case kAnyNode:
      return {nullptr, In::kEither};
    case kSession:
      return {nullptr, In::kBoth};
    case kNextRequest:
      return {nullptr, In::kBoth, kInPipeline};

    case kAnyShard:
      return {ToAnyShard, In::kOnlyShard};
    case kReadsSettings:
      return {ToAnyShard};
    case kFirstShard:
    case kFirstShardOnce:
      return {ToFirstShard, In::kOnlyShard};

    case kAllKeys:
      return {BetweenTransactions<ReadAllKeys>, In::kAllShards};
    case kFlush:
      return {BetweenTransactions<FlushShards>, In::kAllShards};
    case kAllSlots:
      return {cross_slot::RunCommand, In::kAllShards};
    case kScan:
      return {ScanShards, In::kOnlyShard};
    case kWaitForWrites:
      return {WaitForShards, In::kShard};
    case kAllShards:
      return {ToShards};
    case kAllNodes:
    case kPromptNodes:
      return {ToNodes};
    case kCommandLog:
      return {ReadCommandLog};
    case kInfo:
      return {InfoOfCluster};
    case kDebug:
      return {ForwardDebug};

    case kSharedSetting:
      return {ShareSetting};
    case kSharedOptions:
      return {ShareOptions};
    case kSharedScript:
      return {ShareScript};
    case kFlushesScripts:
      return {ShareScriptFlush};
    case kSharedLibrary:
      return {ShareLibrary};

    case kClusterOnly:
      return {RefuseAsStandalone};
    case kNoReplication:
      return {RefuseReplication};
    case kRefused:
      break;
  }
  return {RefuseOnThisPort};
}

std::optional<Forwarding> ForwardingOf(const CommandTable& commands, const CommandRow& row, const CommandRow* parent) {
  if (!row.keys.empty() || !row.is_forwarded_as(Forwarding::kByKeys)) return row.across.forwarding;
  if (parent != nullptr && !parent->is_forwarded_as(Forwarding::kByKeys)) return parent->across.forwarding;
  if (row.name == "help") return Forwarding::kEntryNode;
  if (commands.ModuleOf(parent != nullptr ? *parent : row) == "search") return Forwarding::kFirstShard;
  return std::nullopt;
}

}  // namespace

bool CanSplit(Argv argv, const Splitting& splitting) {
  const auto& [step, head, tail] = splitting;
  if (step == 0 || (argv.size() - head - tail) % step != 0) return false;
  return protocol::RequestBytes(argv.first(head)) + protocol::RequestBytes(argv.last(tail)) <= kRepeatedBytesMax;
}

Rules::Rules(const CommandTable& commands) {
  const auto add = [&](const CommandRow& row, const CommandRow* parent) {
    const std::optional<Forwarding> forwarding = ForwardingOf(commands, row, parent);
    if (!forwarding && row.handler != nullptr) without_rule_.push_back(commands.FullName(row));
    Rule rule = RuleFor(forwarding.value_or(Forwarding::kRefused), row.has(kBlocking));
    rule.parent = parent;
    rules_.emplace(&row, rule);
  };
  for (const CommandRow* row : commands.rows()) {
    add(*row, nullptr);
    for (const CommandRow& subcommand : row->subcommands) add(subcommand, row);
  }
}

}  // namespace tessera::proxy
