// The asking side of a query across shards. shards.h describes the exchange.
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <unordered_set>
#include <utility>

#include "server/clients/blocking.h"
#include "server/cluster/cluster_shell.h"
#include "server/execution/execution_unit.h"
#include "server/search/cluster/shard_protocol.h"
#include "server/search/cluster/shards.h"
#include "server/search/engine/aggregate/stages.h"
#include "server/search/state.h"

namespace tessera::search {
namespace {

// How long a query starts again and again while slots or definitions are changing.
constexpr int64_t kSettleMs = 5000;
// What a shard gets on top of the query's timeout, for the network and its other clients.
constexpr int64_t kShardSlackMs = 5000;
constexpr int kSlicedAttempts = 2;
constexpr auto kMergeSlice = std::chrono::milliseconds(1);

std::string EncodePatterns(const CommandContext& ctx) {
  aggregate::Row row;
  for (std::string& pattern : PermittedPatterns(ctx, KeyUse::kRead))
    row.push_back(aggregate::Value::String(std::move(pattern)));
  return aggregate::EncodeRow(row);
}

// Owned by the blocked session, so that a client that leaves cancels it.
class Gathering {
 public:
  Gathering(CommandContext& ctx, std::string index, ShardQuery query)
      : services_(ctx.services),
        core_(ctx.services.cluster->core()),
        session_(ctx.session),
        index_(std::move(index)),
        patterns_(EncodePatterns(ctx)),
        query_(std::move(query)),
        give_up_ms_(ctx.now.mono_ms() + kSettleMs) {}

  // Nothing may wake the client while its handler runs.
  void Start() {
    timer_ = LoopOf(services_).After(0, [this] { AskOwners(); });
  }

  void Reply(protocol::ReplyWriter& reply) {
    if (query_.budget->exceeded()) return reply.Error(query_.budget->error());
    if (!error_.empty()) return reply.Error(error_);
    query_.reply(reply, results_, warning_);
  }

 private:
  using Results = std::vector<PeerClient::Result>;

  PeerClient::Command CommandFor(std::string_view scope, std::string imports = {}) const {
    PeerClient::Command command = {
        "FT._SHARD",        query_.task,        index_,    std::to_string(definition_hash_),
        std::string(scope), std::move(imports), patterns_, attempts_ > kSlicedAttempts ? "AT-ONCE" : "SLICED"};
    command.insert(command.end(), query_.arguments.begin(), query_.arguments.end());
    return command;
  }

  void AddRequest(const cluster::NodeView& node, std::vector<PeerClient::Command> commands) {
    PeerAddress address = ClientPortOf(node.endpoint, services_.config);
    if (node.is(cluster::kFail)) return NoteMissing(node.id.str(), "it has failed");
    asked_.push_back(node.id.str());
    requests_.push_back(
        {.peer = std::move(address),
         .commands = std::move(commands),
         .timeout_ms = query_.timeout_ms == 0 ? 0 : std::min<int64_t>(query_.timeout_ms, INT32_MAX) + kShardSlackMs,
         .connect_timeout_ms = kConnectTimeoutMs,
         .budget = query_.budget});
  }

  void Send(void (Gathering::*next)()) {
    if (!error_.empty()) return Wake();
    if (requests_.empty()) return (this->*next)();
    call_ = services_.peers.CallAll(std::exchange(requests_, {}), [this, next](Results results) {
      const std::vector<std::string> asked = std::exchange(asked_, {});
      for (size_t i = 0; i < results.size(); ++i) Take(asked[i], results[i]);
      (this->*next)();
    });
  }

  void AskOwners() {
    ++attempts_;
    held_results_.emplace(*query_.budget);
    results_.clear();
    moving_ = {};
    moving_keys_.clear();
    imports_.clear();
    covered_.reset();
    excused_.reset();
    warning_.clear();
    unsettled_.clear();
    first_step_ = true;
    definition_hash_ = StateOf(services_).definitions.HashOfIndex(index_);
    if (definition_hash_ == 0) return Fail(MissingIndexError(index_));
    if (!core_.ok() && !query_.some_shards) return Fail("CLUSTERDOWN The cluster is down");
    assigned_.reset();
    for (const auto& [id, node] : core_.nodes()) {
      if (node.slot_count == 0) continue;
      assigned_ |= node.slots;
      AddRequest(node, {CommandFor("STABLE"), CommandFor("MIGRATING")});
    }
    Send(&Gathering::AskTargets);
  }

