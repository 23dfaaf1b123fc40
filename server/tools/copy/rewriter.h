// Rewrites the changes that a target cannot run as they are: those with keys in several slots of a cluster, and those
// with keys on both sides of a filter. It reads their keys from the target, and runs them on a server inside the tool.
#pragma once

#include <memory>
#include <set>
#include <tuple>

#include "server/tools/copy/target.h"
#include "server/tools/feed/command_keys.h"

namespace tessera::tools {

struct LocalServer;

class Rewriter {
 public:
  Rewriter(const KeyFilter& filter, bool into_cluster, Progress& progress);
  ~Rewriter();

  enum class Need : uint8_t { kSkip, kPass, kRewrite, kImpossible };
  // The other functions are about the last change that this one has seen.
  Need Examine(const Change& change);
  const CommandKeys& command() const { return command_; }
  std::string WhyImpossible() const;
  // The target must have got all earlier changes. Appends the new ones to `out`.
  Error Rewrite(CopyTarget& target, std::string& out);

  // If the changes are known in advance, the tool can keep the keys outside the filter from which others get their
  // values.
  void KeepInputs();
  size_t kept_count() const { return kept_.size() + kept_patterns_.size(); }
  void ClearKept(const SlotSet& slots, int db);

 private:
  bool IsOnTarget(const KeyUse& key) const { return filter_.Has(key.db, key.key); }
  bool IsKept(const KeyUse& key) const;
  bool IsKnown(const KeyUse& key) const { return IsOnTarget(key) || IsKept(key); }
  Error Fetch(CopyTarget& target, const KeyUse& key);
  Error FetchSortKeys(CopyTarget& target, std::set<std::string>& names);
  Error RepeatMove(CopyTarget& target, std::string& out);
  Error Evaluate(CopyTarget& target, std::string& out);

  const KeyFilter& filter_;
  const bool into_cluster_;
  Progress& progress_;
  CommandKeys command_;
  std::set<std::string> kept_;
  std::set<std::tuple<int, std::string, std::string>> kept_patterns_;  // database, prefix and suffix
  std::unique_ptr<LocalServer> server_;                                // its keys have the names of KeyUse::Name
};

}  // namespace tessera::tools
