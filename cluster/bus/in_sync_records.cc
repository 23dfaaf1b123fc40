//   record   = node "," version "," incarnation "," shard "," role "," term "," on *( "," member "=" incarnation )
//              *( "," transfer )
//   role     = "0" replica / "1" candidate / "2" primary
//   transfer = step ":" offer ":" shard *( ":" first-slot "-" last-slot )
//   step     = "0" offered / "1" accepted / "2" declined
#include "cluster/bus/in_sync_records.h"

#include <fmt/format.h>

#include "cluster/base/text.h"

namespace tessera::cluster {
namespace {

// Versions and terms must be able to grow.
constexpr uint64_t kRecordNumberMax = uint64_t{1} << 62;

// The same on every machine, unlike std::hash.
uint64_t DigestOf(const InSyncRecord& record) {
  uint64_t hash = record.version * 0x9e3779b97f4a7c15ULL;
  for (const char digit : record.node.view()) {
    hash = (hash ^ static_cast<uint64_t>(digit)) * 0xff51afd7ed558ccdULL;
    hash ^= hash >> 32;
  }
  return hash;
}

std::string TransferText(const SlotTransfer& transfer) {
  std::string text = fmt::format("{}:{}:{}", static_cast<int>(transfer.step), transfer.offer, transfer.shard.view());
  ForEachRange(transfer.slots, [&](Slot first, Slot last) { text += fmt::format(":{}-{}", first, last); });
  return text;
}

bool ParseTransfer(std::string_view text, SlotTransfer& transfer) {
  constexpr size_t kFixedFields = 3;
  const std::vector<std::string_view> fields = Split(text, ':', false);
  unsigned step = 0;
  if (fields.size() < kFixedFields || !ParseNumber(fields[0], step) || !ParseNumber(fields[1], transfer.offer) ||
      !NodeId::IsValid(fields[2]) || step > static_cast<unsigned>(SlotTransfer::Step::kDeclined))
    return false;
  transfer.step = static_cast<SlotTransfer::Step>(step);
  transfer.shard = NodeId(fields[2]);
  size_t slot = 0;
  for (size_t i = kFixedFields; i < fields.size(); ++i) {
    const std::vector<std::string_view> range = Split(fields[i], '-', false);
    size_t first = 0, last = 0;
    if (range.size() != 2 || !ParseNumber(range[0], first) || !ParseNumber(range[1], last) || first < slot ||
        last < first || last >= kSlotCount)
      return false;
    for (slot = first; slot <= last; ++slot) transfer.slots.set(slot);
  }
  return true;
}

}  // namespace

std::string InSyncRecord::Text() const {
  std::string text = fmt::format("{},{},{},{},{},{},{}", node.view(), version, incarnation, shard.view(),
                                 static_cast<int>(role), term, on ? 1 : 0);
  for (const auto& [id, member_incarnation] : members) text += fmt::format(",{}={}", id.view(), member_incarnation);
  for (const SlotTransfer& transfer : transfers) text += "," + TransferText(transfer);
  return text;
}

std::optional<InSyncRecord> InSyncRecord::Parse(std::string_view text) {
  constexpr size_t kFixedFields = 7;
  const std::vector<std::string_view> fields = Split(text, ',', false);
  InSyncRecord record;
  unsigned role = 0, on = 0;
  if (fields.size() < kFixedFields || !NodeId::IsValid(fields[0]) || !ParseNumber(fields[1], record.version) ||
      !ParseNumber(fields[2], record.incarnation) || !NodeId::IsValid(fields[3]) || !ParseNumber(fields[4], role) ||
      !ParseNumber(fields[5], record.term) || !ParseNumber(fields[6], on))
    return std::nullopt;
  if (record.version > kRecordNumberMax || role > static_cast<unsigned>(Role::kPrimary) || on > 1) return std::nullopt;
  record.node = NodeId(fields[0]);
  record.shard = NodeId(fields[3]);
  record.role = static_cast<Role>(role);
  record.on = on == 1;
  for (size_t i = kFixedFields; i < fields.size(); ++i) {
    const std::vector<std::string_view> member = Split(fields[i], '=', false);
    if (member.size() == 1) {
      if (!ParseTransfer(fields[i], record.transfers.emplace_back())) return std::nullopt;
      continue;
    }
    if (member.size() != 2 || !NodeId::IsValid(member[0]) || !ParseNumber(member[1], record.members[NodeId(member[0])]))
      return std::nullopt;
  }
  return record;
}

const InSyncRecord* InSyncRecords::Find(const NodeId& node) const {
  const auto found = records_.find(node);
  return found != records_.end() ? &found->second : nullptr;
}

bool InSyncRecords::Store(const InSyncRecord& record) {
  if (const InSyncRecord* stored = Find(record.node); stored != nullptr && stored->version >= record.version)
    return false;
  Erase(record.node);
  digest_ ^= DigestOf(record);
  records_.emplace(record.node, record);
  return true;
}

void InSyncRecords::Erase(const NodeId& node) {
  const auto found = records_.find(node);
  if (found == records_.end()) return;
  digest_ ^= DigestOf(found->second);
  records_.erase(found);
}

const InSyncRecord* InSyncRecords::SuccessorOf(const InSyncRecord& primary) const {
  for (const auto& [id, record] : records_)
    if (record.is_primary() && record.Outranks(primary)) return &record;
  return nullptr;
}

const InSyncRecord* InSyncRecords::PrimaryOf(const NodeId& shard) const {
  const InSyncRecord* latest = nullptr;
  for (const auto& [id, record] : records_)
    if (record.is_primary() && record.shard == shard && (latest == nullptr || record.term > latest->term))
      latest = &record;
  return latest;
}

}  // namespace tessera::cluster