  void AskTargets() {
    if ((assigned_ & ~covered_ & ~excused_).any()) unsettled_ = kSlotsMovedError;
    first_step_ = false;
    if (!unsettled_.empty()) return Conclude();
    for (auto& [target, imports] : imports_) {
      if (const cluster::NodeView* node = core_.Find(target))
        AddRequest(*node, {CommandFor("IMPORTING", std::move(imports))});
      else
        unsettled_ = kSlotsMovedError;
    }
    Send(&Gathering::Conclude);
  }

  void Conclude() {
    if (!error_.empty() || query_.budget->exceeded()) return Wake();
    if (!unsettled_.empty()) {
      if (LoopOf(services_).now().mono_ms() >= give_up_ms_) return Fail(unsettled_);
      timer_ = LoopOf(services_).After(std::min(attempts_, 50), [this] { AskOwners(); });
      return;
    }
    moving_.total = moving_.rows.size();
    results_.push_back(std::move(moving_));
    Merge();
  }

  void Merge() {
    const auto end = std::chrono::steady_clock::now() + kMergeSlice;
    while (query_.merge_some != nullptr && query_.merge_some(results_)) {
      if (std::chrono::steady_clock::now() < end) continue;
      timer_ = LoopOf(services_).After(0, [this] { Merge(); });
      return;
    }
    Wake();
  }

  void Take(const std::string& node, PeerClient::Result& result) {
    if (!result.ok()) return NoteMissing(node, result.failure);
    for (size_t i = 0; i < result.replies.size(); ++i) {
      protocol::Reply& reply = result.replies[i];
      if (reply.IsError()) return TakeError(node, reply.text);
      if (!TakeReply(reply.elements, !first_step_ || i > 0)) return NoteMissing(node, "its reply is not valid");
    }
  }

  void TakeError(const std::string& node, const std::string& error) {
    if (error == kOtherDefinitionError) StateOf(services_).definition_sync.CompareSoon(node);
    if (error.starts_with("TRYAGAIN")) {
      unsettled_ = error;
      return;
    }
    // These come from the node's state, and all others from the query.
    for (const std::string_view start : {"ERR unknown command", "NOAUTH", "NOPERM", "LOADING", "MASTERDOWN", "BUSY"})
      if (error.starts_with(start)) return NoteMissing(node, error.substr(0, error.find(", with args")));
    if (error_.empty()) error_ = error;
  }

  bool TakeReply(std::vector<protocol::Reply>& reply, bool moving) {
    if (reply.size() < kReplyRows) return false;
    if (first_step_) {
      const cluster::SlotSet slots = DecodeSlots(reply[kReplySlots].text);
      if ((covered_ & slots).any()) unsettled_ = kSlotsMovedError;
      covered_ |= slots;
      const std::optional<aggregate::Row> targets = aggregate::DecodeRow(reply[kReplyTargets].text);
      if (!targets) return false;
      for (size_t i = 0; i + 1 < targets->size(); i += 2)
        imports_.emplace_back((*targets)[i].text, (*targets)[i + 1].text);
    }
    ShardResult& result = moving ? moving_ : results_.emplace_back();
    result.total = static_cast<uint64_t>(reply[kReplyTotal].integer);
    result.timed_out |= reply[kReplyTimedOut].integer != 0;
    if (result.timed_out && warning_.empty()) warning_ = kTimeoutError;
    for (size_t i = kReplyRows; i + 1 < reply.size(); i += 2) {
      if (moving && !moving_keys_.insert(reply[i].text).second) continue;
      std::optional<aggregate::Row> values = aggregate::DecodeRow(reply[i + 1].text);
      if (!values) return false;
      if (!query_.budget->Take(aggregate::MemoryBytesOf(*values) + sizeof(ShardRow) + reply[i].text.size())) break;
      result.rows.push_back({std::move(reply[i].text), std::move(*values)});
    }
    return true;
  }

