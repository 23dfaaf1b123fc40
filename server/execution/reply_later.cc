#include "server/execution/reply_later.h"

#include <memory>
#include <utility>
#include <vector>

#include "server/clients/blocking.h"
#include "server/clients/clients.h"
#include "server/config/config.h"
#include "server/execution/context.h"
#include "server/execution/dispatcher.h"
#include "server/execution/slice_scheduler.h"
#include "server/threads/file_worker.h"

namespace tessera {
namespace {

Error BlockForFiles(CommandContext& ctx, const std::vector<FileWorker*>& files) {
  Error first_error;
  for (FileWorker* file : files) {
    Error error = file->Block(ctx.config.cluster_node_timeout, [&ctx] { ctx.services.scheduler.KeepAlive(); });
    if (!first_error) first_error = std::move(error);
  }
  return first_error;
}

}  // namespace

std::function<void(WriteReply)> ReplyLater(CommandContext& ctx, Concerns concerns) {
  const auto pending = std::make_shared<WriteReply>();
  const auto resume = [pending, &dispatcher = ctx.services.dispatcher](Session& session, WakeReason) {
    const uint64_t errors = session.reply.error_count();
    if (*pending) {
      (*pending)(session.reply);
    } else {
      session.reply.Error("UNBLOCKED The client was unblocked. A change may still take effect");
    }
    if (session.reply.error_count() != errors) dispatcher.CountError(session.reply.last_error_code());
  };
  ctx.services.blocking.Block(ctx.session, BlockKind::kExternal, 0, resume);
  ctx.session.blocked.awaits_commit = concerns == Concerns::kDataset;
  return [&services = ctx.services, id = ctx.session.id, weak = std::weak_ptr(pending)](WriteReply write) {
    const auto waiting = weak.lock();
    Session* session = services.clients.Find(id);
    if (waiting == nullptr || session == nullptr) return;
    *waiting = std::move(write);
    services.blocking.Wake(*session, WakeReason::kReady);
  };
}

void ReplyAfterFiles(CommandContext& ctx, std::initializer_list<FileWorker*> files, const WriteResult& write) {
  std::vector<FileWorker*> busy(files);
  std::erase_if(busy, [](const FileWorker* file) { return !file->is_busy(); });
  if (busy.empty() || !MayBlock(ctx) || ctx.session.link == nullptr) return write(ctx.reply, BlockForFiles(ctx, busy));

  struct Wait {
    size_t missing;
    Error first_error;
  };
  const auto done = [wait = std::make_shared<Wait>(Wait{busy.size(), {}}), write,
                     wake = ReplyLater(ctx, Concerns::kSettings)](const Error& error) {
    if (!wait->first_error) wait->first_error = error;
    if (--wait->missing == 0) wake([&](protocol::ReplyWriter& reply) { write(reply, wait->first_error); });
  };
  for (FileWorker* file : busy) file->Await(done);
}

}  // namespace tessera
