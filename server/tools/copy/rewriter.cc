#include "server/tools/copy/rewriter.h"

#include <fmt/core.h>

#include <deque>

#include "cluster/base/slot.h"
#include "persistence/rdb/dump.h"
#include "protocol/ascii.h"
#include "protocol/split_args.h"
#include "server/tools/local_server.h"
#include "server/tools/split_rules.h"
#include "server/values/value_walk.h"

namespace tessera::tools {
namespace {

void AppendFor(const KeyUse& key, std::initializer_list<std::string_view> command, std::string& out) {
  copy::AppendChange(out, cluster::SlotOf(key.key), key.db, command);
}

}  // namespace

Rewriter::Rewriter(const KeyFilter& filter, bool into_cluster, Progress& progress)
    : filter_(filter), into_cluster_(into_cluster), progress_(progress) {}
Rewriter::~Rewriter() = default;

Rewriter::Need Rewriter::Examine(const Change& change) {
  if (!command_.Parse(change)) return Need::kPass;  // the target reports it
  bool matters = command_.keys.empty(), is_on_target = true, has_inputs = true;
  for (const KeyUse& key : command_.keys) {
    matters |= key.is_written && IsKnown(key);
    is_on_target &= IsOnTarget(key);
    has_inputs &= !key.is_input || IsKnown(key);
  }
  if (!matters) return Need::kSkip;
  const bool is_split = into_cluster_ && change.slot == copy::kSeveralSlots;
  if (!command_.patterns.empty()) return is_split || !filter_.empty() ? Need::kImpossible : Need::kPass;
  if (is_on_target && !is_split) return Need::kPass;
  return has_inputs ? Need::kRewrite : Need::kImpossible;
}

std::string Rewriter::WhyImpossible() const {
  return fmt::format("{} {} uses keys {}", protocol::UpperAscii(command_.row->name),
                     protocol::Quoted(command_.argv[1].substr(0, 128)),
                     filter_.empty() ? "of any slot" : "that the filter leaves out");
}

bool Rewriter::KeepInputs() {
  for (const KeyUse& key : command_.keys)
    if (key.is_input && !IsOnTarget(key)) kept_.insert(key.Name());
  return command_.patterns.empty();
}

void Rewriter::ClearKept(const SlotSet& slots, int db) {
  if (server_ == nullptr) return;
  for (const std::string& name : kept_)
    if ((db == kAllDatabases || db == std::stoi(name)) && slots[cluster::SlotOf(name.substr(name.find(' ') + 1))])
      server_->parts.keyspace.db(0).Erase(name);
}

Error Rewriter::Rewrite(CopyTarget& target, std::string& out) {
  const std::string_view name = command_.row->name;
  const std::vector<KeyUse>& keys = command_.keys;
  if (name == "ts.createrule" || (name == "restore" && IsOnTarget(keys[0])))
    progress_.Note(fmt::format("Warning: {} loses a compaction rule, whose other key is filtered or in another slot",
                               protocol::Quoted(keys[0].key.substr(0, 128))));
  if (name == "ts.createrule" || name == "ts.deleterule") return {};
  // Queues use these commands all the time, so they must not copy whole values.
  if (keys.size() == 2 && IsOnTarget(keys[0]) && IsOnTarget(keys[1])) {
    if (name == "lmove" || name == "rpoplpush") return MoveListElement(target, out);
    if (name == "smove") {
      AppendFor(keys[0], {"SREM", keys[0].key, command_.argv[3]}, out);
      AppendFor(keys[1], {"SADD", keys[1].key, command_.argv[3]}, out);
      return {};
    }
  }
  return Evaluate(target, out);
}

Error Rewriter::MoveListElement(CopyTarget& target, std::string& out) {
  const KeyUse &from = command_.keys[0], &to = command_.keys[1];
  const bool has_sides = command_.row->name == "lmove";
  const bool from_left = has_sides && protocol::EqualsIgnoreCase(command_.argv[3], "LEFT");
  const bool to_left = !has_sides || protocol::EqualsIgnoreCase(command_.argv[4], "LEFT");
  const Reply element = target.Read(from.db, {"LINDEX", from.key, from_left ? "0" : "-1"});
  if (element.type != Reply::Type::kBulk) return "the target lacks the list " + protocol::Quoted(from.key);
  AppendFor(from, {from_left ? "LPOP" : "RPOP", from.key}, out);
  AppendFor(to, {to_left ? "LPUSH" : "RPUSH", to.key, element.text}, out);
  return {};
}

Error Rewriter::Evaluate(CopyTarget& target, std::string& out) {
  if (server_ == nullptr) server_ = std::make_unique<LocalServer>();
  store::Keyspace& keyspace = server_->parts.keyspace;
  keyspace.SetExpiryMode(store::ExpiryMode::kIgnore);
  std::deque<std::string> names;
  Words command = command_.argv;
  for (const KeyUse& key : command_.keys) {
    command[key.index] = names.emplace_back(key.Name());
    if (!IsOnTarget(key)) continue;
    const Reply dump = target.Read(key.db, {"DUMP", key.key});
    if (dump.type != Reply::Type::kBulk) continue;
    const int64_t expiry_ms = std::max<int64_t>(target.Read(key.db, {"PEXPIRETIME", key.key}).integer, 0);
    if (Error error =
            server_->Replay({"RESTORE", names.back(), std::to_string(expiry_ms), dump.text, "ABSTTL", "REPLACE"}))
      return error;
  }
  if (command_.row->name == "move") command = {"RENAME", names[0], names[1]};
  if (command_.row->name == "copy") command = {"COPY", names[0], names[1], "REPLACE"};
  if (const Error error = server_->Replay(command))
    return fmt::format("{} has failed on the target's keys: {}", command[0], error.text());

  for (const KeyUse& key : command_.keys) {
    if (!key.is_written || !IsOnTarget(key)) continue;
    const store::EntryRef entry = keyspace.db(0).Peek(key.Name());
    if (!entry) {
      AppendFor(key, {"UNLINK", key.key}, out);
      continue;
    }
    std::string payload;
    persistence::DumpWriter dump(&payload, false);
    if (const persistence::RdbRecord record = {.entry = {key.key}};
        into_cluster_ && SplitRules::AreIn(record, entry.object())) {
      const std::unique_ptr<store::Object> series = entry.object()->Clone();
      SplitRules::RemoveFrom(record, series.get());
      TellValue(*series, record.entry, dump);
    } else {
      TellEntry(entry, {key.key}, dump);
    }
    dump.Finish();
    const std::string expiry = std::to_string(entry.has_expiry() ? entry.expiry_ms() : 0);
    AppendFor(key, {"RESTORE", key.key, expiry, payload, "ABSTTL", "REPLACE"}, out);
  }
  for (const std::string& name : names)
    if (!kept_.contains(name)) keyspace.db(0).Erase(name);
  return {};
}

}  // namespace tessera::tools
