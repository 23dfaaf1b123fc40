#include "server/tools/feed/scan_feed.h"

#include <fmt/format.h>

#include <algorithm>
#include <list>
#include <utility>

#include "cluster/base/text.h"
#include "protocol/error_kind.h"
#include "server/all_types.h"
#include "server/tools/deployment/inventory.h"
#include "server/tools/feed/event_audit.h"
#include "server/tools/feed/key_reader.h"

namespace tessera::tools {
namespace {

constexpr std::string_view kAllKeyEvents = "__keyevent@*__:*";

class ScanFeed final : public Feed {
 public:
  explicit ScanFeed(FeedJob job) : job_(std::move(job)) {}

  Error Step() override {
    constexpr int64_t kRoundPauseUs = 100'000, kErrorPauseUs = 1'000'000;
    if (MonotonicUs() < next_step_us_) return {};
    Error error = is_following_ ? Error() : Scan();
    if (!error) error = RunRound();
    if (job_.sink.error()) return job_.sink.error();
    is_following_ = !error;
    next_step_us_ = MonotonicUs() + (error ? kErrorPauseUs : kRoundPauseUs);
    const bool may_pass = has_scanned_ || error.code() == ErrorCode::kTryAgain;
    if (!error || !may_pass || (!job_.waits_forever && deadline_.passed())) return error;
    ++job_.metrics.restarts;
    job_.progress.Note("Starting the scan again: " + error.text());
    return {};
  }

  int PrepareWait(std::vector<pollfd>& /*sockets*/) const override {
    return static_cast<int>(std::max<int64_t>(next_step_us_ - MonotonicUs() + 999, 0) / 1000);
  }

  Status CurrentStatus() const override {
    Status now = {.is_loading = !is_following_, .keys_read = keys_read_, .keys_expected = keys_expected_};
    for (const auto& [connection, audit] : subscriptions_) {
      if (!audit.is_in_doubt()) continue;
      now.knows_lag = false;
      now.obstacle =
          fmt::format("the lag is unknown, because {} sends no keyspace events", connection.address().Text());
    }
    return now;
  }

 private:
  struct Subscription {
    Subscription(const FeedJob& job, const Address& node, const CommandTable& commands)
        : connection(job.source.connector(), node), audit(job.source.connector(), node, commands, job.progress) {}
    Connection connection;
    EventAudit audit;
  };

  Error Scan() {
    if (Error error = reader_.Open()) return error;
    if (Error error = Subscribe()) return error;
    if (const NameList indexes = IndexesOf(reader_.primaries()); indexes.refusal || !indexes.names.empty())
      job_.progress.Note("Warning: a scan does not copy search indexes. Create them on the target after the copy");
    reader_.WarnIfTouchingKeys(job_.progress);
    flushes_ = CountFlushes();
    keys_read_ = 0;
    keys_expected_ = ExpectedKeys(reader_.primaries(), filter_);
    next_check_ = Deadline(0);
    job_.sink.Write({Batch::Kind::kBeginReplace, ~SlotSet()});
    const auto on_keys = [this](DumpedKeys& keys) {
      job_.metrics.keys += keys.size();
      keys_read_ += keys.size();
      if (Error error = Copy(keys)) return error;
      has_scanned_ = true;
      return ReadEvents();
    };
    if (Error error = reader_.Scan(filter_, on_keys)) return error;
    if (Error error = CheckShape()) return error;
    has_scanned_ = true;
    job_.sink.Write({Batch::Kind::kEndReplace, ~SlotSet()});
    return {};
  }

  Error RunRound() {
    const int64_t begin_ms = UnixMs();
    for (Subscription& node : subscriptions_)
      if (Error error = node.audit.BeginRound()) return error;
    if (Error error = ReadEvents()) return error;
    if (CountFlushes() != flushes_) return "the source has been flushed";
    for (Subscription& node : subscriptions_)
      if (Error error = node.audit.EndRound()) return error;
    if (next_check_.passed()) {
      if (Error error = CheckShape()) return error;
      CopyFunctions();
      next_check_ = Deadline(1);
    }
    job_.sink.Write({.slots = ~SlotSet(), .position = fmt::format("{}{}", kScanPosition, begin_ms)});
    job_.sink.Write({.kind = Batch::Kind::kTick, .number = begin_ms});
    return {};
  }

  Error CheckShape() {
    return reader_.HasShapeChanged() ? Error(ErrorCode::kTryAgain, "slots of the source have a new primary") : Error();
  }

  Error Subscribe() {
    subscriptions_.clear();
    if (!job_.waits_forever) return {};
    for (const Primary& node : reader_.primaries()) {
      auto& [connection, audit] = subscriptions_.emplace_back(job_, node.connection->address(), commands_);
      node.Confirm(connection);
      if (const Reply reply = connection.Call({"PSUBSCRIBE", kAllKeyEvents}); reply.IsError())
        return connection.Describe(reply);
      if (Error error = audit.Start()) return error;
    }
    return {};
  }

