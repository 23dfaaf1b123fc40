#include "server/tools/restore/key_writer.h"

#include <algorithm>
#include <utility>

#include "protocol/error_kind.h"
#include "protocol/request_writer.h"

namespace tessera::tools {

KeyWriter::KeyWriter(const Connector& connector, const std::vector<Primary>& primaries, KeyEncoder::Target encoding)
    : router_(connector, primaries, std::bind_front(&KeyWriter::OnReply, this)), encoder_(encoding) {
  // A server that compresses values may be full only until its next dictionary is ready.
  if (std::ranges::any_of(primaries, &Primary::compresses)) router_.WaitForMemory();
}

// Only EXISTS replies with an integer.
bool KeyWriter::OnReply(const Router::Request& request, const Reply& reply) {
  if (request.may_have_run && IsErrorOf(reply.text, ErrorKind::kBusyKey)) return true;
  const bool exists = reply.IsError() ? IsErrorOf(reply.text, ErrorKind::kBusyKey) : reply.integer > 0;
  skipped_ += exists ? 1 : 0;
  return exists || !reply.IsError();
}

Error KeyWriter::Write(const persistence::RdbRecord& record, const store::Object* object) {
  const Words& words = encoder_.Encode(record, object, KeyEncoder::IfExists::kFail);
  if (words.empty()) return WriteInParts(record, object);
  return router_.Add({std::string(record.entry.key), record.database, protocol::EncodeCommand(words)});
}

// Sends one transaction at a time. A redirection refuses all of it, so the elements arrive once and in order.
Error KeyWriter::WriteInParts(const persistence::RdbRecord& record, const store::Object* object) {
  if (Error error = router_.Finish()) return error;
  const uint64_t skipped_before = skipped_;
  if (Error error = Execute(record, protocol::EncodeCommand({"EXISTS", record.entry.key}), 1);
      error || skipped_ != skipped_before)
    return error;
  return KeyEncoder::ForEachPart(record, object, [&](std::string transaction) {
    const size_t replies = KeyEncoder::CommandsIn(transaction).size();
    return Execute(record, std::move(transaction), replies);
  });
}

Error KeyWriter::Execute(const persistence::RdbRecord& record, std::string commands, size_t replies) {
  if (Error error = router_.Add({std::string(record.entry.key), record.database, std::move(commands), replies}))
    return error;
  return router_.Finish();
}

}  // namespace tessera::tools
