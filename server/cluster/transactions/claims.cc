#include "server/cluster/transactions/claims.h"

#include "server/clients/clients.h"
#include "server/execution/blocked_keys.h"
#include "server/execution/dispatcher.h"
#include "server/rows/command_table.h"

namespace tessera::transactions {

bool Claims::Add(const Session& session, std::string_view key, std::string_view group, uint64_t elements) {
  End(session.id);
  Place place = {session.db, std::string(key), std::string(group)};
  const auto others = claimants_.find(place);
  if (others != claimants_.end() && others->second.size() >= elements) return false;
  claimants_[place].push_back(session.id);
  claims_[session.id] = {std::move(place), services_.dispatcher.last_us()};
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
  services_.blocked_keys.Signal(claim.place.db, claim.place.key);
  if (!claim.held_back.empty()) services_.clients.ReleaseHeldBack();
  claims_.empty() ? has_waited_.clear() : has_waited_.merge(claim.held_back);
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
  const store::EntryRef entry = services_.keyspace.db(db).Peek(key);
  return entry && entry.object() != nullptr && entry.object()->size() <= claimants->second.size();
}

Claims::Claim* Claims::LatestClaimAgainst(int db, const CommandRow& row, Argv argv) {
  std::vector<KeyPosition> keys;
  if (row.has(kWrite)) FindKeys(row, argv, keys);
  for (const KeyPosition& position : keys) {
    const std::string_view key = argv[static_cast<size_t>(position.index)];
    if ((position.flags & kKeyDelete) != 0 && AreAllTaken(db, key))
      return &claims_.at(claimants_.at({db, std::string(key), ""}).back());
  }
  return nullptr;
}

bool Claims::HoldsBack(const Session& session, const CommandRow& row, Argv argv) {
  if (empty() || session.is_blocked() || (session.transaction.open && !row.has(kEndsTransaction))) return false;
  Claim* claim = LatestClaimAgainst(session.db, row, argv);
  for (const auto& [queued, words] : session.transaction.commands)
    if (claim == nullptr)
      claim = LatestClaimAgainst(session.db, *queued, std::vector<std::string_view>(words.begin(), words.end()));
  if (claim == nullptr || has_waited_.erase(session.id) != 0) return false;
  claim->held_back.insert(session.id);
  return true;
}

}  // namespace tessera::transactions
