// The replication stream of PrimaryLink: it applies the primary's commands, and keeps those that must wait.
#include <fmt/format.h>

#include <cstdlib>
#include <limits>

#include "protocol/args.h"
#include "server/base/reused_buffer.h"
#include "server/clients/clients.h"
#include "server/config/config.h"
#include "server/durability/durability.h"
#include "server/execution/dispatcher.h"
#include "server/execution/value_waits.h"
#include "server/net/event_loop.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/replication/capabilities.h"
#include "server/replication/primary_link.h"
#include "server/replication/replicas.h"
#include "server/replication/replication.h"

namespace tessera {
namespace {

// The link stops reading when so much of the stream waits for a disk.
constexpr size_t kWaitingBytesMax = 1 << 20;

// Nothing is saved, so that the files keep a state from before the datasets began to differ.
void ExitUnlessFailuresAreIgnored(const config::Config& config) {
  using enum config::PropagationErrors;
  const auto behavior = config.propagation_error_behavior;
  if (behavior == kIgnore || (behavior == kPanicOnReplicas && !config.replica_read_only)) return;
  log::Warning("A command from the primary has failed. Exiting, because of propagation-error-behavior.");
  log::Flush();
  std::_Exit(1);
}

}  // namespace

void PrimaryLink::BeginStream() {
  EndStream();
  unapplied_ = std::exchange(input_, {});
  session_ = std::make_unique<Session>(services_.clients.NextId(), SessionKind::kPrimary);
  session_->link = &face_;
  session_->of_valkey = of_valkey_;
  session_->peer = fmt::format("{}:{}", online() ? link_->peer_ip() : host_, port_);
  session_->created_us = session_->last_interaction_us = loop_.now().mono_us;
  services_.clients.Add(*session_);
  session_->db = std::max(0, stream_.selected_db());
  parser_.limits().max_bulk = std::numeric_limits<int64_t>::max();  // what the primary took, its replicas take
}

void PrimaryLink::EndStream() {
  if (session_ == nullptr) return;
  services_.clients.Remove(*session_);
  session_.reset();
  Empty(unapplied_, 0);
  parser_.Reset();
  applied_.LinkEnded();
  held_back_ = lacks_values_ = ignores_pause_ = false;
}

// CLIENT PAUSE freezes a replica's data too.
bool PrimaryLink::IsPaused() const { return !ignores_pause_ && services_.clients.writes_paused(loop_.now().mono_ms()); }

void PrimaryLink::IgnorePause() {
  if (!held_back_ || std::exchange(ignores_pause_, true)) return;
  if (awaits_psync_reply()) Disconnect();
  if (online()) unapplied_ += link_->TakeUnread();
  loop_.Post([] {});  // Work follows
}

void PrimaryLink::StopReceiving() {
  if (held_back_) Disconnect();
  IgnorePause();
}

bool PrimaryLink::ApplyWaitingCommands() {
  if (!held_back_) return true;
  StopReceiving();
  if (services_.value_waits != nullptr) services_.value_waits->Forget(*session_);
  next_read_ms_ = 0;
  session_->link = nullptr;  // such a session cannot wait, so its reads block
  ReadStream();
  if (session_ == nullptr) return !(replaces_dataset_ && cannot_follow());
  session_->link = &face_;
  log::Warning("Cannot apply the last {} bytes from the primary, because tiering-dir has failed", unapplied_bytes());
  return false;
}

bool PrimaryLink::ApplyWhileDown(int64_t offset, std::string_view commands) {
  if (state_ > State::kHandshake || session_ != nullptr || resting_ || cannot_follow()) return false;
  Disconnect();  // a handshake may have named the present offset
  replication_.ContinueHistory({}, offset);
  input_ = commands;
  BeginStream();
  ignores_pause_ = true;
  const auto alive = alive_;
  ReadStream();
  return *alive && stream_.offset() == offset + std::ssize(commands);
}

// The stream stops at a command whose values cannot be read, because the datasets would differ without it.
bool PrimaryLink::AwaitsValues(std::string_view following) {
  ValueWaits& waits = *services_.value_waits;
  if (session_->link == nullptr) waits.ReadAheadOnMiss(*session_, argv_, following);
  Error refusal;
  const Gatekeeper::Verdict verdict = waits.JudgeReplayed(*session_, argv_, refusal);
  if (verdict == Gatekeeper::Verdict::kRefuse) next_read_ms_ = loop_.now().mono_ms() + 100;
  if (verdict != Gatekeeper::Verdict::kHoldBack) {
    lacks_values_ = verdict == Gatekeeper::Verdict::kRefuse;
    return lacks_values_;
  }
  waits.ReadAhead(*session_, following);
  return true;
}

void PrimaryLink::LimitWaitingBytes() {
  if (online()) link_->PauseReading(held_back_ && unapplied_.size() > kWaitingBytesMax);
}

void PrimaryLink::RejectStream(const std::string& why, TryAgain again) {
  using enum AppliedStream::FailedRead;
  replaces_dataset_ |= applied_.failed_read() != kNo;
  // No offset describes half of a transaction, so this dataset must be neither saved nor continued.
  if (applied_.failed_read() == kAmidChanges) {
    services_.durability.DatasetDiscarded();
    replication_.ForsakeHistory();
  }
  EndStream();
  Drop(why, again);
  refusals_ = std::max(refusals_, 1);
}

void PrimaryLink::ReadStream() {
  held_back_ = IsPaused();
  if (held_back_) return;
  const ValueWaits* waits = services_.value_waits;
  held_back_ = waits != nullptr && (waits->IsWaiting(*session_) || loop_.now().mono_ms() < next_read_ms_);
  held_back_ |= !ignores_pause_ && services_.durability.IsAofBufferFull();
  if (held_back_) return LimitWaitingBytes();
  services_.dispatcher.CatchUp(loop_.now().mono_us);
  size_t used = 0;
  const auto alive = alive_;
  while (used < unapplied_.size()) {
    const std::string_view rest = std::string_view(unapplied_).substr(used);
    const auto result = parser_.Parse(rest, argv_);
    using Status = protocol::ParseResult::Status;
    if (result.status == Status::kNeedMore) break;
    if (result.status == Status::kError) {
      return RejectStream(fmt::format("the replication stream is malformed: {}", result.error), TryAgain::kSoon);
    }
    const std::string_view raw = rest.substr(0, result.consumed);
    held_back_ = waits != nullptr && result.status == Status::kCommand && AwaitsValues(rest.substr(raw.size()));
    if (held_back_) break;
    used += result.consumed;
    prefetcher_.BeforeCommand(session_->db, rest.substr(raw.size()));
    const uint64_t failures = services_.stats.unexpected_error_replies;
    const bool empty = result.status == Status::kEmpty;
    if (empty || protocol::EqualsIgnoreCase(argv_[0], "PING")) {
      if (!empty) replication_.replicas().OnPing(argv_.back());
      applied_.PassOn(raw);
    } else if (protocol::EqualsIgnoreCase(argv_[0], "REPLCONF")) {
      const bool asks = argv_.size() >= 2 && protocol::EqualsIgnoreCase(argv_[1], "GETACK");
      applied_.PassOn(raw);
      if (asks && online()) SendAcknowledgement();
    } else if (const Error why = applied_.Apply(*session_, argv_, raw, loop_.now().unix_ms)) {
      return RejectStream(fmt::format("Cannot apply the primary's stream any further: {}", why.text()),
                          TryAgain::kLater);
    }
    if (!*alive || session_ == nullptr) return;
    if (applied_.pending_bytes() == 0) refusals_ = 0;  // the offset has moved
    if (services_.stats.unexpected_error_replies > failures) ExitUnlessFailuresAreIgnored(services_.config);
  }
  Consume(unapplied_, used);
  if (online() && stream_.offset() - acknowledged_ >= kPromptAckBytes) SendAcknowledgement();
  ignores_pause_ &= held_back_;
  LimitWaitingBytes();
  if (!online() && !held_back_) EndStream();
}

}  // namespace tessera
