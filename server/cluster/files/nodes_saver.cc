#include "server/cluster/files/nodes_saver.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "persistence/files/atomic_file.h"
#include "server/cluster/files/nodes_file.h"
#include "server/records/log.h"

namespace tessera {
namespace {

// Whoever moves a slot asks for several saves in a row, of which the last has to be durable: the others then cost
// nothing.
constexpr int kDelayMs = 10;
// The journal holds the steps of a resharding, whose syncs would otherwise queue behind those of nodes.conf.
constexpr int kDelayWithJournalMs = 50;
constexpr int64_t kRetryMs = 1000;
// Creating the journal's files costs syncs, so they are kept between the steps of a resharding.
constexpr int64_t kJournalKeptMs = 100;
// When a cluster is made there is news all the time, and on one machine all nodes share the disk: the longer a save
// takes, the later comes the next one.
constexpr int kPauseBetweenSaves = 4;
constexpr int64_t kPauseMaxMs = 1000;
constexpr std::chrono::milliseconds kBriefWait(20);

}  // namespace

// The completions are urgent, so that votes leave while a long script runs.
NodesSaver::NodesSaver(EventLoop& loop, persistence::FileSystem& files, const std::string& path,
                       std::function<std::string()> state, std::function<void()> on_durable)
    : loop_(loop),
      files_(files),
      path_(path),
      state_(std::move(state)),
      on_durable_(std::move(on_durable)),
      journal_(files, path),
      nodes_thread_(loop.urgent()),
      journal_thread_(loop.urgent()) {}

persistence::Result<std::string> NodesSaver::Read() {
  auto text = persistence::ReadFile(files_, path_);
  if (!text.ok()) {
    journal_.Read({});  // finds the files, so that the first save removes them
    return text;
  }
  stored_ = SumsOfNodes(*text);
  if (std::string newer = journal_.Read(stored_); !newer.empty()) return newer;
  return NormaliseNodesText(*text);
}

persistence::Status NodesSaver::SaveNow() {
  OnReplaced(Replace(WithNodesChecksum(state_()), stored_, /*with_journal=*/true));
  has_journal_ = !journal_.empty();
  return failure_;
}

uint64_t NodesSaver::Save(Kind kind) {
  nodes_outdated_ = true;
  if (kind > Kind::kSoon) {
    wanted_ = std::max(wanted_, kind);
    ++requested_;
  }
  Advance();
  return requested_;
}

void NodesSaver::Resume() {
  --pauses_;
  Advance();
}

void NodesSaver::WaitBriefly() {
  if (wait_ms() == 0 && journal_thread_.DrainFor(kBriefWait)) nodes_thread_.DrainFor(kBriefWait);
}

bool NodesSaver::MayTry() const { return failure_.ok() || loop_.now().mono_ms() - last_try_ms_ >= kRetryMs; }

void NodesSaver::Advance() {
  if (pauses_ != 0 || journal_busy_) return;
  // After a failure it is unknown which nodes.conf a power loss would leave. On a full disk, only nodes.conf has space.
  if (wanted_ == Kind::kDurableJournal && !failure_.ok()) wanted_ = Kind::kDurable;
  if (wanted_ == Kind::kDurable) {
    if (!replacing_ && (MayTry() || !durable_save_fails_)) ReplaceNodes(std::exchange(wanted_, Kind::kNone));
    return;
  }
  if (wanted_ != Kind::kNone) return WriteJournal(std::exchange(wanted_, Kind::kNone));
  if (!nodes_outdated_ || replacing_ || !MayTry()) return;
  if (std::exchange(delay_is_over_, false) || !failure_.ok()) return ReplaceNodes(Kind::kSoon);
  if (delay_ != nullptr) return;
  const int64_t pause_ms = std::min(kPauseBetweenSaves * last_took_ms_, kPauseMaxMs);
  delay_ = loop_.After(std::max<int64_t>(has_journal_ ? kDelayWithJournalMs : kDelayMs, pause_ms), [this] {
    delay_.reset();
    delay_is_over_ = true;
    Advance();
  });
}

void NodesSaver::WriteJournal(Kind kind) {
  journal_busy_ = has_journal_ = true;
  const bool sync = kind == Kind::kDurableJournal;
  const auto status = std::make_shared<persistence::Status>();
  const auto write = [this, status, sync, bases = std::array{stored_, replacing_ ? storing_ : stored_},
                      text = WithNodesChecksum(state_())] { *status = journal_.Write(bases, text, sync); };
  journal_thread_.Run(write, [this, status, sync, request = requested_] {
    journal_busy_ = false;
    journal_wait_.Reset();
    // If the disk refuses a record without a sync, the save that follows reports it.
    if (sync && !status->ok()) {
      wanted_ = Kind::kDurable;
    } else {
      completed_ = request;
      if (sync) on_durable_();
    }
    Advance();
  });
}

void NodesSaver::ReplaceNodes(Kind kind) {
  std::string text = WithNodesChecksum(state_());
  storing_ = SumsOfNodes(text);
  const bool is_durable = kind == Kind::kDurable;
  const bool with_journal = is_durable || journal_.HasRecordFor(storing_);
  replacing_ = true;
  journal_busy_ = with_journal;
  nodes_outdated_ = delay_is_over_ = false;
  delay_.reset();
  const auto outcome = std::make_shared<Outcome>();
  const auto replace = [this, outcome, text = std::move(text), stored = stored_, with_journal] {
    *outcome = Replace(text, stored, with_journal);
  };
  nodes_thread_.Run(replace, [=, this, request = requested_, begun_ms = loop_.now().mono_ms()] {
    replacing_ = false;
    nodes_wait_.Reset();
    if (with_journal) {
      journal_busy_ = false;
      has_journal_ = !journal_.empty();
    }
    if (!is_durable) last_took_ms_ = loop_.now().mono_ms() - begun_ms;
    OnReplaced(*outcome);
    if (is_durable) durable_save_fails_ = !failure_.ok();
    if (is_durable && failure_.ok()) {
      completed_ = request;
      on_durable_();
    } else if (is_durable) {
      wanted_ = Kind::kDurable;
    }
    Advance();
  });
}

NodesSaver::Outcome NodesSaver::Replace(const std::string& text, NodesSums stored, bool with_journal) {
  const NodesSums sums = SumsOfNodes(text);
  // When the state returns to an earlier one, the records that continued that one would apply again. A newer record
  // with the same state as the new nodes.conf overrides them.
  if (with_journal && journal_.HasRecordFor(sums))
    static_cast<void>(journal_.Write({stored, sums}, text, /*sync=*/true));
  persistence::Status status = persistence::ReplaceFileInItsRoom(files_, path_, text);
  if (status.ok()) {
    if (with_journal) journal_.Clear();
    return {status, sums};
  }
  // It may have failed after the new text was in its place.
  const auto in_place = persistence::ReadFile(files_, path_);
  return {std::move(status), in_place.ok() ? SumsOfNodes(*in_place) : stored};
}

void NodesSaver::OnReplaced(const Outcome& outcome) {
  last_try_ms_ = loop_.now().mono_ms();
  if (outcome.status.ok() && !failure_.ok()) log::Notice("The cluster configuration can be written again");
  if (!outcome.status.ok() && failure_.ok())
    log::Warning(
        "Cannot write the cluster configuration: {}. Retrying every second. Votes and changes of this node's role or "
        "slots wait meanwhile.",
        outcome.status.text());
  failure_ = outcome.status;
  stored_ = outcome.stored;
  nodes_outdated_ |= !failure_.ok();
}

void NodesSaver::ClearJournal() {
  journal_busy_ = true;
  journal_thread_.Run([this] { journal_.Clear(); },
                      [this] {
                        journal_busy_ = false;
                        journal_wait_.Reset();
                        has_journal_ = !journal_.empty();
                        Advance();
                      });
}

void NodesSaver::Cron() {
  const int64_t now_ms = loop_.now().mono_ms();
  nodes_wait_.Tick(now_ms, replacing_);
  journal_wait_.Tick(now_ms, journal_busy_ && !replacing_);
  Advance();
  const bool is_idle = !nodes_outdated_ && !replacing_ && !journal_busy_ && pauses_ == 0;
  if (is_idle && has_journal_ && now_ms - last_try_ms_ >= kJournalKeptMs) ClearJournal();
}

void NodesSaver::Finish() {
  constexpr std::chrono::seconds kExitWait(30);
  if (!nodes_thread_.DrainFor(kExitWait) || !journal_thread_.DrainFor(kExitWait)) return;
  if (pauses_ != 0 || (!nodes_outdated_ && !replacing_ && journal_.empty())) return;
  if (replacing_) stored_ = storing_;
  static_cast<void>(SaveNow());
}

}  // namespace tessera
