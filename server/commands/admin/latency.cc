// LATENCY: spikes of events as LatencyMonitor keeps them, and HISTOGRAM from the durations of all commands.
#include <fmt/format.h>

#include <algorithm>
#include <cmath>

#include "server/commands/admin/latency_text.h"
#include "server/commands/help.h"
#include "server/commands/specs.h"
#include "server/commands/table.h"
#include "server/config/config.h"
#include "server/execution/context.h"
#include "server/metrics/activity_report.h"
#include "server/records/latency_monitor.h"
#include "server/records/stats.h"

namespace tessera {
namespace {

using Event = LatencyMonitor::Event;

const Event* FindEvent(CommandContext& ctx, std::string_view name) {
  const auto& events = ctx.services.latency.events();
  const auto it = events.find(name);
  return it == events.end() ? nullptr : &it->second;
}

void LatencyLatest(CommandContext& ctx) {
  const auto at = ctx.reply.Defer();
  int64_t count = 0;
  for (const auto& [name, event] : ctx.services.latency.events()) {
    ctx.reply.Array(4);
    ctx.reply.Bulk(name);
    ctx.reply.Integer(event.latest().unix_s);
    ctx.reply.Integer(event.latest().ms);
    ctx.reply.Integer(event.worst_ms);
    ++count;
  }
  ctx.reply.EndArray(at, count);
}

void LatencyHistory(CommandContext& ctx) {
  const Event* event = FindEvent(ctx, ctx.argv[2]);
  if (event == nullptr) return ctx.reply.Array(0);
  const auto at = ctx.reply.Defer();
  int64_t count = 0;
  event->ForEach([&](const LatencyMonitor::Spike& spike) {
    ctx.reply.Array(2);
    ctx.reply.Integer(spike.unix_s);
    ctx.reply.Integer(spike.ms);
    ++count;
  });
  ctx.reply.EndArray(at, count);
}

void LatencyReport(CommandContext& ctx) {
  ctx.reply.Verbatim("txt", ReportActivity(ctx.services, ctx.now, Viewer(ctx.services, ctx.session.user)).Encode());
}

void LatencyReset(CommandContext& ctx) {
  LatencyMonitor& monitor = ctx.services.latency;
  int64_t count = 0;
  if (ctx.argv.size() == 2) {
    count = static_cast<int64_t>(monitor.events().size());
    monitor.ResetAll();
  } else {
    for (std::string_view name : ctx.argv.subspan(2)) count += monitor.Reset(name) ? 1 : 0;
  }
  ctx.reply.Integer(count);
}

void LatencyGraph(CommandContext& ctx) {
  const Event* event = FindEvent(ctx, ctx.argv[2]);
  if (event == nullptr) return ctx.reply.Error(fmt::format("ERR No samples available for event '{}'", ctx.argv[2]));
  ctx.reply.Verbatim("txt", DrawSpikes(ctx.argv[2], *event, ctx.now.unix_s()));
}

void LatencyDoctor(CommandContext& ctx) {
  ctx.reply.Verbatim("txt", DiagnoseLatency(ctx.services.latency, ctx.config, ctx.now.unix_s()));
}

void WriteHistogram(CommandContext& ctx, const CommandRow& row, const Stats::PerCommand& figures) {
  ctx.reply.Bulk(ctx.services.commands.FullName(row));
  ctx.reply.Map(2);
  ctx.reply.Bulk("calls");
  ctx.reply.Integer(static_cast<int64_t>(figures.calls));
  ctx.reply.Bulk("histogram_usec");
  const auto at = ctx.reply.Defer();
  int64_t buckets = 0;
  figures.latency.ForEachDoubling([&](int64_t top_ns, uint64_t calls) {
    ctx.reply.Integer(top_ns / 1000);
    ctx.reply.Integer(static_cast<int64_t>(calls));
    ++buckets;
  });
  ctx.reply.EndMap(at, buckets);
}

void LatencyHistogram(CommandContext& ctx) {
  const auto& per_command = ctx.services.stats.per_command;
  const auto at = ctx.reply.Defer();
  int64_t count = 0;
  auto offer = [&](const CommandRow& row) {
    auto it = per_command.find(&row);
    if (it == per_command.end() || it->second.calls == 0) return;
    WriteHistogram(ctx, row, it->second);
    ++count;
  };
  auto offer_all = [&](const CommandRow& row) {
    offer(row);
    for (const CommandRow& sub : row.subcommands) offer(sub);
  };
  if (ctx.argv.size() == 2) {
    for (const CommandRow* row : ctx.services.commands.rows()) offer_all(*row);
  } else {
    for (std::string_view name : ctx.argv.subspan(2)) {
      const size_t bar = name.find('|');
      const CommandRow* row = ctx.services.commands.FindTop(name.substr(0, bar));
      if (row == nullptr) continue;
      if (bar == std::string_view::npos) {
        offer_all(*row);
        continue;
      }
      for (const CommandRow& sub : row->subcommands)
        if (CommandTable::SameName(sub.name, name.substr(bar + 1))) offer(sub);
    }
  }
  ctx.reply.EndMap(at, count);
}

constexpr std::string_view kLatencyDoctorTips[] = {"nondeterministic_output", "request_policy:all_nodes",
                                                   "response_policy:special"};
constexpr ArgSpec kLatencyGraphArgs[] = {{.name = "event"}};
constexpr ArgSpec kLatencyHistogramArgs[] = {{.name = "command", .flags = kOptional | kMultiple}};
constexpr ArgSpec kLatencyResetArgs[] = {{.name = "event", .flags = kOptional | kMultiple}};
constexpr std::string_view kLatencyResetTips[] = {"request_policy:all_nodes", "response_policy:agg_sum"};
constexpr CommandRow kLatencySubcommands[] = {
    AdminSubcommand("doctor", 2, LatencyDoctor, "2.8.13", "O(1)", "Explains the latency spikes that were seen.", {},
                    kLatencyDoctorTips),
    AdminSubcommand("graph", 3, LatencyGraph, "2.8.13", "O(1)", "Draws the spikes of an event.", kLatencyGraphArgs,
                    kLatencyDoctorTips),
    HelpSubcommand(Group::kServer, "2.8.13"),
    With({.forwarding = Forwarding::kAllShards, .merging = Merging::kSumHistograms},
         AdminSubcommand("histogram", -2, LatencyHistogram, "7.0.0", "O(N) in the number of commands shown.",
                         "Shows how the durations of commands are distributed.", kLatencyHistogramArgs,
                         kLatencyDoctorTips)),
    With({.forwarding = Forwarding::kAllShards, .merging = Merging::kAllSpikes},
         AdminSubcommand("history", 3, LatencyHistory, "2.8.13", "O(1)", "Shows the spikes of an event.",
                         kLatencyGraphArgs, kLatencyDoctorTips)),
    With({.forwarding = Forwarding::kAllShards, .merging = Merging::kLatestSpikes},
         AdminSubcommand("latest", 2, LatencyLatest, "2.8.13", "O(1)", "Shows the latest spike of each event.", {},
                         kLatencyDoctorTips)),
    WithFlag(kSkipSlowlog,
             AdminSubcommand("report", 2, LatencyReport, "8.0.0", "O(N) for N clients.",
                             "Reports this node's recent commands, hot keys, clients and events, for the status page.",
                             {}, kLatencyDoctorTips)),
    With({.forwarding = Forwarding::kAllNodes, .merging = Merging::kMaximum},
         AdminSubcommand("reset", -2, LatencyReset, "2.8.13", "O(1)", "Discards the recorded spikes of events.",
                         kLatencyResetArgs, kLatencyResetTips)),
};
constexpr CommandRow kLatencyTable[] = {
    With({.forwarding = Forwarding::kEntryNode},
         ContainerCommand("latency", Group::kServer, "2.8.13", "Commands that diagnose latency.", kLatencySubcommands)),
};

}  // namespace

std::span<const CommandRow> LatencyCommands() { return kLatencyTable; }

}  // namespace tessera
