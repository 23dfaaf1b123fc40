#include "server/types/t_digest/type.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/types/bloom/type.h"
#include "server/types/handlers.h"
#include "server/types/item_steps.h"
#include "server/types/t_digest/distribution.h"

namespace tessera::t_digest {
namespace {

using protocol::ArgReader;

constexpr std::string_view kNoKey = "ERR T-Digest: key does not exist";
constexpr double kInfinity = std::numeric_limits<double>::infinity(), kNan = std::numeric_limits<double>::quiet_NaN();

// The texts that ArgReader keeps lack Redis's prefix.
void Refuse(CommandContext& ctx, std::string_view why) { ctx.reply.Error("ERR T-Digest: " + std::string(why)); }

uint64_t NextCompression(CommandContext& ctx, ArgReader& args) {
  const int64_t compression = args.NextInt("error parsing compression parameter");
  if (compression <= 0) args.Fail("compression parameter needs to be a positive integer");
  if (compression > Digest::kCompressionMax) args.Fail("compression parameter is too large");
  if (args.ok() && Digest(static_cast<uint64_t>(compression)).capacity() * sizeof(Centroid) > AllocatableBytes(ctx))
    args.Fail("allocation failed");
  return static_cast<uint64_t>(compression);
}

void Create(CommandContext& ctx) {
  if (ctx.argv.size() != 2 && ctx.argv.size() != 4) return RefuseArity(ctx);
  const store::EntryRef entry = ctx.FindForWrite(ctx.argv[1]);
  if (!CheckType<Digest>(ctx, entry)) return;
  if (entry) return Refuse(ctx, "key already exists");
  ArgReader args(ctx.argv, 2);
  const uint64_t compression = args.Check("COMPRESSION") ? NextCompression(ctx, args) : 100;
  if (args.HasNext()) args.Fail("wrong keyword");
  if (!args.ok()) return Refuse(ctx, args.error());
  if (CreateKey(ctx, ctx.argv[1], std::make_unique<Digest>(compression))) ctx.reply.Ok();
}

void Reset(CommandContext& ctx) {
  if (ValueOrError<Digest>(ctx, ctx.FindForWrite(ctx.argv[1]), kNoKey) == nullptr) return;
  Edit<Digest> digest(ctx, ctx.argv[1]);
  *digest = Digest(digest->compression());
  if (digest.Commit()) ctx.reply.Ok();
}

void Add(CommandContext& ctx) {
  const Digest* before = ValueOrError<Digest>(ctx, ctx.FindForWrite(ctx.argv[1]), kNoKey);
  if (before == nullptr) return;
  std::vector<double> values;
  ArgReader args(ctx.argv, 2);
  while (args.HasNext())
    if (!std::isfinite(values.emplace_back(args.NextDouble("error parsing val parameter"))))
      args.Fail("val parameter needs to be a finite number");
  if (before->weight() > Digest::kWeightMax - static_cast<double>(values.size())) args.Fail("overflow detected");
  if (!args.ok()) return Refuse(ctx, args.error());
  Edit<Digest> digest(ctx, ctx.argv[1]);
  ItemSteps steps(ctx);
  for (const double value : values) {
    steps.Count();
    digest->Add({value, 1});
  }
  if (digest.Commit(values.size())) ctx.reply.Ok();
}

void Merge(CommandContext& ctx) {
  const store::EntryRef entry = ctx.FindForWrite(ctx.argv[1]);
  if (!CheckType<Digest>(ctx, entry)) return;
  const Digest* target = ValueIf<Digest>(entry);
  ArgReader args(ctx.argv, 2);
  const int64_t count = args.NextInt("error parsing numkeys");
  if (count <= 0) args.Fail("numkeys needs to be a positive integer");
  if (!args.ok()) return Refuse(ctx, args.error());
  if (static_cast<size_t>(count) > args.Remaining()) return RefuseArity(ctx);
  args.Skip(static_cast<size_t>(count));
  std::optional<uint64_t> compression;
  while (args.HasNext()) {
    if (args.Check("COMPRESSION", 1))
      compression = NextCompression(ctx, args);
    else if (args.Check("OVERRIDE"))
      target = nullptr;
    else
      args.Fail("wrong keyword");
  }
  if (!args.ok()) return Refuse(ctx, args.error());

  std::vector<const Digest*> sources;
  uint64_t highest_compression = 0;
  for (const std::string_view key : ctx.argv.subspan(3, static_cast<size_t>(count))) {
    const Digest* source = sources.emplace_back(ValueOrError<Digest>(ctx, ctx.Find(key), kNoKey));
    if (source == nullptr) return;
    highest_compression = std::max(highest_compression, source->compression());
  }
  if (target != nullptr) sources.push_back(target);
  constexpr double kStepsPerCentroid = 16;  // it is sorted with its source, and again with the result
  double centroids = 0;
  for (const Digest* source : sources)
    centroids += static_cast<double>(source->statistics().merged_nodes + source->statistics().unmerged_nodes);
  if (!CheckSteps(ctx, centroids * kStepsPerCentroid)) return;
  auto sum =
      std::make_unique<Digest>(compression.value_or(target != nullptr ? target->compression() : highest_compression));
  for (const Digest* source : sources) {
    if (sum->weight() > Digest::kWeightMax - source->weight()) return Refuse(ctx, "overflow detected");
    sum->Add(*source);
  }
  if (!ctx.db().SetObject(ctx.argv[1], std::move(sum), store::Expiry::Keep())) return ctx.reply.Error(kOutOfMemory);
  ctx.reply.Ok();
}

const Digest* FindDigest(CommandContext& ctx) { return ValueOrError<Digest>(ctx, ctx.Find(ctx.argv[1]), kNoKey); }

void Min(CommandContext& ctx) {
  if (const Digest* digest = FindDigest(ctx)) ctx.reply.Double(digest->size() > 0 ? digest->min() : kNan);
}

void Max(CommandContext& ctx) {
  if (const Digest* digest = FindDigest(ctx)) ctx.reply.Double(digest->size() > 0 ? digest->max() : kNan);
}

// A command that turns each argument into an estimate.
struct Estimator {
  double (*read)(ArgReader& args);
  double (*estimate)(const Digest& digest, const Distribution& distribution, double argument);
  bool gives_ranks = false;
};

template <const Estimator& kEstimator>
void Estimate(CommandContext& ctx) {
  constexpr int64_t kRankInEmptyDigest = -2;
  const Digest* digest = FindDigest(ctx);
  if (digest == nullptr) return;
  std::vector<double> arguments;
  ArgReader args(ctx.argv, 2);
  while (args.HasNext()) arguments.push_back(kEstimator.read(args));
  if (!args.ok()) return Refuse(ctx, args.error());
  const Distribution distribution(*digest);
  ctx.reply.Array(static_cast<int64_t>(arguments.size()));
  for (const double argument : arguments) {
    const double estimate = digest->size() > 0 ? kEstimator.estimate(*digest, distribution, argument) : kNan;
    if (kEstimator.gives_ranks)
      ctx.reply.Integer(std::isnan(estimate) ? kRankInEmptyDigest : static_cast<int64_t>(estimate));
    else
      ctx.reply.Double(estimate);
  }
}

double NextQuantile(ArgReader& args) {
  const double quantile = args.NextDouble("error parsing quantile");
  if (quantile < 0 || quantile > 1) args.Fail("quantile should be in [0,1]");
  return quantile;
}

double NextValue(ArgReader& args) { return args.NextDouble("error parsing value"); }

double NextRank(ArgReader& args) {
  const int64_t rank = args.NextInt("error parsing rank");
  if (rank < 0) args.Fail("rank needs to be non negative");
  return static_cast<double>(rank);
}

constexpr Estimator kQuantile = {NextQuantile, [](const Digest& digest, const Distribution& curve, double quantile) {
                                   return curve.ValueAt(quantile * digest.weight());
                                 }};
constexpr Estimator kCdf = {[](ArgReader& args) { return args.NextDouble("error parsing cdf"); },
                            [](const Digest& digest, const Distribution& curve, double value) {
                              return curve.RankOf(value) / digest.weight();
                            }};
// In both directions, half a rank is rounded down.
constexpr Estimator kRank = {NextValue,
                             [](const Digest& digest, const Distribution& curve, double value) {
                               return value < digest.min() ? -1 : std::ceil(curve.RankOf(value) - 0.5);
                             },
                             true};
constexpr Estimator kReverseRank = {NextValue,
                                    [](const Digest& digest, const Distribution& curve, double value) {
                                      const double above = digest.weight() - curve.RankOf(value);
                                      return value > digest.max() ? -1 : std::ceil(above - 0.5);
                                    },
                                    true};
constexpr Estimator kByRank = {NextRank, [](const Digest& digest, const Distribution& curve, double rank) {
                                 return rank >= digest.weight() ? kInfinity : curve.ValueAt(rank);
                               }};
constexpr Estimator kByReverseRank = {NextRank, [](const Digest& digest, const Distribution& curve, double rank) {
                                        return rank >= digest.weight() ? -kInfinity
                                                                       : curve.ValueAt(digest.weight() - 1 - rank);
                                      }};

void TrimmedMean(CommandContext& ctx) {
  const Digest* digest = FindDigest(ctx);
  if (digest == nullptr) return;
  ArgReader args(ctx.argv, 2);
  const double low = args.NextDouble("error parsing low_cut_percentile");
  const double high = args.NextDouble("error parsing high_cut_percentile");
  if (low < 0 || low > 1 || high < 0 || high > 1)
    args.Fail("low_cut_percentile and high_cut_percentile should be in [0,1]");
  if (low >= high) args.Fail("low_cut_percentile should be lower than high_cut_percentile");
  if (!args.ok()) return Refuse(ctx, args.error());
  if (digest->size() == 0) return ctx.reply.Double(kNan);
  const double weight = digest->weight();
  ctx.reply.Double(Distribution(*digest).MeanBetween(std::floor(low * weight), std::ceil(high * weight)));
}

void Info(CommandContext& ctx) {
  const Digest* digest = FindDigest(ctx);
  if (digest == nullptr) return;
  const Digest::Statistics statistics = digest->statistics();
  // The memory is the number that Redis reports for the same digest. MEMORY USAGE has ours.
  ReplyWithCounts(ctx, {{"Compression", digest->compression()},
                        {"Capacity", digest->capacity()},
                        {"Merged nodes", statistics.merged_nodes},
                        {"Unmerged nodes", statistics.unmerged_nodes},
                        {"Merged weight", statistics.merged_weight},
                        {"Unmerged weight", statistics.unmerged_weight},
                        {"Observations", digest->size()},
                        {"Total compressions", statistics.compressions},
                        {"Memory usage", sizeof(void*) + digest->capacity() * sizeof(Centroid)}});
}

constexpr ArgSpec kCompression = OptionalInteger("compression", "COMPRESSION");
constexpr ArgSpec kCreateArgs[] = {kKeyArg, kCompression};
constexpr ArgSpec kValueArgs[] = {kKeyArg, {.name = "value", .type = ArgType::kDouble, .flags = kMultiple}};
constexpr ArgSpec kQuantileArgs[] = {kKeyArg, {.name = "quantile", .type = ArgType::kDouble, .flags = kMultiple}};
constexpr ArgSpec kRankArgs[] = {kKeyArg, {.name = "rank", .type = ArgType::kInteger, .flags = kMultiple}};
constexpr ArgSpec kTrimmedMeanArgs[] = {kKeyArg,
                                        {.name = "low_cut_quantile", .type = ArgType::kDouble},
                                        {.name = "high_cut_quantile", .type = ArgType::kDouble}};
constexpr ArgSpec kMergeArgs[] = {{.name = "destination-key", .type = ArgType::kKey, .key_spec = 0},
                                  {.name = "numkeys", .type = ArgType::kInteger},
                                  {.name = "source-key", .type = ArgType::kKey, .flags = kMultiple, .key_spec = 1},
                                  kCompression,
                                  Token("override", "OVERRIDE", kOptional)};

constexpr uint64_t kWrites = kWrite | kDenyOom, kFastRead = kReadOnly | kFast;
constexpr std::string_view kSince = "2.4.0", kSorts = "O(C * log(C)), with compression C.";

constexpr CommandRow kCommands[] = {
    KeyCommand("tdigest.add", -3, kWrites, Add, kValueArgs, kSince, "O(N) in the number of values.",
               "Adds observations to a t-digest."),
    KeyCommand("tdigest.byrank", -3, kReadOnly, Estimate<kByRank>, kRankArgs, kSince, kSorts,
               "Estimates the value at each rank."),
    KeyCommand("tdigest.byrevrank", -3, kReadOnly, Estimate<kByReverseRank>, kRankArgs, kSince, kSorts,
               "Estimates the value at each rank, counted from the largest."),
    KeyCommand("tdigest.cdf", -3, kReadOnly, Estimate<kCdf>, kValueArgs, kSince, kSorts,
               "Estimates the fraction of observations below each value."),
    KeyCommand("tdigest.create", -2, kWrites | kFast, Create, kCreateArgs, kSince, "O(1)",
               "Creates an empty t-digest."),
    KeyCommand("tdigest.info", 2, kFastRead, Info, kOneKey, kSince, "O(1)",
               "Returns the size and state of a t-digest."),
    KeyCommand("tdigest.max", 2, kFastRead, Max, kOneKey, kSince, "O(1)", "Returns the largest observation."),
    WithKeys(kTargetAndCountedSources, KeyCommand("tdigest.merge", -4, kWrites, Merge, kMergeArgs, kSince,
                                                  "O(N) in the size of all digests.", "Merges t-digests into one.")),
    KeyCommand("tdigest.min", 2, kFastRead, Min, kOneKey, kSince, "O(1)", "Returns the smallest observation."),
    KeyCommand("tdigest.quantile", -3, kReadOnly, Estimate<kQuantile>, kQuantileArgs, kSince, kSorts,
               "Estimates the value at each quantile."),
    KeyCommand("tdigest.rank", -3, kReadOnly, Estimate<kRank>, kValueArgs, kSince, kSorts,
               "Estimates the rank of each value."),
    KeyCommand("tdigest.reset", 2, kWrites | kFast, Reset, kOneKey, kSince, "O(1)", "Empties a t-digest."),
    KeyCommand("tdigest.revrank", -3, kReadOnly, Estimate<kReverseRank>, kValueArgs, kSince, kSorts,
               "Estimates the rank of each value, counted from the largest."),
    KeyCommand("tdigest.trimmed_mean", 4, kReadOnly, TrimmedMean, kTrimmedMeanArgs, kSince, kSorts,
               "Estimates the mean of the observations between two quantiles."),
};

}  // namespace

const TypeDescriptor kType = {
    .name = "TDIS-TYPE",
    .module = bloom::kModule,
    .load = Digest::Load,
    .feature = ModuleFeature("tessera-t-digest", "t-digests"),
    .acl_category = "tdigest",
    .commands = kCommands,
};

}  // namespace tessera::t_digest
