#include "server/cluster/transactions/claims.h"

#include "server/clients/clients.h"
#include "server/execution/blocked_keys.h"
#include "server/execution/dispatcher.h"
#include "server/store/compressed_values.h"

namespace tessera::transactions {

bool Claims::Add(const Session& session, std::string_view key, std::string_view group, uint64_t elements) {
  End(session.id);
  Place place = {session.db, std::string(key), std::string(group)};
  const auto others = claimants_.find(place);
  if (others != claimants_.end() && others->second.size() >= elements) return false;
  claimants_[place].push_back(session.id);
  claims_[session.id] = {std::move(place), dispatcher_.last_us()};
  return true;
}

void Claims::End(uint64_t session_id) {
  has_waited_.erase(session_id);
  auto ended = claims_.extract(session_id);
  if (ended.empty()) return;
  Claim& claim = ended.mapped();
  const auto claimants = claimants_.find(claim.place);
  std::erase(claimants->second, session_id);
  if (claimants->second.empty()) claimants_.erase(claimants);
  // The element may be left, or others may have come.
  blocked_keys_.Signal(claim.place.db, claim.place.key);
  if (!claim.held_back.empty()) held_.Release({Obstacle::Reason::kClaim, std::to_string(session_id)});
  has_waited_.merge(claim.held_back);
  if (claims_.empty()) has_waited_.clear();
}

void Claims::EndOlderThan(int64_t mono_us) {
  std::vector<uint64_t> old;
  for (const auto& [session_id, claim] : claims_)
    if (claim.since_us < mono_us) old.push_back(session_id);
  for (const uint64_t session_id : old) End(session_id);
}

bool Claims::AreAllTaken(int db, std::string_view key) const {
  const auto claimants = empty() ? claimants_.end() : claimants_.find({db, std::string(key), ""});
  if (claimants == claimants_.end()) return false;
  const store::EntryRef entry = keyspace_.db(db).Peek(key);
  return entry && store::ReadFromDisk(entry).empty() && entry.object() != nullptr &&
         entry.object()->size() <= claimants->second.size();
}

std::optional<Obstacle> Claims::ObstacleTo(const Session& session, const Footprint& footprint) {
  if (empty() || session.is_blocked() || footprint.is_only_queued) return std::nullopt;
  for (const Footprint::Key& key : footprint.keys) {
    if (!key.may_lose_elements || !AreAllTaken(key.db, key.name)) continue;
    if (has_waited_.erase(session.id) != 0) break;
    const uint64_t latest_claimant = claimants_.at({key.db, std::string(key.name), ""}).back();
    claims_.at(latest_claimant).held_back.insert(session.id);
    return Obstacle{Obstacle::Reason::kClaim, std::to_string(latest_claimant)};
  }
  return std::nullopt;
}

}  // namespace tessera::transactions
