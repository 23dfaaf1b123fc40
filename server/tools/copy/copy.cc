#include "server/tools/copy/copy.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/replication/copy/target_state.h"
#include "server/tools/copy/applier.h"
#include "server/tools/copy/copy_plan.h"
#include "server/tools/deployment/shared_functions.h"
#include "server/tools/feed/psync_feed.h"
#include "server/tools/feed/scan_feed.h"

namespace tessera::tools {
namespace {

constexpr std::string_view kScanLimits =
    "Scanning the keys. A scan reads each key at a different moment, so transactions arrive in parts. It misses "
    "changes that have no keyspace event, such as XACK, and it starts again after every interruption.";

class Copy {
 public:
  explicit Copy(CopyJob& job) : job_(job) {}

  Error Run() {
    MetricsServer server(metrics_, Tool::kCopy);
    if (!arguments_.dry_run)
      if (Error error = server.Start(arguments_.metrics_address)) return error;
    if (Error error = PlanCopy(job_, target_, plan_)) return error;
    lister_.emplace(job_.sources[0].endpoint);
    // A target that loses its files comes back with a new identity.
    job_.target.set_replacement(Endpoint::Replacement::kIfEmpty);
    DescribePlan();
    if (arguments_.dry_run) return {};
    Error error = Attempt();
    while (error.code() == ErrorCode::kTryAgain && has_changed_target_) {
      ++metrics_.restarts;
      job_.progress.Note("Starting again from the target's positions: " + error.text());
      std::this_thread::sleep_for(std::chrono::seconds(1));
      plan_.resumes = true;
      plan_.is_target_empty = false;
      if (error = target_.Open(); !error) error = Attempt();
    }
    return Conclude(error);
  }

 private:
  // Takes the batches of one source to the target. Only the first batch proves that the source allows its feed, so a
  // new copy claims the target no earlier.
  struct Pipeline final : Sink {
    Pipeline(Copy& parent, uint32_t number)
        : owner(parent),
          index(number),
          rewriter(source.filter, owner.target_, owner.job_.progress),
          applier(owner.target_, plan.prefixes, rewriter, source.filter, owner.job_.progress,
                  owner.plan_.is_target_empty, owner.owners_.get(), index) {
      rewriter.set_members_expire(plan.is_tessera);
      keep_alive = applier.keep_alive = [this] {
        for (const Pipeline& any : owner.pipelines_)
          if (any.feed != nullptr) any.feed->KeepLinksAlive();
      };
    }
    void Write(const Batch& batch) override {
      owner.ClaimTarget();
      applier.Write(batch);
    }
    const Error& error() const override { return applier.error(); }

    Copy& owner;
    const uint32_t index;
    CopySource& source = owner.job_.sources[index];
    CopyPlan::Source& plan = owner.plan_.sources[index];
    Rewriter rewriter;
    Applier applier;
    Positions start;
    std::unique_ptr<Feed> feed;  // null once a copy without --follow has all of this source
  };

  void DescribePlan() {
    const std::string target = target_.primaries().Description();
    Report& report = job_.report;
    report.Set("target", target);
    report.Set("resumed", plan_.resumes);
    if (arguments_.dry_run && !plan_.resumes && !plan_.is_target_empty)
      report.Would(fmt::format("replace the {} of {}", IsWholeCopy(job_.sources) ? "data" : "matching keys", target));
    for (size_t i = 0; i < plan_.sources.size(); ++i) {
      const CopyPlan::Source& source = plan_.sources[i];
      report.Append("sources", job_.sources[i].Name());
      std::string what = fmt::format("{} into {}", source.description, target);
      for (const auto& [from, to] : job_.sources[i].database_map) what += fmt::format(", database {} as {}", from, to);
      if (arguments_.dry_run)
        report.Would(fmt::format("{} {}, with {}", plan_.resumes ? "resume the copy of" : "copy", what,
                                 source.scans ? "SCAN" : "PSYNC"));
      else
        job_.progress.Note("Copying " + what);
    }
    if (arguments_.dry_run && arguments_.read_only) report.Would("make the target read-only until the copy ends");
    if (plan_.has_shared_databases && arguments_.follow)
      job_.progress.Note(
          "Several databases go into one, so this command reads all keys again whenever it is restarted");
  }

