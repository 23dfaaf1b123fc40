#include "server/tools/feed/psync_feed.h"

#include <fmt/format.h>
#include <poll.h>

#include <deque>
#include <future>
#include <utility>

#include "server/base/thread.h"
#include "server/status/units.h"
#include "server/tools/feed/mark_pause.h"
#include "server/tools/feed/psync_link.h"
#include "server/tools/feed/shard_stream.h"

namespace tessera::tools {
namespace {

// Marks are taken just before each tenth of a second, so that a restore to a whole second misses little.
constexpr int64_t kMarkEveryMs = 100, kMarkLeadMs = 5;
constexpr size_t kMarksMax = 600;
constexpr int kMarkAttempts = 4, kMarkTimeoutS = 5;
constexpr int64_t kSearchEveryUs = 5'000'000, kUrgentSearchEveryUs = 250'000;

class PsyncFeed final : public Feed {
 public:
  PsyncFeed(FeedJob job, const Positions& positions) : job_(std::move(job)) {
    shared_.counted = job_.filter;
    shared_.prefixes = job_.prefixes;
    shared_.allows_sparse_batches = job_.keeps_ticks;
    shared_.read_original_name = [this](ShardId id, std::string_view name) {
      return OriginalName(shards_.at(id), name);
    };
    shared_.read_expiries = [this](ShardId id, Expiries& expiries) { ReadExpiriesOf(shards_.at(id), expiries); };
    for (const auto& [text, slots] : positions.groups()) {
      const std::optional<SourcePosition> position = SourcePosition::Decode(text);
      if (!position) continue;
      Shard* known = WithHistory(position->history);
      (known != nullptr ? *known : AddShard()).stream.ResumeFrom(*position, slots);
    }
    Adopt(job_.source.Find());
  }

  Error Step() override {
    if (!error_) Receive();
    std::erase_if(shards_, [](const auto& entry) { return entry.second.is_dropped; });
    if (Failure()) return Failure();
    Search();
    if (MsUntilMark() == 0) {
      next_mark_us_ = MonotonicUs() + (kMarkEveryMs - (UnixMs() + kMarkLeadMs) % kMarkEveryMs) * 1000;
      KeepLinksAlive();
      if (marks_.size() < (job_.keeps_ticks ? kMarksMax : 1)) TakeMark();
    }
    has_ended_round_ = !marks_.empty() && RunRound();
    return Failure();
  }

  int PrepareWait(std::vector<pollfd>& sockets) const override {
    for (const auto& [id, shard] : shards_) sockets.push_back({NeedsBytes(shard) ? shard.link->fd() : -1, POLLIN, 0});
    return has_ended_round_ ? 0 : MsUntilMark();
  }

  Status CurrentStatus() const override {
    Status now = {.obstacle = obstacle_};
    for (const auto& [id, shard] : shards_) {
      now.is_loading |= shard.stream.is_loading();
      now.keys_read += shard.stream.snapshot_keys();
      now.keys_expected += shard.expected_keys;
    }
    return now;
  }

  // With the offset 0, WAIT does not count this reader on Redis either.
  void KeepLinksAlive() override {
    if (MonotonicUs() - acknowledged_us_ < kMarkEveryMs * 1000 / 2) return;
    acknowledged_us_ = MonotonicUs();
    for (auto& [id, shard] : shards_)
      if (shard.is_live()) shard.link->SendCommand({"REPLCONF", "ACK", "0"});
  }

 private:
  struct Shard {
    Shard(ShardId number, ShardStream::Shared& shared) : id(number), stream(number, shared) {}
    bool is_live() const { return link != nullptr && has_replied && !stream.is_loading(); }

    const ShardId id;
    ShardStream stream;
    Primary primary;                  // for the marks
    std::unique_ptr<PsyncLink> link;  // null while the shard has no primary
    std::string name = "a shard";
    bool has_replied = false, is_dropped = false;
    bool is_catching_up = false;  // from the start of a snapshot to the end of the next round
    uint64_t expected_keys = 0;
    int64_t read_up_to_ms = 0;         // the stream's remaining commands ran after this time
    Deadline silence{0}, idleness{1};  // of the link, and of the primary's connection
  };
  struct Mark {
    int64_t begin_ms = 0, unix_ms = 0;  // before and after the offsets were read
    std::map<ShardId, int64_t> offsets = {};
    ShardViews views = {};
    bool is_exact = true;             // no key can have moved unseen between the offsets
    bool splits_transaction = false;  // it may
    bool has_begun = false;
  };
  struct Backoff {
    int seconds = 0;
    Deadline end{0};
  };

