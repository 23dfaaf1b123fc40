#include "server/proxy/cross_slot/shards.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <tuple>

namespace tessera::proxy::cross_slot {

using transactions::AppendItem;
using transactions::Item;

constexpr int64_t kRoundingMs = 2;

void Shard::Deliver(std::string_view replies) {
  for (std::string* reply : awaited) {
    const size_t length = protocol::ReplyScanner().Scan(replies);
    if (length == protocol::ReplyScanner::kIncomplete || length == protocol::ReplyScanner::kInvalid) return;
    reply->append(replies.substr(0, length));
    replies.remove_prefix(length);
  }
  awaited.clear();
}

Shard::Rest Shard::CutWork() {
  constexpr size_t kSliceBytes = 64 << 10;
  if (work.size() <= kSliceBytes) return {};
  // Long work has larger slices, so that its round trips end well within the lease of the lock.
  const size_t slice_bytes = std::max(kSliceBytes, work.size() / 8);
  size_t bytes = 0, items = 0;
  for (; bytes < slice_bytes; ++items) bytes += protocol::ReplyScanner().Scan(std::string_view(work).substr(bytes));
  Rest rest = {work.substr(bytes), {awaited.begin() + static_cast<ptrdiff_t>(items), awaited.end()}};
  work.resize(bytes);
  awaited.resize(items);
  return rest;
}

Error Shards::AddSlot(const OutboundLinks& links, cluster::Slot slot, const std::map<int, Node>& asked) {
  const auto target = asked.find(slot);
  OutboundLink* node = target != asked.end() ? target->second.get() : links.OwnerOf(slot);
  if (node == nullptr) return fmt::format("{}no node serves its slot", kNotExecuted);
  if (!node->is_up()) {
    is_given_up_ = node->is_too_old() || links.IsGivenUp(node);
    if (node->is_too_old())
      return fmt::format(
          "CROSSSLOT Keys in request don't hash to the same slot, and the node at {} does not support "
          "transactions across slots",
          node->address);
    return fmt::format("{}the shard at {} is unavailable: {}", kNotExecuted, node->address, node->failure);
  }
  const auto known = std::ranges::find_if(shards_, [node](const Shard& shard) { return shard.node.get() == node; });
  Shard& shard = known != shards_.end() ? *known : shards_.emplace_back(Shard{node->shared_from_this()});
  InsertSorted(shard.slots, slot);
  if (target != asked.end()) AppendItem(shard.conditions, Item::kAsking, 0, {std::to_string(slot)});
  return {};
}

Error Shards::Assign(const OutboundLinks& links, std::span<const cluster::Slot> slots,
                     const std::map<int, Node>& asked) {
  shards_.clear();
  is_given_up_ = links.IsGivenUp(nullptr);
  for (const cluster::Slot slot : slots)
    if (Error error = AddSlot(links, slot, asked)) return error;
  // A shard keeps its ID in a failover.
  std::ranges::sort(shards_, {}, [](const Shard& shard) { return std::tie(shard.node->shard, shard.node->id); });
  return {};
}

Shard* Shards::Find(int slot) {
  for (Shard& shard : shards_)
    if (std::ranges::binary_search(shard.slots, slot)) return &shard;
  return nullptr;
}

Shard& Shards::Of(int slot) {
  Shard* shard = Find(slot);
  return shard != nullptr ? *shard : shards_[0];
}

uint32_t Shards::Route() const {
  size_t route = 0;
  for (const Shard& shard : shards_) route += shard.node->route_share;
  return static_cast<uint32_t>(route);
}

void Shards::AlignTimes(int64_t elapsed_ms) {
  const int64_t latest_ms = std::ranges::max_element(shards_, {}, &Shard::now_ms)->now_ms;
  for (Shard& shard : shards_)
    if (latest_ms - shard.now_ms <= elapsed_ms + kRoundingMs) shard.now_ms = latest_ms;
}

void Shards::AlignLaterTimes(size_t first, int64_t elapsed_ms) {
  for (Shard& shard : std::span(shards_).subspan(first)) {
    const int64_t ahead_ms = shard.now_ms - shards_[0].now_ms;
    if (ahead_ms >= -kRoundingMs && ahead_ms <= elapsed_ms + kRoundingMs) shard.now_ms = shards_[0].now_ms;
  }
}

void Shards::ClearWork() {
  for (Shard& shard : shards_) {
    shard.work.clear();
    shard.awaited.clear();
  }
}

void Shards::AddPieces(Command& command) {
  for (Piece& piece : command.pieces) {
    for (Shard& shard : AllOf(piece.slot)) {
      AppendItem(shard.work, Item::kRun, command.db, piece.argv);
      shard.awaited.push_back(&piece.reply);
    }
  }
}

void Shards::AddPermit(const Command& command) {
  std::set<Shard*> owners;
  for (const cluster::Slot slot : command.slots) owners.insert(&Of(slot));
  // Permissions do not depend on long values, so those need not travel to every shard.
  constexpr size_t kValueBytesMax = 256;
  Words argv;
  for (const std::string_view argument : command.argv) argv.push_back(argument.substr(0, kValueBytesMax));
  for (const RequestKey& key : RequestKeys(*command.row, command.argv)) argv[key.index] = key.name;
  for (Shard* shard : owners) AppendItem(shard->work, Item::kPermit, command.db, argv);
}

void Shards::SetFirstWork(Plan& plan, int databases) {
  ClearWork();
  plan.ClearReplies();
  for (auto& [key, copy] : plan.copies) {
    Shard& shard = Of(plan.prefixes.SlotOf(key.name));
    // A value of this node needs no copy, because the commands can use a clone.
    if (shard.node->is_local && copy.excerpt.whole && copy.excerpt.small_bytes != UINT64_MAX) {
      Excerpt{.whole = true, .small_bytes = 0}.AppendTo(shard.work, key.db, key.name);
    } else {
      copy.excerpt.AppendTo(shard.work, key.db, key.name);
    }
    shard.awaited.push_back(&copy.reply);
    if (copy.is_tracked) AppendItem(shard.work, Item::kTrack, key.db, {key.name});
  }
  for (Command& command : plan.commands) {
    if (command.on_copies) AddPermit(command);
    if (!plan.uses_copies || !plan.writes) {
      AddPieces(command);
    } else if (command.row->uses_all_keys()) {
      for (Shard& shard : shards_) AppendItem(shard.work, Item::kPermit, command.db, command.argv);
    } else if (!command.on_copies && !command.row->has(kPubsub)) {
      for (const RequestKey& key : command.keys(databases))
        AppendItem(Of(plan.prefixes.SlotOf(key.name)).work, Item::kKey, key.db, {key.name});
    }
  }
}

void Shards::SetUsedKeys(const Plan& plan) {
  for (const auto& [key, copy] : plan.copies) {
    if (!copy.is_used || !copy.is_at_owner || copy.changes != 0) continue;
    AppendItem(Of(plan.prefixes.SlotOf(key.name)).used_keys, Item::kKey, key.db, {key.name});
  }
}

std::vector<size_t> Shards::SetEffects(Plan& plan) {
  ClearWork();
  for (Command& command : plan.commands) {
    if (!command.pieces.empty()) command.effects.clear();  // its owners run it themselves
    for (const auto& [slot, items] : std::exchange(command.effects, {}))
      for (Shard& shard : AllOf(slot)) shard.work += items;
    if (command.runs_pieces()) AddPieces(command);
  }
  return WithWork();
}

Error Shards::SetQuestions(const OutboundLinks& links, std::span<Question> questions,
                           const std::map<int, Node>& asked) {
  ClearWork();
  for (Question& question : questions) {
    if (question.slot != kEveryShard && Find(question.slot) == nullptr) {
      const auto slot = static_cast<cluster::Slot>(question.slot);
      if (Error error = AddSlot(links, slot, asked)) return error;
      InsertSorted(Of(slot).new_slots, slot);
    }
    for (Shard& shard : AllOf(question.slot)) {
      if (shard.work.empty() && shard.now_ms != 0)
        AppendItem(shard.work, Item::kSettings, 0, {std::to_string(shard.now_ms)});
      shard.work += question.items;
      shard.awaited.push_back(&question.reply);
    }
  }
  return {};
}

std::vector<size_t> Shards::WithWork() const {
  std::vector<size_t> indexes;
  for (size_t i = 0; i < shards_.size(); ++i)
    if (!shards_[i].work.empty()) indexes.push_back(i);
  return indexes;
}

}  // namespace tessera::proxy::cross_slot
