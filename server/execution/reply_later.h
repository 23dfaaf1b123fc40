// For commands whose reply has to wait for other nodes or for a small file. Loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <initializer_list>

#include "protocol/error.h"
#include "protocol/reply_writer.h"

namespace tessera {

struct CommandContext;
class FileWorker;

// With synchronous replication, a reply that concerns the dataset also waits until all changes are committed.
enum class Concerns : uint8_t { kDataset, kSettings };

using WriteReply = std::function<void(protocol::ReplyWriter& reply)>;
// Blocks the client. The returned function wakes it with a reply, unless it has gone or was unblocked.
std::function<void(WriteReply)> ReplyLater(CommandContext& ctx, Concerns concerns);

// Replies when the jobs that these workers have now are done, or the disk hangs. `write` gets the first error. Inside a
// transaction the other clients wait too, and only the cluster bus is served.
using WriteResult = std::function<void(protocol::ReplyWriter& reply, const Error& error)>;
void ReplyAfterFiles(CommandContext& ctx, std::initializer_list<FileWorker*> files, const WriteResult& write);

inline void WriteOkOrError(protocol::ReplyWriter& reply, const Error& error) {
  error ? reply.Error(error.text()) : reply.Ok();
}
// For a change that is in effect even if its file cannot be written. The log reports that, and the node tries again.
inline void WriteOk(protocol::ReplyWriter& reply, const Error& /*error*/) { reply.Ok(); }

}  // namespace tessera
