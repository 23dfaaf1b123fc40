// The background work of SharedCatalog: carries out what cluster/catalog/repair.h decides.
#include <utility>

#include "cluster/core.h"
#include "server/clients/clients.h"
#include "server/cluster/shards/shared_catalog.h"
#include "server/execution/execution_unit.h"
#include "server/execution/server_state.h"
#include "server/records/log.h"

namespace tessera::shards {
namespace {

using cluster::catalog::Horizon;
using cluster::catalog::Report;

// In a list of versions, the horizon follows this byte in place of an entry's name.
constexpr char kHorizonMark = '\0';

void WriteReport(protocol::ReplyWriter& reply, const Report& report) {
  const std::string horizon = report.horizon.Encode();
  if (report.agrees) return reply.Bulk(horizon);
  reply.Array(2 * static_cast<int64_t>(report.versions.size() + 1));
  reply.Bulk(kHorizonMark + horizon);
  reply.Integer(0);
  for (const auto& [entry, version] : report.versions) {
    reply.Bulk(entry);
    reply.Integer(static_cast<int64_t>(version));
  }
}

Report ParseReport(const protocol::Reply& reply) {
  if (reply.type != protocol::Reply::Type::kArray)
    return {.agrees = true, .horizon = Horizon::Decode(reply.text).value_or(Horizon())};
  Report report;
  for (size_t i = 0; i + 1 < reply.elements.size(); i += 2) {
    const std::string& entry = reply.elements[i].text;
    if (entry.starts_with(kHorizonMark))
      report.horizon = Horizon::Decode(std::string_view(entry).substr(1)).value_or(Horizon());
    else
      report.versions[entry] = static_cast<cluster::catalog::Version>(reply.elements[i + 1].integer);
  }
  return report;
}

cluster::catalog::Membership MembershipOf(const cluster::Core& core) {
  cluster::catalog::Membership membership = {.self = core.self()};
  if (core.me().is(cluster::kReplica)) membership.primary = core.me().primary;
  for (const auto& [id, node] : core.nodes())
    if (!node.is(cluster::kMyself | cluster::kHandshake))
      membership.others.push_back({id, node.is(cluster::kPrimary), !node.is(cluster::kFail | cluster::kNoAddress)});
  return membership;
}

}  // namespace

void SharedCatalog::OnVersions(CommandContext& ctx) {
  const uint64_t own = ledger().digest();
  const uint64_t digest = protocol::ParseUint64(ctx.argv[2]).value_or(~own);
  if (cluster::NodeId::IsValid(ctx.argv[1])) {
    repair_.OnAsked(cluster::NodeId(ctx.argv[1]), digest == own);
    // No node repairs a replica, so its list of versions would be sent for nothing.
    if (digest != own && node_.state.is_replica())
      return ctx.reply.Error("TRYAGAIN This replica has other definitions");
  }
  const Report report = cluster::catalog::ReportOn(ledger_, digest);
  WriteReport(ctx.reply, report);
}

void SharedCatalog::Tick() {
  if (node_.state.is_loading()) return;
  Refresh();
  if (!repair_.in_use()) return;
  std::erase_if(cascades_until_ms_, [this](const auto& cascade) { return cascade.second <= now_ms(); });
  for (const cluster::NodeId& peer : repair_.Tick(now_ms(), MembershipOf(node_.shards.core()))) Compare(peer);
  Save();
}

void SharedCatalog::Compare(const cluster::NodeId& peer) {
  const Command command = {"FT._VERSIONS", node_.shards.core().self().str(), std::to_string(ledger_.digest())};
  calls_[peer] = node_.shards.Send({{peer, {command}}}, [this, peer](const std::vector<Response>& responses) {
    const auto ended = calls_.extract(peer);
    if (responses[0].error || node_.state.is_loading()) return repair_.OnFailure(now_ms(), peer);
    OnReport(peer, ParseReport(responses[0].replies[0]));
  });
}

void SharedCatalog::OnReport(const cluster::NodeId& peer, const Report& report) {
  Refresh();
  const cluster::catalog::Repair::Actions actions = repair_.OnReport(now_ms(), peer, report);
  // The replication offset must not move during a manual failover. The next comparison finds the entries again.
  if (keeps_versions() && !node_.clients.writes_paused(now_ms())) {
    Discard(actions.discard);
    Renew(actions.renew);
  }
  Save();
  if (actions.send.empty()) return;
  std::vector<Command> commands = ApplyCommands(ChangesOf(actions.send));
  if (commands.empty() || !keeps_versions()) return repair_.OnFailure(now_ms(), peer);
  calls_[peer] = node_.shards.Send({{peer, std::move(commands)}}, [this, peer](const std::vector<Response>& responses) {
    const auto ended = calls_.extract(peer);
    responses[0].error ? repair_.OnFailure(now_ms(), peer) : repair_.OnSent(now_ms(), peer);
  });
}

void SharedCatalog::Discard(const std::vector<std::string>& entries) {
  if (entries.empty()) return;
  log::Notice("Dropping {} shared definitions that the cluster has removed since this node's files were written",
              entries.size());
  for (const std::string& entry : entries)
    if (KindOf(entry) != nullptr && !Apply({entry})) Propagate({Change{entry}});
}

void SharedCatalog::Renew(const std::vector<std::string>& entries) {
  const cluster::catalog::Version version = NextVersion();
  for (const std::string& entry : entries)
    if (KindOf(entry) != nullptr) Record(entry, version, /*own=*/true);
  Propagate(ChangesOf(entries));
}

void SharedCatalog::Propagate(const std::vector<Change>& changes) {
  for (const Command& command : ApplyCommands(changes))
    node_.unit.Propagate(0, std::vector<std::string_view>(command.begin(), command.end()));
}

}  // namespace tessera::shards