  const Error& Failure() const {
    return job_.sink.error() ? job_.sink.error() : error_ ? error_ : shared_.tracker.error();
  }
  int timeout_s() const { return job_.source.connector().options.timeout_s; }
  int MsUntilMark() const { return static_cast<int>(std::max<int64_t>(next_mark_us_ - MonotonicUs() + 999, 0) / 1000); }

  // ---- shards and their primaries

  Shard& AddShard() {
    ++last_id_;
    return shards_.try_emplace(last_id_, last_id_, shared_).first->second;
  }

  Shard* WithHistory(std::string_view history) {
    for (auto& [id, shard] : shards_)
      if (!shard.is_dropped && !history.empty() && shard.stream.position().history == history) return &shard;
    return nullptr;
  }

  // On another thread, because a dead node makes it slow. If no thread can be started, get() does the search.
  void Search() {
    if (!search_.valid()) {
      if (MonotonicUs() - searched_us_ > (lacks_primary_ ? kUrgentSearchEveryUs : kSearchEveryUs))
        search_ = SpawnTask([this] { return job_.source.Find(); }, std::launch::async | std::launch::deferred);
    } else if (search_.wait_for(std::chrono::seconds(0)) != std::future_status::timeout) {
      Adopt(search_.get());
    }
  }

  void Adopt(Primaries primaries) {
    searched_us_ = MonotonicUs();
    error_ = primaries.error;
    if (!primaries.missing.empty()) last_failure_ = primaries.missing;
    SlotSet served;
    bool is_postponed = false;
    for (auto primary = primaries.reached.rbegin(); primary != primaries.reached.rend() && !error_; ++primary) {
      const bool is_replaced = primary->view.owned.any() && (primary->view.owned & ~served).none();
      served |= primary->view.owned;
      bool is_followed = false;
      for (auto& [id, shard] : shards_) {
        if (shard.link == nullptr) continue;
        if (shard.primary.view.id == primary->view.id)
          is_followed = true;
        else if (!primary->in_cluster())
          Disconnect(shard, "it is no longer the primary");
      }
      if (is_followed || is_replaced) continue;
      if (const auto backoff = backoffs_.find(primary->view.id);
          backoff != backoffs_.end() && !backoff->second.end.passed())
        is_postponed = true;
      else
        Connect(std::move(*primary));
    }
    for (auto& [id, shard] : shards_)
      if (shard.link == nullptr && served.all() && !is_postponed) Drop(shard, "no primary continues its history");
  }

  void Connect(Primary primary) {
    error_ = CheckReportsOffset(primary);
    if (primary.hash_prefixes != job_.prefixes) error_ = "the source has other cluster-hash-prefixes than before";
    if (error_) return;
    Shard* known = WithHistory(primary.info.Text("master_replid"));
    int64_t last_offset = INT64_MAX;
    if (known == nullptr) {
      known = WithHistory(primary.info.Text("master_replid2"));
      last_offset = primary.info.Number("second_repl_offset") - 1;
    }
    if (known != nullptr) {
      Disconnect(*known, "it has a successor");
      known->name = primary.connection->address().Text();
      if (!known->stream.CanContinue(last_offset, primary.view.owned))
        Drop(*known, "some of its slots have no position that the primary can continue");
    }
    const bool resumes = known != nullptr && !known->is_dropped;
    Shard& shard = resumes ? *known : AddShard();
    shard.primary = std::move(primary);
    shard.primary.connection->SetTimeout(std::min(kMarkTimeoutS, timeout_s()));
    shard.name = shard.primary.connection->address().Text();
    shard.link = std::make_unique<PsyncLink>(job_.source.connector(), shard.primary, job_.psync_command);
    shard.has_replied = shard.is_catching_up = false;
    shard.silence = Deadline(timeout_s());
    shard.idleness = Deadline(1);
    shard.link->RequestChanges(shard.stream.position().history, shard.stream.position().offset, job_.progress);
  }

