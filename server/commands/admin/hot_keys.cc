// HOTKEYS: which keys take most time or traffic, for a while.
#include <sys/resource.h>

#include <algorithm>
#include <optional>

#include "server/commands/data.h"
#include "server/commands/help.h"
#include "server/commands/specs.h"
#include "server/commands/table.h"
#include "server/records/key_usage.h"

namespace tessera {
namespace {

using protocol::EqualsIgnoreCase;

HotKeys& HotKeysOf(CommandContext& ctx) { return ctx.services.key_usage.hot_keys; }

// The options of START, with Redis's errors. Each reader gets the position of its option and advances to its last
// argument.
class StartOptions {
 public:
  explicit StartOptions(CommandContext& ctx) : ctx_(ctx), argv_(ctx.argv) {}

  std::optional<HotKeys::Options> Read() {
    bool ok = true;
    for (at_ = 2; ok && at_ < argv_.size(); ++at_) {
      if (at_ == 2) {
        ok = (EqualsIgnoreCase(argv_[at_], "METRICS") && More()) || Refuse(kNoMetrics);
        ok = ok && ReadMetrics();
      } else if (EqualsIgnoreCase(argv_[at_], "COUNT") && More()) {
        int64_t count = 0;
        ok = ReadNumber(1, 64, "ERR COUNT must be between 1 and 64", count);
        options_.count = static_cast<size_t>(count);
      } else if (EqualsIgnoreCase(argv_[at_], "DURATION") && More()) {
        ok = ReadNumber(1, 1000000, "ERR DURATION must be between 1 and 1000000", options_.duration_ms);
        options_.duration_ms *= 1000;
      } else if (EqualsIgnoreCase(argv_[at_], "SAMPLE") && More()) {
        ok = ReadNumber(1, INT32_MAX, "ERR SAMPLE ratio must be positive", options_.sample);
      } else if (EqualsIgnoreCase(argv_[at_], "SLOTS") && More()) {
        ok = ReadSlots();
      } else {
        ok = Refuse(kSyntaxError);
      }
    }
    if (argv_.size() == 2) ok = Refuse(kNoMetrics);
    return ok ? std::optional(options_) : std::nullopt;
  }

 private:
  static constexpr std::string_view kNoMetrics = "ERR METRICS parameter is required";

  bool More() const { return at_ + 1 < argv_.size(); }
  bool Refuse(std::string_view why) {
    ctx_.reply.Error(why);
    return false;
  }
  bool ReadNumber(int64_t least, int64_t most, std::string_view refusal, int64_t& value) {
    const auto parsed = protocol::ParseInt64(argv_[++at_]);
    if (!parsed || *parsed < least || *parsed > most) return Refuse(refusal);
    value = *parsed;
    return true;
  }
  bool ReadMetrics() {
    int64_t count;
    if (!ReadNumber(1, 2, "ERR METRICS count must be > 0 and <= 2", count)) return false;
    if (argv_.size() - at_ - 1 < static_cast<size_t>(count))
      return Refuse("ERR METRICS count does not match number of metric types provided");
    for (; count > 0; --count) {
      const std::string_view word = argv_[++at_];
      const bool time = EqualsIgnoreCase(word, "CPU"), bytes = EqualsIgnoreCase(word, "NET");
      if (time && options_.by_time) return Refuse("ERR METRICS CPU defined more than once!");
      if (bytes && options_.by_bytes) return Refuse("ERR METRICS NET defined more than once!");
      options_.by_time |= time;
      options_.by_bytes |= bytes;
    }
    if (options_.by_time || options_.by_bytes) return true;
    return Refuse("ERR METRICS no valid metrics passed. Supported: CPU|NET");
  }
  bool ReadSlots() {
    if (!ctx_.services.in_cluster() || ctx_.session.is_forwarded())
      return Refuse("ERR SLOTS parameter cannot be used in non-cluster mode");
    int64_t count;
    if (!ReadNumber(1, store::kSlotCount, "ERR SLOTS count must be between 1 and 16384", count)) return false;
    if (argv_.size() - at_ - 1 < static_cast<size_t>(count)) return Refuse("ERR not enough slot numbers provided");
    for (; count > 0; --count) {
      int64_t slot;
      if (!ReadNumber(0, store::kSlotCount - 1, "ERR Invalid or out of range slot", slot)) return false;
      options_.slots.push_back(static_cast<uint16_t>(slot));
    }
    std::ranges::sort(options_.slots);
    if (std::ranges::adjacent_find(options_.slots) == options_.slots.end()) return true;
    return Refuse("ERR duplicate slot number");
  }

