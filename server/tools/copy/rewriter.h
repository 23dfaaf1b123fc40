// Rewrites the changes that a target cannot run as they are: those with keys in several slots of a cluster, and those
// with keys on both sides of a filter. It reads their keys from the target, and runs them on a server inside the tool.
// It caches what it has read, so that a series of such changes does not read the same values again.
#pragma once

#include <memory>
#include <set>
#include <tuple>

#include "server/tools/copy/list_ends.h"
#include "server/tools/copy/target.h"
#include "server/tools/feed/command_keys.h"

namespace tessera::tools {

struct LocalServer;

class Rewriter {
 public:
  Rewriter(const KeyFilter& filter, const CopyTarget& target, Progress& progress);
  ~Rewriter();

  enum class Need : uint8_t { kSkip, kPass, kRewrite, kImpossible };
  // The other functions are about the last change that this one has seen.
  // `must_rewrite` can name further commands that the target cannot run as they are.
  Need Examine(const Change& change, const std::function<bool(const CommandKeys&)>& must_rewrite = {});
  const CommandKeys& command() const { return command_; }
  std::string WhyImpossible() const;
  // Appends the new changes to `out`, after its last read.
  Error Rewrite(const TargetReader& read, std::string& out);

  // While there is a cache, call OnPassed for each change that goes to the target as it is.
  bool has_cache() const { return CacheBytes() != 0; }
  void OnPassed();
  void ClearCache();
  // Only Tessera has set members that expire. Without them, SMOVE needs no read.
  void set_members_expire(bool expire) { members_expire_ = expire; }

  // If the changes are known in advance, the tool can keep the keys outside the filter from which others get their
  // values.
  void KeepInputs();
  size_t kept_count() const { return kept_.size() + kept_patterns_.size(); }
  void ClearKept(const cluster::HashPrefixes& source_prefixes, const SlotSet& slots, int db);

 private:
  bool IsOnTarget(const KeyUse& key) const { return filter_.Has(key.db, key.key); }
  bool IsKept(const KeyUse& key) const;
  bool IsKnown(const KeyUse& key) const { return IsOnTarget(key) || IsKept(key); }
  size_t CacheBytes() const { return cached_bytes_ + list_ends_.bytes(); }
  void TrimCache();
  void AppendFor(const KeyUse& key, std::initializer_list<std::string_view> command, std::string& out) const;
  void WarnOfLostRule(std::string_view key);
  void UpdateCache(const KeyUse& key, std::span<const std::string_view> words, bool can_replay);
  Error Fetch(const TargetReader& read, const KeyUse& key);
  Error FetchSortKeys(const TargetReader& read, std::set<std::string>& names);
  Error RepeatMove(const TargetReader& read, std::string& out);
  Error Evaluate(const TargetReader& read, std::string& out);

  const KeyFilter& filter_;
  const bool into_cluster_;
  const cluster::HashPrefixes& prefixes_;  // of the target
  Progress& progress_;
  CommandKeys command_;
  std::set<std::string> kept_;
  std::set<std::tuple<int, std::string, std::string>> kept_patterns_;  // database, prefix and suffix
  std::unique_ptr<LocalServer> server_;                                // its keys have the names of KeyUse::Name

  std::set<std::string> cached_;  // these keys are the same in `server_` and on the target
  size_t cached_bytes_ = 0;
  ListEnds list_ends_;
  Deadline cache_expiry_{0};
  bool members_expire_ = true;
};

}  // namespace tessera::tools
