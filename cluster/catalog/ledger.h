// One node's versions of the entries that all nodes of a cluster share. The higher version wins.
//
// The ledger holds no contents, only a hash of each entry. A removed entry keeps its record, so that a node that was
// down cannot bring it back. When all nodes have the record, a horizon takes its place (repair.h).
//
// A value without clocks, files or sockets. Not thread-safe.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/base/types.h"

namespace tessera::cluster::catalog {

// The time in milliseconds, then 16 bits that break ties.
using Version = uint64_t;
// The entry has no record.
inline constexpr Version kNoVersion = 0;
// For an entry that no command in this cluster has made, such as one from a Redis primary.
inline constexpr Version kInheritedVersion = 1;

struct Record {
  Version version = kNoVersion;
  uint64_t hash = 0;  // of the contents; 0 if the entry was removed
  bool own = false;   // this node has chosen the version since it last loaded its records; not stored

  bool removed() const { return hash == 0; }
};
using Records = std::map<std::string, Record, std::less<>>;

// The members have all had the same records at some time, and the holder of the horizon has those or newer ones. So if
// a member has an entry up to `version` that the holder lacks, the entry was removed.
struct Horizon {
  Version version = kNoVersion;
  std::vector<NodeId> members;

  std::string Encode() const;
  static std::optional<Horizon> Decode(std::string_view bytes);
};

class Ledger {
 public:
  // All nodes must use the same function. It must not return 0.
  using Hash = uint64_t (*)(std::string_view bytes);
  explicit Ledger(Hash hash) : hash_(hash) {}

  const Records& records() const { return records_; }
  const Record* Find(std::string_view name) const;
  // Equal on two nodes if their records are.
  uint64_t digest() const { return digest_; }
  bool has_removals() const { return removals_ != 0; }
  const Horizon& horizon() const { return horizon_; }
  // The ledger has agreed with all primaries, and has lost nothing since. So it holds no entry that was removed.
  bool is_current() const { return current_; }
  void MarkCurrent() { current_ = true; }

  // For a change that a client makes on this node. It is higher than every version that the node has seen.
  Version NextVersion(Millis unix_ms, const NodeId& self) const;
  // Notes a version that another node has reported. One that no clock can have produced must not affect other entries.
  void Observe(Version version) { highest_ = version < Version{1} << 62 ? std::max(highest_, version) : highest_; }
  // Whether a change from another node replaces what this node has. The horizon stands for a missing record.
  bool IsNewer(std::string_view name, Version version) const;
  void Put(std::string_view name, const Record& record);
  // For an entry that the node has lost or given up. The node then cannot vouch for its horizon, and drops that too.
  void Discard(std::string_view name);
  // Forgets these removals, and keeps the higher of the two horizons.
  void Forget(const std::vector<std::string>& removals, const Horizon& horizon);
  // Forgets all removals and the horizon.
  void ForgetHistory();

  // ---- the stored form: an item for each record, and one for the horizon
  // Empty if there is no such record.
  std::string EncodeRecord(std::string_view name) const;
  // Returns the name, as a part of `item`. Returns nothing if the item is damaged or repeats a name.
  std::optional<std::string_view> LoadRecord(std::string_view item);
  // Empty if there is no horizon.
  std::string EncodeHorizon() const;
  // Call it after the records are loaded. A horizon that was stored with other records is ignored.
  void LoadHorizon(std::string_view item);
  // The names whose items have changed since the last call.
  std::set<std::string> TakeChanged();

 private:
  void Insert(std::string_view name, const Record& record);
  void Erase(std::string_view name);

  Hash hash_;
  Records records_;
  Horizon horizon_;
  uint64_t digest_ = 0;
  size_t removals_ = 0;
  bool current_ = false;
  Version highest_ = kNoVersion;
  std::set<std::string> changed_;
};

}  // namespace tessera::cluster::catalog
