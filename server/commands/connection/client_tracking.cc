#include "server/commands/connection/client_tracking.h"

#include <fmt/format.h>

#include <algorithm>
#include <numeric>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/clients/clients.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/forwarding.h"
#include "server/execution/tracking.h"

namespace tessera {
namespace {

using protocol::ArgReader;
using protocol::EqualsIgnoreCase;
using Mode = ClientTracking::Mode;

struct Wanted {
  ClientTracking tracking;
  bool broadcast = false, opt_in = false, opt_out = false;
  std::vector<std::string_view> prefixes;
};

// Behind a load balancer, the other connection of a client may lead to another node's proxy-port.
bool MayExist(const CommandContext& ctx, uint64_t id) {
  if (const Session* session = ctx.services.clients.Find(id)) return !session->is_forwarded();
  return ctx.session.via_proxy_port && OtherNodeOfClient(ctx.services.cluster->core(), id) != nullptr;
}

bool ReadOptions(CommandContext& ctx, Wanted& wanted) {
  ArgReader args(ctx.argv, 3);
  while (args.HasNext()) {
    if (args.Check("REDIRECT", 1)) {
      if (wanted.tracking.redirect != 0) {
        args.Fail("ERR A client can only redirect to a single other client");
        break;
      }
      const auto id = args.NextInt<int64_t>();
      if (!args.ok()) break;
      wanted.tracking.redirect = static_cast<uint64_t>(id);
      if (!MayExist(ctx, wanted.tracking.redirect))
        args.Fail("ERR The client ID you want redirect to does not exist");
    } else if (args.Check("PREFIX", 1)) {
      wanted.prefixes.push_back(args.Next());
    } else if (args.Check("BCAST")) {
      wanted.broadcast = true;
    } else if (args.Check("OPTIN")) {
      wanted.opt_in = true;
    } else if (args.Check("OPTOUT")) {
      wanted.opt_out = true;
    } else if (args.Check("NOLOOP")) {
      wanted.tracking.no_loop = true;
    } else {
      args.SyntaxError();
    }
  }
  if (!args.ok()) ctx.reply.Error(args.error());
  return args.ok();
}

bool Overlap(std::string_view a, std::string_view b) { return a.starts_with(b) || b.starts_with(a); }

// The first of the prefixes a client has that overlaps with this one. They do not overlap with each other, but for the
// empty one: it may have come without being named.
std::optional<std::string_view> OverlapWith(const std::set<std::string>& those, std::string_view prefix) {
  if (!those.empty() && those.begin()->empty()) return "";
  const auto next = those.lower_bound(std::string(prefix));
  if (next != those.begin() && prefix.starts_with(*std::prev(next))) return *std::prev(next);
  if (next != those.end() && next->starts_with(prefix)) return *next;
  return std::nullopt;
}

// The first that overlaps with a later one; their number if none does.
size_t FirstWithOverlap(std::span<const std::string_view> prefixes) {
  std::vector<size_t> order(prefixes.size());
  std::iota(order.begin(), order.end(), size_t{0});
  std::ranges::stable_sort(order, {}, [&](size_t i) { return prefixes[i]; });
  size_t first = prefixes.size();
  // In this order the shortest of those that overlap comes before them.
  for (size_t shortest = 0, i = 1; i < order.size(); ++i) {
    if (prefixes[order[i]].starts_with(prefixes[order[shortest]])) {
      first = std::min({first, order[shortest], order[i]});
    } else {
      shortest = i;
    }
  }
  return first;
}

// Why these options cannot be had, together or after those in force; empty = they can.
std::string Contradiction(const Wanted& wanted, const ClientTracking* now) {
  if (!wanted.broadcast && !wanted.prefixes.empty()) return "ERR PREFIX option requires BCAST mode to be enabled";
  if (now != nullptr && (now->mode == Mode::kBroadcast) != wanted.broadcast)
    return "ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it "
           "with a different mode.";
  if (wanted.broadcast && (wanted.opt_in || wanted.opt_out))
    return "ERR OPTIN and OPTOUT are not compatible with BCAST";
  if (wanted.opt_in && wanted.opt_out) return "ERR You can't specify both OPTIN mode and OPTOUT mode";
  if (now != nullptr &&
      ((wanted.opt_in && now->mode == Mode::kOptOut) || (wanted.opt_out && now->mode == Mode::kOptIn)))
    return "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it "
           "with a different mode.";
  const std::vector<std::string_view>& prefixes = wanted.prefixes;
  const size_t first = FirstWithOverlap(prefixes);
  for (size_t i = 0; now != nullptr && i < std::min(first + 1, prefixes.size()); ++i)
    if (const auto other = OverlapWith(now->prefixes, prefixes[i]))
      return fmt::format(
          "ERR Prefix '{}' overlaps with an existing prefix '{}'. Prefixes for a single client must not overlap.",
          prefixes[i], *other);
  if (first == prefixes.size()) return {};
  const auto second = std::find_if(prefixes.begin() + static_cast<ptrdiff_t>(first) + 1, prefixes.end(),
                                   [&](std::string_view other) { return Overlap(prefixes[first], other); });
  return fmt::format(
      "ERR Prefix '{}' overlaps with another provided prefix '{}'. Prefixes for a single client must not overlap.",
      prefixes[first], *second);
}

}  // namespace

void ClientTrackingOnOff(CommandContext& ctx) {
  Wanted wanted;
  if (!ReadOptions(ctx, wanted)) return;
  if (EqualsIgnoreCase(ctx.argv[2], "on")) {
    const std::string error = Contradiction(wanted, ctx.session.tracking.get());
    if (!error.empty()) return ctx.reply.Error(error);
    wanted.tracking.mode = wanted.broadcast ? Mode::kBroadcast
                           : wanted.opt_in  ? Mode::kOptIn
                           : wanted.opt_out ? Mode::kOptOut
                                            : Mode::kAllReads;
    wanted.tracking.prefixes = {wanted.prefixes.begin(), wanted.prefixes.end()};
    ctx.services.tracking.Start(ctx.session, std::move(wanted.tracking));
  } else if (EqualsIgnoreCase(ctx.argv[2], "off")) {
    ctx.services.tracking.Stop(ctx.session);
  } else {
    return ctx.reply.Error(kSyntaxError);
  }
  ctx.reply.Ok();
}

void ClientCaching(CommandContext& ctx) {
  ClientTracking* tracking = ctx.session.tracking.get();
  if (tracking == nullptr)
    return ctx.reply.Error(
        "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled");
  const bool yes = EqualsIgnoreCase(ctx.argv[2], "yes");
  if (!yes && !EqualsIgnoreCase(ctx.argv[2], "no")) return ctx.reply.Error(kSyntaxError);
  if (yes && tracking->mode != Mode::kOptIn)
    return ctx.reply.Error("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.");
  if (!yes && tracking->mode != Mode::kOptOut)
    return ctx.reply.Error("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.");
  tracking->next_is_exception = true;
  ctx.reply.Ok();
}

// -1: off; 0: to itself.
void ClientGetredir(CommandContext& ctx) {
  const ClientTracking* tracking = ctx.session.tracking.get();
  ctx.reply.Integer(tracking == nullptr ? -1 : static_cast<int64_t>(tracking->redirect));
}

void ClientTrackinginfo(CommandContext& ctx) {
  const ClientTracking* tracking = ctx.session.tracking.get();
  std::vector<std::string_view> flags = {tracking == nullptr ? "off" : "on"};
  if (tracking != nullptr) {
    if (tracking->mode == Mode::kBroadcast) flags.push_back("bcast");
    if (tracking->mode == Mode::kOptIn) flags.push_back("optin");
    if (tracking->mode == Mode::kOptOut) flags.push_back("optout");
    if (tracking->next_is_exception && tracking->mode == Mode::kOptIn) flags.push_back("caching-yes");
    if (tracking->next_is_exception && tracking->mode == Mode::kOptOut) flags.push_back("caching-no");
    if (tracking->no_loop) flags.push_back("noloop");
    if (tracking->redirect_broken) flags.push_back("broken_redirect");
  }
  ctx.reply.Map(3);
  ctx.reply.Bulk("flags");
  ctx.reply.Set(static_cast<int64_t>(flags.size()));
  for (std::string_view flag : flags) ctx.reply.Bulk(flag);
  ctx.reply.Bulk("redirect");
  ClientGetredir(ctx);
  ctx.reply.Bulk("prefixes");
  ctx.reply.Array(tracking == nullptr ? 0 : static_cast<int64_t>(tracking->prefixes.size()));
  if (tracking == nullptr) return;
  for (const std::string& prefix : tracking->prefixes) ctx.reply.Bulk(prefix);
}

}  // namespace tessera
