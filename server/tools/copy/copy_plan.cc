#include "server/tools/copy/copy_plan.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/replication/copy/target_state.h"
#include "server/tools/copy/merge_checks.h"
#include "server/tools/copy/overwrite_checks.h"
#include "server/tools/copy/rehashing.h"
#include "server/tools/deployment/prefix_advice.h"
#include "server/tools/feed/psync_link.h"
#include "server/tools/feed/scan_feed.h"

namespace tessera::tools {
namespace {

bool IsPositionOf(const std::string& text, const Primaries& deployment) {
  if (IsNested(text))
    return std::ranges::any_of(Unnested(text).groups(),
                               [&](const auto& group) { return IsPositionOf(group.first, deployment); });
  const auto position = SourcePosition::Decode(text);
  return position && std::ranges::any_of(deployment.reached, [&](const Primary& node) {
           return position->history == node.info.Text("master_replid") ||
                  position->history == node.info.Text("master_replid2");
         });
}

class CopyPlanner {
 public:
  CopyPlanner(CopyJob& job, CopyTarget& target, CopyPlan& plan) : job_(job), target_(target), plan_(plan) {}

  Error Run() {
    for (CopySource& source : job_.sources)
      if (Error error = source.endpoint.FindAll(found_.emplace_back())) return error;
    if (Error error = target_.Open()) return error;
    for (const Primaries& source : found_)
      if (Error error = CheckIsIndependent(source)) return error;
    if (Error error = CheckEarlierCopy()) return error;
    if (Error error = CheckMayOverwrite()) return error;
    for (size_t i = 0; i < found_.size(); ++i) {
      if (Error error = ChooseFeed(i)) return error;
      if (Error error = CheckDatabases(job_.sources[i], found_[i])) return error;
      if (!plan_.resumes) AdviseOnPrefixes(job_.sources[i], found_[i]);
    }
    if (Error error = CheckOtherDatabases()) return error;
    if (Error error = CheckDefinitionsMerge(job_, found_)) return error;
    KeyOwners owners(job_.sources, target_.survey().databases);
    plan_.has_shared_databases = !owners.shared_databases().empty();
    if (Error error = CheckKeysMerge(job_, found_, owners)) return error;
    if (plan_.resumes || plan_.is_target_empty || !arguments_.overwrite || arguments_.discard_target) return {};
    if (const Error error = FindRiskOfOverwriting(job_, found_, plan_, target_))
      return error.text() + ". With --discard-target, the copy is tried anyway\nThe target is unchanged.";
    return target_.Open();  // the connections have been idle
  }

 private:
  Error CheckIsIndependent(const Primaries& source) const {
    // Unlike the run ID, the replication ID also shows a replica of the target.
    for (const Primary& node : target_.primaries().reached)
      for (const Primary& other : source.reached)
        if (node.info.Text("master_replid") == other.info.Text("master_replid"))
          return "the source and the target are the same deployment";
    return FollowsTarget(source) ? "the source is still a copy of the target. End that copy with cut-over first" : "";
  }

  // Two copies in opposite directions would repeat each change without end. Other servers refuse the survey.
  bool FollowsTarget(const Primaries& source) const {
    TargetSurvey survey;
    if (!source.reached.front().info.Has("tessera_version") || survey.Read(source)) return false;
    for (const auto& [text, slots] : survey.stamps.groups()) {
      const Stamp stamp = Stamp::Decode(text);
      if (stamp.HasSource(arguments_.to.location)) return true;
      for (const std::string& position : stamp.SplitPosition())
        if (IsPositionOf(position, target_.primaries())) return true;
    }
    return false;
  }

  Error CheckEarlierCopy() {
    const Stamp own = Stamp::For(job_.sources);
    for (const auto& [text, slots] : target_.survey().stamps.groups()) {
      const Stamp stamp = Stamp::Decode(text);
      if (stamp.source == kRestoreSource && !arguments_.discard_target)
        return "a restore into the target has not ended. To replace its data, add --overwrite --discard-target";
      const bool has_same_sources = stamp.source == own.source && !stamp.IsOfReplaced(job_.sources);
      plan_.resumes |= stamp.filter == own.filter && (has_same_sources || IsPositionOf(stamp.position, found_[0]));
    }
    // A supervisor may start the same command again, although the target has the newer data now.
    for (const std::string& mode : target_.survey().modes)
      for (const CopySource& source : job_.sources)
        if (mode.starts_with(copy::kCutOver) && Stamp{mode}.HasSource(source.side.location) &&
            !arguments_.discard_target)
          return "the target has been cut over from this source. To replace its data again, add --overwrite "
                 "--discard-target";
    return {};
  }

  Error CheckMayOverwrite() {
    Error has_data = target_.CheckEmpty();
    plan_.is_target_empty = !has_data && target_.survey().stamps.At("").all();
    if (!has_data || plan_.resumes) return {};
    if (!arguments_.overwrite) return has_data;
    return arguments_.discard_target ? Error() : CheckDirection();
  }

