// A keyspace of its own, in which commands run on trial (execution/trial.h). It collects what one command does. The
// entry node fills it with copies (proxy/cross_slot/copies.h), and an owner with clones (preview.h).
#pragma once

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/cluster/transactions/detached_session.h"
#include "server/cluster/transactions/work.h"
#include "server/execution/execution_unit.h"
#include "server/execution/trial.h"

namespace tessera::transactions {

class TrialKeyspace : protected Trial, private store::ChangeObserver {
 protected:
  explicit TrialKeyspace(Services& services);

  // Commands may run while it lives.
  class Scope {
   public:
    Scope(TrialKeyspace& trial, const Session& session);
    ~Scope();
    Scope(const Scope&) = delete;

   private:
    TrialKeyspace& trial_;
    const uint64_t changes_since_save_;
    const ExecutionUnit::Nesting nesting_;
    const ExecutionUnit::Doing doing_;
  };

  void Clear();
  CommandContext ContextOf(Session& session, protocol::ReplyWriter& reply, const CommandRow& row, Argv argv);
  // Adds to `outcome_`.
  void Execute(CommandContext& ctx);
  // Runs an effect, and collects nothing. Returns false if it fails.
  bool Repeat(int db, Argv effect);
  // Runs the effects of AppendCopy, or of a preview.
  bool Load(std::string_view copy);
  // From this node's dataset. It collects nothing, and returns false if the memory has run out.
  bool LoadClone(int db, std::string_view key);
  // Converts the expiry times of the key and its elements from a clock that shows `from_ms` to one that shows `to_ms`.
  // Elements that have expired by the first clock are deleted. Returns whether a time has changed. It collects nothing.
  bool ConvertExpiry(const Key& key, int64_t from_ms, int64_t to_ms);
  bool is_repeating() const { return is_repeating_; }

  struct Propagated {
    int db;
    std::vector<std::string> argv;
  };
  struct Outcome {
    std::vector<Propagated> propagated = {};
    std::set<Key> changed = {};
    std::vector<std::pair<int, std::string>> events = {};  // a slot, and an item
  };

  Services& services_;
  store::Keyspace keyspace_;
  Outcome outcome_;

 private:
  void OnPropagate(int db, Argv command) final;
  void OnEvent(int db, char event_class, std::string_view event, std::string_view key, Argv fields) final;
  void OnChange(int db, uint16_t slot, std::string_view key, store::ChangeKind kind) final;
  void OnFieldsExpired(int /*db*/, uint16_t /*slot*/, std::string_view /*key*/, store::Type /*type*/,
                       std::span<const std::string> /*fields*/, Left /*left*/) final {
    elements_have_expired_ = true;
  }

  DetachedSession repeater_;
  bool is_repeating_ = false;
  bool elements_have_expired_ = false;  // that is the next change
};

}  // namespace tessera::transactions
