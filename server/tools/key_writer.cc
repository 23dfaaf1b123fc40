#include "server/tools/key_writer.h"

#include <algorithm>
#include <utility>

#include "persistence/rdb/dump.h"
#include "protocol/request_writer.h"
#include "server/values/module_walk.h"

namespace tessera::tools {
namespace {

// A longer RESTORE would block the server for too long.
constexpr uint64_t kPayloadBytesMax = 32 << 20;
constexpr size_t kTransactionBytes = 256 << 10;

size_t CountCommands(std::string_view commands) {
  protocol::ReplyParser parser;
  size_t count = 0, consumed = 0;
  for (Reply command; parser.Parse(commands, consumed, command) == protocol::ReplyParser::Status::kReply; ++count)
    commands.remove_prefix(consumed);
  return count;
}

}  // namespace

KeyWriter::KeyWriter(const Connector& connector, const std::vector<Primary>& primaries, uint64_t argument_bytes_max)
    : router_(connector, primaries, std::bind_front(&KeyWriter::OnReply, this)),
      argument_bytes_max_(argument_bytes_max),
      to_valkey_(std::ranges::any_of(primaries, [](const Primary& node) { return node.info.Has("valkey_version"); })) {}

// Only EXISTS replies with an integer.
bool KeyWriter::OnReply(const Router::Request& request, const Reply& reply) {
  if (request.may_have_run && reply.text.starts_with("BUSYKEY")) return true;
  const bool exists = reply.IsError() ? reply.text.starts_with("BUSYKEY") : reply.integer > 0;
  skipped_ += exists ? 1 : 0;
  return exists || !reply.IsError();
}

Error KeyWriter::Write(const persistence::RdbRecord& record, const store::Object* object) {
  if (!MakePayload(record, object)) return WriteInParts(record, object);
  const persistence::EntryHeader& entry = record.entry;
  const std::string expiry = std::to_string(entry.expiry_ms == persistence::kNoExpiry ? 0 : entry.expiry_ms);
  const bool has_usage = entry.frequency || entry.idle_seconds;
  const std::string usage = std::to_string(
      entry.frequency ? *entry.frequency : std::min<uint64_t>(entry.idle_seconds.value_or(0), INT32_MAX));
  const std::string_view command[] = {
      "RESTORE", entry.key, expiry, payload_, "ABSTTL", entry.frequency ? "FREQ" : "IDLETIME", usage};
  const auto words = std::span(command).first(has_usage ? 7 : 5);
  Router::Request request = {std::string(entry.key), record.database, {}};
  request.commands.reserve(protocol::RequestBytes(words));
  protocol::AppendCommand(words, &request.commands);
  return router_.Add(std::move(request));
}

// Returns false if the value is too large for RESTORE.
bool KeyWriter::MakePayload(const persistence::RdbRecord& record, const store::Object* object) {
  using persistence::FieldExpiryWords;
  constexpr size_t kPartsPerStep = 64;
  // Commands cannot recreate all of a stream, such as pending entries that were deleted.
  const bool is_stream = object != nullptr && object->type() == store::Type::kStream;
  const uint64_t limit = is_stream ? argument_bytes_max_ : std::min(argument_bytes_max_, kPayloadBytesMax);
  if (object == nullptr && record.value.size() > limit) return false;
  payload_.clear();
  persistence::DumpWriter dump(&payload_, false, to_valkey_ ? FieldExpiryWords::kValkey : FieldExpiryWords::kRedis);
  if (object == nullptr) {
    dump.String(record.entry, record.value);
  } else {
    for (const auto walk = WalkValue(*object, record.entry); walk->Step(dump, kPartsPerStep);)
      if (payload_.size() > limit) return false;
  }
  dump.Finish();
  return payload_.size() <= limit;
}

// Sends one transaction at a time. A redirection refuses all of it, so the elements arrive once and in order.
Error KeyWriter::WriteInParts(const persistence::RdbRecord& record, const store::Object* object) {
  if (Error error = router_.Finish()) return error;
  const uint64_t skipped_before = skipped_;
  std::string part;
  protocol::AppendCommand({"EXISTS", record.entry.key}, &part);
  if (Error error = Execute(record, std::exchange(part, {}), 1); error || skipped_ != skipped_before) return error;

  persistence::AofCommandWriter writer(&part);
  std::unique_ptr<ValueWalk> walk;
  if (object != nullptr)
    walk = object->type() == store::Type::kModule
               ? WalkModuleValueAsCommands(static_cast<const ModuleValue&>(*object), record.entry, writer)
               : WalkValue(*object, record.entry);
  for (bool more = true; more;) {
    protocol::AppendCommand({"MULTI"}, &part);
    while (more && (part.size() < kTransactionBytes || !writer.at_boundary()))
      more = walk != nullptr ? walk->Step(writer, 1) : writer.StringStep(record.entry, record.value);
    protocol::AppendCommand({"EXEC"}, &part);
    const size_t replies = CountCommands(part);
    if (Error error = Execute(record, std::exchange(part, {}), replies)) return error;
  }
  return {};
}

Error KeyWriter::Execute(const persistence::RdbRecord& record, std::string commands, size_t replies) {
  if (Error error = router_.Add({std::string(record.entry.key), record.database, std::move(commands), replies}))
    return error;
  return router_.Finish();
}

}  // namespace tessera::tools
