#include <algorithm>
#include <map>

#include "server/execution/offload/slice_scheduler.h"
#include "server/memory/memory_meter.h"
#include "server/store/compressed_values.h"
#include "server/types/handlers.h"
#include "server/types/item_steps.h"
#include "server/types/json/commands.h"
#include "server/types/json/missing_paths.h"
#include "server/types/json/request.h"

namespace tessera::json {
namespace {

// Work on more text than this takes milliseconds.
constexpr uint64_t kLargeValueBytes = 512 << 10;

enum class Condition : uint8_t { kAlways, kIfMissing, kIfPresent };
enum class Existing : uint8_t { kReplace, kMerge };

void MergeInto(const CommandContext& ctx, Document& target, View patch) {
  if (!patch.is_object() || patch.text_bytes() <= kLargeValueBytes) return target.Merge(patch);
  ctx.services.scheduler.RunAside([&] { target.Merge(patch); });
  ctx.services.memory.Measure();  // another thread has allocated the members
}

// A write that has passed all checks. It stays valid as long as its document is unchanged.
struct Assignment {
  Document value;
  Existing existing = Existing::kReplace;
  Locations locations;    // none if the command has no effect
  std::string new_label;  // if set, the value becomes a new member of the object at the location

  MissingPaths missing;          // its starts are the last of the locations
  bool depends_on_node = false;  // so the result is propagated, not the command
  uint64_t added_bytes = 0, work = 0;

