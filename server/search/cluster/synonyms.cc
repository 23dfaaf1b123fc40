#include "server/search/cluster/synonyms.h"

#include "server/cluster/shards/shared_catalog.h"
#include "server/search/cluster/definitions.h"
#include "server/search/indexes/catalog.h"
#include "server/types/handlers.h"

namespace tessera::search {
namespace {

using cluster::catalog::Version;

constexpr std::string_view kVersionPrefix = "tessera-version:", kSkipScan = "SKIPINITIALSCAN";
// A smaller definition is cheap to send whole, and every node accepts that at the first attempt.
constexpr size_t kAmendedTermsMin = 128;

std::string EntryOf(const LiveIndex& live) { return kIndexLetter + live.schema().name; }

// `update` has the arguments of FT.SYNUPDATE from the group on.
void Amend(CommandContext& ctx, LiveIndex& live, Arguments update, Version version, bool own) {
  protocol::ArgReader args(update, 1);
  const bool scan = !args.Check(kSkipScan);
  CatalogOf(ctx.services).AddSynonyms(live, std::string(update[0]), update.subspan(args.index()), scan);
  ctx.services.catalog.RecordAmendment(EntryOf(live), version, own);
  ++ctx.services.stats.dirty;
  std::vector<std::string_view> command = {"FT.SYNUPDATE", live.schema().name};
  command.insert(command.end(), update.begin(), update.end());
  ctx.PropagateIn(0, command);
  ctx.PropagateIn(0, {command[0], command[1], std::string(kVersionPrefix) + std::to_string(version), kSkipScan});
}

std::optional<Version> ReplayedVersion(const CommandContext& ctx) {
  if (!IsReplay(ctx.session) || ctx.argv.size() != 4 || ctx.argv[3] != kSkipScan ||
      !ctx.argv[2].starts_with(kVersionPrefix))
    return std::nullopt;
  return protocol::ParseUint64(ctx.argv[2].substr(kVersionPrefix.size()));
}

}  // namespace

bool AmendSynonyms(CommandContext& ctx, LiveIndex& live) {
  if (!ctx.services.in_cluster() || live.schema().synonyms.size() < kAmendedTermsMin) return false;
  shards::SharedCatalog& shared = ctx.services.catalog;
  if (const std::optional<Version> replayed = ReplayedVersion(ctx)) {
    // A copy brings the versions of another cluster.
    if (ctx.session.kind != SessionKind::kSlotSource) {
      shared.RecordAmendment(EntryOf(live), *replayed, /*own=*/false);
      ctx.PropagateAlways();
    }
    ctx.reply.Ok();
    return true;
  }
  const std::optional<Version> previous = shared.AmendableVersion(EntryOf(live));
  if (!previous) return false;
  const Version version = shared.NextVersion();
  const Arguments update = ctx.argv.subspan(2);
  Amend(ctx, live, update, version, /*own=*/true);
  shards::Command command = {"FT._APPLY", std::string(kSynonymsTask), std::to_string(version),
                             std::to_string(*previous), live.schema().name};
  for (const std::string_view argument : update) command.emplace_back(argument);
  shared.SendAmendment(ctx, EntryOf(live), command);
  return true;
}

void ApplySynonyms(CommandContext& ctx) {
  enum Argument : uint8_t { kVersion = 2, kPrevious, kIndex, kGroup, kFirstTerm };
  const int64_t number = protocol::ParseInt64(ctx.argv[kVersion]).value_or(0);
  if (number <= 0 || ctx.argv.size() <= kFirstTerm) return ctx.reply.Error(kSyntaxError);
  const auto version = static_cast<Version>(number);
  RequestBudget budget(ctx);
  budget.Take(ctx.argv.size(), ctx.argv[kGroup].size());  // each term gets the name of the group
  if (!budget.Check(ctx.reply)) return;

  constexpr std::string_view kOtherVersion = "ERR This node has another version of the index";
  const Indexes& indexes = CatalogOf(ctx.services).indexes();
  const auto found = indexes.find(ctx.argv[kIndex]);
  if (found == indexes.end()) return ctx.reply.Error(kOtherVersion);
  const std::optional<Version> present = ctx.services.catalog.AmendableVersion(EntryOf(*found->second));
  if (present && *present >= version) return ctx.reply.Ok();
  if (!present || present != protocol::ParseUint64(ctx.argv[kPrevious])) return ctx.reply.Error(kOtherVersion);
  Amend(ctx, *found->second, ctx.argv.subspan(kGroup), version, /*own=*/false);
  ctx.reply.Ok();
}

}  // namespace tessera::search