  // A user who names the target's databases does not expect its other ones to be emptied.
  Error CheckOtherDatabases() const {
    if (!arguments_.overwrite || arguments_.discard_target || plan_.resumes) return {};
    const KeyFilter filter = TargetFilterOf(job_.sources);
    if ((!arguments_.to.database && arguments_.database_mappings.empty()) || !filter.databases.empty()) return {};
    std::set<int> others = DatabasesOf(job_.target.connector(), filter, target_.primaries());
    for (size_t i = 0; i < found_.size(); ++i) {
      const CopySource& source = job_.sources[i];
      for (const int db : DatabasesOf(source.connector, source.filter, found_[i]))
        others.erase(source.TargetDatabaseOf(db));
    }
    if (others.empty()) return {};
    return fmt::format(
        "--overwrite would also delete keys in database {} of the target. Choose the source's databases with --db, or "
        "add --discard-target",
        *others.begin());
  }

  // A copy that would only delete keys is most likely a mistake.
  Error CheckDirection() const {
    bool has_keys = false;
    for (size_t i = 0; i < found_.size(); ++i)
      if (Error error = FindAnyKey(job_.sources[i].connector, found_[i], job_.sources[i].filter, has_keys);
          error || has_keys)
        return error;
    if (Error error = FindAnyKey(job_.target.connector(), target_.primaries(), TargetFilterOf(job_.sources), has_keys))
      return error;
    if (!has_keys) return {};
    return fmt::format(
        "the source has no keys to copy, so --overwrite would only delete those of {}. Check that --from and --to are "
        "not swapped. To delete the keys, add --discard-target",
        target_.primaries().Description());
  }

  Error ChooseFeed(size_t index) {
    const Primaries& found = found_[index];
    // A copy that has relied on PSYNC does not give up its promises by itself.
    const Positions positions = PositionsOfSource(target_.survey().stamps, index);
    const bool has_used_psync = plan_.resumes && std::ranges::any_of(positions.groups(), [](const auto& group) {
                                  return SourcePosition::Decode(group.first).has_value();
                                });
    CopyPlan::Source source = {.description = found.Description(),
                               .scans = arguments_.scan,
                               .may_scan = !has_used_psync && !arguments_.psync_command.is_renamed(),
                               .is_tessera = found.reached.front().info.Has("tessera_version"),
                               .prefixes = found.hash_prefixes()};
    if (!IsWholeCopy(job_.sources)) source.libraries = LibrariesOf(found.reached);
    for (const Primary& node : found.reached) {
      Error refusal = source.scans ? Error() : CheckKnowsPsync(node, arguments_.psync_command);
      if (!refusal) continue;
      if (!source.may_scan) return refusal;
      job_.progress.Note("Warning: " + refusal.text());
      source.scans = true;
    }
    plan_.sources.push_back(source);
    return source.scans ? CheckAllowsScan(job_.sources[index], arguments_.follow) : Error();
  }

  void AdviseOnPrefixes(const CopySource& source, const Primaries& found) const {
    for (const std::string& advice : {WarningOfOtherPrefixes(found.hash_prefixes(), target_.primaries()),
                                      ProposalForQueues(source.connector, found, source.filter, target_.primaries())})
      if (!advice.empty()) job_.progress.Note("Warning: " + advice);
  }

  Error CheckDatabases(const CopySource& source, const Primaries& found) const {
    const int count = target_.survey().databases;
    for (const auto& [from, to] : source.database_map)
      if (to >= count)
        return fmt::format("the target has no database {}. Raise its databases or cluster-databases", to);
    for (const int db : DatabasesOf(source.connector, source.filter, found)) {
      const bool is_left_out = source.assumes_database_0 && db != 0;
      const bool lacks_place = source.filter.Has(db) && source.TargetDatabaseOf(db) >= count;
      if (!is_left_out && !lacks_place) continue;
      if (bool has_keys = false;
          FindAnyKey(source.connector, found, {source.filter.patterns, {db}}, has_keys) || !has_keys)
        continue;
      if (is_left_out)
        return fmt::format(
            "the target's URL names one database, but {} has keys in database {}. Name one in the source's URL too",
            source.Name(), db);
      return fmt::format(
          "the target has too few databases for database {0} of {1}. Raise its databases or cluster-databases, add "
          "--map-db {0}:0, or choose others with --db",
          db, source.Name());
    }
    return {};
  }

  // As far as the nodes show them. PSYNC does not need the list.
  static std::set<int> DatabasesOf(const Connector& connector, const KeyFilter& filter, const Primaries& found) {
    std::set<int> all;
    for (const Primary& node : found.reached) {
      Connection connection(connector, node.connection->address());
      if (std::set<int> databases; node.info.Keys() != 0 && !FindDatabases(connection, filter, databases))
        all.merge(databases);
    }
    return all;
  }

  CopyJob& job_;
  const Arguments& arguments_ = job_.arguments;
  CopyTarget& target_;
  CopyPlan& plan_;
  std::vector<Primaries> found_;  // for each source
};

}  // namespace

Error PlanCopy(CopyJob& job, CopyTarget& target, CopyPlan& plan) { return CopyPlanner(job, target, plan).Run(); }

Error CheckAllowsScan(CopySource& source, bool needs_events) {
  const Primaries found = source.endpoint.Find();
  for (const Primary& node : found.reached)
    if (Error error = CheckAllowsScan(source.connector, node.connection->address(), needs_events)) return error;
  return {};
}

}  // namespace tessera::tools
