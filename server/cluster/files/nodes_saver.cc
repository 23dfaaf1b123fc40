#include "server/cluster/files/nodes_saver.h"

#include <algorithm>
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

}  // namespace

NodesSaver::NodesSaver(EventLoop& loop, DiskThread& disk, persistence::FileSystem& files, const std::string& path,
                       std::function<std::string()> state)
    : loop_(loop), disk_(disk), files_(files), path_(path), state_(std::move(state)), journal_(files, path) {}

persistence::Result<std::string> NodesSaver::Read() {
  auto text = persistence::ReadFile(files_, path_);
  if (!text.ok()) {
    journal_.Read({});  // finds the files, so that the first save removes them
    return text;
  }
  stored_ = SumsOfNodes(*text);
  if (std::string newer = journal_.Read(stored_); !newer.empty()) return newer;
  return text;
}

persistence::Status NodesSaver::Save() {
  disk_.Drain();  // an older state must not land on top of this one
  ++overtaken_;
  wanted_ = journal_current_ = false;
  const std::string text = WithNodesChecksum(state_());
  SupersedeOldRecords(text);
  const persistence::Status status = persistence::ReplaceFileInItsRoom(files_, path_, text);
  Ended(status, SumsOfNodes(text));
  if (status.ok()) journal_.Clear();
  return status;
}

persistence::Status NodesSaver::WriteJournal(bool sync) {
  return journal_.Write({stored_, saving_ ? storing_ : stored_}, WithNodesChecksum(state_()), sync);
}

// When the state returns to an earlier one, the records that continued that one would apply again. A newer record with
// the same state as the new nodes.conf overrides them.
void NodesSaver::SupersedeOldRecords(const std::string& text) {
  const NodesSums sums = SumsOfNodes(text);
  if (!journal_.HasRecordFor(sums)) return;
  // Save has waited for a background save, but `stored_` may not know its result yet.
  const auto in_place = persistence::ReadFile(files_, path_);
  static_cast<void>(journal_.Write({in_place.ok() ? SumsOfNodes(*in_place) : stored_, sums}, text, /*sync=*/true));
}

persistence::Status NodesSaver::SaveByJournal() {
  // After a failure it is unknown which nodes.conf a power loss would leave. On a full disk, only nodes.conf has space.
  if (failing_ || !WriteJournal(/*sync=*/true).ok()) return Save();
  SaveSoon();
  journal_current_ = true;
  return {};
}

void NodesSaver::SaveAhead() {
  if (journal_current_ || (!wanted_ && !failing_)) return;  // it was saved meanwhile
  static_cast<void>(WriteJournal(/*sync=*/false));          // If the disk refuses, the save that follows reports it.
}

void NodesSaver::SaveSoon() {
  wanted_ = true;
  journal_current_ = false;
  if (soon_ != nullptr) return;
  const int64_t pause_ms = std::min(kPauseBetweenSaves * last_took_ms_, kPauseMaxMs);
  soon_ = loop_.After(std::max<int64_t>(journal_.empty() ? kDelayMs : kDelayWithJournalMs, pause_ms), [this] {
    soon_.reset();
    if (wanted_) SaveInBackground();
  });
}

void NodesSaver::SaveInBackground() {
  wanted_ = true;
  if (saving_) return;
  saving_ = true;
  wanted_ = false;
  auto status = std::make_shared<persistence::Status>();
  std::string text = WithNodesChecksum(state_());
  SupersedeOldRecords(text);
  storing_ = SumsOfNodes(text);
  disk_.Run([status, &files = files_, &path = path_,
             text = std::move(text)] { *status = persistence::ReplaceFileInItsRoom(files, path, text); },
            [this, status, sums = storing_, overtaken = overtaken_, begun_ms = loop_.now().mono_ms()] {
              saving_ = false;
              last_took_ms_ = loop_.now().mono_ms() - begun_ms;
              if (overtaken == overtaken_) Ended(*status, sums);
              if (wanted_ && !failing_) SaveSoon();
            });
}

void NodesSaver::Ended(const persistence::Status& status, const NodesSums& sums) {
  last_try_ms_ = loop_.now().mono_ms();
  if (status.ok() && failing_) log::Notice("The cluster configuration can be written again");
  if (!status.ok() && !failing_)
    log::Warning(
        "Cannot write the cluster configuration: {}. Retrying every second. If this node has to record a vote or a new "
        "epoch meanwhile, it stops responding on the cluster bus.",
        status.text());
  failing_ = !status.ok();
  if (failing_) {
    // It may have failed after the new text was in its place.
    if (const auto text = persistence::ReadFile(files_, path_); text.ok()) stored_ = SumsOfNodes(*text);
    return;
  }
  stored_ = sums;
}

bool NodesSaver::MayTry() const { return !failing_ || loop_.now().mono_ms() - last_try_ms_ >= kRetryMs; }

void NodesSaver::Cron() {
  if (failing_ && MayTry()) SaveInBackground();
  if (!failing_ && !wanted_ && !saving_ && !journal_.empty() && loop_.now().mono_ms() - last_try_ms_ >= kJournalKeptMs)
    journal_.Clear();
}

void NodesSaver::Finish() {
  disk_.Drain();
  if (wanted_ || !journal_.empty()) static_cast<void>(Save());
}

}  // namespace tessera
