#include "server/search/cluster/definition_sync.h"

#include <algorithm>
#include <utility>

#include "server/clients/blocking.h"
#include "server/cluster/cluster_shell.h"
#include "server/execution/execution_unit.h"
#include "server/execution/server_state.h"
#include "server/search/cluster/shard_protocol.h"
#include "server/search/commands/commands.h"
#include "server/search/indexes/deletion.h"
#include "server/search/queries/index_task.h"
#include "server/search/queries/local_query.h"
#include "server/search/state.h"

namespace tessera::search {
namespace {

constexpr int kSyncTickMs = 100;
constexpr uint64_t kTicksPerRoutineComparison = 10;
constexpr int64_t kSyncRetryMs = 1000, kSyncTimeoutMs = 5000, kDeletionTimeoutMs = 120'000;
// A node that learns of FT.DROPINDEX DD later than this keeps its documents: they may be new ones.
constexpr int64_t kDeleteDocumentsWithinMs = 10000;
constexpr size_t kApplyArgumentsPerEntry = 4, kEntriesPerApply = 1000;

std::vector<PeerClient::Command> ApplyCommands(Services& services, const std::vector<std::string>& entries) {
  Definitions& definitions = StateOf(services).definitions;
  std::vector<PeerClient::Command> commands;
  for (const std::string& entry : entries) {
    const auto record = definitions.records().find(entry);
    if (record == definitions.records().end()) continue;
    const bool deletes = LoopOf(services).now().mono_ms() < record->second.delete_documents_until_ms;
    AddToApplyCommands({entry, record->second.version, definitions.BodyOf(entry), deletes}, commands);
  }
  return commands;
}

// Returns false if the change has to wait for another slice of a deletion.
bool DeleteDocumentsFirst(CommandContext& ctx, std::string_view name, uint64_t version, bool requested) {
  const Indexes& indexes = CatalogOf(ctx.services).indexes();
  const auto found = indexes.find(name);
  if (found == indexes.end()) return true;
  const std::shared_ptr<LiveIndex> live = found->second;
  if (MayBlock(ctx) && IsDeleting(ctx, *live) && live->deletion.version != 0) {
    // A new index of this name must not get the old documents.
    if (version != live->deletion.version) return false;
    requested = true;  // another node may pass the same drop on without DD
  }
  if (!requested || DeleteDocuments(ctx, *live)) return true;
  live->deletion.version = version;
  return false;
}

// Returns an error, or nothing.
std::string ApplyIndex(CommandContext& ctx, std::string_view name, std::string_view body) {
  Catalog& catalog = CatalogOf(ctx.services);
  const auto found = catalog.indexes().find(name);
  const bool exists = found != catalog.indexes().end();
  if (body.empty()) {
    if (exists) catalog.Drop(name);
    return {};
  }
  if (exists && EncodeSchema(found->second->schema()) == body) return {};
  Schema schema;
  if (std::string error = DecodeSchema(body, schema); !error.empty()) return error;
  if (schema.name != name) return "ERR The definition is of another index";
  const bool scan = exists || !schema.skip_initial_scan;
  return catalog.Put(std::move(schema), scan);
}

void ApplyDefinitions(CommandContext& ctx) {
  if (ctx.argv.size() % kApplyArgumentsPerEntry != 1) return ctx.reply.Error(kSyntaxError);
  if (!CheckWholeIndex(ctx, {.prefixes = {""}}, KeyUse::kDelete)) return;  // it can change any index
  State& state = StateOf(ctx.services);
  state.definitions.Refresh();
  ctx.PropagateNothing();
  for (size_t i = 1; i < ctx.argv.size(); i += kApplyArgumentsPerEntry) {
    const std::string_view entry = ctx.argv[i], body = ctx.argv[i + 2];
    const std::optional<int64_t> version = protocol::ParseInt64(ctx.argv[i + 1]);
    const bool is_index = entry.starts_with(Definitions::kIndexKind), deletes = ctx.argv[i + 3] == "DD";
    if (!version || *version < 0 || (!is_index && !entry.starts_with(Definitions::kWordKind)))
      return ctx.reply.Error(kSyntaxError);
    const auto known = state.definitions.records().find(entry);
    // A replica and the AOF's reader follow the decision that the primary has made.
    if (ctx.session.kind == SessionKind::kNormal && known != state.definitions.records().end() &&
        known->second.version >= static_cast<uint64_t>(*version))
      continue;
    if (is_index &&
        !DeleteDocumentsFirst(ctx, entry.substr(1), static_cast<uint64_t>(*version), deletes && body.empty()))
      return CallAgainSoon(ctx, ctx.argv, nullptr);
    if (!is_index) {
      state.dictionaries.Set(entry.substr(1), !body.empty());
    } else if (const std::string error = ApplyIndex(ctx, entry.substr(1), body); !error.empty()) {
      return ctx.reply.Error(error);
    }
    Definitions::Record& record = state.definitions.Stamp(entry, static_cast<uint64_t>(*version));
    if (deletes) record.delete_documents_until_ms = ctx.now.mono_ms() + kDeleteDocumentsWithinMs;
    ++ctx.services.stats.dirty;
    ctx.Propagate({"FT._APPLY", entry, ctx.argv[i + 1], body, "KEEP"});
  }
  CatalogOf(ctx.services);  // as in ShareChange
  ctx.reply.Ok();
}

void ReplyVersions(CommandContext& ctx) {
  State& state = StateOf(ctx.services);
  state.definitions.Refresh();
  if (ctx.argv[2] == kIsFlushedQuestion) return ctx.reply.Integer(state.flushes.IsFlushed() ? 1 : 0);
  if (protocol::ParseUint64(ctx.argv[2]) == state.definitions.digest()) return ctx.reply.Ok();
  state.definition_sync.CompareSoon(std::string(ctx.argv[1]));
  ctx.reply.Array(2 * static_cast<int64_t>(state.definitions.records().size()));
  for (const auto& [entry, record] : state.definitions.records()) {
    ctx.reply.Bulk(entry);
    ctx.reply.Integer(static_cast<int64_t>(record.version));
  }
}

}  // namespace

bool TakesDefinitions(const cluster::NodeView& node) {
  return node.is(cluster::kPrimary) &&
         !node.is(cluster::kMyself | cluster::kFail | cluster::kHandshake | cluster::kNoAddress);
}

bool Succeeded(const PeerClient::Result& result) {
  return result.ok() && std::ranges::none_of(result.replies, &protocol::Reply::IsError);
}

void AddToApplyCommands(const EntryChange& change, std::vector<PeerClient::Command>& commands) {
  if (commands.empty() || commands.back().size() > kApplyArgumentsPerEntry * kEntriesPerApply)
    commands.push_back({"FT._APPLY"});
  commands.back().insert(commands.back().end(), {change.entry, std::to_string(change.version), change.body,
                                                 change.deletes_documents ? "DD" : "KEEP"});
}

DefinitionSync::DefinitionSync(Services& services) : services_(services) {
  if (services.cluster != nullptr) LoopOf(services).Every(kSyncTickMs, [this] { Tick(); });
}

void DefinitionSync::CompareSoon(const std::string& node) {
  if (const auto peer = peers_.find(node); peer != peers_.end()) peer->second.agreed_digest = 0;
}

void DefinitionSync::Tick() {
  if (services_.server_state.is_loading()) return;
  Definitions& definitions = StateOf(services_).definitions;
  definitions.Refresh();
  if (definitions.records().empty() || services_.server_state.is_replica()) return peers_.clear();

  const cluster::Core& core = services_.cluster->core();
  // A node that was emptied and reset must not drop indexes of the same names in the next cluster that it joins.
  if (core.nodes().size() == 1) definitions.ForgetRemoved();
  std::erase_if(peers_, [&core](const auto& peer) {
    const cluster::NodeView* node = core.Find(peer.first);
    return node == nullptr || !TakesDefinitions(*node);
  });
  if (++ticks_ % kTicksPerRoutineComparison == 0 && !peers_.empty()) {
    const uint64_t position = ticks_ / kTicksPerRoutineComparison % peers_.size();
    std::next(peers_.begin(), static_cast<ptrdiff_t>(position))->second.agreed_digest = 0;
  }
  for (const auto& [id, node] : core.nodes()) {
    if (!TakesDefinitions(node)) continue;
    const Peer& peer = peers_[id.str()];
    if (peer.call == nullptr && peer.agreed_digest != definitions.digest() &&
        peer.next_attempt_ms <= LoopOf(services_).now().mono_ms())
      Compare(id.str(), ClientPortOf(node.endpoint, services_.config));
  }
}

void DefinitionSync::Compare(const std::string& node, const PeerAddress& address) {
  const uint64_t digest = StateOf(services_).definitions.digest();
  const PeerClient::Command command = {"FT._VERSIONS", services_.cluster->core().self().str(), std::to_string(digest)};
  const auto done = [this, node, address, digest](const PeerClient::Result& result) {
    Peer& peer = peers_[node];
    const std::unique_ptr<PeerCall> ended = std::move(peer.call);
    if (!Succeeded(result)) {
      peer.next_attempt_ms = LoopOf(services_).now().mono_ms() + kSyncRetryMs;
      return;
    }
    peer.agreed_digest = digest;
    if (result.replies[0].type == protocol::Reply::Type::kArray) SendMissing(node, address, result.replies[0]);
  };
  peers_[node].call =
      services_.peers.Call({.peer = address, .commands = {command}, .timeout_ms = kSyncTimeoutMs}, done);
}

void DefinitionSync::SendMissing(const std::string& node, const PeerAddress& address, const protocol::Reply& versions) {
  if (services_.server_state.is_loading() || services_.server_state.is_replica()) return;
  std::map<std::string_view, uint64_t> theirs;
  for (size_t i = 0; i + 1 < versions.elements.size(); i += 2)
    theirs[versions.elements[i].text] = static_cast<uint64_t>(versions.elements[i + 1].integer);
  Definitions& definitions = StateOf(services_).definitions;
  definitions.Refresh();
  std::vector<std::string> newer;
  for (const auto& [entry, record] : definitions.records())
    if (record.version > theirs[entry]) newer.push_back(entry);
  if (newer.empty()) return;
  const auto done = [this, node](const PeerClient::Result& result) {
    Peer& peer = peers_[node];
    const std::unique_ptr<PeerCall> ended = std::move(peer.call);
    if (Succeeded(result)) return;
    peer.agreed_digest = 0;
    peer.next_attempt_ms = LoopOf(services_).now().mono_ms() + kSyncRetryMs;
  };
  peers_[node].call = services_.peers.Call(
      {.peer = address, .commands = ApplyCommands(services_, newer), .timeout_ms = kSyncTimeoutMs}, done);
}

void ShareChange(CommandContext& ctx, std::vector<std::string> entries, DropDocuments documents,
                 std::function<void(protocol::ReplyWriter&)> reply) {
  Services& services = ctx.services;
  CatalogOf(services);  // so that it clears new dictionaries at the next FLUSHALL
  if (services.cluster == nullptr || services.server_state.is_replica() || services.server_state.is_loading())
    return reply(ctx.reply);

  Definitions& definitions = StateOf(services).definitions;
  const bool deletes = documents == DropDocuments::kYes;
  for (const std::string& entry : entries) {
    Definitions::Record& record = definitions.StampNow(entry);
    if (deletes) record.delete_documents_until_ms = ctx.now.mono_ms() + kDeleteDocumentsWithinMs;
  }
  // FT.ALIASUPDATE also changes the index that had the alias. That change goes first.
  const std::vector<std::string> others = definitions.Refresh();
  entries.insert(entries.begin(), others.begin(), others.end());

  const std::vector<PeerClient::Command> commands = ApplyCommands(services, entries);
  if (ctx.propagation == CommandContext::Propagation::kForced) ctx.PropagateIn(ctx.session.db, ctx.argv);
  for (const PeerClient::Command& command : commands)
    ctx.PropagateIn(0, std::vector<std::string_view>(command.begin(), command.end()));

  std::vector<PeerClient::Request> requests;
  std::vector<bool> has_slots;  // of each request's node; a spare has no documents
  bool shard_is_missing = false;
  for (const auto& [id, node] : services.cluster->core().nodes()) {
    if (TakesDefinitions(node)) {
      has_slots.push_back(node.slot_count > 0);
      requests.push_back({.peer = ClientPortOf(node.endpoint, ctx.config),
                          .commands = commands,
                          .timeout_ms = deletes ? kDeletionTimeoutMs : kSyncTimeoutMs,
                          .connect_timeout_ms = kConnectTimeoutMs});
    } else {
      shard_is_missing |= node.slot_count > 0 && !node.is(cluster::kMyself);
    }
  }
  // MULTI and scripts cannot wait. Their changes spread in the background.
  if (commands.empty() || services.unit.nested()) return reply(ctx.reply);

  struct Wait {
    std::unique_ptr<PeerCall> call;
    bool incomplete = false;
  };
  const auto wait = std::make_shared<Wait>();
  wait->incomplete = shard_is_missing;
  auto finish = [wait, deletes, reply = std::move(reply)](protocol::ReplyWriter& out) {
    if (deletes && wait->incomplete)
      return out.Error("CLUSTERDOWN The index was dropped, but a shard did not answer and may keep its documents");
    reply(out);
  };
  if (requests.empty()) return finish(ctx.reply);
  // The change has happened, so the reply is the same if the client is unblocked early.
  services.blocking.Block(ctx.session, BlockKind::kExternal, 0,
                          [finish = std::move(finish)](Session& session, WakeReason) { finish(session.reply); });
  wait->call = services.peers.CallAll(std::move(requests), [&services, &session = ctx.session, raw = wait.get(),
                                                            has_slots](const std::vector<PeerClient::Result>& results) {
    for (size_t i = 0; i < results.size(); ++i) raw->incomplete |= has_slots[i] && !Succeeded(results[i]);
    services.blocking.Wake(session, WakeReason::kReady);
  });
}

std::span<const CommandRow> DefinitionSyncCommands() {
  constexpr uint64_t kInternal = kAdmin | kNoScript | kSystemCommand;
  static constexpr CommandRow kCommands[] = {
      SearchCommand("ft._apply", -5, kWrite | kInternal, ApplyDefinitions,
                    "Takes definitions from another node of the cluster."),
      SearchCommand("ft._versions", 3, kReadOnly | kInternal, ReplyVersions,
                    "Compares definitions with another node of the cluster."),
  };
  return kCommands;
}

}  // namespace tessera::search
