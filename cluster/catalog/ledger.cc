#include "cluster/catalog/ledger.h"

#include <algorithm>
#include <cstring>
#include <utility>

namespace tessera::cluster::catalog {
namespace {

constexpr int kNodeBits = 16;

// Both supported processors are little-endian.
std::string EncodeWord(uint64_t word) { return {reinterpret_cast<const char*>(&word), sizeof word}; }

std::optional<uint64_t> TakeWord(std::string_view& bytes) {
  uint64_t word = 0;
  if (bytes.size() < sizeof word) return std::nullopt;
  std::memcpy(&word, bytes.data(), sizeof word);
  bytes.remove_prefix(sizeof word);
  return word;
}

}  // namespace

std::string Horizon::Encode() const {
  std::string bytes = EncodeWord(version);
  for (const NodeId& member : members) bytes += member.view();
  return bytes;
}

std::optional<Horizon> Horizon::Decode(std::string_view bytes) {
  const std::optional<uint64_t> version = TakeWord(bytes);
  if (!version) return std::nullopt;
  Horizon horizon = {.version = *version};
  for (; !bytes.empty(); bytes.remove_prefix(NodeId::kLength)) {
    if (!NodeId::IsValid(bytes.substr(0, NodeId::kLength))) return std::nullopt;
    horizon.members.emplace_back(bytes);
  }
  return horizon;
}

const Record* Ledger::Find(std::string_view name) const {
  const auto found = records_.find(name);
  return found == records_.end() ? nullptr : &found->second;
}

Version Ledger::NextVersion(Millis unix_ms, const NodeId& self) const {
  // Two steps, because another node may have added 1 to the highest version, and that can carry into the time.
  const uint64_t time = std::max(static_cast<uint64_t>(unix_ms), (highest_ >> kNodeBits) + 2);
  // The clock is part of the low bits, because a node that restarts from older files can choose the same time again.
  return time << kNodeBits | hash_(self.str() + std::to_string(unix_ms)) >> (64 - kNodeBits);
}

bool Ledger::IsNewer(std::string_view name, Version version) const {
  const Record* record = Find(name);
  return version > (record == nullptr ? horizon_.version : record->version);
}

void Ledger::Put(std::string_view name, const Record& record) {
  Erase(name);
  Insert(name, record);
  changed_.emplace(name);
}

void Ledger::Discard(std::string_view name) {
  Erase(name);
  horizon_ = {};
  current_ = false;
}

void Ledger::Forget(const std::vector<std::string>& removals, const Horizon& horizon) {
  for (const std::string& name : removals) Erase(name);
  if (horizon.version > horizon_.version) horizon_ = horizon;
  Observe(horizon_.version);
}

void Ledger::ForgetHistory() {
  for (auto next = records_.begin(); has_removals();)
    if (const auto record = next++; record->second.removed()) Erase(record->first);
  horizon_ = {};
  current_ = false;
}

std::string Ledger::EncodeRecord(std::string_view name) const {
  const Record* record = Find(name);
  return record == nullptr ? "" : EncodeWord(record->version).append(EncodeWord(record->hash)).append(name);
}

std::optional<std::string_view> Ledger::LoadRecord(std::string_view item) {
  const std::optional<uint64_t> version = TakeWord(item), hash = TakeWord(item);
  if (!version || !hash || *version == kNoVersion || item.empty() || records_.contains(item)) return std::nullopt;
  Insert(item, {.version = *version, .hash = *hash});
  return item;
}

std::string Ledger::EncodeHorizon() const {
  return horizon_.version == kNoVersion ? "" : EncodeWord(digest_) + horizon_.Encode();
}

void Ledger::LoadHorizon(std::string_view item) {
  if (TakeWord(item) == digest_) Forget({}, Horizon::Decode(item).value_or(Horizon()));
}

std::set<std::string> Ledger::TakeChanged() { return std::exchange(changed_, {}); }

void Ledger::Insert(std::string_view name, const Record& record) {
  records_.emplace(name, record);
  digest_ += hash_(EncodeRecord(name));
  removals_ += record.removed() ? 1 : 0;
  Observe(record.version);
}

void Ledger::Erase(std::string_view name) {
  const auto found = records_.find(name);
  if (found == records_.end()) return;
  digest_ -= hash_(EncodeRecord(name));
  removals_ -= found->second.removed() ? 1 : 0;
  changed_.emplace(name);
  records_.erase(found);
}

}  // namespace tessera::cluster::catalog
