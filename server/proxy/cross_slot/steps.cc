#include "server/proxy/cross_slot/steps.h"

#include <utility>

#include "cluster/transactions/participant.h"
#include "protocol/error_kind.h"
#include "protocol/request_writer.h"
#include "server/proxy/proxy.h"

namespace tessera::proxy::cross_slot {
namespace {

using cluster::transactions::EncodeSlots;

// Of a request, without its anchors and its work. Spare capacity of a large request would count as data.
constexpr size_t kStepBytesMax = 160;

Coordinator::Kind KindOf(const Plan& plan) {
  if (plan.may_need_other_keys || (plan.uses_copies && plan.writes)) return Coordinator::Kind::kComputed;
  return plan.writes ? Coordinator::Kind::kWrites : Coordinator::Kind::kReads;
}

}  // namespace

Steps::Steps(Proxy& proxy, const Session& session, const Plan& plan, Shards& shards)
    : proxy_(proxy),
      session_(session),
      shards_(shards),
      databases_(plan.locked_databases),
      writes_(plan.writes),
      has_script_(plan.has_script),
      kind_(KindOf(plan)),
      coordinator_(kind_, shards.all().size()),
      id_(proxy.NextTransactionId()),
      began_us_(proxy.loop().now().mono_us) {}

int64_t Steps::ElapsedMs() const { return (MonotonicUs() - began_us_) / 1000; }

// commands/cluster/cluster_transactions.cc describes the requests.
Part Steps::PartOf(const Coordinator::Step& step, Part part) {
  Shard& shard = shards_.all()[step.shard];
  const std::string_view verb = transactions::kVerbNames[static_cast<size_t>(step.verb)];
  part.writes = step.verb == Verb::kDecide || step.verb == Verb::kCommit || step.verb == Verb::kResolve;
  if (!shard.used_keys.empty()) AppendDirective(part.request, Directive::kTouch, {std::exchange(shard.used_keys, {})});
  if (step.locks && !std::exchange(shard.is_locked, true)) AppendLock(part.request, Directive::kLock, shard.slots);
  if (step.verb == Verb::kRelease) {
    protocol::AppendCommand({"CLUSTER", "TXN", verb, id_}, &part.request);
  } else if (step.verb == Verb::kCommit || step.verb == Verb::kResolve) {
    part.slot = shard.anchor;  // so that it follows a failover
    part.node = nullptr;
    const std::string anchor = std::to_string(shard.anchor), time = std::to_string(shard.now_ms);
    Words words = {"CLUSTER", "TXN", verb, id_, anchor};
    if (HasCommonTime() && step.verb == Verb::kCommit) words.push_back(time);
    protocol::AppendCommand(words, &part.request);
  } else {
    const bool has_effects = kind_ == Coordinator::Kind::kComputed && step.verb != Verb::kRead;
    const bool only_locks = kind_ == Coordinator::Kind::kWrites && step.verb == Verb::kRead;
    std::string work = only_locks ? "" : std::exchange(shard.work, {});
    work.insert(0, HeadOfWork(shard, step.verb, has_effects));
    const std::string anchors = AnchorsFor(step.verb);
    part.request.reserve(part.request.size() + anchors.size() + work.size() + kStepBytesMax);
    protocol::AppendCommand(
        {"CLUSTER", "TXN", verb, id_, std::to_string(has_effects ? shard.now_ms : 0), anchors, work}, &part.request);
  }
  return part;
}

void Steps::AppendLock(std::string& out, Directive directive, std::span<const cluster::Slot> slots) const {
  const std::string list = EncodeSlots(slots), route = std::to_string(shards_.Route());
  const std::string databases = std::to_string(databases_);
  AppendDirective(out, directive, {id_, writes_ ? "w" : "r", list, route, databases});
}

std::string Steps::HeadOfWork(const Shard& shard, Verb verb, bool has_effects) const {
  std::string items = has_effects ? "" : shard.conditions;
  if (has_script_ && !has_effects) AppendItem(items, transactions::Item::kNoTouch, 0, {""});
  if (has_effects && may_exceed_memory_) AppendItem(items, transactions::Item::kMayExceedMemory, 0, {""});
  if (HasCommonTime() && verb == Verb::kDecide)
    AppendItem(items, transactions::Item::kSettings, 0,
               {std::to_string(shard.now_ms), std::to_string(session_.reply.version())});
  return items;
}

std::string Steps::AnchorsFor(Verb verb) const {
  if (verb != Verb::kPrepare && verb != Verb::kDecide) return {};
  const std::span<const size_t> writers = coordinator_.writers();
  std::vector<cluster::Slot> anchors;
  for (const size_t writer : verb == Verb::kPrepare ? writers.first(1) : writers.subspan(1))
    anchors.push_back(shards_.all()[writer].anchor);
  return EncodeSlots(anchors);
}

Steps::Result Steps::ResultOf(const Coordinator::Step& step, const Part& part) {
  Shard& shard = shards_.all()[step.shard];
  const bool is_by_anchor = part.slot >= 0;
  received_bytes_ += part.reply.size();
  if (protocol::IsRawError(part.reply)) {
    if (refusal_.empty()) refusal_ = protocol::RawText(part.reply);
    return is_by_anchor || IsErrorOf(part.reply, ErrorKind::kUncommitted) ? Result::kLost : Result::kNo;
  }
  if (is_by_anchor) {
    shard.Deliver(protocol::RawText(part.reply));
    return protocol::IsRawNull(part.reply) ? Result::kNo : Result::kYes;
  }
  if (step.verb == Verb::kRelease) return protocol::RawInteger(part.reply) == 1 ? Result::kYes : Result::kNo;
  const Words reply = protocol::RawElements(part.reply);
  if (reply.size() != 3) return Result::kLost;
  shard.anchor =
      static_cast<cluster::Slot>(static_cast<uint64_t>(protocol::RawInteger(reply[0])) % cluster::kSlotCount);
  if (shard.now_ms == 0) shard.now_ms = protocol::RawInteger(reply[1]);
  shard.renewed_ms = proxy_.loop().now().mono_ms();
  shard.Deliver(protocol::RawText(reply[2]));
  return Result::kYes;
}

std::string Steps::ExtendLock(Shard& shard) {
  std::string directive;
  AppendLock(directive, shard.renewed_ms == 0 ? Directive::kTryLock : Directive::kExtendLock,
             std::exchange(shard.new_slots, {}));
  return directive;
}

}  // namespace tessera::proxy::cross_slot
