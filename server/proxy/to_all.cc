// Commands that go to every shard, or to every node.
#include <algorithm>
#include <utility>

#include "protocol/ascii.h"
#include "protocol/error_kind.h"
#include "protocol/request_writer.h"
#include "server/proxy/forwarding.h"
#include "server/proxy/info_totals.h"
#include "server/proxy/proxy.h"
#include "server/proxy/statistics.h"

namespace tessera::proxy {
namespace {

OutboundLinks& CurrentLinks(const Request& request) {
  request.client.proxy().links().Refresh();
  return request.client.proxy().links();
}

Part BeginPartForNode(const Request& request, std::shared_ptr<OutboundLink> node) {
  Part part = BeginPart(request, -1);
  part.node = std::move(node);
  return part;
}

// For Part::silence_ms_max. Only a report can do without a shard.
uint16_t SilenceMsMax(const Request& request, const OutboundLink& link, bool is_report) {
  constexpr uint16_t kIdleNodeMs = 100;
  if (link.owns_slots()) return is_report ? kSilenceMsMax : 0;
  const bool adds_little = !link.peer.has_clients && (is_report || request.row.group == Group::kConnection);
  return adds_little ? kIdleNodeMs : kSilenceMsMax;
}

// This node comes first. A silent node still gets a command that has an effect.
std::vector<Part> BeginPartsForNodes(const Request& request, bool is_report) {
  std::vector<Part> parts;
  for (const auto& [id, link] : CurrentLinks(request).all()) {
    const uint16_t silence_ms_max = SilenceMsMax(request, *link, is_report);
    if (!link->is_local && (!link->is_up() || (is_report && link->IsSilentFor(silence_ms_max)))) continue;
    Part& part = *parts.insert(link->is_local ? parts.begin() : parts.end(), BeginPartForNode(request, link));
    part.is_impatient = is_report;
    part.silence_ms_max = silence_ms_max;
  }
  return parts;
}

void SendToEach(const Request& request, std::vector<Part> parts, Finish finish) {
  for (Part& part : parts) {
    if (&part != parts.data()) AppendDirective(part.request, Directive::kRepeated);
    protocol::AppendCommand(request.argv, &part.request);
  }
  request.client.queue().Add(std::move(parts), std::move(finish));
}

// Leaves out the nodes that could not be asked, unless that is all of them.
std::span<Part> WithoutMissingNodes(std::span<Part> parts) {
  const auto end = std::stable_partition(parts.begin(), parts.end(),
                                         [](const Part& part) { return part.slot >= 0 || !part.refused; });
  return end == parts.begin() ? parts : std::span<Part>(parts.begin(), end);
}

Finish FinishBy(const Request& request, Merge merge) {
  return [kept = std::make_shared<KeptRequest>(request), merge](std::span<Part> parts) {
    MergeParts(kept->request.client.session(), merge, kept->views, WithoutMissingNodes(parts));
  };
}

void MergeShards(const Request& request, Merge merge) {
  SendToEach(request, BeginPartsForShards(request), FinishBy(request, merge));
}

bool IsPrimary(const Request& request, const OutboundLink& link) {
  const cluster::NodeView* node = request.client.services().cluster->core().Find(link.id.view());
  return node != nullptr && node->is(cluster::kPrimary);
}

// Whether a reply to WAIT or WAITAOF has the counts that the command asks for.
bool Satisfies(std::string_view reply, Argv command) {
  std::vector<std::string_view> counts = protocol::RawElements(reply);
  if (counts.empty()) counts = {reply};
  for (size_t i = 0; i < counts.size() && i + 1 < command.size(); ++i)
    if (std::cmp_less(protocol::RawInteger(counts[i]), NumberIn(command[i + 1]))) return false;
  return true;
}

// A shard executes its part only if it has exactly the slots that this node expects.
std::vector<Part> BeginPartsForSettledShards(const Request& request) {
  std::vector<Part> parts = BeginPartsForShards(request);
  for (Part& part : parts)
    if (const OutboundLink* owner = CurrentLinks(request).OwnerOf(part.slot))
      AppendDirective(part.request, Directive::kSlots, {DigestOfSlots(owner->slots)});
  return parts;
}

bool WasSettled(const Part& part) { return protocol::RawText(part.reply) != kOtherSlotsError; }

// A key may move from a primary that is not flushed yet to one that is. The second round deletes it there.
void FlushWhileSlotsMove(const std::shared_ptr<KeptRequest>& kept, int rounds) {
  const Request& request = kept->request;
  std::vector<Part> parts = BeginPartsForShards(request);
  for (const auto& [id, link] : CurrentLinks(request).all())
    if (!link->owns_slots() && IsPrimary(request, *link)) parts.push_back(BeginPartForNode(request, link));
  SendToEach(request, std::move(parts), [kept, rounds](std::span<Part> answered) {
    Session& session = kept->request.client.session();
    if (ReplyIfPartFailed(session, WithoutMissingNodes(answered))) return;
    if (rounds == 1) {
      session.reply.Ok();
    } else {
      FlushWhileSlotsMove(kept, rounds - 1);
    }
  });
}

}  // namespace

std::vector<Part> BeginPartsForShards(const Request& request) {
  std::vector<Part> parts;
  for (const auto& [id, link] : CurrentLinks(request).all())
    if (link->owns_slots()) parts.push_back(BeginKeylessPart(request, link->first_slot));
  if (parts.empty()) parts.push_back(BeginKeylessPart(request, 0));
  return parts;
}

void ToShards(const Request& request) { MergeShards(request, MergeFor(request.row.across.merging)); }

void ToNodes(const Request& request) {
  const bool is_report = request.row.is_forwarded_as(Forwarding::kPromptNodes);
  SendToEach(request, BeginPartsForNodes(request, is_report), FinishBy(request, MergeFor(request.row.across.merging)));
}

void ReadCommandLog(const Request& request) {
  SendToEach(
      request, BeginPartsForShards(request), [kept = std::make_shared<KeptRequest>(request)](std::span<Part> parts) {
        Client& client = kept->request.client;
        if (ReplyIfPartFailed(client.session(), parts)) return;
        const config::Config& config = client.services().config;
        const std::string_view log = kept->views.back();
        const int64_t most = protocol::EqualsIgnoreCase(log, "large-request") ? config.commandlog_large_request_max_len
                             : protocol::EqualsIgnoreCase(log, "large-reply") ? config.commandlog_large_reply_max_len
                                                                              : config.slowlog_max_len;
        const std::vector<std::string_view> all = RepliesOf(parts);
        const Replies replies = {kept->views, all, client.session().out, client.session().reply};
        if (kept->request.row.across.merging == Merging::kSum) return CountLogEntries(replies, most);
        NewestLogEntries(replies, most);
      });
}

// One shard can ask the others, and covers each key once while slots move. But it needs several times the memory of the
// reply. So this node joins long lists itself if it can.
void ReadAllKeys(const Request& request) {
  const bool is_list = request.row.across.merging == Merging::kJoinAggregates;
  if (!is_list) return ToAnyShard(request);
  SendToEach(request, BeginPartsForSettledShards(request),
             [kept = std::make_shared<KeptRequest>(request)](std::span<Part> answered) {
               if (!std::ranges::all_of(answered, WasSettled)) return ToAnyShard(kept->request);
               MergeParts(kept->request.client.session(), JoinAggregates, {}, answered);
             });
}

void FlushShards(const Request& request) {
  std::vector<Part> parts = BeginPartsForSettledShards(request);
  SendToEach(request, std::move(parts), [kept = std::make_shared<KeptRequest>(request)](std::span<Part> answered) {
    Session& session = kept->request.client.session();
    const auto end = std::stable_partition(answered.begin(), answered.end(), WasSettled);
    if (ReplyIfPartFailed(session, std::span<Part>(answered.begin(), end))) return;
    if (end == answered.end()) {
      session.reply.Ok();
    } else {
      FlushWhileSlotsMove(kept, 2);
    }
  });
}

void WaitForShards(const Request& request) {
  CurrentLinks(request);
  const Argv counts = request.argv.subspan(1, request.argv.size() - 2);
  const std::string_view none = counts.size() == 1 ? ":0\r\n" : "*2\r\n:0\r\n:0\r\n";
  std::string condition;
  protocol::AppendCommand(counts, &condition);
  const RequestQueue::Writes writes = request.client.queue().WritesWithout(condition);
  // A primary that was replaced cannot confirm that its successor has the writes.
  const bool may_be_lost = writes.may_be_lost || !std::ranges::all_of(writes.nodes, [&](const auto& node) {
                             return IsPrimary(request, *node);
                           });
  std::vector<Part> parts;
  if (writes.nodes.empty() || writes.slots_have_moved || may_be_lost) {
    parts = BeginPartsForShards(request);
    for (Part& part : parts)
      if (writes.slots_have_moved) AppendDirective(part.request, Directive::kWroteAll);
  } else {
    for (const auto& node : writes.nodes) parts.push_back(BeginPartForNode(request, node));
  }
  SendToEach(
      request, std::move(parts),
      [kept = std::make_shared<KeptRequest>(request), condition, writes, may_be_lost, none](std::span<Part> answered) {
        Client& client = kept->request.client;
        for (Part& part : answered) {
          const bool is_replica = IsErrorOf(part.reply, ErrorKind::kWaitOnReplica);
          const bool is_doubtful = may_be_lost || (!writes.nodes.empty() && part.attempts != 0);
          if (part.refused || is_replica || (is_doubtful && !protocol::IsRawError(part.reply))) part.reply = none;
        }
        if (ReplyIfPartFailed(client.session(), answered)) return;
        client.queue().ForgetDoubts();
        for (const Part& part : answered)
          if (part.node != nullptr && (writes.slots_have_moved || std::ranges::count(writes.nodes, part.node) != 0))
            client.queue().SetConfirmed(*part.node, Satisfies(part.reply, kept->views) ? condition : "");
        MergeParts(client.session(), Minimum, {}, answered);
      });
}

void InfoOfCluster(const Request& request) {
  SendToEach(request, BeginPartsForNodes(request, true), [&client = request.client](std::span<Part> parts) {
    if (protocol::IsRawError(parts[0].reply)) return client.session().out.Append(parts[0].reply);
    std::vector<NodeInfo> nodes;
    for (const Part& part : parts)
      if (!protocol::IsRawError(part.reply)) nodes.push_back({protocol::RawText(part.reply), part.node->owns_slots()});
    const auto shards =
        std::ranges::count_if(client.proxy().links().all(), [](const auto& link) { return link.second->owns_slots(); });
    client.session().reply.Verbatim(
        "txt", InfoTotals(nodes, static_cast<size_t>(shards), client.services().config.proxy_port));
  });
}

void ForwardDebug(const Request& request) {
  const std::string name = protocol::LowerAscii(request.argv[1]);
  if (IsAmong(name,
              "loadaof pause-cron populate quicklist-packed-threshold reload set-active-expire "
              "set-skip-checksum-validation"))
    return MergeShards(request, AllSucceed);
  if (name == "digest") return MergeShards(request, CombineDigests);
  if (name == "replicate")
    return request.client.Refuse(request.row, "ERR This subcommand of DEBUG is not available on proxy-port");
  if (!IsAmong(name, "digest-value htstats-key object sdslen") || request.argv.size() < 3)
    return request.client.RunHereNow(request.row, request.argv);
  const int slot = request.client.proxy().hash_prefixes().SlotOf(request.argv[2]);
  for (const std::string_view key : request.argv.subspan(2))
    if (name == "digest-value" && request.client.proxy().hash_prefixes().SlotOf(key) != slot)
      return RefuseCrossSlot(request);
  SendToEach(request, {BeginKeylessPart(request, slot)}, FinishBy(request, AllSucceed));
}

}  // namespace tessera::proxy
