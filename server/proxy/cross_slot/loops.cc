// A script's loop takes round trips by the batch. Its next keys, the next previews of the same command, and the next
// steps of its scan are all requested before it needs them. A wrong guess never changes a result.
#include <algorithm>
#include <utility>

#include "cluster/core.h"
#include "protocol/request_writer.h"
#include "server/cluster/shards/shards.h"
#include "server/config/config.h"
#include "server/proxy/cross_slot/copies.h"

namespace tessera::proxy::cross_slot {
namespace {

using transactions::AppendItem;
using transactions::Item;

// The command as an item, with one argument replaced.
std::string CommandWith(const CommandContext& ctx, size_t index, std::string_view argument) {
  Words argv(ctx.argv.begin(), ctx.argv.end());
  argv[index] = argument;
  std::string items;
  AppendItem(items, Item::kSettings, 0, {"0", ctx.reply.version() == 3 ? "3" : "2"});
  AppendItem(items, Item::kRun, ctx.session.db, argv);
  return items;
}

uint64_t ScanStepsMax(const CommandContext& ctx) {
  constexpr uint64_t kElementsMax = 32 << 10;  // their owner serves no other client meanwhile
  return std::max<uint64_t>(kElementsMax / std::max<uint64_t>(transactions::ScanCountOf(ctx.row, ctx.argv), 10), 1);
}

}  // namespace

// ---- keys

void Copies::RunAndKeepNames(CommandContext& ctx) {
  protocol::OutputBuffer bytes;
  protocol::ReplyWriter writer(&bytes, ctx.reply.version());
  CommandContext listing = ContextOf(ctx.session, writer, ctx.row, ctx.argv);
  RunOnKeys(listing);
  const std::string reply = bytes.TakeAll();
  loops_.keys.AddReply(OrderUseOf(ctx.row) == OrderUse::kCursor ? ElementAt(reply, 1) : reply);
  bytes.Append(reply);
  ctx.reply.Splice(writer);
}

void Copies::ListNextPops(const CommandContext& ctx) {
  constexpr size_t kOtherKeysMin = 3, kMembersPerPop = 256;
  const Group group = ctx.row.group;
  if (!plan_->looks_ahead || (group != Group::kList && group != Group::kSortedSet && group != Group::kSet)) return;
  Excerpt taken;
  if (const ExtendExcerpt extend = NeedOf(ctx.row, ctx.argv).extend) extend(ctx.argv, 1, taken);
  if (taken.head + taken.tail != 1 && OrderUseOf(ctx.row) != OrderUse::kDraw) return;
  const Key key = {ctx.session.db, std::string(ctx.argv[1])};
  if (!plan_->copies.contains(key)) return;
  Pops& pops = loops_.pops[key];
  if (++pops.count < pops.listed || undeclared_keys_.size() < kOtherKeysMin) return;
  Words command = {"SMEMBERS", key.name};
  const uint64_t count = std::min<uint64_t>(4 * pops.count, LoopKeys::kBatch);
  const std::string first = taken.head != 0 ? "0" : std::to_string(-static_cast<int64_t>(count));
  const std::string last = taken.head != 0 ? std::to_string(count - 1) : "-1";
  if (group == Group::kSet) {
    // Any member may be the next, so all are listed once the loop has taken a fair part of them.
    const store::EntryRef set = keyspace_.db(key.db).Peek(key.name);
    if (!set || set.object() == nullptr || set.object()->size() > pops.count * kMembersPerPop) return;
    pops.listed = pops.count + set.object()->size();
  } else {
    command = {group == Group::kList ? "LRANGE" : "ZRANGE", key.name, first, last};
    pops.listed = pops.count + count;
  }
  std::string item;
  AppendItem(item, Item::kRun, key.db, command);
  loops_.keys.AddReply(Stays(key) ? Preview(key, item) : ReadCopies(ctx, command));
}

void Copies::AddKeysOfLoop(Fetches& fetches, Use use) {
  constexpr size_t kExamplesMax = 8;
  const auto limit = static_cast<size_t>(services_.config.proxy_max_transfer);
  if (!command_->is_script() || !plan_->looks_ahead || !flushed_.empty()) return;
  std::vector<std::string> names;
  for (size_t i = 0; i < std::min(fetches.copies.size(), kExamplesMax); ++i)
    loops_.keys.Predict(fetches.copies[i]->first.name, names);
  if (names.empty()) return;
  const size_t share = (limit / 4 - std::min(limit / 4, loaded_bytes_)) / names.size();
  const uint64_t small_bytes =
      use == Use::kDeletion ? 0 : std::min<uint64_t>({plan_->small_bytes, kSmallBytesInLoop, share});
  const cluster::SlotSet& own_slots = services_.shards.core().me().slots;
  const int db = fetches.copies[0]->first.db;
  for (std::string& name : names) {
    const size_t bytes = kBytesPerCopy + name.size();
    if (plan_->other_key_bytes + bytes > limit / 4 * 3) return;
    const bool can_be_cloned = own_slots[services_.keyspace.SlotOf(name)];
    if (!AddGuess(fetches, {db, std::move(name)}, can_be_cloned ? 0 : small_bytes)) continue;
    fetches.copies.back()->second.is_of_loop = true;
    plan_->other_key_bytes += bytes;
  }
}

void Copies::AddSmallValuesOfLoop(Fetches& fetches) {
  constexpr size_t kSinglePreviewsMax = 16;
  if (loops_.single_previews < kSinglePreviewsMax || !plan_->looks_ahead || !flushed_.empty()) return;
  loops_.single_previews = 0;
  size_t bytes = 0;
  while (loops_.next_to_travel < loops_.existing.size() && fetches.copies.size() < LoopKeys::kBatch) {
    KeyAndCopy& entry = *loops_.existing[loops_.next_to_travel++];
    auto& [key, copy] = entry;
    if (!Stays(key) || !HasCapacityFor(bytes + copy.bytes) ||
        !PrepareFetch(key, copy, Use::kAny, /*is_only_key=*/false))
      continue;
    bytes += copy.bytes;
    AddFetch(fetches, entry);
  }
}

// ---- previews

Copies::EarlyPreviews* Copies::EarlyPreviewsOf(const CommandContext& ctx, const Key& key) {
  constexpr size_t kCommandsMax = 64, kCommandBytesMax = 1024;
  const Copy& copy = plan_->copies.at(key);
  const bool is_as_at_owner = copy.is_at_owner && copy.changes == 0 && !(ctx.row.inspects_key() && copy.is_used);
  if (!command_->is_script() || !plan_->looks_ahead || !is_as_at_owner || MayDraw(ctx.row)) return nullptr;
  const RequestKeys keys = KeysOf(ctx);
  if (keys.end() - keys.begin() != 1 || protocol::RequestBytes(ctx.argv) > kCommandBytesMax) return nullptr;
  if (loops_.previews.size() > kCommandsMax) loops_.previews.clear();
  return &loops_.previews[CommandWith(ctx, keys.front().index, "")];
}

bool Copies::HasEarlyPreview(const CommandContext& ctx, const Key& key) {
  const EarlyPreviews* previews = loops_.preview_bytes != 0 && Stays(key) ? EarlyPreviewsOf(ctx, key) : nullptr;
  if (previews == nullptr) return false;
  const auto found = previews->find(&plan_->copies.at(key));
  return found != previews->end() && !found->second.empty();
}

std::string Copies::TakeEarlyPreview(const CommandContext& ctx, const Key& key) {
  constexpr size_t kExamplesMin = 2, kBytesMax = 32 << 20;
  const size_t bytes_max = std::min(kBytesMax, static_cast<size_t>(services_.config.proxy_max_transfer) / 4);
  if (loops_.preview_bytes > 2 * bytes_max) {
    loops_.previews.clear();
    loops_.preview_bytes = 0;
  }
  EarlyPreviews* previews = EarlyPreviewsOf(ctx, key);
  if (previews == nullptr) return {};
  const Copy* copy = &plan_->copies.at(key);
  if (previews->size() >= kExamplesMin && !previews->contains(copy)) PreviewBatch(ctx, key, bytes_max, *previews);
  return std::exchange((*previews)[copy], {});
}

// These previews have no overlay, so the owners forget their changes at once.
void Copies::PreviewBatch(const CommandContext& ctx, const Key& key, size_t bytes_left, EarlyPreviews& previews) {
  constexpr size_t kBytesPerPreview = 96;
  const Copy& own = plan_->copies.at(key);
  const size_t first = own.position / LoopKeys::kBatch * LoopKeys::kBatch, index = KeysOf(ctx).front().index;
  const size_t count = std::min(LoopKeys::kBatch, loops_.existing.size() - first);
  Fetches fetches;
  for (size_t i = 0; i < count; ++i) {
    KeyAndCopy* next = loops_.existing[first + (own.position - first + i) % count];
    const auto& [other, copy] = *next;
    if (other.db != key.db || copy.changes != 0 || previews.contains(&copy)) continue;
    if (!ctx.row.inspects_key() && (copy.state != own.state || IsOfThisNode(other))) continue;
    // A reply may be as large as the value.
    if (copy.bytes > bytes_left) break;
    bytes_left -= copy.bytes;
    AppendItem(fetches.questions.emplace_back(QuestionAbout(other)).items, Item::kPreview, 0,
               {CommandWith(ctx, index, other.name)});
    fetches.copies.push_back(next);
  }
  const std::vector<Question> answered = Await(std::move(fetches.questions));
  for (size_t i = 0; i < answered.size(); ++i) {
    previews[&fetches.copies[i]->second] = protocol::RawText(answered[i].reply);
    loops_.preview_bytes += kBytesPerPreview + answered[i].reply.size();
  }
}

// ---- scans

std::string Copies::TakeScanStep(const CommandContext& ctx, uint64_t changes,
                                 const std::function<std::string(std::string_view item)>& request) {
  constexpr size_t kScansMax = 16;
  constexpr uint64_t kGrowth = 64;
  const size_t index = transactions::CursorIndexOf(ctx.row);
  if (loops_.scans.size() > kScansMax) loops_.scans.clear();
  const auto place = loops_.scans.try_emplace(CommandWith(ctx, index, "")).first;
  ScanSteps& scan = place->second;
  // Many scripts take only one step, and return its cursor.
  if (scan.cursor != ctx.argv[index] || scan.changes != changes) scan = {.changes = changes};
  if (scan.taken_bytes == scan.replies.size()) {
    const std::string steps = std::to_string(scan.steps);
    Words words = {steps};
    words.insert(words.end(), ctx.argv.begin(), ctx.argv.end());
    std::string item;
    AppendItem(item, Item::kScan, ctx.session.db, words);
    scan = {.replies = request(item), .steps = std::min(scan.steps * kGrowth, ScanStepsMax(ctx)), .changes = changes};
    Words replies, names;
    AppendReplies(scan.replies, replies);
    for (const std::string_view reply : replies)
      for (const std::string_view name : protocol::RawElements(ElementAt(reply, 1)))
        names.push_back(protocol::RawText(name));
    loops_.keys.AddList(names);
  }
  const std::string_view rest = std::string_view(scan.replies).substr(scan.taken_bytes);
  std::string reply(rest.substr(0, protocol::ReplyScanner().Scan(rest)));
  scan.taken_bytes += reply.size();
  scan.cursor = protocol::RawText(ElementAt(reply, 0));
  if (scan.cursor == "0") loops_.scans.erase(place);
  return reply;
}

}  // namespace tessera::proxy::cross_slot
