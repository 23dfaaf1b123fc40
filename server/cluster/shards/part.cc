#include "server/cluster/shards/part.h"

#include <algorithm>

#include "cluster/core.h"
#include "protocol/args.h"
#include "protocol/glob.h"
#include "server/cluster/shards/shards.h"

namespace tessera::shards {

Error ShardPart::Begin(const Shards& shards, const std::optional<Envelope>& envelope) {
  if (!shards.in_cluster()) return "ERR This instance has cluster support disabled";
  if (!envelope) return std::string(protocol::kSyntaxError);
  if (shards.core().ComparesWithReplicas())
    return {ErrorCode::kUnavailable, "LOADING This node has restarted, and a replica may have more data"};
  state_ = std::make_shared<State>(State{*envelope, {shards.core(), envelope->scope}, shards});
  if (const std::string_view refusal = Refusal(); !refusal.empty()) return {ErrorCode::kTryAgain, std::string(refusal)};
  return {};
}

std::string_view ShardPart::Refusal() const {
  if (!state_->part.IsValid()) return kSlotsMovedError;
  return state_->envelope.unpaused && state_->shards.HasRecentTransactions() ? kTransactionsError : "";
}

bool ShardPart::Includes(std::string_view key) const {
  const auto allows = [key](const std::string& glob) { return glob == "*" || protocol::GlobMatch(glob, key); };
  return slots()[state_->shards.core().hash_prefixes().SlotOf(key)] &&
         std::ranges::any_of(state_->envelope.patterns, allows);
}

bool ShardPart::BeginReply(protocol::ReplyWriter& reply, size_t results) const {
  if (const std::string_view refusal = Refusal(); !refusal.empty()) {
    reply.Error(refusal);
    return false;
  }
  reply.Array(static_cast<int64_t>(kClaimElements + results));
  WriteClaim(reply, state_->part.claim());
  return true;
}

}  // namespace tessera::shards