  void ApplyTo(const CommandContext& ctx, Document& document) const {
    ItemSteps steps(ctx);
    const size_t weight = 1 + value.view().text_bytes() / 64;
    const auto assign = [&](Document& target, size_t index) {
      steps.Count(weight);
      if (index >= locations.size() - missing.starts.size()) {
        if (target.empty()) target = Document::OfEntries(true, {});
        return target.AddPath(missing.labels, value.view());
      }
      if (!new_label.empty())
        target.Add(new_label, value.view());
      else if (existing == Existing::kMerge && !target.empty())
        MergeInto(ctx, target, value.view());
      else
        target = value;
    };
    const bool keeps_inner = existing == Existing::kMerge || !missing.empty();
    document.Edit(locations, keeps_inner ? Document::Overlaps::kChange : Document::Overlaps::kSkip, assign);
  }
};

std::optional<Assignment> PlanAssignment(CommandContext& ctx, const Document& document, std::string_view path_text,
                                         Input input, Condition condition, Existing existing,
                                         uint64_t earlier_bytes = 0) {
  const auto refuse = [&](std::string_view error) {
    ctx.reply.Error(error);
    return std::nullopt;
  };
  const SharedPath path = ReadPath(ctx, path_text);
  if (!path) return std::nullopt;
  Growth growth{input.depth, input.value.view().text_bytes()};
  Assignment plan{std::move(input.value), existing};
  plan.depends_on_node = path->has_patterns();
  if (CreatesPaths(ctx) && condition != Condition::kIfPresent && (!document.empty() || path->has_only_names())) {
    std::optional<MissingPaths> missing =
        FindMissingPaths(ctx, *path, document.empty() ? View("{}") : document.view(), growth);
    if (!missing) return std::nullopt;
    plan.missing = std::move(*missing);
    plan.depends_on_node |= !plan.missing.empty();
  }
  if (document.empty()) {
    if (condition == Condition::kIfPresent) return plan;
    plan.missing.steps_max = 0;
    if (!path->is_root() && plan.missing.empty()) return refuse("ERR new objects must be created at the root");
    plan.locations.Add({});
    return CheckGrowth(ctx, View(""), plan.locations, growth) ? std::optional(std::move(plan)) : std::nullopt;
  }

  const View root = document.view();
  Matches matches(ctx);
  if (!FindMatches(ctx, *path, root, matches)) return std::nullopt;
  plan.work = matches.work;
  if (!matches.values.empty() && condition != Condition::kIfMissing) {
    plan.locations = std::move(matches.locations);
    if (matches.values.size() == 1 && existing == Existing::kReplace)
      growth.text_bytes -= std::min<uint64_t>(growth.text_bytes, matches.values[0].text_bytes());
  } else if (condition != Condition::kIfPresent && plan.missing.empty()) {
    if (!path->singular() && CreatesPaths(ctx)) return plan;
    if (!path->singular()) return refuse("Err wrong static path");
    if (!matches.values.empty()) return plan;
    if (path->last_label().empty()) return refuse("ERR array index out of range");
    Locations location;
    const std::optional<View> parent = path->SelectParent(root, location);
    if (!parent || !parent->is_object()) return plan;
    plan.locations = std::move(location);
    plan.new_label = path->last_label();
    growth = {growth.depth + 1, growth.text_bytes + plan.new_label.size() + 1};
  }
  for (size_t i = 0; i < plan.missing.starts.size(); ++i) plan.locations.Add(plan.missing.starts[i]);
  growth.earlier_bytes = earlier_bytes;
  plan.added_bytes = plan.locations.size() * growth.text_bytes;
  return CheckGrowth(ctx, root, plan.locations, growth) ? std::optional(std::move(plan)) : std::nullopt;
}

bool Assign(CommandContext& ctx, std::string_view key, bool exists, Document& document, const Assignment& plan) {
  const auto apply = [&] {
    plan.ApplyTo(ctx, document);
    return true;
  };
  if (exists) {
    ChangeKey(ctx, key, document, apply);
    return true;
  }
  apply();
  if (!CreateKey(ctx, key, std::make_unique<Value>(document))) return false;
  ctx.Notify('d', ctx.row.name, key);
  return true;
}

void SetOrMerge(CommandContext& ctx, Existing existing) {
  Condition condition = Condition::kAlways;
  const FloatType* float_type = nullptr;
  const bool sets = existing == Existing::kReplace;
  protocol::ArgReader args(ctx.argv, 4);
  while (args.HasNext()) {
    if (sets && condition == Condition::kAlways && args.Check("NX")) {
      condition = Condition::kIfMissing;
    } else if (sets && condition == Condition::kAlways && args.Check("XX")) {
      condition = Condition::kIfPresent;
    } else if (sets && args.Check("FPHA", 1)) {
      float_type = std::ranges::find_if(kFloatTypes, [name = args.Next()](const FloatType& type) {
        return protocol::EqualsIgnoreCase(type.name, name);
      });
      if (float_type == std::end(kFloatTypes)) args.Fail("ERR invalid FPHA type");
    } else if (args.Check("FORMAT", 1)) {
      if (const std::string_view format = args.Next(); format != "JSON" && format != "STRING")
        args.Fail("ERR wrong format");
    } else {
      args.SyntaxError();
    }
  }
  if (!args.ok()) return ctx.reply.Error(args.error());
  const std::string_view key = ctx.argv[1];
  std::optional<Document> document = OpenKey(ctx, ctx.FindForWrite(key));
  std::optional<Input> input = document ? ReadJson(ctx, ctx.argv[3], "", float_type) : std::nullopt;
  if (!input) return;
  const std::optional<Assignment> plan =
      PlanAssignment(ctx, *document, ctx.argv[2], std::move(*input), condition, existing);
  if (!plan) return;
  if (plan->locations.size() == 0) return ctx.reply.Null();
  if (!Assign(ctx, key, !document->empty(), *document, *plan)) return;
  if (plan->depends_on_node) PropagateResult(ctx, key, *document, ctx.argv[2], plan->missing.steps_max);
  ctx.reply.Ok();
}

// The part of JSON.DEL and JSON.CLEAR that finds the matches. The document is empty if the key is missing.
bool FindForRemoval(CommandContext& ctx, Document& document, Matches& matches, bool& by_pattern) {
  if (ctx.argv.size() > 3) {
    RefuseArity(ctx);
    return false;
  }
  std::optional<Document> opened = OpenKey(ctx, ctx.FindForWrite(ctx.argv[1]));
  const SharedPath path = opened ? ReadPath(ctx, PathArgument(ctx)) : nullptr;
  if (!path) return false;
  document = std::move(*opened);
  by_pattern = path->has_patterns();
  return document.empty() || FindMatches(ctx, *path, document.view(), matches);
}

// Empty if the value stays as it is.
std::string_view ClearedText(View value, bool as_valkey) {
  if (as_valkey && value.kind() == Kind::kBool) return value.AsBool() ? "false" : "";
  if (as_valkey && value.kind() == Kind::kString) return value.string_bytes() > 0 ? "\"\"" : "";
  if (value.is_number()) return value.AsDouble() != 0 ? "0" : "";
  if (!value.has_members() || value.members().done()) return "";
  return value.is_array() ? "[]" : "{}";
}

// One key of JSON.MSET.
struct Staged {
  std::string_view key;
  bool exists = false;
  Document document;
  std::optional<Assignment> last;
  std::unique_ptr<store::CompressedCopy> compressed;  // if set, it holds the document between uses

