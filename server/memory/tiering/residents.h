// The values in memory that could move to the disk, and which of them is coldest.
//
// Most keys have their value on disk, so samples of the keyspace would rarely find one. The uses are also counted here,
// because the access bits of a key belong to maxmemory-policy. A resident may outlive its key, after a flush for
// example. Loop thread.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "server/memory/tiering/record_log.h"
#include "server/store/usage_clock.h"

namespace tessera::tiering {

class Residents {
 public:
  static constexpr int kDatabasesMax = 1 << 18;
  struct Key {
    int db;
    uint16_t slot;
    uint64_t hash;
    auto operator<=>(const Key&) const = default;
  };
  // A value that was only read keeps its record, so that it can leave the memory again without a write.
  struct KeptRecord {
    RecordId id = kNoRecord;
    uint32_t checksum = 0;
  };

  // With many shards, growing or searching one of them is quick. `disk` releases the kept records.
  Residents(store::ValueDisk& disk, int databases, size_t shards);

  // The value has entered the memory, or has changed. This takes over the caller's hold of `kept`.
  void Put(const Key& key, size_t bytes, KeptRecord kept);
  void Use(const Key& key);
  void Remove(const Key& key);
  void OnSpilled(const Key& key);
  void SwapDatabases(int first, int second);

  struct Victim {
    Key key;
    KeptRecord kept;
  };
  // It stays a resident until it is removed.
  std::optional<Victim> NextVictim();
  void RemoveMissing(size_t shard, const std::function<bool(const Key&)>& exists);
  void ReleaseKeptRecords(size_t shard);

  size_t shards() const { return shards_.size(); }
  uint64_t size() const { return size_; }
  uint64_t bytes() const { return bytes_; }  // up to an eighth too low
  bool keeps_records() const { return kept_records_ != 0; }

 private:
  // A tag names the content of a database, and follows it through SWAPDB.
  struct Resident {
    uint32_t tag : 18, slot : 14;
    uint32_t usage : 24, size_code : 8;
    KeptRecord kept;
  };
  using Shard = boost::unordered_flat_map<uint64_t, Resident>;  // by name: a mix of the key's hash and the tag
  struct Candidate {
    uint64_t coldness, name;
    uint32_t usage;
  };

  uint64_t NameOf(const Key& key) const;
  Key KeyOf(uint64_t name, const Resident& resident) const;
  Shard& ShardOf(uint64_t name) { return shards_[(name >> 32) * shards_.size() >> 32]; }
  Resident* Find(uint64_t name);
  void ReleaseKept(Resident& resident);
  void Uncount(Resident& resident);
  void FindCandidates();

  store::ValueDisk& disk_;
  store::UsageClock clock_;
  std::vector<uint32_t> tag_of_db_;
  std::vector<int> db_of_tag_;
  std::vector<Shard> shards_;
  std::vector<Candidate> candidates_;  // the coldest is last
  size_t next_shard_ = 0;
  uint64_t size_ = 0, bytes_ = 0, kept_records_ = 0;
};

}  // namespace tessera::tiering
