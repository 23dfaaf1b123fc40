#include "server/tools/feed/scan_feed.h"

#include <fmt/core.h>

#include <algorithm>
#include <list>
#include <utility>

#include "cluster/base/slot.h"
#include "cluster/base/text.h"
#include "server/tools/feed/key_reader.h"

namespace tessera::tools {
namespace {

class ScanFeed {
 public:
  ScanFeed(const FeedJob& job, const KeyFilter& filter) : job_(job), filter_(filter) {}

  Error Run() {
    for (const Deadline deadline(job_.source.connector().options.timeout_s);;) {
      Error error = ScanAndFollow();
      if (job_.sink.error()) return job_.sink.error();
      const bool may_pass = has_scanned_ || error.code() == ErrorCode::kTryAgain;
      if (!error || !may_pass || (!job_.waits_forever && deadline.passed())) return error;
      ++job_.metrics.restarts;
      job_.progress.Note("Starting the scan again: " + error.text());
      std::this_thread::sleep_for(std::chrono::seconds(1));
    }
  }

 private:
  Error ScanAndFollow() {
    if (Error error = reader_.Open()) return error;
    if (Error error = Subscribe()) return error;
    if (const auto indexes = IndexesOf(reader_.primaries()); indexes && !indexes->empty())
      job_.progress.Note("Warning: a scan does not copy search indexes. Create them on the target after the copy");
    flushes_ = CountFlushes();
    job_.sink.Write({Batch::Kind::kBeginReplace, ~SlotSet()});
    const auto on_keys = [this](DumpedKeys& keys) {
      job_.metrics.keys += keys.size();
      if (Error error = Copy(keys)) return error;
      has_scanned_ = true;
      return ReadEvents();
    };
    if (Error error = reader_.Scan(filter_, on_keys)) return error;
    if (Error error = CheckShape()) return error;
    has_scanned_ = true;
    job_.sink.Write({Batch::Kind::kEndReplace, ~SlotSet()});
    return Follow();
  }

  Error Follow() {
    for (Deadline next_check(0); !job_.sink.error() && !job_.is_done(); PauseBeforeRetry()) {
      const int64_t begin_ms = UnixMs();
      if (Error error = ReadEvents()) return error;
      if (CountFlushes() != flushes_) return "the source has been flushed";
      if (next_check.passed()) {
        if (Error error = CheckShape()) return error;
        CopyFunctions();
        next_check = Deadline(1);
      }
      job_.sink.Write({.slots = ~SlotSet(), .position = fmt::format("{}{}", kScanPosition, begin_ms)});
      job_.sink.Write({.kind = Batch::Kind::kTick, .number = begin_ms});
    }
    return {};
  }

  Error CheckShape() {
    return reader_.HasShapeChanged() ? Error(ErrorCode::kTryAgain, "slots of the source have a new primary") : Error();
  }

  Error Subscribe() {
    subscriptions_.clear();
    if (!job_.waits_forever) return {};
    for (const Primary& node : reader_.primaries()) {
      Connection& connection = subscriptions_.emplace_back(job_.source.connector(), node.connection->address());
      const std::string name = connection.address().Text();
      const Reply option = connection.Call({"CONFIG", "GET", "notify-keyspace-events"});
      if (option.elements.size() != 2)
        job_.progress.Note(fmt::format("Warning: cannot check that notify-keyspace-events is EA on {}", name));
      else if (std::ranges::count_if(option.elements[1].text, [](char flag) { return flag == 'E' || flag == 'A'; }) < 2)
        return fmt::format("{} does not report its changes. Set its notify-keyspace-events to EA", name);
      if (const Reply reply = connection.Call({"PSUBSCRIBE", "__keyevent@*__:*"}); reply.IsError())
        return connection.Describe(reply);
    }
    return {};
  }

  // The reply to PING follows the events of all earlier changes.
  Error ReadEvents() {
    constexpr size_t kKeysAtOnce = 250, kPrefixBytes = std::string_view("__keyevent@").size();
    DumpedKeys keys;
    for (Connection& connection : subscriptions_) connection.SendCommand({"PING"});
    for (Connection& connection : subscriptions_) {
      Reply event;
      while ((event = connection.Read()).elements.size() == 4) {
        const std::string &channel = event.elements[2].text, &key = event.elements[3].text;
        const int db = std::atoi(channel.c_str() + std::min(kPrefixBytes, channel.size()));
        // Reading a deleted key would cause the next miss.
        if (db < 0 || channel.ends_with(":keymiss") || !filter_.Has(db, key)) continue;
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
    if (Error error = reader_.Measure(keys)) return error;
    if (Error error = ForEachGroup(keys, [this](DumpedKeys& group) { return CopyGroup(group); })) return error;
    if (job_.progress.due()) job_.progress.Update(job_.metrics.Line());
    return {};
  }

  Error CopyGroup(DumpedKeys& keys) {
    if (Error error = reader_.Dump(keys)) return error;
    Batch batch = {.slots = ~SlotSet(), .position = kLoadingPosition};
    for (; !keys.empty(); keys.erase(keys.begin())) {
      const auto& [db, key] = keys.begin()->first;
      const DumpedValue& value = keys.begin()->second;
      if (value.payload.empty())
        copy::AppendChange(batch.changes, cluster::SlotOf(key), db, {"UNLINK", key});
      else
        copy::AppendChange(batch.changes, cluster::SlotOf(key), db,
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
    if (const auto names = LibrariesOf(reader_.primaries()))
      for (const std::string& name : std::exchange(libraries_, *names))
        if (!names->contains(name))
          copy::AppendChange(batch.changes, copy::kDefinition, 0, {"FUNCTION", "DELETE", name});
    for (const Primary& node : reader_.primaries())
      if (const Reply dump = node.connection->Call({"FUNCTION", "DUMP"}); !dump.IsError())
        copy::AppendChange(batch.changes, copy::kDefinition, 0, {"FUNCTION", "RESTORE", dump.text, "REPLACE"});
    if (std::exchange(functions_, batch.changes) != batch.changes) job_.sink.Write(batch);
  }

  const FeedJob& job_;
  const KeyFilter& filter_;
  KeyReader reader_{job_.source};
  std::list<Connection> subscriptions_;
  std::string flushes_, functions_;
  std::set<std::string> libraries_;
  bool has_scanned_ = false;  // so the source allows all commands
};

}  // namespace

Error RunScanFeed(const FeedJob& job, const KeyFilter& filter) { return ScanFeed(job, filter).Run(); }

}  // namespace tessera::tools
