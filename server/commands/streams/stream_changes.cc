#include "server/commands/streams/stream_changes.h"

namespace tessera {
namespace {

using protocol::EqualsIgnoreCase;
using store::StreamGroup;
using store::StreamId;

void PropagateIds(CommandContext& ctx, std::vector<std::string_view> command, const std::vector<StreamId>& ids) {
  const std::vector<StreamIdText> texts(ids.begin(), ids.end());
  command.insert(command.end(), texts.begin(), texts.end());
  ctx.PropagateIn(ctx.session.db, command);
}

}  // namespace

std::optional<References> ReferencesCalled(std::string_view word) {
  if (EqualsIgnoreCase(word, "KEEPREF")) return References::kKeep;
  if (EqualsIgnoreCase(word, "DELREF")) return References::kDelete;
  if (EqualsIgnoreCase(word, "ACKED")) return References::kAcknowledged;
  return std::nullopt;
}

bool StreamChanges::Delete(StreamId id) {
  if (!stream_.Erase(id)) return false;
  if (id > stream_.max_deleted_id()) stream_.SetMaxDeletedId(id);
  deleted_.push_back(id);
  return true;
}

bool StreamChanges::Acknowledge(StreamGroup& group, StreamId id) {
  if (!group.Remove(id)) return false;
  acknowledged_[group.name()].push_back(id);
  ++acknowledged_count_;
  return true;
}

void StreamChanges::AcknowledgeEverywhere(StreamId id) {
  for (StreamGroup* group : stream_.groups().WherePending(id)) (void)Acknowledge(*group, id);
}

void StreamChanges::Propagate(CommandContext& ctx, std::string_view key) const {
  for (const auto& [group, ids] : acknowledged_) PropagateIds(ctx, {"XACK", key, group}, ids);
  if (!deleted_.empty()) PropagateIds(ctx, {"XDEL", key}, deleted_);
}

}  // namespace tessera