  // The next snapshot would probably fail in the same way, and each one costs the source a fork.
  void BackOff(const Shard& shard) {
    constexpr int kBackoffMaxS = 300;
    Backoff& backoff = backoffs_[shard.primary.view.id];
    backoff.seconds = std::clamp(2 * backoff.seconds, 1, kBackoffMaxS);
    backoff.end = Deadline(backoff.seconds);
    last_failure_ = fmt::format(
        "{} has closed the connection during a snapshot. If its writes overflow the buffer for replicas, raise its "
        "client-output-buffer-limit",
        shard.name);
    job_.progress.Note(fmt::format("Warning: {}. The next attempt is in {} s", last_failure_, backoff.seconds));
  }

  void Disconnect(Shard& shard, std::string_view reason) {
    if (shard.link == nullptr) return;
    last_failure_ = fmt::format("{}: {}", shard.name, reason);
    if (shard.stream.is_loading() || shard.stream.position().history.empty()) return Drop(shard, reason);
    if (shard.is_live()) {
      job_.progress.Note("Lost the connection to " + last_failure_);
      shard.stream.Checkpoint();
    }
    Close(shard);
  }

  // The next search finds its primary again, and takes a snapshot.
  void Drop(Shard& shard, std::string_view reason) {
    if (std::exchange(shard.is_dropped, true)) return;
    ReportRestart(shard, reason);
    shared_.tracker.Remove(shard.id);
    Close(shard);
  }

  void ReportRestart(const Shard& shard, std::string_view reason) {
    if (shared_.tracker.Used(shard.id).none()) return;
    ++job_.metrics.restarts;
    job_.progress.Note(fmt::format("Starting {} again: {}", shard.name, reason));
  }

  void Close(Shard& shard) {
    shard.link.reset();
    lacks_primary_ = true;
    for (Mark& mark : marks_) {
      mark.offsets.erase(shard.id);
      mark.views.erase(shard.id);
    }
  }

  void Check(Shard& shard, const Error& error) {
    if (error.code() == ErrorCode::kTryAgain)
      Drop(shard, error.text());
    else if (error)
      error_ = fmt::format("{}: {}", shard.name, error.text());
  }

  // ---- the links

  bool NeedsBytes(const Shard& shard) const {
    if (!shard.is_live()) return shard.link != nullptr;
    return !marks_.empty() && marks_.front().offsets.contains(shard.id) &&
           marks_.front().offsets.at(shard.id) > shard.stream.position().offset;
  }

  void Receive() {
    std::vector<pollfd> sockets;
    PrepareWait(sockets);
    poll(sockets.data(), sockets.size(), 0);
    auto socket = sockets.begin();
    for (auto& [id, shard] : shards_) {
      const bool is_readable = socket++->revents != 0;
      if (shard.link == nullptr) continue;
      if (is_readable || shard.link->failed())
        ReceiveFrom(shard);
      else if (NeedsBytes(shard) && shard.silence.passed())
        Disconnect(shard, "it has stopped sending");
      if (is_readable || !NeedsBytes(shard)) shard.silence = Deadline(timeout_s());
    }
  }

  void ReceiveFrom(Shard& shard) {
    if (!shard.has_replied) {
      if (const std::optional<PsyncReply> reply = shard.link->ReadPsyncReply()) OnPsyncReply(shard, *reply);
      return;
    }
    const std::string_view bytes = shard.link->ReadBytes();
    if (!bytes.empty()) return Check(shard, shard.stream.Receive(bytes));
    Disconnect(shard, Connection::Reason(shard.link->Read()));
    if (shard.is_catching_up) BackOff(shard);
  }

