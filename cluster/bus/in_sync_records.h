// What the nodes publish for synchronous replication (in_sync.h). Values only.
//
// Each node is the only writer of its own record, so the greater version is always the newer one. Every node stores the
// records of all nodes in nodes.conf, and passes them on to peers whose digest differs. In a cluster that has never
// used synchronous replication there are no records.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/base/history.h"
#include "cluster/base/types.h"

namespace tessera::cluster {

// A replica and its incarnation, which changes when it restarts or follows another primary.
using InSyncMembers = std::map<NodeId, uint64_t>;
// In place of the incarnation: the replica's copy still counts, but it may not be elected.
inline constexpr uint64_t kLeavingMember = UINT64_MAX;

// A shard's part in a change of the slots' owner (slot_transfers.h).
struct SlotTransfer {
  enum class Step : uint8_t { kOffered, kAccepted, kDeclined };

  Step step = Step::kOffered;
  uint64_t offer = 0;  // a random number, which a decline repeats; 0 if accepted
  NodeId shard;        // the other one
  SlotSet slots;

  bool operator==(const SlotTransfer&) const = default;
};

struct InSyncRecord {
  enum class Role : uint8_t { kReplica, kCandidate, kPrimary };

  NodeId node;
  uint64_t version = 0;
  uint64_t incarnation = 0;
  NodeId shard;
  Role role = Role::kReplica;
  Epoch term = 0;         // the epoch in which the node became, or may become, the primary; 0 for a replica
  bool on = false;        // the shard replicates synchronously
  InSyncMembers members;  // of a primary: the replicas that have every committed write
  std::vector<SlotTransfer> transfers = {};  // of a primary

  bool operator==(const InSyncRecord&) const = default;
  bool is_primary() const { return role == Role::kPrimary; }
  // Whether this node has replaced `other`, or may do so.
  bool Outranks(const InSyncRecord& other) const { return shard == other.shard && term > other.term; }

  // One word, for nodes.conf and the bus.
  std::string Text() const;
  static std::optional<InSyncRecord> Parse(std::string_view text);
};

// The ping extension.
struct InSyncReport {
  uint64_t digest = 0;    // of all records of the sender
  bool complete = false;  // otherwise `records` has only the sender's own
  std::vector<InSyncRecord> records;
  // Only to the sender's primary: the incarnation of that primary from which the sender last received data.
  std::optional<uint64_t> followed;
  std::optional<LineageReport> lineage = {};  // only within a shard
};

class InSyncRecords {
 public:
  bool empty() const { return records_.empty(); }
  const std::map<NodeId, InSyncRecord>& all() const { return records_; }
  uint64_t digest() const { return digest_; }
  const InSyncRecord* Find(const NodeId& node) const;

  // Returns whether the record was newer than the stored one.
  bool Store(const InSyncRecord& record);
  void Erase(const NodeId& node);

  // A node that has replaced `primary`, or null.
  const InSyncRecord* SuccessorOf(const InSyncRecord& primary) const;
  // The latest primary of a shard, or null.
  const InSyncRecord* PrimaryOf(const NodeId& shard) const;

 private:
  std::map<NodeId, InSyncRecord> records_;
  uint64_t digest_ = 0;
};

}  // namespace tessera::cluster
