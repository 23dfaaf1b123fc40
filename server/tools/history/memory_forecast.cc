#include "server/tools/history/memory_forecast.h"

#include <xxhash.h>

#include <algorithm>

#include "server/store/compressed_values.h"
#include "server/tools/local_server.h"

namespace tessera::tools {
namespace {

Footprint FootprintOf(store::EntryRef entry) {
  constexpr size_t kTableBytesPerKey = 12, kHeaderBytes = 6;
  const size_t bytes = entry.MemoryBytes(), of_key = std::min(bytes, entry.key().size() + kHeaderBytes);
  return Footprint::OfKey(entry.object(), store::CompressedValues::OriginalBytesOf(entry), bytes - of_key,
                          of_key + kTableBytesPerKey);
}

}  // namespace

MemoryForecast::MemoryForecast(cluster::HashPrefixes source_prefixes, cluster::HashPrefixes target_prefixes,
                               const std::vector<SlotSet>& owned, const KeyFilter& filter, int databases)
    : source_prefixes_(std::move(source_prefixes)),
      target_prefixes_(std::move(target_prefixes)),
      filter_(filter),
      server_(std::make_unique<LocalServer>(databases)),
      sampled_(owned.size()),
      peaks_(owned.size()) {
  server_->parts.keyspace.SetExpiryMode(store::ExpiryMode::kIgnore);
  for (size_t node = 0; node < owned.size(); ++node)
    cluster::ForEachSlot(owned[node], [&](uint16_t slot) { owners_[slot] = node; });
}

MemoryForecast::~MemoryForecast() = default;

void MemoryForecast::Add(const Batch& batch) {
  constexpr int64_t kSampleBytes = 64 << 20;
  constexpr uint64_t kSampleKeysMin = 256;
  if (batch.kind == Batch::Kind::kBeginReplace || batch.kind == Batch::Kind::kFlush) {
    const bool in_all = batch.kind == Batch::Kind::kBeginReplace || batch.number == kAllDatabases;
    EraseIf([&](int db, std::string_view key) {
      return (in_all || db == batch.number) && batch.slots[source_prefixes_.SlotOf(key)];
    });
  }
  server_->loader.of_valkey = batch.of_valkey;
  std::string_view changes = batch.changes;
  for (Change change; copy::TakeChange(changes, change);) Run(change);
  // A target checks its memory between batches.
  for (size_t node = 0; node < peaks_.size(); ++node) {
    Footprint now;
    now.Add(sampled_[node], static_cast<int64_t>(weight_));
    auto& [of_all, of_unmovable] = peaks_[node];
    if (now.bytes > of_all.bytes) of_all = now;
    if (now.bytes - now.movable > of_unmovable.bytes - of_unmovable.movable) of_unmovable = now;
  }
  if (sample_bytes_ > kSampleBytes && server_->parts.keyspace.size() > kSampleKeysMin) {
    weight_ *= 2;
    EraseIf([this](int /*db*/, std::string_view key) { return !IsSampled(key); });
  }
}

void MemoryForecast::Run(const Change& change) {
  store::Keyspace& keyspace = server_->parts.keyspace;
  if (!command_.Parse(change)) return;
  bool matters = change.slot == copy::kDefinition && filter_.empty();
  for (const KeyUse& key : command_.keys) {
    if (key.db < 0 || key.db >= keyspace.database_count()) return;
    matters |= key.is_written && IsSampled(key.key);
  }
  if (!matters || change.db >= keyspace.database_count()) return;
  for (const KeyUse& key : command_.keys)
    if (key.is_written) Count(key.db, key.key, -1);
  server_->loader.db = change.db;
  static_cast<void>(server_->Replay(command_.argv));  // it may lack a key outside the sample
  for (const KeyUse& key : command_.keys) {
    if (!IsSampled(key.key)) keyspace.db(key.db).Erase(key.key);
    if (key.is_written) Count(key.db, key.key, 1);
  }
}

bool MemoryForecast::IsSampled(std::string_view key) const { return XXH64(key.data(), key.size(), 0) % weight_ == 0; }

void MemoryForecast::Count(int db, std::string_view key, int64_t sign) {
  const store::EntryRef entry = server_->parts.keyspace.db(db).Peek(key);
  if (!entry) return;
  const Footprint footprint = FootprintOf(entry);
  sample_bytes_ += sign * footprint.bytes;
  if (filter_.Has(db, key)) sampled_[owners_[target_prefixes_.SlotOf(key)]].Add(footprint, sign);
}

void MemoryForecast::EraseIf(const std::function<bool(int db, std::string_view key)>& is_erased) {
  store::Keyspace& keyspace = server_->parts.keyspace;
  for (int db = 0; db < keyspace.database_count(); ++db) {
    std::vector<std::string> keys;
    keyspace.db(db).ForEach([&](store::EntryRef entry) {
      if (is_erased(db, entry.key())) keys.emplace_back(entry.key());
    });
    for (const std::string& key : keys) {
      Count(db, key, -1);
      keyspace.db(db).Erase(key);
    }
  }
}

std::vector<MemoryForecast::Peaks> MemoryForecast::FindPeaks() {
  // The indexes count with their final size, which the nodes share as they share the data.
  const double index_bytes_per_byte =
      static_cast<double>(server_->IndexBytes() * weight_) / static_cast<double>(std::max<int64_t>(sample_bytes_, 1));
  std::vector<Peaks> peaks = peaks_;
  for (size_t node = 0; node < peaks.size(); ++node)
    for (Footprint* peak : {&peaks[node].of_all, &peaks[node].of_unmovable})
      peak->bytes += static_cast<int64_t>(index_bytes_per_byte * static_cast<double>(sampled_[node].bytes));
  return peaks;
}

void MemoryForecast::TryCompression(CompressionTrial& trial) const {
  store::Keyspace& keyspace = server_->parts.keyspace;
  for (int db = 0; db < keyspace.database_count(); ++db)
    keyspace.db(db).ForEach([&](store::EntryRef entry) {
      const int64_t bytes = FootprintOf(entry).compressible;
      if (store::CompressedValues::Flat flat;
          bytes != 0 && filter_.Has(db, entry.key()) && store::CompressedValues::Flatten(entry, flat))
        trial.Add(nullptr, flat.text, bytes);
    });
}

}  // namespace tessera::tools
