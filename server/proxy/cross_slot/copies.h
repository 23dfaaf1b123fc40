// Runs the commands of a plan on copies of their keys, in a keyspace of its own. The effects are what the commands
// would send to a replica, rewritten so that each has keys of one slot.
//
// A script or a transaction often uses only a few elements of a large value, so such a value stays at its owner. The
// owner previews each command on it (server/cluster/transactions/preview.h), or sends the elements that a move needs.
// A script cannot wait for that. The run ends instead, and starts again when the plan has the owner's reply. A value
// travels after all when its previews have cost as much as a copy.
//
// Owned by Proxy; loop thread.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "protocol/error.h"
#include "server/cluster/transactions/trial_keyspace.h"
#include "server/proxy/cross_slot/plan.h"

namespace tessera::proxy::cross_slot {

// A blocking command has found nothing.
struct Wait {
  std::vector<std::pair<std::string, std::string>> keys;  // each with its last ID, if it is a stream
  store::Type type;
  uint64_t size_min;
  int64_t deadline_us;            // 0: never
  std::vector<std::string> argv;  // of the next try; empty if they stay the same
};

class Copies final : private transactions::TrialKeyspace, private Trial::Script {
 public:
  explicit Copies(Services& services) : TrialKeyspace(services) {}

  struct Result {
    Error error = {};
    bool is_incomplete = false;  // the plan has new copies or previews to fetch; the replies and effects are void
    std::optional<Wait> wait = {};
    bool conditions_hold = true;  // of EXEC; otherwise nothing else has run
  };
  // Sets the replies and effects of the commands. `client` may be destroyed during a slow script. Keys expire by
  // `now_ms`. TIME and random choices follow from `time_us`.
  Result Run(Plan& plan, const Session& client, int64_t now_ms, int64_t time_us);

 private:
  void RunCommands(Session& session);
  void LoadCopy(std::string_view items);
  void NeedWhole(const Key& key, bool may_stay);

  // ---- values that stay at their owners
  bool Stays(const Key& key) const;
  // Returns the owner's result. Without one, the run is incomplete.
  std::optional<std::string_view> Ask(const Key& key, std::string_view question);
  void RunAtOwner(CommandContext& ctx, const Key& key);
  void LoadExcerpt(const CommandContext& ctx, const Key& key);

  void AddEffects(CommandContext& ctx);
  bool AddMove(const CommandContext& ctx, const Words& command);
  void AddValues(CommandContext& ctx);
  std::string& EffectsFor(std::string_view key);
  void CountEffects(size_t first);

  void OnBlock(const KeyWait& wait) override;
  void OnOtherKey(int db, std::string_view key) override;
  Trial::Script* script() override { return this; }

  int64_t time_us() const override { return time_us_; }
  uint32_t seed() const override { return seed_; }
  std::string Refusal(int db, const CommandRow& row, Argv argv) override;
  void Call(Session& session, protocol::ReplyWriter& reply, const CommandRow& row, Argv argv) override;
  bool MustStop() const override { return result_.is_incomplete || result_.error; }
  void OnKilled() override { result_.error = "ERR Script killed by user with SCRIPT KILL..."; }

  // ---- of the current Run
  Plan* plan_ = nullptr;
  Command* command_ = nullptr;
  Result result_;
  int64_t time_us_ = 0;
  uint32_t seed_ = 0;
  size_t effect_bytes_ = 0;
  std::map<int, std::string> changes_;  // the effects so far, for each slot that has a value that stays
};

}  // namespace tessera::proxy::cross_slot
