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
  // Leaves only the first items of a long `work`, and returns the others. Each item must have a reply.
  struct Rest {
    std::string work;
    std::vector<std::string*> awaited;
  };
  Rest CutWork();

  Node node;
  std::vector<cluster::Slot> slots = {};
  cluster::Slot anchor = 0;
  bool is_locked = false;  // it has been sent the lock
  int64_t now_ms = 0;      // the time of the transaction by this shard's clock; 0 before it has read its keys
  std::string conditions = {}, work = {};  // items
  std::vector<std::string*> awaited = {};  // where the replies of the work go

  // ---- while the commands run on the copies
  std::vector<cluster::Slot> new_slots = {};  // among `slots`, but not locked yet; ascending
  std::string used_keys = {};                 // items, for kTouch with its next step
  int64_t renewed_ms = 0;                     // the monotonic time of its last reply; 0: it has no lock yet
};

class Shards {
 public:
  // `asked` has the targets of slots that migrate key by key. Returns why a shard cannot be reached.
  Error Assign(const OutboundLinks& links, std::span<const cluster::Slot> slots, const std::map<int, Node>& asked);
  // Whether that will not pass soon.
  bool is_given_up() const { return is_given_up_; }

  std::vector<Shard>& all() { return shards_; }
  Shard& Of(int slot);
  // A number that stands for this entry node together with these shards.
  uint32_t Route() const;

  // The shards have read their keys at different moments within `elapsed_ms`. This gives them all the latest of their
  // times, unless a shard's clock is behind. Then its keys would expire early.
  void AlignTimes(int64_t elapsed_ms);
  // This gives the shards from `first` on the time of the first shard, unless their clocks differ from its.
  void AlignLaterTimes(size_t first, int64_t elapsed_ms);

  // The work under the first lock. A plan that writes after it has read the copies only names its other keys.
  void SetFirstWork(Plan& plan, int databases);
  // It adds the slots and shards that are new. Returns why it cannot.
  Error SetQuestions(const OutboundLinks& links, std::span<Question> questions, const std::map<int, Node>& asked);
  // The fetches of a script do not reset idle times, because it may not use their keys.
  void SetUsedKeys(const Plan& plan);
  // Returns the shards that have any.
  std::vector<size_t> SetEffects(Plan& plan);

 private:
  Error AddSlot(const OutboundLinks& links, cluster::Slot slot, const std::map<int, Node>& asked);
  Shard* Find(int slot);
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
