#include "server/replication/applied_stream.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "protocol/args.h"
#include "protocol/error_kind.h"
#include "server/durability/missing_database.h"
#include "server/execution/dispatcher.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

using Content = ReplicationStream::Content;

constexpr size_t kFailuresLoggedMax = 128;

// Messages and the marks of open slots go on to replicas, and are not for the log.
bool IsMessage(std::span<const std::string_view> command) {
  using protocol::EqualsIgnoreCase;
  return EqualsIgnoreCase(command[0], "PUBLISH") || EqualsIgnoreCase(command[0], "SPUBLISH") ||
         (EqualsIgnoreCase(command[0], "CLUSTER") && EqualsIgnoreCase(command[1], "SETSLOT"));
}

}  // namespace

void AppliedStream::PassOn(std::string_view raw) {
  if (transaction_.parts.empty()) return stream_.FeedRaw(raw, Content::kControl);
  transaction_.parts.push_back({.begin = transaction_.raw.size(), .queued = false, .logged = false});
  transaction_.raw.append(raw);
}

Error AppliedStream::Apply(Session& session, std::span<const std::string_view> command, std::string_view raw,
                           int64_t wall_ms) {
  if (auto missing = MissingDatabase(command, keyspace_.database_count()))
    return fmt::format("cannot execute its '{}': {}", command[0], *missing);
  const bool was_open = session.transaction.open;
  const auto changes = stats_.dirty;
  const Error error = dispatcher_.Replay(session, command, wall_ms);
  const bool is_open = session.transaction.open;
  const bool ended = was_open && !is_open;  // then it is not EXEC that failed
  // The link waits for the values that a command names, but the read of another value can fail.
  const auto is_failed_read = [](const auto& failure) { return IsErrorOf(failure.error, ErrorKind::kIoError); };
  if (error && (ended ? std::ranges::any_of(dispatcher_.failed_in_transaction(), is_failed_read)
                      : IsErrorOf(error.text(), ErrorKind::kIoError))) {
    failed_read_ = stats_.dirty != changes ? FailedRead::kAmidChanges : FailedRead::kBeforeChanges;
    return fmt::format("tiering-dir has failed during its '{}'", command[0]);
  }
  if (error && !ended) CountFailure(command[0], error.text());
  if (was_open || is_open) {
    const bool logged = !error || ended;
    transaction_.parts.push_back(
        {.begin = transaction_.raw.size(), .queued = was_open && is_open && logged, .logged = logged});
    transaction_.raw.append(raw);
    if (is_open) return {};
    EndTransaction();
  } else {
    stream_.FeedRaw(raw, !error && !IsMessage(command) ? Content::kData : Content::kControl);
  }
  stream_.set_selected_db(session.db);
  return {};
}

void AppliedStream::EndTransaction() {
  const Transaction transaction = std::exchange(transaction_, {});
  const std::string_view raw = transaction.raw;
  const auto& failures = dispatcher_.failed_in_transaction();
  if (failures.empty() && std::ranges::all_of(transaction.parts, &Transaction::Part::logged))
    return stream_.FeedRaw(raw, Content::kData);
  stream_.FeedRaw(raw, Content::kControl);
  auto failure = failures.begin();
  std::string logged;
  size_t queued = 0, commands = 0;
  for (size_t i = 0; i < transaction.parts.size(); ++i) {
    const Transaction::Part& part = transaction.parts[i];
    const size_t end = i + 1 < transaction.parts.size() ? transaction.parts[i + 1].begin : raw.size();
    const std::string_view bytes = raw.substr(part.begin, end - part.begin);
    const bool failed = part.queued && failure != failures.end() && failure->index == queued;
    queued += part.queued;
    if (failed) {
      CountFailure(failure->row->name, failure->error);
      ++failure;
    }
    if (failed || !part.logged) continue;
    logged.append(bytes);
    ++commands;
  }
  constexpr size_t kMultiAndExec = 2;
  if (commands > kMultiAndExec) stream_.FeedLog(logged);
}

void AppliedStream::CountFailure(std::string_view name, std::string_view error) {
  ++stats_.unexpected_error_replies;
  std::string kind = fmt::format("{} {}", name, error.substr(0, error.find(' ')));
  if (failures_logged_.size() >= kFailuresLoggedMax || !failures_logged_.insert(std::move(kind)).second) return;
  // Redis's text, which alerts look for.
  log::Warning(
      "== CRITICAL == This replica is sending an error to its master: '{}' after processing the command '{}'. The "
      "datasets may differ. The command is forwarded to this server's replicas, but not written to the append-only "
      "file. Further failures of this kind are only counted (unexpected_error_replies).",
      error, name);
}

}  // namespace tessera
