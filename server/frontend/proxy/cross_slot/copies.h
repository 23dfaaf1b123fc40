// Runs the commands of a plan on copies of their keys, in a keyspace of its own. The effects are what the commands
// would send to a replica, rewritten so that each has keys of one slot. Owned by Proxy; loop thread.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "protocol/error.h"
#include "server/execution/trial.h"
#include "server/frontend/proxy/cross_slot/plan.h"

namespace tessera::proxy::cross_slot {

// A blocking command has found nothing.
struct Wait {
  std::vector<std::pair<std::string, std::string>> keys;  // each with its last ID, if it is a stream
  store::Type type;
  uint64_t size_min;
  int64_t deadline_us;            // 0: never
  std::vector<std::string> argv;  // of the next try; empty if they stay the same
};

class Copies final : private Trial, private store::ChangeObserver {
 public:
  explicit Copies(Services& services);

  struct Result {
    Error error = {};
    std::optional<Key> missing = {};  // a command needs this key as well; the replies and effects are void
    std::optional<Wait> wait = {};
    bool conditions_hold = true;  // of EXEC; otherwise nothing else has run
  };
  // Sets the replies and effects of the commands. `client` may be destroyed during a slow script.
  Result Run(Plan& plan, const Session& client, int64_t now_ms);

 private:
  struct Propagated {
    int db;
    std::vector<std::string> argv;
  };

  CommandContext ContextOf(Session& session, protocol::ReplyWriter& reply, const CommandRow& row, Argv argv);
  void Load(Session& session);
  void AddEffects(CommandContext& ctx);
  bool AddMove(const CommandContext& ctx, const Words& command);
  void AddValues(CommandContext& ctx);
  std::string& EffectsFor(std::string_view key);

  void OnPropagate(int db, Argv command) override;
  void OnEvent(int db, char event_class, std::string_view event, std::string_view key, Argv fields) override;
  void OnBlock(const KeyWait& wait) override;
  void OnOtherKey(int db, std::string_view key) override;
  void OnScriptKilled() override { result_.error = "ERR Script killed by user with SCRIPT KILL..."; }
  std::string RefusalInScript(int db, const CommandRow& row, Argv argv) override;
  void Call(Session& session, protocol::ReplyWriter& reply, const CommandRow& row, Argv argv) override;
  void OnChange(int db, uint16_t slot, std::string_view key, store::ChangeKind kind) override;
  void OnFieldsExpired(int /*db*/, uint16_t /*slot*/, std::string_view /*key*/, store::Type /*type*/,
                       std::span<const std::string> /*fields*/, Left /*left*/) override {
    elements_have_expired_ = true;
  }

  Services& services_;
  store::Keyspace keyspace_;
  // ---- of the current Run
  Plan* plan_ = nullptr;
  Command* command_ = nullptr;  // null while the copies are loaded
  Result result_;
  size_t effect_bytes_ = 0;
  // ---- of the current Call
  std::vector<Propagated> propagated_;
  std::set<Key> changed_;
  bool elements_have_expired_ = false;               // that is the next change
  std::vector<std::pair<int, std::string>> events_;  // as Command::effects
};

}  // namespace tessera::proxy::cross_slot
