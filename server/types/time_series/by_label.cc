// Runs a LabelQuery on this node and, in a cluster, on the primary of every other shard.
//
// A shard answers TS._SHARD with the slots that it serves and its series:
//   [slot bitmap, [key, [name, value ...], packed times, packed values] ...]
// The query fails unless the bitmaps cover all assigned slots, so a failover or migration cannot hide series silently.
#include <algorithm>
#include <cstring>
#include <memory>
#include <utility>

#include "server/acl/users.h"
#include "server/clients/blocking.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/peer_request.h"
#include "server/execution/execution_unit.h"
#include "server/types/time_series/label_index.h"
#include "server/types/time_series/label_query.h"
#include "server/values/types.h"

namespace tessera::time_series {
namespace {

constexpr size_t kSlotBitmapBytes = store::kSlotCount / 8;
constexpr CommandRow kReader = {.name = "ts.mget", .arity = 2, .flags = kReadOnly, .keys = kReadsKey};

// For the parsed query, where each value of a list becomes a string. Returns false after an error reply.
bool HoldArguments(CommandContext& ctx, RequestBudget& budget) {
  for (const std::string_view argument : ctx.argv)
    budget.Take(argument.size() +
                (1 + static_cast<size_t>(std::ranges::count(argument, ','))) * 2 * sizeof(std::string));
  return budget.Check(ctx.reply);
}

// Returns false after an error reply.
bool FindOnThisNode(CommandContext& ctx, const LabelQuery& query, Found& found, RequestBudget& budget) {
  if (ctx.services.cluster != nullptr && ctx.services.cluster->core().ComparesWithReplicas()) {
    ctx.reply.Error("TRYAGAIN TSDB: this node has restarted, and a replica may have more data");
    return false;
  }
  uint64_t values = 0;
  for (std::string& key : ctx.services.types.StateOf<LabelIndex>(kType).Find(ctx.session.db, query.matchers)) {
    const Series* series = PeekSeries(ctx, key);
    if (series == nullptr) continue;
    Rows rows = query.reads_samples() ? QuerySeries(ctx, key, *series, query.range, budget) : Rows();
    if (query.range.with_empty && (values += rows.values.size()) > kEmptyBucketsMax) budget.Fail(kTooManyBuckets);
    if (!query.exclude_empty || rows.size() > 0) {
      budget.Take(query.BytesOf(key, series->labels()));
      found[std::move(key)] = {series->labels(), std::move(rows)};
    }
    if (!budget.Check(ctx.reply)) return false;
  }
  return true;
}

// As in Redis, samples need access to every key that matches. Lists of names leave the other keys out.
// `command` is the ACL number of the client's command, which is judged as if it named each key.
bool ApplyKeyPatterns(Session& session, size_t command, protocol::ReplyWriter& reply, const LabelQuery& query,
                      Found& found) {
  if (session.user->unlimited()) return true;
  acl::Request request;
  const size_t denied = std::erase_if(found, [&](const auto& entry) {
    const std::string_view argv[] = {kReader.name, entry.first};
    request.Begin(command, kReader, argv, session.db);
    return !session.user->Judge(request).allowed();
  });
  if (denied == 0 || !query.reads_samples()) return true;
  reply.Error(
      "ERR TSDB: current user doesn't have read permission to one or more keys that match the specified filter");
  return false;
}

// Of the slots whose owner passes the test.
template <typename Test>
std::string SlotBitmap(const cluster::Core& core, Test test) {
  std::string bitmap(kSlotBitmapBytes, '\0');
  for (uint32_t slot = 0; slot < store::kSlotCount; ++slot)
    if (const cluster::NodeView* owner = core.OwnerOf(static_cast<cluster::Slot>(slot));
        owner != nullptr && test(*owner))
      bitmap[slot / 8] = static_cast<char>(bitmap[slot / 8] | 1 << (slot % 8));
  return bitmap;
}

bool IsOwnShard(const cluster::Core& core, const cluster::NodeView& primary) {
  return primary.id == (core.me().is(cluster::kReplica) ? core.me().primary : core.me().id);
}

template <typename T>
std::string_view Packed(const std::vector<T>& numbers) {
  return {reinterpret_cast<const char*>(numbers.data()), numbers.size() * sizeof(T)};
}

template <typename T>
std::vector<T> Unpacked(std::string_view bytes) {
  std::vector<T> numbers(bytes.size() / sizeof(T));
  if (!numbers.empty()) std::memcpy(numbers.data(), bytes.data(), numbers.size() * sizeof(T));
  return numbers;
}

// A query that waits for the other shards.
struct Gathering {
  // Returns why the shard's answer is of no use, or nothing.
  std::string Take(const PeerClient::Result& result) {
    if (!result.ok()) return result.failure;
    const protocol::Reply& reply = result.replies.front();
    for (const std::string_view limit : {kOverBudget, kTooManyBuckets})
      if (reply.IsError() && reply.text == limit) budget->Fail(limit);
    if (reply.IsError()) return reply.text;
    if (reply.elements.empty() || reply.elements[0].text.size() != kSlotBitmapBytes) return "its reply is malformed";
    for (size_t i = 0; i < kSlotBitmapBytes; ++i)
      missing[i] = static_cast<char>(missing[i] & ~reply.elements[0].text[i]);
    for (const protocol::Reply& entry : std::span(reply.elements).subspan(1)) {
      if (entry.elements.size() != 4) return "its reply is malformed";
      FoundSeries series = {.rows = {std::max<size_t>(1, query.range.aggregators.size()),
                                     Unpacked<int64_t>(entry.elements[2].text),
                                     Unpacked<double>(entry.elements[3].text)}};
      if (series.rows.values.size() != series.rows.size() * series.rows.width) return "its reply is malformed";
      const std::vector<protocol::Reply>& labels = entry.elements[1].elements;
      for (size_t i = 0; i + 1 < labels.size(); i += 2) series.labels.emplace_back(labels[i].text, labels[i + 1].text);
      const size_t row_bytes = entry.elements[2].text.size() + entry.elements[3].text.size();
      if (!budget->Take(query.BytesOf(entry.elements[0].text, series.labels) + row_bytes)) break;
      found.emplace(entry.elements[0].text, std::move(series));
    }
    return {};
  }

