#include "server/execution/offload/task.h"

#include <algorithm>

#include "server/config/config.h"
#include "server/memory/memory_meter.h"

namespace tessera {
namespace {

// A longer reply would get the process killed.
size_t FreeBytesOfContainer(const CommandContext& ctx) {
  constexpr uint64_t kProcessBytes = 32 << 20;
  const uint64_t limit = std::max(ctx.config.whole_memory_limit, ctx.config.memory_limit);
  if (limit == 0) return SIZE_MAX;
  const uint64_t used = ctx.services.memory.Estimate() + std::min(kProcessBytes, limit / 8);
  return std::max(limit - std::min(limit, used), limit / 32);
}

// Null for the command of a script, or of a transaction across shards.
SessionLink* ReceiverOfReply(const CommandContext& ctx) {
  return &ctx.reply == &ctx.session.reply ? ctx.session.link : nullptr;
}

}  // namespace

OffloadTask::OffloadTask(const CommandContext& ctx) : reply_(&output_, ctx.reply.version()) {
  // A command that a primary or another shard has accepted must not fail here.
  const SessionLink* link = ReceiverOfReply(ctx);
  if (ctx.session.kind == SessionKind::kNormal && link != nullptr)
    output_.SetLimit(std::min(FreeBytesOfContainer(ctx), link->OutputBytesMax()));
}

store::KeyspaceOptions OffloadTask::PrivateKeyspaceFor(const CommandContext& ctx) {
  constexpr size_t kAddressSpaceBytes = size_t{4} << 30;
  return {.databases = 1, .hash_seed = ctx.keyspace.hash_seed(), .arena_bytes_max = kAddressSpaceBytes};
}

bool OffloadTask::DeliverReply(CommandContext& ctx) {
  const bool is_cut = output_.is_over_limit();
  if (is_cut && output_.size() <= ReceiverOfReply(ctx)->OutputBytesMax()) {
    ctx.reply.Error("OOM The reply is larger than the free memory of the server. Read the data in parts");
    return false;
  }
  ctx.reply.Splice(reply_);
  if (is_cut) ReceiverOfReply(ctx)->OutputFull();  // which closes the client before anything is sent
  return true;
}

}  // namespace tessera