  Error Conclude(const Error& error) {
    const bool is_cut_over = error.code() == ErrorCode::kExists;
    job_.report.Set("keys", metrics_.keys.load());
    job_.report.Set("changes", metrics_.changes.load());
    job_.report.Set("restarts", metrics_.restarts.load());
    job_.report.Set("cut_over", is_cut_over);
    if (is_cut_over) {
      job_.report.Line("A cut-over has ended the copy");
      return {};
    }
    if (error && !has_changed_target_) return error.text() + "\nThe target is unchanged.";
    if (error) return error.text() + "\nRepeat the command to resume the copy, or end it with cut-over --abandon.";
    if (Error failure = target_.End()) return failure;
    job_.report.Line(fmt::format("Copied the {} into {}. {}", job_.sources.size() == 1 ? "source" : "sources",
                                 target_.primaries().Description(), metrics_.Line()));
    return target_.failures() == 0 ? "" : "the target differs from the source; see the warnings above";
  }

  // ---- one attempt, from the target's positions

  Error Attempt() {
    is_claimed_ = false;
    stamp_ = Stamp::For(job_.sources);  // before the feeds use the endpoints on other threads
    if (!IsOneToOne(job_.sources)) {
      owners_ = std::make_unique<KeyOwners>(job_.sources, target_.survey().databases);
      owners_->has_old_keys = !plan_.is_target_empty;
    }
    for (uint32_t index = 0; index < job_.sources.size(); ++index) pipelines_.emplace_back(*this, index);
    if (plan_.resumes) ClaimTarget();
    Error error = target_.error() ? target_.error() : RunFeeds();
    pipelines_.clear();
    return error;
  }

  void ClaimTarget() {
    if (std::exchange(is_claimed_, true)) return;
    if (!has_changed_target_) target_.Fail(PrepareTarget());
    if (target_.error()) return;
    has_changed_target_ = true;
    // Only snapshots show who owns the keys of a shared database.
    const Positions stamps = target_.Begin(
        {.stamp = stamp_, .resumes = plan_.resumes && !plan_.has_shared_databases, .read_only = arguments_.read_only});
    for (Pipeline& pipeline : pipelines_) {
      pipeline.start = PositionsOfSource(stamps, pipeline.index);
      // The first shard to send its snapshot may need the memory of the other shards' old keys.
      SlotSet outdated;
      for (const auto& [position, slots] : pipeline.start.groups())
        if (!SourcePosition::Decode(position)) outdated |= slots;
      if (!plan_.is_target_empty) pipeline.applier.Write({Batch::Kind::kBeginReplace, outdated});
    }
  }

  Error PrepareTarget() {
    // A target that gets only a part of its data from a source keeps the other libraries.
    const auto is_replaced = [this](const std::string& name) {
      return IsWholeCopy(job_.sources) || std::ranges::any_of(plan_.sources, [&](const CopyPlan::Source& source) {
               return source.libraries.refusal || source.libraries.names.contains(name);
             });
    };
    SharedFunctions shared(job_.target.connector(), job_.progress);
    if (Error error = shared.Unshare(target_.primaries(), is_replaced)) return error;
    return target_.survey().HasMode(copy::kCutOver) ? target_.End() : Error();
  }

  Error RunFeeds() {
    for (Pipeline& pipeline : pipelines_) StartFeed(pipeline);
    while (true) {
      std::vector<Feed*> feeds;
      for (Pipeline& pipeline : pipelines_) {
        if (Error error = StepFeed(pipeline)) return error;
        if (pipeline.feed != nullptr) feeds.push_back(pipeline.feed.get());
      }
      if (is_claimed_) AfterStep();
      if (feeds.empty()) target_.Verify();
      if (feeds.empty() || target_.error()) return target_.error();
      ShowProgress(feeds, metrics_, job_.progress);
      WaitForFeeds(feeds);
    }
  }

  void StartFeed(Pipeline& pipeline) {
    const FeedJob feed = {.source = pipeline.source.endpoint,
                          .sink = pipeline,
                          .metrics = metrics_,
                          .progress = job_.progress,
                          .psync_command = arguments_.psync_command,
                          .waits_forever = arguments_.follow,
                          .filter = pipeline.source.filter,
                          .prefixes = pipeline.plan.prefixes};
    if (pipeline.plan.scans) job_.progress.Note(kScanLimits);
    pipeline.feed = pipeline.plan.scans ? NewScanFeed(feed) : NewPsyncFeed(feed, pipeline.start);
  }