  void OnPsyncReply(Shard& shard, const PsyncReply& reply) {
    const Primary& primary = shard.primary;
    const int version = std::atoi(primary.info.Text("redis_version").c_str());
    const ShardStream::Node node = {.is_valkey = primary.info.Has("valkey_version"),
                                    .shares_indexes = primary.in_cluster() && primary.info.Has("tessera_version"),
                                    .is_before_redis_7 = version > 0 && version < 7};
    if (reply.kind == PsyncReply::Kind::kContinue) {
      job_.progress.Note(fmt::format("Resuming {} at offset {}", shard.name, shard.stream.position().offset));
      shard.stream.Continue(reply.history, node);
    } else if (reply.kind == PsyncReply::Kind::kSnapshot) {
      ReportRestart(shard, reply.history.empty()
                               ? "it treats the renamed PSYNC as SYNC, which cannot resume"
                               : "it no longer has the missing changes. A larger repl-backlog-size keeps more");
      const std::optional<int64_t> keys = primary.info.Keys();
      const std::string size = keys ? " with about " + status::Counted(static_cast<uint64_t>(*keys), "key") : "";
      if (primary.view.owned.any()) job_.progress.Note(fmt::format("Reading a snapshot of {}{}", shard.name, size));
      shard.expected_keys = static_cast<uint64_t>(keys.value_or(0));
      shard.is_catching_up = true;
      shard.stream.BeginSnapshot(reply.history, reply.offset, primary.view.owned, node);
    } else {
      const Reply& refusal = reply.error;
      if (!IsTemporary(refusal) && !shard.link->failed() && !allows_psync_)
        error_ = {ErrorCode::kUnavailable, "the source refuses PSYNC: " + shard.link->Describe(refusal)};
      return Disconnect(shard, Connection::Reason(refusal));
    }
    shard.has_replied = allows_psync_ = true;
    Check(shard, shard.stream.Receive(reply.rest));
  }

  // ---- marks and rounds

  // The source's `timeout` may have closed it during a snapshot. Giving up the link then could need the next snapshot.
  void RenewIdleConnection(Shard& shard) {
    if (shard.idleness.passed()) {
      shard.primary.connection = std::make_unique<Connection>(job_.source.connector(), shard.link->address(),
                                                              std::min(kMarkTimeoutS, timeout_s()));
      shard.primary.Confirm(*shard.primary.connection);
    }
    shard.idleness = Deadline(1);
  }

  void ReadExpiriesOf(Shard& shard, Expiries& expiries) {
    if (shard.link == nullptr) return;
    RenewIdleConnection(shard);
    const Error error = ReadExpiries(*shard.primary.connection, expiries);
    if (error && !std::exchange(has_warned_of_expiries_, true))
      job_.progress.Note("Warning: some keys may expire later than on the source: " + error.text());
  }

  std::string OriginalName(Shard& shard, std::string_view name) {
    if (shard.link == nullptr) return {};
    RenewIdleConnection(shard);
    const Reply reply = shard.primary.connection->Call({"COMMAND", "INFO", name});
    return reply.elements.empty() || reply.elements[0].elements.empty() ? "" : reply.elements[0].elements[0].text;
  }

  void Query(std::initializer_list<std::string_view> command, const std::function<bool(const Primary&)>& is_wanted,
             const std::function<void(Shard&, const std::string&)>& on_reply) {
    std::vector<Shard*> queried;
    for (auto& [id, shard] : shards_)
      if (shard.is_live() && is_wanted(shard.primary))
        queried.emplace_back(&shard)->primary.connection->SendCommand(command);
    for (Shard* shard : queried) {
      const Reply reply = shard->primary.connection->Read();
      reply.IsError() ? Disconnect(*shard, Connection::Reason(reply)) : on_reply(*shard, reply.text);
    }
  }

  void TakeMark() {
    Mark& mark = marks_.emplace_back();
    const auto on_info = [&](Shard& shard, const std::string& text) {
      const status::Fields info = status::Fields::OfInfo(text);
      const SlotView& view = shard.primary.view;
      if (info.Text("master_replid") != shard.stream.position().history) return Disconnect(shard, "its history ended");
      if (!info.Has("master_repl_offset")) return Disconnect(shard, "it does not report its offset");
      mark.offsets[shard.id] = info.Number("master_repl_offset");
      mark.views[shard.id] = view;
      mark.is_exact &= info.Text("master_link_status") != "down" && (view.importing.empty() || view.migrating.empty());
    };
    const auto on_nodes = [&](Shard& shard, const std::string& text) {
      SlotView view = OwnView(status::ParseClusterNodes(text));
      if (view.id != shard.primary.view.id) return Disconnect(shard, "it is no longer a primary");
      mark.is_exact &= ChangedSlots(shard.primary.view, view).none();
      shard.primary.view = std::move(view);
    };
    for (auto& [id, shard] : shards_)
      if (shard.is_live()) RenewIdleConnection(shard);
    // Without all primaries, the mark gives no tick anyway.
    if (job_.keeps_ticks && !lacks_primary_) pause_.Begin(UnixMs());
    for (int attempt = 0; attempt < kMarkAttempts; ++attempt) {
      mark = {.begin_ms = UnixMs()};
      // A key that has left its node before the first offsets is on the importer before the second.
      Query({"INFO", "replication"}, [](const Primary& node) { return node.view.importing.empty(); }, on_info);
      Query({"INFO", "replication"}, [](const Primary& node) { return !node.view.importing.empty(); }, on_info);
      mark.unix_ms = UnixMs() + 1;
      Query({"CLUSTER", "NODES"}, &Primary::in_cluster, on_nodes);
      if (mark.is_exact) break;
    }
    if (!job_.keeps_ticks) return;
    Query(
        {"INFO", "stats"}, [](const Primary& node) { return node.in_cluster() && node.info.Has("tessera_version"); },
        [this](Shard& shard, const std::string& text) { pause_.OnStats(shard.primary, status::Fields::OfInfo(text)); });
    mark.splits_transaction = !pause_.End();
  }

