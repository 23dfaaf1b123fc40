#include "server/tools/feed/psync_link.h"

#include <fmt/format.h>

#include <utility>

#include "cluster/base/text.h"
#include "protocol/error_kind.h"
#include "server/all_types.h"
#include "server/replication/capabilities.h"

namespace tessera::tools {
namespace {

PsyncReply PsyncError(std::string_view text) {
  return {.error = {.type = Reply::Type::kError, .text = std::string(text)}};
}

}  // namespace

PsyncLink::PsyncLink(const Connector& connector, const Primary& node, const PsyncCommand& command)
    : Connection(connector, node.connection->address()),
      is_valkey_(node.info.Has("valkey_version")),
      in_cluster_(node.in_cluster()),
      names_(command.NamesFor(address())) {
  node.Confirm(*this);
  HideFromSentinels(node, *this);
  if (!node.hash_prefixes.empty()) Call({"REPLCONF", "capa", copy::kHashPrefixesCapability});
}

void PsyncLink::RequestSnapshot() {
  refusal_ = Call({"REPLCONF", "capa", "eof", "rdb-only", "1"});
  if (refusal_.IsError()) return;
  AnnounceVersion();
  SendPsync();
}

void PsyncLink::RequestChanges(const std::string& history, int64_t offset, Progress& progress) {
  // A source that refuses these may still accept PSYNC.
  std::vector<std::string_view> offer = {"REPLCONF", "capa", copy::kFollowerCapability};
  for (const std::string_view capability : OwnCapabilities(AllTypes())) offer.insert(offer.end(), {"capa", capability});
  Call(offer);
  AnnounceVersion();
  // In a cluster, Valkey refuses CLUSTER SETSLOT unless all replicas of a new version acknowledge it. So the link takes
  // the version back after PSYNC, where it must cause no reply.
  if (is_valkey_ && in_cluster_) {
    const Reply reply = Call({"CLIENT", "REPLY", "ON"});
    retracts_version_ = !reply.IsError();
    if (reply.IsError() && !IsConnectionFailure(reply))
      progress.Note("Warning: CLUSTER SETSLOT can fail on the source while this command runs: " + Describe(reply));
  }
  if (!history.empty()) {
    history_ = history;
    next_offset_ = offset + 1;
  }
  SendPsync();
}

// Valkey writes field expiries only for a replica of version 9. Valkey 7 refuses this, and has none.
void PsyncLink::AnnounceVersion() {
  if (is_valkey_) Call({"REPLCONF", "version", kValkeyUnderstood});
}

void PsyncLink::SendPsync() {
  SendCommand({names_.front(), history_, std::to_string(next_offset_)});
  names_.erase(names_.begin());
  received_.clear();
}

std::optional<PsyncReply> PsyncLink::ReadPsyncReply() {
  if (refusal_.IsError()) return PsyncReply{.error = refusal_};
  const std::string_view bytes = ReadBytes();
  if (bytes.empty()) return PsyncReply{.error = Read()};
  received_.append(bytes);
  std::optional<PsyncReply> reply = ParseReply();
  if (!reply) return reply;
  if (IsErrorOf(reply->error.text, ErrorKind::kUnknownCommand) && !names_.empty()) {
    SendPsync();
    return std::nullopt;
  }
  if (reply->kind != PsyncReply::Kind::kError && retracts_version_) {
    SendCommand({"CLIENT", "REPLY", "SKIP"});
    SendCommand({"REPLCONF", "version", "7.2.0"});
  }
  return reply;
}

std::optional<PsyncReply> PsyncLink::ParseReply() {
  using Kind = PsyncReply::Kind;
  received_.erase(0, received_.find_first_not_of('\n'));  // newlines keep the connection alive
  if (received_.starts_with('$')) return PsyncReply{.kind = Kind::kSnapshot, .rest = received_};
  const size_t end = received_.find("\r\n");
  if (end == received_.npos && received_.size() <= protocol::ReplyParser::kMaxLine) return std::nullopt;
  if (end == received_.npos || end == 0) return PsyncError("the reply is not in the Redis protocol");
  const std::string_view line = std::string_view(received_).substr(0, end);
  const std::vector<std::string_view> words = cluster::Split(line, ' ', false);
  PsyncReply reply = {.history = std::string(words.size() > 1 ? words[1] : ""), .rest = received_.substr(end + 2)};
  if (words[0] == "+CONTINUE" && next_offset_ >= 0) reply.kind = Kind::kContinue;
  if (words[0] == "+FULLRESYNC" && words.size() == 3 && cluster::ParseNumber(words[2], reply.offset))
    reply.kind = Kind::kSnapshot;
  return reply.kind == Kind::kError ? PsyncError(line.substr(1)) : reply;
}

Error CheckReportsOffset(const Primary& node) {
  if (node.info.Has("master_replid") && node.info.Has("master_repl_offset")) return {};
  return {ErrorCode::kUnavailable,
          fmt::format("PSYNC cannot be used, because the INFO of {} lacks the replication ID or offset",
                      node.connection->address().Text())};
}

Error CheckKnowsPsync(const Primary& node, const PsyncCommand& command) {
  if (Error error = CheckReportsOffset(node)) return error;
  Reply reply;
  for (const std::string& name : command.NamesFor(node.connection->address())) {
    reply = node.connection->Call({name, "?"});  // an argument is missing on purpose
    if (!IsErrorOf(reply.text, ErrorKind::kUnknownCommand)) return {};
  }
  return {ErrorCode::kUnavailable, "the source refuses PSYNC: " + node.connection->Describe(reply)};
}

}  // namespace tessera::tools
