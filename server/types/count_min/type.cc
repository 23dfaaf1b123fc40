#include "server/types/count_min/type.h"

#include <algorithm>
#include <cmath>
#include <set>
#include <utility>
#include <vector>

#include "server/types/bloom/type.h"
#include "server/types/count_min/sketch.h"
#include "server/types/handlers.h"

namespace tessera::count_min {
namespace {

using protocol::ArgReader;

constexpr std::string_view kNoKey = "CMS: key does not exist";

void CreateSketch(CommandContext& ctx, const ArgReader& args, int64_t width, int64_t depth) {
  if (ctx.FindForWrite(ctx.argv[1])) return ctx.reply.Error("CMS: key already exists");
  if (!args.ok()) return ctx.reply.Error(args.error());
  auto sketch = Sketch::Create(static_cast<uint64_t>(width), static_cast<uint64_t>(depth), AllocatableBytes(ctx));
  if (sketch == nullptr) return ctx.reply.Error("CMS: Insufficient memory to create the key");
  if (!CreateKey(ctx, ctx.argv[1], std::move(sketch))) return;
  // The logarithm of CMS.INITBYPROB may be rounded differently on a replica.
  ctx.Propagate({"CMS.INITBYDIM", ctx.argv[1], NumberText(width), NumberText(depth)});
  ctx.reply.Ok();
}

void InitByDimensions(CommandContext& ctx) {
  ArgReader args(ctx.argv, 2);
  const int64_t width = args.NextIntBetween(1, INT64_MAX, "CMS: invalid width");
  const int64_t depth = args.NextIntBetween(1, INT64_MAX, "CMS: invalid depth");
  CreateSketch(ctx, args, width, depth);
}

double NextFraction(ArgReader& args, std::string_view error) {
  const double value = args.NextDouble(error);
  if (value > 0 && value < 1) return value;
  args.Fail(error);
  return 1;
}

void InitByProbability(CommandContext& ctx) {
  ArgReader args(ctx.argv, 2);
  const double error = NextFraction(args, "CMS: invalid overestimation value");
  const double probability = NextFraction(args, "CMS: invalid prob value");
  CreateSketch(ctx, args, static_cast<int64_t>(std::min(std::ceil(2 / error), 0x1p62)),
               static_cast<int64_t>(std::ceil(-std::log2(probability))));
}

bool CheckItems(CommandContext& ctx, const Sketch& sketch) {
  return CheckSteps(ctx, HashingSteps(ctx.argv.subspan(2)) * static_cast<double>(sketch.depth()));
}

void IncrementBy(CommandContext& ctx) {
  if (ctx.argv.size() % 2 != 0) return RefuseArity(ctx);
  const Sketch* before = ValueOrError<Sketch>(ctx, ctx.FindForWrite(ctx.argv[1]), kNoKey);
  if (before == nullptr || !CheckItems(ctx, *before)) return;
  std::vector<std::pair<std::string_view, int64_t>> increments;
  ArgReader args(ctx.argv, 2);
  while (args.HasNext()) {
    const std::string_view item = args.Next();
    if (increments.emplace_back(item, args.NextInt("CMS: Cannot parse number")).second < 0)
      args.Fail("CMS: Number cannot be negative");
  }
  if (!args.ok()) return ctx.reply.Error(args.error());
  Edit<Sketch> sketch(ctx, ctx.argv[1]);
  ctx.reply.Array(static_cast<int64_t>(increments.size()));
  for (const auto& [item, increment] : increments) {
    const uint32_t count = sketch->Add(item, static_cast<uint64_t>(increment));
    // An error would make a replica leave the command out of its AOF, although it has applied it.
    count == UINT32_MAX && !IsReplay(ctx.session) ? ctx.reply.Error("CMS: INCRBY overflow") : ctx.reply.Integer(count);
  }
  (void)sketch.Commit(increments.size());
}

void Query(CommandContext& ctx) {
  const Sketch* sketch = ValueOrError<Sketch>(ctx, ctx.Find(ctx.argv[1]), kNoKey);
  if (sketch == nullptr || !CheckItems(ctx, *sketch)) return;
  ctx.reply.Array(static_cast<int64_t>(ctx.argv.size() - 2));
  for (const std::string_view item : ctx.argv.subspan(2)) ctx.reply.Integer(sketch->Count(item));
}

void Merge(CommandContext& ctx) {
  const Sketch* target = ValueOrError<Sketch>(ctx, ctx.FindForWrite(ctx.argv[1]), kNoKey);
  if (target == nullptr) return;
  ArgReader args(ctx.argv, 2);
  const auto count = static_cast<size_t>(args.NextIntBetween(1, INT64_MAX, "CMS: invalid numkeys"));
  if (count > args.Remaining()) args.Fail("CMS: wrong number of keys");
  args.Skip(args.ok() ? count : 0);
  const bool weighted = args.Check("WEIGHTS");
  if (args.Remaining() != (weighted ? count : 0))
    args.Fail(weighted ? "CMS: wrong number of keys/weights" : "CMS: wrong number of keys");
  std::vector<Sketch::Weighted> sources;
  for (size_t i = 0; i < count && args.ok(); ++i) {
    const Sketch* source = ValueOrError<Sketch>(ctx, ctx.Find(ctx.argv[3 + i]), kNoKey);
    if (source == nullptr) return;
    sources.push_back({source, weighted ? args.NextInt("CMS: invalid weight value") : 1});
    if (source->width() != target->width() || source->depth() != target->depth())
      args.Fail("CMS: width/depth is not equal");
  }
  if (!args.ok()) return ctx.reply.Error(args.error());
  // Only a source that is named again causes more work than the stored data does.
  std::set<const Sketch*> distinct;
  for (const Sketch::Weighted& source : sources) distinct.insert(source.sketch);
  if (!CheckSteps(
          ctx, static_cast<double>(count - distinct.size()) * static_cast<double>(target->width() * target->depth())))
    return;
  std::unique_ptr<Sketch> sum = Sketch::Sum(sources);
  if (sum == nullptr) return ctx.reply.Error("CMS: MERGE overflow");
  if (!ctx.db().SetObject(ctx.argv[1], std::move(sum), store::Expiry::Keep())) return ctx.reply.Error(kOutOfMemory);
  ctx.reply.Ok();
}

void Info(CommandContext& ctx) {
  if (const Sketch* sketch = ValueOrError<Sketch>(ctx, ctx.Find(ctx.argv[1]), kNoKey))
    ReplyWithCounts(ctx, {{"width", sketch->width()}, {"depth", sketch->depth()}, {"count", sketch->size()}});
}

constexpr ArgSpec kDimensionArgs[] = {
    kKeyArg, {.name = "width", .type = ArgType::kInteger}, {.name = "depth", .type = ArgType::kInteger}};
constexpr ArgSpec kProbabilityArgs[] = {
    kKeyArg, {.name = "error", .type = ArgType::kDouble}, {.name = "probability", .type = ArgType::kDouble}};
constexpr ArgSpec kMergeArgs[] = {
    {.name = "destination", .type = ArgType::kKey, .key_spec = 0},
    {.name = "numkeys", .type = ArgType::kInteger},
    {.name = "source", .type = ArgType::kKey, .flags = kMultiple, .key_spec = 1},
    {.name = "weight", .type = ArgType::kInteger, .flags = kOptional | kMultiple, .token = "WEIGHTS"}};

constexpr uint64_t kWrites = kWrite | kDenyOom;
constexpr std::string_view kPerItem = "O(d) for each item, with depth d.";

constexpr CommandRow kCommands[] = {
    KeyCommand("cms.incrby", -4, kWrites, IncrementBy, kKeyAndIncrements, "2.0.0", kPerItem,
               "Adds to the counts of items in a count-min sketch."),
    KeyCommand("cms.info", 2, kReadOnly | kFast, Info, kOneKey, "2.0.0", "O(1)",
               "Returns the width, depth and total of a count-min sketch."),
    KeyCommand("cms.initbydim", 4, kWrites | kFast, InitByDimensions, kDimensionArgs, "2.0.0", "O(1)",
               "Creates a count-min sketch of a given width and depth."),
    KeyCommand("cms.initbyprob", 4, kWrites | kFast, InitByProbability, kProbabilityArgs, "2.0.0", "O(1)",
               "Creates a count-min sketch for a given error and its probability."),
    WithKeys(kTargetAndCountedSources,
             KeyCommand("cms.merge", -4, kWrites, Merge, kMergeArgs, "2.0.0", "O(N) in the size of all sketches.",
                        "Stores the weighted sum of count-min sketches.")),
    KeyCommand("cms.query", -3, kReadOnly, Query, kKeyAndItems, "2.0.0", kPerItem,
               "Estimates the counts of items in a count-min sketch."),
};

}  // namespace

const TypeDescriptor kType = {
    .name = "CMSk-TYPE",
    .module = bloom::kModule,
    .load = Sketch::Load,
    .feature = ModuleFeature("tessera-count-min", "count-min sketches"),
    .acl_category = "cms",
    .commands = kCommands,
};

}  // namespace tessera::count_min