  void Answer(Session& session) {
    if (!budget->Check(session.reply)) return;
    if (failure.empty() && missing.find_first_not_of('\0') != std::string::npos) failure = "its slots have just moved";
    if (!failure.empty()) return session.reply.Error("TRYAGAIN TSDB: a shard did not answer the query: " + failure);
    if (ApplyKeyPatterns(session, command, session.reply, query, found)) query.Reply(session.reply, found, *budget);
  }

  size_t command;
  LabelQuery query;
  Found found;
  std::shared_ptr<RequestBudget> budget;
  std::string missing;  // a bitmap of the slots that no shard has answered for
  std::string failure = "the wait was interrupted";
  std::unique_ptr<PeerCall> call;
};

std::vector<PeerClient::Request> RequestsToOtherShards(const CommandContext& ctx) {
  constexpr int64_t kTimeoutMs = 10'000;
  if (ctx.services.cluster == nullptr) return {};
  const cluster::Core& core = ctx.services.cluster->core();
  PeerClient::Command command = {"TS._SHARD", std::string(ctx.row.name)};
  command.insert(command.end(), ctx.argv.begin() + 1, ctx.argv.end());
  std::vector<PeerClient::Command> setup;
  if (ctx.session.db != 0) setup.push_back({"SELECT", std::to_string(ctx.session.db)});
  std::vector<PeerClient::Request> requests;
  for (const auto& [id, node] : core.nodes())
    if (node.slot_count > 0 && !IsOwnShard(core, node))
      requests.push_back({ClientPortOf(node.endpoint, ctx.config), {command}, setup, kTimeoutMs});
  return requests;
}

}  // namespace

void QueryByLabel(CommandContext& ctx) {
  const auto budget = std::make_shared<RequestBudget>(ctx);
  if (!HoldArguments(ctx, *budget)) return;
  protocol::ArgReader args(ctx.argv);
  LabelQuery query = LabelQuery::Parse(ctx.row.name, args);
  if (!args.ok()) return ctx.reply.Error(args.error());
  std::vector<PeerClient::Request> requests = RequestsToOtherShards(ctx);
  if (!requests.empty() && (ctx.session.kind != SessionKind::kNormal || ctx.services.unit.nested()))
    return ctx.reply.Error("ERR TSDB: a query over several shards cannot run inside MULTI or a script");
  Found found;
  if (!FindOnThisNode(ctx, query, found, *budget)) return;
  if (requests.empty()) {
    if (ApplyKeyPatterns(ctx.session, ctx.services.users.NumberOf(ctx.row), ctx.reply, query, found))
      query.Reply(ctx.reply, found, *budget);
    return;
  }

  const cluster::Core& core = ctx.services.cluster->core();
  for (PeerClient::Request& request : requests) request.budget = budget;
  const auto is_elsewhere = [&](const cluster::NodeView& owner) { return !IsOwnShard(core, owner); };
  const auto state = std::make_shared<Gathering>(Gathering{ctx.services.users.NumberOf(ctx.row), std::move(query),
                                                           std::move(found), budget, SlotBitmap(core, is_elsewhere)});
  Blocking& blocking = ctx.services.blocking;
  // The blocked client owns the state, so the requests end if it leaves.
  blocking.Block(ctx.session, BlockKind::kExternal, 0, [state](Session& session, WakeReason reason) {
    if (!ReplyIfForced(session, reason)) state->Answer(session);
  });
  state->call = ctx.services.peers.CallAll(
      std::move(requests),
      [&blocking, &session = ctx.session, &gathering = *state](const std::vector<PeerClient::Result>& results) {
        gathering.failure.clear();
        for (const PeerClient::Result& result : results)
          if (gathering.failure.empty()) gathering.failure = gathering.Take(result);
        blocking.Wake(session, WakeReason::kReady);
      });
}

void QueryShard(CommandContext& ctx) {
  if (ctx.services.cluster == nullptr) return ctx.reply.Error("ERR This instance has cluster support disabled");
  RequestBudget budget(ctx);
  if (!HoldArguments(ctx, budget)) return;
  protocol::ArgReader args(ctx.argv, 2);
  const LabelQuery query = LabelQuery::Parse(ctx.argv[1], args);
  if (!args.ok()) return ctx.reply.Error(args.error());
  Found found;
  if (!FindOnThisNode(ctx, query, found, budget) ||
      !ApplyKeyPatterns(ctx.session, ctx.services.users.NumberOf(ctx.row), ctx.reply, query, found))
    return;
  const cluster::Core& core = ctx.services.cluster->core();
  ctx.reply.Array(static_cast<int64_t>(1 + found.size()));
  ctx.reply.Bulk(SlotBitmap(core, [&](const cluster::NodeView& owner) { return IsOwnShard(core, owner); }));
  for (const auto& [key, series] : found) {
    ctx.reply.Array(4);
    ctx.reply.Bulk(key);
    ctx.reply.Array(static_cast<int64_t>(2 * series.labels.size()));
    for (const auto& [name, value] : series.labels) {
      ctx.reply.Bulk(name);
      ctx.reply.Bulk(value);
    }
    ctx.reply.Bulk(Packed(series.rows.times));
    ctx.reply.Bulk(Packed(series.rows.values));
  }
}

}  // namespace tessera::time_series