  // The reply to PING follows the events of all earlier changes.
  Error ReadEvents() {
    constexpr size_t kKeysAtOnce = 250, kPrefixBytes = std::string_view("__keyevent@").size();
    DumpedKeys keys;
    for (Subscription& node : subscriptions_) node.connection.SendCommand({"PING"});
    for (auto& [connection, audit] : subscriptions_) {
      if (Error error = audit.CheckOption()) return error;
      Reply event;
      while ((event = connection.Read()).elements.size() == 4) {
        const std::string &channel = event.elements[2].text, &key = event.elements[3].text;
        const int db = std::atoi(channel.c_str() + std::min(kPrefixBytes, channel.size()));
        // Reading a deleted key would cause the next miss.
        if (db < 0 || channel.ends_with(":keymiss")) continue;
        audit.OnEvent();
        if (!filter_.Has(db, key)) continue;
        ++job_.metrics.changes;
        keys[{db, key}];
        if (keys.size() >= kKeysAtOnce)
          if (Error error = Copy(keys)) return error;
      }
      if (event.IsError()) return connection.Describe(event);
    }
    return Copy(keys);
  }

  // Empties `keys`.
  Error Copy(DumpedKeys& keys) {
    const bool is_idle = keys.empty();
    if (job_.sink.keep_alive) job_.sink.keep_alive();  // for other feeds
    if (Error error = reader_.Measure(keys)) return error;
    if (Error error = ForEachGroup(keys, [this](DumpedKeys& group) { return CopyGroup(group); })) return error;
    if (!is_following_ || !is_idle) ShowProgress({this}, job_.metrics, job_.progress);
    return {};
  }

  Error CopyGroup(DumpedKeys& keys) {
    if (Error error = reader_.Dump(keys)) return error;
    Batch batch = {.slots = ~SlotSet(), .position = kLoadingPosition};
    for (; !keys.empty(); keys.erase(keys.begin())) {
      const auto& [db, key] = keys.begin()->first;
      const DumpedValue& value = keys.begin()->second;
      if (value.payload.empty())
        copy::AppendChange(batch.changes, job_.prefixes.SlotOf(key), db, {"UNLINK", key});
      else
        copy::AppendChange(batch.changes, job_.prefixes.SlotOf(key), db,
                           {"RESTORE", key, std::to_string(value.expiry_ms), value.payload, "ABSTTL", "REPLACE"});
      if (keys.size() > 1 && batch.changes.size() < kFullBatchBytes) continue;
      job_.sink.Write(batch);
      batch.changes.clear();
    }
    return job_.sink.error();
  }

  // These commands have no events.
  std::string CountFlushes() {
    std::string calls;
    for (const Primary& node : reader_.primaries()) {
      const status::Fields info = status::Fields::OfInfo(node.connection->Call({"INFO", "commandstats"}).text);
      for (const char* name : {"cmdstat_flushall", "cmdstat_flushdb", "cmdstat_swapdb"}) calls += info.Text(name);
    }
    return calls;
  }

  void CopyFunctions() {
    Batch batch = {Batch::Kind::kDefinitions};
    const NameList list = LibrariesOf(reader_.primaries());
    if (!list.refusal)
      for (const std::string& name : std::exchange(libraries_, list.names))
        if (!list.names.contains(name))
          copy::AppendChange(batch.changes, copy::kDefinition, 0, {"FUNCTION", "DELETE", name});
    for (const Primary& node : reader_.primaries()) {
      const Reply dump = node.connection->Call({"FUNCTION", "DUMP"});
      if (!dump.IsError())
        copy::AppendChange(batch.changes, copy::kDefinition, 0, {"FUNCTION", "RESTORE", dump.text, "REPLACE"});
      else if ((list.refusal || !list.names.empty()) && !std::exchange(has_warned_of_functions_, true))
        job_.progress.Note("Warning: the function libraries are not copied: " + node.connection->Describe(dump));
    }
    if (std::exchange(functions_, batch.changes) != batch.changes) job_.sink.Write(batch);
  }

  const FeedJob job_;
  const KeyFilter& filter_ = job_.filter;
  KeyReader reader_{job_.source};
  const CommandTable commands_ = AllCommands();
  std::list<Subscription> subscriptions_;
  std::string flushes_, functions_;
  std::set<std::string> libraries_;
  Deadline deadline_{job_.source.connector().options.timeout_s}, next_check_{0};
  int64_t next_step_us_ = 0;
  uint64_t keys_read_ = 0, keys_expected_ = 0;
  bool is_following_ = false, has_warned_of_functions_ = false;
  bool has_scanned_ = false;  // so the source allows all commands
};

}  // namespace

std::unique_ptr<Feed> NewScanFeed(const FeedJob& job) { return std::make_unique<ScanFeed>(job); }

Error CheckAllowsScan(const Connector& connector, const Address& node, bool needs_events) {
  Connection connection(connector, node);
  const auto is_refusal = [](const Reply& reply) { return reply.IsError() && !IsTemporary(reply); };
  if (const Reply reply = connection.Call({"SCAN", "0", "COUNT", "1"}); is_refusal(reply))
    return connection.Describe(reply);
  if (const Reply reply = connection.Call({"DUMP"}); IsErrorOf(reply.text, ErrorKind::kUnknownCommand))
    return connection.Describe(reply);
  if (!needs_events) return {};
  const Reply option = connection.Call({"CONFIG", "GET", "notify-keyspace-events"});
  if (const Reply reply = connection.Call({"PSUBSCRIBE", kAllKeyEvents}); is_refusal(reply))
    return "without PSYNC, --follow needs PSUBSCRIBE: " + connection.Describe(reply);
  return CheckEventOption(node, option);
}

}  // namespace tessera::tools