  CommandContext& ctx_;
  const Argv argv_;
  size_t at_ = 0;
  HotKeys::Options options_;
};

void Start(CommandContext& ctx) {
  HotKeys& hot_keys = HotKeysOf(ctx);
  if (hot_keys.watching(ctx.now.unix_ms)) return ctx.reply.Error("ERR hotkey tracking session already in progress");
  const auto options = StartOptions(ctx).Read();
  if (!options) return;
  hot_keys.Start(*options, ctx.now.unix_ms);
  ctx.reply.Ok();
}

void Stop(CommandContext& ctx) {
  HotKeys& hot_keys = HotKeysOf(ctx);
  if (!hot_keys.watching(ctx.now.unix_ms)) return ctx.reply.Null();
  (void)hot_keys.Stop(ctx.now.unix_ms);
  ctx.reply.Ok();
}

void Reset(CommandContext& ctx) {
  HotKeys& hot_keys = HotKeysOf(ctx);
  if (hot_keys.watching(ctx.now.unix_ms))
    return ctx.reply.Error("ERR hotkey tracking session in progress, stop tracking first");
  hot_keys.Reset();
  ctx.reply.Ok();
}

// Neighbours as pairs of a first and a last one.
void ReplySlots(CommandContext& ctx, const std::vector<uint16_t>& slots) {
  if (slots.empty()) {
    ctx.reply.Array(1);
    ctx.reply.Array(2);
    ctx.reply.Integer(0);
    return ctx.reply.Integer(store::kSlotCount - 1);
  }
  const auto begin = ctx.reply.Defer();
  int64_t ranges = 0;
  for (size_t i = 0, last; i < slots.size(); i = last + 1, ++ranges) {
    for (last = i; last + 1 < slots.size() && slots[last + 1] == slots[last] + 1;) ++last;
    ctx.reply.Array(last == i ? 1 : 2);
    ctx.reply.Integer(slots[i]);
    if (last != i) ctx.reply.Integer(slots[last]);
  }
  ctx.reply.EndArray(begin, ranges);
}

void Get(CommandContext& ctx) {
  HotKeys& hot_keys = HotKeysOf(ctx);
  const HotKeys::State* state = hot_keys.state(ctx.now.unix_ms);
  if (state == nullptr) return ctx.reply.Null();
  const HotKeys::Options& options = state->options;
  const bool of_slots = !options.slots.empty(), sampled = of_slots && options.sample > 1;
  ctx.reply.Array(1);
  const auto begin = ctx.reply.Defer();
  int64_t told = 0;
  const auto name = [&](std::string_view text) {
    ctx.reply.Bulk(text);
    ++told;
  };
  const auto figure = [&](std::string_view text, auto value) {
    name(text);
    ctx.reply.Integer(static_cast<int64_t>(value));
  };
  figure("tracking-active", state->stopped_ms == 0);
  figure("sample-ratio", options.sample);
  if (ctx.session.is_forwarded()) figure("count", options.count);  // for merging the rankings of the shards
  name("selected-slots");
  ReplySlots(ctx, options.slots);
  if (sampled) figure("sampled-commands-selected-slots-us", state->sampled.us);
  if (of_slots) figure("all-commands-selected-slots-us", state->in_slots.us);
  figure("all-commands-all-slots-us", state->everything.us);
  if (sampled) figure("net-bytes-sampled-commands-selected-slots", state->sampled.bytes());
  if (of_slots) figure("net-bytes-all-commands-selected-slots", state->in_slots.bytes());
  figure("net-bytes-all-commands-all-slots", state->everything.bytes());
  figure("collection-start-time-unix-ms", state->started_ms);
  const bool over = state->stopped_ms != 0;
  figure("collection-duration-ms", (over ? state->stopped_ms : ctx.now.unix_ms) - state->started_ms);
  if (options.by_time) {
    rusage usage{};
    getrusage(RUSAGE_SELF, &usage);
    const auto since = [over](const timeval& now, int64_t then_ms) {
      return over ? then_ms : now.tv_sec * 1000 + now.tv_usec / 1000 - then_ms;
    };
    figure("total-cpu-time-user-ms", since(usage.ru_utime, state->user_ms));
    figure("total-cpu-time-sys-ms", since(usage.ru_stime, state->system_ms));
  }
  if (options.by_bytes) figure("total-net-bytes", state->attributed.bytes());
  for (const bool by_time : {true, false}) {
    if (by_time ? !options.by_time : !options.by_bytes) continue;
    name(by_time ? "by-cpu-time-us" : "by-net-bytes");
    const HotKeys::Ranking ranking = hot_keys.Largest(by_time);
    ctx.reply.Array(static_cast<int64_t>(2 * ranking.size()));
    for (const auto& [key, sum] : ranking) {
      ctx.reply.Bulk(key);
      ctx.reply.Integer(static_cast<int64_t>(sum));
    }
  }
  ctx.reply.EndMap(begin, told);
}

// ---- command definitions

constexpr ArgSpec kMetricsParts[] = {{.name = "count", .type = ArgType::kInteger},
                                     {.name = "cpu", .type = ArgType::kPureToken, .flags = kOptional, .token = "CPU"},
                                     {.name = "net", .type = ArgType::kPureToken, .flags = kOptional, .token = "NET"}};
constexpr ArgSpec kSlotsParts[] = {{.name = "count", .type = ArgType::kInteger},
                                   {.name = "slot", .type = ArgType::kInteger, .flags = kMultiple}};
constexpr ArgSpec kStartArgs[] = {
    {.name = "metrics", .type = ArgType::kBlock, .token = "METRICS", .children = kMetricsParts},
    {.name = "k", .type = ArgType::kInteger, .flags = kOptional, .token = "COUNT"},
    {.name = "seconds", .type = ArgType::kInteger, .flags = kOptional, .token = "DURATION"},
    {.name = "ratio", .type = ArgType::kInteger, .flags = kOptional, .token = "SAMPLE"},
    {.name = "slots", .type = ArgType::kBlock, .flags = kOptional, .token = "SLOTS", .children = kSlotsParts}};
constexpr std::string_view kTips[] = {"request_policy:special"};
constexpr std::string_view kGetTips[] = {"nondeterministic_output", "request_policy:special",
                                         "response_policy:special"};

constexpr CommandRow Subcommand(std::string_view name, int arity, CommandHandler handler, std::string_view summary,
                                std::span<const std::string_view> tips, std::span<const ArgSpec> args = {}) {
  return {.name = name,
          .arity = arity,
          .flags = kAdmin | kNoScript,
          .handler = handler,
          .group = Group::kServer,
          .since = "8.6.0",
          .complexity = name == "get" ? "O(K) for K keys reported." : "O(1)",
          .summary = summary,
          .args = args,
          .tips = tips};
}

constexpr CommandRow kSubcommands[] = {
    With({.forwarding = Forwarding::kAllShards, .merging = Merging::kHottestKeys},
         Subcommand("get", 2, Get, "Reports the keys that used the most CPU time or traffic since HOTKEYS START.",
                    kGetTips)),
    HelpSubcommand(Group::kServer, "8.6.0"),
    With({.forwarding = Forwarding::kAllShards, .merging = Merging::kAllSucceed},
         Subcommand("reset", 2, Reset, "Discards the results.", kTips)),
    With({.forwarding = Forwarding::kAllShards, .merging = Merging::kAllSucceed},
         Subcommand("start", -2, Start, "Starts tracking which keys use the most CPU time or traffic.", kTips,
                    kStartArgs)),
    With({.forwarding = Forwarding::kAllShards, .merging = Merging::kAllSucceed},
         Subcommand("stop", 2, Stop, "Stops tracking. HOTKEYS GET still reports the results.", kTips)),
};

constexpr CommandRow kHotKeysTable[] = {
    {.name = "hotkeys",
     .arity = -2,
     .group = Group::kServer,
     .since = "8.6.0",
     .complexity = "Depends on subcommand.",
     .summary = "Commands that find the most heavily used keys.",
     .subcommands = kSubcommands},
};

}  // namespace

std::span<const CommandRow> HotKeyCommands() { return kHotKeysTable; }

}  // namespace tessera
