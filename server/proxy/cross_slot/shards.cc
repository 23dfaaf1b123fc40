#include "server/proxy/cross_slot/shards.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <tuple>

#include "cluster/base/slot.h"

namespace tessera::proxy::cross_slot {

using transactions::AppendItem;
using transactions::Item;

void Shard::Deliver(std::string_view replies) {
  for (std::string* reply : awaited) {
    const size_t length = protocol::ReplyScanner().Scan(replies);
    if (length == protocol::ReplyScanner::kIncomplete || length == protocol::ReplyScanner::kInvalid) return;
    reply->append(replies.substr(0, length));
    replies.remove_prefix(length);
  }
  awaited.clear();
}

Error Shards::Assign(const OutboundLinks& links, std::span<const cluster::Slot> slots,
                     const std::map<int, Node>& asked) {
  shards_.clear();
  is_given_up_ = links.IsGivenUp(nullptr);
  for (const cluster::Slot slot : slots) {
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
    shard.slots.push_back(slot);
    if (target != asked.end()) AppendItem(shard.conditions, Item::kAsking, 0, {std::to_string(slot)});
  }
  // A shard keeps its ID in a failover.
  std::ranges::sort(shards_, {}, [](const Shard& shard) { return std::tie(shard.node->shard, shard.node->id); });
  return {};
}

Shard& Shards::Of(int slot) {
  for (Shard& shard : shards_)
    if (std::ranges::binary_search(shard.slots, slot)) return shard;
  return shards_[0];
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
  ForEachKey(*command.row, command.argv, 0, 1, [&](int, size_t index) { argv[index] = command.argv[index]; });
  for (Shard* shard : owners) AppendItem(shard->work, Item::kPermit, command.db, argv);
}

void Shards::SetFirstWork(Plan& plan, int databases) {
  ClearWork();
  plan.ClearReplies();
  for (auto& [key, copy] : plan.copies) {
    Shard& shard = Of(cluster::SlotOf(key.name));
    copy.excerpt.AppendTo(shard.work, key.db, key.name);
    shard.awaited.push_back(&copy.reply);
  }
  for (Command& command : plan.commands) {
    if (command.on_copies) AddPermit(command);
    if (!plan.uses_copies || !plan.writes) {
      AddPieces(command);
    } else if (transactions::UsesAllKeys(*command.row)) {
      for (Shard& shard : shards_) AppendItem(shard.work, Item::kPermit, command.db, command.argv);
    } else if (!command.on_copies && !command.row->has(kPubsub)) {
      ForEachKey(*command.row, command.argv, command.db, databases, [&](int db, size_t index) {
        AppendItem(Of(cluster::SlotOf(command.argv[index])).work, Item::kKey, db, {command.argv[index]});
      });
    }
  }
}

std::vector<size_t> Shards::SetEffects(Plan& plan) {
  ClearWork();
  for (Command& command : plan.commands) {
    for (const auto& [slot, items] : std::exchange(command.effects, {})) Of(slot).work += items;
    if (command.runs_pieces()) AddPieces(command);
  }
  return WithWork();
}

std::vector<size_t> Shards::SetMissingWork(Plan& plan, int64_t now_ms) {
  ClearWork();
  std::set<int> slots;
  const auto work_for = [&](int slot, std::string& reply) -> std::string& {
    Shard& shard = Of(slot);
    if (shard.work.empty()) AppendItem(shard.work, Item::kSettings, 0, {std::to_string(now_ms)});
    slots.insert(slot);
    shard.awaited.push_back(&reply);
    return shard.work;
  };
  for (auto& [key, copy] : plan.copies)
    if (copy.reply.empty()) copy.excerpt.AppendTo(work_for(cluster::SlotOf(key.name), copy.reply), key.db, key.name);
  for (auto& [question, reply] : plan.previews)
    if (reply.empty()) AppendItem(work_for(question.first, reply), Item::kPreview, 0, {question.second});
  // While a slot migrates key by key, all its keys must be on one node.
  for (const auto& [key, copy] : plan.copies)
    if (const int slot = cluster::SlotOf(key.name); slots.contains(slot))
      AppendItem(Of(slot).work, Item::kKey, key.db, {key.name});
  return WithWork();
}

std::vector<size_t> Shards::WithWork() const {
  std::vector<size_t> indexes;
  for (size_t i = 0; i < shards_.size(); ++i)
    if (!shards_[i].work.empty()) indexes.push_back(i);
  return indexes;
}

}  // namespace tessera::proxy::cross_slot
