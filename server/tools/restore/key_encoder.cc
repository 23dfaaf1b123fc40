#include "server/tools/restore/key_encoder.h"

#include <algorithm>
#include <cassert>
#include <utility>

#include "persistence/rdb/dump.h"
#include "protocol/request_writer.h"
#include "protocol/resp_reply.h"
#include "server/values/back_lengths.h"
#include "server/values/module_walk.h"

namespace tessera::tools {
namespace {

// A longer RESTORE would block the server for too long.
constexpr uint64_t kPayloadBytesMax = 32 << 20;
constexpr size_t kTransactionBytes = 256 << 10, kStringPartBytes = 128 << 10;

// For RESTORE, 0 means that the key does not expire.
std::string ExpiryArgument(const persistence::EntryHeader& entry) {
  return std::to_string(entry.expiry_ms == persistence::kNoExpiry ? 0 : std::max<int64_t>(entry.expiry_ms, 1));
}

}  // namespace

const Words& KeyEncoder::Encode(const persistence::RdbRecord& record, const store::Object* object, IfExists if_exists) {
  const persistence::EntryHeader& entry = record.entry;
  const bool replaces = if_exists == IfExists::kReplace;
  const bool has_usage = entry.frequency || entry.idle_seconds;
  expiry_ = ExpiryArgument(entry);
  command_.clear();
  // SET needs no payload, but it cannot carry the LFU counter or the idle time.
  if (replaces && !has_usage && object == nullptr && record.value.size() < kStringPartBytes) {
    command_ = {"SET", entry.key, record.value};
    if (entry.expiry_ms != persistence::kNoExpiry) command_.insert(command_.end(), {"PXAT", expiry_});
  } else if (Dump(record, object)) {
    command_ = {"RESTORE", entry.key, expiry_, payload_, "ABSTTL"};
    if (replaces) command_.emplace_back("REPLACE");
    if (!has_usage) return command_;
    usage_ = std::to_string(entry.frequency ? *entry.frequency : std::min<uint64_t>(*entry.idle_seconds, INT32_MAX));
    command_.insert(command_.end(), {entry.frequency ? "FREQ" : "IDLETIME", usage_});
  }
  return command_;
}

bool KeyEncoder::Dump(const persistence::RdbRecord& record, const store::Object* object) {
  using persistence::FieldExpiryWords;
  constexpr size_t kPartsPerStep = 64;
  // Commands cannot recreate all of a stream, such as pending entries that were deleted.
  const bool is_stream = object != nullptr && object->type() == store::Type::kStream;
  const uint64_t limit = std::min(target_.argument_bytes_max, is_stream ? UINT64_MAX : kPayloadBytesMax);
  if (object == nullptr && record.value.size() > limit) return false;
  if (!target_.back_lengths && DependsOnBackLengths(object)) return false;
  payload_.clear();
  persistence::DumpWriter dump(&payload_, false,
                               target_.is_valkey ? FieldExpiryWords::kValkey : FieldExpiryWords::kRedis);
  if (target_.back_lengths) dump.SetBackLengths(*target_.back_lengths);
  if (object == nullptr) {
    dump.String(record.entry, record.value);
  } else {
    for (const auto walk = WalkValue(*object, record.entry); walk->Step(dump, kPartsPerStep);)
      if (payload_.size() > limit) return false;
  }
  dump.Finish();
  return payload_.size() <= limit;
}

Error KeyEncoder::ForEachPart(const persistence::RdbRecord& record, const store::Object* object,
                              const std::function<Error(std::string transaction)>& on_part) {
  std::string part;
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
    if (Error error = on_part(std::exchange(part, {}))) return error;
  }
  return {};
}

std::vector<Command> KeyEncoder::CommandsIn(std::string_view transaction) {
  protocol::ReplyParser parser;
  std::vector<Command> commands;
  size_t consumed = 0;
  for (protocol::Reply array; parser.Parse(transaction, consumed, array) == protocol::ReplyParser::Status::kReply;) {
    Command& command = commands.emplace_back();
    for (protocol::Reply& word : array.elements) command.push_back(std::move(word.text));
    transaction.remove_prefix(consumed);
  }
  assert(transaction.empty());
  return commands;
}

void KeyEncoder::ReplaceInParts(const persistence::RdbRecord& record, const store::Object* object,
                                const std::function<void(const Words&)>& on_command) {
  const std::string_view key = record.entry.key;
  on_command({"UNLINK", key});
  if (object == nullptr) {
    assert(!record.value.empty());
    // The last piece comes first, so that the target allocates the string once.
    for (size_t end = record.value.size(), begin; end > 0; end = begin) {
      begin = end - std::min(end, kStringPartBytes);
      on_command({"SETRANGE", key, std::to_string(begin), record.value.substr(begin, end - begin)});
    }
    if (record.entry.expiry_ms != persistence::kNoExpiry) on_command({"PEXPIREAT", key, ExpiryArgument(record.entry)});
    return;
  }
  static_cast<void>(ForEachPart(record, object, [&](const std::string& transaction) {
    for (const Command& part : CommandsIn(transaction))
      if (part[0] != "MULTI" && part[0] != "EXEC") on_command({part.begin(), part.end()});
    return Error();
  }));
}

}  // namespace tessera::tools
