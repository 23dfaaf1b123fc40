#include "cluster/voting/lease_grants.h"

#include <algorithm>

#include <fmt/format.h>

#include "cluster/base/invariant.h"
#include "cluster/base/text.h"
#include "cluster/bus/message.h"

namespace tessera::cluster {

bool LeaseGrants::IsFreeFor(Millis now, const NodeId& shard, const NodeId& holder) const {
  const auto found = by_shard_.find(shard);
  return found == by_shard_.end() || found->second.holder == holder || now > found->second.until_ms;
}

bool LeaseGrants::IsHeldBy(Millis now, const NodeId& holder) const {
  return std::ranges::any_of(
      by_shard_, [&](const auto& grant) { return grant.second.holder == holder && now <= grant.second.until_ms; });
}

bool LeaseGrants::Grant(Millis now, const NodeId& shard, const NodeId& holder, Epoch epoch, Millis duration_ms) {
  CLUSTER_INVARIANT(IsFreeFor(now, shard, holder));
  Entry& entry = by_shard_[shard];
  const bool changed = entry.holder != holder || entry.duration_ms != duration_ms;
  entry = {holder, epoch, duration_ms, std::max(entry.until_ms, now + duration_ms)};
  return changed;
}

bool LeaseGrants::Release(const NodeId& holder, Epoch epoch) {
  // A smaller epoch marks a message from before the grant that came by the other link.
  return std::erase_if(by_shard_, [&](const auto& grant) {
           return grant.second.holder == holder && epoch >= grant.second.epoch;
         }) != 0;
}

std::map<NodeId, Millis> LeaseGrants::Durations() const {
  std::map<NodeId, Millis> durations;
  for (const auto& [shard, entry] : by_shard_) durations[entry.holder] += entry.duration_ms;
  return durations;
}

std::string LeaseGrants::Text() const {
  std::string text;
  for (const auto& [shard, entry] : by_shard_)
    text += fmt::format("{}{}.{}.{}.{}", text.empty() ? "" : ",", shard.view(), entry.holder.view(), entry.epoch,
                        entry.duration_ms);
  return text;
}

bool LeaseGrants::Parse(Millis now, std::string_view text) {
  for (const std::string_view grant : Split(text, ',', false)) {
    const auto parts = Split(grant, '.', false);
    Entry entry;
    if (parts.size() != 4 || !(parts[0].empty() || NodeId::IsValid(parts[0])) || !NodeId::IsValid(parts[1]) ||
        !ParseNumber(parts[2], entry.epoch) || !ParseNumber(parts[3], entry.duration_ms) || entry.duration_ms < 0 ||
        entry.duration_ms > kLeaseMsMax)
      return false;
    entry.holder = NodeId(parts[1]);
    entry.until_ms = now + entry.duration_ms;
    by_shard_[parts[0].empty() ? NodeId() : NodeId(parts[0])] = entry;
  }
  return true;
}

}  // namespace tessera::cluster