  Error StepFeed(Pipeline& pipeline) {
    if (pipeline.feed == nullptr) return {};
    Error error = pipeline.feed->Step();
    if (error.code() == ErrorCode::kUnavailable && pipeline.plan.may_scan) return FallBackToScan(pipeline, error);
    if (pipeline.applier.complete_ms() != 0) {
      pipeline.plan.may_scan = false;
      if (!arguments_.follow) pipeline.feed.reset();
    }
    return error;
  }

  Error FallBackToScan(Pipeline& pipeline, const Error& refusal) {
    job_.progress.Note("Warning: " + refusal.text());
    pipeline.feed.reset();
    if (Error error = CheckAllowsScan(pipeline.source, arguments_.follow)) return error;
    pipeline.plan.scans = true;
    StartFeed(pipeline);
    return {};
  }

  void AfterStep() {
    int64_t complete_ms = INT64_MAX, latest_ms = 0;
    for (const Pipeline& pipeline : pipelines_) {
      complete_ms = std::min(complete_ms, pipeline.applier.complete_ms());
      latest_ms = std::max(latest_ms, pipeline.applier.complete_ms());
    }
    if (std::exchange(restarts_seen_, metrics_.restarts.load()) != metrics_.restarts)
      behind_at_ms_ = arguments_.follow ? latest_ms : 0;
    if (behind_at_ms_ && complete_ms > *behind_at_ms_) OnCaughtUp();
    if (complete_ms != 0 && complete_ms != metrics_.complete_ms) {
      metrics_.complete_ms = complete_ms;
      next_check_ = Deadline(1);
    } else if (next_check_.passed()) {
      target_.Verify();  // without its source, the copy writes nothing, and would not notice a cut-over
      next_check_ = Deadline(1);
    }
  }

  void OnCaughtUp() {
    behind_at_ms_.reset();
    Applier& applier = pipelines_.front().applier;
    applier.DeleteKeysWithoutOwner();
    if (IsWholeCopy(job_.sources) && (!plan_.is_target_empty || metrics_.restarts > 0)) DropOldDefinitions(applier);
    target_.Drain();
    if (target_.error()) return;
    if (!arguments_.filter.patterns.empty() && !plan_.resumes && metrics_.keys + metrics_.changes == 0)
      job_.progress.Note("Warning: no key matches. A pattern must match the whole key, as 'user:*' does");
    if (arguments_.follow) job_.progress.Note("The target has caught up, and follows the source");
  }

  // A snapshot does not show what the source has dropped.
  void DropOldDefinitions(Applier& applier) {
    const Primaries source = lister_->Find();
    if (!SlotsOf(source).all()) return;
    // If the source lacks the feature, the user may add definitions to the target while the copy runs.
    const bool overwrites = arguments_.overwrite && metrics_.complete_ms == 0;
    const auto applies = [&](const NameList& list) {
      if (list.refusal) job_.progress.Note("Warning: old functions or indexes may remain: " + list.refusal.text());
      return !list.refusal && (list.is_supported || overwrites);
    };
    if (const NameList list = LibrariesOf(source.reached); applies(list)) applier.DropLibrariesExcept(list.names);
    if (const NameList list = IndexesOf(source.reached); applies(list)) applier.DropIndexesExcept(list.names);
  }

  CopyJob& job_;
  const Arguments& arguments_ = job_.arguments;
  std::optional<Endpoint> lister_;  // the feed uses the original on another thread
  FeedMetrics metrics_;
  CopyTarget target_{job_.target, job_.progress, arguments_.follow};
  CopyPlan plan_;
  Stamp stamp_;
  std::unique_ptr<KeyOwners> owners_;  // null for a copy that is one to one
  std::deque<Pipeline> pipelines_;
  bool is_claimed_ = false;  // in this attempt
  bool has_changed_target_ = false;
  uint64_t restarts_seen_ = 0;
  std::optional<int64_t> behind_at_ms_ = 0;  // the target has caught up when all sources have a later tick
  Deadline next_check_{1};
};

}  // namespace

Error RunCopy(CopyJob& job) { return Copy(job).Run(); }

}  // namespace tessera::tools
