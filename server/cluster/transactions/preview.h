// Runs a command of a transaction on a large value without changing it, so that the value need not travel to the entry
// node. The command works on a clone, which shares its memory with the value.
//
// The clones of a transaction are its overlay, and stay until its lock ends. All overlays share one keyspace, because
// the locks keep their changes apart. Owned by TransactionShell; loop thread.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "server/cluster/transactions/trial_keyspace.h"

namespace tessera::transactions {

class Preview final : private TrialKeyspace {
 public:
  explicit Preview(Services& services) : TrialKeyspace(services) {}

  // `items` has settings, the effects that the overlay lacks, and then a question:
  //
  //   kFetch   the result is the copy
  //   kScan    the result is the replies
  //   kRun     the result is the reply, and then the effects and events
  //
  // The result is empty if the command needs keys that it does not name, or if the copy would exceed `limit`.
  std::string Run(const Session& client, std::string_view items, size_t limit);
  // A request without kOverlay has the empty ID, and its clones end with it.
  void DropOverlays(const std::function<bool(const std::string& id)>& has_ended);

 private:
  void Clone(int db, std::string_view key);
  void CloneKeysOf(int db, const CommandRow& row, Argv argv);
  std::string RunCommand(Session& session, const CommandRow& row, Argv argv);

  void OnOtherKey(int db, std::string_view key) override;

  std::map<std::string, std::vector<Key>> overlays_;  // by the transaction's ID
  std::map<Key, std::string> cloned_for_;
  std::string id_;  // of the current request
  bool has_failed_ = false;
};

}  // namespace tessera::transactions