  void Expand(ItemSteps& steps) {
    if (compressed == nullptr) return;
    if (document.empty()) document = static_cast<const Value&>(*compressed->ExpandObject()).Open();
    steps.Count(document.view().text_bytes() / 64);
  }
  void ApplyLast(const CommandContext& ctx, ItemSteps& steps) {
    last->ApplyTo(ctx, document);
    // CheckGrowth has counted most of a document that has become this large.
    if (document.view().text_bytes() > kLargeValueBytes) compressed.reset();
    if (compressed == nullptr) return;
    compressed->Assign(Value(document));
    document = {};
    Expand(steps);  // the next plan must see the layout that later expansions have
  }
};

}  // namespace

void Set(CommandContext& ctx) { SetOrMerge(ctx, Existing::kReplace); }

void Merge(CommandContext& ctx) { SetOrMerge(ctx, Existing::kMerge); }

// No key changes until all triples have passed. Only a key that is named again needs a private copy for that.
void SetMany(CommandContext& ctx) {
  if (ctx.argv.size() % 3 != 1) return RefuseArity(ctx);
  std::vector<Staged> staged;
  std::map<std::string_view, size_t> index_of;
  bool depends_on_node = false;
  uint64_t added_bytes = 0, work = 0, stored_bytes = 0;
  ItemSteps steps(ctx);
  for (size_t i = 1; i < ctx.argv.size(); i += 3) {
    steps.Count();
    const auto [index, is_new] = index_of.try_emplace(ctx.argv[i], staged.size());
    if (is_new) {
      const store::ExpansionScope scope(ctx.keyspace);
      const store::EntryRef entry = ctx.FindForWrite(ctx.argv[i]);
      std::optional<Document> document = OpenKey(ctx, entry);
      if (!document) return;
      if (!document->empty()) stored_bytes += document->view().text_bytes();
      staged.push_back({ctx.argv[i], !document->empty(), std::move(*document)});
      if (entry && entry.is_compressed() && stored_bytes > store::kHeldExpansionBytesMax)
        staged.back().compressed = std::make_unique<store::CompressedCopy>(entry);
    }
    Staged& one = staged[index->second];
    one.Expand(steps);
    const bool has_changed = one.last.has_value();
    if (has_changed) one.ApplyLast(ctx, steps);
    std::optional<Input> input = ReadJson(ctx, ctx.argv[i + 2]);
    if (!input) return;
    one.last = PlanAssignment(ctx, one.document, ctx.argv[i + 1], std::move(*input), Condition::kAlways,
                              Existing::kReplace, added_bytes);
    if (!one.last) return;
    depends_on_node |= one.last->depends_on_node;
    added_bytes += one.last->added_bytes;
    work += one.last->work;
    if (work > ManyKeysBudget(stored_bytes) && !IsReplay(ctx.session)) return ctx.reply.Error(kTooManySteps);
    if (!has_changed && one.last->locations.size() == 0) one.last.reset();
    if (one.compressed != nullptr) one.document = {};
  }
  for (Staged& one : staged) {
    if (!one.last) continue;
    one.Expand(steps);
    // The earlier keys may have pushed this one to the disk. If it cannot come back, the staged copy takes its place.
    if (ctx.services.tiering != nullptr && !store::ReadFromDisk(ctx.db().Peek(one.key)).empty() &&
        !ctx.db().SetObject(one.key, std::make_unique<Value>(one.document), store::Expiry::Keep()))
      return ctx.reply.Error(store::kValueDiskFailsError);
    if (!Assign(ctx, one.key, one.exists, one.document, *one.last)) return;
    if (depends_on_node) PropagateResult(ctx, one.key, one.document, "$");
    one.document = {};
    ctx.keyspace.EndCommand();  // a full server compresses the document again
  }
  ctx.reply.Ok();
}

void Delete(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1];
  Document document;
  Matches matches(ctx);
  bool by_pattern = false;
  if (!FindForRemoval(ctx, document, matches, by_pattern)) return;
  if (matches.values.empty()) return ctx.reply.Integer(0);
  int64_t deleted = 1;
  bool deletes_key = false;
  for (size_t i = 0; i < matches.locations.size(); ++i) deletes_key = deletes_key || matches.locations[i].empty();
  if (!deletes_key) {
    deleted = 0;
    ChangeKey(ctx, key, document, [&] {
      ItemSteps steps(ctx);
      document.Edit(matches.locations, Document::Overlaps::kSkip, [&](Document& value, size_t /*index*/) {
        steps.Count();
        value = {};
        ++deleted;
      });
      deletes_key = document.view().members().done() && !FollowsValkey(ctx);
      return !deletes_key;
    });
  }
  if (deletes_key) {
    // The key must be the last holder, so that a large document can be freed in the background.
    document = {};
    ctx.db().Erase(key);
    ctx.Notify('d', "json.del", key);
    // Valkey and older versions of Redis keep a document that has become empty.
    ctx.Propagate({"JSON.DEL", key});
  } else if (by_pattern) {
    PropagateResult(ctx, key, document, PathArgument(ctx));
  }
  ctx.reply.Integer(deleted);
}

void Clear(CommandContext& ctx) {
  Document document;
  Matches matches(ctx);
  bool by_pattern = false;
  if (!FindForRemoval(ctx, document, matches, by_pattern)) return;
  if (document.empty()) return ctx.reply.Error(kMissingKey);
  int64_t cleared = 0;
  ChangeKey(ctx, ctx.argv[1], document, [&] {
    ItemSteps steps(ctx);
    document.Edit(matches.locations, Document::Overlaps::kSkip, [&](Document& value, size_t /*index*/) {
      steps.Count();
      const std::string_view text = ClearedText(value.view(), FollowsValkey(ctx));
      if (text.empty()) return;
      value = Document(View(text));
      ++cleared;
    });
    return cleared > 0;
  });
  if (by_pattern && cleared > 0) PropagateResult(ctx, ctx.argv[1], document, PathArgument(ctx));
  ctx.reply.Integer(cleared);
}

}  // namespace tessera::json
