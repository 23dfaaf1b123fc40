// The rule by which a query over all shards sees every key once, although slots move.
//
// Each answer of a node names the slots that it covers. One attempt has two steps:
//   1. Each owner of slots answers twice, for its stable slots and for its migrating slots. If the answers overlap or
//      leave a gap, a slot has just changed its owner, and the query starts again.
//   2. The targets of the migrating slots answer for these. Keys only move from a source to its target, so a key that
//      was gone in step 1 is found in step 2. The caller keeps a key once if both report it.
//
// No node answers for a slot during the hand-over of an atomic migration. Spares and replicas answer for no slot.
//
// This code only reads the core's public queries. server/cluster/shards/ sends the requests.
#pragma once

#include <cstdint>
#include <vector>

#include "cluster/base/types.h"

namespace tessera::cluster {
class Core;
}

namespace tessera::cluster::coverage {

// The slots that one request is about.
struct Scope {
  enum class Kind : uint8_t { kStable, kMigrating, kImporting };
  Kind kind = Kind::kStable;
  // Only for kImporting: the slots, and their source as it was in step 1.
  SlotSet slots = {};
  NodeId source = {};
  Epoch source_epoch = 0;
};

struct Request {
  NodeId node;
  Scope scope;
};

// What an answer states about its slots.
struct Claim {
  SlotSet slots;
  std::vector<Request> imports;  // for kMigrating: the requests of step 2
};

// ---- on the node that answers

// One node's work on one request. The work may take time.
class Part {
 public:
  // `core` must outlive the part.
  Part(const Core& core, const Scope& scope);

  const Claim& claim() const { return claim_; }
  // Whether the node has held the claimed slots since the part began. Otherwise it must not send its answer.
  bool IsValid() const;

 private:
  const Core* core_;
  Scope scope_;
  Epoch epoch_;
  Claim claim_;
};

// ---- on the node that the client has asked

// Whether this node has every key of the cluster, so that it needs to ask no other. A replica has them only if it is
// `in_sync` with its primary.
bool HasAllKeys(const Core& core, bool in_sync);

// Collects the claims of one attempt.
class Attempt {
 public:
  explicit Attempt(const Core& core);

  // The nodes to ask in step 1.
  const std::vector<NodeId>& owners() const { return owners_; }
  // Takes an answer of step 1.
  void Add(const Claim& claim);
  // Gives up these slots, because their owner does not answer and the client accepts a partial result.
  void Excuse(const SlotSet& slots) { excused_ |= slots; }
  // Whether step 1 has covered each slot once. Otherwise the query must start again.
  bool IsExact() const { return !overlaps_ && (assigned_ & ~covered_ & ~excused_).none(); }
  // The requests of step 2. All of them must be answered.
  const std::vector<Request>& imports() const { return imports_; }

 private:
  std::vector<NodeId> owners_;
  std::vector<Request> imports_;
  SlotSet assigned_, covered_, excused_;
  bool overlaps_ = false;
};

}  // namespace tessera::cluster::coverage
