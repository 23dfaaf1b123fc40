// The shards of one attempt at a transaction, in the order in which they are locked, and the work that each gets next.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "protocol/error.h"
#include "server/proxy/cross_slot/plan.h"
#include "server/proxy/outbound_links.h"

namespace tessera::proxy::cross_slot {

using Node = std::shared_ptr<OutboundLink>;

struct Shard {
  // Passes the replies of its items on, unless some are missing.
  void Deliver(std::string_view replies);

  Node node;
  std::vector<cluster::Slot> slots = {};
  cluster::Slot anchor = 0;
  std::string conditions = {}, work = {};  // items
  std::vector<std::string*> awaited = {};  // where the replies of the work go
};

class Shards {
 public:
  // `asked` has the targets of slots that migrate key by key. Returns why a shard cannot be reached.
  Error Assign(const OutboundLinks& links, std::span<const cluster::Slot> slots, const std::map<int, Node>& asked);
  // Whether that will not pass soon.
  bool is_given_up() const { return is_given_up_; }

  std::vector<Shard>& all() { return shards_; }
  Shard& Of(int slot);

  // The work under the first lock. A plan that writes after it has read the copies only names its other keys.
  void SetFirstWork(Plan& plan, int databases);
  // These return the shards that have any work. The first asks for the copies and previews that have no reply.
  std::vector<size_t> SetMissingWork(Plan& plan, int64_t now_ms);
  std::vector<size_t> SetEffects(Plan& plan);

 private:
  void ClearWork();
  std::vector<size_t> WithWork() const;
  std::span<Shard> AllOf(int slot) { return slot == kEveryShard ? std::span(shards_) : std::span(&Of(slot), 1); }
  void AddPieces(Command& command);
  void AddPermit(const Command& command);

  std::vector<Shard> shards_;
  bool is_given_up_ = false;
};

inline constexpr std::string_view kNotExecuted = "CLUSTERDOWN The command was not executed: ";

}  // namespace tessera::proxy::cross_slot
