#include "server/tools/copy/rewriter.h"

#include <fmt/format.h>

#include <deque>
#include <utility>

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

struct ElementList final : persistence::NullVisitor {
  void Item(std::string_view element) override { elements.emplace_back(element); }
  void ExpiringItem(std::string_view member, int64_t /*expiry_ms*/) override { Item(member); }
  void Scored(std::string_view member, double /*score*/) override { Item(member); }

  std::vector<std::string> elements;
};

}  // namespace

Rewriter::Rewriter(const KeyFilter& filter, const CopyTarget& target, Progress& progress)
    : filter_(filter), into_cluster_(target.is_cluster()), prefixes_(target.prefixes()), progress_(progress) {}
Rewriter::~Rewriter() = default;

Rewriter::Need Rewriter::Examine(const Change& change, const std::function<bool(const CommandKeys&)>& must_rewrite) {
  if (!command_.Parse(change)) return Need::kPass;  // the target reports it
  bool matters = command_.keys.empty(), is_on_target = true, has_inputs = true;
  for (const KeyUse& key : command_.keys) {
    matters |= key.is_written && IsKnown(key);
    is_on_target &= IsOnTarget(key);
    has_inputs &= !key.is_input || IsKnown(key);
  }
  if (!matters) return Need::kSkip;
  const bool is_split =
      (into_cluster_ && change.slot == copy::kSeveralSlots) || (must_rewrite && must_rewrite(command_));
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

void Rewriter::ClearKept(const cluster::HashPrefixes& source_prefixes, const SlotSet& slots, int db) {
  if (server_ == nullptr) return;
  for (const std::string& name : kept_)
    if ((db == kAllDatabases || db == std::stoi(name)) &&
        slots[source_prefixes.SlotOf(name.substr(name.find(' ') + 1))])
      server_->parts.keyspace.db(0).Erase(name);
}

void Rewriter::OnPassed() {
  if (!has_cache()) return;
  if (command_.keys.empty()) return ClearCache();
  // Sets are the large inputs that change a little between two uses.
  const Group group = command_.row->group;
  const bool can_replay = command_.keys.size() == 1 && (group == Group::kSet || group == Group::kSortedSet);
  for (const KeyUse& key : command_.keys)
    if (key.is_written) UpdateCache(key, command_.argv, can_replay);
  TrimCache();
}

void Rewriter::UpdateCache(const KeyUse& key, std::span<const std::string_view> words, bool can_replay) {
  list_ends_.OnWrite(key, words);
  const std::string name = key.Name();
  if (!cached_.contains(name)) return;
  if (can_replay) {
    Words renamed(words.begin(), words.end());
    renamed[key.index] = name;
    for (const std::string_view word : words) cached_bytes_ += word.size();
    if (!server_->Replay(renamed)) return;
  }
  cached_.erase(name);
  server_->parts.keyspace.db(0).Erase(name);
}

void Rewriter::TrimCache() {
  constexpr size_t kCacheBytesMax = 32 << 20;
  if (CacheBytes() > kCacheBytesMax || cache_expiry_.passed()) ClearCache();
}

void Rewriter::ClearCache() {
  for (const std::string& name : std::exchange(cached_, {})) server_->parts.keyspace.db(0).Erase(name);
  cached_bytes_ = 0;
  list_ends_ = {};
}

void Rewriter::AppendFor(const KeyUse& key, std::initializer_list<std::string_view> command, std::string& out) const {
  copy::AppendChange(out, prefixes_.SlotOf(key.key), key.db, command);
}

void Rewriter::WarnOfLostRule(std::string_view key) {
  progress_.Note(fmt::format("Warning: {} loses a compaction rule, whose other key is filtered or in another slot",
                             protocol::Quoted(key.substr(0, 128))));
}

Error Rewriter::Rewrite(const TargetReader& read, std::string& out) {
  constexpr int kCacheLifetimeS = 60;  // a cache makes all other changes a little slower
  cache_expiry_ = Deadline(kCacheLifetimeS);
  const CommandRow& row = *command_.row;
  const std::vector<KeyUse>& keys = command_.keys;
  if (row.name == "ts.createrule") WarnOfLostRule(keys[0].key);
  if (row.is_forwarded_as(Forwarding::kOneSlot)) return {};
  // Queues use these commands all the time, so they must not copy whole values.
  const bool is_move = row.across.repetition == Repetition::kListMove || row.across.repetition == Repetition::kSetMove;
  Error error = is_move && IsOnTarget(keys[0]) && IsOnTarget(keys[1]) ? RepeatMove(read, out) : Evaluate(read, out);
  TrimCache();
  return error;
}

Error Rewriter::RepeatMove(const TargetReader& read, std::string& out) {
  const int db = command_.keys[0].db;
  const auto add = [&](std::span<const std::string_view> command) {
    copy::AppendChange(out, prefixes_.SlotOf(command[1]), db, command);
    UpdateCache({db, command[1], 1, /*is_written=*/true, /*is_input=*/false}, command, /*can_replay=*/true);
  };
  if (command_.row->across.repetition == Repetition::kSetMove) {
    const SetMove move(command_.argv);
    const Reply expiry = members_expire_ ? read(db, {"SPEXPIRETIME", move.from, "MEMBERS", "1", move.member}) : Reply();
    const bool expires = expiry.elements.size() == 1 && expiry.elements[0].integer > 0;
    move.Repeat(expires ? std::to_string(expiry.elements[0].integer) : "", add);
    return {};
  }
  const ListMove move(command_.argv);
  const std::optional<std::string> element = list_ends_.ElementAt(command_.keys[0], move.from_head, read);
  if (!element) return "the target lacks the list " + protocol::Quoted(move.from);
  move.Repeat(*element, add);
  return {};
}

Error Rewriter::Fetch(const TargetReader& read, const KeyUse& key) {
  constexpr size_t kEntryBytes = 128;
  if (!cached_.insert(key.Name()).second) return {};
  const Reply dump = read(key.db, {"DUMP", key.key});
  cached_bytes_ += kEntryBytes + key.key.size() + dump.text.size();
  if (dump.type != Reply::Type::kBulk) return {};
  const int64_t expiry_ms = std::max<int64_t>(read(key.db, {"PEXPIRETIME", key.key}).integer, 0);
  return server_->Replay({"RESTORE", key.Name(), std::to_string(expiry_ms), dump.text, "ABSTTL", "REPLACE"});
}

// Adds the keys that it fetches to `names`.
Error Rewriter::FetchSortKeys(const TargetReader& read, std::set<std::string>& names) {
  ElementList list;
  const KeyUse& sorted = command_.keys[0];
  if (const store::EntryRef entry = server_->parts.keyspace.db(0).Peek(sorted.Name())) TellEntry(entry, {}, list);
  for (const KeyPattern& pattern : command_.patterns) {
    for (const std::string& element : list.elements) {
      const std::string text = fmt::format("{}{}{}", pattern.prefix(), element, pattern.suffix());
      const KeyUse key = {sorted.db, text, 0, /*is_written=*/false, /*is_input=*/true};
      if (!IsKnown(key)) return WhyImpossible();
      if (!IsOnTarget(key) || !names.insert(key.Name()).second) continue;
      if (Error error = Fetch(read, key)) return error;
    }
  }
  return {};
}

Error Rewriter::Evaluate(const TargetReader& read, std::string& out) {
  if (server_ == nullptr) server_ = std::make_unique<LocalServer>();
  store::Keyspace& keyspace = server_->parts.keyspace;
  keyspace.SetExpiryMode(store::ExpiryMode::kIgnore);
  std::deque<std::string> names;
  Words command = command_.argv;
  for (const KeyUse& key : command_.keys) {
    command[key.index] = names.emplace_back(key.Name());
    if (IsOnTarget(key)) {
      if (Error error = Fetch(read, key)) return error;
    } else if (IsKept(key)) {
      kept_.insert(key.Name());  // also if only a pattern names it
    }
  }
  std::set<std::string> used(names.begin(), names.end());
  if (!command_.patterns.empty())
    if (Error error = FetchSortKeys(read, used)) return error;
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
        into_cluster_ && SplitRules::AreIn(prefixes_, record, entry.object())) {
      const std::unique_ptr<store::Object> series = entry.object()->Clone();
      WarnOfLostRule(key.key);
      SplitRules::RemoveFrom(prefixes_, record, series.get());
      TellValue(*series, record.entry, dump);
    } else {
      TellEntry(entry, {key.key}, dump);
    }
    dump.Finish();
    const std::string expiry = std::to_string(entry.has_expiry() ? entry.expiry_ms() : 0);
    AppendFor(key, {"RESTORE", key.key, expiry, payload, "ABSTTL", "REPLACE"}, out);
  }
  for (const KeyUse& key : command_.keys)
    if (key.is_written) UpdateCache(key, command_.argv, /*can_replay=*/false);
  for (const std::string& name : used)
    if (!kept_.contains(name) && !cached_.contains(name)) keyspace.db(0).Erase(name);
  return {};
}

}  // namespace tessera::tools
