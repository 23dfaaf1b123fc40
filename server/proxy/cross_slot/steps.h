// The steps of one attempt at a transaction: the requests for its coordinator's steps, and the meaning of their
// replies. Owned by the driver; loop thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>

#include "cluster/transactions/coordinator.h"
#include "server/proxy/client_stream.h"
#include "server/proxy/cross_slot/shards.h"

namespace tessera::proxy {
class Proxy;
}

namespace tessera::proxy::cross_slot {

using cluster::transactions::Coordinator;
using cluster::transactions::Verb;

class Steps {
 public:
  using Result = Coordinator::Result;

  // The shards must be assigned.
  Steps(Proxy& proxy, const Session& session, const Plan& plan, Shards& shards);

  Coordinator& coordinator() { return coordinator_; }
  Coordinator::Kind kind() const { return kind_; }
  const std::string& id() const { return id_; }
  const std::string& refusal() const { return refusal_; }  // the first error of a step
  size_t received_bytes() const { return received_bytes_; }
  int64_t ElapsedMs() const;
  // Such work runs at the time of the first lock, unless the replies show that the clocks differ.
  bool HasCommonTime() const { return kind_ == Coordinator::Kind::kWrites && shards_.all().size() > 1; }
  // maxmemory then does not refuse the effects.
  void set_may_exceed_memory(bool may_exceed) { may_exceed_memory_ = may_exceed; }

  // Adds the step's request to `part`.
  Part PartOf(const Coordinator::Step& step, Part part);
  // Returns the directive that locks the shard's new slots. It also renews the lock.
  std::string ExtendLock(Shard& shard);
  // Passes the replies of the step's work on to its shard.
  Result ResultOf(const Coordinator::Step& step, const Part& part);

 private:
  void AppendLock(std::string& out, Directive directive, std::span<const cluster::Slot> slots) const;
  std::string HeadOfWork(const Shard& shard, Verb verb, bool has_effects) const;
  std::string AnchorsFor(Verb verb) const;

  Proxy& proxy_;
  const Session& session_;
  Shards& shards_;
  const transactions::Databases databases_;
  const bool writes_, has_script_;
  const Coordinator::Kind kind_;
  Coordinator coordinator_;
  const std::string id_;
  const int64_t began_us_;
  std::string refusal_;
  size_t received_bytes_ = 0;
  bool may_exceed_memory_ = false;
};

}  // namespace tessera::proxy::cross_slot
