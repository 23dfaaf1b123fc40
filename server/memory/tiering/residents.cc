#include "server/memory/tiering/residents.h"

#include <algorithm>
#include <bit>
#include <numeric>
#include <utility>

namespace tessera::tiering {
namespace {

constexpr uint64_t kTagMultiplier = 0x9e3779b97f4a7c15;
constexpr size_t kSampledMin = 256, kSamplesPerVictim = 16;
constexpr uint64_t kLargeFactor = 4;  // times the mean size

// A size as an exponent and three bits of mantissa.
uint32_t SizeCode(size_t bytes) {
  const int shift = std::max(static_cast<int>(std::bit_width(bytes)) - 4, 0);
  return static_cast<uint32_t>(shift << 3 | (bytes >> shift & 7));
}
size_t SizeOfCode(uint32_t code) { return size_t{8 + (code & 7)} << (code >> 3); }

}  // namespace

Residents::Residents(store::ValueDisk& disk, int databases, size_t shards)
    : disk_(disk), tag_of_db_(databases), db_of_tag_(databases), shards_(shards) {
  std::iota(tag_of_db_.begin(), tag_of_db_.end(), 0);
  std::iota(db_of_tag_.begin(), db_of_tag_.end(), 0);
}

uint64_t Residents::NameOf(const Key& key) const { return key.hash ^ tag_of_db_[key.db] * kTagMultiplier; }

Residents::Key Residents::KeyOf(uint64_t name, const Resident& resident) const {
  return {db_of_tag_[resident.tag], static_cast<uint16_t>(resident.slot), name ^ resident.tag * kTagMultiplier};
}

Residents::Resident* Residents::Find(uint64_t name) {
  Shard& shard = ShardOf(name);
  const auto found = shard.find(name);
  return found != shard.end() ? &found->second : nullptr;
}

void Residents::Put(const Key& key, size_t bytes, KeptRecord kept) {
  const uint64_t name = NameOf(key);
  const auto [place, is_new] = ShardOf(name).try_emplace(name);
  Resident& resident = place->second;
  if (!is_new) Uncount(resident);
  if (is_new && bytes * size_ > kLargeFactor * bytes_) clock_.OnDisplace(bytes * size_ / bytes_);
  const uint32_t usage = is_new ? clock_.OnInsert(name, size_) : clock_.OnUse(resident.usage);
  resident = {tag_of_db_[key.db], key.slot, usage, SizeCode(bytes), kept};
  ++size_;
  kept_records_ += kept.id != kNoRecord ? 1 : 0;
  bytes_ += SizeOfCode(resident.size_code);
}

void Residents::Use(const Key& key) {
  if (Resident* resident = Find(NameOf(key))) resident->usage = clock_.OnUse(resident->usage);
}

void Residents::ReleaseKept(Resident& resident) {
  if (resident.kept.id == kNoRecord) return;
  disk_.Release(std::exchange(resident.kept, {}).id);
  --kept_records_;
}

void Residents::ReleaseKeptRecords(size_t shard) {
  for (auto& [name, resident] : shards_[shard]) ReleaseKept(resident);
}

void Residents::Uncount(Resident& resident) {
  ReleaseKept(resident);
  --size_;
  bytes_ -= SizeOfCode(resident.size_code);
}

void Residents::Remove(const Key& key) {
  const uint64_t name = NameOf(key);
  Resident* resident = Find(name);
  if (resident == nullptr) return;
  Uncount(*resident);
  Shard& shard = ShardOf(name);
  shard.erase(name);
  constexpr size_t kKeptPlaces = 32;
  if (shard.bucket_count() > kKeptPlaces + shard.size() * 3) shard.rehash(0);
}

void Residents::OnSpilled(const Key& key) {
  clock_.OnEvict(NameOf(key), Find(NameOf(key))->usage);
  Remove(key);
}

void Residents::SwapDatabases(int first, int second) {
  std::swap(db_of_tag_[tag_of_db_[first]], db_of_tag_[tag_of_db_[second]]);
  std::swap(tag_of_db_[first], tag_of_db_[second]);
}

std::optional<Residents::Victim> Residents::NextVictim() {
  while (size_ != 0) {
    if (candidates_.empty()) FindCandidates();
    const Candidate candidate = candidates_.back();
    candidates_.pop_back();
    const Resident* resident = Find(candidate.name);
    if (resident != nullptr && resident->usage == candidate.usage)
      return Victim{KeyOf(candidate.name, *resident), resident->kept};
  }
  return std::nullopt;
}

// The shards take turns. Each is a random sample of all residents.
void Residents::FindCandidates() {
  while (candidates_.size() < std::min<uint64_t>(kSampledMin, size_)) {
    next_shard_ = (next_shard_ + 1) % shards_.size();
    for (const auto& [name, resident] : shards_[next_shard_])
      candidates_.push_back({clock_.Coldness(resident.usage, SizeOfCode(resident.size_code)), name, resident.usage});
  }
  const auto end = candidates_.begin() + static_cast<ptrdiff_t>(1 + candidates_.size() / kSamplesPerVictim);
  std::ranges::partial_sort(candidates_, end, std::greater(), &Candidate::coldness);
  candidates_.erase(end, candidates_.end());
  std::ranges::reverse(candidates_);
}

void Residents::RemoveMissing(size_t shard, const std::function<bool(const Key&)>& exists) {
  std::vector<Key> missing;
  for (const auto& [name, resident] : shards_[shard])
    if (const Key key = KeyOf(name, resident); !exists(key)) missing.push_back(key);
  for (const Key& key : missing) Remove(key);
}

}  // namespace tessera::tiering