  void NoteMissing(const std::string& id, std::string_view reason) {
    const cluster::NodeView* node = core_.Find(id);
    if (node != nullptr) excused_ |= node->slots;
    const std::string name =
        node == nullptr ? id
                        : fmt::format("{}:{}", node->endpoint.ip, ClientPortOf(node->endpoint, services_.config).port);
    warning_ = fmt::format("The shard at {} did not answer: {}", name, reason);
    if (!query_.some_shards && error_.empty()) error_ = "CLUSTERDOWN " + warning_;
  }

  void Fail(std::string error) {
    error_ = std::move(error);
    Wake();
  }

  // Destroys this object.
  void Wake() { services_.blocking.Wake(session_, WakeReason::kReady); }

  Services& services_;
  const cluster::Core& core_;
  Session& session_;
  const std::string index_, patterns_;
  ShardQuery query_;
  const int64_t give_up_ms_;
  int attempts_ = 0;
  std::string error_;
  std::unique_ptr<PeerCall> call_;
  std::unique_ptr<EventLoop::Timer> timer_;

  // ---- of the current attempt
  uint64_t definition_hash_ = 0;
  bool first_step_ = true;
  std::vector<PeerClient::Request> requests_;
  std::vector<std::string> asked_;
  cluster::SlotSet assigned_, covered_, excused_;
  std::vector<std::pair<std::string, std::string>> imports_;
  std::optional<ByteBudget::Scope> held_results_;
  std::vector<ShardResult> results_;
  ShardResult moving_;
  std::unordered_set<std::string> moving_keys_;
  std::string unsettled_;  // why the attempt must be repeated
  std::string warning_;
};

}  // namespace

ShardQuery ShardQueryFor(std::string_view task, Arguments arguments, const QueryRequest& request) {
  ShardQuery query = {.task = std::string(task),
                      .arguments = {arguments.begin(), arguments.end()},
                      .timeout_ms = request.timeout_ms,
                      .some_shards = request.some_shards,
                      .budget = request.query.options.budget};
  query.arguments.insert(query.arguments.end(), {"DIALECT", std::to_string(request.query.options.dialect), "TIMEOUT",
                                                 std::to_string(request.timeout_ms)});
  return query;
}

bool SpansShards(const Services& services) {
  if (services.cluster == nullptr) return false;
  const cluster::Core& core = services.cluster->core();
  const cluster::NodeId& primary = core.me().is(cluster::kReplica) ? core.me().primary : core.self();
  const auto is_other_owner = [&](const auto& entry) { return entry.second.slot_count > 0 && entry.first != primary; };
  // A new node may have the definitions before it knows of any owner of slots. A restarted one may lack documents.
  return core.Figures().slots_assigned == 0 || std::ranges::any_of(core.nodes(), is_other_owner) ||
         core.Migrating().any() || core.InTransit().any() || core.ComparesWithReplicas();
}

void AskShards(CommandContext& ctx, const LiveIndex& index, ShardQuery query) {
  if (ctx.services.unit.nested() && ctx.services.cluster->core().ComparesWithReplicas())
    return ctx.reply.Error("TRYAGAIN This node has restarted, and a replica may have more data");
  if (ctx.services.unit.nested())
    return ctx.reply.Error("ERR A query that needs other shards cannot run inside MULTI or a script");
  const auto gathering = std::make_shared<Gathering>(ctx, index.schema().name, std::move(query));
  ctx.services.blocking.Block(ctx.session, BlockKind::kExternal, 0, [gathering](Session& session, WakeReason why) {
    if (why == WakeReason::kReady)
      gathering->Reply(session.reply);
    else if (!ReplyIfForced(session, why))
      session.reply.Error(kTimeoutError);
  });
  gathering->Start();
}

}  // namespace tessera::search
