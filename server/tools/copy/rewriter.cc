#include "server/tools/copy/rewriter.h"

#include <fmt/format.h>

#include <deque>

#include "cluster/base/slot.h"
#include "persistence/rdb/dump.h"
#include "persistence/rdb/null_visitor.h"
#include "protocol/ascii.h"
#include "protocol/split_args.h"
#include "server/rows/one_slot_commands.h"
#include "server/tools/local_server.h"
#include "server/tools/restore/split_rules.h"
#include "server/values/value_walk.h"

namespace tessera::tools {
namespace {

void AppendFor(const KeyUse& key, std::initializer_list<std::string_view> command, std::string& out) {
  copy::AppendChange(out, cluster::SlotOf(key.key), key.db, command);
}

struct ElementList final : persistence::NullVisitor {
  void Item(std::string_view element) override { elements.emplace_back(element); }
  void ExpiringItem(std::string_view member, int64_t /*expiry_ms*/) override { Item(member); }
  void Scored(std::string_view member, double /*score*/) override { Item(member); }

  std::vector<std::string> elements;
};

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
  if (is_on_target && !is_split && (command_.patterns.empty() || filter_.empty())) return Need::kPass;
  return has_inputs && !command_.keys.empty() ? Need::kRewrite : Need::kImpossible;
}

std::string Rewriter::WhyImpossible() const {
  return fmt::format("{} {} uses keys {}", protocol::UpperAscii(command_.row->name),
                     protocol::Quoted(command_.argv[1].substr(0, 128)),
                     filter_.empty() ? "of any slot" : "that the filter leaves out");
}

bool Rewriter::IsKept(const KeyUse& key) const {
  for (const auto& [db, prefix, suffix] : kept_patterns_)
    if (db == key.db && key.key.starts_with(prefix) && key.key.ends_with(suffix)) return true;
  return !kept_.empty() && kept_.contains(key.Name());
}

void Rewriter::KeepInputs() {
  for (const KeyUse& key : command_.keys)
    if (key.is_input && !IsOnTarget(key)) kept_.insert(key.Name());
  if (filter_.empty() || command_.keys.empty()) return;
  for (const KeyPattern& pattern : command_.patterns)
    kept_patterns_.emplace(command_.keys[0].db, pattern.prefix(), pattern.suffix());
}

void Rewriter::ClearKept(const SlotSet& slots, int db) {
  if (server_ == nullptr) return;
  for (const std::string& name : kept_)
    if ((db == kAllDatabases || db == std::stoi(name)) && slots[cluster::SlotOf(name.substr(name.find(' ') + 1))])
      server_->parts.keyspace.db(0).Erase(name);
}

Error Rewriter::Rewrite(CopyTarget& target, std::string& out) {
  const CommandRow& row = *command_.row;
  const std::vector<KeyUse>& keys = command_.keys;
  if (row.name == "ts.createrule" || (row.name == "restore" && IsOnTarget(keys[0])))
    progress_.Note(fmt::format("Warning: {} loses a compaction rule, whose other key is filtered or in another slot",
                               protocol::Quoted(keys[0].key.substr(0, 128))));
  if (row.is_forwarded_as(Forwarding::kOneSlot)) return {};
  // Queues use these commands all the time, so they must not copy whole values.
  const bool is_move = row.across.repetition == Repetition::kListMove || row.across.repetition == Repetition::kSetMove;
  if (is_move && IsOnTarget(keys[0]) && IsOnTarget(keys[1])) return RepeatMove(target, out);
  return Evaluate(target, out);
}

Error Rewriter::RepeatMove(CopyTarget& target, std::string& out) {
  const int db = command_.keys[0].db;
  const auto add = [&](std::span<const std::string_view> command) {
    copy::AppendChange(out, cluster::SlotOf(command[1]), db, command);
  };
  if (command_.row->across.repetition == Repetition::kSetMove) {
    const SetMove move(command_.argv);
    const Reply expiry = target.Read(db, {"SPEXPIRETIME", move.from, "MEMBERS", "1", move.member});
    const bool expires = expiry.elements.size() == 1 && expiry.elements[0].integer > 0;
    move.Repeat(expires ? std::to_string(expiry.elements[0].integer) : "", add);
    return {};
  }
  const ListMove move(command_.argv);
  const Reply element = target.Read(db, {"LINDEX", move.from, move.from_head ? "0" : "-1"});
  if (element.type != Reply::Type::kBulk) return "the target lacks the list " + protocol::Quoted(move.from);
  move.Repeat(element.text, add);
  return {};
}

Error Rewriter::Fetch(CopyTarget& target, const KeyUse& key) {
  const Reply dump = target.Read(key.db, {"DUMP", key.key});
  if (dump.type != Reply::Type::kBulk) return {};
  const int64_t expiry_ms = std::max<int64_t>(target.Read(key.db, {"PEXPIRETIME", key.key}).integer, 0);
  return server_->Replay({"RESTORE", key.Name(), std::to_string(expiry_ms), dump.text, "ABSTTL", "REPLACE"});
}

// Adds the keys that it fetches to `names`.
Error Rewriter::FetchSortKeys(CopyTarget& target, std::set<std::string>& names) {
  ElementList list;
  const KeyUse& sorted = command_.keys[0];
  if (const store::EntryRef entry = server_->parts.keyspace.db(0).Peek(sorted.Name())) TellEntry(entry, {}, list);
  for (const KeyPattern& pattern : command_.patterns) {
    for (const std::string& element : list.elements) {
      const std::string text = fmt::format("{}{}{}", pattern.prefix(), element, pattern.suffix());
      const KeyUse key = {sorted.db, text, 0, /*is_written=*/false, /*is_input=*/true};
      if (!IsKnown(key)) return WhyImpossible();
      if (!IsOnTarget(key) || !names.insert(key.Name()).second) continue;
      if (Error error = Fetch(target, key)) return error;
    }
  }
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
    if (IsOnTarget(key)) {
      if (Error error = Fetch(target, key)) return error;
    } else if (IsKept(key)) {
      kept_.insert(key.Name());  // also if only a pattern names it
    }
  }
  std::set<std::string> used(names.begin(), names.end());
  if (!command_.patterns.empty())
    if (Error error = FetchSortKeys(target, used)) return error;
  for (const KeyPattern& pattern : command_.patterns)
    command[pattern.index] = names.emplace_back(fmt::format("{} {}", command_.keys[0].db, pattern.text));
  if (command_.row->databases == NamedDatabases::kSecond) command = {"RENAME", names[0], names[1]};
  if (command_.row->databases == NamedDatabases::kOptionDb) command = {"COPY", names[0], names[1], "REPLACE"};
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
  for (const std::string& name : used)
    if (!kept_.contains(name)) keyspace.db(0).Erase(name);
  return {};
}

}  // namespace tessera::tools