  // Returns false if it needs more bytes.
  bool RunRound() {
    Mark& mark = marks_.front();
    if (!std::exchange(mark.has_begun, true)) shared_.tracker.BeginRound(mark.views);
    bool has_ended = true;
    for (auto& [id, shard] : shards_) {
      if (!mark.offsets.contains(id)) continue;
      shard.stream.SetPeriod(shard.read_up_to_ms, mark.unix_ms);
      Check(shard, shard.stream.ReadUpTo(mark.offsets[id]));
      has_ended &= !NeedsBytes(shard);
    }
    if (!has_ended || error_) return false;

    for (const auto& [id, offset] : mark.offsets) {
      Shard& shard = shards_.at(id);
      shard.stream.Checkpoint();
      shard.read_up_to_ms = mark.begin_ms;
      shard.is_catching_up = false;
      backoffs_.erase(shard.primary.view.id);
    }
    const SlotTracker::Outcome outcome = shared_.tracker.EndRound(mark.views);
    if (shared_.tracker.error()) return false;
    for (const auto& [id, offset] : mark.offsets) shards_.at(id).stream.Checkpoint();
    for (const ShardId id : outcome.to_restart) Drop(shards_.at(id), "a part of a slot migration was not seen");
    Conclude(mark, outcome.behind);
    marks_.pop_front();
    return true;
  }

  void Conclude(const Mark& mark, SlotSet behind) {
    const bool is_complete = behind.none() && mark.is_exact && !mark.splits_transaction;
    if (is_complete) job_.sink.Write({.kind = Batch::Kind::kTick, .number = mark.unix_ms});
    if (is_complete) last_failure_.clear();
    bool is_loading = false;
    for (const auto& [id, shard] : shards_) {
      if (shard.link == nullptr || mark.views.contains(id)) continue;
      is_loading |= shard.has_replied;
      behind &= ~shard.primary.view.owned;
    }
    lacks_primary_ = behind.any();
    obstacle_ = behind.any()     ? "waiting for " + SlotsText(behind)
                : !mark.is_exact ? "waiting for slots that keep moving, or for the source's own primary"
                                 : "";
    if (!obstacle_.empty() && !last_failure_.empty()) obstacle_ += fmt::format(" ({})", last_failure_);
    if (is_complete || is_loading) deadline_ = Deadline(timeout_s());
    if (!job_.waits_forever && deadline_.passed() && !obstacle_.empty()) error_ = "timed out " + obstacle_;
  }

  const FeedJob job_;
  ShardStream::Shared shared_{job_.sink, job_.metrics, job_.progress};
  std::map<ShardId, Shard> shards_;
  std::map<std::string, Backoff> backoffs_;  // by node ID
  ShardId last_id_ = 0;
  std::deque<Mark> marks_;
  MarkPause pause_{job_.source.connector(), job_.progress};
  int64_t next_mark_us_ = 0, searched_us_ = 0, acknowledged_us_ = 0;
  std::string obstacle_, last_failure_;
  Deadline deadline_{timeout_s()};
  Error error_;
  bool lacks_primary_ = false, allows_psync_ = false, has_ended_round_ = false, has_warned_of_expiries_ = false;
  std::future<Primaries> search_;
};

}  // namespace

std::unique_ptr<Feed> NewPsyncFeed(const FeedJob& job, const Positions& positions) {
  return std::make_unique<PsyncFeed>(job, positions);
}

}  // namespace tessera::tools
