#include "server/cluster/transactions/work.h"

#include <algorithm>
#include <set>

#include "persistence/rdb/dump.h"
#include "protocol/ascii.h"
#include "protocol/raw_reply.h"
#include "protocol/request_writer.h"
#include "protocol/resp_parser.h"
#include "server/execution/execution_unit.h"
#include "server/rows/command_table.h"
#include "server/store/compressed_values.h"
#include "server/store/set_object.h"
#include "server/store/stream_object.h"
#include "server/values/value_walk.h"

namespace tessera::transactions {
namespace {

using Texts = std::vector<std::string>;

// The read command is not counted or shown.
std::string ReplyTo(CommandContext& ctx, Argv argv) {
  protocol::OutputBuffer out;
  protocol::ReplyWriter writer(&out);
  CommandContext inner{
      *ctx.services.commands.FindInLog(argv).row, argv, ctx.session, writer, ctx.keyspace, ctx.now, ctx.services};
  inner.trial = ctx.trial;
  inner.row.handler(inner);
  std::string reply;
  protocol::MoveOutput(out, out.size(), reply);
  return reply;
}

// The strings in the reply.
Texts ReadWith(CommandContext& ctx, std::initializer_list<std::string_view> command) {
  const std::string reply = ReplyTo(ctx, Argv(command.begin(), command.size()));
  Texts texts;
  for (const std::string_view element : protocol::RawElements(reply))
    if (!protocol::IsRawNull(element) && element != ":0\r\n") texts.emplace_back(protocol::RawText(element));
  return texts;
}

void Extend(Texts& texts, Texts more) { std::ranges::move(more, std::back_inserter(texts)); }

Texts ListExcerpt(CommandContext& ctx, std::string_view key, const Excerpt& excerpt, uint64_t size) {
  if (excerpt.head + excerpt.tail >= size) return ReadWith(ctx, {"LRANGE", key, "0", "-1"});
  Texts elements;
  if (excerpt.head != 0) elements = ReadWith(ctx, {"LRANGE", key, "0", std::to_string(excerpt.head - 1)});
  elements.emplace_back();  // stands for the middle
  if (excerpt.tail != 0) Extend(elements, ReadWith(ctx, {"LRANGE", key, std::to_string(size - excerpt.tail), "-1"}));
  return elements;
}

Texts SetExcerpt(CommandContext& ctx, std::string_view key, const Excerpt& excerpt) {
  Texts members = ReadWith(ctx, {"SRANDMEMBER", key, std::to_string(excerpt.names.size() + 1)});
  for (const std::string_view name : excerpt.names)
    if (!ReadWith(ctx, {"SMISMEMBER", key, name}).empty()) members.emplace_back(name);
  return members;
}

// Scores and members in turn.
Texts SortedSetExcerpt(CommandContext& ctx, std::string_view key, const Excerpt& excerpt) {
  const bool by_score = !excerpt.min.empty();
  const uint64_t lowest = by_score ? 0 : excerpt.head + excerpt.names.size();
  Texts pairs = ReadWith(ctx, {"ZRANGE", key, "0", std::to_string(lowest), "WITHSCORES"});
  Extend(pairs,
         ReadWith(ctx, {"ZREVRANGE", key, "0", std::to_string(excerpt.tail + excerpt.names.size()), "WITHSCORES"}));
  if (by_score)
    Extend(pairs, ReadWith(ctx, {"ZRANGEBYSCORE", key, excerpt.min, excerpt.max, "WITHSCORES", "LIMIT", "0",
                                 std::to_string(excerpt.head)}));
  for (const std::string_view name : excerpt.names)
    for (const std::string& score : ReadWith(ctx, {"ZMSCORE", key, name})) Extend(pairs, {std::string(name), score});
  std::ranges::reverse(pairs);
  return pairs;
}

void AppendStreamExcerpt(const store::Stream& stream, int db, std::string_view key, const Excerpt& excerpt,
                         std::string& out) {
  AppendItem(out, Item::kEffect, db, {"XADD", key, "MAXLEN", "0", "0-1", "", ""});
  AppendItem(out, Item::kEffect, db, {"XSETID", key, LastIdOf(&stream)});
  for (const std::string_view group : std::set(excerpt.names.begin(), excerpt.names.end()))
    if (stream.FindGroup(group) != nullptr) AppendItem(out, Item::kEffect, db, {"XGROUP", "CREATE", key, group, "$"});
}

constexpr uint64_t kWideScanSteps = 32;

// If few keys match, one call of SCAN can replace many. Empty if it finds more than `count`.
std::string TryWideScan(CommandContext& ctx, std::vector<std::string_view> argv, uint64_t count) {
  const std::string wide_count = std::to_string(count * kWideScanSteps);
  argv.insert(argv.end(), {"COUNT", wide_count});
  std::string reply = ReplyTo(ctx, argv);
  const std::vector<std::string_view> elements = protocol::RawElements(reply);
  if (elements.size() < 2 || protocol::RawElements(elements[1]).size() > count) reply.clear();
  return reply;
}

}  // namespace

std::string ExpiryOfMember(store::EntryRef set, std::string_view member) {
  const int64_t time_ms = set ? static_cast<const store::Set*>(set.object())->ExpiryOf(member) : store::kNoExpiry;
  return time_ms == store::kNoExpiry ? "" : std::to_string(time_ms);
}

std::string LastIdOf(const store::Object* value) {
  if (value == nullptr || value->type() != store::Type::kStream) return {};
  const store::StreamId id = static_cast<const store::Stream*>(value)->last_id();
  return std::to_string(id.ms) + '-' + std::to_string(id.sequence);
}

void AppendItem(std::string& work, Item item, int db, Argv arguments) {
  char head[1 + protocol::kMaxIntegerChars] = {static_cast<char>(item)};
  protocol::AppendNumberLine('*', 1 + arguments.size(), &work);
  protocol::AppendWord({head, 1 + protocol::WriteInt64(db, head + 1)}, &work);
  for (const std::string_view argument : arguments) protocol::AppendWord(argument, &work);
}

bool ForEachItem(std::string_view work, int databases, const std::function<bool(Item, int db, Argv)>& visit) {
  protocol::RequestParser parser({.max_bulk = INT64_MAX});
  for (std::vector<std::string_view> words; work.starts_with('*');) {
    const protocol::ParseResult result = parser.Parse(work, words);
    if (result.status != protocol::ParseResult::Status::kCommand || words.size() < 2 || words[0].empty()) return false;
    const int64_t db = protocol::ParseInt64(words[0].substr(1)).value_or(-1);
    if (db < 0 || db >= databases ||
        !visit(static_cast<Item>(words[0][0]), static_cast<int>(db), Argv(words).subspan(1)))
      return false;
    work.remove_prefix(result.consumed);
  }
  return work.empty();
}

void AddValuesOfWork(const Services& services, std::string_view work, FootprintBuilder& builder) {
  const int databases = services.keyspace.database_count();
  const auto add = [&](Item item, int db, Argv argv) {
    if (item == Item::kFetch) builder.AddKey(db, argv[0]).reads_value = true;
    if (item == Item::kScan && argv.size() > 2) builder.AddKey(db, argv[2]).reads_value = true;
    if (item != Item::kRun && item != Item::kEffect) return true;
    if (const CommandRow* row = ExecutableRow(services.commands.FindInLog(argv), argv.size()))
      builder.AddCommand(db, databases, *row, argv, /*has_followers=*/true);
    return true;
  };
  ForEachItem(work, databases, [&](Item item, int db, Argv argv) {
    return item == Item::kPreview ? ForEachItem(argv[0], databases, add) : add(item, db, argv);
  });
}

void Excerpt::AppendTo(std::string& work, int db, std::string_view key) const {
  if (whole) return AppendItem(work, Item::kFetch, db, {key, std::to_string(small_bytes)});
  const std::string head_text = std::to_string(head), tail_text = std::to_string(tail);
  std::vector<std::string_view> words = {key, head_text, tail_text, min, max};
  words.insert(words.end(), names.begin(), names.end());
  AppendItem(work, Item::kFetch, db, words);
}

Excerpt Excerpt::Parse(Argv fetch) {
  if (fetch.size() < 5) return {.whole = true, .small_bytes = protocol::ParseUint64(fetch.back()).value_or(UINT64_MAX)};
  const auto count = [](std::string_view text) {
    return std::min<uint64_t>(protocol::ParseUint64(text).value_or(0), kCountMax);
  };
  return {false, count(fetch[1]), count(fetch[2]), {fetch.begin() + 5, fetch.end()}, fetch[3], fetch[4]};
}

bool IsCopyOfMissingKey(std::string_view copy) {
  const std::vector<std::string_view> words =
      protocol::RawElements(copy.substr(0, protocol::ReplyScanner().Scan(copy)));
  return words.size() == 3 && protocol::RawText(words[1]) == "DEL";
}

uint64_t ScanCountOf(const CommandRow& row, Argv argv) {
  uint64_t count = 10;
  for (size_t i = CursorIndexOf(row) + 1; i + 1 < argv.size(); ++i)
    if (protocol::EqualsIgnoreCase(argv[i], "COUNT")) count = protocol::ParseUint64(argv[i + 1]).value_or(count);
  return count;
}

std::string RunScanSteps(CommandContext& ctx) {
  constexpr size_t kBytesMax = 1 << 20;
  std::vector<std::string_view> argv(ctx.argv.begin() + 1, ctx.argv.end());
  const CommandRow* row = argv.empty() ? nullptr : ExecutableRow(ctx.services.commands.FindInLog(argv), argv.size());
  if (row == nullptr || row->can_write() || argv.size() <= CursorIndexOf(*row)) return "-ERR syntax error\r\n";
  const ExecutionUnit::Nesting nesting(ctx.services.unit);  // so SCAN fails at a slot of another shard
  const uint64_t steps = protocol::ParseUint64(ctx.argv[0]).value_or(1);
  const uint64_t count = ScanCountOf(*row, argv);
  std::string replies, last = ReplyTo(ctx, argv);
  for (uint64_t step = 1, next_wide_step = 1; step < steps && replies.size() < kBytesMax; ++step) {
    const std::vector<std::string_view> elements = protocol::RawElements(last);
    if (elements.size() < 2 || protocol::RawText(elements[0]) == "0") break;
    argv[CursorIndexOf(*row)] = protocol::RawText(elements[0]);
    std::string next;
    if (row->keys.empty() && step >= next_wide_step && step + kWideScanSteps <= steps) {
      next = TryWideScan(ctx, argv, count);
      if (next.empty()) next_wide_step = step + 8 * kWideScanSteps;
    }
    if (next.empty()) {
      next = ReplyTo(ctx, argv);
    } else {
      step += kWideScanSteps - 1;
    }
    if (protocol::IsRawError(next)) break;
    if (!row->keys.empty() || elements[1] != "*0\r\n") replies += last;
    last = std::move(next);
  }
  return replies + last;
}

void TouchKeys(store::Keyspace& keyspace, std::string_view items) {
  ForEachItem(items, keyspace.database_count(), [&keyspace](Item, int index, Argv argv) {
    store::Database& db = keyspace.db(index);
    // The lookup would delete an expired key.
    if (const store::EntryRef entry = db.Peek(argv[0]); entry && !db.IsExpired(entry)) db.Lookup(argv[0]);
    return true;
  });
}

uint64_t BytesThatStay(CommandContext& ctx, std::string_view key, const Excerpt& excerpt) {
  if (excerpt.small_bytes == UINT64_MAX) return 0;
  const store::ExpansionScope scope(ctx.keyspace);
  const store::EntryRef entry = ctx.db().Lookup(key, {.touch = store::Touch::kNo});
  if (!entry) return 0;
  // A copy is built element by element, and each takes as long as this many bytes.
  constexpr uint64_t kBytesPerElement = 128;
  const store::Object* object = entry.object();
  const uint64_t bytes = object != nullptr
                             ? std::max<uint64_t>(object->MemoryBytes(), object->size() * kBytesPerElement)
                             : entry.string_length();
  return bytes > excerpt.small_bytes && ctx.FindForWrite(key) ? bytes : 0;
}

bool AppendCopy(CommandContext& ctx, std::string_view key, const Excerpt& excerpt, size_t limit, std::string& out) {
  const store::ExpansionScope scope(ctx.keyspace);
  const int db = ctx.session.db;
  const store::EntryRef entry = ctx.FindForWrite(key);
  if (!entry) {
    AppendItem(out, Item::kEffect, db, {"DEL", key});
    return true;
  }
  const std::string expiry = entry.has_expiry() ? std::to_string(entry.expiry_ms()) : "";
  const store::Type type = entry.type();
  const uint64_t size = entry.object() != nullptr ? std::max<uint64_t>(entry.object()->size(), 1) : 1;
  const bool by_score = type == store::Type::kZset && !excerpt.min.empty();
  const uint64_t available = by_score
                                 ? static_cast<uint64_t>(protocol::RawInteger(ReplyTo(
                                       ctx, std::vector<std::string_view>{"ZCOUNT", key, excerpt.min, excerpt.max})))
                                 : size;
  const uint64_t wanted = std::min(excerpt.head + excerpt.tail, available);
  const bool is_ordered = type == store::Type::kList || type == store::Type::kZset;
  if (out.size() + (excerpt.whole ? entry.TotalBytes() : is_ordered ? entry.TotalBytes() / size * wanted : 0) > limit)
    return false;
  const auto add = [&](std::string_view command, const Texts& elements) {
    if (elements.empty()) return;  // all members have expired
    std::vector<std::string_view> words = {command, key};
    words.insert(words.end(), elements.begin(), elements.end());
    AppendItem(out, Item::kEffect, db, words);
  };
  if (excerpt.whole) {
    std::string payload;
    persistence::DumpWriter dump(&payload, false);
    TellEntry(entry, {}, dump);
    dump.Finish();
    AppendItem(out, Item::kEffect, db, {"RESTORE", key, "0", payload, "REPLACE"});
  } else if (type == store::Type::kList) {
    add("RPUSH", ListExcerpt(ctx, key, excerpt, size));
  } else if (type == store::Type::kSet) {
    add("SADD", SetExcerpt(ctx, key, excerpt));
    for (const std::string_view member : excerpt.names)
      if (const std::string time = ExpiryOfMember(ctx.db().Peek(key), member); !time.empty())
        add("SPEXPIREAT", {time, "MEMBERS", "1", std::string(member)});
  } else if (type == store::Type::kZset) {
    add("ZADD", SortedSetExcerpt(ctx, key, excerpt));
  } else if (type == store::Type::kStream) {
    AppendStreamExcerpt(static_cast<const store::Stream&>(*entry.object()), db, key, excerpt, out);
  } else {
    add("SET", {""});
  }
  if (!expiry.empty()) add("PEXPIREAT", {expiry});
  return out.size() <= limit;
}

}  // namespace tessera::transactions
