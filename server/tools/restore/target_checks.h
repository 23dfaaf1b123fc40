// Finds out whether a restore can finish, before it deletes anything.
//
// Most checks are probes: commands with an invalid argument, or in a transaction that is discarded. A server checks the
// user's rights and its own state first, so the reply shows whether the real command would run.
#pragma once

#include <string>
#include <vector>

#include "server/tools/deployment/router.h"
#include "server/tools/restore/contents.h"
#include "server/tools/restore/restore_target.h"

namespace tessera::tools {

class TargetChecks {
 public:
  TargetChecks(RestoreTarget& target, const Contents& contents, const Definitions& definitions)
      : target_(target), contents_(contents), definitions_(definitions) {}

  // If not, each key needs a probe of its own.
  bool MayRestoreAnyKey();
  static Router::Request ProbeFor(const persistence::RdbRecord& record);
  static bool IsAllowed(const Reply& probe_reply);

  // The restore is sure to fail after one of these errors.
  Error CheckFits(bool overwrite);
  Error CheckMayDelete(const KeyFilter& filter);
  // Reasons why the target is likely to refuse definitions or run out of memory.
  std::vector<std::string> FindRisks(double index_bytes_per_document_byte, bool keeps_data);
  // Writes a key that expires at once to each shard, to see that its replicas confirm writes.
  Error CheckCommits();

 private:
  Error CheckSize(const Primary& node);
  Error CheckDatabases(const Primary& node);
  Error CheckRights(const Primary& node, bool overwrite);
  Error CheckTakesWrites(const Primary& node, bool overwrite);
  Error CheckTypes(const Primary& node);
  Reply Queue(const Primary& node, const Command& command);

  RestoreTarget& target_;
  const Contents& contents_;
  const Definitions& definitions_;
};

}  // namespace tessera::tools
