#include "server/search/cluster/flushes.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "server/clients/blocking.h"
#include "server/cluster/cluster_shell.h"
#include "server/execution/server_state.h"
#include "server/search/cluster/shard_protocol.h"
#include "server/search/queries/index_task.h"
#include "server/search/state.h"

namespace tessera::search {
namespace {

// Only the versions that exist now are replaced, so an index that is created meanwhile stays.
std::vector<PeerClient::Command> CommandsToRemoveAll(const Definitions& definitions) {
  std::vector<PeerClient::Command> commands;
  for (const auto& [entry, record] : definitions.records())
    if (record.hash != 0) AddToApplyCommands({.entry = entry, .version = record.version + 1}, commands);
  return commands;
}

void PropagateAll(CommandContext& ctx, const std::vector<PeerClient::Command>& commands) {
  for (const PeerClient::Command& command : commands)
    ctx.PropagateIn(0, std::vector<std::string_view>(command.begin(), command.end()));
}

// A node gives version 1 to the definitions that it has from a Redis primary. Its replicas have no versions for these
// yet, and would drop them at the flush.
void PropagateInheritedVersions(CommandContext& ctx, Definitions& definitions) {
  std::vector<PeerClient::Command> commands;
  for (const auto& [entry, record] : definitions.records())
    if (record.version == 1) AddToApplyCommands({entry, record.version, definitions.BodyOf(entry)}, commands);
  PropagateAll(ctx, commands);
}

void RemoveAllHere(CommandContext& ctx, State& state) {
  PropagateAll(ctx, CommandsToRemoveAll(state.definitions));
  state.catalog.DropAll();
  const Definitions::Records records = state.definitions.records();
  for (const auto& [entry, record] : records)
    if (record.hash != 0) state.definitions.Stamp(entry, record.version + 1);
}

}  // namespace

// The two exchanges of one flush.
class Flushes::Round {
 public:
  Round(Flushes& owner, std::vector<PeerAddress> peers, std::weak_ptr<Session*> client)
      : owner_(owner),
        services_(owner.services_),
        peers_(std::move(peers)),
        client_(std::move(client)),
        removals_(CommandsToRemoveAll(StateOf(services_).definitions)) {
    const PeerClient::Command question = {"FT._VERSIONS", services_.cluster->core().self().str(),
                                          std::string(kIsFlushedQuestion)};
    Send({question}, [this](const Results& results) {
      const auto is_flushed = [](const PeerClient::Result& result) {
        return Succeeded(result) && result.replies[0].integer == 1;
      };
      if (!std::ranges::all_of(results, is_flushed)) return End();
      // This node gets the removals as a command too, so that they pass the checks of a write and are propagated.
      peers_.push_back(ClientPortOf(services_.cluster->core().me().endpoint, services_.config));
      Send(removals_, [this](const Results&) { End(); });
    });
  }

 private:
  using Results = std::vector<PeerClient::Result>;

  void Send(const std::vector<PeerClient::Command>& commands, std::function<void(Results)> done) {
    std::vector<PeerClient::Request> requests;
    requests.reserve(peers_.size());
    for (const PeerAddress& peer : peers_)
      requests.push_back({.peer = peer, .commands = commands, .connect_timeout_ms = kConnectTimeoutMs});
    call_ = services_.peers.CallAll(std::move(requests), std::move(done));
  }

  // Destroys this object.
  void End() {
    if (const std::shared_ptr<Session*> client = client_.lock()) services_.blocking.Wake(**client, WakeReason::kReady);
    owner_.rounds_.remove_if([this](const Round& round) { return &round == this; });
  }

  Flushes& owner_;
  Services& services_;
  std::vector<PeerAddress> peers_;
  const std::weak_ptr<Session*> client_;
  const std::vector<PeerClient::Command> removals_;
  std::unique_ptr<PeerCall> call_;
};

Flushes::Flushes(Services& services) : services_(services) {}

Flushes::~Flushes() = default;

bool Flushes::IsFlushed() const {
  return services_.keyspace.db(0).size() == 0 || (LoopOf(services_).now().mono_ms() < flushed_until_ms_ &&
                                                  StateOf(services_).definitions.digest() == flushed_digest_);
}

bool Flushes::Begin(CommandContext& ctx) {
  constexpr int64_t kSeriesMs = 2000;
  if (services_.cluster == nullptr || !CatalogOf(services_).has_definitions()) return false;
  State& state = StateOf(services_);
  state.definitions.Refresh();
  // Definitions without versions come from a Redis primary, whose flush drops them.
  if (state.definitions.records().empty()) return false;
  if (services_.server_state.is_replica() || services_.server_state.is_loading()) {
    state.catalog.KeepDefinitionsAtFlush();  // if the primary drops them, FT._APPLY follows
    return false;
  }

  const cluster::Core& core = services_.cluster->core();
  std::vector<PeerAddress> peers;
  bool shard_is_missing = false;
  for (const auto& [id, node] : core.nodes()) {
    if (TakesDefinitions(node))
      peers.push_back(ClientPortOf(node.endpoint, ctx.config));
    else
      shard_is_missing |= node.slot_count > 0 && !node.is(cluster::kMyself);
  }
  if (peers.empty() && !shard_is_missing) {
    RemoveAllHere(ctx, state);
    return false;
  }
  state.catalog.KeepDefinitionsAtFlush();
  PropagateInheritedVersions(ctx, state.definitions);
  flushed_until_ms_ = ctx.now.mono_ms() + kSeriesMs;
  flushed_digest_ = state.definitions.digest();
  // A node without slots is emptied before it leaves the cluster, and that must not drop the cluster's indexes.
  if (shard_is_missing || core.me().slot_count == 0 || !MayBlock(ctx)) return false;

  const auto client = std::make_shared<Session*>(&ctx.session);
  rounds_.emplace_back(*this, std::move(peers), client);
  // The flush has happened, so the reply is the same if the client is unblocked early.
  services_.blocking.Block(ctx.session, BlockKind::kExternal, 0,
                           [client](Session& session, WakeReason) { session.reply.Ok(); });
  return true;
}

}  // namespace tessera::search
